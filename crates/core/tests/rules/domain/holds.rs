//! The table of holds on licenses.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::cover::{Amount, Hold, Holds, MAX_ENDED_HOLDS};
use quartermaster_core::domain::time::Moment;

#[test]
fn only_the_latest_ended_holds_are_remembered() {
    let (mut holds, seat_type, limit) = (Holds::default(), Name::from("solver"), MAX_ENDED_HOLDS as u64);
    for id in 1..=limit + 1 {
        let hold = Hold { amount: Amount { seats: 1, workers: 2 }, saved_until: Moment(id), ..Hold::default() };
        holds.add((seat_type.clone(), id, [1; 32]), hold);
        holds.expire(Moment(id));
    }
    assert_eq!(holds.used(&seat_type, [1; 32]), Amount::default());
    holds.revive(Moment(0));
    assert_eq!(holds.used(&seat_type, [1; 32]), Amount { seats: limit, workers: 2 * limit });
    assert!(holds.of_session(&seat_type, 1).is_empty());
}
