//! `status --check`: reports the attention items as a monitoring plugin for Nagios, Icinga or cron.
//!
//! A monitoring system reads only the exit code and standard output, whose first line is the summary. Every failure is
//! therefore reported there as `UNKNOWN`, instead of with the usual exit codes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use futures_util::future::join_all;
use quartermaster_client::types::{
    Attention, AttentionItem, Cluster, Page, Settings, Severity, Slave, Timestamp, Topic,
};
use quartermaster_client::{Client, Request};
use quartermaster_core::domain::accounting::silence::MIN_SILENCE_MS;
use quartermaster_presentation::health::{self, Advice, Fact, Kind, has_leader, kinds, quoted};
use quartermaster_types::quantity::counted;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::changes::Changes;
use super::{
    Status, attention_lines, attention_request, best_informed, format_lines, get_cluster, omitted_lines, part,
};
use crate::connect::Purpose;
use crate::print::{Format, Output, plain};
use crate::{ClientOptions, Exit, Failure, Response, files, runtime, times, warnings};

/// How long the check may outlast `--timeout`, so that a request that times out can still report its own error.
const GRACE: Duration = Duration::from_secs(3);
/// Maximum number of items below the summary, unless `--all` or `--changes` is given. Monitoring systems truncate
/// long output, but a mail about a change must contain the item that has changed.
const MAX_LISTED: usize = 20;
/// How long an address may take to name its cluster. One that does not is down, which the cluster itself reports.
const MAX_PROBE_TIME: Duration = Duration::from_secs(1);
const SEPARATE_CLUSTERS: &str =
    "keep one of them running, and stop the others; restore a backup on one machine only, and then add nodes";
/// Minimum length of an abbreviated license id, so that it selects no other license by accident.
const MIN_ID_CHARS: usize = 8;

/// A value of `--ignore`: all items of a kind, or only those about one object.
#[derive(Debug, Clone)]
pub(crate) struct Selector {
    kind: String,
    name: Option<String>,
}

impl Selector {
    /// Accepts unknown kinds, because the node may be newer than this client.
    pub(super) fn parse(text: &str) -> Result<Selector, &'static str> {
        let (kind, name) = text.split_once(':').map_or((text, None), |(kind, name)| (kind, Some(name)));
        if kind.is_empty() || name == Some("") {
            return Err("expected KIND or KIND:NAME, such as pool_runs_out:web");
        }
        Ok(Selector { kind: kind.to_owned(), name: name.map(str::to_owned) })
    }

    fn matches(&self, item: &AttentionItem) -> bool {
        let found = item.name.as_deref().unwrap_or_default();
        let is_short_id =
            |name: &str| item.topic == Topic::License && name.len() >= MIN_ID_CHARS && found.starts_with(name);
        self.kind == item.kind && self.name.as_deref().is_none_or(|name| name == found || is_short_id(name))
    }
}

/// The result of a check, with its exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

impl State {
    const fn name(self) -> &'static str {
        match self {
            State::Ok => "OK",
            State::Warning => "WARNING",
            State::Critical => "CRITICAL",
            State::Unknown => "UNKNOWN",
        }
    }
}

/// What the cluster has answered.
struct Answer {
    items: Vec<AttentionItem>,
    silent_slaves: Option<u64>,
    /// The number of those that have been silent for longer than a nightly script is between its runs.
    stopped_slaves: u64,
    now: Timestamp,
    /// True if a node is newer than this program, and so may have other kinds of items.
    has_newer_node: bool,
}

#[derive(Default, Serialize)]
struct Counts {
    problems: u64,
    urgent: u64,
    warnings: u64,
    /// Summarized items whose level is unknown. None of them is worse than those that are counted above.
    others: u64,
    ignored: u64,
    silent_slaves: Option<u64>,
}

/// Returns true if the arguments, valid or not, invoke `status --check`.
pub(crate) fn is_invoked(arguments: &[String]) -> bool {
    let has = |word: &str| arguments.iter().any(|argument| argument.split('=').next() == Some(word));
    // In `config apply --check`, "status" could be the name of a file or a user.
    has("status") && has("--check") && !(has("config") && has("apply"))
}

/// Reports invalid arguments, whose usual exit code would mean `CRITICAL`.
pub(crate) fn reject(error: &clap::Error) -> ExitCode {
    let text = error.to_string();
    let message = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
    let failure = Failure::usage(message).hint("see quartermaster status --help");
    Report::of_failure(&failure).print(Output::new(Format::Table))
}

pub(crate) fn run(options: ClientOptions, out: Output, status: &Status) -> ExitCode {
    if let Some(Err(failure)) = status.changes.as_deref().map(files::check_destination) {
        return Report::of_failure(&failure).print(out);
    }

    let report = match ask_with_deadline(options) {
        Ok(answer) => judge(answer, status),
        Err(failure) => Report::of_failure(&failure),
    };
    match &status.changes {
        Some(file) => report.print_if_changed(out, file),
        None => report.print(out),
    }
}

fn judge(mut answer: Answer, status: &Status) -> Report {
    let ignore = &status.ignore;
    let unknown_kinds = unknown_kinds(ignore, &answer);
    let is_note = |item: &AttentionItem| !matches!(item.severity, Severity::Error | Severity::Warn);
    let is_ignored = |item: &mut AttentionItem| !is_note(item) && ignore.iter().any(|selector| selector.matches(item));
    let ignored = answer.items.extract_if(.., is_ignored).map(|item| item.summarizes.unwrap_or(1)).sum();

    let counts = Counts { ignored, ..Counts::of(&answer) };
    let mut summary = counts.text(answer.stopped_slaves);
    if let Some(worst) = answer.items.iter().find(|item| !is_note(item)) {
        summary += &format!(" - {}", times::in_text(&worst.text));
    }

    let mut items = answer.items;
    items.retain(|item| status.all || !is_note(item));
    for item in &mut items {
        if let Some((reason, name)) = reason_to_ignore(item) {
            let selector = quoted(&format!("{}:{name}", item.kind));
            item.next_step += &format!("; if {reason}, add `--ignore {selector}` to this check");
        }
    }

    let lists_all = status.all || status.changes.is_some();
    let (listed, omitted) = items.split_at(if lists_all { items.len() } else { items.len().min(MAX_LISTED) });
    // These lines come before the items, because monitoring systems truncate long output.
    let note = |kind: &&str| {
        ("Note", format!("--ignore has no effect for the unknown kind {kind}; -o json shows each item's kind"))
    };
    let mut lines: Vec<_> = unknown_kinds.iter().map(note).collect();
    lines.extend(attention_lines(listed, answer.now, true));
    lines.extend(omitted_lines(omitted.iter().map(|item| item.summarizes.unwrap_or(1)).sum()));
    let fields = json!({"counts": counts, "attention": items, "unknown_kinds": unknown_kinds});
    Report::new(counts.state(), &summary, &format_lines(lines), fields)
}

/// Returns when an item is harmless although only `--ignore` can silence it, and the name that selects it.
fn reason_to_ignore(item: &AttentionItem) -> Option<(&'static str, &str)> {
    let name = item.name.as_deref()?;
    if kinds::ALL_SLAVES_SILENT.includes(item) {
        return Some(("the team pauses", name));
    }

    // An expiry that ends in a lockout cannot be accepted.
    let cannot_be_accepted = kinds::LICENSE_EXPIRING.includes(item) && !item.can_accept;
    cannot_be_accepted.then_some(("the drop is intended", name.get(..MIN_ID_CHARS)?))
}

/// Returns the kinds in `--ignore` that no node of the cluster can report, and that are therefore mistyped.
fn unknown_kinds<'a>(ignore: &'a [Selector], answer: &Answer) -> BTreeSet<&'a str> {
    if answer.has_newer_node {
        return BTreeSet::new();
    }

    let is_known = |kind: &str| Kind::named(kind).is_some() || answer.items.iter().any(|item| item.kind == kind);
    ignore.iter().map(|selector| selector.kind.as_str()).filter(|kind| !is_known(kind)).collect()
}

fn has_newer_node(cluster: &Cluster) -> bool {
    let numbers = |version: &str| version.split(['.', '-']).map_while(|part| part.parse().ok()).collect::<Vec<u64>>();
    let mut versions = cluster.members.iter().filter_map(|member| member.version.as_deref());
    versions.any(|version| numbers(version) > numbers(env!("CARGO_PKG_VERSION")))
}

/// A check's output in both formats.
struct Report {
    state: State,
    text: String,
    json: Value,
}

impl Report {
    /// The summary is followed by `details` as text, and by `fields` as JSON.
    fn new(state: State, summary: &str, details: &str, mut fields: Value) -> Report {
        fields["state"] = state.name().into();
        fields["summary"] = summary.into();
        // A `|` on any line starts performance data, and there is no way to escape it.
        let text = format!("QUARTERMASTER {}: {}\n{details}", state.name(), plain(summary)).replace('|', "¦");
        Report { state, text, json: fields }
    }

    fn of_failure(failure: &Failure) -> Report {
        times::skip_lookup();
        let tried: Vec<String> =
            failure.tried.iter().map(|attempt| format!("{}: {}", attempt.node, attempt.why)).collect();
        let fields = json!({"counts": null, "attention": null, "tried": tried, "hint": failure.hint});
        let lines =
            tried.into_iter().map(|line| ("Tried", line)).chain(failure.hint.clone().map(|hint| ("Hint", hint)));
        Report::new(State::Unknown, &failure.message, &format_lines(lines.collect()), fields)
    }

    fn print(&self, out: Output) -> ExitCode {
        self.exit_code(out.either(&self.json, || self.text.clone()))
    }

    /// Prints the report unless the file has the same result, and then saves it. A file that cannot be written would
    /// hide a return to its result, so every run writes it, and prints the report if that fails.
    fn print_if_changed(&self, out: Output, file: &Path) -> ExitCode {
        let changes = Changes::new(file, &self.json);
        let is_new = !changes.is_saved();
        // A result that was not delivered must not be saved.
        if is_new && let Err(failure) = out.either(&self.json, || self.text.clone()) {
            return self.exit_code(Err(failure));
        }

        let Err(error) = changes.save() else { return self.exit_code(Ok(())) };
        let code = if is_new { self.exit_code(Ok(())) } else { self.print(out) };
        warnings::warn(&format!("cannot save the result in {}, so every check prints it: {error}", file.display()));
        code
    }

    fn exit_code(&self, printed: Result<(), Failure>) -> ExitCode {
        match printed {
            Err(failure) if failure.exit != Exit::Done => {
                failure.print();
                ExitCode::from(State::Unknown as u8)
            }
            _ => ExitCode::from(self.state as u8),
        }
    }
}

/// Asks the cluster on another thread, so that the deadline also covers a file that blocks, such as a token in a pipe.
fn ask_with_deadline(options: ClientOptions) -> Result<Answer, Failure> {
    let deadline = options.timeout().saturating_add(GRACE);
    let (sender, receiver) = sync_channel(1);
    std::thread::Builder::new()
        .spawn(move || drop(sender.send(sign_in_and_ask(options))))
        .map_err(|error| Failure::failed(format!("cannot start a thread: {error}")))?;

    receiver.recv_timeout(deadline).map_err(|error| match error {
        RecvTimeoutError::Timeout => Failure::failed(format!("no answer within {} s", deadline.as_secs())),
        RecvTimeoutError::Disconnected => Failure::failed("the check ended unexpectedly"),
    })?
}

fn sign_in_and_ask(options: ClientOptions) -> Result<Answer, Failure> {
    if options.is_as_of() {
        return Err(Failure::usage("--check does not support --at"));
    }
    let options = options.with_context(Purpose::Other)?;
    if !options.has_secret_file() && !options.uses_stored_token() {
        return Err(Failure::usage("not signed in").hint("use --token-file FILE; a check never prompts for a password"));
    }

    let runtime = runtime()?;
    let answer = runtime.block_on(Box::pin(ask(&options)));
    runtime.block_on(options.sign_out());
    options.save_members();
    runtime.shutdown_background();
    answer.map_err(|failure| options.explain(failure))
}

/// Asks the cluster, and checks meanwhile that all addresses lead to it. Restored copies accept the same credentials, and
/// never compare themselves.
async fn ask(options: &ClientOptions) -> Result<Answer, Failure> {
    let client = options.connect()?;
    let (answer, conflict) = tokio::join!(ask_one(options, client.clone()), several_clusters(&client));
    let Some(text) = conflict else { return answer };

    let mut answer = answer.map_err(|_less_important| Failure::failed(text.clone()).hint(SEPARATE_CLUSTERS))?;
    let item = Fact::new(kinds::STATE_DIFFERS, Topic::Cluster).into_item(text, Advice::new(SEPARATE_CLUSTERS, ""));
    answer.items.insert(0, AttentionItem { kind: "several_clusters".to_owned(), ..item });
    Ok(answer)
}

/// Describes the clusters at a client's addresses, if there are several.
async fn several_clusters(client: &Client) -> Option<String> {
    let nodes = Some(client.nodes()).filter(|nodes| nodes.len() > 1)?;
    let probes = nodes.iter().map(|node| tokio::time::timeout(MAX_PROBE_TIME, client.cluster_id_at(node)));

    let mut by_id: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (node, id) in nodes.iter().zip(join_all(probes).await) {
        if let Ok(Some(id)) = id {
            by_id.entry(id).or_default().push(node);
        }
    }
    let clusters: Vec<String> = by_id.iter().map(|(id, nodes)| format!("{id} at {}", nodes.join(", "))).collect();
    (clusters.len() > 1).then(|| format!("the addresses lead to {} clusters: {}", clusters.len(), clusters.join("; ")))
}

async fn ask_one(options: &ClientOptions, mut client: Client) -> Result<Answer, Failure> {
    let started = Instant::now();
    let mut cluster = get_cluster(&client).await?;
    // The search for a leader must leave enough time to report that there is none.
    if !has_leader(&cluster) {
        let time_left = options.timeout().saturating_sub(started.elapsed());
        let search = tokio::time::timeout(time_left / 2, best_informed(&client)).await;
        if let Ok(Ok(found)) = search {
            (client, cluster) = found;
        }
    }

    // A node without a leader lists that as an error.
    let request = attention_request(true).query("consistency", "stale");
    let items = Response::<Attention>::to(request, &client).await?.items.clone();
    times::set_zone(part::<Settings>(&client, Request::settings()).await?.map(|settings| settings.zone.clone()));

    // No slave can report without a leader, so silence means nothing then.
    let mut silent_slaves = None;
    let mut stopped_slaves = 0;
    if has_leader(&cluster) {
        silent_slaves = count_silent(&client, None).await?;
        if silent_slaves > Some(0) {
            stopped_slaves = count_silent(&client, Some(MIN_SILENCE_MS)).await?.unwrap_or(0);
        }
    }
    Ok(Answer { items, silent_slaves, stopped_slaves, now: cluster.time, has_newer_node: has_newer_node(&cluster) })
}

/// Counts the silent slaves, which the attention items do not for long silences.
async fn count_silent(client: &Client, for_ms: Option<u64>) -> Result<Option<u64>, Failure> {
    // A filtered list has a total only if it is sorted.
    let request = Request::slaves().query("state", "silent").query("sort", "last_report").query("limit", 1);
    let page = part::<Page<Slave>>(client, request.maybe("silent_for_ms", for_ms)).await?;
    Ok(page.and_then(|page| page.total).map(|total| total as u64))
}

impl Counts {
    fn of(answer: &Answer) -> Counts {
        let mut counts = Counts { silent_slaves: answer.silent_slaves, ..Counts::default() };
        for item in &answer.items {
            // A summary has the level of its worst item, which the others do not always share.
            let count = item.summarizes.unwrap_or(1);
            let has_several_levels = Kind::of(item).is_some_and(|kind| kind.levels.len() > 1);
            let alike = if has_several_levels { 1 } else { count };
            let (level, certain) = match item.severity {
                Severity::Error => (&mut counts.problems, alike),
                Severity::Warn if health::is_urgent(item, answer.now) => (&mut counts.urgent, 1),
                Severity::Warn => (&mut counts.warnings, alike),
                _ => continue,
            };
            *level += certain;
            counts.others += count.saturating_sub(certain);
        }
        counts
    }

    const fn state(&self) -> State {
        if self.problems > 0 || self.urgent > 0 {
            State::Critical
        } else if self.warnings > 0 {
            State::Warning
        } else {
            State::Ok
        }
    }

    fn text(&self, stopped_slaves: u64) -> String {
        let counts = [
            (self.problems, "problem"),
            (self.urgent, "urgent warning"),
            (self.warnings, "warning"),
            (self.others, "other item"),
            (self.ignored, "ignored item"),
            (stopped_slaves, "silent slave"),
        ];
        let parts = counts.into_iter().filter(|(count, _)| *count > 0).map(|(count, noun)| counted(count, noun));
        let all_clear = (self.state() == State::Ok).then(|| "no problems or warnings".to_owned());
        all_clear.into_iter().chain(parts).collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_counts_in_full_but_claims_no_unknown_level() {
        let now = Timestamp::from_millis(0);
        let summary = |severity, kind| {
            let item = Fact::new(kind, Topic::Other).into_item(String::new(), Advice::new("", ""));
            AttentionItem { severity, summarizes: Some(40), ..item }
        };
        for (item, state, text) in [
            (summary(Severity::Info, kinds::MISSING_DATA), State::Ok, "no problems or warnings"),
            (summary(Severity::Warn, kinds::MISSING_DATA), State::Warning, "1 warning, 39 other items"),
            (summary(Severity::Warn, kinds::ORPHAN_SLAVE), State::Warning, "40 warnings"),
            (
                AttentionItem { due_at: Some(now), ..summary(Severity::Warn, kinds::POOL_OVER_QUOTA) },
                State::Critical,
                "1 urgent warning, 39 other items",
            ),
            (summary(Severity::Error, kinds::LICENSE_EXPIRED), State::Critical, "1 problem, 39 other items"),
            (summary(Severity::Error, kinds::POOL_VIOLATED_SLAVE_COUNT), State::Critical, "40 problems"),
        ] {
            let counts = Counts::of(&Answer {
                items: vec![item],
                silent_slaves: None,
                stopped_slaves: 0,
                now,
                has_newer_node: false,
            });
            assert_eq!((counts.state(), counts.text(0).as_str()), (state, text));
        }
    }
}
