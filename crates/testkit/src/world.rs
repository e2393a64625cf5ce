//! A ledger for tests, with a calendar without time zones, sample licenses, and sequential intent ids.

use std::assert_matches;
use std::sync::Arc;

use bytes::Bytes;
use quartermaster_core::codec::Malformed;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::command::{Command, IdempotencyKey, Intent, IntentId};
use quartermaster_core::domain::engine::ledger::{AppliedRecord, Ledger};
use quartermaster_core::domain::engine::record::{Outcome, StoredRecord};
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey, key_id};
use quartermaster_core::domain::license::term::LevelLimit;
use quartermaster_core::domain::license::{Format, License, Meter, SeatGrant, Term};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::{Report, Row};
use quartermaster_core::domain::source::verdict::{Message, Verdict, Warnings};
use quartermaster_core::domain::source::{self, Description, Reading, SourceEvent, SourceLicense};
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_core::domain::stored::batch::{encode_batch, open_batch};
use quartermaster_core::domain::time::{Calendar, Day, MAX_LATE_DAYS, Moment, NEVER, Stamp};

pub const DAY_MS: u64 = 24 * 3_600_000;
/// Noon of some day.
pub const START: u64 = 20_779 * DAY_MS + DAY_MS / 2;
/// The rules of a later release, which this build does not support.
pub const NEXT_RULES: Rules = Rules::new(NEWEST_RULES.number() + 1);

/// The time zones that a [`World`] knows, with the time of day in UTC at which their days begin. It treats others as UTC.
pub const ZONES: [(&str, i64); 3] = [("UTC", 0), ("Etc/GMT-7", -7 * 3_600_000), ("Etc/GMT+9", 9 * 3_600_000)];

/// Returns each version from `first` to the newest.
pub fn rules_since(first: Rules) -> Vec<Rules> {
    (first.number()..=NEWEST_RULES.number()).map(Rules::new).collect()
}

/// Returns the stamp of a moment, where every day has 24 hours.
pub fn stamp(ms: u64) -> Stamp {
    let today = ms / DAY_MS;
    let starts: [Moment; MAX_LATE_DAYS + 1] = std::array::from_fn(|back| Moment((today - back as u64) * DAY_MS));
    let day = Day(u32::try_from(today).expect("tests end before the year 11 million"));
    let calendar = Calendar { today: day, starts, ends: Moment((today + 1) * DAY_MS) };
    Stamp { at: Moment(ms), calendar, times_set: 0, after_outage: false }
}

pub fn system() -> Actor {
    Actor { user: "system".into(), credential: Credential::System }
}

/// Returns a batch's stamp and all its intents.
pub fn decode_batch(bytes: &[u8]) -> Result<(Stamp, Vec<Intent>), Malformed> {
    let (stamp, intents) = open_batch(bytes)?;
    Ok((stamp, intents.collect::<Result<_, _>>()?))
}

/// A ledger with a clock and a journal.
pub struct World {
    pub ledger: Ledger,
    pub now: u64,
    pub journal: Vec<StoredRecord>,
    pub batches: Vec<Bytes>,
    /// True if the next batch is the first after an outage.
    pub after_outage: bool,
    next: u64,
}

impl World {
    /// Before the first record.
    pub fn empty() -> World {
        World {
            ledger: Ledger::new(),
            now: START,
            journal: Vec::new(),
            batches: Vec::new(),
            after_outage: false,
            next: 0,
        }
    }

    /// Returns a world under the newest rules, with the administrator `admin` and one trusted key.
    #[expect(clippy::new_without_default, reason = "it could be taken for `empty`")]
    pub fn new() -> World {
        World::under(NEWEST_RULES)
    }

    /// Like [`World::new`], for a test whose subject is a certain rules version.
    pub fn under(rules: Rules) -> World {
        let mut world = World::empty();
        world.run(system(), init());
        if rules != FIRST_RULES {
            world.run(system(), Command::UpgradeRules { rules });
        }
        assert_eq!(world.ledger.state.rules, rules);

        world.run(world.admin(), Command::TrustKey(issuer()));
        world
    }

    /// Returns a world under the newest rules, whose stack `enterprise` has this daily quota.
    pub fn licensed(bytes: u64) -> World {
        World::licensed_under(NEWEST_RULES, bytes)
    }

    /// Like [`World::licensed`], for a test whose subject is a certain rules version.
    pub fn licensed_under(rules: Rules, bytes: u64) -> World {
        let mut world = World::under(rules);
        let outcome = world
            .run(world.admin(), Command::InstallLicense { license: Box::new(license("main", bytes)), replaced: None });
        assert_matches!(outcome, Outcome::Done(_));
        world
    }

    /// Returns the administrator, with the current version of the password.
    pub fn admin(&self) -> Actor {
        self.user("admin")
    }

    pub fn user(&self, name: &str) -> Actor {
        let version = self.ledger.state.accounts.users.get(name).map_or(1, |user| user.password_version);
        Actor { user: name.into(), credential: Credential::Password { version } }
    }

    pub fn intent(&mut self, actor: Actor, key: Option<IdempotencyKey>, command: Command) -> Intent {
        self.next += 1;
        Intent { id: IntentId { node: 1, run: 7, number: self.next }, actor, key, command, origin: None }
    }

    /// Returns the stamp of a moment in the cluster's time zone.
    pub fn stamp_at(&self, ms: u64) -> Stamp {
        let zone = ZONES.iter().find(|(name, _)| self.ledger.state.settings.zone == *name);
        let midnight = zone.map_or(0, |(_, midnight)| *midnight);
        let shift = |at: Moment| Moment(at.0.saturating_add_signed(midnight));

        let local = stamp(ms.saturating_add_signed(-midnight));
        let Calendar { today, starts, ends } = local.calendar;
        Stamp { at: Moment(ms), calendar: Calendar { today, starts: starts.map(shift), ends: shift(ends) }, ..local }
    }

    /// Applies a batch as it would come from the log.
    pub fn batch(&mut self, intents: &[Intent]) -> Vec<AppliedRecord> {
        let rules = self.ledger.state.rules;
        let encoded: Vec<Bytes> = intents.iter().map(|intent| intent.encode(rules)).collect();
        let after_outage = std::mem::take(&mut self.after_outage);
        let stamp = Stamp { times_set: self.ledger.state.times_set, after_outage, ..self.stamp_at(self.now) };
        let batch = encode_batch(&stamp, &encoded);
        let (stamp, intents) = decode_batch(&batch).expect("a batch that was encoded decodes");
        let mut applied = Vec::new();
        self.ledger.apply(&stamp, intents, |_, one, _| applied.push(one));
        self.journal.extend(applied.iter().map(|applied| applied.stored.clone()));
        self.batches.push(batch);
        applied
    }

    /// Applies one command and returns its outcome.
    pub fn run(&mut self, actor: Actor, command: Command) -> Outcome {
        self.run_keyed(actor, None, command)
    }

    pub fn run_keyed(&mut self, actor: Actor, key: Option<IdempotencyKey>, command: Command) -> Outcome {
        let intent = self.intent(actor, key, command);
        let id = intent.id;
        let answered = self.batch(&[intent]).into_iter().rfind(|applied| applied.record.intent == id);
        answered.expect("each intent has a record").record.outcome
    }

    /// Lets time pass until nothing more is due.
    pub fn pass(&mut self) -> Vec<AppliedRecord> {
        let mut all = Vec::new();
        loop {
            let applied = self.batch(&[]);
            if applied.is_empty() {
                return all;
            }
            all.extend(applied);
        }
    }
}

pub fn init() -> Command {
    Command::InitCluster(InitCluster {
        cluster_id: "7f4c".into(),
        name: "test".into(),
        zone: "UTC".into(),
        node: NodeAddress { name: "n1".into(), peer: "127.0.0.1:8090".into(), api: "http://127.0.0.1:8089".into() },
        admin: "admin".into(),
        password: "$argon2id$admin".into(),
    })
}

pub fn issuer() -> TrustedKey {
    let public = vec![7; 32];
    TrustedKey {
        id: key_id(Algorithm::Ed25519, &public),
        algorithm: Algorithm::Ed25519,
        public,
        label: "issuer".into(),
        since: Moment(0),
        distrusted: None,
    }
}

/// Returns a perpetual license of stack `enterprise`.
pub fn license(name: &str, bytes: u64) -> License {
    License {
        id: sha256(&[name.as_bytes()]),
        format: Format::Native,
        key: Some(issuer().id),
        text: format!("text of {name}").into(),
        label: name.into(),
        owner: "Example Corp".into(),
        kind: "enterprise".into(),
        issue: name.into(),
        created: Moment(0),
        starts: Moment(0),
        expires: NEVER,
        terms: vec![Term::Meter(Meter {
            group: "Enterprise".into(),
            stack: "enterprise".into(),
            quota_bytes: bytes,
            max_violations: 5,
            window_days: 30,
            features: ["LocalSearch", "Auth"].into_iter().map(Name::from).collect(),
            sourcetypes: Set::new(),
        })],
        installed: Moment(0),
        expired: false,
    }
}

/// Returns a perpetual license of seats only.
pub fn seats(name: &str, seat_type: &str, count: u64, workers: u64) -> License {
    let grant = SeatGrant {
        seat_type: seat_type.into(),
        description: format!("seats of {seat_type}").into(),
        count,
        workers,
        can_choose_workers: true,
        audited: false,
        audit_threshold_bytes: 0,
    };
    License { terms: vec![Term::Seats(grant)], ..license(name, 0) }
}

/// Returns a signed ten-day license for a product that allows only one license at a time.
pub fn signed(format: Format, name: &str, kind: &str, issued: u64) -> License {
    let level = if format == Format::Redis { "ram_shards" } else { "nodes" };
    License {
        format,
        kind: kind.into(),
        created: Moment(issued),
        starts: Moment(issued),
        expires: Moment(issued + 10 * DAY_MS),
        terms: vec![Term::Level(LevelLimit { level: level.into(), limit: Some(5) })],
        ..license(name, 0)
    }
}

/// Returns a report of one row.
pub fn report(slave: &str, sequence: u64, bytes: u64) -> Report {
    Report {
        slave: slave.into(),
        sequence: Some(sequence),
        epoch: "".into(),
        report_id: "".into(),
        pool: "".into(),
        time: None,
        rows: [Row { bytes, sourcetype: "syslog".into(), ..Row::default() }].into(),
        levels: Vec::new(),
    }
}

/// Returns the first command of a restored cluster.
pub fn restore() -> RestoreCluster {
    RestoreCluster {
        from: "c".into(),
        seq: 7,
        cluster_id: "d".into(),
        node: 4,
        address: NodeAddress { name: "n1".into(), peer: "h:1".into(), api: "http://h:2".into() },
        end_tokens: true,
        now: Moment(START),
    }
}

/// Returns a source with one license for this many nodes.
pub fn source_description(nodes: u64) -> Arc<Description> {
    let (unit, limit) = (Name::from("nodes"), Some(nodes));
    let (id, label, kind, meter) = ("id".into(), "Search".into(), "gold".into(), unit.clone());
    let license = SourceLicense {
        id,
        label,
        kind,
        starts: Moment(1),
        expires: Moment(9),
        meter,
        amount: limit,
        unit: unit.clone(),
    };
    Arc::new(Description {
        licenses: vec![license],
        meters: vec![source::Meter { name: unit.clone(), unit, daily: false, limit }],
    })
}

/// Returns a reading in which this many nodes are in use.
pub fn source_reading(nodes: u64) -> Reading {
    Reading { kind: "elastic".into(), day: None, values: vec![("nodes".into(), nodes)], problem: Name::default() }
}

/// Returns a verdict with this many of five warnings.
pub fn source_verdict(count: u64) -> Arc<Verdict> {
    Arc::new(Verdict {
        unlicensed: false,
        violation: count >= 5,
        warnings: vec![Warnings { meter: "nodes".into(), count, limit: Some(5), window_days: Some(30) }],
        messages: vec![Message { severity: "WARN".into(), text: "over quota".into(), needs_attention: true }],
        estimated: vec!["nodes".into()],
    })
}

/// Returns one of each event about sources.
pub fn source_events() -> [SourceEvent; 4] {
    let (description, reading) = (source_description(2), source_reading(7));
    [
        SourceEvent::Described { source: "lm".into(), description },
        SourceEvent::Read { source: "lm".into(), reading: Reading { day: Some(Day(3)), ..reading } },
        SourceEvent::Forgotten { source: "lm".into() },
        SourceEvent::Assessed { source: "lm".into(), verdict: source_verdict(4) },
    ]
}
