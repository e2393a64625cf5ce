//! `license add`: installs license files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use quartermaster_client::ClientError;
use quartermaster_client::types::{self, PlannedLicense};
use quartermaster_signing::MAX_DOCUMENT_BYTES;
use quartermaster_types::text;
use serde_json::{Value, json};

use super::batch::Batch;
use super::summary::{summary, table};
use super::{COLUMNS, install_request, mix, replaced_ids, vendor};
use crate::{Context, Exit, Failure, Response, files, print};

pub(super) async fn run(context: &Context, files: Vec<PathBuf>, instead_of: Vec<String>) -> Result<(), Failure> {
    if files.len() > 1 && !instead_of.is_empty() {
        return Err(Failure::usage("--instead-of accepts only one license file"));
    }
    let client = context.client.connect()?;
    let replaced = replaced_ids(&client, instead_of).await?;

    let documents: Vec<_> = files.iter().map(|file| files::read(file, MAX_DOCUMENT_BYTES)).collect();
    let texts = documents.iter().flatten().filter_map(|document| text::decode_padded(document).ok());
    let planned = texts.map(|text| PlannedLicense::new(text, replaced.clone())).collect();
    let mut batch = Batch::begin(context, &client, planned).await;

    let bar = print::bar(files.len() as u64, "installing");
    let mut added: Vec<Response<types::License>> = Vec::new();
    let mut failed: Vec<(PathBuf, Failure)> = Vec::new();
    for (file, document) in files.into_iter().zip(documents) {
        let result = match document {
            Ok(document) => {
                let result = batch.install(install_request(document.clone(), &replaced)).await;
                result.map_err(|error| explain(error, &document))
            }
            Err(failure) => Err(failure),
        };
        match result {
            Ok(license) => added.push(license),
            // The other files may still be valid. Any other kind of failure would affect them too.
            Err(failure) if matches!(failure.exit, Exit::Refused | Exit::Usage) => failed.push((file, failure)),
            Err(failure) => {
                bar.finish_and_clear();
                added.iter().for_each(|license| say_added(context, license, &replaced));
                return Err(failure);
            }
        }
        bar.inc(1);
    }
    bar.finish_and_clear();

    let rows: Vec<Value> = added.iter().map(|license| license.json.clone()).collect();
    let output = match rows.as_slice() {
        [row] if failed.is_empty() => row.clone(),
        _ => json!({ "items": rows }),
    };
    if !added.is_empty() {
        let licenses = added.iter().map(|license| &**license);
        context.out.either(&output, || {
            if context.out.is_csv() {
                context.out.table(&Vec::from_iter(licenses.map(super::summary::csv_row)), &COLUMNS)
            } else {
                table(licenses)
            }
        })?;
    }
    added.iter().for_each(|license| say_added(context, license, &replaced));
    drop(batch);

    if added.iter().flat_map(|license| &license.terms).any(|term| matches!(term, types::Term::Seats { .. })) {
        // The licenses are already installed, so do not fail if this user may not list the others.
        let mut installed = client.licenses().await.unwrap_or_default();
        installed.retain(|license| !replaced.contains(&license.id));
        let warnings: BTreeSet<String> = added.iter().flat_map(|new| mix::warnings(new, &installed)).collect();
        warnings.iter().for_each(|warning| print::say(warning));
    }
    report_failures(context, &failed, !added.is_empty())
}

fn explain(error: ClientError, document: &[u8]) -> Failure {
    if let ClientError::Refused { error, .. } = &error
        && let Ok(text) = text::decode_padded(document)
        && let Some(failure) = vendor::diagnose(&text, &error.code)
    {
        return failure;
    }
    error.into()
}

/// Says what a license adds and what it replaces. `named` has the ids from `--instead-of`.
fn say_added(context: &Context, license: &types::License, named: &[String]) {
    let mut replaced: Vec<String> = license.replaced.iter().map(|old| print::plain(&old.text)).collect();
    // The response to a repeated request does not list the replaced licenses.
    let unlisted = named.iter().filter(|id| license.replaced.iter().all(|old| old.id != **id));
    replaced.extend(unlisted.map(|id| format!("license {id}")));

    let verb = if context.client.is_dry_run() { "would add" } else { "added" };
    let mut line = format!("{verb} {}", summary(license));
    if !replaced.is_empty() {
        line += &format!(", replacing {}", replaced.join(" and "));
    }
    context.out.say(&line);
}

/// Returns the result of `license add`. If the only file failed, that is its failure. Otherwise, each failure is
/// printed with its file name, and the last one determines the exit code.
fn report_failures(context: &Context, failed: &[(PathBuf, Failure)], has_added_any: bool) -> Result<(), Failure> {
    let Some((_, last)) = failed.last() else { return Ok(()) };
    if failed.len() == 1 && !has_added_any {
        return Err(last.clone());
    }

    for (file, failure) in failed {
        context.out.say(&format!("{}: {}", file.display(), failure.to_string().trim_end()));
    }
    Err(Failure { exit: last.exit, ..Failure::refused("some licenses could not be added") })
}
