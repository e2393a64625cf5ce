//! Leaves out the copies that a cluster is sure to refuse, so that they block no others.
//!
//! Only the cluster knows what has been revoked, so it is asked before a plan's obstacles are decided.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::signing::SignError;
use quartermaster_types::api::{LicenseWarnings, LicenseWarningsQuery};

use super::unsigned::scratch_key;
use super::{Plan, UnsignedLicense};

/// The number of licenses that the API judges together.
pub const MAX_JUDGED: usize = 100;

pub(super) const NOT_BEGUN: &str = "it has not begun, and cannot be installed in advance until the cluster's upgrade is finalized; import it again then";

/// A request for `POST /api/v1/license-warnings` about some of a plan's new copies.
pub struct Inquiry {
    pub query: LicenseWarningsQuery,
    ids: Vec<String>,
}

/// The reasons for skipping copies, by their ids.
#[derive(Default)]
pub struct Refusals(BTreeMap<String, &'static str>);

impl Refusals {
    /// Takes in the response to an inquiry. Any other refusal fails the import when its copy is checked.
    pub fn add(&mut self, inquiry: &Inquiry, response: &LicenseWarnings) {
        for refusal in &response.refused {
            let reason = match refusal.code.as_str() {
                "license_revoked" => "it has been revoked",
                "license_not_yet_valid" => NOT_BEGUN,
                _ => continue,
            };
            self.0.extend(inquiry.ids.get(refusal.index).map(|id| (id.clone(), reason)));
        }
    }
}

impl Plan<'_> {
    pub fn inquiries(&self) -> Result<Vec<Inquiry>, SignError> {
        let new: Vec<_> = self.steps.iter().filter_map(|step| Some((&step.new.as_ref()?.id, step))).collect();
        let inquiries = new.chunks(MAX_JUDGED).map(|chunk| {
            let copies = chunk.iter().map(|(_, step)| step.original.unsigned(step.copy));
            Ok(Inquiry { query: scratch_query(copies)?, ids: chunk.iter().map(|(id, _)| (*id).clone()).collect() })
        });
        inquiries.collect()
    }

    pub fn skip_refused(&mut self, refusals: &Refusals) {
        for step in &mut self.steps {
            if let Some(reason) = step.new.as_ref().and_then(|new| refusals.0.get(&new.id)) {
                step.skip(reason);
            }
        }
    }
}

/// Signs licenses with keys that are good for nothing else, so that the API can judge them.
pub fn scratch_query(licenses: impl Iterator<Item = UnsignedLicense>) -> Result<LicenseWarningsQuery, SignError> {
    let mut keys = BTreeSet::new();
    let mut planned = Vec::new();
    for unsigned in licenses {
        let key = scratch_key(unsigned.algorithm())?;
        keys.insert(key.public()?.to_pem());
        planned.push(unsigned.sign(key)?);
    }

    let mut query = LicenseWarningsQuery::new(planned);
    query.assumed_keys = Vec::from_iter(keys);
    Ok(query)
}
