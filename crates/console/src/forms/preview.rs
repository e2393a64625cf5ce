//! Shows what a form would change, before the user confirms it.
//!
//! The form's request is sent as a dry run. For licenses and pools, the API can add a replay of recent days.

use quartermaster_api::response::Response;
use quartermaster_presentation::fields::name;
use quartermaster_presentation::health::ACCEPT_EXPIRY;
use quartermaster_types::api::{self as api, Change, DryRunChanges, DryRunReplay, ExpiringLicense, User, UserGroup};
use quartermaster_types::quantity;
use serde_json::Value;

use super::action::Action;
use super::{Values, acceptance, changes, replay};
use crate::api::{Call, body};
use crate::screens::licenses;
use crate::url::Url;
use crate::view::{Block, Notice, Section, Tone};
use crate::visit::Visit;

/// The period that a preview replays.
const REPLAY: &str = "30d";
/// The words after a volume in the API's warning about a quota that is too small.
const BYTES_IN_USE: &str = " bytes in use";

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
    sections.extend(access_warnings(action, response));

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
        sections.push(replay::section(visit, &replay).blocks(replay::unaffected_pools(visit, &replay).await));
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
    let mut texts = warnings.iter().map(|warning| for_display(warning));
    let first = Notice::new(Tone::Warning, texts.next()?);
    Some(Section::new("Consequences").block(Block::Notice(texts.fold(first, Notice::more))))
}

/// Adapts the API's warnings to a reader who has buttons instead of a shell.
pub(super) fn for_display(warnings: &str) -> String {
    let offer = format!("run `{ACCEPT_EXPIRY} ");
    let mut text = with_rounded_use(warnings);
    while let Some((before, (_id, after))) =
        text.split_once(&offer).and_then(|(one, rest)| Some((one, rest.split_once('`')?)))
    {
        text = format!("{before}press Accept expiry on its page{after}");
    }
    text.replace("add the new one with --instead-of, or remove it", "press Replace or Remove on its page")
        .replace("run: quartermaster group activate", "under Installed, activate the group")
}

/// Rewrites the bytes in use in the API's warnings in a larger unit. They are rounded up, so that they still exceed the
/// quota beside them.
fn with_rounded_use(warnings: &str) -> String {
    let rounded = |part: &str| {
        let (text, bytes) = part.strip_suffix(BYTES_IN_USE)?.rsplit_once(' ')?;
        Some(format!("{text} {} in use", quantity::at_least(bytes.parse().ok()?)))
    };
    warnings.split_inclusive(BYTES_IN_USE).map(|part| rounded(part).unwrap_or_else(|| part.to_owned())).collect()
}

/// Returns each effect of an account change that its form does not show.
pub(super) fn access_effects(action: &Action, response: &Response) -> Vec<String> {
    access_change(action, response).map_or_default(|(_, names)| names)
}

fn access_warnings(action: &Action, response: &Response) -> Option<Section> {
    let (effect, names) = access_change(action, response)?;
    let notice = Notice::new(Tone::Warning, format!("{effect}: {}", names.join("; ")));
    (!names.is_empty()).then(|| Section::new("Effects on access").block(Block::Notice(notice)))
}

fn access_change(action: &Action, response: &Response) -> Option<(&'static str, Vec<String>)> {
    match action.operation {
        "setTrust" => {
            let rules = body::<User>(response).ok()?.broad_trust;
            let effect = "These rules do not identify a project, so they may admit strangers";
            Some((effect, rules.iter().map(ToString::to_string).collect()))
        }
        "setLinks" => Some(("These people leave the group", body::<UserGroup>(response).ok()?.left)),
        _ => None,
    }
}

/// Returns warnings about irreversible effects of a settings change that its values do not reveal.
pub(super) fn settings_warnings(visit: &Visit, current: &Value, call: &Call) -> Vec<Block> {
    let requested: Value = serde_json::from_slice(&call.body).unwrap_or_default();
    let shrinks =
        |name: &str| requested[name].as_u64().is_some_and(|requested| Some(requested) < current[name].as_u64());

    let mut warnings = Vec::new();
    if let Some(zone) = requested[name!(Settings.zone)].as_str() {
        warnings.push(format!(
            "Today still ends at {}. From then on, license days end at midnight in {zone}.",
            visit.clock.minute(visit.clock.calendar.ends.into())
        ));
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
