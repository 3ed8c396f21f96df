//! A page for each kind, and their index.

use std::fs;

use model::{Form, Kind, Scope, crd, registry};
use serde_json::Value;

use super::fields::FieldTables;
use super::pages::{DOCS, check_page, openapi, text};

const INTRODUCTION: &str = "# Resources

| | On machines (`kumactl apply`) | On Kubernetes (`kubectl apply`) |
|---|---|---|
| Kind | `type: MeshTimeout` | `apiVersion: kuma.io/v1alpha1` and `kind: MeshTimeout` |
| Name | `name` | `metadata.name` and `metadata.namespace` |
| Mesh | `mesh` | the label `kuma.io/mesh` |
| Labels | `labels` | `metadata.labels` |

A duration has a unit, as in `500ms`, `30s` or `1h30m`. The control plane writes `status`. The default of a policy's field applies
if no policy sets it; a new mesh has [default policies](../concepts/policies.md) that set some. A write is also checked against
rules that involve several fields, and the error names the field.
";

/// A page links to this many examples. More would hide the best one.
const EXAMPLES_MAX: usize = 3;

#[tokio::test]
async fn resource_reference_is_current() {
    let schemas = &openapi().await["components"]["schemas"];
    let mut sections = ["Policies", "Meshes, services, identities and roles", "Read-only reports"]
        .map(|title| format!("\n## {title}\n\n| Kind | Purpose |\n|---|---|\n"));
    let mut kinds: Vec<_> = registry::KINDS.iter().copied().filter(|kind| !kind.path.is_empty()).collect();
    kinds.sort_by_key(|kind| kind.name.to_lowercase());
    for kind in kinds {
        let spec = spec(schemas, kind);
        let file = format!("resources/{}", kind.name.to_lowercase());
        let purpose = text(&spec["description"]);
        let mut tables = FieldTables::default();
        tables.add(if kind.form == Form::Spec { "spec" } else { "" }, &spec);
        tables.add("status", &schemas[kind.name]["properties"]["status"]);
        check_page(&file, &format!("# {kind}\n\n{purpose}\n\n{}{}", usage(kind), tables.markdown()));
        let section = if kind.read_only { 2 } else { usize::from(!kind.is_policy) };
        sections[section] += &format!("| [{kind}]({file}.md) | {purpose} |\n");
    }
    check_page("resources", &format!("{INTRODUCTION}{}", sections.concat()));
}

fn spec(schemas: &Value, kind: Kind) -> Value {
    schemas.get(format!("{kind}Spec")).cloned().unwrap_or_else(|| {
        let mut schema = schemas[kind.name].clone();
        let metadata = ["type", "mesh", "name", "labels", "kri", "creationTime", "modificationTime"];
        schema["properties"].as_object_mut().unwrap().retain(|name, _| !metadata.contains(&name.as_str()));
        schema
    })
}

fn usage(kind: Kind) -> String {
    let mut list = String::new();
    let examples = examples(kind);
    if !examples.is_empty() {
        list += &format!("- Examples: {}\n", examples.join(", "));
    }
    assert!(!kind.is_policy || !examples.is_empty(), "{kind} needs an example in docs/tasks");
    if !kind.kumactl_list_arg.is_empty() {
        list += &format!("- List: `kumactl get {}`\n", kind.kumactl_list_arg);
    }
    let prefix = if kind.scope == Scope::Mesh { "/meshes/{mesh}" } else { "" };
    list += &format!("- REST path: `{prefix}/{}`\n", kind.path);
    if kind.system_namespace_only {
        list += "- On Kubernetes, it must be in the namespace of the control plane.\n";
    }
    if kind.form == Form::Proto && !kind.read_only && crd::kinds().any(|known| known == kind) {
        list += "- The fields are at the top level on machines, and in `spec` on Kubernetes.\n";
    }
    list
}

/// Links to the pages that have a resource of the kind: first those that refer to its page, then by their number of examples.
fn examples(kind: Kind) -> Vec<String> {
    let mut found = Vec::new();
    for directory in ["tasks", "install"] {
        for file in fs::read_dir(format!("{DOCS}/{directory}")).unwrap().map(Result::unwrap) {
            let page = fs::read_to_string(file.path()).unwrap_or_default();
            let count = page.matches(&format!("\ntype: {kind}\n")).count();
            let refers = page.contains(&format!("resources/{}.md", kind.name.to_lowercase()));
            let title = page.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default();
            let link = format!("[{title}](../../{directory}/{})", file.file_name().display());
            found.extend((count > 0).then_some((refers, count, link)));
        }
    }
    found.sort();
    found.into_iter().rev().take(EXAMPLES_MAX).map(|(.., link)| link).collect()
}
