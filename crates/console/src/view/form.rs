//! A form and its inputs.

use askama::Template;

use super::Prose;
use super::cell::{readable, words};
use crate::url::Url;

#[derive(Default, Template)]
#[template(path = "form.html")]
pub(crate) struct Form {
    /// True if the form changes something, false for a filter.
    pub(crate) is_post: bool,
    pub(crate) address: String,
    pub(crate) hidden: Vec<(String, String)>,
    /// Inputs that are hidden until the user asks to change them.
    pub(crate) collapsed: Vec<Input>,
    pub(crate) inputs: Vec<Input>,
    pub(crate) button: &'static str,
    pub(crate) is_dangerous: bool,
    pub(crate) is_disabled: bool,
    pub(crate) cancel: Option<Url>,
}

#[derive(Template)]
#[template(path = "input.html")]
pub(crate) struct Input {
    pub(crate) name: String,
    pub(crate) label: String,
    pub(crate) hint: &'static str,
    /// The current text. For checkboxes, it has a line for each one that is checked.
    pub(crate) value: String,
    pub(crate) control: Control,
    pub(crate) is_required: bool,
    pub(crate) autocomplete: &'static str,
}

pub(crate) enum Control {
    /// An `input` of this type.
    Line(&'static str),
    /// A line of text, with values that the browser offers.
    Suggestions(Vec<String>),
    Lines,
    /// A file, or its text. If the file input has a name of its own, it takes several files.
    Document(Option<&'static str>),
    Checkbox,
    Select(Vec<Choice>),
    Checkboxes(Vec<Choice>),
    Radios(Vec<Choice>),
}

/// One option of a select, or one checkbox or radio button.
pub(crate) struct Choice {
    value: String,
    label: String,
    /// A description of the choice; may be empty.
    note: String,
}

impl Choice {
    pub(crate) fn new(value: &str, label: &str, note: &str) -> Choice {
        Choice { value: value.to_owned(), label: readable(label), note: readable(note) }
    }

    /// Creates a choice whose label is its value. An empty value is labeled "any".
    pub(crate) fn name(name: &str) -> Choice {
        Choice::new(name, if name.is_empty() { "any" } else { name }, "")
    }
}

impl Form {
    pub(crate) fn post(url: &Url, inputs: Vec<Input>, button: &'static str) -> Form {
        Form { is_post: true, address: url.to_string(), inputs, button, ..Form::default() }
    }

    /// Creates a form that sets some parameters of an address, and keeps the others.
    pub(crate) fn get(url: Url, inputs: Vec<Input>, button: &'static str) -> Form {
        let Url { path, pairs } = inputs.iter().fold(url, |url, input| url.with(&input.name, ""));
        Form { address: path, hidden: pairs, inputs, button, ..Form::default() }
    }
}

impl Input {
    pub(crate) fn new(name: &str, label: &str, control: Control) -> Input {
        let name = name.to_owned();
        let label = readable(label);
        Input { name, label, hint: "", value: String::new(), control, is_required: false, autocomplete: "off" }
    }

    pub(crate) fn value(self, value: &str) -> Input {
        Input { value: value.to_owned(), ..self }
    }

    /// Returns the type of the `input` element for each of several choices.
    const fn choice_type(&self) -> &'static str {
        if matches!(self.control, Control::Radios(_)) { "radio" } else { "checkbox" }
    }

    fn has(&self, choice: &str) -> bool {
        self.value.lines().any(|line| line == choice)
    }
}

impl Control {
    pub(crate) fn select(choices: impl IntoIterator<Item = impl ToString>) -> Control {
        Control::Select(choices.into_iter().map(|choice| Choice::name(&choice.to_string())).collect())
    }

    /// Creates a select of API keywords with readable labels.
    pub(crate) fn words<'a>(choices: impl IntoIterator<Item = &'a str>) -> Control {
        let choice = |word: &str| Choice::new(word, &words(if word.is_empty() { "any" } else { word }), "");
        Control::Select(choices.into_iter().map(choice).collect())
    }
}
