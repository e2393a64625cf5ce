//! Every response and every accepted request body in the transcripts matches the OpenAPI document.

use std::collections::BTreeSet;
use std::path::Path;

use quartermaster_api::native::openapi::document;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_api::{DialectId, router};
use serde_json::{Value, json};

/// The first six need several nodes; they answer like `GET /cluster`, or without a body. The next two need newer rules than
/// the transcripts begin with: `unlockUser` answers like `getUser`, `savedBackup` without a body. A backup needs files, a
/// signature a key, and `loginWithIdToken`, `attachIdentity` and `movePeople` a provider. The last is the document itself.
const UNSEEN: [&str; 16] = [
    "promote",
    "removeMember",
    "transferLeader",
    "upgradeRules",
    "updateMember",
    "setTime",
    "unlockUser",
    "savedBackup",
    "getBackup",
    "signPosition",
    "proveSession",
    "trueUpReport",
    "loginWithIdToken",
    "attachIdentity",
    "movePeople",
    "openapi",
];

/// Returns the document with closed schemas, so that an undocumented field fails validation.
fn closed(mut document: Value) -> Value {
    let text = document.to_string();
    let parts: BTreeSet<String> = text
        .match_indices("\"allOf\":[")
        .flat_map(|(at, _)| {
            text[at..].split(']').next().unwrap_or_default().split("schemas/").skip(1).collect::<Vec<_>>()
        })
        .filter_map(|rest| rest.split('"').next().map(str::to_owned))
        .collect();
    let schemas = document["components"]["schemas"].as_object_mut().expect("has schemas");
    for (name, schema) in schemas {
        let composed = schema.get("allOf").is_some();
        if composed || (schema.get("properties").is_some() && !parts.contains(name)) {
            schema["unevaluatedProperties"] = json!(false);
        }
    }
    document
}

/// Validates a value against one of the document's schemas, and returns the errors.
fn wrong(document: &Value, schema: &Value, value: &Value) -> Vec<String> {
    let mut whole = schema.clone();
    whole["components"] = document["components"].clone();
    let validator = jsonschema::draft202012::new(&whole).expect("is a schema");
    validator.iter_errors(value).map(|error| format!("{}: {error}", error.instance_path())).collect()
}

fn check(document: &Value, block: &str, good: &mut BTreeSet<&'static str>, breaches: &mut Vec<String>) {
    let Some((request, response)) = block.split_once("---\n") else { return };
    let mut lines = request.lines().skip_while(|line| line.is_empty() || line.starts_with(['#', '@']));
    let Some((method, target)) = lines.next().and_then(|line| line.split_once(' ')) else { return };
    let path: Vec<String> =
        target.split('?').next().unwrap_or_default().split('/').skip(1).map(str::to_owned).collect();
    let Some(route) = DialectId::Native.router().find(&path, method).and_then(|(template, _)| template.route(method))
    else {
        return;
    };
    let status = response.lines().next().unwrap_or_default();
    let operation = &document["paths"][route.path][method.to_lowercase()];
    let mut complain = |what: &str, found: Vec<String>| {
        breaches.extend(found.into_iter().map(|error| format!("{method} {target} {status} {what}: {error}")));
    };
    let named = &operation["responses"][status];
    if status.starts_with('2') {
        good.insert(route.docs.id);
        if named.is_null() {
            complain("status", vec!["it is not documented".to_owned()]);
        }
        let body: String = lines.skip_while(|line| !line.is_empty()).skip(1).collect::<Vec<_>>().join("\n");
        let takes = &operation["requestBody"]["content"]["application/json"]["schema"];
        if let (false, Ok(body)) = (takes.is_null(), serde_json::from_str::<Value>(&body)) {
            complain("request", wrong(document, takes, &body));
        }
    }
    let answer = if named.is_null() { &operation["responses"]["default"] } else { named };
    let text = response.split_once("\n\n").map_or("", |(_, text)| text);
    if let (Ok(mut value), Some(schema)) =
        (serde_json::from_str::<Value>(text), answer["content"]["application/json"].get("schema"))
    {
        // This parameter adds the fields of another schema to the response of any write. A write that normally has no
        // body lists that schema itself.
        if target.contains("changes=true") && status.starts_with('2') && schema.get("anyOf").is_none() {
            let fields = value.as_object_mut().expect("is an object");
            let changes = json!({"changes": fields.remove("changes"), "more_changes": fields.remove("more_changes")});
            complain("changes", wrong(document, &json!({"$ref": "#/components/schemas/DryRunChanges"}), &changes));
        }
        complain("answer", wrong(document, schema, &value));
    }
}

#[test]
fn every_response_in_the_transcripts_matches_the_document() {
    let document = closed(document());
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/in_memory/api/transcripts/native");
    let (mut good, mut breaches) = (BTreeSet::new(), Vec::new());
    for file in std::fs::read_dir(folder).expect("has transcripts") {
        let text = std::fs::read_to_string(file.expect("is a file").path()).expect("is text");
        text.split("===\n").for_each(|block| check(&document, block, &mut good, &mut breaches));
    }
    assert!(breaches.is_empty(), "{}", breaches.join("\n"));
    let missing: Vec<_> = ROUTES
        .iter()
        .map(|route: &router::Route| route.docs.id)
        .filter(|id| !good.contains(id) && !UNSEEN.contains(id))
        .collect();
    assert_eq!(missing, Vec::<&str>::new(), "no transcript has a good answer of these");
}
