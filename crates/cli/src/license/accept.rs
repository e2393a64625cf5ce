//! `license accept-expiry`: records that the drop at a license's expiry is intended.

use clap::Args;
use quartermaster_client::types::{ExpiringLicense, Page};
use quartermaster_client::{Client, Request};
use quartermaster_presentation::fields::pointer;

use crate::accounting::renewal::license_rows;
use crate::print::{Field, Kind, grid, plain};
use crate::{Context, Failure, Response, labels};

const CSV_COLUMNS: &[Field] = &[
    ("ID", pointer!(ExpiringLicense.id), Kind::Plain),
    ("LABEL", pointer!(ExpiringLicense.label), Kind::Plain),
    ("EXPIRES", pointer!(ExpiringLicense.expires), Kind::Time),
];

#[derive(Debug, Args)]
pub(crate) struct AcceptExpiry {
    /// License names, labels, IDs or ID prefixes
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    /// Withdraw the acceptance, so that the expiry warns again
    #[arg(long)]
    undo: bool,
}

impl AcceptExpiry {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let mut ids = Vec::new();
        for name in self.ids {
            // A label can contain a comma, so a name is a list only if no license has all of it.
            let id = labels::license(&client, name).await?;
            if !id.contains(',') {
                ids.push(id);
                continue;
            }
            for part in id.split(',') {
                ids.push(labels::license(&client, part.to_owned()).await?);
            }
        }

        if self.undo {
            return withdraw(context, &client, &ids).await;
        }

        let page = Response::<Page<ExpiringLicense>>::to(Request::accept_expiry(&ids), &client).await?;
        if context.out.is_csv() {
            context.out.list(&page.json, CSV_COLUMNS)?;
        } else {
            context.out.either(&page.json, || table(&page.items))?;
        }
        let verb = if context.client.is_dry_run() { "would accept" } else { "accepted" };
        for license in &page.items {
            context.out.say(&format!("{verb} the expiry of {}", plain(license.name())));
        }
        Ok(())
    }
}

async fn withdraw(context: &Context, client: &Client, ids: &[String]) -> Result<(), Failure> {
    let verb = if context.client.is_dry_run() { "would withdraw" } else { "withdrew" };
    let mut lines = Vec::new();
    for id in ids {
        // A user who may not read the license can still withdraw the acceptance.
        lines.push(if client.license(id).await.is_ok_and(|license| license.acceptance.is_none()) {
            format!("the expiry of license {id} is not accepted")
        } else {
            format!("{verb} the acceptance of license {id}")
        });
    }

    // An acceptance that no longer holds is not shown, but is still stored.
    client.withdraw_acceptance(ids).await?;
    lines.iter().for_each(|line| context.out.say(line));
    Ok(())
}

fn table(licenses: &[ExpiringLicense]) -> String {
    let heads = ["LICENSE", "EXPIRES", "LOSES", "CHANGE", "RECENT PEAK"];
    let mut rows: Vec<Vec<String>> = licenses.iter().flat_map(license_rows).collect();
    rows.iter_mut().for_each(|row| row.truncate(heads.len()));
    grid(&heads, rows, &[4])
}
