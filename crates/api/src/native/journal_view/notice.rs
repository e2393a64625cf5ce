//! Converts the events about agents' notices to their API form.

use quartermaster_core::domain::accounting::notice::{NoticeEvent, NoticeKind};

use crate::native::schema::{self, Event};

pub(super) fn event(event: NoticeEvent) -> Event {
    match event {
        NoticeEvent::Stored { notice, .. } => Event::NoticeStored {
            slave: notice.key.slave.into(),
            notice: match notice.kind {
                NoticeKind::Unreadable => schema::NoticeKind::Unreadable,
                NoticeKind::Gap => schema::NoticeKind::Gap,
                NoticeKind::ExistingContent => schema::NoticeKind::ExistingContent,
                NoticeKind::HostName => schema::NoticeKind::HostName,
            },
            subject: notice.key.subject.into(),
            from: notice.from.into(),
            to: notice.to.into(),
            bytes: notice.bytes,
            detail: notice.detail.into(),
        },
        NoticeEvent::Withdrawn { key } => {
            Event::NoticeWithdrawn { slave: key.slave.into(), subject: key.subject.into() }
        }
    }
}
