//! A minimal model of the manual's rules for licenses, days, pools, reports and seats. It shares no code with the
//! product. Times are Unix milliseconds, and there is only one seat type.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

pub(crate) const HOUR: u64 = 3_600_000;
pub(crate) const DAY: u64 = 24 * HOUR;

pub(crate) fn timestamp(ms: u64) -> Timestamp {
    Timestamp::from_millisecond(ms as i64).expect("a time")
}

/// A time as the product writes it.
pub(crate) fn written(ms: u64) -> String {
    format!("{:.3}", timestamp(ms))
}

#[derive(Debug, Clone, Default)]
pub(crate) struct License {
    /// Empty for a license of seats.
    pub stack: &'static str,
    /// Bytes a day, or seats.
    pub amount: u64,
    /// Most users at once.
    pub users: Option<u64>,
    pub starts: u64,
    pub expires: u64,
    pub added: u64,
    pub removed: Option<u64>,
    pub accepted: Option<Acceptance>,
}

/// Somebody's decision that a license may expire.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Acceptance {
    /// The sum that was to remain after the expiry.
    pub remaining: u64,
    pub at: u64,
    pub day: usize,
    /// True if it has recorded that the use of the last 35 days did fit into what remains.
    pub did_fit: bool,
}

/// The value that is used instead of a stack to refer to the seats.
pub(crate) const SEATS: &str = "";

impl License {
    pub(crate) fn from(&self) -> u64 {
        self.starts.max(self.added)
    }

    fn is_bridged(&self) -> bool {
        matches!((self.expires / 60_000 % 60, self.expires / 1_000 % 60), (14 | 29 | 44 | 59, 59))
    }

    /// The first moment that it does not cover.
    pub(crate) fn until(&self) -> u64 {
        if self.is_bridged() { (self.expires / 1_000 + 1) * 1_000 } else { self.expires }
    }

    pub(crate) fn covers(&self, at: u64) -> bool {
        (self.from()..self.until()).contains(&at)
    }
}

/// Licenses add up, but a bridged second never adds to a license that starts in it.
pub(crate) fn sum(licenses: &[&License], at: u64) -> u64 {
    let (mut bridged, mut starting, mut others) = (0, 0, 0);
    for license in licenses.iter().filter(|license| license.covers(at)) {
        if license.is_bridged() && license.expires / 1_000 == at / 1_000 {
            bridged += license.amount;
        } else if license.from() / 1_000 == at / 1_000 {
            starting += license.amount;
        } else {
            others += license.amount;
        }
    }
    others + bridged.max(starting)
}

#[derive(Debug, Clone)]
pub(crate) struct Pool {
    pub name: String,
    pub stack: &'static str,
    /// Its size and its slave or pattern; `None` for the automatic pool, which has the rest of both.
    pub own: Option<(u64, &'static str)>,
    pub deleted: bool,
    pub created: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Day {
    pub date: Date,
    pub starts: u64,
    pub ends: u64,
    /// True if the cluster ran at any time during the day.
    pub ran: bool,
    /// Slave, pool and bytes of each report.
    pub reports: Vec<(&'static str, Option<usize>, u64)>,
    pub late_bytes: u64,
    /// The bytes that have arrived for each slave and pool after the day was final.
    pub late_usage: BTreeMap<(&'static str, Option<usize>), u64>,
    /// By slave, and the pool that it was counted in.
    pub corrections: BTreeMap<(&'static str, Option<usize>), Correction>,
    /// The quotas of pools that can no longer change.
    shares: BTreeMap<usize, u64>,
    /// The quotas of a later day that stand in for those of stacks without a license on this one.
    stand_ins: BTreeMap<&'static str, u64>,
    /// The pool of each slave by its last report.
    pub places: BTreeMap<&'static str, Option<usize>>,
    pub peak: u64,
    pub peak_workers: u64,
    pub granted: u64,
    pub served: u64,
    pub denials: u64,
    /// The total waiting time of those who were served.
    pub waited: u64,
}

impl Day {
    pub(crate) fn used(&self, fits: impl Fn(&'static str, Option<usize>) -> bool) -> u64 {
        self.reports.iter().filter(|(slave, pool, _)| fits(slave, *pool)).map(|(.., bytes)| bytes).sum()
    }

    /// The reports and the late usage.
    pub(crate) fn arrived(&self, fits: impl Fn(&'static str, Option<usize>) -> bool) -> u64 {
        let late = self.late_usage.iter().filter(|((slave, pool), _)| fits(slave, *pool));
        self.used(&fits) + late.map(|(_, bytes)| bytes).sum::<u64>()
    }

    /// The usage that is compared with a quota: with the figures that were set, but without estimates and late usage.
    pub(crate) fn amended(&self, fits: impl Fn(&'static str, Option<usize>) -> bool) -> u64 {
        let figures =
            self.corrections.iter().filter(|((slave, pool), _)| fits(slave, *pool)).filter_map(|(_, it)| it.set);
        let change = |Figure { bytes, arrived, late, .. }| match arrived {
            0 => 0,
            _ if bytes >= arrived => (bytes - arrived) as i64,
            _ => -((arrived - late).saturating_sub(bytes) as i64),
        };
        self.used(&fits).checked_add_signed(figures.map(change).sum()).expect("not below zero")
    }

    /// What a figure adds to the bill. An estimated day is billed the greater of its figure and what arrives.
    pub(crate) fn change(&self, slave: &str, figure: Option<Figure>) -> i64 {
        match figure {
            None => 0,
            Some(Figure { bytes, is_estimate: true, .. }) => {
                bytes.saturating_sub(self.arrived(|by, _| by == slave)) as i64
            }
            Some(Figure { bytes, arrived, .. }) => bytes as i64 - arrived as i64,
        }
    }

    /// The billed usage, in the pools that it was moved to.
    pub(crate) fn corrected(&self, fits: impl Fn(&'static str, Option<usize>) -> bool) -> u64 {
        let changes = self.corrections.iter().map(|((slave, from), it)| {
            let own = i64::from(fits(slave, *from));
            let moved = it.moved.map_or(0, |(to, bytes)| bytes * (i64::from(fits(slave, Some(to))) - own));
            own * self.change(slave, it.set) + moved
        });
        self.arrived(&fits).checked_add_signed(changes.sum()).expect("not below zero")
    }

    /// The billed usage of some pools.
    pub(crate) fn billed(&self, fits: impl Fn(Option<usize>) -> bool) -> u64 {
        self.corrected(|_, pool| fits(pool))
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Correction {
    pub set: Option<Figure>,
    /// A pool, and the bytes that were moved to it.
    pub moved: Option<(usize, i64)>,
}

/// A figure that was set, with the bytes that had arrived by then, and the part of those that was late usage.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Figure {
    pub bytes: u64,
    pub arrived: u64,
    pub late: u64,
    /// True if the day had no usage, or had ended with less.
    pub is_estimate: bool,
}

/// A seat, or a place in the queue.
#[derive(Debug)]
pub(crate) struct Session {
    pub id: u64,
    pub user: &'static str,
    asked: u64,
    pub ends: u64,
    pub waits: bool,
    pub borrowed: bool,
    /// True if the session has had a full lease after an outage, and no request since.
    is_silent: bool,
}

/// The time for which a session held its seat, or will hold it unless something changes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Holding {
    pub user: &'static str,
    pub from: u64,
    pub until: u64,
}

/// Days, licenses and pools are known by their index.
pub(crate) struct Model {
    pub now: u64,
    /// The zone of the days that have not begun.
    pub zone: TimeZone,
    /// How long a seat or a place in the queue lasts.
    pub lease: u64,
    pub days: Vec<Day>,
    pub licenses: Vec<License>,
    pub pools: Vec<Pool>,
    pub sessions: Vec<Session>,
    /// Every session that ever held a seat, by id.
    pub holdings: BTreeMap<u64, Holding>,
    last_session: u64,
    /// How many seats may be borrowed.
    pub most_borrowed: usize,
    /// When the last proof of each session ends.
    proofs: BTreeMap<u64, u64>,
    /// The pool that each slave was in when it last reported.
    last_pools: BTreeMap<&'static str, Option<usize>>,
    pub is_down: bool,
    /// Whether a client can join the queue while no installed license is valid. Older rules refuse it.
    pub awaits_renewals: bool,
    /// Whether late reports move their slave, and expired licenses are remembered after their removal.
    pub has_rules_15: bool,
    /// Whether a late report for a day on which its stack had no license counts against today's quota.
    pub covers_early_days: bool,
    /// True if a new stack takes no slaves from a licensed one.
    pub spares_slaves: bool,
    /// The automatic pools that have no slaves for that reason.
    pub empty_pools: Vec<usize>,
    /// The users who take one worker instead of two.
    pub light_users: &'static [&'static str],
}

impl Model {
    /// A new cluster in UTC.
    pub(crate) fn new(now: u64) -> Model {
        let (date, starts) = (TimeZone::UTC.to_datetime(timestamp(now)).date(), now - now % DAY);
        let days = vec![Day { date, starts, ends: starts + DAY, ran: true, ..Day::default() }];
        let (licenses, pools, sessions) = Default::default();
        let (zone, lease, proofs) = (TimeZone::UTC, HOUR / 4, BTreeMap::new());
        Model {
            now,
            zone,
            lease,
            days,
            licenses,
            pools,
            sessions,
            holdings: BTreeMap::new(),
            last_session: 0,
            most_borrowed: 0,
            proofs,
            is_down: false,
            awaits_renewals: true,
            has_rules_15: true,
            covers_early_days: true,
            last_pools: BTreeMap::new(),
            spares_slaves: true,
            empty_pools: Vec::new(),
            light_users: &[],
        }
    }

    pub(crate) fn today(&self) -> usize {
        self.days.len() - 1
    }

    fn open(&mut self) -> &mut Day {
        self.days.last_mut().expect("a day")
    }

    /// When the day so many days after the open one begins.
    pub(crate) fn midnight(&self, days: u64) -> u64 {
        let date = self.days[self.today()].date + SignedDuration::from_hours(24 * days as i64);
        self.zone.to_timestamp(date.at(0, 0, 0, 0)).expect("a time").as_millisecond() as u64
    }

    pub(crate) fn installed(&self, stack: &str) -> Vec<&License> {
        self.licenses.iter().filter(|license| license.stack == stack && license.removed.is_none()).collect()
    }

    /// The quota that a day's usage is compared with, or its seats.
    pub(crate) fn quota(&self, day: usize, stack: &str) -> u64 {
        self.days[day].stand_ins.get(stack).copied().unwrap_or_else(|| self.licensed(day, stack))
    }

    /// Returns true if a license of the stack was installed at the end of a day, even an invalid one, or expired on it.
    fn had_license(&self, day: usize, stack: &str) -> bool {
        let Day { starts, ends, .. } = self.days[day];
        let stayed = |it: &License| it.removed.is_none_or(|at| at >= ends || (at >= it.expires && it.until() > starts));
        self.licenses.iter().any(|it| it.stack == stack && it.added < ends && stayed(it))
    }

    /// What the licenses granted on a day: the largest sum at its last instant so far, or just before an expiry in it.
    pub(crate) fn licensed(&self, day: usize, stack: &str) -> u64 {
        let Day { starts, ends, .. } = self.days[day];
        let counts = |license: &&License| license.removed.is_none_or(|at| at >= license.expires || at >= ends);
        let licenses: Vec<&License> = self.licenses.iter().filter(counts).filter(|it| it.stack == stack).collect();
        let last = self.now.min(ends - 1);
        let expiries = licenses.iter().map(|license| license.until() - 1).filter(|at| (starts..=last).contains(at));
        expiries.chain([last]).map(|at| sum(&licenses, at)).max().unwrap_or(0)
    }

    /// The sums before and after a license's expiry, if that is a drop. It is none if licenses have given as much again,
    /// or as much as had been bought for the time just over a day earlier.
    pub(crate) fn drop_of(&self, license: &License) -> Option<(u64, u64)> {
        let (all, until) = (self.installed(license.stack), license.until());
        let ran_out = |it: &License| self.has_rules_15 && it.until() <= until && it.removed >= Some(it.until());
        let bought =
            self.licenses.iter().filter(|it| it.stack == license.stack && (it.removed.is_none() || ran_out(it)));
        let bought: Vec<License> = bought.map(|it| License { added: 0, ..it.clone() }).collect();
        let earlier = sum(&Vec::from_iter(&bought), (until - DAY - 1).max(license.starts));

        let later = all.iter().map(|it| it.from()).chain([self.now]).filter(|at| (until..=self.now).contains(at));
        let before = sum(&all, until - 1);
        later.chain([until]).all(|at| sum(&all, at) < before.min(earlier)).then(|| (before, sum(&all, until)))
    }

    /// Like [`Model::drop_of`], unless the drop was accepted, or is over 30 days past, and something was licensed then
    /// or is now.
    pub(crate) fn warned_drop_of(&self, license: &License) -> Option<(u64, u64)> {
        let is_accepted = self.acceptance_of(license).is_some() && !self.is_outgrown(license);
        let old_from = license.expires + 30 * DAY;
        let is_old =
            old_from < self.now && [old_from, self.now].iter().any(|at| sum(&self.installed(license.stack), *at) > 0);
        self.drop_of(license).filter(|_| !is_accepted && !is_old)
    }

    pub(crate) fn accept(&mut self, index: usize, is_recorded: bool) {
        let license = &self.licenses[index];
        let remaining =
            if license.until() > self.now { sum(&self.installed(license.stack), license.until()) } else { 0 };
        let peak = self.peak(license.stack, self.today().saturating_sub(35), self.today());
        let did_fit = is_recorded && self.drop_of(license).is_none_or(|(_, after)| peak <= after);
        self.licenses[index].accepted = Some(Acceptance { remaining, at: self.now, day: self.today(), did_fit });
    }

    /// A license's acceptance, unless less would remain than was accepted.
    pub(crate) fn acceptance_of(&self, license: &License) -> Option<Acceptance> {
        let until = license.until();
        let was_there = |it: &&License| it.stack == license.stack && it.removed.is_none_or(|at| at >= until);
        let remaining = sum(&Vec::from_iter(self.licenses.iter().filter(was_there)), until);
        license.accepted.filter(|accepted| remaining >= accepted.remaining)
    }

    /// The highest use of a stack from one day through another.
    pub(crate) fn peak(&self, stack: &str, first: usize, last: usize) -> u64 {
        (first..=last).map(|day| self.stack_used(day, stack)).max().unwrap_or(0)
    }

    /// True in an accepted license's last 30 days if the use of the last 35 days since then would not fit, unless it was
    /// accepted during those days, and did not fit then either.
    pub(crate) fn is_outgrown(&self, license: &License) -> bool {
        let Some((Acceptance { at, day, did_fit, .. }, (_, after))) = license.accepted.zip(self.drop_of(license))
        else {
            return false;
        };
        let last_days = license.expires - 30 * DAY..license.until();
        let recent =
            self.peak(license.stack, (day + usize::from(!did_fit)).max(self.today().saturating_sub(35)), self.today());
        let was_shown = last_days.contains(&at) && !did_fit;
        last_days.contains(&self.now) && recent > after && !was_shown
    }

    /// Adds a license instead of others. It inherits from the accepted ones with its expiry, unless it is larger than they.
    pub(crate) fn replace(&mut self, replaced: &[usize], license: License) {
        let old = replaced.iter().map(|index| &self.licenses[*index]).filter(|old| old.expires == license.expires);
        let (amounts, acceptances): (Vec<u64>, Vec<Acceptance>) =
            old.filter_map(|old| Some((old.amount, old.accepted?))).unzip();
        let remaining = acceptances.iter().map(|accepted| accepted.remaining).max().unwrap_or(0);
        let did_fit = acceptances.iter().any(|accepted| accepted.did_fit);
        let earliest = acceptances.into_iter().min_by_key(|accepted| accepted.at);
        let accepted = earliest.filter(|_| license.amount <= amounts.iter().sum());

        self.add(License {
            accepted: accepted.map(|accepted| Acceptance { remaining, did_fit, ..accepted }),
            ..license
        });
        replaced.iter().for_each(|index| self.remove(*index));
    }

    pub(crate) fn existing(&self) -> impl Iterator<Item = (usize, &Pool)> {
        self.pools.iter().enumerate().filter(|(_, pool)| !pool.deleted)
    }

    /// The day on which the oldest of a stack's licenses and pools was added.
    pub(crate) fn creation_day(&self, stack: &str) -> Option<usize> {
        let pools = self.existing().filter(|(_, pool)| pool.stack == stack).map(|(_, pool)| pool.created);
        Some(self.day_of(self.installed(stack).iter().map(|license| license.added).chain(pools).min()?))
    }

    /// The day of a past time. Before the days that still accept late reports, it is counted back in days of 24 hours.
    fn day_of(&self, at: u64) -> usize {
        let oldest = self.today().saturating_sub(3);
        let recent = (oldest..=self.today()).rfind(|day| self.days[*day].starts <= at);
        recent.unwrap_or_else(|| oldest.saturating_sub((self.days[oldest].starts - at).div_ceil(DAY) as usize))
    }

    /// A pool's quota on a day.
    pub(crate) fn share(&self, day: usize, pool: usize) -> u64 {
        if let Some(share) = self.days[day].shares.get(&pool) {
            return *share;
        }
        let Pool { stack, own, .. } = self.pools[pool];
        let sizes = self.existing().filter(|(_, other)| other.stack == stack).filter_map(|(_, other)| other.own);
        let quota = self.quota(day, stack);
        own.map_or(quota.saturating_sub(sizes.map(|(size, _)| size).sum()), |(size, _)| size.min(quota))
    }

    fn fix_share(&mut self, day: usize, pool: usize) {
        let share = self.share(day, pool);
        self.days[day].shares.insert(pool, share);
    }

    pub(crate) fn pool_used(&self, day: usize, pool: usize) -> u64 {
        self.days[day].used(|_, counted| counted == Some(pool))
    }

    pub(crate) fn stack_used(&self, day: usize, stack: &str) -> u64 {
        self.days[day].used(|_, pool| pool.is_some_and(|pool| self.pools[pool].stack == stack))
    }

    /// Today's overage follows the reports until midnight, whatever has been corrected.
    pub(crate) fn is_over(&self, day: usize, pool: usize) -> bool {
        let used = self.pool_used(day, pool);
        used > 0 && used > self.share(day, pool) && (day == self.today() || self.deserves_warning(day, pool))
    }

    pub(crate) fn deserves_warning(&self, day: usize, pool: usize) -> bool {
        let used = self.pool_used(day, pool).min(self.days[day].amended(|_, counted| counted == Some(pool)));
        used > 0 && used > self.share(day, pool)
    }

    /// Returns the days, among the last 30 closed ones, on which that day's pool was over its quota.
    pub(crate) fn warnings(&self, pool_on: impl Fn(&Day) -> Option<usize>) -> Vec<Date> {
        let window = self.today().saturating_sub(30)..self.today();
        let over = window.filter(|day| pool_on(&self.days[*day]).is_some_and(|pool| self.is_over(*day, pool)));
        over.map(|day| self.days[day].date).collect()
    }

    /// The pool that names a slave, else the one with the longest matching pattern, else an automatic one; of several,
    /// that of the first stack.
    pub(crate) fn pool_of(&self, slave: &str) -> Option<usize> {
        let closeness = |member: &str| match member.strip_suffix('*') {
            Some(prefix) => slave.starts_with(prefix).then_some(prefix.len()),
            None => (member == slave).then_some(usize::MAX),
        };
        let fitting =
            self.existing().filter(|(index, _)| !self.empty_pools.contains(index)).filter_map(|(index, pool)| {
                Some((Reverse(closeness(pool.own.map_or("*", |(_, member)| member))?), pool.stack, index))
            });
        fitting.min().map(|(.., index)| index)
    }

    pub(crate) fn add(&mut self, license: License) {
        let stack = license.stack;
        if stack != SEATS && self.existing().all(|(_, pool)| pool.stack != stack) {
            let current = self.pool_of("").map(|pool| self.pools[pool].stack);
            let is_spared = self.spares_slaves
                && current.is_some_and(|other| stack < other && sum(&self.installed(other), self.now) > 0);
            self.empty_pools.extend(is_spared.then_some(self.pools.len()));
            self.pools.push(Pool {
                name: format!("auto_generated_pool_{stack}"),
                stack,
                own: None,
                deleted: false,
                created: self.now,
            });
            if !is_spared {
                self.move_known_slaves("*");
            }
        }
        self.licenses.push(License { added: self.now, ..license });
        self.serve();
    }

    /// Places the known slaves that match a new member of a pool, without waiting for their next report.
    pub(crate) fn move_known_slaves(&mut self, member: &str) {
        let matches =
            |slave: &&str| member.strip_suffix('*').map_or(*slave == member, |prefix| slave.starts_with(prefix));
        let slaves: Vec<&'static str> = self.open().places.keys().copied().filter(matches).collect();
        for slave in slaves {
            let pool = self.pool_of(slave);
            self.open().places.insert(slave, pool);
        }
    }

    pub(crate) fn remove(&mut self, license: usize) {
        self.licenses[license].removed = Some(self.now);
        let stack = self.licenses[license].stack;
        let automatic = self.existing().find(|(_, pool)| pool.stack == stack && pool.own.is_none());
        if let Some((pool, _)) = automatic.filter(|_| self.installed(stack).is_empty()) {
            self.delete(pool);
        }
    }

    pub(crate) fn delete(&mut self, pool: usize) {
        if self.pool_used(self.today(), pool) > 0 {
            self.fix_share(self.today(), pool);
        }
        self.pools[pool].deleted = true;
    }

    /// Places a slave that has reported an earlier day in its current pool.
    pub(crate) fn place_today(&mut self, slave: &'static str) {
        let current = self.pool_of(slave);
        self.open().places.insert(slave, current);
        self.last_pools.insert(slave, current);
    }

    /// Counts a report on the day of its time, unless that is more than three days back.
    pub(crate) fn report(&mut self, slave: &'static str, time: u64, bytes: u64) {
        let today = self.today();
        let Some(day) = (today.saturating_sub(3)..=today).rfind(|day| self.days[*day].starts <= time) else { return };
        let was_there = |pool: usize| !self.pools[pool].deleted || self.days[day].shares.contains_key(&pool);
        let then = self.days[day].places.get(slave).filter(|pool| day < today && pool.is_none_or(was_there));
        let pool = then.copied().unwrap_or_else(|| self.pool_of(slave));
        let has_used_pool = self.days[day].reports.iter().any(|report| (report.0, report.1) == (slave, pool));
        if day == today && has_used_pool && self.last_pools.get(slave) == Some(&pool) {
            // Only the day's first report in a pool places the slave, and one that returns to it.
        } else if day == today || !self.days[today].places.contains_key(slave) {
            self.days[day..].iter_mut().for_each(|day| day.places.extend([(slave, pool)]));
            self.last_pools.insert(slave, pool);
        } else if self.has_rules_15 {
            self.place_today(slave);
        }
        self.days[day].reports.push((slave, pool, bytes));
        if day < today {
            self.days[day].late_bytes += bytes;
            let Some(pool) = pool else { return };
            let stack = self.pools[pool].stack;
            if self.covers_early_days && !self.had_license(day, stack) {
                let (quota, share) = (self.quota(today, stack), self.share(today, pool));
                // A stack that already had usage on that day keeps the quota that it was recorded with.
                if self.stack_used(day, stack) == bytes {
                    self.days[day].stand_ins.entry(stack).or_insert(quota);
                }
                self.days[day].shares.entry(pool).or_insert(share);
            }
            self.fix_share(day, pool);
        }
    }

    pub(crate) fn seats(&self) -> u64 {
        sum(&self.installed(SEATS), self.now)
    }

    pub(crate) fn held(&self) -> u64 {
        self.sessions.iter().filter(|session| !session.waits).count() as u64
    }

    pub(crate) fn take(&mut self, user: &'static str, may_wait: bool) {
        let valid = self.installed(SEATS).into_iter().filter(|license| license.covers(self.now));
        let users: BTreeMap<_, _> = self.sessions.iter().map(|session| (session.user, ())).collect();
        let is_too_many =
            !users.contains_key(user) && valid.filter_map(|it| it.users).any(|most| users.len() as u64 >= most);
        let waits = self.held() >= self.seats();
        let is_hopeless = self.seats() == 0 && (!self.awaits_renewals || self.installed(SEATS).is_empty());
        if is_hopeless || is_too_many || (waits && !may_wait) {
            self.open().denials += 1;
            return;
        }
        self.last_session += 1;
        self.sessions.push(Session {
            id: self.last_session,
            user,
            asked: self.now,
            ends: self.now + self.lease,
            waits,
            borrowed: false,
            is_silent: false,
        });
        self.open().granted += u64::from(!waits);
        self.serve();
    }

    pub(crate) fn beat(&mut self, session: usize) {
        if !self.sessions[session].borrowed {
            (self.sessions[session].ends, self.sessions[session].is_silent) = (self.now + self.lease, false);
        }
    }

    /// A borrowed seat survives an expiry only while the licenses have a seat that nobody else has borrowed.
    pub(crate) fn borrow(&mut self, session: usize, ms: u64) {
        let is_borrowed = |id: &u64| self.sessions.iter().any(|it| it.id == *id && it.borrowed);
        let borrowed = self.proofs.iter().filter(|(id, until)| **until > self.now || is_borrowed(id)).count();
        let is_too_many = !self.sessions[session].borrowed && borrowed >= self.most_borrowed;
        if self.sessions[session].waits || self.seats() == 0 || is_too_many {
            return;
        }
        let licenses = self.installed(SEATS);
        let others = self.sessions.iter().filter(|it| it.borrowed && it.id != self.sessions[session].id);
        let is_full = |at: u64| sum(&licenses, at) <= others.clone().filter(|it| it.ends > at).count() as u64;
        let gaps = licenses.iter().map(|it| it.until()).filter(|at| *at > self.now && is_full(*at));
        self.sessions[session].ends = gaps.fold(self.now + ms, u64::min);
        self.sessions[session].borrowed = true;
        let proof = self.proofs.entry(self.sessions[session].id).or_default();
        *proof = self.sessions[session].ends.max(*proof);
    }

    pub(crate) fn give_back(&mut self, session: usize) {
        self.holdings.entry(self.sessions[session].id).and_modify(|holding| holding.until = self.now);
        self.open().denials += u64::from(self.sessions.remove(session).waits);
        self.serve();
    }

    /// Gives free seats to those who wait, in order.
    fn serve(&mut self) {
        while let Some(first) = self.sessions.iter().position(|it| it.waits).filter(|_| self.held() < self.seats()) {
            (self.sessions[first].waits, self.sessions[first].ends) = (false, self.now + self.lease);
            self.sessions[first].is_silent = false;
            self.open().served += 1;
            self.open().waited += self.now - self.sessions[first].asked;
        }
        self.open().peak = self.held().max(self.open().peak);
        self.open().peak_workers = self.held_workers().max(self.open().peak_workers);
        self.update_holdings();
    }

    pub(crate) fn workers_of(&self, user: &str) -> u64 {
        if self.light_users.contains(&user) { 1 } else { 2 }
    }

    fn held_workers(&self) -> u64 {
        self.sessions.iter().filter(|session| !session.waits).map(|session| self.workers_of(session.user)).sum()
    }

    fn update_holdings(&mut self) {
        for &Session { id, user, ends, .. } in self.sessions.iter().filter(|session| !session.waits) {
            self.holdings.entry(id).or_insert(Holding { user, from: self.now, until: ends }).until = ends;
        }
    }

    /// Lets time pass while the cluster is down. Days and borrows end all the same. Others get a full lease afterwards,
    /// but only once while they are silent.
    pub(crate) fn sleep_until(&mut self, to: u64) {
        let is_new = !std::mem::replace(&mut self.is_down, true);
        for session in self.sessions.iter_mut().filter(|session| !session.borrowed) {
            let is_first = is_new && !std::mem::replace(&mut session.is_silent, true);
            session.ends = if is_first { to + self.lease } else { session.ends + (to - self.now) };
        }
        self.pass_until(to);
    }

    fn pass_until(&mut self, to: u64) {
        self.update_holdings();
        loop {
            let now = to.min(self.open().ends);
            self.now = now;
            let ended = self.sessions.extract_if(.., |session| session.ends <= now);
            self.open().denials += ended.filter(|session| session.waits).count() as u64;
            if now < self.open().ends {
                return;
            }
            for pool in self.existing().map(|(pool, _)| pool).collect::<Vec<_>>() {
                self.fix_share(self.today(), pool);
            }
            let (date, places) = (self.open().date.tomorrow().expect("a date"), self.open().places.clone());
            let ends = self.midnight(2).max(now);
            self.days.push(Day {
                date,
                starts: now,
                ends,
                places,
                peak: self.held(),
                peak_workers: self.held_workers(),
                ..Day::default()
            });
        }
    }

    /// The cluster runs again.
    pub(crate) fn wake(&mut self) {
        self.is_down = false;
        self.open().ran = true;
        self.serve();
    }

    /// Lets time pass while the cluster runs.
    pub(crate) fn run_until(&mut self, to: u64) {
        while self.now < to {
            let starts = self.licenses.iter().map(|license| license.starts);
            let ends = self.sessions.iter().map(|session| session.ends).chain([self.days[self.today()].ends]);
            self.pass_until(starts.chain(ends).filter(|at| *at > self.now).fold(to, u64::min));
            self.wake();
        }
    }
}
