//! Shows what a form would change, before the user confirms it.
//!
//! The form's request is sent as a dry run. For licenses and pools, the API can add a replay of recent days.

use std::cmp::Reverse;

use quartermaster_api::response::Response;
use quartermaster_presentation::fields::name;
use quartermaster_types::api::{
    self as api, Change, DryRunChanges, DryRunReplay, ExpiringLicense, Pool, QuotaState, Replay, User, UserGroup,
};
use quartermaster_types::quantity::{self, counted};
use serde_json::Value;

use super::action::Action;
use super::{Values, acceptance, changes};
use crate::api::{Call, body};
use crate::screens::licenses;
use crate::url::Url;
use crate::view::{Block, Cell, Notice, Section, Table, Tone, joined, sentence, words};
use crate::visit::Visit;

/// The period that a preview replays.
const REPLAY: &str = "30d";
/// Maximum number of pools that are searched for days over quota, which is one page of the API.
const MAX_SEARCHED_POOLS: usize = 10_000;
/// Maximum number of unaffected pools that a preview names.
const MAX_NAMED_POOLS: usize = 5;

/// Returns the sections that describe the response to a dry run. `edits` shows what the user has changed in the form.
pub(super) async fn sections(
    visit: &Visit,
    action: &Action,
    values: &Values,
    edits: Vec<Block>,
    response: &Response,
) -> Vec<Section> {
    // Warnings come first, so that they are seen before the button.
    let mut sections = Vec::from_iter(consequences(&crate::api::warnings(response)));
    sections.extend(access_warnings(action, visit, response).await);

    // One JSON object may contain a license, a list of changes and a replay. Each part that is present is shown.
    if let Ok(license) = body(response) {
        sections.push(license_section(visit, &license));
    }
    if let Ok(api::Page::<ExpiringLicense> { items, .. }) = body(response) {
        sections.extend(items.iter().map(|license| acceptance::section(visit, license)));
    }

    let mut blocks = edits;
    if let Ok(mut dry_run) = body::<DryRunChanges>(response) {
        dry_run.changes.retain(|change| !is_entered(visit, action, values, change));
        let summary = if blocks.is_empty() { "Details" } else { "What else changes" };
        blocks.extend(changes::blocks(visit, &dry_run, summary));
    }
    if blocks.is_empty() && action.replays {
        blocks.push(Block::Empty(changes::NONE));
    }
    if !blocks.is_empty() {
        sections.push(Section::new("What changes").blocks(blocks));
    }

    if let Ok(DryRunReplay { replay }) = body(response) {
        // The notes sum up the days, so the table only has to be seen if one of them would still be over its quota.
        let days = match days_table(&replay) {
            Block::Table(table) if !replay.days.iter().any(|day| day.over) => {
                Block::Collapsed("Days that would no longer be over quota".to_owned(), table)
            }
            days => days,
        };
        sections.push(replay_section(visit, &replay, days).blocks(unaffected_pools(visit, &replay).await));
    }
    sections
}

pub(super) fn license_section(visit: &Visit, license: &api::License) -> Section {
    Section::new("The license").block(licenses::facts(visit, license))
}

/// Adds the parameters that ask for a dry run with its effects.
pub(super) fn dry_run_url(visit: &Visit, action: &Action, url: Url) -> Url {
    let replay = if action.replays { REPLAY } else { "" };
    let url = url.with("dry_run", true).with("changes", true).with("replay", replay);
    // A renewal is replayed without the license that it follows. An empty value omits a parameter.
    url.with("instead_of", if action.renews() { visit.param("name") } else { "" })
}

pub(super) fn consequences(warnings: &[String]) -> Option<Section> {
    let (first, others) = warnings.split_first()?;
    let notice = others.iter().fold(Notice::new(Tone::Warning, first), Notice::more);
    Some(Section::new("Consequences").block(Block::Notice(notice)))
}

/// Returns the effects of an account change that its form does not show.
async fn access_warnings(action: &Action, visit: &Visit, response: &Response) -> Option<Section> {
    let (effect, names) = match action.operation {
        "setTrust" => {
            let rules = body::<User>(response).ok()?.broad_trust;
            (
                "These rules do not identify a project, so they may admit strangers",
                rules.iter().map(ToString::to_string).collect(),
            )
        }
        "setLinks" => ("These people leave the group", body::<UserGroup>(response).ok()?.left),
        "deleteUser" => {
            let user: User = visit.api.get(Url::api("users").join(visit.param("name"))).await.ok()?;
            ("These seat rules stay, and will apply to any new user with this name", user.named_in)
        }
        _ => return None,
    };

    let notice = Notice::new(Tone::Warning, format!("{effect}: {}", names.join("; ")));
    (!names.is_empty()).then(|| Section::new("Effects on access").block(Block::Notice(notice)))
}

/// Returns warnings about irreversible effects of a settings change that its values do not reveal.
pub(super) fn settings_warnings(visit: &Visit, current: &Value, call: &Call) -> Vec<Block> {
    let requested: Value = serde_json::from_slice(&call.body).unwrap_or_default();
    let shrinks =
        |name: &str| requested[name].as_u64().is_some_and(|requested| Some(requested) < current[name].as_u64());

    let mut warnings = Vec::new();
    if let Some(zone) = requested[name!(Settings.zone)].as_str() {
        let warning = if visit.rules.defers_zone_changes() {
            format!(
                "Today still ends at {}. From then on, license days end at midnight in {zone}.",
                visit.clock.minute(visit.clock.calendar.ends.into())
            )
        } else {
            format!("If it is already tomorrow in {zone}, the license day closes immediately. This cannot be undone.")
        };
        warnings.push(warning);
    }
    if shrinks(name!(Settings.retention_days)) || shrinks(name!(Settings.retention_bytes)) {
        warnings.push(
            "Usage records beyond the new limit are deleted permanently, along with the historical view of those days."
                .to_owned(),
        );
    }
    if shrinks(name!(Settings.backup_keep)) {
        warnings.push("Excess backups are deleted after the next backup.".to_owned());
    }

    warnings.into_iter().map(|text| Block::Notice(Notice::new(Tone::Warning, text))).collect()
}

/// Returns true if a change only repeats the quota that the user has entered.
fn is_entered(visit: &Visit, action: &Action, values: &Values, change: &Change) -> bool {
    let is = |name: &str, value: &Value| quantity::bytes(values.get(name)).is_ok_and(|bytes| *value == bytes);
    let mut sizes = action.fields.iter().filter(|field| field.is_size());
    change.name == visit.param("name")
        && sizes.any(|field| is(&field.initial_name(), &change.before) && is(field.name, &change.after))
}

/// Compares what happened on recent days with what would have happened after the change.
pub(super) fn days_table(replay: &Replay) -> Block {
    let over =
        |is_over| if is_over { Cell::badge(Tone::Bad, "over quota") } else { Cell::badge(Tone::Good, "within quota") };
    let rows = replay.days.iter().map(|day| {
        vec![
            Cell::text(day.day.to_string()),
            Cell::text(&day.name).note(words(&day.kind)),
            Cell::volume(day.used_bytes, day.quota_bytes),
            over(day.was_over),
            over(day.over),
        ]
    });
    Table::new(&["Day", "Object", "Used", "Was", "Would be"], rows)
        .or("No pool or stack that this change affects would have exceeded its quota.")
}

/// Shows the replayed `days`, followed by the refused seats and the notes.
pub(super) fn replay_section(visit: &Visit, replay: &Replay, days: Block) -> Section {
    let seats = &replay.seats;
    Section::new(&format!("If this had been in effect since {}", replay.from))
        .block(days)
        .blocks((!seats.is_empty()).then(|| Block::Table(Table::of_objects(&visit.clock, seats))))
        .blocks(replay.notes.iter().map(|note| Block::text(sentence(&visit.clock.localize(note)))))
}

/// Names the pools that exceeded their quota but are not affected by the change. The replay omits them, so the user
/// might otherwise conclude that no pool would have been over.
pub(super) async fn unaffected_pools(visit: &Visit, replay: &Replay) -> Option<Block> {
    let pools: api::Page<Pool> = visit.api.get(Url::api("pools").with("limit", MAX_SEARCHED_POOLS)).await.ok()?;
    let is_affected = |pool: &Pool| {
        pool.name == visit.param("name") || replay.days.iter().any(|day| day.kind == "pool" && day.name == pool.name)
    };
    let days_over = |pool: &Pool| {
        let closed_days = pool.warning_days.iter().filter(|day| **day >= replay.from).count() as u64;
        closed_days + u64::from(pool.state == Some(QuotaState::Over))
    };

    let mut over: Vec<&Pool> = pools.items.iter().filter(|pool| days_over(pool) > 0 && !is_affected(pool)).collect();
    if over.is_empty() {
        return None;
    }

    over.sort_by_key(|pool| Reverse(days_over(pool)));
    let named = over.iter().take(MAX_NAMED_POOLS);
    let mut names = joined(named.map(|pool| format!("{} on {}", pool.name, counted(days_over(pool), "day"))));
    if over.len() > MAX_NAMED_POOLS {
        names += &format!(", and {} more", over.len() - MAX_NAMED_POOLS);
    }
    Some(Block::text(format!(
        "Other pools would still have been over their quota: {names}. This change does not affect them."
    )))
}
