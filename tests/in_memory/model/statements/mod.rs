//! Compares statements and the renewal view with the model, over histories that are dense in seat use and outages.

mod books;
mod compare;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use books::Books;
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::accounting::adjustment::AdjustUsage;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7, RULES_12};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::backlog::BacklogReport;
use quartermaster_testkit::seeds;
use quartermaster_testkit::world::{self, system};
use serde_json::json;

use super::history::{Dice, SLAVES, ZONES, buy, change_licenses, change_pools, report_late};
use super::pair::{Pair, USERS};
use super::reference::{DAY, HOUR, SEATS, written};
use super::true_up::STACKS;
use crate::api::fixture::{BEGIN, HASH};

const GROUPS: [&str; 3] = ["g1", "g2", "g3"];
/// The shortest possible retention, so that short histories also reach the archive.
const RETENTION_DAYS: usize = 4;
const CASE_COUNT: usize = Case::Over400Days as usize + 1;

/// The situations that the histories must contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Case {
    LateReport,
    OutageOverMidnight,
    Borrow,
    BorrowEndsInOutage,
    ZoneChange,
    DeletedPool,
    RecreatedPool,
    DeletedUser,
    SeveralGroups,
    ServedFromQueue,
    Upgrade,
    Adjustment,
    LateUsage,
    Restore,
    Over400Days,
}

struct Run {
    pair: Pair,
    dice: Dice,
    books: Books,
    deleted: BTreeSet<&'static str>,
    cases: BTreeSet<Case>,
}

impl Run {
    /// Every fifth history begins under rules version 7, and one in a hundred outlasts the archive.
    async fn play(seed: u64) -> Run {
        let is_old = seed.is_multiple_of(5);
        let mut pair = Pair::new(if is_old { RULES_7 } else { NEWEST_RULES });
        pair.model.light_users = &["u1", "u3"];
        let books = Books { adopted: (!is_old).then_some((BEGIN, 0, false)), ..Books::default() };
        let mut run = Run { pair, dice: Dice(seed), books, deleted: BTreeSet::new(), cases: BTreeSet::new() };
        let settings = ChangeSettings { retention_days: Some(RETENTION_DAYS as u32), ..ChangeSettings::default() };
        assert!(run.pair.accepts("admin", Command::ChangeSettings { settings, schedule: None }));
        [STACKS[0], SEATS].into_iter().for_each(|stack| buy(&mut run.pair, &mut run.dice, stack, BEGIN));
        run.pair.set_lease(run.dice.pick(&[HOUR / 4, 6 * HOUR, DAY, 2 * DAY]));
        for _ in 0..3 {
            // The source's licenses either start together, or each one renews the previous one.
            let first = BEGIN + run.dice.below(20) * DAY - 10 * DAY;
            let previous = run.books.source_licenses.last();
            let starts = previous.map_or(first, |it| if seed.is_multiple_of(2) { it.0 } else { it.1 });
            run.books.source_licenses.push((starts, starts + (1 + run.dice.below(40)) * DAY, 1 + run.dice.below(8)));
        }
        run.read_source().await;
        if is_old {
            run.upgrade_later().await;
        }
        let days = if seed % 100 == 1 { 430 } else { run.pair.model.days.len() + 8 + run.dice.below(12) as usize };
        while run.pair.model.days.len() < days {
            run.pass_time().await;
            for _ in 0..if days > 400 { 1 } else { 3 } {
                run.act().await;
            }
            if run.dice.one_in(if days > 400 { 300 } else { 40 }) {
                run.compare_any_period().await;
            }
        }
        run.compare_any_period().await;
        run.compare(0, run.pair.model.today() as i64).await;
        run.finish();
        run
    }

    /// Uses volume and seats for some days under rules version 7, and then upgrades.
    async fn upgrade_later(&mut self) {
        for _ in 0..self.dice.below(20) {
            self.pair.pass(self.pair.model.now + 1 + self.dice.below(DAY), false, None).await;
            self.pair.report(self.dice.pick(&SLAVES), self.pair.model.now, 10 * (1 + self.dice.below(12)));
            self.pair.take(self.dice.pick(&USERS), self.dice.one_in(3));
        }
        let today = self.pair.model.today();
        self.books.first_kept = today.saturating_sub(RETENTION_DAYS);
        self.compare_any_period().await;
        self.pair.cluster.in_memory.submit(system(), None, Command::UpgradeRules { rules: NEWEST_RULES });
        self.pair.model.awaits_renewals = true;
        self.books.adopted = Some((self.pair.model.now, today, !self.pair.model.holdings.is_empty()));
        self.cases.insert(Case::Upgrade);
    }

    async fn pass_time(&mut self) {
        let (model, dice) = (&self.pair.model, &mut self.dice);
        let (is_down, midnight) = (dice.one_in(12), model.days[model.today()].ends);
        let longest = if is_down { dice.pick(&[HOUR, DAY, 2 * DAY, 7 * DAY]) } else { dice.pick(&[HOUR, DAY]) };
        let to = if dice.one_in(10) { midnight + dice.below(3) - 1 } else { model.now + dice.below(longest) };
        let to = to.max(model.now + 1);
        if is_down {
            self.cases.extend((to >= midnight && model.held() > 0).then_some(Case::OutageOverMidnight));
            self.cases.extend(
                model.sessions.iter().any(|it| it.borrowed && it.ends < to).then_some(Case::BorrowEndsInOutage),
            );
        }

        let before = self.pair.model.today();
        let is_restored = is_down && self.dice.one_in(4);
        if is_restored {
            self.restore(to);
        }
        self.pair.pass(to, is_down, None).await;

        // Reports are accepted for three closed days.
        let after = self.pair.model.today();
        if is_restored {
            self.books.lost.extend(before..=after);
        } else if after > before + 3 {
            self.books.lost.insert(before);
        }
    }

    /// Treats the current state as a backup that is restored at a later time.
    fn restore(&mut self, at: u64) {
        // The model does not know how a restore extends leases.
        while !self.pair.model.sessions.is_empty() {
            let user = self.pair.model.sessions[0].user;
            self.delete(user);
        }

        let from = self.pair.cluster.in_memory.view().state.cluster_id.clone();
        let cluster_id = format!("restored-{at}").into();
        let restore = RestoreCluster { from, cluster_id, now: Moment(at), ..world::restore() };
        self.pair.cluster.in_memory.submit(system(), None, Command::RestoreCluster(Box::new(restore)));
        self.cases.insert(Case::Restore);
    }

    /// Sends a report twice for each slave that was known on a final day, unless its pool has been deleted.
    fn report_for_final_day(&mut self) {
        let model = &self.pair.model;
        let Some(day) = model.today().checked_sub(5) else { return };
        if day < self.books.first_kept || !model.days[day].ran {
            return;
        }

        let date = Day((BEGIN / DAY) as u32 + day as u32);
        for (slave, pool) in &model.days[day].places {
            if pool.is_some_and(|pool| model.pools[pool].deleted) {
                continue;
            }

            let sequence = self.pair.cluster.in_memory.view().state.heads.seq;
            let time = Some(Moment(model.days[day].starts));
            let report = Report { epoch: "late".into(), time, ..world::report(slave, sequence, 40) };
            let sent = BacklogReport { report, day: date, unsent_at: Some(Moment(model.now)) };
            assert!(
                self.pair.accepts("admin", Command::ReportLateUsage { reports: vec![sent; 2], is_from_agent: false })
            );
            *self.books.late_usage.entry((day, *pool)).or_default() += 40;
            self.cases.insert(Case::LateUsage);
        }
    }

    /// Adjusts a pool that has reported on some day, unless its name is ambiguous.
    fn adjust(&mut self) {
        let model = &self.pair.model;
        let day = model.today().saturating_sub(self.dice.below(9) as usize).max(self.books.first_kept);
        let Some(&(_, pool, _)) = model.days[day].reports.last() else { return };
        let name = pool.map(|pool| model.pools[pool].name.as_str());
        if model.pools.iter().filter(|other| Some(other.name.as_str()) == name).count() > 1 {
            return;
        }

        let bytes = 10 * self.dice.below(20) as i64 - 120;
        let late = self.books.late_usage.get(&(day, pool)).copied().unwrap_or(0);
        let is_valid = model.days[day].used(|_, other| other == pool).checked_add_signed(late + bytes).is_some();
        let date = Day((BEGIN / DAY) as u32 + day as u32);
        let adjust = AdjustUsage { day: date, pool: name.map(Name::from), index: None, bytes, reason: "wrong".into() };
        assert_eq!(self.pair.accepts("admin", Command::AdjustUsage(Box::new(adjust))), is_valid);
        if is_valid {
            self.books.adjustments.insert((day, pool), bytes);
            self.cases.insert(Case::Adjustment);
        }
    }

    async fn act(&mut self) {
        let (pair, dice) = (&mut self.pair, &mut self.dice);
        match dice.below(100) {
            0..20 => pair.report(dice.pick(&SLAVES), pair.model.now, 10 * (1 + dice.below(12))),
            20..26 => report_late(pair, dice),
            26..31 => {
                self.report_for_final_day();
                self.adjust();
            }
            31..66 => self.use_seats(),
            66..76 => change_licenses(pair, dice),
            76..85 => change_pools(pair, dice, &SLAVES[..2]),
            85..92 => self.change_groups(),
            92..95 => {
                let user = self.any_user();
                self.delete(user);
            }
            95..98 => self.read_source().await,
            _ => {
                pair.set_zone(dice.pick(&ZONES));
                self.cases.insert(Case::ZoneChange);
            }
        }
    }

    fn use_seats(&mut self) {
        let sessions = self.pair.model.sessions.len() as u64;
        let session = self.dice.below(sessions) as usize;
        match self.dice.below(10) {
            0 if sessions > 0 => self.pair.beat(session),
            1 | 2 if sessions > 0 => self.pair.give_back(session),
            3..6 if sessions > 0 => self.pair.borrow(session, self.dice.pick(&[2 * HOUR, 20 * HOUR, 3 * DAY])),
            _ => {
                let user = self.any_user();
                self.pair.take(user, self.dice.one_in(2));
            }
        }
        self.cases.extend(self.pair.model.sessions.iter().any(|it| it.borrowed).then_some(Case::Borrow));
    }

    fn administer(&self, command: UserCommand) {
        assert!(self.pair.accepts("admin", Command::User(command)));
    }

    /// Picks a user, and creates the account again if it was deleted.
    fn any_user(&mut self) -> &'static str {
        let user = self.dice.pick(&USERS);
        if self.deleted.remove(user) {
            let (name, password, roles) = (user.into(), HASH.into(), Set::unit("seat_holder".into()));
            self.administer(UserCommand::CreateUser { name, password, roles, slave: None, source: None });
            self.books.groups.insert((user, self.pair.model.today()), BTreeSet::new());
        }
        user
    }

    /// Replaces the members of a group, or deletes it.
    fn change_groups(&mut self) {
        let group = self.dice.pick(&GROUPS);
        let members: BTreeSet<&str> = (0..self.dice.below(6)).map(|_| self.any_user()).collect();
        let names = members.iter().map(|user| Name::from(*user)).collect();
        self.administer(UserCommand::PutUserGroup { name: group.into(), roles: Set::new(), members: names });
        if members.is_empty() {
            self.administer(UserCommand::DeleteUserGroup { name: group.into() });
        }
        for user in USERS.into_iter().filter(|user| !self.deleted.contains(user)) {
            let latest = self.books.groups.range((user, 0)..=(user, usize::MAX)).next_back();
            let mut groups = latest.map_or_default(|(_, groups)| groups.clone());
            groups.remove(group);
            groups.extend(members.contains(user).then_some(group));
            let is_holding = self.pair.model.sessions.iter().any(|it| it.user == user && !it.waits);
            self.cases.extend((groups.len() > 1 && is_holding).then_some(Case::SeveralGroups));
            self.books.groups.insert((user, self.pair.model.today()), groups);
        }
    }

    fn delete(&mut self, user: &'static str) {
        self.administer(UserCommand::DeleteUser { name: user.into() });
        self.deleted.insert(user);
        // The user leaves the queue first, so that none of their own seats is granted to them.
        if self.pair.cluster.in_memory.view().state.rules >= RULES_12 {
            // Those jobs are cancelled, which is no denial.
            self.pair.model.sessions.retain(|session| session.user != user || !session.waits);
        }
        for waits in [true, false] {
            while let Some(at) = self.pair.model.sessions.iter().position(|it| it.user == user && it.waits == waits) {
                self.pair.model.give_back(at);
                self.cases.extend((!waits).then_some(Case::DeletedUser));
            }
        }
    }

    async fn read_source(&mut self) {
        let used = self.dice.below(12);
        let licenses = self.books.source_licenses.iter().enumerate().map(|(index, &(starts, expires, amount))| {
            let (id, starts, expires) = (format!("V{index}"), written(starts), written(expires));
            json!({"id": id, "label": id, "kind": "gold", "starts": starts, "expires": expires, "meter": "m",
                "amount": amount, "unit": "nodes"})
        });
        let meters = [json!({"name": "m", "unit": "nodes", "daily": false, "limit": 10, "used": used})];
        let report = json!({"kind": "elastic", "licenses": licenses.collect::<Vec<_>>(), "meters": meters});
        let (status, text) =
            self.pair.cluster.ask_as("admin", "POST", "/api/v1/sources/vendor/readings", &report.to_string()).await;
        assert_eq!(status, 204, "{text}");
        let highest = self.books.readings.entry(self.pair.model.today()).or_default();
        *highest = used.max(*highest);
    }

    async fn compare_any_period(&mut self) {
        let today = self.pair.model.today() as u64;
        let from = self.dice.below(today + 3) as i64 - 2;
        let to = from + self.dice.below((today as i64 - from + 2) as u64) as i64;
        self.compare(from, to).await;
    }

    /// Checks that the state survives a restart, and notes the cases that the model's state shows.
    fn finish(&mut self) {
        self.pair.cluster.assert_durable();

        let model = &self.pair.model;
        let is_used = |pool: &usize| (0..model.days.len()).any(|day| model.pool_used(day, *pool) > 0);
        let used: Vec<_> = (0..model.pools.len()).filter(is_used).map(|pool| &model.pools[pool]).collect();
        let names: BTreeSet<&str> = used.iter().map(|pool| pool.name.as_str()).collect();
        let seen = [
            (Case::LateReport, model.days.iter().any(|day| day.late_bytes > 0)),
            (Case::DeletedPool, used.iter().any(|pool| pool.deleted)),
            (Case::RecreatedPool, names.len() < used.len()),
            (Case::ServedFromQueue, model.days.iter().any(|day| day.served > 0)),
            (Case::Over400Days, model.days.len() > 401),
        ];
        self.cases.extend(seen.into_iter().filter(|(_, is_seen)| *is_seen).map(|(case, _)| case));
    }
}

/// Compares a history for each seed with the model, and returns how many of the histories had each case.
async fn check_histories(seeds: Range<u64>) -> BTreeMap<Case, u64> {
    let mut failures = Vec::new();
    let mut histories: BTreeMap<Case, u64> = BTreeMap::new();
    for seed in seeds {
        let run = Run::play(seed).await;
        failures.extend(run.pair.differences.iter().map(|(view, how)| format!("seed {seed}, {view}: {how}")));
        run.cases.into_iter().for_each(|case| *histories.entry(case).or_default() += 1);
    }
    assert!(failures.is_empty(), "{failures:#?}");
    histories
}

#[tokio::test]
async fn statements_and_renewals_agree_with_the_model() {
    let seeds = seeds(1..21);
    let histories = check_histories(seeds.clone()).await;
    println!("the histories of the seeds {seeds:?} agree with the model. Histories with each case: {histories:#?}");

    // The default seeds are known to reach every case. Others may miss one by chance.
    let has_default_seeds = seeds.contains(&1) && seeds.contains(&20);
    assert!(!has_default_seeds || histories.len() == CASE_COUNT, "a case never occurred");
}

/// The test above needs all of its seeds to reach every case, so the short set runs this one instead.
#[tokio::test]
async fn a_few_more_statements_agree_with_the_model() {
    check_histories(21..23).await;
}
