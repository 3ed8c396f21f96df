//! The page of the REST API, and the completeness of the OpenAPI document.

use model::registry;
use serde_json::Value;

use super::fields::type_name;
use super::pages::{check_page, entries, items, openapi, text};

const USAGE: &str = "
## OpenAPI

`GET /openapi.json` returns an OpenAPI 3.1 document with the schemas of all requests and responses. For example, to generate
TypeScript types or a Python client:

```sh
npx openapi-typescript http://localhost:5681/openapi.json --default-non-nullable=false -o api.d.ts
openapi-python-client generate --url http://localhost:5681/openapi.json
```

Below, `{kind}` stands for the path of a [kind of resource](resources.md), such as `meshtimeouts`. For kinds that belong to no mesh,
omit `/meshes/{mesh}`. Secrets and GlobalSecrets need a [role](roles.md) that names them, also for reads. Each operation
names its permission, in the OpenAPI document as `x-kuma-permission`; see [Access control](../security/access.md).
";

/// Method, path and description of all operations.
fn operations(document: &Value) -> impl Iterator<Item = (String, &str, &Value)> {
    entries(&document["paths"])
        .flat_map(|(path, item)| entries(item).map(|(method, it)| (method.to_uppercase(), path.as_str(), it)))
}

#[tokio::test]
async fn every_route_is_described() {
    let document = openapi().await;
    for (method, path, operation) in operations(&document) {
        assert_ne!(operation["summary"], "", "{method} {path} needs a summary");
        assert_ne!(entries(&operation["responses"]["200"]["content"]).count(), 0, "{method} {path} needs a response");
        for parameter in items(&operation["parameters"]) {
            assert_ne!(parameter["description"], "", "{method} {path}: {parameter}");
        }
    }
    for (name, _) in entries(&document["components"]["schemas"]) {
        assert!(!name.ends_with(char::is_numeric), "{name} was numbered, because two types have the same name");
    }
}

#[tokio::test]
async fn rest_reference_is_current() {
    let document = openapi().await;
    let mut page = format!("# REST API\n\n{}{USAGE}", text(&document["info"]["description"]));
    for tag in items(&document["tags"]).map(|tag| text(&tag["name"])) {
        page += &format!("\n## {tag}\n");
        let current = operations(&document).filter(|(.., it)| it["tags"][0] == tag && it["deprecated"] != true);
        for (method, path, operation) in current {
            // One kind stands for all that have the same operation.
            let kind = registry::MESH_TIMEOUT;
            if operation.get("x-kuma-kind").is_none_or(|name| name == kind.name) || path.ends_with("_overview") {
                let section = format!("\n### `{method} {path}`\n\n{}", describe(operation));
                page += &section.replace(kind.path, "{kind}").replace(&format!("schema `{kind}"), "schema `{Kind}");
            }
        }
    }
    check_page("rest", &page);
}

fn describe(operation: &Value) -> String {
    let mut section = format!("{}. {}", text(&operation["summary"]), text(&operation["description"])).trim().to_owned();
    let request = &operation["requestBody"]["content"];
    for (verb, content) in [("Takes", request), ("Returns", &operation["responses"]["200"]["content"])] {
        let bodies = entries(content).map(|(media_type, body)| match text(&body["schema"]["$ref"]).rsplit_once('/') {
            Some((_, name)) => format!("the schema `{name}`"),
            None => format!("`{media_type}`"),
        });
        section.extend(bodies.reduce(|a, b| format!("{a} or {b}")).map(|bodies| format!(" {verb} {bodies}.")));
    }
    section += &format!(" Permission: {}.", text(&operation["x-kuma-permission"]));
    let row = |name: &str, place: &str, is_required: bool, schema: &Value, description: &Value| {
        let required = if is_required { ", required" } else { "" };
        format!(
            "| `{name}` | {place} | {}{required} | {} |\n",
            type_name(schema),
            text(description).replace('|', "\\|")
        )
    };
    let mut rows = String::new();
    for it in items(&operation["parameters"]) {
        if it["in"] != "path" || !["mesh", "name"].contains(&text(&it["name"])) {
            rows += &row(text(&it["name"]), text(&it["in"]), it["required"] == true, &it["schema"], &it["description"]);
        }
    }
    let body = &request["application/json"]["schema"];
    for (name, field) in entries(&body["properties"]) {
        rows += &row(name, "body", items(&body["required"]).any(|it| it == name), field, &field["description"]);
    }
    let head = if rows.is_empty() { "" } else { "\n| Parameter | In | Type | Description |\n|---|---|---|---|\n" };
    format!("{section}\n{head}{rows}")
}
