//! Warns once about all the licenses that a command installs.
//!
//! Each license takes a write of its own, whose warnings know nothing of the licenses that follow. The first half of a
//! renewal would look like a drop. So the node judges all of them in advance, and its warnings replace those of the
//! writes if exactly the predicted licenses were added.

use std::collections::BTreeSet;

use quartermaster_client::types::{License, LicenseWarnings, LicenseWarningsQuery, PlannedLicense};
use quartermaster_client::{Client, ClientError, Request};

use crate::{Context, Response, print, warnings};

/// The installations of one command. Dropping it prints the warnings, so a command that fails halfway shows them too.
pub(super) struct Batch {
    client: Client,
    prediction: Option<LicenseWarnings>,
    added: BTreeSet<String>,
    /// The warnings of the single writes, or `None` if they are printed immediately.
    held_warnings: Option<Vec<String>>,
}

impl Batch {
    pub(super) async fn begin(context: &Context, client: &Client, planned: Vec<PlannedLicense>) -> Batch {
        let mut batch = Batch { client: client.clone(), prediction: None, added: BTreeSet::new(), held_warnings: None };
        if planned.len() < 2 {
            return batch;
        }
        if context.client.is_dry_run() {
            print::say("note: a dry run judges each license alone, without the others in this command");
            return batch;
        }

        batch.prediction = predict(client, &LicenseWarningsQuery::new(planned)).await;
        batch.held_warnings = Some(Vec::new());
        batch
    }

    /// Sends a request that installs a license. The caller must name the licenses that it replaces.
    pub(super) async fn install(&mut self, request: Request) -> Result<Response<License>, ClientError> {
        let (reply, texts) = self.client.send_for_warnings(request.query("shows_replaced", true)).await?;
        match &mut self.held_warnings {
            Some(held) => held.extend(texts),
            None => texts.iter().for_each(|text| warnings::warn(text)),
        }

        let license = Response::<License>::from_reply(&reply)?;
        self.added.insert(license.id.clone());
        Ok(license)
    }
}

/// Asks a node to judge licenses. Any problem is left for the writes to report.
pub(super) async fn predict(client: &Client, query: &LicenseWarningsQuery) -> Option<LicenseWarnings> {
    let request = Request::license_warnings(query).query("shows_replaced", true);
    client.send(request).await.and_then(|reply| reply.read()).ok()
}

impl Drop for Batch {
    fn drop(&mut self) {
        let mut texts = self.held_warnings.take().unwrap_or_default();
        if let Some(prediction) = self.prediction.take()
            && BTreeSet::from_iter(prediction.added) == self.added
        {
            texts = prediction.warnings;
        } else if !texts.is_empty() && self.added.len() > 1 {
            print::say("note: each license was judged without those that follow it, which may make up for a drop");
        }

        for text in texts {
            warnings::warn(&text);
        }
    }
}
