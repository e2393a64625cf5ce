//! Readings of status programs, and the commands that depend on them, exist only since rules version 9.

use std::assert_matches;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::{Binding, Count};
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::evidence::{Assessment, Ending};
use quartermaster_core::domain::source::amendment::Amendment;
use quartermaster_core::domain::source::survey::{Holder, Holding, Survey, SurveyChanges};
use quartermaster_core::domain::source::{SourceCommand, SourceEvent};
use quartermaster_core::domain::state::RULES_8;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::{World, source_description, source_reading};

fn holder() -> Holder {
    Holder { holding: Holding::Queued, name: "desk".into(), user: "u".into(), since: "Mon".into() }
}

pub(crate) fn sample_commands() -> Vec<Command> {
    let survey = Survey {
        interval_ms: 30_000,
        age_ms: 5,
        issued: [("f".into(), 9)].into(),
        holders: [(("f".into(), holder()), 2)].into(),
    };
    let binding = Binding { source: "lm".into(), feature: "f".into(), spare: 1 };
    vec![
        Command::Source(SourceCommand::Amend { source: "lm".into(), description: source_description(2) }),
        Command::Source(SourceCommand::Survey {
            source: "lm".into(),
            reading: source_reading(7),
            verdict: None,
            survey: Box::new(survey),
        }),
        Command::Seat(SeatCommand::Bind {
            seat_type: "sim".into(),
            binding,
            reservations: Some(vec!["GROUP ci".into()]),
        }),
        Command::Seat(SeatCommand::Return { id: 1, ending: Some(Ending::Refused) }),
    ]
}

pub(crate) fn sample_events() -> Vec<Event> {
    let amendment = Amendment {
        put: (*source_description(2)).clone(),
        removed_licenses: vec!["l".into()],
        removed_meters: vec!["m".into()],
    };
    let changes = SurveyChanges {
        began: Moment(1),
        reading: source_reading(7),
        values: vec![("f".into(), None)],
        holders: vec![(("f".into(), holder()), Some(2))],
    };
    let count = Count { issued: 20, outside: 9, unmatched: 1, at: Moment(2), until: Moment(3) };
    let assessment = Assessment { began: Moment(1), checked_out: 4, reserved: 3, queued: 2, confirmed: vec![7] };
    vec![
        Event::Source(SourceEvent::Amended { source: "lm".into(), amendment: Box::new(amendment) }),
        Event::Source(SourceEvent::Surveyed { source: "lm".into(), changes: Box::new(changes) }),
        Event::Seat(SeatEvent::Assessed { seat_type: "sim".into(), count, assessment: Box::new(assessment) }),
        Event::Seat(SeatEvent::Finished { id: 7, ending: Ending::Succeeded }),
        Event::Seat(SeatEvent::ReservationsNamed { seat_type: "sim".into(), reservations: vec!["GROUP ci".into()] }),
        Event::Seat(SeatEvent::LeaseShortened { id: 7 }),
    ]
}

#[test]
fn rules_8_refuse_the_commands() {
    let mut world = World::under(RULES_8);
    for command in sample_commands() {
        let outcome = world.run(world.admin(), command);
        assert_matches!(outcome, Outcome::Refused(_));
    }
}
