//! Findings for the causes of messages. A finding has the text of its message, and adds the advice.

use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::accounting::withdrawal::Meter;
use quartermaster_core::domain::event::DayUse;
use quartermaster_core::domain::license::allowance::Allowance;
use quartermaster_core::domain::license::warning::is_near_violation;
use quartermaster_core::domain::license::{Format, License};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::expiry::{ends_in_lockout, expiry, lapsed_account_license};
use quartermaster_core::projection::status::messages::{Cause, current_causes, old_expiries};
use quartermaster_presentation::convert;
use quartermaster_presentation::credentials::OWN_KEY_LABEL;
use quartermaster_presentation::health::{ACCEPT_EXPIRY, Advice, Fact, Finding, kinds, with_name};
use quartermaster_presentation::issuing::own::Amount;
use quartermaster_presentation::issuing::short_id;

use super::volume::{Need, more_volume, top_consumers};
use crate::native::schema::{LicenseState, Remedy, Topic};

/// A pool that has used this many times its quota is urgent, because it takes the volume of other pools. A smaller
/// excess only causes one warning.
const FAR_OVER_FACTOR: u64 = 2;

/// Returns a finding for each message, and a note for each expiry that no longer warns although nobody has accepted it.
pub(super) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let current = current_causes(state).filter_map(|cause| {
        let fact = Fact { is_message: true, rank: cause.urgency(state), ..fact(state, &cause)? };
        Some(worded(state, fact, cause))
    });
    let old = old_expiries(state).filter_map(|cause| Some(worded(state, fact(state, &cause)?.note_if(true), cause)));
    current.chain(old)
}

fn fact(state: &State, cause: &Cause<'_>) -> Option<Fact> {
    let today = state.calendar.today;
    let overage = |kind, topic, name: &str, is_urgent: bool| {
        let due_at = (is_urgent && !is_corrected(state, cause)).then(|| state.calendar.ends.into());
        Fact { day: Some(today.into()), due_at, ..Fact::new(kind, topic).about(name) }
    };

    Some(match *cause {
        Cause::StackOver(stack) => overage(kinds::STACK_OVER_QUOTA, Topic::Stack, &stack.id, true),
        Cause::PoolOver { pool, quota } => {
            let is_far_over = pool.used.on(today) / FAR_OVER_FACTOR >= quota;
            overage(kinds::POOL_OVER_QUOTA, Topic::Pool, &pool.name, is_far_over)
        }
        Cause::Warnings { pool, warnings } => {
            // Nobody can undo a past warning, so it needs no action while there is room for another.
            let stack = state.licensing.stacks.get(&pool.stack);
            let is_near = stack.is_some_and(|stack| is_near_violation(stack, warnings));
            Fact::new(kinds::POOL_WARNING_COUNT, Topic::Pool).about(&pool.name).note_if(!is_near)
        }
        Cause::Violating { pool, .. } => Fact::new(kinds::POOL_VIOLATED_SLAVE_COUNT, Topic::Pool).about(&pool.name),
        Cause::GateClosed(pool) => Fact::new(kinds::POOL_GATE_CLOSED, Topic::Pool).about(&pool.name),
        Cause::Expiring(license, ..) => Fact::new(kinds::LICENSE_EXPIRING, Topic::License)
            .about(&hex::encode(license.id))
            .due(expiry(state, license)),
        Cause::Expired(license, _) => Fact::new(kinds::LICENSE_EXPIRED, Topic::License).about(&hex::encode(license.id)),
        Cause::Exceeded(_) => Fact::new(kinds::LIMIT_EXCEEDED, Topic::License),
        Cause::Orphan(slave) => Fact::new(kinds::ORPHAN_SLAVE, Topic::Slave).about(slave),
        // The pool's warning count covers the single days.
        Cause::Warned(..) => return None,
    })
}

fn worded<'a>(state: &'a State, fact: Fact, cause: Cause<'a>) -> Finding<'a> {
    fact.worded(move || {
        let advice = advice(state, &cause);
        (cause.view(state).plain, advice)
    })
}

fn advice(state: &State, cause: &Cause<'_>) -> Advice {
    let corrected = "a correction avoids the warning, unless more usage arrives; this item ends at midnight";
    match *cause {
        Cause::StackOver(_) if is_corrected(state, cause) => Advice::new(corrected, &top_consumers(None, None)),
        Cause::StackOver(stack) => more_volume(state, Topic::Stack, &stack.id, Need::OverToday),
        Cause::PoolOver { pool, .. } if is_corrected(state, cause) => {
            Advice::new(corrected, &top_consumers(Some(pool), None))
        }
        Cause::PoolOver { pool, .. } => more_volume(state, Topic::Pool, &pool.name, Need::OverToday),
        Cause::Warnings { pool, .. } => more_volume(state, Topic::Pool, &pool.name, Need::Warnings),
        Cause::Warned(history, day) => more_volume(state, Topic::Pool, &history.name, Need::OverOn(day)),
        Cause::Violating { pool, end, .. } => more_volume(state, Topic::Pool, &pool.name, Need::Violation(end)),
        Cause::GateClosed(pool) => more_volume(state, Topic::Pool, &pool.name, Need::GateClosed),
        Cause::Expiring(license, ..) => renewal_advice(state, license, "install a renewal", " --dry-run"),
        Cause::Expired(license, _) => renewal_advice(state, license, "install a renewal, or remove the license", ""),
        Cause::Exceeded(ref excess) => limit_advice(state, excess.allowance).offer(Remedy::InstallLicense, ""),
        Cause::Orphan(slave) => {
            let command = with_name("slave move", slave, "--to POOL");
            Advice::new("move the slave into a pool", &command).offer(Remedy::MoveSlave, slave)
        }
    }
}

fn limit_advice(state: &State, allowance: Allowance<'_>) -> Advice {
    match lapsed_account_license(state).filter(|_| allowance == Allowance::Accounts) {
        Some(lapsed) => Advice::new(
            "install a renewal, or end the limit by removing each expired license for accounts",
            &format!("license remove {}", short_id(&hex::encode(lapsed.id))),
        ),
        None => Advice::new("reduce usage, or install a larger license", "license list"),
    }
}

/// Returns the advice for an expiry. `step` applies if the expiry cannot be accepted.
fn renewal_advice(state: &State, license: &License, step: &str, options: &str) -> Advice {
    let id = hex::encode(license.id);
    let advice = Advice::new(step, &(renewal_command(state, license) + options)).offer(Remedy::RenewLicense, &id);
    if !state.rules.accepts_expiries() || ends_in_lockout(state, license) {
        return advice;
    }

    let step = format!("install a renewal; if the drop is intended, run `{ACCEPT_EXPIRY} {}`", short_id(&id));
    Advice { step, can_accept: true, ..advice }
}

/// Returns the command that installs the renewal of a license. A license in a vendor's format that is signed with the
/// key of `license issue` is a copy, and `license add` would reject the vendor's own file.
fn renewal_command(state: &State, license: &License) -> String {
    // The amount does not depend on the license's state.
    if let Some(amount) = Amount::of(&convert::license(license, LicenseState::Valid)) {
        return format!("license issue {} --expires DATE", amount.option());
    }

    let key = license.key.as_ref().and_then(|key| state.licensing.keys.get(key));
    let is_copy = license.format != Format::Native && key.is_some_and(|key| key.label.starts_with(OWN_KEY_LABEL));
    if is_copy { "license issue --from FILE" } else { "license add FILE" }.to_owned()
}

/// Returns true for today's overage of a pool or stack that is within its quota after corrections.
fn is_corrected(state: &State, cause: &Cause<'_>) -> bool {
    let today = state.calendar.today;
    let (meter, used_bytes, quota_bytes) = match *cause {
        Cause::PoolOver { pool, quota } => (Meter::Pool(pool.uid), pool.used.on(today), quota),
        Cause::StackOver(stack) => (Meter::Stack(stack.id.clone()), stack.used.on(today), stack.quota_bytes),
        _ => return false,
    };
    !figure::counted(state, today, &meter, DayUse { used_bytes, quota_bytes }).is_over()
}
