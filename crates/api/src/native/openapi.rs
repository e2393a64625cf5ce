//! The OpenAPI 3.1 document. It is generated from the route table, so it lists exactly the routes that exist.

use quartermaster_core::domain::engine::origin::MAX_REASON_CHARS;
use serde_json::{Map, Value, json};
use utoipa::{PartialSchema as _, ToSchema as _};

use super::parameters::{AT, CONSISTENCY};
use super::routes::ROUTES;
use super::schema::{DryRunChanges, DryRunReplay, Refusal};
use crate::router::{Parameter, ParameterType, Route, Schema, Shape, one};
use crate::{MAX_IDEMPOTENCY_KEY_BYTES, Needs};

/// The fields that a dry run adds to its response on request.
const CHANGES: Shape = one::<DryRunChanges>();
const REPLAY: Shape = one::<DryRunReplay>();

/// Returns the document.
///
/// # Panics
/// Never: schemas are plain JSON.
#[must_use]
pub fn document() -> Value {
    let mut schemas = vec![(Refusal::name().into_owned(), Refusal::schema())];
    let mut paths = Map::new();
    for route in ROUTES {
        let replay = route.takes("replay").then_some(REPLAY);
        // A route that normally has no response body still returns its changes in a dry run.
        let response = route.docs.response.or(Some(CHANGES));
        for shape in [route.docs.request, response, replay].into_iter().flatten() {
            if let Shape::One(schema) | Shape::Page(schema) | Shape::OneOrLines(schema) = shape {
                (schema.collect)(&mut schemas);
            }
        }
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.method.to_ascii_lowercase()] = operation(route);
    }

    let schemas =
        schemas.into_iter().map(|(name, schema)| (name, serde_json::to_value(schema).expect("a schema is plain JSON")));
    let components = prepare_components(schemas.collect());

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

/// Adds the error schema, and rewrites the derived schemas into the forms that client generators handle well.
fn prepare_components(mut components: Map<String, Value>) -> Map<String, Value> {
    components.insert("Error".to_owned(), error_schema());

    // The last variant of each is the client's fallback for data from a newer node. No node ever sends it.
    for name in ["Event", "EventTerm", "Term"] {
        if let Some(variants) = components[name]["oneOf"].as_array_mut() {
            variants.pop();
        }
    }
    for name in ["Event", "EventTerm", "Refusal", "Term"] {
        name_variants(&mut components, name);
    }

    let is_scalar = |schema: &Value| schema["enum"].is_array() || schema["format"].is_string();
    let (scalars, mut components): (Map<_, _>, Map<_, _>) =
        components.into_iter().partition(|(_, schema)| is_scalar(schema));
    for schema in components.values_mut() {
        simplify(schema, &scalars);
    }
    components
}

/// Moves each variant of the enum `name` into a component of its own, such as `PoolCreatedEvent`. Generators number
/// anonymous variants, or drop them.
fn name_variants(components: &mut Map<String, Value>, name: &str) {
    let mut variants = components[name]["oneOf"].take();
    for variant in variants.as_array_mut().into_iter().flatten() {
        let words = variant_name(variant).split('_').map(|word| word[..1].to_uppercase() + &word[1..]);
        let component = words.collect::<String>() + name;
        let schema = std::mem::replace(variant, json!({"$ref": format!("#/components/schemas/{component}")}));
        assert!(!components.contains_key(&component), "two schemas are named {component}");
        components.insert(component, schema);
    }
    components[name]["oneOf"] = variants;
}

/// Returns a variant's tag. License terms have no tag, and are recognized by their first field.
fn variant_name(variant: &Value) -> &str {
    let tag = ["event", "code"].into_iter().find_map(|field| variant["properties"][field]["enum"][0].as_str());
    tag.unwrap_or_else(|| match variant["required"][0].as_str().expect("a license term has a required field") {
        "group" => "volume",
        "limits_of" => "limits",
        "series" => "issue",
        "sites" => "program",
        field => field,
    })
}

/// Inlines the schemas of times, dates and states, so that they remain strings in generated clients. Also replaces
/// `oneOf` with `anyOf`, because a license term may match more than one variant.
fn simplify(schema: &mut Value, scalars: &Map<String, Value>) {
    match schema {
        Value::Object(members) => {
            for member in members.values_mut() {
                simplify(member, scalars);
            }

            let name = members.get("$ref").and_then(Value::as_str).and_then(|path| path.rsplit('/').next());
            if let Some(Value::Object(scalar)) = name.and_then(|name| scalars.get(name)) {
                members.remove("$ref");
                members.extend(scalar.clone());
                // The default of a string enum is the fallback for unknown values, which is not valid in a request.
                members.retain(|key, value| key != "default" || value != "other");
            }

            let Some(forms) = members.remove("oneOf") else { return };
            match nullable_string(&forms) {
                Some(string) => members.extend(string),
                None => drop(members.insert("anyOf".to_owned(), forms)),
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| simplify(item, scalars)),
        _scalar => {}
    }
}

/// Merges the alternatives null and string into one schema. Returns `None` for any other alternatives.
fn nullable_string(forms: &Value) -> Option<Map<String, Value>> {
    let forms = forms.as_array().filter(|forms| forms.len() == 2)?;
    let form = |kind: &str| forms.iter().find(|form| form["type"] == kind)?.as_object();
    let (Some(_), Some(string)) = (form("null"), form("string")) else { return None };
    let mut string = string.clone();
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

    if let Some(shape) = route.docs.request {
        operation["requestBody"] = json!({"required": true, "content": content(shape)});
    }
    match route.needs {
        Needs::Public => operation["security"] = json!([]),
        Needs::Authenticated | Needs::Job => {}
        Needs::Right(right) => operation["x-needs-right"] = json!(right.name()),
    }
    operation
}

fn parameters(route: &Route) -> Vec<Value> {
    let names = route.path.split('/').filter_map(|part| part.strip_circumfix('{', '}'));
    let schema = parameter_schema(route.docs.path_type);
    let mut all: Vec<Value> =
        names.map(|name| json!({"name": name, "in": "path", "required": true, "schema": schema})).collect();

    let query = route.query.iter().copied().chain((route.method == "GET").then_some(CONSISTENCY));
    let query = query.chain(super::as_of::is_supported(route).then_some(AT));
    all.extend(query.map(|Parameter { name, kind, description }| {
        json!({"name": name, "in": "query", "description": description, "schema": parameter_schema(kind)})
    }));

    if !route.reads() {
        let text = "Preview the request without changing anything. The response has a Quartermaster-Dry-Run header.";
        all.push(json!({"name": "dry_run", "in": "query", "description": text, "schema": {"type": "boolean"}}));
        let text = "In a dry run, also return what would change (see DryRunChanges). Requires the view permission.";
        all.push(json!({"name": "changes", "in": "query", "description": text, "schema": {"type": "boolean"}}));

        let header = |name: &str, text: &str, max_length: usize| {
            let schema = json!({"type": "string", "maxLength": max_length});
            json!({"name": name, "in": "header", "description": text, "schema": schema})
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
                |(name, text)| json!({"name": name, "in": "header", "description": text, "schema": {"type": "string"}}),
            ));
        }
    }
    all
}

fn parameter_schema(kind: ParameterType) -> Value {
    match kind {
        ParameterType::Text => json!({"type": "string"}),
        ParameterType::Repeated => json!({"type": "array", "items": {"type": "string"}}),
        ParameterType::Integer => json!({"type": "integer", "format": "int64", "minimum": 0}),
        ParameterType::Boolean => json!({"type": "boolean"}),
        ParameterType::Date => json!({"type": "string", "format": "date"}),
        ParameterType::OneOf(_) | ParameterType::SortBy(_) => json!({"type": "string", "enum": kind.values()}),
        // An enum would change the parameter's type in generated clients.
        ParameterType::Filter(values) => {
            json!({"type": "string", "description": format!("One of {}.", values().join(", "))})
        }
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
            let success = |text: &str| {
                let mut response = json!({"description": text, "content": content(shape)});
                if route.takes("format") {
                    response["content"]["text/csv"] = json!({"schema": {"type": "string"}});
                }
                if route.is_versioned {
                    let text = "The object's version, for use in If-Match. Requires rules version 7.";
                    response["headers"] = json!({"ETag": {"description": text, "schema": {"type": "string"}}});
                }
                response
            };

            if !route.reads() {
                responses.insert("200".to_owned(), success("The result of a dry run."));
            }
            for status in route.docs.statuses {
                let response = if status.is_success() { success("Success.") } else { refusal(shape) };
                responses.insert(status.as_str().to_owned(), response);
            }
        }
        None => {
            let mut changes =
                json!({"description": "The result of a dry run with changes=true.", "content": content(CHANGES)});
            if route.takes("replay") {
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

/// Describes a refusal that has the body of a success. An error, such as a reused idempotency key, can have the same status.
fn refusal(shape: Shape) -> Value {
    let either = [content(shape)["application/json"]["schema"].take(), json!({"$ref": "#/components/schemas/Error"})];
    json!({
        "description": "The request was refused. Its result or the error has the reason.",
        "content": {"application/json": {"schema": {"anyOf": either}}},
    })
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
    use crate::native::routes::ROUTER;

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
    fn every_variant_with_fields_has_a_name() {
        let document = document();
        let schemas = document["components"]["schemas"].as_object().expect("has schemas");
        for (name, schema) in schemas {
            let mut variants = schema["anyOf"].as_array().into_iter().flatten();
            assert!(variants.all(|variant| variant["properties"].is_null()), "{name}");
        }
        for name in ["PoolCreatedEvent", "NoSeatLeftRefusal", "VolumeTerm", "ProgramEventTerm"] {
            assert!(schemas.contains_key(name), "{name}");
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
