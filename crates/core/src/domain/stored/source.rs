//! The stored layout of the commands about sources.
//!
//! A released variant can never change, so a command that gained a field has a further variant here. `conversions!`
//! maps in both directions between these variants and the commands that the rules use. Those under `same` are alike in
//! both.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::domain::name::Name;
use crate::domain::seat::binding::Holders;
use crate::domain::source::mirror::Mark;
use crate::domain::source::survey::Survey;
use crate::domain::source::verdict::Verdict;
use crate::domain::source::{Description, Reading, SourceCommand};

/// The stored form of [`SourceCommand`]. New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) enum StoredSourceCommand {
    Report {
        source: Name,
        description: Option<Arc<Description>>,
        reading: Reading,
    },
    Forget {
        source: Name,
    },
    Assess {
        source: Name,
        description: Option<Arc<Description>>,
        reading: Reading,
        verdict: Arc<Verdict>,
    },
    Count {
        source: Name,
        description: Option<Arc<Description>>,
        reading: Reading,
        verdict: Option<Arc<Verdict>>,
        holders: Box<Holders>,
    },
    Amend {
        source: Name,
        description: Arc<Description>,
    },
    Survey {
        source: Name,
        reading: Reading,
        verdict: Option<Arc<Verdict>>,
        survey: Box<Survey>,
    },
    Mark {
        source: Name,
        mark: Option<Mark>,
    },
}

conversions! {
    StoredSourceCommand <=> SourceCommand;
    same:
        Forget { source },
        Amend { source, description },
        Survey { source, reading, verdict, survey },
        Mark { source, mark };

    [StoredSourceCommand::Report { source, description, reading }]
        <=> [SourceCommand::Report { source, description, reading, verdict: None, holders: None }];
    [StoredSourceCommand::Assess { source, description, reading, verdict }]
        <=> [SourceCommand::Report { source, description, reading, verdict: Some(verdict), holders: None }];
    [StoredSourceCommand::Count { source, description, reading, verdict, holders }]
        <=> [SourceCommand::Report { source, description, reading, verdict, holders: Some(holders) }];
}
