//! Changes the list of a pool's slaves.
//!
//! The pool is read, and its new list is written on the condition that nobody has changed the pool meanwhile. Otherwise
//! `Editor::write` returns `None`, and the edit starts over. With `--replay`, nothing is written, and the command shows
//! how the change would have affected recent days.

use quartermaster_client::types::{Pool, PoolChanges};
use quartermaster_client::{Client, Request};

use super::FIELDS;
use crate::dry_run::replay::Replay;
use crate::list_edit::{Editor, List, ListMode, Syntax, Target};
use crate::{Context, Failure};

const SLAVES: List = List { option: "--slave", noun: "slaves", syntax: Syntax::Slave };

/// An edit whose `changes.slaves` replace a pool's slaves, or are removed from them.
pub(super) struct SlavesEdit<'a> {
    pub(super) pool: &'a str,
    pub(super) changes: PoolChanges,
    pub(super) mode: ListMode,
    pub(super) replay: Replay,
}

impl SlavesEdit<'_> {
    pub(super) async fn run(mut self, context: &Context, client: &Client) -> Result<(), Failure> {
        let given = self.changes.slaves.take().unwrap_or_default();
        let target = Target { kind: "pool", name: self.pool, command: "pool edit" };
        let mut editor = Editor::new(context, client, target, self.mode);

        loop {
            let pool: Option<Pool> = editor.read(Request::pool(self.pool)).await?;
            let current = pool.as_ref().map_or(&[][..], |pool| &pool.slaves);
            let slaves = editor.apply(&SLAVES, current, &given);
            if self.mode.remove
                && let Some(pool) = &pool
            {
                check_no_literals(pool, &slaves)?;
            }

            self.changes.slaves = Some(slaves);
            let request = Request::edit_pool(self.pool, &self.changes);
            if self.replay.is_requested() {
                editor.report();
                return self.replay.send(context, client.clone(), request, |_| Ok(())).await;
            }
            if let Some(reply) = editor.write(request).await? {
                return context.out.one(&reply.json()?, &FIELDS);
            }
        }
    }
}

/// Fails if `slaves` has a *literal*: a name such as `web-*` that was stored before the cluster supported patterns, and
/// matches only itself. Writing it back would turn it into a pattern that matches other slaves.
fn check_no_literals(pool: &Pool, slaves: &[String]) -> Result<(), Failure> {
    match pool.literal_slaves.iter().find(|name| slaves.contains(name)) {
        Some(name) => Err(Failure::refused(format!("this change would turn the slave `{name}` into a pattern"))
            .hint("remove that slave too, or enter it again with --append if it should be a pattern")),
        None => Ok(()),
    }
}
