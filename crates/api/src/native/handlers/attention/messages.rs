//! Attention items for the worst messages of each category.
//!
//! An item adds a next step, a command and a remedy to its message.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use quartermaster_core::domain::accounting::withdrawal::{self, Meter};
use quartermaster_core::domain::event::DayUse;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::warning::{self, PoolWarnings};
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::pool;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::license::expiry::{ends_in_lockout, lapsed_account_license};
use quartermaster_core::projection::status::messages::{Category, MessageView, Shortlist, by_category, old_expiries};
use quartermaster_presentation::convert;
use quartermaster_presentation::credentials::OWN_KEY_LABEL;
use quartermaster_presentation::health::{ACCEPT_EXPIRY, ItemBuilder as _, Kind, item, kinds, option, with_name};
use quartermaster_presentation::issuing::own::Amount;
use quartermaster_presentation::issuing::short_id;

use super::{Scope, overages, shortlist};
use crate::native::schema::{AttentionItem, LicenseState, Remedy, Severity, Topic};

/// A pool that has used this many times its quota is urgent, because it takes the volume of other pools. A smaller
/// excess only causes one warning.
const FAR_OVER_FACTOR: u64 = 2;

/// Returns the worst items of each category, and a summary of the rest.
pub(super) fn items(state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    // `LicenseWindow` messages report single past days over quota. They are skipped, because the message with the
    // pool's warning count covers them.
    let categories: Vec<_> = Category::ALL.into_iter().filter(|one| *one != Category::LicenseWindow).collect();

    let sized_sums = LazyCell::new(|| pool::sized_sums(state));
    let warnings = LazyCell::new(|| warnings_by_pool(state));
    let to_item = |message: &MessageView| {
        let is_overage = matches!(message.category, Category::PoolOverQuota | Category::StackOverQuota);
        let day = is_overage.then(|| state.calendar.today.into());
        let item = AttentionItem { day, ..of_message(state, message, || warnings[&message.pool]) };
        if is_overage && is_corrected(state, message, &sized_sums) {
            let step = "a correction avoids the warning, unless more usage arrives; this item ends at midnight";
            return AttentionItem { next_step: step.to_owned(), ..item.offer(Remedy::Inspect, "") };
        }
        AttentionItem { due_at: deadline(state, message, &sized_sums).map(Into::into), ..item }
    };

    // Some items have no message, and follow those that do.
    let mut others = BTreeMap::from([
        (Category::StackOverQuota, overages::of_stacks(state, scope)),
        (Category::PoolOverQuota, overages::of_pools(state, scope)),
        (Category::LicenseExpired, old_expiry_notes(state, scope)),
    ]);

    let limit = scope.per_kind;
    let mut items = Vec::new();
    // Fetch one message more than is listed, because the summary of the rest takes its severity from that one.
    for Shortlist { messages, total } in by_category(state, &categories, limit + 1, &|name| scope.includes(name)) {
        let category = messages[0].category;
        let worst = messages.iter().map(to_item).collect();
        items.extend(shortened(category, worst, total, others.remove(&category).unwrap_or_default(), limit));
    }
    // In reverse, a stack comes before its pools, as it does among the messages.
    for (category, others) in others.into_iter().rev() {
        items.extend(shortened(category, Vec::new(), 0, others, limit));
    }
    items
}

/// Returns up to `limit` items of a category, and a summary of the rest. `worst` has the items for the first of its
/// `total` messages.
fn shortened(
    category: Category,
    mut worst: Vec<AttentionItem>,
    total: usize,
    others: Vec<AttentionItem>,
    limit: usize,
) -> Vec<AttentionItem> {
    let count = total + others.len();
    worst.extend(others);
    let Some(worst_omitted) = worst.get(limit) else { return worst };

    let rest = shortlist::summary(worst_omitted, count - limit);
    worst.truncate(limit);
    worst.push(if count == total {
        let kind = category.name();
        rest.next("list all of them", &format!("message list --category {kind}")).offer(Remedy::ListMessages, kind)
    } else {
        rest.next("list all of them", "status --all")
    });
    worst
}

/// Returns notes for the expiries that no longer warn, although nobody has accepted them.
fn old_expiry_notes(state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let items = old_expiries(state).into_iter().map(|message| of_message(state, &message, PoolWarnings::default));
    let notes = items.map(|item| AttentionItem { severity: Severity::Info, ..item });
    notes.filter(|note| scope.includes_item(note)).collect()
}

fn warnings_by_pool(state: &State) -> BTreeMap<&Name, PoolWarnings> {
    let pools: Vec<_> = state.pools.by_name.values().collect();
    pools.iter().map(|pool| &pool.name).zip(warning::of_pools(state, &pools)).collect()
}

fn of_message(state: &State, message: &MessageView, pool_warnings: impl Fn() -> PoolWarnings) -> AttentionItem {
    let pool = option("--pool", &message.pool);
    let license_id = message.license.map(|license_id| hex::encode(license_id)).unwrap_or_default();
    let top_consumers = format!("usage history --top {pool}");

    let violation_step;
    let (severity, topic, step, command) = match message.category {
        Category::LicenseExpired => (
            Severity::Error,
            Topic::License,
            "install a renewal, or remove the license",
            renewal_command(state, message),
        ),
        Category::PoolViolatedSlaveCount => {
            violation_step = match pool_warnings().violation_end {
                Some(day) => format!("keep the pool within its quota; without further warnings, the violation ends when {day} begins"),
                None => "add a license, or wait until midnight; these slaves are only affected while the stack is over its quota".to_owned(),
            };
            (Severity::Error, Topic::Pool, violation_step.as_str(), top_consumers)
        }
        Category::StackOverQuota => {
            let step = "see which pool used the most; adding a license before midnight avoids the warning";
            (Severity::Warn, Topic::Stack, step, "usage history --top".to_owned())
        }
        Category::PoolOverQuota => (
            Severity::Warn,
            Topic::Pool,
            "check the top consumers; raising the quota before midnight avoids the warning",
            top_consumers,
        ),
        Category::PoolGateClosed => {
            let step = "the pool's logs are being diverted; raise its quota, or open its gate for a while";
            (Severity::Warn, Topic::Pool, step, with_name("pool open", &message.pool, "--until 2h"))
        }
        Category::LimitExceeded => {
            let (step, command) = limit_advice(state, message);
            (Severity::Warn, Topic::License, step, command)
        }
        Category::LicenseExpiring => {
            (Severity::Warn, Topic::License, "install a renewal", renewal_command(state, message) + " --dry-run")
        }
        Category::PoolWarningCount | Category::LicenseWindow => {
            let command = with_name("pool edit", &message.pool, "--quota SIZE --replay 30d");
            // Nobody can undo a past warning, so it needs no action while there is room for another.
            let stack = state.licensing.stacks.get(&message.stack);
            let is_near = stack.is_some_and(|stack| warning::is_near_violation(stack, pool_warnings().most));
            let severity = if is_near { Severity::Warn } else { Severity::Info };
            (severity, Topic::Pool, "check those days' top consumers, or simulate a larger quota", command)
        }
        Category::OrphanSlave => (
            Severity::Warn,
            Topic::Slave,
            "move the slave into a pool",
            with_name("slave move", &message.slave, "--to POOL"),
        ),
    };

    let name = match topic {
        Topic::Pool => &message.pool,
        Topic::Stack => &message.stack,
        Topic::Slave => &message.slave,
        _ => license_id.as_str(),
    };
    let (remedy, target) = remedy_of(message.category, name);
    let attention = item(severity, topic, kind_of(message.category), &message.plain);
    let attention = attention.next(step, &command).about(name).offer(remedy, target);

    let license = message.license.and_then(|id| state.licensing.licenses.get(&id));
    if state.rules.accepts_expiries() && license.is_some_and(|license| !ends_in_lockout(state, license)) {
        let next_step = format!("install a renewal; if the drop is intended, run `{ACCEPT_EXPIRY} {}`", short_id(name));
        return AttentionItem { next_step, can_accept: true, ..attention };
    }
    attention
}

/// Returns the next step and the command for an exceeded limit.
fn limit_advice(state: &State, message: &MessageView) -> (&'static str, String) {
    match lapsed_account_license(state).filter(|_| message.is_about_accounts) {
        Some(lapsed) => (
            "install a renewal, or end the limit by removing each expired license for accounts",
            format!("license remove {}", short_id(&hex::encode(lapsed.id))),
        ),
        None => ("reduce usage, or install a larger license", "license list".to_owned()),
    }
}

/// Returns the command that installs the renewal of a message's license. A license in a vendor's format that is signed
/// with the key of `license issue` is a copy, and `license add` would reject the vendor's own file.
fn renewal_command(state: &State, message: &MessageView) -> String {
    let license = message.license.and_then(|id| state.licensing.licenses.get(&id));
    // The amount does not depend on the license's state.
    if let Some(amount) = license.and_then(|license| Amount::of(&convert::license(license, LicenseState::Valid))) {
        return format!("license issue {} --expires DATE", amount.option());
    }

    let in_vendor_format = license.filter(|license| license.format != Format::Native);
    let key = in_vendor_format.and_then(|license| state.licensing.keys.get(license.key.as_ref()?));
    let is_copy = key.is_some_and(|key| key.label.starts_with(OWN_KEY_LABEL));
    if is_copy { "license issue --from FILE" } else { "license add FILE" }.to_owned()
}

/// Returns true if the pool or stack of a message about today's overage is within its quota after corrections.
fn is_corrected(state: &State, message: &MessageView, sized_sums: &Map<Name, u64>) -> bool {
    let today = state.calendar.today;
    let found = if message.category == Category::PoolOverQuota {
        let pool = state.pools.by_name.get(&message.pool);
        pool.map(|pool| (Meter::Pool(pool.uid), pool.used.on(today), pool::effective_quota(state, pool, sized_sums)))
    } else {
        let stack = state.licensing.stacks.get(&message.stack);
        stack.map(|stack| (Meter::Stack(stack.id.clone()), stack.used.on(today), stack.quota_bytes))
    };
    found.is_some_and(|(meter, used_bytes, quota_bytes)| {
        !withdrawal::counted(state, today, &meter, DayUse { used_bytes, quota_bytes }).is_over()
    })
}

/// Returns the time by which an operator should act: a license's expiry, or midnight for an exceeded quota. Returns
/// `None` if the message has no such deadline.
fn deadline(state: &State, message: &MessageView, sized_sums: &Map<Name, u64>) -> Option<Moment> {
    match message.category {
        Category::LicenseExpiring => Some(state.licensing.licenses.get(&message.license?)?.expires),
        Category::StackOverQuota => Some(state.calendar.ends),
        Category::PoolOverQuota => {
            let pool = state.pools.by_name.get(&message.pool)?;
            let quota = pool::effective_quota(state, pool, sized_sums);
            let is_far_over = pool.used.on(state.calendar.today) / FAR_OVER_FACTOR >= quota;
            is_far_over.then_some(state.calendar.ends)
        }
        _ => None,
    }
}

/// Returns the remedy for a message about the named object, and its target.
const fn remedy_of(category: Category, name: &str) -> (Remedy, &str) {
    match category {
        Category::LicenseExpired | Category::LicenseExpiring => (Remedy::RenewLicense, name),
        Category::StackOverQuota | Category::LimitExceeded => (Remedy::InstallLicense, ""),
        Category::PoolOverQuota
        | Category::PoolWarningCount
        | Category::PoolViolatedSlaveCount
        | Category::LicenseWindow => (Remedy::RaiseQuota, name),
        Category::PoolGateClosed => (Remedy::OpenGate, name),
        Category::OrphanSlave => (Remedy::MoveSlave, name),
    }
}

/// Returns the kind that has the category's name.
const fn kind_of(category: Category) -> &'static Kind {
    match category {
        Category::LicenseWindow => kinds::LICENSE_WINDOW,
        Category::PoolOverQuota => kinds::POOL_OVER_QUOTA,
        Category::StackOverQuota => kinds::STACK_OVER_QUOTA,
        Category::OrphanSlave => kinds::ORPHAN_SLAVE,
        Category::PoolWarningCount => kinds::POOL_WARNING_COUNT,
        Category::PoolViolatedSlaveCount => kinds::POOL_VIOLATED_SLAVE_COUNT,
        Category::LicenseExpiring => kinds::LICENSE_EXPIRING,
        Category::LicenseExpired => kinds::LICENSE_EXPIRED,
        Category::LimitExceeded => kinds::LIMIT_EXCEEDED,
        Category::PoolGateClosed => kinds::POOL_GATE_CLOSED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_category_has_a_kind_of_its_name() {
        assert_eq!(Category::ALL.map(|category| kind_of(category).name), Category::ALL.map(Category::name));
    }
}
