//! Plans the form for the site's own quota or seats.

use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::issuing::own::{Amount, Target, check_distinct, non_zero, parse_expiry, parse_seats};
use quartermaster_types::api::{License, Timestamp};
use quartermaster_types::quantity;

use super::proposal::{Change, Proposal, Row};
use super::{MAX_JUDGED, too_many};
use crate::api::{Problem, Result};
use crate::forms::Values;
use crate::forms::action::Action;

/// The terms that the user has entered.
pub(super) struct Order {
    amounts: Vec<Amount>,
    expires: Option<Moment>,
}

impl Order {
    pub(super) fn parse(action: &Action, values: &Values) -> Result<Order> {
        let mut order = Order { amounts: Vec::new(), expires: None };
        for field in action.fields {
            // This refuses a quota without a unit.
            field.parse(values)?;
            let added = order.add(field.name, values.get(field.name).trim());
            added.map_err(|reason| Problem::bad_input(format!("{}: {reason}", field.label)))?;
        }

        if order.amounts.is_empty() {
            return Err(Problem::bad_input("enter a quota, seats, or both"));
        }
        if order.amounts.len() > MAX_JUDGED {
            return Err(too_many());
        }
        check_distinct(&order.amounts)?;
        Ok(order)
    }

    fn add(&mut self, field: &str, text: &str) -> std::result::Result<(), String> {
        match field {
            _ if text.is_empty() => {}
            "quota" => {
                let bytes = quantity::bytes(text).map_err(|error| error.to_string())?;
                self.amounts.push(non_zero(Amount::Quota(bytes))?);
            }
            "seats" => {
                for seats in text.split([',', '\n']).map(str::trim).filter(|seats| !seats.is_empty()) {
                    self.amounts.push(parse_seats(seats)?);
                }
            }
            _ => self.expires = Some(parse_expiry(text)?),
        }
        Ok(())
    }

    pub(super) fn propose(self, installed: &[License], now: Timestamp) -> Result<Proposal> {
        let mut proposal = Proposal::default();
        for amount in self.amounts {
            let target = Target::new(amount, self.expires, installed)?;
            let mut row = Row::new(target.outcome(), &target.amount.label(), "");
            if let Some(current) = target.up_to_date_license() {
                row.license = Some(current.clone());
            } else {
                // A series belongs to one key, and the console never uses a key again.
                let unsigned = target.unsigned(None, now)?;
                row.license = Some(unsigned.preview()?);
                row.set_replaced(&target.previous);
                let terms = format!("{} {:?}", target.amount.number(), target.expires);
                proposal.changes.push(Change { name: target.amount.label(), terms, unsigned });
            }
            proposal.rows.push(row);
            proposal.notes.extend(target.note(installed));
        }
        Ok(proposal)
    }
}
