//! Examples of each promise that the manual makes about a shared queue.

use std::assert_matches;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::{Map, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::history::SeatDay;
use quartermaster_core::domain::seat::queue::{self, Limiter, MAX_PASSES, WaitReason};
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_10};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::accounting::verdict::has_unmet_demand;
use quartermaster_testkit::world::{START, seats, system};

use super::{SIM, Site, principal};
use crate::seat_outages::is_done;

fn limit_of(owner: &str) -> WaitReason {
    WaitReason::Limit(Limiter::Principal(principal(owner)))
}

fn deny(owner: &str) -> ChangeSeatRules {
    ChangeSeatRules { deny: Some(Set::unit(principal(owner))), ..ChangeSeatRules::default() }
}

fn today(site: &Site) -> SeatDay {
    site.seats().days[&(site.world.ledger.state.calendar.today, SIM)]
}

#[test]
fn two_users_end_up_with_two_of_four_seats_each() {
    let mut site = Site::licensed(4);
    let anns = site.submit_many("ann", 500);
    let bobs = site.submit_many("bob", 3);
    assert_eq!(site.position(bobs[0]), 497);
    assert_eq!(queue::blocking_backlog(site.seats(), &SIM).map(|backlog| backlog.jobs), Some(496));

    site.set_order(Order::Fair);
    assert_eq!([bobs[0], anns[4], bobs[1], anns[499]].map(|id| site.position(id)), [1, 2, 3, 499]);
    assert_eq!(queue::blocking_backlog(site.seats(), &SIM), None);
    assert_eq!(site.holders(), ["ann"; 4], "no running job is stopped");

    site.end(anns[0]);
    site.end(anns[1]);
    assert_eq!(site.holders(), ["ann", "ann", "bob", "bob"]);
    site.end(anns[2]);
    site.end(bobs[0]);
    assert_eq!(site.running(), [anns[3], anns[4], bobs[1], bobs[2]]);
    site.check_restart();
}

#[test]
fn users_take_turns_on_a_single_seat() {
    let mut site = Site::licensed(1);
    site.set_order(Order::Fair);
    for user in ["ann", "bob", "cid"] {
        site.submit_many(user, 3);
    }

    let mut served = Vec::new();
    while let [id] = site.running()[..] {
        served.push(site.holders()[0].to_owned());
        site.end(id);
    }
    assert_eq!(served, ["ann", "bob", "cid"].repeat(3));
}

#[test]
fn a_chosen_request_stays_first_until_it_fits() {
    let mut site = Site::bound(4);
    site.set_order(Order::Fair);
    let anns = site.submit_many("ann", 4);
    let large = site.submit("ann", 3);
    site.read(4);

    site.end(anns[0]);
    let small = site.submit("bob", 1);
    assert_eq!([site.reason(large), site.reason(small)], [WaitReason::InUse, WaitReason::OthersAhead]);
    site.check_restart();

    site.end(anns[1]);
    site.end(anns[2]);
    assert_eq!(site.running(), [anns[3], large]);
}

#[test]
fn a_user_with_a_long_job_is_passed_only_so_often() {
    let mut site = Site::licensed(2);
    site.set_order(Order::Fair);
    site.submit("ann", 1);
    site.submit("bob", 1);
    let second = site.submit("ann", 1);
    site.submit_many("bob", 2 * MAX_PASSES as usize);

    let mut passes = 0;
    loop {
        site.end(site.running()[1]);
        if site.running().contains(&second) {
            break;
        }
        passes += 1;
    }
    assert_eq!(passes, MAX_PASSES);
}

#[test]
fn a_job_at_its_limit_is_passed_and_is_no_evidence_of_a_shortage() {
    let mut site = Site::licensed(4);
    site.limit("user:ann", 2);
    let anns = site.submit_many("ann", 300);
    site.submit("bob", 1);
    assert_eq!(site.holders(), ["ann", "ann", "bob"]);
    assert_eq!(site.reason(anns[2]), limit_of("user:ann"));

    let refused = site.check_out("ann", 1, "10.0.0.1", false);
    assert_matches!(refused, Outcome::Refused(Refusal::TokenLimit { limit: 2, held: 2, asked: 1, .. }));
    site.world.now += 30_000;
    site.end(anns[0]);
    site.end(anns[299]);
    let day = today(&site);
    assert!(!has_unmet_demand(&day), "{day:?}");
    assert_eq!((day.served, day.waited_ms, day.by_rule), (1, 0, 2));

    // The jobs at the limit do not push a colleague to the back, where a client polls slowly.
    let bobs = site.submit_many("bob", 2);
    assert_eq!((site.position(bobs[1]), site.reason(bobs[1])), (1, WaitReason::InUse));
    assert!(has_unmet_demand(&today(&site)));
}

#[test]
fn a_groups_limit_counts_the_tokens_of_its_current_members() {
    let mut site = Site::bound(10);
    site.put_group("lab", &["ann", "bob"]);
    site.limit("group:lab", 4);
    site.submit("ann", 3);
    let bobs = site.submit("bob", 2);
    assert_eq!(site.reason(bobs), limit_of("group:lab"));

    let too_large = site.check_out("bob", 5, "10.0.0.1", true);
    assert_matches!(too_large, Outcome::Refused(Refusal::TokenLimit { limit: 4, asked: 5, .. }));

    // One token is left, but a stream of small jobs would keep the larger one out forever.
    let anns = site.submit("ann", 1);
    assert_eq!(site.reason(anns), limit_of("group:lab"));
    site.submit("cid", 1);
    assert_eq!(site.holders(), ["ann", "cid"]);

    site.put_group("lab", &["bob"]);
    assert_eq!(site.holders(), ["ann", "ann", "bob", "cid"]);
    site.check_restart();
}

#[test]
fn a_member_of_two_busy_groups_does_not_starve() {
    let mut site = Site::licensed(10);
    site.put_group("lab", &["ann", "bob"]);
    site.put_group("shop", &["ann", "cid"]);
    site.limit("group:lab", 1);
    site.limit("group:shop", 1);
    let [bobs, cids] = ["bob", "cid"].map(|user| site.submit(user, 1));
    site.submit("ann", 1);
    site.submit("bob", 1);
    site.submit("cid", 1);

    site.end(bobs);
    site.end(cids);
    assert_eq!(site.holders(), ["ann"]);
}

#[test]
fn a_job_that_a_lowered_limit_excludes_keeps_its_place() {
    let mut site = Site::bound(4);
    let running = site.submit("bob", 4);
    let large = site.submit("ann", 3);
    let small = site.submit("ann", 1);
    site.limit("user:ann", 2);
    site.read(4);

    site.end(running);
    assert_eq!((site.running(), site.reason(large)), (vec![small], limit_of("user:ann")));
    site.limit("user:ann", 0);
    assert_eq!(site.running(), [large, small]);
}

#[test]
fn only_a_new_entry_in_the_deny_list_ends_waiting_jobs() {
    let mut site = Site::licensed(1);
    site.change(deny("group:banned"));
    let running = site.submit("ann", 1);
    let [anns, bobs, cids, dees] = ["ann", "bob", "cid", "dee"].map(|user| site.submit(user, 1));

    let allowed = ["user:ann", "user:cid", "user:dee"].map(principal).into_iter().collect();
    site.change(ChangeSeatRules { allow: Some(Some(allowed)), ..ChangeSeatRules::default() });
    site.put_group("banned", &["cid"]);
    let denied = ["group:banned", "user:ann"].map(principal).into_iter().collect();
    site.change(ChangeSeatRules { deny: Some(denied), ..ChangeSeatRules::default() });
    assert_eq!((site.seats().holder_of(anns), site.running()), (None, vec![running]));
    assert_eq!([site.reason(bobs), site.reason(cids)], [WaitReason::NotAllowed, WaitReason::NotAllowed]);

    site.end(running);
    assert_eq!(site.running(), [dees]);
    assert_eq!(today(&site).true_denials(), 0);
}

#[test]
fn a_long_backlog_is_cancelled_over_several_log_entries() {
    let mut site = Site::licensed(1);
    let anns = site.submit_many("ann", 700);
    let bobs = site.submit("bob", 1);

    let cancel = || Command::Seat(SeatCommand::CancelWaiting { seat_type: None, user: "ann".into() });
    let outcome = site.world.run(site.world.user("bob"), cancel());
    assert_matches!(outcome, Outcome::Refused(Refusal::NotAllowed { .. }));
    assert!(is_done(&site.world.run(site.world.user("ann"), cancel())));
    assert_eq!((site.running(), site.seats().tally("sim").waiting), (vec![anns[0]], 200));

    // A job that is submitted meanwhile stays.
    let later = site.submit("ann", 1);
    assert_eq!(site.seats().queue_entries.keys().collect::<Vec<_>>(), [&bobs, &later]);
    site.check_restart();
}

#[test]
fn the_upgrade_applies_the_current_rules_to_jobs_that_already_wait() {
    let mut site = Site::new(RULES_10);
    site.license("first", 1);
    let running = site.submit("ann", 1);
    let [anns, bobs, cids] = ["ann", "bob", "cid"].map(|user| site.submit(user, 1));
    site.change(ChangeSeatRules { priorities: Some(Map::unit(principal("user:cid"), 1)), ..deny("user:ann") });
    assert_eq!([anns, bobs, cids].map(|id| site.position(id)), [1, 2, 3]);
    site.check_restart();

    site.world.run(system(), Command::UpgradeRules { rules: NEWEST_RULES });
    assert_eq!([cids, bobs].map(|id| site.position(id)), [1, 2]);
    assert_eq!(site.reason(anns), WaitReason::NotAllowed);
    site.check_restart();
    site.end(running);
    assert_eq!(site.running(), [cids]);
}

#[test]
fn a_user_who_joins_a_group_can_use_its_reservation_at_once() {
    let mut site = Site::licensed(2);
    site.put_group("lab", &[]);
    site.reserve("group:lab", 1);
    let anns = site.submit_many("ann", 2);
    let bobs = site.submit("bob", 1);
    assert_eq!([site.reason(anns[1]), site.reason(bobs)], [WaitReason::Reservation, WaitReason::OthersAhead]);

    site.put_group("lab", &["bob"]);
    assert_eq!(site.running(), [anns[0], bobs]);
}

#[test]
fn a_job_without_a_wait_may_try_the_withheld_seats_that_are_left_over() {
    let mut site = Site::bound(4);
    let short = site.submit("ann", 1);
    site.end(short);
    let waiting = site.submit("ann", 3);
    assert_eq!(site.reason(waiting), WaitReason::NextReading);

    assert!(is_done(&site.check_out("bob", 1, "10.0.0.1", false)));
    assert_matches!(site.check_out("cid", 1, "10.0.0.1", false), Outcome::Refused(Refusal::NoSeatLeft { .. }));
}

#[test]
fn a_job_can_wait_for_the_renewal_of_a_license() {
    for (rules, can_wait) in [(RULES_10, false), (NEWEST_RULES, true)] {
        let mut site = Site::new(rules);
        let mut license = seats("old", "sim", 1, 0);
        license.expires = Moment(START + 1_000);
        site.administer(Command::InstallLicense { license: Box::new(license), replaced: None });
        site.world.now += 10_000;

        let refused = site.check_out("ann", 1, "10.0.0.1", false);
        assert_matches!(refused, Outcome::Refused(Refusal::SeatTypeExpired { .. }));
        assert_eq!(is_done(&site.check_out("ann", 1, "10.0.0.1", true)), can_wait);
        if can_wait {
            assert_eq!(site.reason(1), WaitReason::NoLicense);
            site.license("new", 1);
            assert_eq!(site.running(), [1]);
        }
    }
}
