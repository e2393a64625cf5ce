//! Prints the steps of a plan, and sends them to the cluster.

use quartermaster_client::Client;
use quartermaster_types::quantity::counted;
use serde_json::{Value, json};

use super::current::Etags;
use super::step::Step;
use crate::print::{self, Field};
use crate::{Context, Failure};

/// Without a terminal, a progress line is printed after this many steps.
const STEPS_PER_LINE: usize = 500;

pub(super) fn show(context: &Context, steps: &[&Step]) -> Result<(), Failure> {
    const COLUMNS: [Field; 4] = [
        ("ACTION", "/action", print::Kind::Plain),
        ("KIND", "/kind", print::Kind::Plain),
        ("NAME", "/name", print::Kind::Plain),
        ("CHANGES", "/changes", print::Kind::Plain),
    ];
    if steps.is_empty() {
        print::say("nothing to change");
    }
    context.out.either(&json!({ "steps": steps }), || {
        let row = |[action, kind, name, changes]: [String; 4]| json!({ "action": action, "kind": kind, "name": name, "changes": changes });
        let rows: Vec<Value> = steps.iter().map(|step| row(step.words())).collect();
        if rows.is_empty() && context.out.is_table() { String::new() } else { context.out.table(&rows, &COLUMNS) }
    })
}

pub(super) struct Progress {
    bar: indicatif::ProgressBar,
    done: usize,
    total: usize,
}

impl Progress {
    pub(super) fn new(total: usize) -> Progress {
        Progress { bar: print::bar(total as u64, "applying"), done: 0, total }
    }

    /// Corrects the total after the rest of a plan has been planned again.
    pub(super) const fn set_remaining(&mut self, steps: usize) {
        self.total = self.done + steps;
    }

    pub(super) fn finish(self) {
        self.bar.finish_and_clear();
        print::say(&format!("applied {}", counted(self.done as u64, "step")));
    }

    /// Sends each step as a conditional write, on the version that was read or that the previous step returned.
    pub(super) async fn run(&mut self, client: &Client, steps: Vec<Step>, etags: &mut Etags) -> Result<(), Failure> {
        self.bar.set_length(self.total as u64);
        for step in steps {
            let object = (step.kind, step.name.clone());
            let request = match etags.remove(&object) {
                Some(etag) => step.request.clone().if_match(Some(&etag)),
                None => step.request.clone(),
            };
            let reply = client.send(request).await.and_then(|reply| reply.json());
            let reply = reply.map_err(|error| self.stopped(&step, error.into()))?;

            etags.extend(reply["etag"].as_str().map(|etag| (object, etag.to_owned())));
            self.done += 1;
            self.bar.inc(1);
            if self.bar.is_hidden() && self.done.is_multiple_of(STEPS_PER_LINE) {
                print::say(&format!("{} of {} steps", self.done, self.total));
            }
        }
        Ok(())
    }

    fn stopped(&self, step: &Step, failure: Failure) -> Failure {
        self.bar.finish_and_clear();
        let left = self.total - self.done;
        print::say(&format!(
            "stopped at \"{}\": {} completed, {left} remaining; run the command again to continue",
            step.title(),
            self.done
        ));
        failure
    }
}
