//! The names and terms of the built-in licenses, which need no issuer.

use super::{BuiltinGrant, Format, License, LicenseId, Meter, Term, in_force};
use crate::codec::sha256::sha256;
use crate::domain::name::{Name, Set};
use crate::domain::time::{Moment, NEVER};

/// Duration of the trial.
const TRIAL_MS: u64 = 60 * 24 * 3_600_000;

impl BuiltinGrant {
    /// All built-in licenses.
    pub const ALL: [BuiltinGrant; 5] = [
        BuiltinGrant::SplunkFree,
        BuiltinGrant::SplunkForwarder,
        BuiltinGrant::SplunkTrial,
        BuiltinGrant::ElasticBasic,
        BuiltinGrant::ElasticTrial,
    ];

    /// Returns the name used in the API and the CLI.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            BuiltinGrant::SplunkFree => "splunk_free",
            BuiltinGrant::SplunkForwarder => "splunk_forwarder",
            BuiltinGrant::SplunkTrial => "splunk_trial",
            BuiltinGrant::ElasticBasic => "elastic_basic",
            BuiltinGrant::ElasticTrial => "elastic_trial",
        }
    }

    /// Returns the license id, which is derived from the name of the stack.
    #[must_use]
    pub fn id(self) -> LicenseId {
        sha256(&[b"quartermaster builtin grant ", self.stack().as_bytes()])
    }

    /// Returns the stack that it adds to, or a unique name if it adds to none.
    pub(in crate::domain) const fn stack(self) -> &'static str {
        match self {
            BuiltinGrant::SplunkFree => "free",
            BuiltinGrant::SplunkForwarder => "forwarder",
            BuiltinGrant::SplunkTrial => "download-trial",
            BuiltinGrant::ElasticBasic => "elastic-basic",
            BuiltinGrant::ElasticTrial => "elastic-trial",
        }
    }

    /// Returns the license, created now.
    #[must_use]
    pub fn license(self, now: Moment) -> License {
        const SEARCH: [&str; 7] =
            ["FwdData", "RcvData", "LocalSearch", "DistSearch", "RcvSearch", "SplunkWeb", "DeployClient"];
        const TRIAL: [&str; 6] =
            ["Auth", "ScheduledSearch", "Alerting", "DeployServer", "SigningProcessor", "SyslogOutputProcessor"];

        let (group, label, quota_bytes, max_violations, features) = match self {
            BuiltinGrant::SplunkFree => ("Free", "Splunk Free", 500 << 20, 3, SEARCH.to_vec()),
            BuiltinGrant::SplunkForwarder => {
                ("Forwarder", "Splunk Forwarder", 1 << 20, 5, vec!["Auth", "FwdData", "RcvData", "DeployClient"])
            }
            BuiltinGrant::SplunkTrial => {
                ("Trial", "Splunk Enterprise Download Trial", 500 << 20, 5, [SEARCH.as_slice(), &TRIAL].concat())
            }
            BuiltinGrant::ElasticBasic | BuiltinGrant::ElasticTrial => return in_force::unmetered(self, now),
        };

        let meter = Meter {
            group: group.into(),
            stack: self.stack().into(),
            quota_bytes,
            max_violations,
            window_days: 30,
            features: features.into_iter().map(Name::from).collect(),
            sourcetypes: Set::new(),
        };

        License {
            id: self.id(),
            format: Format::Builtin,
            key: None,
            text: "".into(),
            label: label.into(),
            owner: "".into(),
            kind: self.stack().into(),
            issue: "".into(),
            created: now,
            starts: now,
            expires: if self == BuiltinGrant::SplunkTrial { now.plus_ms(TRIAL_MS) } else { NEVER },
            terms: vec![Term::Meter(meter)],
            installed: now,
            expired: false,
        }
    }
}
