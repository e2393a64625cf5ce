//! Plans the copies of vendors' licenses, and turns the plan's open decisions into questions.

use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::issuing::{
    Choices, Input, Inquiry, Obstacle, ObstacleKind, Outcome, Plan, Refusals, Skipped, name_and_id, short_id,
};
use quartermaster_types::api::{License, Timestamp};

use super::proposal::{Change, Proposal, Row};
use crate::api::{Problem, Result};
use crate::forms::Values;
use crate::forms::action::fingerprint;
use crate::view::{self, Choice, Control, sentence};

const KEEP: Answer = Answer { value: "add", label: "Keep both", note: "It is a renewal or another purchase." };
const REPLACE: Answer =
    Answer { value: "replace", label: "Replace the installed license", note: "It is removed in the same step." };
const ACCEPT: Answer = Answer { value: "accept", label: "Limit the accounts of this cluster", note: "" };

struct Answer {
    value: &'static str,
    label: &'static str,
    note: &'static str,
}

/// A decision that the user has to make.
pub(super) struct Question {
    /// The name of its input. It depends on the text, so that an answer never applies to another question.
    field: String,
    text: String,
    /// The id of the installed license that it is about, if any.
    license: Option<String>,
    answers: &'static [Answer],
    pub(super) chosen: Option<&'static str>,
}

/// The vendors' inputs, and the cluster that they are planned for.
pub(super) struct Import {
    pub(super) inputs: Vec<Input>,
    pub(super) installed: Vec<License>,
    pub(super) now: Timestamp,
    /// The id of the license that the form itself renews, or replaces.
    pub(super) renewed: Option<String>,
    pub(super) replaced: Option<String>,
}

impl Import {
    fn plan(&self, skipped: &mut Vec<Skipped>) -> Result<Plan<'_>> {
        Ok(Plan::new(&self.inputs, &self.installed, Moment(self.now.millis()), skipped)?)
    }

    pub(super) fn inquiries(&self) -> Result<Vec<Inquiry>> {
        let plan = self.plan(&mut Vec::new())?;
        if plan.changes().count() > super::MAX_JUDGED {
            return Err(super::too_many());
        }
        Ok(plan.inquiries()?)
    }

    /// Plans the copies with the answers in `values`.
    ///
    /// The first plan uses no answers, so that answered questions stay in the form. An answer can raise another
    /// question, so planning is repeated until no further answer applies.
    pub(super) fn propose(&self, values: &Values, refusals: &Refusals) -> Result<Proposal> {
        let mut choices = Choices { instead_of: Vec::from_iter(self.replaced.clone()), ..Choices::default() };
        let mut questions: Vec<Question> = Vec::new();
        loop {
            let mut skipped = Vec::new();
            let mut plan = self.plan(&mut skipped)?;
            plan.skip_refused(refusals);
            let applied = choices.clone();
            for obstacle in plan.decide(&applied, &self.installed)? {
                let question = Question::new(obstacle, values)?;
                if questions.iter().all(|earlier| earlier.license != question.license) {
                    question.apply(&mut choices);
                    questions.push(question);
                }
            }

            if choices == applied {
                self.check_subject(&plan)?;
                return Ok(Proposal { questions, ..self.describe(&plan, skipped) });
            }
        }
    }

    /// Refuses a plan that would install something, but ignore the license that the form is about.
    fn check_subject(&self, plan: &Plan<'_>) -> Result<()> {
        let find = |id: &Option<String>| self.installed.iter().find(|license| Some(&license.id) == id.as_ref());
        if let Some(old) = find(&self.renewed)
            && plan.changes().next().is_some()
            && !plan.steps.iter().any(|step| step.original.can_renew(old))
        {
            return Err(super::not_a_renewal(old));
        }

        if let Some(old) = find(&self.replaced).filter(|old| plan.keeps(old)) {
            let hint =
                "if the input still has it, remove it on the vendor's server first; to keep it, use Install or Renew";
            return Err(Problem::bad_input(format!("{} would stay installed", name_and_id(old))).hint(hint));
        }
        Ok(())
    }

    fn describe(&self, plan: &Plan<'_>, mut skipped: Vec<Skipped>) -> Proposal {
        let leftovers = plan.leftovers().cloned().collect();
        let mut proposal = Proposal { has_copies: true, leftovers, ..Proposal::default() };
        for step in &plan.steps {
            if let Some(license) = step.skipped() {
                skipped.push(license);
                continue;
            }

            let mut row = Row::new(step.outcome(), step.original.name(), &step.original.file);
            row.license = step.new.as_ref().or(step.copy).cloned();
            row.set_replaced(&step.replaced);
            proposal.rows.push(row);
            proposal.notes.extend(step.notes());
            if let Some(new) = &step.new {
                // The id of a copy is a hash of its terms, and does not depend on the key.
                let terms = new.id.clone();
                proposal.changes.push(Change { name: step.original.describe(), terms, unsigned: step.unsigned() });
            }
        }

        for Skipped { file, name, reason, outlasted_by, .. } in skipped {
            let replace =
                |id: String| format!("; if this input is up to date, use Replace on license {}", short_id(&id));
            let advice = outlasted_by.map_or_default(replace);
            proposal.rows.push(Row { detail: format!("{reason}{advice}"), ..Row::new(Outcome::Skipped, &name, &file) });
        }
        for input in self.inputs.iter().filter(|input| input.license_count() == 0) {
            proposal.notes.push(format!("there are no licenses in {}", input.name));
        }
        proposal
    }
}

impl Question {
    /// Fails if no answer can resolve the obstacle.
    fn new(obstacle: Obstacle, values: &Values) -> Result<Question> {
        let (license, answers): (Option<String>, &'static [Answer]) = match &obstacle.kind {
            ObstacleKind::PossibleDouble { id, can_replace_now: true } => (Some(id.clone()), &[KEEP, REPLACE]),
            ObstacleKind::PossibleDouble { id, can_replace_now: false } => (Some(id.clone()), &[KEEP]),
            ObstacleKind::OtherServer { id } => (Some(id.clone()), &[REPLACE]),
            ObstacleKind::AccountLimit => (None, &[ACCEPT]),
            _ => return Err(obstacle.into()),
        };

        let field = format!("_answer.{}", fingerprint(obstacle.message.as_bytes()));
        let chosen = answers.iter().map(|answer| answer.value).find(|value| *value == values.get(&field));
        Ok(Question { field, text: sentence(&obstacle.message), license, answers, chosen })
    }

    fn apply(&self, choices: &mut Choices) {
        // "Keep both" sets no choice, because `Choices::add` would also hide the questions that other answers raise.
        choices.limit_accounts |= self.chosen == Some(ACCEPT.value);
        if self.chosen == Some(REPLACE.value) {
            choices.instead_of.extend(self.license.clone());
        }
    }

    pub(super) fn input(&self) -> view::Input {
        let choices = self.answers.iter().map(|answer| Choice::new(answer.value, answer.label, answer.note)).collect();
        let control = if self.answers.len() == 1 { Control::Checkboxes(choices) } else { Control::Radios(choices) };
        view::Input::new(&self.field, &self.text, control).value(self.chosen.unwrap_or_default())
    }
}
