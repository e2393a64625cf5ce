//! Compares the cluster with a mirrored server, and removes the differences.

use quartermaster_agent::{MirroredSource, Responses};
use quartermaster_client::types::{LicenseState, Page, Source, Timestamp};
use quartermaster_client::{Client, Request};
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::issuing::{Input, MirrorPlan, Plan, ResetLicense, UnsignedLicense, name_and_id};
use quartermaster_system::zone::Zone;

use super::{Mirror, Pass};
use crate::Failure;
use crate::config::Splunk;
use crate::license::import::refusals;
use crate::license::install_request;

/// Splunk counts a day's warning just after midnight, and its clock may be late. Until this local time, its count may
/// therefore lack a warning that the cluster already has.
const ROLLOVER_ENDS: &str = "00:05";

/// What a mirrored server has said.
pub(super) struct Server {
    licenses: Input,
    splunk: Option<Splunk>,
    utc_offset: Option<(Timestamp, i32)>,
}

impl Server {
    /// Fails unless every response is whole and readable. Returns `None` if the source has not been read.
    pub(super) async fn fetch(source: &MirroredSource, format: Format) -> Result<Option<Server>, Failure> {
        let unreadable = |reason: String| Failure::failed(format!("cannot read the server's lists: {reason}"));
        let Some(Responses { licenses, lists, utc_offset }) = source.fetch().await.map_err(unreadable)? else {
            return Ok(None);
        };

        let licenses = Input::parse_response(&format!("source {}", source.name), &licenses, format)?;
        let mut splunk: Option<Splunk> = None;
        for list in lists {
            splunk.get_or_insert_default().read(&list).map_err(unreadable)?;
        }
        Ok(Some(Server { licenses, splunk, utc_offset }))
    }

    /// Returns true if the two differ only in what is not mirrored, such as their time and the pools' usage.
    pub(super) fn is_same(&self, other: &Server) -> bool {
        let offset = |server: &Server| server.utc_offset.map(|(_, seconds)| seconds);
        self.licenses.has_same_licenses(&other.licenses) && self.splunk == other.splunk && offset(self) == offset(other)
    }
}

impl Mirror {
    /// Copies the licenses, and then the pools, whose quotas depend on them.
    pub(super) async fn compare(&self, server: &Server, pass: &mut Pass) -> Result<(), Failure> {
        let client = pass.client.clone();
        self.check_access(&client).await?;

        let now = Moment(client.cluster().await?.time.millis());
        let installed = client.licenses().await?;
        let mut plan = Plan::new(std::slice::from_ref(&server.licenses), &installed, now, &mut Vec::new())?;
        plan.skip_refused(&refusals(&client, &plan).await?);
        let plan = plan.mirror(self.format, &self.key_id, &installed)?;
        self.copy_licenses(&plan, pass).await?;

        let (Some(splunk), Some((time, offset))) = (&server.splunk, server.utc_offset) else { return Ok(()) };
        let zone_name = client.settings().await?.zone;
        let zone = Zone::named(&zone_name);
        let has_same_days = zone.offset_seconds(time) == offset;
        if !has_same_days {
            let [theirs, ours] = [offset, zone.offset_seconds(time)].map(offset_text);
            let problem = format!("the server's time zone is {theirs}, but the cluster's is {ours} ({zone_name})");
            pass.problems.push(problem);
        }

        // A preview cannot plan the pools of licenses that it has not installed.
        if !plan.has_paid_license || (pass.is_preview && !plan.copies.is_empty()) {
            return Ok(());
        }
        splunk.mirror(pass).await?;

        // A reset clears all of the cluster's closed days, so Splunk's count must be from after the last one.
        let is_count_current = has_same_days
            && zone.local(time).date() == zone.local(now.into()).date()
            && zone.format(time, "%R").as_str() >= ROLLOVER_ENDS;
        for reset in &plan.resets {
            self.copy_reset(reset, is_count_current.then_some(splunk), pass).await?;
        }
        Ok(())
    }

    /// Fails unless the account has its permissions, no other mirror came first, and the key is trusted.
    async fn check_access(&self, client: &Client) -> Result<(), Failure> {
        let MirroredSource { name, kind, .. } = &*self.source;
        let account = client.whoami().await?;
        let edits_pools = (self.format == Format::Splunk).then_some(Right::EditPools);
        for right in [Right::View, Right::InstallLicenses, Right::ReportUsage].into_iter().chain(edits_pools) {
            if account.rights.iter().all(|name| name != right.name()) {
                let message = format!("user {} lacks the `{}` permission", account.username, right.name());
                return Err(Failure::refused(message));
            }
        }

        // With `fullest_meter`, the list leaves out the sources' licenses and features.
        let request = Request::sources().query("all", true).query("fullest_meter", true);
        let sources: Page<Source> = client.send(request).await?.read()?;
        for source in sources.items.iter().filter(|source| source.kind == *kind) {
            let Some(key) = &source.mirror_key else { continue };
            if source.name != *name {
                let message = format!("the cluster already mirrors source {}, and only one of each kind", source.name);
                return Err(Failure::refused(message));
            }
            if *key != self.key_id {
                let message =
                    format!("the source is already mirrored with key {key}, so key {} is not used", self.key_id);
                return Err(Failure::refused(message));
            }
        }

        if client.issuer_keys().await?.iter().all(|key| key.id != self.key_id || key.distrusted_since.is_some()) {
            return Err(Failure::refused(format!("key {} is not trusted; see `key trust`", self.key_id)));
        }
        Ok(())
    }

    async fn copy_licenses(&self, plan: &MirrorPlan<'_>, pass: &mut Pass) -> Result<(), Failure> {
        pass.problems.extend(plan.problems.iter().cloned());
        for (name, copy) in &plan.copies {
            pass.write(&format!("copy {name}"), self.installation(copy)?).await?;
        }
        for copy in &plan.dormant_copies {
            pass.write_if_possible("sign an unused copy again", self.installation(copy)?).await?;
        }

        // The old licenses stay until the new ones count, so that the quota never drops in between.
        if pass.refusals == 0 {
            for license in &plan.removals {
                pass.write(&format!("remove {}", name_and_id(license)), Request::remove_license(&license.id)).await?;
            }
        }
        Ok(())
    }

    /// Copies a reset license if it has had the same effect in Splunk. The next pass accepts the copy's expiry.
    async fn copy_reset(
        &self,
        reset: &ResetLicense<'_>,
        splunk: Option<&Splunk>,
        pass: &mut Pass,
    ) -> Result<(), Failure> {
        let ResetLicense { name, stack, unsigned, copy } = reset;
        if let Some(copy) = copy {
            if copy.state == LicenseState::Valid && copy.expires.is_some() && copy.acceptance.is_none() {
                let request = Request::accept_expiry(std::slice::from_ref(&copy.id));
                pass.write(&format!("accept the expiry of {name}"), request).await?;
            }
        } else if let Some(splunk) = splunk
            && splunk.has_cleared_warnings(stack, &pass.client.pools().await?)
        {
            pass.write(&format!("copy {name}"), self.installation(unsigned)?).await?;
        }
        Ok(())
    }

    fn installation(&self, copy: &UnsignedLicense) -> Result<Request, Failure> {
        let signed = copy.sign(&self.key)?;
        Ok(install_request(signed.document.into_bytes(), &signed.instead_of))
    }
}

/// Formats an offset, as in `UTC-08:00`.
fn offset_text(seconds: i32) -> String {
    let minutes = seconds.unsigned_abs() / 60;
    format!("UTC{}{:02}:{:02}", if seconds < 0 { '-' } else { '+' }, minutes / 60, minutes % 60)
}
