//! A message in a box: what was done, what was refused and why, or what the reader must know first.

use askama::Template;

use super::cell::readable;
use super::{Link, Tone, sentence, words};
use crate::console::api::{Fields as _, Problem};
use crate::console::url::Url;
use crate::signing::quantity;

#[derive(Template)]
#[template(path = "console/notice.html")]
pub(crate) struct Notice {
    tone: Tone,
    text: String,
    more: Vec<String>,
    link: Option<Link>,
}

impl Notice {
    pub(crate) fn new(tone: Tone, text: impl AsRef<str>) -> Notice {
        Notice { tone, text: readable(text.as_ref()), more: Vec::new(), link: None }
    }

    pub(crate) fn more(mut self, text: impl AsRef<str>) -> Notice {
        self.more.push(readable(text.as_ref()));
        self
    }

    pub(crate) fn link(self, label: &'static str, url: Url) -> Notice {
        Notice { link: Some(Link::new(label, url)), ..self }
    }
}

impl From<Problem> for Notice {
    fn from(problem: Problem) -> Notice {
        if problem.may_have_been_done() {
            return Notice::new(Tone::Warning, "It may have been done.")
                .more("The cluster did not answer in time. Send the form again as it is: it is not done twice.");
        }
        let mut notice = Notice::new(Tone::Bad, sentence(&problem.message));
        for (name, number) in problem.error["numbers"].as_object().into_iter().flatten() {
            if let Some(bytes) = number.as_u64().filter(|_| name.ends_with("_bytes")) {
                notice = notice.more(format!("{}: {}.", words(name), quantity::human(bytes)));
            }
        }
        // hints that name a path are for programmers
        let hint = problem.error.text("hint");
        if !hint.contains("/api/v1") {
            notice = notice.more(sentence(hint));
        }
        match problem.record {
            Some(record) => notice.link("Why?", Url::page("record").with("name", record)),
            None => notice,
        }
    }
}
