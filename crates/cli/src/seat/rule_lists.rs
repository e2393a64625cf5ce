//! The options of `seat rules` that set lists: who is allowed, who is denied, and who has priority.
//!
//! The API replaces whole lists. An `Editor` therefore reads the current rules, applies the given entries, and writes
//! the result unless someone else has changed the rules meanwhile, in which case the edit starts over. It also notes
//! each *loss*, which is something that the change removes, and prints the options that restore it.

use std::collections::BTreeMap;

use clap::Args;
use quartermaster_client::types::{SeatRules, SeatRulesChanges, SeatType};
use quartermaster_client::{Client, Reply, Request};
use quartermaster_types::quantity;

use crate::list::{Names, all, names};
use crate::list_edit::{Editor, LISTS, List, ListMode, Syntax, Target, summarize};
use crate::{Context, Failure};

const ALLOWED: List = List { option: "--allow", noun: "allowed users and groups", syntax: Syntax::Name };
const DENIED: List = List { option: "--deny", noun: "denied users and groups", syntax: Syntax::Name };
const PRIORITIES: List = List { option: "--priority", noun: "priorities", syntax: Syntax::NameWithNumber };

#[derive(Debug, Clone, Args)]
pub(super) struct RuleLists {
    /// Allow only these users and groups (user:NAME or group:NAME), replacing the allow list; can be repeated
    #[arg(long, value_name = "FOR", value_parser = names, group = LISTS)]
    allow: Vec<Names>,
    /// Allow everyone who has permission to take seats
    #[arg(long, conflicts_with = "allow")]
    allow_all: bool,
    /// Deny these users and groups, even if they are allowed, replacing the deny list; can be repeated
    #[arg(long, value_name = "FOR", value_parser = names, group = LISTS)]
    deny: Vec<Names>,
    /// Clear the deny list
    #[arg(long, conflicts_with = "deny")]
    deny_nobody: bool,
    /// Queue priority from 1 to 255, such as user:ann=9, replacing all priorities; can be repeated
    #[arg(long = "priority", value_name = "FOR=N", value_parser = names, group = LISTS)]
    priorities: Vec<Names>,
    #[command(flatten)]
    mode: ListMode,
}

impl RuleLists {
    /// Returns true if no list is to be changed.
    pub(super) fn is_empty(&self) -> bool {
        self.allow.is_empty()
            && self.deny.is_empty()
            && self.priorities.is_empty()
            && !self.allow_all
            && !self.deny_nobody
    }

    /// Checks that each priority has the form `FOR=N`. With `--remove`, no number is needed, so nothing is checked.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.given_priorities().map(drop)
    }

    /// Sends `changes` together with the new lists.
    pub(super) async fn send(
        &self,
        context: &Context,
        client: &Client,
        name: &str,
        mut changes: SeatRulesChanges,
    ) -> Result<Reply, Failure> {
        let target = Target { kind: "seat type", name, command: "seat rules" };
        let mut editor = Editor::new(context, client, target, self.mode);

        loop {
            let seat_type: Option<SeatType> = editor.read(Request::seat_type(name)).await?;
            let rules = seat_type.and_then(|seat_type| seat_type.rules);
            changes.allow = self.new_allow_list(&mut editor, rules.as_ref())?;
            changes.deny = self.new_deny_list(&mut editor, rules.as_ref());
            changes.priorities = self.new_priorities(&mut editor, rules.as_ref())?;

            if let Some(reply) = editor.write(Request::set_seat_rules(name, &changes)).await? {
                return Ok(reply);
            }
        }
    }

    /// Returns the value of [`SeatRulesChanges::allow`]: `None` leaves the list unchanged, and `Some(None)` removes it.
    /// Having no list allows everyone, and an empty one allows nobody.
    fn new_allow_list(
        &self,
        editor: &mut Editor<'_>,
        rules: Option<&SeatRules>,
    ) -> Result<Option<Option<Vec<String>>>, Failure> {
        let current = rules.and_then(|rules| rules.allow.as_deref());
        if self.allow_all {
            if let Some(current) = current.filter(|current| !current.is_empty()) {
                editor.note_loss(format!("the allow list: {}", summarize(current)), ALLOWED.as_options(current));
            }
            return Ok(Some(None));
        }
        if self.allow.is_empty() {
            return Ok(None);
        }

        if current.is_none() && !self.mode.replaces() {
            return Err(Failure::refused("this seat type has no allow list, so everyone is allowed").hint(
                "to shut someone out, use --deny FOR --append; to allow only certain users, use --allow on its own",
            ));
        }
        // Adding an allow list to a type that had none shuts out everyone who is not on it. `rules` is `None` if they
        // could not be read, and it is then unknown whether the type had a list.
        if current.is_none() && rules.is_some() {
            editor.note_loss("the access of everyone who is not listed".to_owned(), "--allow-all".to_owned());
        }

        let allowed = editor.apply(&ALLOWED, current.unwrap_or_default(), &all(self.allow.clone()));
        if allowed.is_empty() {
            editor.remark("the allow list is empty, so nobody may take a seat; --allow-all removes it".to_owned());
        }
        Ok(Some(Some(allowed)))
    }

    fn new_deny_list(&self, editor: &mut Editor<'_>, rules: Option<&SeatRules>) -> Option<Vec<String>> {
        let current = rules.map_or(&[][..], |rules| &rules.deny);
        if self.deny_nobody {
            editor.note_change(&DENIED, current, &[]);
            return Some(Vec::new());
        }
        if self.deny.is_empty() {
            return None;
        }
        Some(editor.apply(&DENIED, current, &all(self.deny.clone())))
    }

    fn new_priorities(
        &self,
        editor: &mut Editor<'_>,
        rules: Option<&SeatRules>,
    ) -> Result<Option<BTreeMap<String, u8>>, Failure> {
        if self.priorities.is_empty() {
            return Ok(None);
        }

        let current = rules.map_or_default(|rules| format_priorities(&rules.priorities));
        let new = editor.apply(&PRIORITIES, &current, &self.given_priorities()?);
        parse_priorities(&new).map(Some)
    }

    /// Returns the values of `--priority`. Unless they are to be removed, they are parsed and formatted again, so that
    /// they can be compared as text with the current ones.
    fn given_priorities(&self) -> Result<Vec<String>, Failure> {
        let given = all(self.priorities.clone());
        if self.mode.remove { Ok(given) } else { Ok(format_priorities(&parse_priorities(&given)?)) }
    }
}

fn format_priorities(priorities: &BTreeMap<String, u8>) -> Vec<String> {
    priorities.iter().map(|(principal, priority)| format!("{principal}={priority}")).collect()
}

fn parse_priorities(entries: &[String]) -> Result<BTreeMap<String, u8>, Failure> {
    let mut priorities = BTreeMap::new();
    for entry in entries {
        let invalid = |reason: &str| Failure::usage(format!("invalid value '{entry}' for --priority: {reason}"));
        let (principal, number) =
            entry.rsplit_once('=').ok_or_else(|| invalid("expected FOR=N, such as user:ann=9"))?;
        let priority = quantity::count::<u8>(number)
            .map_err(|_no_number| invalid("the priority must be between 1 and 255, without a sign"))?;
        priorities.insert(principal.to_owned(), priority);
    }
    Ok(priorities)
}
