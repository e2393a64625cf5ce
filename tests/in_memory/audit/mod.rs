//! True-up reports, signed positions and what-if replays: their numbers, and that no change to them goes unnoticed.

mod numbers;
mod repeats;
mod signatures;
mod what_if;

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::{Class, Command};
use quartermaster_core::domain::engine::record::{Outcome, StoredRecord};
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::slave;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage::batch::ReportBatch;
use quartermaster_presentation::audit::VerifyError;
use quartermaster_presentation::audit::report::{Part, Report, Scope};
use quartermaster_presentation::refusal_messages;
use quartermaster_system::identity::{CertifiedKey, NodeIdentity, Secret, Signer};
use quartermaster_testkit::world::{DAY_MS, START, World, report, seats, stamp, system};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};

use crate::model::true_up::files;

/// A CA, and a node of it.
pub(crate) struct Keys {
    pub ca: String,
    pub signer: Signer,
}

impl Keys {
    /// The node's certificate is valid until this year begins, whatever the machine's clock says.
    pub(crate) fn of(cluster: &str, until: i32) -> Keys {
        let [ca_key, key] = [(); 2].map(|()| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key"));
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = authority.self_signed(&ca_key).expect("a CA").pem();
        let mut node = CertificateParams::new([format!("node-1.{cluster}.quartermaster")]).expect("a name");
        node.not_after = date_time_ymd(until, 1, 1);
        let certificate = node.signed_by(&key, &Issuer::new(authority, ca_key)).expect("a certificate").pem();
        let node = CertifiedKey { certificate, key: Secret::new(key.serialize_pem()) };
        let signer = Signer::new(&NodeIdentity { ca: ca.clone(), api: node.clone(), node }).expect("a signer");
        Keys { ca, signer }
    }

    fn new() -> Keys {
        Keys::of("7f4c", 2100)
    }
}

/// The operations that these tests perform on a world.
trait Audited {
    fn must(&mut self, command: Command);
    fn upgrade(&mut self);
    fn days_pass(&mut self, days: u64);
    fn uses(&mut self, slave: &str, bytes: u64, days_ago: u64);
    fn hires(&mut self, name: &str);
    fn takes(&mut self, user: &str, workers: Option<u64>);
    fn audit_records(&self) -> impl Iterator<Item = &StoredRecord>;
    fn everything(&self) -> Scope;
    fn true_up(&self, scope: Scope, keys: &Keys) -> Result<Vec<u8>, VerifyError>;
    fn true_up_with(&self, scope: Scope, keys: &Keys, short_excerpt: bool) -> Result<Vec<u8>, VerifyError>;
}

impl Audited for World {
    #[track_caller]
    fn must(&mut self, command: Command) {
        let outcome = self.run(self.admin(), command);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    }

    fn upgrade(&mut self) {
        self.run(system(), Command::UpgradeRules { rules: NEWEST_RULES });
    }

    fn days_pass(&mut self, days: u64) {
        for _ in 0..days {
            self.now += DAY_MS;
            self.pass();
        }
    }

    fn uses(&mut self, slave: &str, bytes: u64, days_ago: u64) {
        let time = Some(Moment(self.now - days_ago * DAY_MS));
        let report = slave::Report { time, epoch: self.journal.len().to_string().into(), ..report(slave, 1, bytes) };
        self.must(Command::ReportUsage { reports: ReportBatch::from(vec![report]) });
    }

    fn hires(&mut self, name: &str) {
        let (name, password, roles) = (name.into(), "$argon2id$secret".into(), Set::unit("seat_holder".into()));
        self.must(Command::User(UserCommand::CreateUser { name, password, roles, slave: None, source: None }));
    }

    fn takes(&mut self, user: &str, workers: Option<u64>) {
        let (seat_type, address, client) = (Some("review".into()), "10.0.0.5".into(), "".into());
        let checkout = Checkout {
            seat_type,
            workers,
            overflow_policy: OverflowPolicy::Refuse,
            hash: None,
            queue: false,
            address,
            client,
        };
        self.run(self.user(user), Command::Seat(SeatCommand::Checkout { request: checkout, short_lease: false }));
    }

    fn audit_records(&self) -> impl Iterator<Item = &StoredRecord> {
        self.journal.iter().filter(|stored| stored.class == Class::Audit)
    }

    /// From the first day to the open one, with everybody.
    fn everything(&self) -> Scope {
        Scope { from: stamp(START).calendar.today, to: self.ledger.state.calendar.today, people: None }
    }

    fn true_up(&self, scope: Scope, keys: &Keys) -> Result<Vec<u8>, VerifyError> {
        self.true_up_with(scope, keys, false)
    }

    fn true_up_with(&self, scope: Scope, keys: &Keys, short_excerpt: bool) -> Result<Vec<u8>, VerifyError> {
        let mut report = Report::new(scope, &self.ledger.state, |refusal| {
            let told = refusal_messages::refusal(refusal);
            (told.numbers.code(), told.message)
        })
        .with_short_excerpt(short_excerpt);
        self.audit_records().try_for_each(|stored| report.add(stored))?;
        let (signed, mut file) = (report.finish(&keys.signer)?, Vec::new());
        let records: Vec<StoredRecord> = self.audit_records().cloned().collect();
        for part in signed.parts {
            match part {
                Part::Bytes(bytes) => file.extend(bytes),
                Part::Lines(mut lines) => {
                    while let Some(after) = lines.after() {
                        let rest = &records[records.partition_point(|stored| stored.seq <= after)..];
                        file.extend_from_slice(lines.write(&rest[..rest.len().min(3)])?.as_bytes());
                    }
                }
            }
        }
        assert_eq!(file.len() as u64, signed.bytes);
        Ok(file)
    }
}

/// Five days. On the first, `bytes` of 100 are used, and two people find the only seat taken.
fn dispute(bytes: u64) -> World {
    let mut world = World::licensed(100);
    world.must(Command::InstallLicense { license: Box::new(seats("seats", "review", 1, 0)), replaced: None });
    for user in ["the-holder", "the-claimant", "a-bystander"] {
        world.hires(user);
        world.takes(user, None);
    }
    world.uses("S1", bytes, 0);
    world.days_pass(4);
    world
}
