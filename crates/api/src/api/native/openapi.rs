//! The OpenAPI 3.1 document. It is generated from the route table, so it lists exactly the routes that exist.

use quartermaster_core::domain::origin::MAX_REASON_CHARS;
use serde_json::{Map, Value, json};
use utoipa::{PartialSchema as _, ToSchema as _};

use super::handlers::slave::ORDERS;
use super::routes::ROUTES;
use super::schema::{DryRunChanges, DryRunReplay, Refusal};
use crate::api::MAX_IDEMPOTENCY_KEY_BYTES;
use crate::api::Needs;
use crate::api::router::{Route, Schema, Shape, one};

/// What a dry run adds to its answer on request.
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
    // The last form of each is what clients read from a newer node. No node sends it.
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
            "description": "A high-availability license master: licenses, stacks, pools, slaves and usage, \
                            answered alike by every node.",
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

/// Writes times, dates and states where they are used, so that they stay strings in generated clients. Also replaces
/// `oneOf` by `anyOf`: a term of a license may match more than one of its forms.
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
    let query = query.chain(super::as_of::has_past(route).then_some("at"));
    all.extend(query.map(|name| {
        let (says, schema) = of_route(route, name).unwrap_or_else(|| (describe(name), kind(name)));
        json!({"name": name, "in": "query", "description": says, "schema": schema})
    }));
    if !route.reads() {
        let says =
            "only say what would happen: nothing is changed, and the response is marked by Quartermaster-Dry-Run";
        all.push(json!({"name": "dry_run", "in": "query", "description": says, "schema": {"type": "boolean"}}));
        let says = "in a dry run: add the fields of DryRunChanges to the response, if the caller has the right view";
        all.push(json!({"name": "changes", "in": "query", "description": says, "schema": {"type": "boolean"}}));
        let header = |name: &str, says: &str, most: usize| {
            let schema = json!({"type": "string", "maxLength": most});
            json!({"name": name, "in": "header", "description": says, "schema": schema})
        };
        all.push(header(
            "Idempotency-Key",
            "two requests with the same key are the same request",
            MAX_IDEMPOTENCY_KEY_BYTES,
        ));
        all.push(header("Quartermaster-Reason", "why it is done, for the audit trail", MAX_REASON_CHARS));
        if route.is_versioned {
            let conditions = [
                ("If-Match", "only if the object still has this ETag, else 412; needs rules 7"),
                ("If-None-Match", "*: only if the object does not exist, else 412; needs rules 7"),
            ];
            all.extend(conditions.map(
                |(name, says)| json!({"name": name, "in": "header", "description": says, "schema": {"type": "string"}}),
            ));
        }
    }
    all
}

/// The description and schema of a parameter that has a meaning of its own in this route.
fn of_route(route: &Route, name: &str) -> Option<(&'static str, Value)> {
    let (text, word) = (json!({"type": "string"}), |word| json!({"type": "string", "enum": [word]}));
    Some(match (route.docs.id, name) {
        ("listPools", "sort") => ("the first `limit` by the part of their quota that is used", word("fullest")),
        ("listMessages", "sort") => ("the worst `limit`, and the total", word("severity")),
        ("listJournal", "from") => {
            ("a date, or a time such as 2026-11-30T23:59; by default in the cluster's zone", text)
        }
        ("listJournal", "to") => ("up to and including this date or time", text),
        ("listJournal", "object") => ("only records about the pool, license, slave, user or type with this name", text),
        ("listJournal", "brief") => ("large records may come without their events", json!({"type": "boolean"})),
        ("listJournal", "audit") => ("leave out usage reports and other bulk records", json!({"type": "boolean"})),
        ("listSlaves", "sort") => {
            let orders: Vec<_> = ORDERS.iter().flat_map(|(name, _)| [(*name).to_owned(), format!("-{name}")]).collect();
            ("the first `limit` in this order, and the total; - reverses it", json!({"type": "string", "enum": orders}))
        }
        ("listSlaves", "name") => ("only those with this GUID or label; may be given several times", text),
        ("listJournal", "search") => ("words that all occur in actor, command or about, in any case", text),
        ("usageDays" | "usageTop" | "usageChanges", "pool") => ("only this pool; by slave or sourcetype", text),
        ("usageTop", "day") => ("the license day; by default today", kind("from")),
        ("usageChanges", "day") => ("the license day; by default yesterday", kind("from")),
        _ => return None,
    })
}

fn describe(name: &str) -> &'static str {
    match name {
        "at" => {
            "the state as of this record, time or end of a day; see Quartermaster-At-Record and Quartermaster-At-Time"
        }
        "explain" => "add the rule, its numbers, who held what, and what would have made the request pass",
        "plain" => "word texts for people: they name what they are about, with rounded volumes and local times",
        "limit" => "at most so many; 0 means all, streamed",
        "after" => "begin after this: the last page's `next`",
        "all" => "everything, streamed",
        "consistency" => "linearizable (default), or stale: what this node has, with its age in Quartermaster-Age-Ms",
        "slaves_after" => "begin slaves_used_bytes after this GUID: the last response's `slaves_next`",
        "search" => "only those that have this in their name or label, in any case",
        "nonce" => "hex digits that the proof repeats: random ones show that it is new",
        "before" => "only records before this one",
        "wait_ms" => "wait so long for the next record, at most 30000",
        "from" => "the first license day, as 2026-11-22",
        "replay" => "in a dry run: replay so many days, as 30d, and add the field of DryRunReplay to the response",
        "instead_of" => "in a replay: leave out the installed license with this id",
        "person" => "list only this user's refusals; may be given several times",
        "anonymous" => "count refusals, and name nobody",
        "short_excerpt" => "end the excerpt of the journal when the last day is final",
        "to" => "the last license day",
        "by" => "pool, stack, slave, sourcetype, host, source or index",
        _ => "only those that have this",
    }
}

fn kind(name: &str) -> Value {
    match name {
        "limit" | "wait_ms" | "seq" | "before" => json!({"type": "integer", "minimum": 0}),
        "all" | "explain" | "plain" => json!({"type": "boolean"}),
        "series" => json!({"type": "string", "enum": ["true", "false"]}),
        "anonymous" | "short_excerpt" => json!({"type": "boolean"}),
        "consistency" => json!({"type": "string", "enum": ["linearizable", "stale"]}),
        "by" => json!({"type": "string", "enum": ["pool", "stack", "slave", "sourcetype", "host", "source", "index"]}),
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
            let lines = "one of them on each line";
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
        "description": "not done, or unknown: the body says which",
        "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Error"}}},
    });
    let mut responses = Map::from_iter([("default".to_owned(), error)]);
    match route.docs.response {
        Some(shape) => {
            let good = |says: &str| {
                let mut response = json!({"description": says, "content": content(shape)});
                if route.is_versioned {
                    let says = "the version of what can be edited, for If-Match; since rules 7";
                    response["headers"] = json!({"ETag": {"description": says, "schema": {"type": "string"}}});
                }
                response
            };
            if !route.reads() {
                responses.insert("200".to_owned(), good("a preview, where dry_run was asked for"));
            }
            responses.extend(route.docs.statuses.iter().map(|status| (status.as_str().to_owned(), good("done"))));
        }
        None => {
            let mut changes = json!({"description": "a dry run with changes=true", "content": content(CHANGES)});
            if route.query.contains(&"replay") {
                let either = [CHANGES, REPLAY].map(|shape| content(shape)["application/json"]["schema"].take());
                changes["description"] = json!("a dry run with changes=true or replay");
                changes["content"]["application/json"]["schema"] = json!({"anyOf": either});
            }
            responses.insert("200".to_owned(), changes);
            responses.insert("204".to_owned(), json!({"description": "done"}));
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
                "code": {"type": "string", "description": "for programs"},
                "message": {"type": "string", "description": "for people"},
                "numbers": {"type": "object", "description": "the numbers and names in the message; see Refusal"},
                "hint": {"type": "string", "description": "what helps"},
                "done": {
                    "type": "string",
                    "enum": ["no", "unknown"],
                    "description": "whether a write surely did not happen",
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
    fn every_documented_path_is_an_endpoint_and_every_reference_leads_somewhere() {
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
    fn every_route_has_a_name_of_its_own_and_says_what_it_does() {
        for (at, route) in ROUTES.iter().enumerate() {
            assert!(!route.docs.summary.is_empty() && !route.docs.id.is_empty(), "{}", route.path);
            assert!(ROUTES[..at].iter().all(|other| other.docs.id != route.docs.id), "{}", route.docs.id);
        }
    }
}
