//! The actions on a statement's entries. `actions.rs` explains the table, and `entries.rs` has their steps.

use quartermaster_core::domain::account::user::Right;
use serde_json::json;

use super::ActionId;
use super::action::{Action, Confirm, NextStep, action};
use super::entries::{self, with_fields};
use super::field::{Field, Kind, field};
use super::flow::Flow;
use super::retirement::RETIRED;
use super::subject::Subject;

const DAY: Field = field("day", "Day", Kind::Date, "");
const FROM: Field = field("from", "First day", Kind::Date, "");
/// The first day, in a request that calls it `day`.
const DAY_OF_RANGE: Field = field("day", "First day", Kind::Date, "");
const TO: Field = field("to", "Last day", Kind::Date, "");
const POOL: Field = field("pool", "Pool", Kind::NameOrNull, "Leave empty for the usage of slaves without a pool.");
const INDEX: Field = field("index", "Index", Kind::NameOrNull, "Only needed if you bill by index.");
const ONE_POOL: Field = field(
    "pool",
    "Pool",
    Kind::NameOrNull,
    "If the slave was in several, the one that has counted the reports. Only that part changes.",
);
const FIGURE: &[Field] = &[
    DAY,
    field("set_bytes", "Usage of the whole day", Kind::Bytes, "The right figure, such as 12GB."),
    ONE_POOL,
    INDEX,
];

const fn on_entry(id: ActionId, title: &'static str, button: &'static str, operation: &'static str) -> Action {
    Action {
        subject: Subject::Entry,
        flow: Flow::Entry,
        confirm: Confirm::Preview,
        then: NextStep::Statement,
        ..action(id, title, button, operation)
    }
}

pub(super) const ACTIONS: &[Action] = &[
    Action {
        fields: FIGURE,
        effect: "This figure is billed in place of the slave's reports. If it is higher, reports that arrive later \
            replace it.",
        also_needs: Some(Right::ManageTrust),
        body: entries::correction,
        ..on_entry(ActionId::CorrectDay, "Correct day", "Correct", "correctUsage")
    },
    Action {
        subject: Subject::Refusal,
        fields: FIGURE,
        effect: "The form has its sum with the day's figure in that pool. If the day already includes the refused usage, accept the entry instead.",
        also_needs: Some(Right::ManageTrust),
        body: entries::correction,
        ..on_entry(ActionId::AddRefusedUsage, "Add refused usage", "Add", "correctUsage")
    },
    Action {
        fields: &[FROM, TO, ONE_POOL],
        effect: "The slave's reports are billed again, in the pool that has counted them, so a move ends too. Refused usage that a figure \
            has added leaves the bill, and does not return as an entry.",
        body: |slave, fields| with_fields(fields, json!({"slaves": [slave], "undo": true})),
        ..on_entry(ActionId::UndoCorrection, "Undo correction", "Undo", "correctUsage")
    },
    Action {
        fields: &[FROM, TO, field("move_to", "Bill to", Kind::Pool, ""), ONE_POOL],
        effect: "The slave's usage on these days is billed to another pool. Its new reports stay in their own pool.",
        body: |slave, fields| with_fields(fields, json!({"slaves": [slave]})),
        ..on_entry(ActionId::MoveUsage, "Move past usage", "Move past usage", "correctUsage")
    },
    Action {
        subject: Subject::Move,
        fields: &[FROM, TO, field("pool", "Original pool", Kind::Name, "")],
        effect: "The usage returns to the pool that has counted it. A corrected figure stays.",
        body: entries::move_back,
        ..on_entry(ActionId::UndoMove, "Undo move", "Undo", "correctUsage")
    },
    Action {
        fields: &[FROM, TO],
        effect: "Only the slave's reports are billed on these days. Do this if all of its usage has arrived. To get the estimate \
            back, you have to set it again.",
        also_needs: Some(Right::ManageTrust),
        body: |slave, fields| with_fields(fields, json!({"slaves": [slave], "drop_estimate": true})),
        ..on_entry(ActionId::DropEstimate, "Drop estimate", "Drop", "correctUsage")
    },
    Action {
        subject: Subject::Refusal,
        flow: Flow::Adjustment,
        fields: &[
            DAY,
            POOL,
            field("bytes", "Amount", Kind::Bytes, "By how much the day is wrong, such as 12GB."),
            field("subtract", "Subtract it", Kind::Flag, ""),
            INDEX,
        ],
        effect: "The slave's figure cannot be set for this day, so the amount changes its pool, on top of any earlier \
            adjustment.",
        body: entries::adjustment,
        ..on_entry(ActionId::AdjustPool, "Adjust pool", "Adjust", "adjustUsage")
    },
    Action {
        fields: &[DAY, POOL, INDEX],
        effect: "The pool's adjustment of this day is removed, and the missing data or overlaps that it has settled are \
            open again. Refused usage that it has added leaves the bill, and does not return as an entry.",
        body: |_, fields| with_fields(fields, json!({"bytes": 0, "settle": false})),
        ..on_entry(ActionId::UndoAdjustment, "Undo adjustment", "Undo", "adjustUsage")
    },
    Action {
        fields: &[DAY_OF_RANGE, TO],
        effect: "No amount changes, and the entries stay on the statement with your reason.",
        body: |slave, fields| with_fields(fields, json!({"slave": slave, "bytes": 0, "settle": true})),
        ..on_entry(ActionId::AcceptLoss, "Accept entry", "Accept", "adjustUsage")
    },
    Action {
        fields: &[DAY_OF_RANGE, TO],
        effect: "No amount changes, but the statement is not final until the entries are settled again.",
        body: |slave, fields| with_fields(fields, json!({"slave": slave, "bytes": 0, "reopen": true})),
        ..on_entry(ActionId::ReopenLoss, "Reopen entry", "Reopen", "adjustUsage")
    },
    Action {
        fields: &[DAY_OF_RANGE, TO, POOL],
        effect: "No amount changes. This accepts all entries of the pool on these days.",
        body: |_, fields| with_fields(fields, json!({"bytes": 0, "settle": true})),
        ..on_entry(ActionId::AcceptPoolLosses, "Accept entries", "Accept", "adjustUsage")
    },
    Action {
        fields: &[field(RETIRED, "Retired slaves", Kind::SilentSlaves, "")],
        effect: "First look at each host, because an agent that starts again delivers what it has measured. Forgetting \
            a slave deletes the record of which reports were counted, and cannot be undone.",
        flow: Flow::Retirement,
        overwrites: false,
        ..on_entry(ActionId::ForgetSlaves, "Forget retired slaves", "Forget", "forgetSlave")
    },
];
