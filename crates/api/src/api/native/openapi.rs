//! The OpenAPI 3.1 document. It is generated from the route table, so it lists exactly the routes that exist.

use quartermaster_core::domain::origin::MAX_REASON_CHARS;
use serde_json::{Map, Value, json};
use utoipa::{PartialSchema as _, ToSchema as _};

use super::handlers::slave::ORDERS;
use super::routes::ROUTES;
use super::schema::{DryRunChanges, DryRunReplay, PeriodPreset, Refusal};
use crate::api::MAX_IDEMPOTENCY_KEY_BYTES;
use crate::api::Needs;
use crate::api::router::{Route, Schema, Shape, one};

/// The fields that a dry run adds to its response on request.
const CHANGES: Shape = one::<DryRunChanges>();
const REPLAY: Shape = one::<DryRunReplay>();

/// The document.
///
/// # Panics
/// Never: schemas are plain JSON.
#[must_use]
pub fn document() -> Value {
    let mut schemas = vec![(Refusal::name().into_owned(), Refusal::schema())];
    let mut paths = Map::new();
    for route in ROUTES {
        let replay = route.query.contains(&"replay").then_some(REPLAY);
        for shape in [route.docs.request, route.docs.response.or(Some(CHANGES)), replay].into_iter().flatten() {
            if let Shape::One(schema) | Shape::Page(schema) | Shape::OneOrLines(schema) = shape {
                (schema.collect)(&mut schemas);
            }
        }
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.method.to_ascii_lowercase()] = operation(route);
    }
    let mut components: Map<String, Value> = schemas
        .into_iter()
        .map(|(name, schema)| (name, serde_json::to_value(schema).expect("a schema is plain JSON")))
        .collect();
    components.insert("Error".to_owned(), error_schema());
    // The last variant of each is the client's fallback for data from a newer node. No node ever sends it.
    for name in ["Event", "EventTerm", "Term"] {
        components[name]["oneOf"].as_array_mut().map(Vec::pop);
    }
    let is_word = |schema: &Value| schema["enum"].is_array() || schema["format"].is_string();
    let (words, mut components): (Map<_, _>, Map<_, _>) =
        components.into_iter().partition(|(_, schema)| is_word(schema));
    components.values_mut().for_each(|schema| simplify(schema, &words));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Quartermaster",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "A high-availability license master. It manages licenses, stacks, pools, slaves and usage, \
                 and any node can serve any request.",
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "security": [{"bearer": []}, {"basic": []}],
        "paths": paths,
        "components": {
            "schemas": components,
            "securitySchemes": {
                "bearer": {"type": "http", "scheme": "bearer"},
                "basic": {"type": "http", "scheme": "basic"},
            },
        },
    })
}

/// Inlines the schemas of times, dates and states, so that they remain strings in generated clients. Also replaces
/// `oneOf` with `anyOf`, because a license term may match more than one variant.
fn simplify(schema: &mut Value, words: &Map<String, Value>) {
    match schema {
        Value::Object(members) => {
            members.values_mut().for_each(|member| simplify(member, words));
            let name = members.get("$ref").and_then(Value::as_str).and_then(|path| path.rsplit('/').next());
            if let Some(Value::Object(word)) = name.and_then(|name| words.get(name)) {
                members.remove("$ref");
                members.extend(word.clone());
            }
            let Some(forms) = members.remove("oneOf") else { return };
            match nullable_string(&forms) {
                Some(string) => members.extend(string),
                None => drop(members.insert("anyOf".to_owned(), forms)),
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| simplify(item, words)),
        _scalar => {}
    }
}

/// One schema for two forms that are null and a string.
fn nullable_string(forms: &Value) -> Option<Map<String, Value>> {
    let forms = forms.as_array().filter(|forms| forms.len() == 2)?;
    let form = |kind: &str| forms.iter().find(|form| form["type"] == kind)?.as_object();
    let mut string = form("null").and(form("string"))?.clone();
    string.insert("type".to_owned(), json!(["string", "null"]));
    Some(string)
}

fn operation(route: &Route) -> Value {
    let mut operation = json!({
        "operationId": route.docs.id,
        "summary": route.docs.summary,
        "parameters": parameters(route),
        "responses": responses(route),
    });
    if let Some(takes) = route.docs.request {
        operation["requestBody"] = json!({"required": true, "content": content(takes)});
    }
    match route.needs {
        Needs::Public => operation["security"] = json!([]),
        Needs::Authenticated | Needs::Job => {}
        Needs::Right(right) => operation["x-needs-right"] = json!(right.name()),
    }
    operation
}

fn parameters(route: &Route) -> Vec<Value> {
    let names = route.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let mut all: Vec<Value> =
        names.map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}})).collect();
    let query = route.query.iter().copied().chain((route.method == "GET").then_some("consistency"));
    let query = query.chain(super::as_of::is_supported(route).then_some("at"));
    all.extend(query.map(|name| {
        let (says, schema) = of_route(route, name).unwrap_or_else(|| (describe(name), kind(name)));
        json!({"name": name, "in": "query", "description": says, "schema": schema})
    }));
    if !route.reads() {
        let says = "Preview the request without changing anything. The response has a Quartermaster-Dry-Run header.";
        all.push(json!({"name": "dry_run", "in": "query", "description": says, "schema": {"type": "boolean"}}));
        let says = "In a dry run, also return what would change (see DryRunChanges). Requires the view right.";
        all.push(json!({"name": "changes", "in": "query", "description": says, "schema": {"type": "boolean"}}));
        let header = |name: &str, says: &str, most: usize| {
            let schema = json!({"type": "string", "maxLength": most});
            json!({"name": name, "in": "header", "description": says, "schema": schema})
        };
        all.push(header(
            "Idempotency-Key",
            "Requests with the same key are applied only once.",
            MAX_IDEMPOTENCY_KEY_BYTES,
        ));
        all.push(header(
            "Quartermaster-Reason",
            "The reason for the change, which is stored in the audit trail.",
            MAX_REASON_CHARS,
        ));
        if route.is_versioned {
            let conditions = [
                ("If-Match", "Fail with 412 unless the object still has this ETag. Requires rules version 7."),
                ("If-None-Match", "If set to *, fail with 412 if the object already exists. Requires rules version 7."),
            ];
            all.extend(conditions.map(
                |(name, says)| json!({"name": name, "in": "header", "description": says, "schema": {"type": "string"}}),
            ));
        }
    }
    all
}

/// Returns the description and schema of a parameter whose meaning is specific to this route.
fn of_route(route: &Route, name: &str) -> Option<(&'static str, Value)> {
    let (text, word) = (json!({"type": "string"}), |word| json!({"type": "string", "enum": [word]}));
    Some(match (route.docs.id, name) {
        ("listPools", "sort") => {
            ("Return the pools that have used the largest share of their quota, up to `limit`.", word("fullest"))
        }
        ("listMessages", "sort") => {
            ("Return the most severe messages, up to `limit`, along with the total count.", word("severity"))
        }
        ("listJournal", "from") => {
            ("The earliest date or time, such as 2026-11-30T23:59. The time zone defaults to the cluster's.", text)
        }
        ("listJournal", "to") => ("The latest date or time, inclusive.", text),
        ("listJournal", "object") => {
            ("Return only records about the pool, license, slave, user or seat type with this name.", text)
        }
        ("listJournal", "brief") => {
            ("Allow the server to omit the events of large records.", json!({"type": "boolean"}))
        }
        ("listJournal", "audit") => ("Omit usage reports and other bulk records.", json!({"type": "boolean"})),
        ("listSlaves", "sort") => {
            let orders: Vec<_> = ORDERS.iter().flat_map(|(name, _)| [(*name).to_owned(), format!("-{name}")]).collect();
            (
                "Sort by this field and return up to `limit` slaves, along with the total count. Prefix the field \
                 with `-` to reverse the order.",
                json!({"type": "string", "enum": orders}),
            )
        }
        ("listSlaves", "name") => ("Return only slaves with this GUID or label. Can be repeated.", text),
        ("listJournal", "search") => {
            ("Words that must all occur in the `actor`, `command` or `about` fields, ignoring case.", text)
        }
        ("usageDays" | "usageTop" | "usageTotals" | "usageChanges", "pool") => {
            ("Return only this pool's usage, which can be grouped by slave or sourcetype.", text)
        }
        ("usageTop", "day") => ("The license day. Defaults to today.", kind("from")),
        ("usageChanges", "day") => ("The license day. Defaults to yesterday.", kind("from")),
        _ => return None,
    })
}

fn describe(name: &str) -> &'static str {
    match name {
        "at" => {
            "Read the state as of this record number, time or date. See the Quartermaster-At-Record and \
             Quartermaster-At-Time response headers."
        }
        "explain" => {
            "Include an explanation: the rule that applied, the values it used, the state at the time, and \
            what would have allowed the request to succeed."
        }
        "plain" => "Use human-readable text, with object names, rounded volumes and local times.",
        "limit" => "The maximum number of items. Use 0 to stream all items.",
        "after" => "Pagination cursor. Pass the previous page's `next`.",
        "all" => "Stream all items.",
        "consistency" => {
            "Either `linearizable` (the default) or `stale`. A stale read returns this node's local state and reports \
             its age in the Quartermaster-Age-Ms header."
        }
        "slaves_after" => "Pagination cursor for `slaves_used_bytes`. Pass the previous response's `slaves_next`.",
        "search" => "Return only items whose name or label contains this text, ignoring case.",
        "nonce" => {
            "A hexadecimal string to include in the proof. Use a random value to ensure that the proof is fresh."
        }
        "before" => "Return only records before this sequence number.",
        "wait_ms" => "How long to wait for the next record, in milliseconds (at most 30000).",
        "from" => "The first license day to include, such as 2026-11-22.",
        "replay" => {
            "In a dry run, evaluate the change against this many days of past usage, such as 30d. The result is \
             returned in the `replay` field (see DryRunReplay)."
        }
        "period" => "A period relative to today, instead of `from` and `to`.",
        "cost" => "A total cost such as 1200.50, to split among the pools or, with `type`, among the users and groups.",
        "within" => "List the licenses that expire within this many days. Defaults to 90.",
        "format" => "The format of the response. Defaults to `json`.",
        "instead_of" => "In a replay, exclude the installed license with this id.",
        "person" => "List only this user's refusals. Can be repeated.",
        "anonymous" => "Count refusals without naming any users.",
        "short_excerpt" => "End the journal excerpt at the point where the period's last day became final.",
        "to" => "The last license day to include.",
        "by" => "The dimension to group by: pool, stack, slave, sourcetype, host, source or index.",
        _ => "Return only items that match this value.",
    }
}

fn kind(name: &str) -> Value {
    match name {
        "limit" | "wait_ms" | "seq" | "before" | "within" => json!({"type": "integer", "minimum": 0}),
        "all" | "explain" | "plain" => json!({"type": "boolean"}),
        "series" => json!({"type": "string", "enum": ["true", "false"]}),
        "anonymous" | "short_excerpt" => json!({"type": "boolean"}),
        "consistency" => json!({"type": "string", "enum": ["linearizable", "stale"]}),
        "by" => json!({"type": "string", "enum": ["pool", "stack", "slave", "sourcetype", "host", "source", "index"]}),
        "period" => json!({"type": "string", "enum": PeriodPreset::WORDS}),
        "format" => json!({"type": "string", "enum": ["json", "csv"]}),
        "from" | "to" => json!({"type": "string", "format": "date"}),
        _ => json!({"type": "string"}),
    }
}

fn reference(schema: Schema) -> Value {
    json!({"$ref": format!("#/components/schemas/{}", (schema.name)())})
}

fn content(shape: Shape) -> Value {
    let schema = match shape {
        Shape::One(schema) => reference(schema),
        Shape::Page(schema) => json!({
            "type": "object",
            "required": ["items", "next", "total"],
            "properties": {
                "items": {"type": "array", "items": reference(schema)},
                "next": {"type": ["string", "null"]},
                "total": {"type": ["integer", "null"]},
            },
        }),
        Shape::Archive => return json!({"application/x-tar": {"schema": {"type": "string", "format": "binary"}}}),
        Shape::License | Shape::Text => return json!({"text/plain": {"schema": {"type": "string"}}}),
        Shape::OpenApi => json!({"type": "object"}),
        Shape::OneOrLines(schema) => {
            let lines = "One JSON object per line.";
            return json!({
                "application/json": {"schema": reference(schema)},
                "application/x-ndjson": {"schema": {"type": "string", "description": lines}},
            });
        }
    };
    json!({"application/json": {"schema": schema}})
}

fn responses(route: &Route) -> Value {
    let error = json!({
        "description": "The request failed. The `done` field says whether a write may have taken effect.",
        "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Error"}}},
    });
    let mut responses = Map::from_iter([("default".to_owned(), error)]);
    match route.docs.response {
        Some(shape) => {
            let good = |says: &str| {
                let mut response = json!({"description": says, "content": content(shape)});
                if route.query.contains(&"format") {
                    response["content"]["text/csv"] = json!({"schema": {"type": "string"}});
                }
                if route.is_versioned {
                    let says = "The object's version, for use in If-Match. Requires rules version 7.";
                    response["headers"] = json!({"ETag": {"description": says, "schema": {"type": "string"}}});
                }
                response
            };
            if !route.reads() {
                responses.insert("200".to_owned(), good("The result of a dry run."));
            }
            responses.extend(route.docs.statuses.iter().map(|status| (status.as_str().to_owned(), good("Success."))));
        }
        None => {
            let mut changes =
                json!({"description": "The result of a dry run with changes=true.", "content": content(CHANGES)});
            if route.query.contains(&"replay") {
                let either = [CHANGES, REPLAY].map(|shape| content(shape)["application/json"]["schema"].take());
                changes["description"] = json!("The result of a dry run with changes=true or replay.");
                changes["content"]["application/json"]["schema"] = json!({"anyOf": either});
            }
            responses.insert("200".to_owned(), changes);
            responses.insert("204".to_owned(), json!({"description": "Success."}));
        }
    }
    Value::Object(responses)
}

fn error_schema() -> Value {
    json!({
        "type": "object",
        "required": ["error"],
        "properties": {"error": {
            "type": "object",
            "required": ["code", "message", "numbers", "hint", "done"],
            "properties": {
                "code": {"type": "string", "description": "A stable, machine-readable error code."},
                "message": {"type": "string", "description": "A human-readable description of the error."},
                "numbers": {"type": "object", "description": "The values mentioned in the message, as structured \
                    data. See the Refusal schema."},
                "hint": {"type": "string", "description": "A suggestion for resolving the error."},
                "done": {
                    "type": "string",
                    "enum": ["no", "unknown"],
                    "description": "Whether a write was applied: `no` if it was not, or `unknown` if it may have been.",
                },
            },
        }},
    })
}

#[cfg(test)]
mod tests {
    use hyper::Method;

    use super::*;
    use crate::api::native::routes::ROUTER;

    #[test]
    fn every_documented_path_exists_and_every_reference_resolves() {
        let document = document();
        let paths = document["paths"].as_object().expect("has paths");
        let mut operations = 0;
        for (path, methods) in paths {
            for (method, operation) in methods.as_object().expect("has methods") {
                let method = Method::from_bytes(method.to_ascii_uppercase().as_bytes()).expect("is a method");
                let path: Vec<String> = path
                    .trim_start_matches('/')
                    .split('/')
                    .map(|part| if part.starts_with('{') { "7".into() } else { part.to_owned() })
                    .collect();
                let (template, _) = ROUTER.find(&path, method.as_str()).expect("is a path");
                let route = template.route(method.as_str()).expect("is an endpoint");
                assert_eq!(operation["operationId"], route.docs.id);
                operations += 1;
            }
        }
        assert_eq!(operations, ROUTES.len());
        let text = document.to_string();
        for reference in text.split("#/components/schemas/").skip(1) {
            let name = reference.split('"').next().expect("is quoted");
            assert!(document["components"]["schemas"].get(name).is_some(), "{name} is not there");
        }
    }

    #[test]
    fn every_route_has_a_unique_id_and_a_summary() {
        for (at, route) in ROUTES.iter().enumerate() {
            assert!(!route.docs.summary.is_empty() && !route.docs.id.is_empty(), "{}", route.path);
            assert!(ROUTES[..at].iter().all(|other| other.docs.id != route.docs.id), "{}", route.docs.id);
        }
    }
}
