//! The requests with which an agent reports missing data, and checks the id of its slave.
//!
//! The agent can send a notice again to update it, or withdraw it. The response names the slaves for which the caller
//! may not report.

use std::collections::BTreeSet;

use quartermaster_core::domain::account::scope::{may_report_for, own_slave};
use quartermaster_core::domain::accounting::notice::{
    self, MAX_NOTICES_PER_REQUEST, Notice, NoticeKey, NoticeKind, ReportNotices,
};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Name, check_name};
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::slave::{pattern, watch_hash};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::slave::host_name;
use quartermaster_system::zone::Zone;

use crate::native::as_of;
use crate::native::handlers::accounting::period::day_of;
use crate::native::handlers::{Call, Result, bad_body};
use crate::native::schema::{self, Date, HostMatch, NoticeReceipt, NoticeReport, SlaveIdentity, Timestamp};
use crate::response::Response;

pub(in crate::native) async fn report(call: &mut Call) -> Result {
    let (report, body) = call.json::<NoticeReport>().await?;
    let mut request = to_command(&call.view().state, report)?;
    // This keeps oversized requests out of the log.
    request.check()?;

    let user = call.caller().actor.user.clone();
    let keys = request.keys().filter(|key| !is_about_denial(key));
    let slaves: BTreeSet<Name> = keys.map(|key| key.slave.clone()).collect();
    refile_denials(&call.view().state, &user, &mut request);
    let reply = call.submit(Command::ReportNotices(request), &body).await?;

    let state = &*reply.view.state;
    let denied = slaves.iter().filter(|slave| !may_report_for(state, &user, &known_as(state, slave)));
    Ok(Response::ok(&NoticeReceipt { denied: denied.map(Name::to_string).collect() }))
}

/// Returns true if a notice says that its own slave's reports are denied.
fn is_about_denial(key: &NoticeKey) -> bool {
    key.denied_slave() == Some(key.slave.as_str())
}

/// Files each notice about a denied slave under the user's own slave or pattern. That puts it on a statement, without
/// letting the user cast doubt on another team's pool.
fn refile_denials(state: &State, user: &str, request: &mut ReportNotices) {
    let own = own_slave(state, user).filter(|own| !own.is_empty());
    request.current.retain_mut(|Notice { key, kind, .. }| {
        if !is_about_denial(key) {
            return true;
        }
        let Some(own) = &own else { return false };
        let is_denied = *kind == NoticeKind::Unreadable && !may_report_for(state, user, &known_as(state, &key.slave));
        key.slave = pattern::written(own).into();
        is_denied
    });

    // The user's scope may have changed since, so look up where each notice was filed.
    let (ended, others): (Vec<_>, Vec<_>) =
        std::mem::take(&mut request.withdrawn).into_iter().partition(is_about_denial);
    request.withdrawn = others;
    if !ended.is_empty() {
        let stored = notice::all(state).map(|stored| &stored.notice.key).filter(|key| key.denied_slave().is_some());
        let is_ended = |key: &&NoticeKey| ended.iter().any(|it| it.since == key.since && it.subject == key.subject);
        let room = MAX_NOTICES_PER_REQUEST - request.keys().count();
        request.withdrawn.extend(stored.filter(is_ended).take(room).cloned());
    }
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

/// Tells an agent how long ago a slave last reported, in all or for certain watches, and whether its host name would be a better id.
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

    // An age that is too small would make the agent leave out logs that were never reported.
    let now = if as_of::is_requested(&call.head) { state.now } else { call.cx.replica.latest_now().max(state.now) };
    let slave = if may_report_for(state, user, &id) { state.slaves.get(&id) } else { None };
    let age_ms = |at: Moment| now.0.saturating_sub(at.0);
    let idle_ms = slave.map(|slave| age_ms(slave.last_report));
    let watches = slave.zip(call.head.param("watches"));
    let watches_idle_ms = watches.and_then(|(slave, hash)| watch_hash::last_report(slave, hash)).map(age_ms);
    Ok(Response::ok(&SlaveIdentity { idle_ms, host_match, watches_idle_ms }))
}
