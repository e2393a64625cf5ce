//! Turns the consequences of a change of licenses into warnings.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::sync::Arc;

use hex::FromHex as _;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::in_force::product_of;
use quartermaster_core::domain::license::succession::superseded_by;
use quartermaster_core::domain::license::{License, LicenseId, outlook};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::license::changes::only_in;
use quartermaster_core::projection::license::consequences::{self, Consequence, share_series};
use quartermaster_core::projection::license::expiry::ending;
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_core::projection::license::timeline::{Baseline, Comparison, distant_expiry};
use quartermaster_presentation::credentials::OWN_KEY_LABEL;
use quartermaster_system::zone::Zone;
use quartermaster_types::quantity::counted;

use super::{Result, acceptance_notes, bad_body, parse_ids, parse_key};
use crate::Call;
use crate::error::ApiError;
use crate::native::handlers::accounting::renewal::licenses::with_recent_use;
use crate::native::{errors, schema};
use crate::response::Response;
use crate::submit::{Preview, decide, latest_view};

/// Maximum number of warnings of one kind, so that many pools or licenses do not displace the other kinds.
const MAX_PER_KIND: usize = 4;
/// Maximum length of all warnings about one license. By default, nginx rejects a response whose headers exceed 4 KB.
const MAX_WARNING_BYTES: usize = 1_500;
/// Maximum number of licenses that are judged together.
const MAX_PLANNED_LICENSES: usize = 100;
/// Maximum number of keys that are assumed to be trusted. A client needs one for each algorithm.
const MAX_ASSUMED_KEYS: usize = 10;
/// Maximum length of the notes about acceptances, which come in addition.
const MAX_NOTE_BYTES: usize = 1_000;

/// The consequences that begin at one time, each with its warning.
type Period<'a> = Vec<(Consequence<'a>, String)>;

/// Adds the warnings, if the request has changed licenses or is a dry run of such a change.
pub(in crate::native) fn add(call: &Call, response: Response) -> Response {
    let Some(preview) = call.head.preview.get().filter(|preview| preview.changes_licenses) else { return response };
    // The response of `get` has its warnings in the body.
    if call.route.is_read_only {
        return response;
    }

    let named: Vec<LicenseId> = call
        .path_params
        .iter()
        .flat_map(|ids| ids.split(','))
        .filter_map(|text| LicenseId::from_hex(text).ok())
        .collect();
    warnings(call, preview, &named, 1).iter().fold(response, |response, text| response.with_warning(text))
}

/// Returns the warnings about installing several licenses, as if that were one change.
pub(in crate::native) async fn get(call: &mut Call) -> Result {
    let (schema::LicenseWarningsQuery { licenses, assumed_keys }, _) = call.json().await?;
    if licenses.len() > MAX_PLANNED_LICENSES {
        return Err(bad_body(format!("at most {MAX_PLANNED_LICENSES} licenses can be judged together")));
    }
    if assumed_keys.len() > MAX_ASSUMED_KEYS {
        return Err(bad_body(format!("at most {MAX_ASSUMED_KEYS} keys can be assumed")));
    }

    // Only this request's copy of the state trusts the assumed keys, and this route submits no command.
    let mut before = latest_view(&call.cx, &call.head).await?;
    for pem in &assumed_keys {
        let key = parse_key(pem)?.trusted(OWN_KEY_LABEL.into());
        if !before.state.licensing.keys.contains_key(&key.id) {
            Arc::make_mut(&mut before.state).licensing.keys.insert(key.id.clone(), key);
        }
    }
    call.view = Some(before.clone());

    let mut after = before.clone();
    let mut named = Vec::new();
    let mut refused = Vec::new();
    for (index, planned) in licenses.iter().enumerate() {
        let ids = parse_ids(planned.instead_of.iter().map(String::as_str))?;
        let replaced = (!ids.is_empty()).then(|| ids.clone());
        let result = call.read_license(&planned.document).and_then(|license| {
            decide(&after, &call.caller().actor, Command::InstallLicense { license: Box::new(license), replaced })
        });
        match result {
            Ok(reply) => {
                after = reply.view;
                named.extend(ids);
            }
            Err(error @ ApiError::Unavailable(_)) => return Err(error),
            // A license that is refused does not keep the others from being installed.
            Err(error) => {
                let (code, message) = errors::code_and_message(&call.head, &error);
                refused.push(schema::RefusedLicense { index, code: code.to_owned(), message });
            }
        }
    }

    let is_superseded = |license: &License| superseded_by(&after.state, license, after.state.now).is_some();
    let added = only_in(&after.state, &before.state).filter(|license| !is_superseded(license));
    let added = added.map(|license| hex::encode(license.id)).collect();
    let starts = outlook::later_start(&before.state, &after.state);
    // A dry run derives its changes and its replay from the stored preview.
    let preview = call.head.preview.get_or_init(|| Box::new(Preview { before, after, starts, changes_licenses: true }));
    let warnings = warnings(call, preview, &named, licenses.len());

    let state = &preview.after.state;
    let renewed = call
        .head
        .param("renews")
        .and_then(|text| LicenseId::from_hex(text).ok())
        .and_then(|id| state.licensing.licenses.get(&id));
    let renewed = renewed.filter(|license| ending(state, license).is_some() && call.caller().may(Right::View));
    let renewed = renewed.and_then(|license| with_recent_use(&preview.after, &[license]).pop());
    Ok(Response::ok(&schema::LicenseWarnings { added, warnings, refused, renewed }))
}

/// Returns the warnings that the caller may see. The request removes the `named` licenses explicitly, and stands for
/// this number of `writes`.
fn warnings(call: &Call, preview: &Preview, named: &[LicenseId], writes: usize) -> Vec<String> {
    let later = preview.later(Baseline::Handover);
    let mut periods = periods(preview, &later);

    let mut is_incomplete = false;
    for period in &mut periods {
        period.retain(|(consequence, _)| !is_expected(call, preview, named, consequence));
        if !call.caller().may(Right::View) {
            is_incomplete |= !period.iter().all(|(consequence, _)| is_about_license(consequence));
            period.retain(|(consequence, _)| is_about_license(consequence));
        }
    }

    let mut texts = shortened(&periods, writes);
    if is_incomplete {
        texts.push("this change affects limits or pools; the details need the `view` permission".to_owned());
    }

    let [before, after] = [&preview.before.state, &preview.after.state];
    let mut notes = acceptance_notes::inheritances(before, after);
    notes.extend(acceptance_notes::open_expiries(before, after, call.caller().may(Right::View)));
    let mut length = 0;
    texts.extend(notes.into_iter().take_while(|note| {
        length += note.len();
        length <= MAX_NOTE_BYTES * writes
    }));
    texts
}

/// Returns the immediate consequences, and then the later ones. Each appears once, with the time for which it holds.
fn periods<'a>(preview: &'a Preview, later: &'a [Vec<Comparison>]) -> Vec<Period<'a>> {
    let between = |before, after| -> Period<'a> {
        consequences::between(before, after).into_iter().map(|one| (one.clone(), one.to_string())).collect()
    };
    let texts_of = |period: &Period<'_>| -> BTreeSet<String> { period.iter().map(|(_, text)| text.clone()).collect() };
    let zone = Zone::named(&preview.after.state.settings.zone);
    let time = |at: Moment| zone.format(at.into(), "%F %R");

    let mut periods = vec![between(&preview.before.state, &preview.after.state)];
    let immediate = texts_of(&periods[0]);
    // If one future license replaces another, both have a comparison for the same time.
    let mut seen = BTreeSet::new();
    let compare = |states: &'a Comparison| between(&states.before, &states.after);
    let found: Vec<Vec<_>> = later.iter().map(|comparisons| comparisons.iter().map(compare).collect()).collect();
    let texts: Vec<Vec<_>> = found.iter().map(|list| list.iter().map(texts_of).collect()).collect();

    // The first list is about removed licenses. It must not repeat what an earlier handover has brought about for good.
    let has_begun = |text: &String, at: Moment| {
        later.iter().zip(&texts).skip(1).any(|(comparisons, texts)| {
            let mut lasting = comparisons.iter().zip(texts).rev().take_while(|(_, texts)| texts.contains(text));
            lasting.any(|(states, _)| states.from < at)
        })
    };

    for (list, found) in found.into_iter().enumerate() {
        let (comparisons, texts) = (&later[list], &texts[list]);
        for (index, mut period) in found.into_iter().enumerate() {
            let from = comparisons[index].from;
            let continues = |text: &String| {
                immediate.contains(text)
                    || (index > 0 && texts[index - 1].contains(text))
                    || (list == 0 && has_begun(text, from))
            };
            period.retain(|(one, text)| !is_takeover(one) && !continues(text) && seen.insert((from, text.clone())));

            for (_, text) in &mut period {
                let end = (index..texts.len()).find(|next| !texts[*next].contains(&*text));
                let until = end.map_or_default(|end| format!(" until {}", time(comparisons[end].from)));
                *text = format!("from {}{until}, {text}", time(from));
            }
            if let Some((_, first)) = period.first_mut()
                && let Some(license) = distant_expiry(&preview.before.state, &preview.after.state, from)
            {
                *first += &format!("; license {} ends then, with or without this change", name_and_id(license));
            }
            periods.push(period);
        }
    }
    periods
}

/// Returns true for a later consequence that only says that one license of a product follows another.
fn is_takeover(consequence: &Consequence<'_>) -> bool {
    use Consequence::{EarlierExpiry, Removed, Resumed, Resumes, Superseded};
    matches!(consequence, Superseded(_) | Resumed { .. } | Resumes { .. })
        || matches!(consequence, Removed(license) | EarlierExpiry(license) if product_of(license).is_some())
}

/// Returns the warnings that fit the limits for a number of writes, and one that counts the rest.
fn shortened(periods: &[Period<'_>], writes: usize) -> Vec<String> {
    let mut candidates = Vec::new();
    for (index, period) in periods.iter().enumerate() {
        let kinds = period.chunk_by(|(one, _), (other, _)| discriminant(one) == discriminant(other));
        let shown = kinds.flat_map(|kind| kind.iter().take(MAX_PER_KIND * writes));
        candidates.extend(shown.enumerate().map(|(rank, (_, text))| (index, rank, text)));
    }

    // The periods take turns, so that the details of a short gap do not displace the lasting drop after it.
    candidates.sort_by_key(|(_, rank, _)| *rank);
    let mut room = MAX_WARNING_BYTES * writes;
    candidates.retain(|(_, _, text)| {
        let Some(left) = room.checked_sub(text.len()) else { return false };
        room = left;
        true
    });
    candidates.sort_unstable();

    let mut texts: Vec<String> = candidates.into_iter().map(|(_, _, text)| text.clone()).collect();
    let omitted = periods.iter().map(Vec::len).sum::<usize>() - texts.len();
    if omitted > 0 {
        texts.push(format!("this change has {}", counted(omitted as u64, "more such effect")));
    }
    texts
}

/// Returns true for a removal that is no surprise. Either the request names the license, or its successor has the same
/// owner and the client names it in the result.
fn is_expected(call: &Call, preview: &Preview, named: &[LicenseId], consequence: &Consequence<'_>) -> bool {
    let (Consequence::Removed(old) | Consequence::Superseded(old)) = consequence else { return false };
    if named.contains(&old.id) {
        return true;
    }

    let product = product_of(old);
    let added = only_in(&preview.after.state, &preview.before.state);
    let mut successors =
        added.filter(|new| share_series(old, new) || (product.is_some() && product_of(new) == product));
    // The users of older clients learn of the removal only through its warning.
    call.head.flag("shows_replaced").unwrap_or(false) && successors.any(|new| new.owner == old.owner)
}

/// Returns true for the consequences that reveal no quota, pool or usage.
const fn is_about_license(consequence: &Consequence<'_>) -> bool {
    use Consequence::{
        EarlierExpiry, Edition, Lockout, Overlap, Removed, RemovedForGood, Resumed, Resumes, Superseded, Untrusted,
    };
    matches!(
        consequence,
        Lockout
            | Removed(_)
            | RemovedForGood(_)
            | Superseded(_)
            | Resumed { .. }
            | Resumes { .. }
            | Untrusted(_)
            | EarlierExpiry(_)
            | Overlap { .. }
            | Edition { .. }
    )
}
