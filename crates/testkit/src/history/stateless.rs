//! Generates steps that do not depend on the state. They use only the most common commands, and never set the time,
//! restore the cluster or bind a seat type.

use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Right, TokenKind, UserCommand};
use quartermaster_core::domain::accounting::correction::{CorrectUsage, SlaveDay};
use quartermaster_core::domain::cluster::node::{CreateTicket, JoinNode, NodeAddress, NodeCommand, TicketCommand};
use quartermaster_core::domain::cluster::policy::{Choice, Policy};
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::in_force::{ReplaceLicense, StartGrant};
use quartermaster_core::domain::license::term::IssueOrder;
use quartermaster_core::domain::license::{BuiltinGrant, Format, License, Term};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, MoveSlaves, Quota};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::{EditSlave, Level, Report, Row};
use quartermaster_core::domain::source::SourceCommand;
use quartermaster_core::domain::time::{Day, Moment, NEVER};

use super::{Step, USERS, Who, jobs, seats};
use crate::world::{DAY_MS, START, init, issuer, license, source_description, source_reading};

const SLAVES: [&str; 5] = ["AA-1", "AA-9", "BB-2", "CC-3", "DD-4"];
/// Slaves, and patterns that overlap with them and with each other.
const MEMBERS: [&str; 9] = ["AA-1", "AA-9", "BB-2", "CC-3", "DD-4", "A*", "AA-*", "AA-9*", "B*"];
const POOLS: [&str; 4] = ["auto_generated_pool_enterprise", "auto_generated_pool_free", "web", "db"];

/// Corrects arbitrary bytes of a slave on one of the first days.
fn a_correction() -> impl Strategy<Value = Command> {
    let usage =
        (0_u32..6, name(&SLAVES), prop::option::of(0_u32..4), 0_u64..100).prop_map(|(day, slave, pool, bytes)| {
            (SlaveDay { day: Day((START / DAY_MS) as u32 + day), slave, pool }, bytes)
        });
    let set = prop::option::of(prop_oneof![0_u64..100, Just(u64::MAX)]);
    (vec(usage, 0..3), set, prop::option::of(name(&POOLS))).prop_map(|(usage, set, move_to)| {
        Command::CorrectUsage(Box::new(CorrectUsage { usage, set, index: None, move_to, reason: "typo".into() }))
    })
}

fn name(names: &'static [&'static str]) -> impl Strategy<Value = Name> {
    prop::sample::select(names).prop_map(Name::from)
}

fn members() -> impl Strategy<Value = Members> {
    (any::<bool>(), vec(name(&MEMBERS), 0..3))
        .prop_map(|(all, named)| Members { all, named: named.into_iter().collect() })
}

fn quota() -> impl Strategy<Value = Quota> {
    prop_oneof![Just(Quota::Max), (0_u64..150).prop_map(Quota::Bytes)]
}

fn a_license() -> impl Strategy<Value = License> {
    let stack = prop::sample::select(vec![
        ("Enterprise", "enterprise"),
        ("Enterprise", "fixed-sourcetype_1"),
        ("Free", "free"),
        ("Free", "enterprise"),
    ]);
    (0_u8..6, 0_u64..100, stack, -1_i64..3, 1_i64..6, any::<bool>()).prop_map(
        |(number, bytes, (group, stack), from, days, reset)| {
            let mut license = license(&format!("license {number}"), bytes);
            let base = i64::try_from(crate::world::START).expect("a small number");
            let day = i64::try_from(DAY_MS).expect("a small number");
            license.starts = Moment(u64::try_from(base + from * day).expect("after 1970"));
            license.expires = if days == 5 {
                NEVER
            } else {
                Moment(u64::try_from(base + (from + days) * day + 77).expect("after 1970"))
            };
            let Term::Meter(meter) = &mut license.terms[0] else { return license };
            meter.group = group.into();
            meter.stack = stack.into();
            meter.max_violations = 1;
            if reset {
                meter.features.insert("ResetWarnings".into());
                meter.sourcetypes = Set::unit("syslog".into());
            }
            license
        },
    )
}

fn a_replacement() -> impl Strategy<Value = ReplaceLicense> {
    let kinds = prop::sample::select(vec!["basic", "gold", "platinum", "enterprise", "trial"]);
    (0_u8..8, kinds, any::<bool>(), -3_i64..3, 0_u64..5, 0_u64..8, any::<bool>()).prop_map(
        |(number, kind, redis, day, issue, used, acknowledged)| {
            let format = if redis { Format::Redis } else { Format::Elastic };
            let base = i64::try_from(crate::world::START + 5 * DAY_MS).expect("a small number");
            let issued = u64::try_from(base + day * i64::try_from(DAY_MS).expect("small")).expect("after 1970");
            let mut license = crate::world::signed(format, &format!("signed {number}"), kind, issued);
            if issue > 0 && redis {
                license.terms.push(Term::Issue(IssueOrder { series: "".into(), number: issue }));
            }
            let in_use = vec![Level { name: "ram_shards".into(), value: used }];
            ReplaceLicense { license: Box::new(license), acknowledged, in_use }
        },
    )
}

fn a_report() -> impl Strategy<Value = Report> {
    let bytes = prop_oneof![30 => 0_u64..60, 1 => Just(u64::MAX), 1 => Just((1 << 53) + 1)];
    let sequence = prop_oneof![8 => (0_u64..90).prop_map(Some), 1 => Just(None), 1 => any::<u64>().prop_map(Some)];
    let time = prop_oneof![4 => Just(None), 3 => (-5_i64..2).prop_map(Some)];
    let rows = vec((bytes, 0_u8..3), 0..3);
    (name(&SLAVES), sequence, 0_u8..7, 0_u8..4, name(&POOLS), time, rows, any::<bool>()).prop_map(
        |(slave, sequence, epoch, id, pool, time, rows, level)| Report {
            slave,
            sequence,
            epoch: if epoch < 3 { "".into() } else { format!("e{epoch}").into() },
            report_id: if id == 0 { "".into() } else { format!("r{id}").into() },
            pool,
            time: time.map(|days| {
                let base = i64::try_from(crate::world::START + 4 * DAY_MS).expect("small");
                Moment(u64::try_from(base + days * i64::try_from(DAY_MS / 3).expect("small")).expect("after 1970"))
            }),
            rows: rows
                .into_iter()
                .map(|(bytes, kind)| Row { bytes, sourcetype: format!("s{kind}").into(), ..Row::default() })
                .collect(),
            levels: if level { vec![Level { name: "shards".into(), value: 3 }] } else { vec![] },
        },
    )
}

fn account() -> impl Strategy<Value = UserCommand> {
    let users = || name(&USERS[..3]);
    let roles = || {
        vec(prop::sample::select(vec!["admin", "viewer", "reporter", "mine"]), 0..3)
            .prop_map(|roles| roles.into_iter().map(Name::from).collect::<Set<Name>>())
    };
    let anyone = || prop_oneof![users(), Just(Name::from("admin"))];
    let teams = || prop::sample::select(vec!["team", "crew"]).prop_map(Name::from);
    let hash = || any::<u8>().prop_map(|byte| [byte; 32]);
    prop_oneof![
        (users(), roles(), prop::option::of(name(&MEMBERS))).prop_map(|(name, roles, slave)| UserCommand::CreateUser {
            name,
            password: "$p".into(),
            roles,
            slave,
            source: None
        }),
        (anyone(), prop::option::of(roles()), prop::option::of(any::<bool>())).prop_map(|(name, roles, disabled)| {
            UserCommand::EditUser { name, roles, disabled, slave: None, source: None }
        }),
        anyone().prop_map(|name| UserCommand::ChangePassword { name, password: "$q".into(), ends_tokens: false }),
        anyone().prop_map(|name| UserCommand::DeleteUser { name }),
        vec(prop::sample::select(Right::ALL.to_vec()), 0..4)
            .prop_map(|rights| UserCommand::PutRole { name: "mine".into(), rights: rights.into_iter().collect() }),
        Just(UserCommand::DeleteRole { name: "mine".into() }),
        (teams(), roles(), vec(anyone(), 0..3)).prop_map(|(name, roles, members)| UserCommand::PutUserGroup {
            name,
            roles,
            members: members.into_iter().collect()
        }),
        (teams(), vec(anyone(), 0..2), vec(anyone(), 0..2)).prop_map(|(name, add, remove)| {
            let (add, remove) = (add.into_iter().collect(), remove.into_iter().collect());
            UserCommand::EditUserGroup { name, add, remove }
        }),
        teams().prop_map(|name| UserCommand::DeleteUserGroup { name }),
        (anyone(), hash(), 1_000_u64..DAY_MS).prop_map(|(user, hash, ttl_ms)| UserCommand::CreateToken {
            user,
            hash,
            kind: TokenKind::Session,
            label: "".into(),
            ttl_ms
        }),
        (0_u64..6).prop_map(|id| UserCommand::RevokeToken { id }),
        (users(), 1_u64..DAY_MS).prop_map(|(user, for_ms)| UserCommand::LockOut {
            user,
            address: "::1".into(),
            for_ms
        }),
        users().prop_map(|name| UserCommand::UnlockUser { name }),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    let pool = || name(&POOLS);
    let stack = prop::sample::select(vec!["Enterprise", "free", "fixed-sourcetype_1", "nothing"]).prop_map(Name::from);
    prop_oneof![
        12 => vec(a_report(), 1..6).prop_map(|reports| Command::ReportUsage { reports: reports.into() }),
        1 => (name(&SLAVES), 0_u64..40).prop_map(|(slave, from)| Command::ReportUsage {
            reports: (0..40).map(|step| crate::world::report(&slave, from + 2 * step, 1)).collect::<Vec<_>>().into(),
        }),
        4 => a_license().prop_map(|license| Command::InstallLicense { license: Box::new(license), replaced: None }),
        2 => (0_u8..6).prop_map(|number| Command::RemoveLicense { license: sha256(&[format!("license {number}").as_bytes()]) }),
        1 => prop::sample::select(vec![BuiltinGrant::SplunkFree, BuiltinGrant::SplunkForwarder, BuiltinGrant::SplunkTrial]).prop_map(|grant| Command::GrantBuiltin { grant }),
        2 => prop::sample::select(vec!["Enterprise", "free", "TRIAL", "nothing"]).prop_map(|group| Command::ActivateGroup { group: group.into() }),
        3 => (pool(), stack, quota(), members()).prop_map(|(pool, stack, quota, members)| Command::CreatePool(CreatePool { pool, stack, quota, members, description: "".into(), owner: None, policy: None })),
        3 => (pool(), prop::option::of(quota()), prop::option::of(members()), any::<bool>()).prop_map(|(pool, quota, members, append)| Command::EditPool(EditPool { pool, quota, members, append, description: None, owner: None, policy: None })),
        2 => pool().prop_map(|pool| Command::DeletePool { pool }),
        2 => (pool(), members()).prop_map(|(pool, members)| Command::MoveSlaves(MoveSlaves { pool, slaves: members.named.into_iter().collect() })),
        1 => (pool(), prop::option::of(1_u64..3), 0_u64..4).prop_map(|(source, limit, used)| Command::Source(match used {
            0 => SourceCommand::Forget { source },
            _ => SourceCommand::Report { source, description: limit.map(source_description), reading: source_reading(used), verdict: None, holders: None },
        })),
        1 => name(&SLAVES).prop_map(|slave| Command::ForgetSlave { slave }),
        1 => name(&SLAVES).prop_map(|slave| Command::EditSlave(EditSlave { slave, label: Some("mine".into()) })),
        6 => account().prop_map(Command::User),
        1 => (1_000_u64..DAY_MS).prop_map(|ttl_ms| Command::Ticket(TicketCommand::Create(CreateTicket { hash: [1; 32], ttl_ms }))),
        1 => (0_u64..4).prop_map(|node| Command::Ticket(TicketCommand::Revoke { node })),
        1 => (0_u64..4).prop_map(|node| Command::Node(NodeCommand::Join(JoinNode { node, hash: [1; 32], address: NodeAddress { name: "n".into(), peer: "p".into(), api: "a".into() } }))),
        1 => (0_u64..4).prop_map(|node| Command::Node(NodeCommand::Remove { node })),
        1 => Just(Command::DistrustKey { key: issuer().id }),
        2 => Just(Command::TrustKey(issuer())),
        1 => (0_u32..3).prop_map(|number| Command::AdoptRules { rules: Rules::new(number) }),
        1 => (1_u32..50).prop_map(|days| Command::ChangeSettings { settings: ChangeSettings { retention_days: Some(days), squash_threshold: Some(1), ..ChangeSettings::default() }, schedule: None }),
        1 => seats::license().prop_map(|license| Command::InstallLicense { license: Box::new(license), replaced: None }),
        1 => (0_u8..4).prop_map(|number| Command::RemoveLicense { license: sha256(&[format!("seats {number}").as_bytes()]) }),
        4 => seats::command(),
        1 => jobs::any_license().prop_map(|license| Command::InstallLicense { license: Box::new(license), replaced: None }),
        2 => jobs::any_command(),
        2 => (0_u8..6, prop::bool::weighted(0.2)).prop_map(|(number, undo)| Command::AcceptExpiry { licenses: vec![sha256(&[format!("license {number}").as_bytes()])], undo, short: None }),
        2 => a_correction(),
        4 => a_replacement().prop_map(Command::ReplaceLicense),
        1 => a_replacement().prop_map(|replacement| Command::InstallLicense { license: replacement.license, replaced: None }),
        2 => (any::<bool>(), prop::sample::select(vec!["basic", "trial", "gold", "x"]), any::<bool>()).prop_map(|(basic, kind, acknowledged)| Command::StartGrant(StartGrant {
            grant: if basic { BuiltinGrant::ElasticBasic } else { BuiltinGrant::ElasticTrial },
            kind: kind.into(),
            acknowledged,
        })),
        1 => (0_u8..8, any::<bool>()).prop_map(|(number, series)| Command::RevokeLicense { license: sha256(&[format!("signed {number}").as_bytes()]), series }),
        1 => any::<bool>().prop_map(|refuse| Command::SetPolicy { policy: Policy::SignedBasic, choice: if refuse { Choice::Refuse } else { Choice::Accept } }),
        1 => Just(Command::Mark),
        1 => Just(init()),
    ]
}

pub fn step() -> impl Strategy<Value = Step> {
    let day = i64::try_from(DAY_MS).expect("small");
    let clock = prop_oneof![5 => 0_i64..5_000, 3 => 0..day / 2, 1 => day..5 * day, 1 => -day..0];
    let who = prop_oneof![1 => Just(Who::System), 9 => Just(Who::Admin), 3 => (0_usize..3).prop_map(Who::User), 1 => Just(Who::Stale)];
    let intent = (who, prop::option::weighted(0.2, 0_u8..4), command());
    (clock, vec(intent, 0..5), prop::bool::weighted(0.2)).prop_map(|(clock, intents, again)| Step {
        clock,
        intents,
        again,
    })
}
