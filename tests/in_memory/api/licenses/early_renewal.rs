//! When the end of an overlap between two licenses is a loss. The cluster starts on 22 November, which is day 0.

use quartermaster_core::domain::license::Format::{self, Immuta, Native, Nuix, Splunk};
use serde_json::{Value, json};

use super::{LATER, Site, claims, with};
use crate::api::estate::DAY;

/// The old license's last day, which is day 20.
const EXPIRES: &str = "2026-12-12";
const EARLY: &str = "2026-11-21";

fn term(format: Format, amount: u64, starts: &str, expires: &str) -> Value {
    let claim = match format {
        Splunk => "creation_time",
        Immuta => "createdAt",
        Nuix => "issued",
        _ => "starts",
    };
    with(claims(format, amount, expires), claim, starts)
}

impl Site {
    /// Returns a site with last year's license for an amount of 2, and these amounts from these dates.
    async fn renewed(format: Format, renewals: &[(u64, &str)]) -> Site {
        let site = Site::new().await;
        site.install(format, term(format, 2, "2025-12-13", EXPIRES)).await;
        for &(amount, starts) in renewals {
            site.install(format, term(format, amount, starts, LATER)).await;
        }
        site
    }

    async fn consume(&self, format: Format, amount: u64) {
        for number in 0..amount {
            match format {
                Immuta => self.estate.reporter(&format!("user-{number}"), None).await,
                Nuix => drop(self.estate.ask(201, "POST sessions", json!({})).await),
                _ => self.estate.report("web-1", 1).await,
            }
        }
    }

    /// Goes on to each day, and returns whether the old license has a loss then. All views must agree on that.
    async fn warns_on<const N: usize>(&self, days: [u64; N]) -> [bool; N] {
        let mut results = [false; N];
        for (day, warns) in days.into_iter().zip(&mut results) {
            self.estate.run_until(day * DAY);
            let kind = if day <= 20 { "license_expiring" } else { "license_expired" };
            let text = self.attention(kind, "text").await.concat();
            *warns = !text.is_empty();

            // Splunk's API only has the licenses for volume.
            let (_, splunk) = self.send("admin", "GET /services/licenser/messages?output_mode=json", "").await;
            assert_eq!(splunk.to_string().contains(&format!(" at {EXPIRES}T")), text.contains("quota"), "{splunk}");
            let renewals = self.estate.get("renewals").await;
            assert_eq!(renewals["licenses"][0]["losses"][0].is_object(), *warns, "day {day}: {renewals}");
            let limits = self.estate.get("license-use").await;
            assert_eq!(limits.to_string().contains(&format!(r#""next_expiry":"{EXPIRES}"#)), *warns && day <= 20);

            // Nothing covers the renewals themselves.
            let metrics = self.estate.cluster.scrape().await;
            let mut covered = metrics.lines().filter(|line| line.starts_with("quartermaster_license_covered{"));
            assert_eq!(covered.all(|line| line.ends_with(" 0")), *warns, "day {day}");
        }
        results
    }
}

#[tokio::test]
async fn a_full_early_renewal_warns_only_if_the_use_needs_both_licenses() {
    for format in [Native, Splunk, Immuta, Nuix] {
        for (used, warns) in [(0, false), (2, false), (3, true)] {
            let site = Site::renewed(format, &[(2, EARLY)]).await;
            assert_eq!(site.warns_on([0, 18]).await, [false; 2], "{format:?}");
            site.consume(format, used).await;
            assert_eq!(site.warns_on([19, 21, 60]).await, [warns; 3], "{used} of {format:?}");
        }
    }
}

#[tokio::test]
async fn smaller_renewals_earlier_purchases_and_gaps_still_warn() {
    let cases: [(&[_], _); 8] = [
        (&[(3, EARLY)], [false; 3]),
        (&[(1, EARLY), (1, "2026-12-13")], [false; 3]),
        (&[(1, EARLY)], [true; 3]),
        // These overlap for 90 days, 91 days and half a year.
        (&[(2, "2026-09-14")], [false; 3]),
        (&[(2, "2026-09-13")], [true; 3]),
        (&[(2, "2026-06-12")], [true; 3]),
        (&[(2, "2026-12-13T00:00:01Z")], [true, false, false]),
        (&[(1, EARLY), (1, "2026-12-20")], [true, true, false]),
    ];
    for (renewals, expected) in cases {
        assert_eq!(Site::renewed(Splunk, renewals).await.warns_on([0, 21, 60]).await, expected, "{renewals:?}");
    }
}

#[tokio::test]
async fn a_license_that_starts_together_with_a_short_one_is_not_its_renewal() {
    for (starts, warns) in [("2026-11-12T00:01:00Z", true), (EARLY, false)] {
        let site = Site::new().await;
        site.install(Native, term(Native, 2, "2026-11-12", EXPIRES)).await;
        site.install(Native, term(Native, 2, starts, LATER)).await;
        assert_eq!(site.warns_on([0, 21]).await, [warns; 2], "{starts}");
    }
}

#[tokio::test]
async fn only_the_week_before_now_or_before_the_expiry_must_fit() {
    for format in [Splunk, Nuix] {
        let site = Site::renewed(format, &[(2, EARLY)]).await;
        site.consume(format, 3).await;
        assert_eq!(site.warns_on([0, 7, 10, 21]).await, [true, true, false, false], "{format:?}");
    }

    // Later excess has its own messages, and does not bring back that of the expiry.
    for format in [Splunk, Immuta] {
        let site = Site::renewed(format, &[]).await;
        let renewal = term(format, 2, EARLY, LATER);
        site.install(format, if format == Immuta { with(renewal, "softSeats", 1) } else { renewal }).await;
        site.estate.run_until(21 * DAY);
        site.consume(format, 3).await;
        assert_eq!(site.warns_on([21, 60]).await, [false; 2], "{format:?}");
    }
}

#[tokio::test]
async fn workers_must_fit_only_if_clients_choose_them() {
    for can_choose in [false, true] {
        let site = Site::new().await;
        for (starts, expires) in [("2025-12-13", EXPIRES), (EARLY, LATER)] {
            let claims = with(term(Nuix, 2, starts, expires), "workers", 1);
            site.install(Nuix, with(claims, "canChooseWorkers", can_choose)).await;
        }
        for _ in 0..2 {
            site.estate.ask(201, "POST sessions", json!({"workers": 1})).await;
        }
        assert_eq!(site.warns_on([0]).await, [can_choose]);
    }
}
