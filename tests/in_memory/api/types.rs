//! The client's types read every response of this build and of the releases, and lose nothing of it.

use std::fs;
use std::path::Path;

use quartermaster::client::types;
use quartermaster_api::DialectId;
use quartermaster_api::native::openapi::document;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

fn through<T: Serialize + DeserializeOwned>(value: &Value) -> Result<Value, serde_json::Error> {
    serde_json::to_value(T::deserialize(value)?)
}

/// Reads a value as the type of this name and writes it again. `None` for what only the server has a type for.
fn round_trip(name: &str, is_page: bool, value: &Value) -> Option<Result<Value, serde_json::Error>> {
    macro_rules! by_name {
        ($($type:ident)*) => {
            match name {
                $(stringify!($type) if is_page => Some(through::<types::Page<types::$type>>(value)),
                stringify!($type) => Some(through::<types::$type>(value)),)*
                "UsageAnswer" => None,
                other => panic!("no type reads {other}"),
            }
        };
    }
    by_name!(Agent Attention BorrowAnswer CancelledWaiting Checksums Cluster CorrectedUsage Digest ErrorResponse ExpiringLicense Forecast Group Headroom Identity JournalChain JournalPage JournalRecord
        Key KnownRight License LicensedUse LicenseWarnings LoginAnswer Message NoticeReceipt OidcStatus Pool Renewals Rights Role Seat SeatAnswer SeatDay SeatProof SeatType
        Settings SignedPosition Slave SlaveIdentity Source SourceDay SourceFeature SourceHolder Stack Statement Ticket Token TokenAnswer UsageChanges UsageHistory UsageHours UsageTop
        UsageTotals User UserGroup WatchedLicense)
}

/// Returns true if `again` contains all of `original`. It may also have fields that a release did not know.
fn keeps(again: &Value, original: &Value) -> bool {
    match (again, original) {
        (_, Value::Object(fields)) => fields.iter().all(|(name, field)| keeps(&again[name], field)),
        (Value::Array(again), Value::Array(items)) => {
            again.len() == items.len() && again.iter().zip(items).all(|(again, item)| keeps(again, item))
        }
        _ => again == original,
    }
}

/// Checks one response, and returns whether it has a type.
fn check(document: &Value, (method, target): (&str, &str), status: &str, response: &Value) -> bool {
    let path: Vec<String> =
        target.split('?').next().unwrap_or_default().split('/').skip(1).map(str::to_owned).collect();
    let route = DialectId::Native.router().find(&path, method).and_then(|(template, _)| template.route(method));
    let Some(route) = route.filter(|_| !target.contains("dry_run")) else { return false };
    let schema = &document["paths"][route.path][method.to_lowercase()]["responses"][status]["content"];
    let schema = schema["application/json"]["schema"].to_string();
    let name = schema.split_once("schemas/").and_then(|(_, rest)| rest.split('"').next());
    let (name, is_page) = match name {
        _ if !status.starts_with('2') && response.get("results").is_none() => ("ErrorResponse", false),
        Some(name) => (name, schema.contains("\"next\"")),
        None => return false,
    };
    let Some(again) = round_trip(name, is_page, response) else { return false };
    let again = again.unwrap_or_else(|error| panic!("{method} {target} as {name}: {error}"));
    assert!(keeps(&again, response), "{method} {target} as {name}:\n{response}\n{again}");
    true
}

#[test]
fn every_response_of_the_transcripts_is_read() {
    let (document, mut read) = (document(), 0);
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/in_memory/api/transcripts/native"))
        .expect("a folder")
    {
        let text = fs::read_to_string(file.expect("a file").path()).expect("text");
        for (request, reply) in text.split("===\n").filter_map(|block| block.split_once("---\n")) {
            let line = request.lines().find(|line| !line.is_empty() && !line.starts_with(['#', '@']));
            let body = reply.split_once("\n\n").and_then(|(_, body)| serde_json::from_str(body).ok());
            if let (Some(request), Some(body)) = (line.and_then(|line| line.split_once(' ')), body) {
                read += usize::from(check(&document, request, &reply[..3], &body));
            }
        }
    }
    assert!(read > 150, "only {read} responses were read");
}

#[test]
fn every_response_of_the_releases_is_read() {
    let document = document();
    for release in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")).expect("a folder") {
        let text = fs::read_to_string(release.expect("a release").path().join("answers.json")).expect("its responses");
        // The changelog announces the removal of this field.
        let text = text.replace(r#""keeps_places":true,"#, "");
        let recorded: Vec<Value> = serde_json::from_str(&text).expect("a list");
        let is_exact = |one: &&Value| one["answer"].is_object() && !one.to_string().contains("<varies>");
        let read = recorded.iter().filter(is_exact).filter(|one| {
            let request = (one["method"].as_str().unwrap_or_default(), one["path"].as_str().unwrap_or_default());
            check(&document, request, &one["status"].to_string(), &one["answer"])
        });
        assert!(read.count() > 100);
    }
}
