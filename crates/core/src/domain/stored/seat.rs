//! The stored layout of the commands about seats.
//!
//! A released variant can never change, so a command that gained a field has a further variant here. `conversions!`
//! maps in both directions between these variants and the commands that the rules use. Those under `same` are alike in
//! both.

use serde::{Deserialize, Serialize};

use crate::codec::sha256::Hash;
use crate::domain::name::Name;
use crate::domain::seat::binding::Binding;
use crate::domain::seat::evidence::Ending;
use crate::domain::seat::rules::{ChangeSeatRules, Principal};
use crate::domain::seat::sharing::Order;
use crate::domain::seat::{Checkout, SeatCommand};

/// The stored form of [`SeatCommand`]. New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) enum StoredSeatCommand {
    Checkout(Checkout),
    Heartbeat { id: u64 },
    Claim { id: u64, hash: Hash },
    Return { id: u64 },
    Release { id: u64, even_borrowed: bool },
    Borrow { id: u64, for_ms: u64 },
    Reserve { seat_type: Name, principal: Principal, seats: u64 },
    SetRules { seat_type: Name, changes: Box<ChangeSeatRules> },
    Bind { seat_type: Name, binding: Binding },
    Unbind { seat_type: Name },
    Finish { id: u64, ending: Ending },
    BindReserved { seat_type: Name, binding: Binding, reservations: Vec<Name> },
    CheckoutWithShortLease(Checkout),
    SetRulesAndOrder { seat_type: Name, changes: Box<ChangeSeatRules>, order: Order },
    Limit { seat_type: Name, principal: Principal, tokens: u64 },
    CancelWaiting { seat_type: Option<Name>, user: Name },
}

conversions! {
    StoredSeatCommand <=> SeatCommand;
    same:
        Heartbeat { id },
        Claim { id, hash },
        Release { id, even_borrowed },
        Borrow { id, for_ms },
        Reserve { seat_type, principal, seats },
        Unbind { seat_type },
        Limit { seat_type, principal, tokens },
        CancelWaiting { seat_type, user };

    [StoredSeatCommand::Checkout(request)]
        <=> [SeatCommand::Checkout { request, short_lease: false }];
    [StoredSeatCommand::CheckoutWithShortLease(request)]
        <=> [SeatCommand::Checkout { request, short_lease: true }];
    [StoredSeatCommand::SetRules { seat_type, changes }]
        <=> [SeatCommand::SetRules { seat_type, changes, order: None }];
    [StoredSeatCommand::SetRulesAndOrder { seat_type, changes, order }]
        <=> [SeatCommand::SetRules { seat_type, changes, order: Some(order) }];
    [StoredSeatCommand::Return { id }]
        <=> [SeatCommand::Return { id, ending: None }];
    [StoredSeatCommand::Finish { id, ending }]
        <=> [SeatCommand::Return { id, ending: Some(ending) }];
    [StoredSeatCommand::Bind { seat_type, binding }]
        <=> [SeatCommand::Bind { seat_type, binding, reservations: None }];
    [StoredSeatCommand::BindReserved { seat_type, binding, reservations }]
        <=> [SeatCommand::Bind { seat_type, binding, reservations: Some(reservations) }];
}
