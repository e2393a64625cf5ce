//! Leaves out the copies that a cluster is sure to refuse, so that they block no others.
//!
//! Only the cluster knows what has been revoked, so it is asked before a plan's obstacles are decided.

use std::collections::BTreeSet;

use quartermaster_signing::SignError;
use quartermaster_types::api::{LicenseWarnings, LicenseWarningsQuery};

use super::unsigned::scratch_key;
use super::{Plan, UnsignedLicense};

/// The number of licenses that the API judges together.
pub const MAX_JUDGED: usize = 100;

/// A request for `POST /api/v1/license-warnings` about some of a plan's new copies.
pub struct Inquiry {
    pub query: LicenseWarningsQuery,
    ids: Vec<String>,
}

/// The ids of the copies that have been revoked.
#[derive(Default)]
pub struct Refusals(BTreeSet<String>);

impl Refusals {
    /// Takes in the response to an inquiry. Any other refusal fails the import when its copy is checked.
    pub fn add(&mut self, inquiry: &Inquiry, response: &LicenseWarnings) {
        let revoked = response.refused.iter().filter(|refusal| refusal.code == "license_revoked");
        self.0.extend(revoked.filter_map(|refusal| inquiry.ids.get(refusal.index)).cloned());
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
            if step.new.as_ref().is_some_and(|new| refusals.0.contains(&new.id)) {
                step.skip("it has been revoked");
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
