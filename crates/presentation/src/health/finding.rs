//! A *finding* is a problem before it is put into words.
//!
//! Its [`Fact`] has everything that is needed to filter, rank and count it. Its text and its [`Advice`] are built only
//! if it is shown, because there can be hundreds of thousands of findings.

use quartermaster_core::domain::name::Name;
use quartermaster_types::api::{AttentionItem, Date, Remedy, Severity, Timestamp, Topic};

use super::Kind;

/// A fact, with the function that words it.
pub struct Finding<'a> {
    pub fact: Fact,
    words: Box<dyn FnOnce() -> (String, Advice) + 'a>,
}

impl Finding<'_> {
    pub fn into_item(self) -> AttentionItem {
        let (text, advice) = (self.words)();
        self.fact.into_item(text, advice)
    }
}

/// The data of a problem.
pub struct Fact {
    pub kind: &'static Kind,
    pub topic: Topic,
    pub severity: Severity,
    /// The affected object; empty if there is no single one.
    pub name: Name,
    /// Further names by which a request can find it.
    pub other_names: Vec<Name>,
    /// Among equally severe findings of one kind, a larger rank is worse. Those with equal ranks keep their order.
    pub rank: u128,
    pub due_at: Option<Timestamp>,
    pub day: Option<Date>,
    pub visibility: Visibility,
    /// True if `message list` shows it too.
    pub is_message: bool,
}

/// When a finding gets an item of its own. Otherwise, it is only counted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    Always,
    AmongWorst,
    Never,
}

impl Fact {
    /// Creates a fact with the worst severity that its kind can have.
    pub fn new(kind: &'static Kind, topic: Topic) -> Fact {
        Fact {
            kind,
            topic,
            severity: kind.levels[0],
            name: Name::default(),
            other_names: Vec::new(),
            rank: 0,
            due_at: None,
            day: None,
            visibility: Visibility::AmongWorst,
            is_message: false,
        }
    }

    pub fn about(self, name: &str) -> Fact {
        Fact { name: name.into(), ..self }
    }

    pub fn also_about(mut self, name: &str) -> Fact {
        self.other_names.push(name.into());
        self
    }

    pub fn note_if(self, is_note: bool) -> Fact {
        debug_assert!(self.kind.levels.contains(&Severity::Info), "add notes to the levels of {}", self.kind.name);
        if is_note { Fact { severity: Severity::Info, ..self } } else { self }
    }

    pub fn ranked(self, rank: impl Into<u128>) -> Fact {
        Fact { rank: rank.into(), ..self }
    }

    /// Sets the deadline for preventing serious harm, which decides how urgent a warning is.
    pub fn due(self, deadline: impl Into<Timestamp>) -> Fact {
        Fact { due_at: Some(deadline.into()), ..self }
    }

    /// Completes a finding with the function that returns its text and advice.
    pub fn worded<'a>(self, words: impl FnOnce() -> (String, Advice) + 'a) -> Finding<'a> {
        Finding { fact: self, words: Box::new(words) }
    }

    pub fn into_item(self, text: String, advice: Advice) -> AttentionItem {
        AttentionItem {
            severity: self.severity,
            kind: self.kind.name.to_owned(),
            text,
            next_step: advice.step,
            command: advice.command,
            topic: self.topic,
            name: (!self.name.is_empty()).then(|| self.name.into()),
            remedy: Some(advice.remedy),
            target: advice.target,
            due_at: self.due_at,
            summarizes: None,
            can_accept: advice.can_accept,
            day: self.day,
        }
    }
}

/// What to do about a problem. [`AttentionItem`] explains the fields.
pub struct Advice {
    pub step: String,
    pub command: Option<String>,
    pub remedy: Remedy,
    pub target: Option<String>,
    pub can_accept: bool,
}

impl Advice {
    /// Creates advice with a next step and, unless `arguments` is empty, a suggested command.
    pub fn new(step: &str, arguments: &str) -> Advice {
        let command = (!arguments.is_empty()).then(|| format!("quartermaster {arguments}"));
        Advice { step: step.to_owned(), command, remedy: Remedy::Inspect, target: None, can_accept: false }
    }

    /// Sets the action to offer and, unless `target` is empty, the object that it applies to.
    pub fn offer(self, remedy: Remedy, target: &str) -> Advice {
        Advice { remedy, target: (!target.is_empty()).then(|| target.to_owned()), ..self }
    }
}
