//! Reads the journal forwards for `journal tail`, one page at a time.
//!
//! A failed request leaves the position where it was, so `--follow` outlasts an outage by asking again. With a cursor
//! file, it also outlasts a restore.

use std::time::Duration;

use quartermaster_client::{Client, ClientError, Journal};
use serde_json::Value;

use super::cursor::{Cursor, Lineage};
use super::printer::Printer;
use crate::{Failure, print, until_terminated};

/// The pause after a failed request. The client has already tried all nodes for its whole timeout.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Forward<'a> {
    pub(super) client: &'a Client,
    pub(super) journal: Journal,
    pub(super) cursor: Option<Cursor>,
    pub(super) follow: bool,
}

impl Forward<'_> {
    /// Prints the records after the journal's position. With `follow`, keeps waiting for new ones.
    pub(super) async fn print(mut self, printer: &mut Printer<'_>) -> Result<(), Failure> {
        if self.cursor.is_none() {
            return self.print_pages(printer).await;
        }

        // Nothing is awaited between printing a page and saving its position, so a stop by this signal repeats nothing.
        until_terminated(self.print_pages(printer)).await?.ok_or_else(Failure::interrupted)?
    }

    async fn print_pages(&mut self, printer: &mut Printer<'_>) -> Result<(), Failure> {
        let mut is_cut_off = false;
        loop {
            let page = match self.read(printer).await {
                Ok(page) => page,
                Err(error) if self.follow && may_pass(&error) => {
                    if !std::mem::replace(&mut is_cut_off, true) {
                        let reason =
                            error.tried().first().map_or_else(|| error.to_string(), |attempt| attempt.why.clone());
                        print::say(&format!(
                            "warning: cannot read the journal ({reason}); trying again until the cluster responds"
                        ));
                    }
                    tokio::time::sleep(error.retry_after().unwrap_or(RETRY_PAUSE)).await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            if std::mem::take(&mut is_cut_off) {
                print::say("note: the cluster responds again");
            }

            match page {
                Page::Records(records) => {
                    let is_done = records.is_empty() && !self.follow;
                    self.deliver(records, printer)?;
                    if is_done {
                        return Ok(());
                    }
                }
                Page::AnotherCluster(lineage) => self.switch_to(lineage)?,
            }
        }
    }

    async fn read(&mut self, printer: &Printer<'_>) -> Result<Page, ClientError> {
        let records = if self.follow {
            self.journal.poll().await
        } else {
            self.journal.page_with_progress(printer.progress()).await
        };
        match records {
            Err(error) if self.cursor.is_some() && is_another_cluster(&error) => {
                Lineage::read(self.client).await.map(Page::AnotherCluster)
            }
            records => records.map(Page::Records),
        }
    }

    /// Prints a page, and then saves the position after it.
    fn deliver(&mut self, mut records: Vec<Value>, printer: &mut Printer<'_>) -> Result<(), Failure> {
        let Some(cursor) = &mut self.cursor else { return printer.print(&records) };
        for record in records.iter_mut().filter_map(Value::as_object_mut) {
            record.insert("cluster_id".to_owned(), cursor.position().cluster_id.clone().into());
        }
        printer.print(&records)?;
        cursor.advance(self.journal.position())
    }

    fn switch_to(&mut self, lineage: Lineage) -> Result<(), Failure> {
        let Some(cursor) = &mut self.cursor else { return Ok(()) };
        if !self.follow {
            self.journal.end_at(lineage.position.seq);
        }
        print::say(&cursor.switch_to(lineage)?);
        self.journal.seek(&cursor.position().cluster_id, cursor.position().seq);
        Ok(())
    }
}

enum Page {
    Records(Vec<Value>),
    /// The addresses lead to another cluster than the cursor's.
    AnotherCluster(Lineage),
}

fn is_another_cluster(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { error, .. } if error.code == "another_cluster")
}

/// Returns true unless the cluster has refused the request for good, as it does with a revoked token.
const fn may_pass(error: &ClientError) -> bool {
    !matches!(error, ClientError::Config(_)) && matches!(error.node_status(), None | Some(408 | 429 | 500..))
}
