//! Samples of the stored marks of mirrors. `tests/in_memory/api/mirrors.rs` tests their behavior.

use std::sync::Arc;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::source::mirror::{Mark, Mirror, Signer};
use quartermaster_core::domain::source::{SourceCommand, SourceEvent};
use quartermaster_core::domain::time::{Day, Moment};

pub(crate) fn sample_command() -> Command {
    let mark = Mark { key: "k".into(), problem: Some("refused".into()) };
    Command::Source(SourceCommand::Mark { source: "lm".into(), mark: Some(mark) })
}

pub(crate) fn sample_event() -> Event {
    let signer = Signer { key: "k".into(), problem: "refused".into(), missed_since: Some(Moment(5)) };
    let mirror = Mirror { rank: 2, signers: vec![signer], read_to_end: Some(Day(3)) };
    Event::Source(SourceEvent::Marked { source: "lm".into(), mirror: Arc::new(mirror) })
}
