//! Short histories with figures derived from the manual. They check both the model and the product.

use std::collections::BTreeMap;

use quartermaster_core::domain::account::license::AccountGrant;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license;
use quartermaster_core::domain::license::{Format, Term};
use quartermaster_core::domain::name::Map;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_6};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::{issuer, signed};

use super::pair::Pair;
use super::reference::{DAY, HOUR, License, SEATS};
use super::true_up::rows;
use super::views::lines;
use crate::api::fixture::BEGIN;

/// The end of the first day, 22 November.
const MIDNIGHT: u64 = BEGIN + 14 * HOUR;
const NOON: u64 = BEGIN + 2 * HOUR;
const LATER: u64 = MIDNIGHT + 300 * DAY;

/// Uses licenses with these amounts, starts and expiries, first for bytes and then for seats.
fn licensed(rules: Rules, licenses: &[(u64, u64, u64)]) -> Pair {
    let mut pair = Pair::new(rules);
    for stack in ["enterprise", SEATS] {
        for &(amount, starts, expires) in licenses {
            pair.add(License { stack, amount, starts, expires, ..License::default() });
        }
    }
    pair
}

async fn agreed(pair: &mut Pair) -> BTreeMap<String, String> {
    let report = pair.finish().await;
    assert!(pair.differences.is_empty(), "{:#?}", pair.differences);
    report
}

/// The report after a history on which the model finds fault with rules 6, and none with the newest.
async fn mended(licenses: &[(u64, u64, u64)], history: impl AsyncFn(&mut Pair)) -> BTreeMap<String, String> {
    let [mut old, mut new] = [RULES_6, NEWEST_RULES].map(|rules| licensed(rules, licenses));
    history(&mut old).await;
    old.finish().await;
    assert!(!old.differences.is_empty());
    history(&mut new).await;
    agreed(&mut new).await
}

#[tokio::test]
async fn a_day_has_the_largest_sum_at_its_end_or_before_an_expiry() {
    let second = MIDNIGHT - 1_000;
    // The old license's expiry and the new one's start; the seats at 23:59:59.500; the quotas of two days.
    for (expires, starts, seats, quotas) in [
        (second, MIDNIGHT, 100, ["100", "70"]),
        (second, second, 100, ["100", "70"]),
        (MIDNIGHT - 1, second, 100, ["100", "70"]),
        (second, second - 1_000, 170, ["170", "70"]),
        (MIDNIGHT, MIDNIGHT, 100, ["100", "70"]),
        (MIDNIGHT + 1_000, MIDNIGHT, 100, ["100", "170"]),
        (NOON, NOON, 70, ["100", "70"]),
        (NOON, MIDNIGHT + DAY, 0, ["100", "0"]),
    ] {
        let mut pair = licensed(NEWEST_RULES, &[(100, 0, expires), (70, starts, LATER)]);
        pair.report("S1", BEGIN, 100);
        pair.pass(MIDNIGHT - 500, false, None).await;
        pair.compare().await;
        assert_eq!(pair.model.seats(), seats);
        pair.pass(NOON + DAY, false, None).await;
        let report = agreed(&mut pair).await;
        assert_eq!(rows(&report["stack-days.csv"], "quota_bytes"), quotas);
        assert_eq!(rows(&report["seat-days.csv"], "seats"), quotas);
    }
}

#[tokio::test]
async fn a_renewal_leaves_no_gap_and_the_journal_names_its_start() {
    let report = mended(&[(100, 0, MIDNIGHT - 1_000), (100, MIDNIGHT, LATER)], async |pair| {
        pair.report("S1", BEGIN, 50);
        pair.pass(MIDNIGHT - 500, false, None).await;
        pair.take("u1", false);
        pair.pass(NOON + DAY, false, None).await;
        for (kind, event) in [("start_license", "license_started"), ("expire_license", "license_expired")] {
            let journal = pair.get(&format!("journal?kind={kind}")).await;
            pair.check("journal", kind, lines(&journal["records"], "events/0/event"), vec![event.to_owned(); 2]);
        }
    })
    .await;
    assert_eq!(rows(&report["stacks.csv"], "quota_bytes days_over"), ["100 0"]);
    assert_eq!(rows(&report["seats.csv"], "seats granted true_denials"), ["100 1 0"]);
    assert_eq!(rows(&report["licenses.csv"], "key")[0], *issuer().id);
}

#[tokio::test]
async fn licenses_of_accounts_shards_and_nodes_cover_their_last_second_too() {
    let mut pair = licensed(NEWEST_RULES, &[(1, 0, LATER)]);
    let accounts = Term::Accounts(AccountGrant {
        seats: 9,
        soft_seats: 1,
        features: Map::new(),
        handlers: Map::new(),
        hard_expiration: false,
        hard_delete: false,
        notice: "".into(),
        notice_on_expire: "".into(),
    });
    for format in [Format::Elastic, Format::Redis, Format::Immuta] {
        let mut real = license::License {
            expires: Moment(MIDNIGHT - 1_000),
            ..signed(format, &format!("{format:?}"), "gold", BEGIN)
        };
        real.terms.extend((format == Format::Immuta).then(|| accounts.clone()));
        assert!(pair.accepts("admin", Command::InstallLicense { license: Box::new(real), replaced: None }));
    }
    for (at, is_expired) in [(MIDNIGHT - 1, false), (MIDNIGHT, true)] {
        pair.pass(at, false, None).await;
        for (path, words) in [
            ("/_license", r#""expired""#),
            ("/v1/license", r#""expired":true"#),
            ("/admin/license/1", r#""expired":true"#),
        ] {
            let found = pair.ask("GET", path, "").await.to_string();
            assert_eq!(found.contains(words), is_expired, "{found}");
        }
    }
    assert_eq!(rows(&pair.finish().await["account-days.csv"], "seats soft_seats"), ["9 1", "0 0"]);
}

#[tokio::test]
async fn removing_or_distrusting_a_license_matters_only_before_its_expiry() {
    for (at, after_removal, after_distrust) in [(NOON - 1, "5", "0"), (NOON, "105", "100")] {
        let [mut removed, mut distrusted] = [(); 2].map(|()| licensed(NEWEST_RULES, &[(100, 0, NOON), (5, 0, LATER)]));
        removed.pass(at, false, None).await;
        removed.remove(0);
        removed.cluster.in_memory.checkpoint();
        removed.pass(NOON + 2 * DAY, true, Some(MIDNIGHT - 1)).await;
        assert_eq!(rows(&agreed(&mut removed).await["stack-days.csv"], "quota_bytes"), [after_removal, "5"]);
        distrusted.pass(at, false, None).await;
        assert!(distrusted.accepts("admin", Command::DistrustKey { key: issuer().id }));
        assert_eq!(lines(&distrusted.get("stacks").await["items"], "quota_bytes"), [after_distrust]);
    }
}

#[tokio::test]
async fn a_license_from_before_the_upgrade_covers_its_last_day() {
    for upgraded in [NOON, MIDNIGHT - 700] {
        let mut pair = licensed(RULES_6, &[(100, 0, MIDNIGHT - 1_000)]);
        pair.report("S1", BEGIN, 50);
        pair.pass(upgraded, false, None).await;
        pair.cluster.upgrade();
        pair.pass(MIDNIGHT - 500, false, None).await;
        pair.take("u1", false);
        pair.pass(NOON + DAY, false, None).await;
        assert_eq!(rows(&agreed(&mut pair).await["stack-days.csv"], "quota_bytes"), ["100", "0"]);
    }
}

#[tokio::test]
async fn a_day_that_is_reported_late_has_its_own_quota_and_its_slaves() {
    for is_down in [false, true] {
        let report = mended(&[(100, 0, LATER), (900, 0, MIDNIGHT + DAY)], async |pair| {
            pair.pass(NOON + 3 * DAY, is_down, None).await;
            pair.add(License { stack: "enterprise", amount: 5_000, expires: LATER, ..License::default() });
            pair.report("S1", NOON + DAY, 500);
            pair.report("S1", NOON + 2 * DAY, 500);
        })
        .await;
        assert_eq!(rows(&report["pool-days.csv"], "quota_bytes over_bytes"), ["1000 0", "100 400"]);
    }
}

#[tokio::test]
async fn an_outage_ends_a_borrow_but_not_a_lease() {
    let report = mended(&[(2, 0, LATER)], async |pair| {
        pair.set_lease(HOUR / 4);
        pair.report("S1", BEGIN, 1);
        (0..3).for_each(|_| pair.take("u1", true));
        pair.borrow(0, HOUR);
        pair.pass(NOON + 2 * DAY, true, Some(MIDNIGHT + DAY - 1)).await;
    })
    .await;
    assert_eq!(rows(&report["seat-days.csv"], "day peak_held true_denials"), ["2026-11-22 2 0", "2026-11-24 2 0"]);
}

#[tokio::test]
async fn more_deadlines_in_an_outage_than_one_entry_takes_change_no_figure() {
    let mut pair = licensed(NEWEST_RULES, &[(1_200, 0, LATER)]);
    (0..600).for_each(|_| ["u1", "u2"].into_iter().for_each(|user| pair.take(user, false)));
    pair.report("S1", BEGIN, 1_201);
    for (stack, starts) in std::iter::repeat_n(("lab", NOON), 60).chain([("enterprise", NOON + 1)]) {
        pair.add(License { stack, amount: 1, starts, expires: LATER, ..License::default() });
    }
    pair.pass(NOON + 2 * DAY, true, None).await;
    pair.take("u3", false);
    pair.pass(NOON + 2 * DAY + 1, false, None).await;
    let report = pair.finish().await;
    assert_eq!(rows(&report["pool-days.csv"], "quota_bytes"), ["1201"]);
    assert_eq!(rows(&report["seat-days.csv"], "peak_held peak_workers"), ["1200 2400", "1200 2400"]);
}

#[tokio::test]
async fn a_limit_on_users_is_a_true_denial() {
    let report = mended(&[(5, 0, LATER)], async |pair| {
        pair.add(License { stack: SEATS, amount: 1, users: Some(1), expires: LATER, ..License::default() });
        ["u1", "u2"].into_iter().for_each(|user| pair.take(user, false));
    })
    .await;
    assert_eq!(rows(&report["seats.csv"], "true_denials refused_by_rule"), ["1 0"]);
}

#[tokio::test]
async fn a_deleted_pool_keeps_its_name_as_long_as_its_days() {
    let history = async |pair: &mut Pair| {
        pair.put_pool("enterprise", "S1", 50);
        pair.report("S1", BEGIN, 10);
        pair.delete_pool(1);
        pair.pass(NOON + 35 * DAY, false, None).await;
        pair.compare().await;
        pair.pass(NOON + 37 * DAY, false, None).await;
        // Since rules version 8, the day is archived for statements, so the name is still needed.
        let state = pair.cluster.in_memory.view().state;
        assert_eq!(state.pools.histories.len(), if state.rules == NEWEST_RULES { 2 } else { 1 });
    };
    mended(&[(100, 0, LATER)], history).await;
}

#[tokio::test]
async fn a_new_zone_applies_from_the_end_of_the_open_day() {
    for (zones, hours) in
        [(&["Pacific/Kiritimati"][..], 10), (&["Pacific/Kiritimati", "UTC"], 24), (&["America/Lima"], 29)]
    {
        let history = async |pair: &mut Pair| {
            pair.report("S1", BEGIN, 200);
            pair.pass(NOON, false, None).await;
            zones.iter().for_each(|zone| pair.set_zone(zone));
            pair.compare().await;
            pair.pass(MIDNIGHT, false, None).await;
            assert_eq!((pair.model.days[1].starts, pair.model.days[1].ends), (MIDNIGHT, MIDNIGHT + hours * HOUR));
        };
        let report = mended(&[(100, 0, LATER)], history).await;
        let notes = report["signature.txt"].lines().filter_map(|line| line.split_once(". Until "));
        let notes: Vec<&str> = notes.map(|(_, note)| note).collect();
        assert_eq!(notes, ["2026-11-23T00:00:00.000Z, license days ended at midnight in UTC."]);
    }
}
