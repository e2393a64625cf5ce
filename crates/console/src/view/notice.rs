//! Notices: boxed messages that report a success, an error or a warning.

use askama::Template;
use quartermaster_types::api::{NewPassword, Refusal};

use super::{Clock, Link, Prose, Tone, sentence};
use crate::api::Problem;
use crate::url::Url;

/// The errors whose hints are omitted, because they refer to API routes.
const FOR_PROGRAMMERS: [&str; 5] = ["bad_body", "bad_query", "membership", "unauthenticated", "unknown_path"];

#[derive(Template)]
#[template(path = "notice.html")]
pub(crate) struct Notice {
    tone: Tone,
    text: Prose,
    more: Vec<Prose>,
    link: Option<Link>,
}

impl Notice {
    pub(crate) fn new(tone: Tone, text: impl AsRef<str>) -> Notice {
        Notice { tone, text: Prose::plain(text.as_ref()), more: Vec::new(), link: None }
    }

    pub(crate) fn more(self, text: impl AsRef<str>) -> Notice {
        self.prose(Prose::plain(text.as_ref()))
    }

    /// Like [`Notice::more`], for a text that may have markup.
    pub(crate) fn prose(mut self, text: Prose) -> Notice {
        self.more.push(text);
        self
    }

    pub(super) fn localize_times(&mut self, clock: &Clock) {
        self.text.text = clock.localize(&self.text.text);
    }

    pub(crate) fn link(self, label: &'static str, url: Url) -> Notice {
        Notice { link: Some(Link::new(label, url)), ..self }
    }
}

impl From<Problem> for Notice {
    fn from(problem: Problem) -> Notice {
        if problem.may_have_been_done() {
            return Notice::new(Tone::Warning, "The change may or may not have been applied.").more(
                "The cluster did not respond in time. Submit the form again unchanged; it will not be applied twice.",
            );
        }

        // A name keeps its case, because `Bob` and `bob` can be two accounts.
        let first_word = problem.message.split(' ').next();
        let mut names = problem.error.numbers.as_object().into_iter().flat_map(|numbers| numbers.values());
        let message = if names.any(|name| name.as_str() == first_word) {
            format!("{}.", problem.message.trim_end_matches('.'))
        } else {
            sentence(&problem.message)
        };
        let is_refusal = problem.refusal().is_some();
        let text = if is_refusal { Prose::refusal(&message, &problem.error.numbers) } else { Prose::plain(&message) };
        let mut notice = Notice { tone: Tone::Bad, text, more: Vec::new(), link: None };
        if problem.error.code == NewPassword::UNDECIDED {
            notice = notice.more("Choose below whether to revoke or keep them.");
        } else if !FOR_PROGRAMMERS.contains(&problem.error.code.as_str()) {
            notice = notice.prose(Prose::fixed(&sentence(&problem.error.hint)));
        }
        if matches!(problem.refusal(), Some(Refusal::LastLicenseOfActiveGroup { .. })) {
            notice = notice.more("To set another amount yourself, choose Issue your own on the Licenses page.");
        }
        match problem.record {
            Some(record) => notice.link("Why?", Url::page("record").with("name", record)),
            None => notice,
        }
    }
}
