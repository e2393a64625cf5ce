//! License installation, shared by all dialects: parses and verifies a document, submits it and updates the metrics.

use ::metrics::counter;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::{Format, License, LicenseId};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_replica::{Reply, metrics};
use quartermaster_signing::{LicenseError, format_name, read_license};

use super::Call;
use super::error::ApiError;

/// Returns the advice that leads to a request body for the API of this format.
pub(super) fn signing_advice(format: Format) -> String {
    format!(
        "to sign a request body yourself, run `quartermaster license sign --format {} --key KEY --claims FILE \
         --request-body`",
        format_name(format)
    )
}

/// Returns a problem and its remedies in one text, for a vendor's error format that has no field for a hint.
pub(super) fn explain(problem: &LicenseError, format: Format) -> String {
    let text = format!("{problem}; {}", problem.hint());
    match problem {
        LicenseError::Unreadable(_)
        | LicenseError::UnknownKey { .. }
        | LicenseError::DistrustedKey { .. }
        | LicenseError::BadSignature { .. } => format!("{text}; {}", signing_advice(format)),
        // The first two have a valid signature, and the hint for a vendor's license already names the command.
        LicenseError::BadClaims { .. } | LicenseError::OtherSite { .. } | LicenseError::Vendor(_) => text,
    }
}

impl Call {
    /// Reads a document and verifies it with the keys that the cluster trusts.
    ///
    /// # Errors
    /// Fails if `text` is not a valid license for this site.
    pub fn read_license(&self, text: &str) -> Result<License, ApiError> {
        let license = read_license(text, &self.view().state.licensing.keys)?;

        // A license for a vendor's own program names the sites at which it is valid. A node takes its site id from its
        // cluster's certificates.
        if let Some(terms) = license.program() {
            let site = self.cx.site();
            if !site.is_some_and(|site| terms.sites.contains(&site)) {
                return Err(LicenseError::OtherSite { site: site.map_or("none".to_owned(), hex::encode) }.into());
            }
        }
        Ok(license)
    }

    /// Installs a document. The caller's idempotency key is bound to `body`; `dialect` is the label in metrics.
    ///
    /// # Errors
    /// Fails if the license is invalid, the command is refused, or this node cannot serve it.
    pub async fn install_license(
        &mut self,
        dialect: &'static str,
        text: &str,
        body: &[u8],
    ) -> Result<(Reply, LicenseId), ApiError> {
        self.submit_license(dialect, text, body, |license| Command::InstallLicense { license, replaced: None }).await
    }

    /// Like [`Call::install_license`], but submits the command that `command` makes of the verified license.
    pub(super) async fn submit_license(
        &mut self,
        dialect: &'static str,
        text: &str,
        body: &[u8],
        command: impl FnOnce(Box<License>) -> Command + Send,
    ) -> Result<(Reply, LicenseId), ApiError> {
        let result = match self.read_license(text) {
            Ok(license) => {
                let id = license.id;
                self.submit(command(Box::new(license)), body).await.map(|reply| (reply, id))
            }
            Err(error) => Err(error),
        };

        let outcome = match &result {
            Ok(_) => "installed",
            Err(ApiError::Refused(Refusal::LicenseExists { .. })) => "duplicate",
            Err(ApiError::License(LicenseError::BadSignature { .. })) => "bad_signature",
            Err(ApiError::License(LicenseError::OtherSite { .. })) => "refused",
            Err(ApiError::License(_)) => "malformed",
            Err(_) => "refused",
        };
        if !self.head.dry_run {
            counter!(metrics::LICENSE_INSTALLS, "dialect" => dialect, "result" => outcome).increment(1);
        }
        result
    }
}
