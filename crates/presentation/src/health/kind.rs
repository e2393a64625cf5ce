//! The properties of a kind of attention item. [`kinds`] has a row for each kind.

use quartermaster_types::api::{AttentionItem, ForecastKind, Severity};

use super::{Advice, kinds};

/// A kind of attention item.
#[derive(Debug)]
pub struct Kind {
    /// The item's `kind` in the API.
    pub name: &'static str,
    /// The severities that its items can have, worst first.
    pub levels: &'static [Severity],
    /// What an item means, in the manual's Markdown.
    pub meaning: &'static str,
    pub impact: Impact,
    /// The part of the forecast that its items repeat.
    pub forecast: Option<ForecastKind>,
    /// True if the next step contains a name that a user has chosen. All other steps are fixed sentences.
    pub has_name_in_step: bool,
    /// The alerts that ordinarily report the same fault before it does harm. Without any, NeedsAttention reports it.
    pub alerts: &'static [&'static str],
    /// How the alert differs from the item, for the manual; empty if it does not.
    pub when: &'static str,
    /// True if a viewer does not see the items, so that they have no metric.
    pub is_private: bool,
    summary: Summary,
}

impl PartialEq for Kind {
    fn eq(&self, other: &Kind) -> bool {
        self.name == other.name
    }
}

/// How soon a warning hurts, whatever its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impact {
    /// It holds up jobs or logs now. The kind with the smaller number is listed first.
    Blocking(u8),
    /// It is about today's volume, which can be corrected until midnight.
    Today,
    Later,
}

/// The wording of the item that stands for those of a kind that are not listed.
#[derive(Debug)]
struct Summary {
    /// The text, in which `#` stands for their number.
    text: &'static str,
    step: &'static str,
    command: &'static str,
}

impl Kind {
    /// Returns the kind with this name, or `None` if only a newer node has it.
    pub fn named(name: &str) -> Option<&'static Kind> {
        kinds::all().find(|kind| kind.name == name)
    }

    /// Returns the kind of an item, or `None` if only a newer node has it.
    pub fn of(item: &AttentionItem) -> Option<&'static Kind> {
        Kind::named(&item.kind)
    }

    /// Returns true if the item has this kind.
    pub fn includes(&self, item: &AttentionItem) -> bool {
        item.kind == self.name
    }

    /// Returns the text and the advice of the item that stands for `count` unlisted ones.
    pub fn summarize(&self, count: usize) -> (String, Advice) {
        let Summary { text, step, command } = self.summary;
        (text.replace('#', &count.to_string()), Advice::new(step, command))
    }
}

/// The builder for the rows of the table.
impl Kind {
    pub(super) const fn new(name: &'static str, levels: &'static [Severity], meaning: &'static str) -> Kind {
        let step = "resolve the listed ones to see the others";
        Kind {
            name,
            levels,
            meaning,
            impact: Impact::Later,
            forecast: None,
            has_name_in_step: false,
            alerts: &[],
            when: "",
            is_private: false,
            summary: Summary { text: "more problems of this kind: #", step, command: "" },
        }
    }

    pub(super) const fn impact(self, impact: Impact) -> Kind {
        Kind { impact, ..self }
    }

    pub(super) const fn repeats(self, forecast: ForecastKind) -> Kind {
        Kind { forecast: Some(forecast), ..self }
    }

    pub(super) const fn with_name_in_step(self) -> Kind {
        Kind { has_name_in_step: true, ..self }
    }

    pub(super) const fn alerts(self, alerts: &'static [&'static str]) -> Kind {
        Kind { alerts, ..self }
    }

    pub(super) const fn when(self, when: &'static str) -> Kind {
        Kind { when, ..self }
    }

    pub(super) const fn private(self) -> Kind {
        Kind { is_private: true, ..self }
    }

    /// Sets the text of the summary.
    pub(super) const fn rest(self, text: &'static str) -> Kind {
        Kind { summary: Summary { text, ..self.summary }, ..self }
    }

    /// Sets the next step and the command of the summary.
    pub(super) const fn listed_by(self, step: &'static str, command: &'static str) -> Kind {
        Kind { summary: Summary { step, command, ..self.summary }, ..self }
    }
}
