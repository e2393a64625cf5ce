//! Compares what the cluster tells its operators, in `status` and in the history, with the referee's own account.

use quartermaster_core::domain::seat::history::SeatDay;
use quartermaster_core::domain::state::State;
use serde_json::Value;

use super::{Pool, Referee};
use crate::policy::OWNER;

pub(crate) const CALLED_FULL: &str = "status calls a type full although seats are free";
pub(crate) const WRONG_CHECKOUTS: &str = "the history has another number of checkouts than the jobs have used";
pub(crate) const WRONG_DENIALS: &str = "the history has another number of unserved jobs than have given up";

impl Referee {
    /// Checks what `status` says about each type whose jobs wait beside free seats. `attention` asks the API for its
    /// items. This must precede [`Referee::check_waiting`], which marks the types as checked.
    pub(crate) fn check_status(&self, attention: impl Fn() -> Value) {
        for (seat_type, account) in &self.accounts {
            let pool = self.pool(seat_type);
            if !account.has_changed || account.waiting.is_empty() || pool.free == 0 {
                continue;
            }

            for item in attention()["items"].as_array().expect("a list") {
                if item["kind"] == "no_seat_free" && item["name"] == seat_type.as_str() {
                    pool.check_shortage(&item.to_string());
                }
            }
        }
    }

    /// Checks the sums of all days in the history.
    pub(crate) fn check_history(&self, state: &State) {
        for (seat_type, account) in &self.accounts {
            let sum = |count: fn(&SeatDay) -> u64| -> u64 {
                state.seats.days.iter().filter(|((_, name), _)| name == seat_type).map(|(_, day)| count(day)).sum()
            };
            assert_eq!(sum(|day| day.unserved), account.gave_up, "{WRONG_DENIALS}: {seat_type}");

            let used = account.grants - account.unused;
            assert_eq!(sum(|day| day.granted + day.served), used, "{WRONG_CHECKOUTS}: {seat_type}");
        }
    }
}

impl Pool<'_> {
    /// Checks that an item gives the number of free seats, a true purpose for them, and advice that can help.
    fn check_shortage(&self, item: &str) {
        let names_free_seats =
            item.contains(&format!("has {} of ", self.free)) || item.contains(&format!(", {} free (", self.free));
        assert!(names_free_seats, "{CALLED_FULL}: {} free, {item}", self.free);

        let sizes = || self.account.waiting.values().map(|request| request.tokens);
        if item.contains("buy more seats") {
            assert!(sizes().any(|size| size > self.free), "{CALLED_FULL}: every waiting job would fit, {item}");
        }
        if item.contains("seat release") {
            assert!(sizes().any(|size| size <= self.free), "removing a request would start no job: {item}");
        }

        let has_reservation = self.policy.types[self.seat_type].has_reservation;
        let names_reservation = has_reservation && item.contains(&format!("1 reserved for user:{OWNER}"));
        let names_request = self.account.waiting.values().any(|request| {
            let reserved = self.policy.reserved_for_others(self.seat_type, &request.user);
            request.tokens + reserved > self.free
                && item.contains(&format!("request {} of {}", request.id, request.user))
        });
        assert!(names_request || (names_reservation && self.free == 1), "free seats have no true purpose: {item}");
    }
}
