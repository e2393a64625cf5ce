//! The content of each entry: the keys of Splunk 6.2, plus those that later clients read. A key that Splunk has renamed
//! is written under both names, so that old and new clients work.

use hex::FromHex as _;
use quartermaster_core::domain::account::right::rights_of;
use quartermaster_core::domain::license::warning::{self, FeatureStatus};
use quartermaster_core::domain::license::{BuiltinGrant, Format, License, LicenseId, LicenseStatus};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::pool::{self, Pool, Quota};
use quartermaster_core::domain::slave::Slave;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage::placement;
use quartermaster_core::projection::slave;
use quartermaster_core::projection::stack::groups::GroupView;
use quartermaster_core::projection::stack::{self, StackView};
use quartermaster_core::projection::status::messages::MessageView;

use super::entries::{RenderContext, Row};
use super::value::{Content, Value};
use crate::Dialect as _;
use crate::rights::privileges;
use crate::splunk::Splunk;

/// The time that means "never": the last second of a signed 32-bit number.
const PERPETUAL: u64 = 2_147_483_647;
/// The timeout shown for a slave's connection to its master, in seconds. It is only a placeholder.
const TIMEOUT_S: u64 = 30;

/// Returns a row's content.
pub(in crate::splunk) fn content(context: &RenderContext<'_>, row: &Row<'_>) -> Content {
    let state = context.state;
    match row {
        Row::Group(group) => group_content(group),
        Row::License(license) => license_content(license, state),
        Row::Local(slave) => local_content(slave.map(AsRef::as_ref), state),
        Row::Message(message) => message_content(message),
        Row::Pool(pool) => pool_content(pool, context),
        Row::Slave(slave) => slave_content(slave.map(AsRef::as_ref), context),
        Row::Stack(stack) => stack_content(stack),
        Row::Usage => usage_content(context),
        Row::Server => server_content(context),
        Row::Endpoint(_) => Content::new(),
        Row::User(name) => user_content(name, state),
    }
}

fn group_content(group: &GroupView) -> Content {
    Content::from([("is_active", Value::Flag(group.is_active)), ("stack_ids", Value::list(&group.stacks))])
}

/// Returns the fixed name that a built-in license has instead of a hash. Monitoring tools use it to skip the license.
fn builtin_name(license: &License) -> Option<String> {
    let is_grant = |grant: BuiltinGrant| license.format == Format::Builtin && license.id == grant.id();
    if is_grant(BuiltinGrant::SplunkFree) {
        Some("F".repeat(64))
    } else if is_grant(BuiltinGrant::SplunkForwarder) {
        Some("F".repeat(63) + "D")
    } else {
        None
    }
}

/// Returns a license's name: the hash of its signed bytes, or a built-in one's own.
pub(in crate::splunk) fn license_name(license: &License) -> Name {
    builtin_name(license).unwrap_or_else(|| hex::encode(license.id).to_ascii_uppercase()).into()
}

/// Returns the ID of the license with a name, in any case.
pub(in crate::splunk) fn license_id(name: &str) -> Option<LicenseId> {
    let upper = name.to_ascii_uppercase();
    if upper.len() == 64 && upper.starts_with(&"F".repeat(63)) {
        match upper.as_bytes().last() {
            Some(b'F') => return Some(BuiltinGrant::SplunkFree.id()),
            Some(b'D') => return Some(BuiltinGrant::SplunkForwarder.id()),
            _ => {}
        }
    }
    LicenseId::from_hex(name).ok()
}

/// Returns true if a license has a quota. Licenses of other products have none, and do not exist in this API.
pub(in crate::splunk) fn is_metered(license: &License) -> bool {
    license.meters().next().is_some()
}

fn seconds(moment: Moment) -> Value {
    Value::Number(if moment == quartermaster_core::domain::time::NEVER { PERPETUAL } else { moment.seconds() })
}

fn license_content(license: &License, state: &State) -> Content {
    let status = match license.status(state, state.now) {
        LicenseStatus::Valid => "VALID",
        // There are only two statuses, and a license that does not count must not look valid.
        LicenseStatus::Expired | LicenseStatus::NotYetValid | LicenseStatus::Untrusted | LicenseStatus::Superseded => {
            "EXPIRED"
        }
    };

    let mut content = Content::from([
        ("add_ons", Value::Nothing),
        ("creation_time", seconds(license.created)),
        ("expiration_time", seconds(license.expires)),
        ("guid", Value::Text(license.issue.clone())),
        ("is_unlimited", Value::Flag(false)),
        ("label", Value::Text(license.label.clone())),
        ("license_hash", Value::Text(license_name(license))),
        ("status", Value::text(status)),
        ("type", Value::Text(license.kind.clone())),
    ]);

    if let Some(meter) = license.meters().next() {
        content.insert("features", Value::list(&meter.features));
        content.insert("group_id", Value::Text(meter.group.clone()));
        content.insert("max_violations", Value::Number(meter.max_violations.into()));
        content.insert("quota", Value::Number(meter.quota_bytes));
        content.insert("sourcetypes", Value::list(&meter.sourcetypes));
        content.insert("stack_id", Value::Text(meter.stack.clone()));
        content.insert("window_period", Value::Number(meter.window_days.into()));
    }
    content
}

/// Returns a feature's state as the vendor writes it.
const fn feature(status: FeatureStatus) -> &'static str {
    match status {
        FeatureStatus::Enabled => "ENABLED",
        FeatureStatus::DisabledDueToLicense => "DISABLED_DUE_TO_LICENSE",
        FeatureStatus::DisabledDueToViolation => "DISABLED_DUE_TO_VIOLATION",
    }
}

/// Returns the valid licenses of the active group.
fn licenses_in_use(state: &State) -> Vec<&License> {
    let is_in_use = |license: &&License| {
        license.meters().any(|meter| meter.group == state.licensing.active_group)
            && license.status(state, state.now) == LicenseStatus::Valid
    };
    state.licensing.licenses.values().map(AsRef::as_ref).filter(is_in_use).collect()
}

/// Returns the license status as one slave sees it. `None` stands for the license master itself.
fn local_content(slave: Option<&Slave>, state: &State) -> Content {
    let local = slave::local(state, slave);
    let contact = seconds(slave.map_or(state.now, |slave| slave.last_report));
    let features = local.features.iter().map(|(name, status)| (name.clone(), Value::text(feature(status))));
    let master = Value::Text(slave::master_id(state));

    Content::from([
        ("add_ons", Value::Nothing),
        ("connection_timeout", Value::Number(TIMEOUT_S)),
        ("features", Value::Dict(features.collect())),
        ("guid", Value::Text(local.id.clone())),
        ("last_manager_contact_attempt_time", contact.clone()),
        ("last_manager_contact_success_time", contact.clone()),
        ("last_master_contact_attempt_time", contact.clone()),
        ("last_master_contact_success_time", contact),
        ("last_trackerdb_service_time", seconds(state.now)),
        ("license_keys", Value::List(licenses_in_use(state).into_iter().map(license_name).collect())),
        ("manager_guid", master.clone()),
        ("manager_uri", Value::text("self")),
        ("master_guid", master),
        ("master_uri", Value::text("self")),
        ("peer_id", Value::Text(local.id.clone())),
        ("peer_label", Value::Text(local.label.clone())),
        ("receive_timeout", Value::Number(TIMEOUT_S)),
        ("send_timeout", Value::Number(TIMEOUT_S)),
        ("slave_id", Value::Text(local.id)),
        ("slave_label", Value::Text(local.label)),
        ("squash_threshold", Value::Number(state.settings.squash_threshold.into())),
        ("warning_count", Value::Number(local.warnings as u64)),
    ])
}

fn message_content(message: &MessageView) -> Content {
    Content::from([
        ("category", Value::text(message.category.name())),
        ("create_time", seconds(message.created)),
        ("description", Value::text(message.description.as_str())),
        ("peer_id", Value::Text(message.slave.clone())),
        ("pool_id", Value::Text(message.pool.clone())),
        ("severity", Value::text(message.category.severity())),
        ("slave_id", Value::Text(message.slave.clone())),
        ("stack_id", Value::Text(message.stack.clone())),
    ])
}

fn pool_content(pool: &Pool, context: &RenderContext<'_>) -> Content {
    let members = Value::List(pool.members.written().into_iter().map(Name::from).collect());
    let quota = match pool.quota {
        Quota::Max => Value::text("MAX"),
        Quota::Bytes(bytes) => Value::Number(bytes),
    };
    let effective = pool::effective_quota(context.state, pool, &context.allocated_by_stack);

    Content::from([
        ("description", Value::Text(pool.description.clone())),
        ("effective_quota", Value::Number(effective)),
        ("is_unlimited", Value::Flag(false)),
        ("peers", members.clone()),
        ("peers_usage_bytes", Value::UsedBy(pool.uid)),
        ("quota", quota),
        ("slaves", members),
        ("slaves_usage_bytes", Value::UsedBy(pool.uid)),
        ("stack_id", Value::Text(pool.stack.clone())),
        ("used_bytes", Value::Number(pool.used.on(context.state.calendar.today))),
    ])
}

/// Describes a slave. `None` stands for the license master, which lists itself as one.
fn slave_content(slave: Option<&Slave>, context: &RenderContext<'_>) -> Content {
    let state = context.state;
    let (id, label, requested_pool, warnings) = match slave {
        Some(slave) => (&slave.id, &slave.label, &*slave.requested_pool, warning::of_slave(state, slave).len()),
        None => (&context.master, &state.cluster_name, "", slave::local(state, None).warnings),
    };
    let (pools, stacks): (Vec<_>, Vec<_>) = slave::pools_of(state, id).map(|pool| (&pool.name, &pool.stack)).unzip();

    Content::from([
        ("active_pool_ids", Value::list(placement::pool_of(state, id, requested_pool).map(|pool| &pool.name))),
        ("label", Value::Text(label.clone())),
        ("pool_ids", Value::list(pools)),
        ("stack_ids", Value::list(stacks)),
        ("warning_count", Value::Number(warnings as u64)),
    ])
}

fn stack_content(StackView { stack, .. }: &StackView<'_>) -> Content {
    Content::from([
        ("is_unlimited", Value::Flag(false)),
        ("label", Value::Text(stack.label.clone())),
        ("max_violations", Value::Number(stack.max_violations.into())),
        ("quota", Value::Number(stack.quota_bytes)),
        ("type", Value::Text(stack.kind.clone())),
        ("window_period", Value::Number(stack.window_days.into())),
    ])
}

fn usage_content(context: &RenderContext<'_>) -> Content {
    let state = context.state;
    let used = stack::active(state).map(|view| view.used_bytes).fold(0, u64::saturating_add);
    let quota = stack::active(state).map(|view| view.stack.quota_bytes).fold(0, u64::saturating_add);
    Content::from([
        ("peers_usage_bytes", Value::Number(used)),
        ("quota", Value::Number(quota)),
        ("slaves_usage_bytes", Value::Number(used)),
    ])
}

fn server_content(context: &RenderContext<'_>) -> Content {
    let state = context.state;
    let licenses = licenses_in_use(state);
    let labels: Set<Name> = licenses.iter().map(|license| license.label.clone()).collect();
    let active = |group: &str| Value::Flag(*state.licensing.active_group == *group);
    let guid = || Value::Text(context.master.clone());
    let itself = || Value::text("self");

    Content::from([
        ("activeLicenseGroup", Value::Text(state.licensing.active_group.clone())),
        ("activeLicenseSubgroup", Value::text("Production")),
        ("build", Value::text(crate::splunk::BUILD)),
        ("cpu_arch", Value::text(std::env::consts::ARCH)),
        ("guid", guid()),
        ("isFree", active("Free")),
        ("isTrial", active("Trial")),
        ("licenseKeys", Value::List(licenses.iter().map(|license| license_name(license)).collect())),
        ("licenseState", Value::text(if licenses.is_empty() { "EXPIRED" } else { "OK" })),
        ("license_labels", Value::list(&labels)),
        ("manager_guid", guid()),
        ("manager_uri", itself()),
        ("master_guid", guid()),
        ("master_uri", itself()),
        ("mode", Value::text("normal")),
        ("os_name", Value::text("Linux")),
        ("product_type", Value::text("enterprise")),
        ("serverName", Value::Text(state.cluster_name.clone())),
        ("server_roles", Value::List(vec!["license_master".into(), "license_manager".into()])),
        ("version", Value::text(crate::splunk::VERSION)),
    ])
}

/// Returns an account, with Splunk's names for what it may do. Keys that have no meaning here are empty.
fn user_content(name: &Name, state: &State) -> Content {
    let accounts = &state.accounts;
    let user = accounts.users.get(name);
    let groups = accounts.user_groups.of_user(name).filter_map(|group| accounts.user_groups.get(group));
    let own = user.into_iter().flat_map(|user| &user.roles);
    let roles: Set<Name> = own.chain(groups.flat_map(|group| &group.roles)).cloned().collect();
    let rights = user.map_or_default(|user| rights_of(state, name, user));
    let capabilities = privileges(Splunk::NAME, &rights).into_iter().map(Name::from).collect();

    let nothing = || Value::text("");
    Content::from([
        ("capabilities", Value::List(capabilities)),
        ("defaultApp", nothing()),
        ("email", nothing()),
        ("realname", nothing()),
        ("roles", Value::list(&roles)),
        ("type", Value::text("Splunk")),
        ("tz", nothing()),
        ("username", Value::Text(name.clone())),
    ])
}
