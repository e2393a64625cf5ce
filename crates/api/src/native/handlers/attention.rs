//! `GET /attention`: combines cluster health, messages and the forecast into one list of items, each with a next step.

use quartermaster_core::domain::account::license::notices;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::license::{Format, LicenseStatus};
use quartermaster_core::domain::name::hex;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::is_silent;
use quartermaster_core::projection::forecast::{Basis, Item, forecast};
use quartermaster_core::projection::messages::{self, Category, MessageView};
use quartermaster_presentation::health;
use quartermaster_presentation::health::{Advice as _, item, option, with_name};
use quartermaster_system::zone::Zone;
use quartermaster_types::quantity::counted;

use super::account::token_attention;
use super::gate::agent;
use super::pool::misnamed;
use super::seat::binding;
use super::source::attention;
use super::usage::{forecast, late};
use super::{Call, Result, cluster};
use crate::native::as_of;
use crate::native::schema::{Attention, AttentionItem, Remedy, Severity, Topic};
use crate::response::Response;

/// Maximum number of items of each kind. One extra item summarizes the rest.
const MAX_PER_KIND: usize = 3;
/// How long a silent slave stays listed. After that it has probably been retired.
const SILENT_MS: u64 = 3 * 86_400_000;

pub(in crate::native) fn get(call: &Call) -> Result {
    let (state, usage) = (&call.view().state, &call.view().usage);
    let (mut items, mut has_leader) = (Vec::new(), true);
    // The journal does not record the health of nodes, so as-of queries omit it.
    if !as_of::is_requested(&call.head) {
        let (cluster, zone) = (cluster::cluster(call, state), Zone::named(&state.settings.zone));
        has_leader = health::has_leader(&cluster);
        items = health::attention(&cluster, |time| zone.format(time, "%F %R"));
        items.extend(super::account::oidc::attention(call).take(MAX_PER_KIND));
        items.extend(super::account::oidc::broad_rule_attention(call).take(MAX_PER_KIND));
        if let Some(item) = no_backup_folder(call, state) {
            // These would advise setting a schedule, which is not what is missing.
            items.retain(|item| !matches!(&*item.kind, "no_backup" | "backup_old"));
            items.push(item);
        }
    }
    items.extend(no_license(state));
    items.extend(limited_accounts(state));
    items.extend(misnamed::attention(state, MAX_PER_KIND));
    items.extend(late::attention(state));
    // A closed day's warning is already covered by its pool's warning count.
    let categories: Vec<_> = Category::ALL.into_iter().filter(|one| *one != Category::LicenseWindow).collect();
    for (first, total) in messages::by_category(state, &categories, MAX_PER_KIND) {
        items.extend(first.iter().map(of_message));
        items
            .extend(first.first().filter(|_| total > MAX_PER_KIND).map(|one| more_messages(one, total - MAX_PER_KIND)));
    }
    // Without a leader no reports arrive, so forecasts and silent slaves would be misleading.
    if has_leader {
        add_forecast(&mut items, forecast(state, usage), state);
        items.extend(silent_slaves(state));
        items.extend(agent::attention(state, MAX_PER_KIND));
        items.extend(agent::outdated(state));
        items.extend(binding::attention(state, MAX_PER_KIND));
    }
    items.extend(attention::items(state, has_leader, MAX_PER_KIND));
    items.extend(token_attention::items(state, call.caller(), MAX_PER_KIND));
    items.extend(notices(state).iter().take(MAX_PER_KIND).map(|notice| {
        item(Severity::Info, Topic::License, "license_notice", notice.as_str()).next("contact the license's issuer", "")
    }));
    // The pool of a free or trial license cannot be edited.
    let is_fixed = |name: &str| state.pools.by_name.get(name).is_some_and(|pool| pool.fixed);
    for found in &mut items {
        if found.remedy == Some(Remedy::RaiseQuota) && found.target.as_deref().is_some_and(is_fixed) {
            found.remedy = Some(Remedy::InstallLicense);
            found.target = None;
        }
    }
    health::sort(&mut items);
    Ok(Response::ok(&Attention { items }))
}

/// Returns a warning if backups are scheduled but no node can make them. A node that is down or runs an older release
/// is assumed to have a folder.
fn no_backup_folder(call: &Call, state: &State) -> Option<AttentionItem> {
    let members = (state.backups.every_ms > 0).then(|| call.cx.replica.status().members)?;
    (!members.is_empty() && members.iter().all(|member| member.report.lacks_backup_folder)).then(|| {
        item(
            Severity::Warn,
            Topic::Cluster,
            "no_backup_folder",
            "backups are scheduled, but no node has a backup_folder",
        )
        .next("set backup_folder in the configuration of at least one node, and restart that node", "")
    })
}

/// Returns a warning if the only valid licenses are the built-in ones that every cluster starts with.
fn no_license(state: &State) -> Option<AttentionItem> {
    let mut valid =
        state.licensing.licenses.values().filter(|one| one.status(state, state.now) == LicenseStatus::Valid);
    let is_chosen = |group: &str| group == &*state.licensing.active_group && !group.is_empty();
    let has_license =
        valid.any(|one| one.format != Format::Builtin || one.meters().any(|meter| is_chosen(&meter.group)));
    // A cluster that only monitors other license servers needs no license.
    (!has_license && state.sources.is_empty()).then(|| {
        item(Severity::Warn, Topic::License, "no_license", "no valid license is installed")
            .next("trust the issuer's key, then install a license", "license add FILE")
            .offer(Remedy::InstallLicense, "")
    })
}

/// Returns warnings for accounts that have reached a daily limit today.
fn limited_accounts(state: &State) -> Vec<AttentionItem> {
    let warning = |text: String| item(Severity::Warn, Topic::Cluster, "account_limited", text);
    let (mut limited, mut items) = (fair_use::limited(state), Vec::new());
    for (user, limit) in limited.by_ref().take(MAX_PER_KIND) {
        let step = "review the user's requests; if the password was stolen, disable the account; otherwise \
             fix the client and unlock the account";
        let found = warning(format!("user {user} has reached the daily limit for {}", limit.what()));
        items.push(
            found.next(step, &format!("journal tail {}", option("--actor", user))).offer(Remedy::UnlockUser, user),
        );
    }
    if let rest @ 1.. = limited.count() {
        items.push(
            warning(format!("more users who reached a daily limit: {rest}")).next("see the journal", "journal tail"),
        );
    }
    items
}

fn of_message(message: &MessageView) -> AttentionItem {
    let (pool, id) = (option("--pool", &message.pool), message.license.map(|id| hex(&id)).unwrap_or_default());
    let who = format!("usage history --top {pool}");
    let (severity, topic, step, command) = match message.category {
        Category::LicenseExpired => {
            (Severity::Error, Topic::License, "install a renewal, or remove the license", "license add FILE".to_owned())
        }
        Category::PoolViolatedSlaveCount => {
            (Severity::Error, Topic::Pool, "keep the pool within its quota until enough warnings have expired", who)
        }
        Category::StackOverQuota => {
            let step = "see which pool used the most; adding a license before midnight avoids the warning";
            (Severity::Warn, Topic::Stack, step, "usage history --top".to_owned())
        }
        Category::PoolOverQuota => (
            Severity::Warn,
            Topic::Pool,
            "check the top consumers; raising the quota before midnight avoids the warning",
            who,
        ),
        Category::PoolGateClosed => {
            let step = "the pool's logs are being diverted; raise its quota, or open its gate for a while";
            (Severity::Warn, Topic::Pool, step, with_name("pool open", &message.pool, "--until 2h"))
        }
        Category::LimitExceeded => {
            (Severity::Warn, Topic::License, "reduce usage, or install a larger license", "license list".to_owned())
        }
        Category::LicenseExpiring => {
            (Severity::Warn, Topic::License, "install a renewal", "license add FILE --dry-run".to_owned())
        }
        Category::PoolWarningCount | Category::LicenseWindow => {
            let command = with_name("pool edit", &message.pool, "--quota SIZE --replay 30d");
            (Severity::Warn, Topic::Pool, "check those days' top consumers, or simulate a larger quota", command)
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
        _ => id.as_str(),
    };
    let (remedy, target) = remedy_of(message.category, name);
    item(severity, topic, message.category.name(), &message.plain)
        .next(step, &command)
        .about(name)
        .offer(remedy, target)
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

fn more_messages(one: &MessageView, rest: usize) -> AttentionItem {
    let AttentionItem { severity, topic, kind, .. } = of_message(one);
    let what = match one.category {
        Category::LicenseExpired => "expired licenses",
        Category::PoolViolatedSlaveCount => "pools with slaves in violation",
        Category::StackOverQuota => "stacks over their quota",
        Category::PoolOverQuota => "pools over their quota",
        Category::PoolGateClosed => "pools with a closed gate",
        Category::LimitExceeded => "exceeded limits",
        Category::LicenseExpiring => "licenses that expire soon",
        Category::PoolWarningCount | Category::LicenseWindow => "pools with warnings",
        Category::OrphanSlave => "slaves without a pool",
    };
    item(severity, topic, &kind, format!("more {what}: {rest}"))
        .next("list all of them", &format!("message list --category {kind}"))
        .offer(Remedy::ListMessages, &kind)
}

/// Adds items for quotas and seats that are forecast to run out. Expiring licenses already have messages.
fn add_forecast(items: &mut Vec<AttentionItem>, forecast: Vec<Item<'_>>, state: &State) {
    for found in forecast {
        let (pool, seat_type) = (option("--pool", found.name), option("--type", found.name));
        let (who, queue) = (format!("usage history --top {pool}"), format!("seat sessions {seat_type}"));
        let (severity, topic, kind, step, command) = match found.basis {
            Basis::Stack(_) => {
                (Severity::Warn, Topic::Stack, "stack_runs_out", "see which pool uses the most", "usage history --top")
            }
            Basis::Pool(_) => {
                (Severity::Warn, Topic::Pool, "pool_runs_out", "check top consumers or raise the quota", &*who)
            }
            Basis::Warnings { .. } => {
                // This item supersedes the pool's warning-count message.
                let is_message = |item: &AttentionItem| item.kind == Category::PoolWarningCount.name();
                items.retain(|item| !is_message(item) || item.name.as_deref() != Some(found.name));
                (Severity::Warn, Topic::Pool, "violation_ahead", "check top consumers or raise the quota", &*who)
            }
            Basis::NoSeats { waiting, .. } => {
                let severity = if waiting > 0 { Severity::Warn } else { Severity::Info };
                (severity, Topic::Seats, "no_seat_free", "release an unused seat, or buy more seats", &*queue)
            }
            Basis::Seats { .. } => (Severity::Info, Topic::Seats, "seats_run_out", "buy more seats soon", &*queue),
            Basis::License(_) => continue,
        };
        let (remedy, target) = match found.basis {
            Basis::Pool(_) | Basis::Warnings { .. } => (Remedy::RaiseQuota, found.name),
            Basis::NoSeats { .. } => (Remedy::ReleaseSeat, found.name),
            Basis::Stack(_) | Basis::Seats { .. } | Basis::License(_) => (Remedy::InstallLicense, ""),
        };
        let found = forecast::item(found, state.now);
        match items.iter().filter(|other| other.kind == kind).count() {
            0..MAX_PER_KIND => {
                let text = found.text.trim_end_matches('.');
                items.push(
                    item(severity, topic, kind, text).next(step, command).about(&found.name).offer(remedy, target),
                );
            }
            MAX_PER_KIND => {
                items.push(
                    item(severity, topic, kind, "the forecast lists more items like this")
                        .next("see the forecast", "status -o json"),
                );
            }
            _ => {}
        }
    }
}

fn silent_slaves(state: &State) -> Option<AttentionItem> {
    let lately = state.slaves.values().filter(|slave| slave.last_report.plus_ms(SILENT_MS) > state.now);
    let mut silent = lately.filter(|slave| is_silent(state, slave));
    let (first, others) = (silent.next()?, silent.count() as u64);
    let (text, name) = match others {
        0 => (format!("slave {} has stopped reporting", first.label), &*first.id),
        _ => (format!("{} have stopped reporting", counted(others + 1, "slave")), ""),
    };
    let step = "check the agents; unreported usage is not counted";
    Some(item(Severity::Info, Topic::Slave, "slave_silent", text).next(step, "slave list --state silent").about(name))
}
