//! Assembles the OpenAPI 3.1 document.

use std::collections::BTreeSet;

use http::Method;
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::operation::{Payload, RestOperation};
use super::schemas::{NamedSchemas, inline};
use crate::response::errors::ErrorBody;

/// The parameters in paths.
const PATH_PARAMETERS: [(&str, &str); 10] = [
    ("revision", "The `revision` of an entry of the history."),
    ("mesh", "The name of the mesh."),
    ("name", "The name of the resource; on Kubernetes `name.namespace`."),
    ("kri", "The field `kri` of a resource."),
    ("inbound", "The KRI of an inbound, from `_layout`."),
    ("outbound", "The KRI of an outbound, from `_layout`."),
    ("route", "The KRI of a route, from `_routes`."),
    ("type", "`xds`, `stats` or `clusters`."),
    ("service", "The name, hostname or KRI of a service."),
    ("service_kind", "`meshservices`, `meshexternalservices` or `meshmultizoneservices`."),
];

/// The document for these operations.
pub(crate) fn generate<'a>(operations: impl Iterator<Item = &'a RestOperation>) -> Value {
    let mut schemas = NamedSchemas::new();
    let mut paths = json!({});
    let mut tags = Vec::new();
    let operations = Vec::from_iter(operations.filter(|operation| !operation.always_fails));
    let current =
        BTreeSet::from_iter(operations.iter().filter(|it| it.path.contains("/_")).map(|it| name_function(it)));
    for operation in operations {
        let mut described = describe(operation, &mut schemas);
        if !operation.path.contains("/_") && current.contains(&name_function(operation)) {
            described["operationId"] = format!("{}_legacy", name_function(operation)).into();
        }
        paths[&operation.path][operation.method.as_str().to_lowercase()] = described;
        let tag = json!({"name": operation.section});
        if !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    let error = content(&[Payload::Json(SchemaGenerator::subschema_for::<ErrorBody<'_>>), Payload::Text], &mut schemas);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "REST API of the control plane",
            "version": model::version::RELEASE,
            "description": include_str!("introduction.md"),
            "license": {"name": env!("CARGO_PKG_LICENSE"), "identifier": env!("CARGO_PKG_LICENSE")},
        },
        // Relative to the document, so it holds for every `apiServer.basePath`.
        "servers": [{"url": "."}],
        // The settings decide what clients without a token may do.
        "security": [{"userToken": []}, {}],
        "tags": tags,
        "paths": paths,
        "components": {
            "securitySchemes": {"userToken": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}},
            "responses": {"Error": {"description": "The request failed.", "content": error}},
            "schemas": schemas.finish(),
        },
    })
}

/// The name that generators of clients give an operation. It is the same for `/_policies` and Kuma's older `/policies`.
fn name_function(operation: &RestOperation) -> String {
    let words = operation.path.split(|it: char| !it.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    Vec::from_iter([operation.method.as_str()].into_iter().chain(words)).join("_").to_lowercase()
}

fn describe(operation: &RestOperation, schemas: &mut NamedSchemas) -> Value {
    let mut success = json!({"description": "Success.", "content": content(&operation.responses, schemas)});
    if operation.has_revision {
        let description = "The revision of the last write to the resource; for a list, that of the store.";
        success["headers"]["Kuma-Revision"] = json!({"description": description, "schema": {"type": "integer"}});
    }
    let error = json!({"$ref": "#/components/responses/Error"});
    let mut described = json!({
        "tags": [operation.section],
        "summary": operation.summary,
        "x-kuma-permission": operation.permission,
        "parameters": parameters(operation),
        "responses": {"200": success, "4XX": error, "5XX": error},
    });
    if operation.method == Method::PUT {
        success["description"] = "The resource was created.".into();
        described["responses"]["201"] = success;
    }
    if let Some(payload) = operation.request {
        let schema = if let Payload::Json(schema) = payload { inline(schema) } else { schemas.describe(payload) };
        described["requestBody"] = json!({"required": true, "content": {media_type(payload): {"schema": schema}}});
    } else if operation.method == Method::POST {
        // Without a body, generated clients would not send the `Content-Type` that every POST needs.
        described["requestBody"] =
            json!({"required": true, "content": {"application/json": {"schema": {"type": "object"}}}});
    }
    if !operation.description.is_empty() {
        described["description"] = operation.description.into();
    }
    if operation.is_deprecated {
        described["deprecated"] = true.into();
    }
    if let Some(kind) = operation.kind {
        described["x-kuma-kind"] = kind.name.into();
    }
    described
}

fn parameters(operation: &RestOperation) -> Vec<Value> {
    let parameter = |place: &str, name: &str, required: bool, description: &str, schema: Value| {
        let mut parameter = json!({"in": place, "name": name, "required": required, "description": description});
        if schema["type"] == "object" {
            (parameter["style"], parameter["explode"]) = ("deepObject".into(), true.into());
        }
        parameter["schema"] = schema;
        parameter
    };
    let mut all = Vec::new();
    for name in operation.path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}')) {
        let description = PATH_PARAMETERS.iter().find(|(known, _)| *known == name).map_or("", |(_, text)| text);
        all.push(parameter("path", name, true, description, json!({"type": "string"})));
    }
    for query in &operation.query {
        all.push(parameter("query", query.name, query.required, query.description, inline(query.schema)));
    }
    if operation.has_revision && !operation.method.is_safe() {
        let description = "Fails with 412 unless the resource still has this `Kuma-Revision`. `0`: it must not exist.";
        all.push(parameter("header", "If-Match", false, description, json!({"type": "string"})));
    }
    all
}

fn content(payloads: &[Payload], schemas: &mut NamedSchemas) -> Value {
    payloads.iter().map(|payload| (media_type(*payload), json!({"schema": schemas.describe(*payload)}))).collect()
}

fn media_type(payload: Payload) -> &'static str {
    match payload {
        Payload::Events(_) => crate::response::text::EVENT_STREAM,
        Payload::Text => "text/plain",
        Payload::Binary => "application/octet-stream",
        _ => "application/json",
    }
}
