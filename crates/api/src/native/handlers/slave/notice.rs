//! The requests with which an agent reports missing data, and checks the id of its slave.
//!
//! The agent can send a notice again to update it, or withdraw it. The response names the slaves for which the caller
//! may not report.

use std::collections::BTreeSet;

use quartermaster_core::domain::account::scope::may_report_for;
use quartermaster_core::domain::accounting::notice::{Notice, NoticeKey, NoticeKind, ReportNotices};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Name, check_name};
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::slave::host_name;
use quartermaster_system::zone::Zone;

use crate::native::handlers::accounting::period::day_of;
use crate::native::handlers::{Call, Result, bad_body};
use crate::native::schema::{self, Date, HostMatch, NoticeReceipt, NoticeReport, SlaveIdentity, Timestamp};
use crate::response::Response;

pub(in crate::native) async fn report(call: &mut Call) -> Result {
    let (report, body) = call.json::<NoticeReport>().await?;
    let request = to_command(&call.view().state, report)?;
    // This keeps oversized requests out of the log.
    request.check()?;

    let user = call.caller().actor.user.clone();
    let slaves: BTreeSet<Name> = request.keys().map(|key| key.slave.clone()).collect();
    let reply = call.submit(Command::ReportNotices(request), &body).await?;

    let state = &*reply.view.state;
    let denied = slaves.iter().filter(|slave| !may_report_for(state, &user, &known_as(state, slave)));
    Ok(Response::ok(&NoticeReceipt { denied: denied.map(Name::to_string).collect() }))
}

/// Converts a report to a command, with the license days of its times.
fn to_command(state: &State, report: NoticeReport) -> Result<ReportNotices> {
    let zone = Zone::named(&state.settings.zone);
    // Times in the future are capped at the end of the current license day.
    let latest = state.calendar.ends;
    let day = |at: Timestamp| day_of(Date(zone.local(Moment(at.millis()).min(latest).into()).date()));

    let mut request = ReportNotices::default();
    for notice in report.notices {
        let kind = match notice.kind {
            schema::NoticeKind::Unreadable => NoticeKind::Unreadable,
            schema::NoticeKind::Gap => NoticeKind::Gap,
            schema::NoticeKind::ExistingContent => NoticeKind::ExistingContent,
            schema::NoticeKind::HostName => NoticeKind::HostName,
            schema::NoticeKind::Other => {
                return Err(bad_body(format!(
                    "a notice's kind must be one of {}",
                    schema::NoticeKind::WORDS.join(", ")
                )));
            }
        };

        let key = NoticeKey {
            slave: notice.slave.into(),
            since: Moment(notice.from.millis()),
            subject: notice.subject.into(),
        };
        if notice.withdrawn {
            request.withdrawn.push(key);
        } else {
            let detail = notice.detail.into();
            request.current.push(Notice {
                key,
                kind,
                from: day(notice.from),
                to: day(notice.to),
                bytes: notice.bytes,
                detail,
            });
        }
    }
    Ok(request)
}

/// Tells an agent how long ago a slave last reported, and whether its host name would be a better id.
pub(in crate::native) fn identity(call: &Call) -> Result {
    let state = &*call.view().state;
    let user = &call.caller().actor.user;
    check_name(Word::SLAVE, call.path_param(0))?;
    let id = known_as(state, call.path_param(0));

    let mut host_match = HostMatch::Keep;
    if let Some(host) = call.head.param("host") {
        check_name(Word::HOST, host)?;
        host_match = host_name::compare(state, user, &id, host);
    }

    let now = call.cx.replica.now().unwrap_or_default().max(state.now);
    let slave = if may_report_for(state, user, &id) { state.slaves.get(&id) } else { None };
    let idle_ms = slave.map(|slave| now.0.saturating_sub(slave.last_report.0));
    Ok(Response::ok(&SlaveIdentity { idle_ms, host_match }))
}
