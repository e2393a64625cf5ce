//! Stores the marks of [mirrors](quartermaster_core::domain::source::mirror), and warns if the cluster differs from a
//! mirrored source.
//!
//! Rules 19 cannot store a mark, so it becomes two messages of the source: a *claim* with the key, and the problem.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::source::mirror::{MAX_PROBLEM_CHARS, Mark, after_reading};
use quartermaster_core::domain::source::verdict::{MAX_VERDICT_ITEMS, Message, Verdict};
use quartermaster_core::domain::source::{MAX_TEXT_CHARS, Source, SourceCommand};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::source::mirror::{self, Difference, is_trusted, usage_difference};
use quartermaster_core::projection::source::one_line;
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds};
use quartermaster_types::quantity::human;

use crate::native::schema::{Severity, SourceMirror, Topic};

/// The beginnings of the two messages.
const CLAIM: &str = "mirrored with key ";
const PROBLEM: &str = "the mirror differs: ";

pub(super) fn stored(SourceMirror { key, problem }: SourceMirror) -> Mark {
    Mark { key: key.into(), problem: problem.map(|text| cut(&text, MAX_PROBLEM_CHARS)) }
}

/// Shortens a text, because a long problem must not make the cluster refuse the reading that reports it.
fn cut(text: &str, max_chars: usize) -> Name {
    one_line(text).chars().take(max_chars).collect::<String>().into()
}

/// Returns the key with which a source is mirrored, unless the cluster mirrors another source of its kind.
pub(super) fn key_of(state: &State, name: &str, source: &Source) -> Option<String> {
    // This spares a list of sources a search for each of them.
    if source.mirror.signers.is_empty() && claimed_key(source).is_none() {
        return None;
    }

    let marked = || mirror::holder(state, &source.kind).map(|(holder, key)| (holder, key.as_str()));
    let (holder, key) = claim(state, &source.kind).or_else(marked)?;
    (holder == name).then(|| key.to_owned())
}

/// Returns the command that stores the mark of a reading which has just been stored, unless it would change nothing.
pub(super) fn command(state: &State, name: Name, mark: Option<Mark>) -> Option<Command> {
    let source = state.sources.get(&name)?;
    if needs_messages(state, &name, &source.kind) || after_reading(state, source, mark.as_ref()) == *source.mirror {
        return None;
    }
    Some(Command::Source(SourceCommand::Mark { source: name, mark }))
}

/// Adds a mark to the verdict of its reading, if it cannot be stored otherwise. Remove in 0.17, with the claims.
pub(super) fn add_messages(state: &State, name: &Name, kind: &str, mark: &Mark, verdict: &mut Verdict) {
    if !needs_messages(state, name, kind) {
        return;
    }

    let key = match claim(state, kind) {
        Some((holder, _)) if holder != name => None,
        Some((_, key)) if is_trusted(state, key) => Some(key),
        _ => Some(mark.key.as_str()),
    };
    let previous = || state.sources.get(name).and_then(|source| message(source, PROBLEM));
    let problem = mark.problem.as_deref().or_else(previous).filter(|problem| !problem.is_empty());

    verdict.messages.truncate(MAX_VERDICT_ITEMS - 2);
    for (severity, beginning, rest) in [(Severity::Info, CLAIM, key), (Severity::Warn, PROBLEM, problem)] {
        verdict.messages.extend(rest.map(|rest| Message {
            severity: severity.as_str().into(),
            text: cut(&format!("{beginning}{rest}"), MAX_TEXT_CHARS),
            needs_attention: severity == Severity::Warn,
        }));
    }
}

/// Returns true under rules 19. After the upgrade, it stays true for a second source until the first one has its mark,
/// so that the two keep their order.
fn needs_messages(state: &State, name: &Name, kind: &str) -> bool {
    !state.rules.has_mirrors() || claim(state, kind).is_some_and(|(holder, _)| holder != name)
}

/// Returns the source of this kind that has a claim, and its key.
fn claim<'a>(state: &'a State, kind: &str) -> Option<(&'a Name, &'a str)> {
    let mut sources = state.sources.iter().filter(|(_, source)| source.kind == kind);
    sources.find_map(|(name, source)| Some((name, claimed_key(source)?)))
}

fn claimed_key(source: &Source) -> Option<&str> {
    message(source, CLAIM)
}

/// Returns the rest of the source's message that has this beginning.
fn message<'a>(source: &'a Source, beginning: &str) -> Option<&'a str> {
    source.verdict.messages.iter().find_map(|message| message.text.strip_prefix(beginning))
}

/// Returns the warning about a mirrored source. A problem comes first, because it may explain a difference in usage.
pub(super) fn finding<'a>(state: &State, name: &'a str, source: &'a Source) -> Option<Finding<'a>> {
    let fact = || Fact::new(kinds::MIRROR_DIFFERS, Topic::Source).about(name);
    if let Some(signer) = source.mirror.signers.iter().find(|signer| !signer.problem.is_empty()) {
        return Some(fact().worded(move || {
            let advice =
                Advice::new("remove the cause, and confirm that with `source check` on the mirror's machine", "");
            (format!("source {name}: {PROBLEM}{}", signer.problem), advice)
        }));
    }

    let Difference { day, in_cluster, in_splunk } = usage_difference(state, source)?;
    Some(fact().worded(move || {
        let [here, there] = [in_cluster, in_splunk].map(human);
        let text = format!("source {name}: {PROBLEM}on {day}, its pools used {here} here, but {there} in Splunk");
        let step = "check that an agent reads Splunk's usage log, and that no other slave reports to these pools";
        (text, Advice::new(step, &format!("statement --from {day} --to {day}")))
    }))
}
