//! The table of resources that have no state, with Kuma's columns.

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use model::Scope;
use model::kinds::access_role::AccessRoleBinding;
use model::registry::ACCESS_ROLE_BINDING;

use super::query::{ListQuery, next_page_note};
use crate::client::{Client, Json};
use crate::names::Subject;
use crate::output::ago;
use crate::output::table::{self, Fit};
use crate::pages::{self, List};
use crate::resources::{ResourceHeader, list_all, list_path};

const BINDING_HEADERS: [(&str, Fit); 7] = [
    ("NAME", Fit::Always),
    ("SUBJECTS", Fit::Always),
    ("ROLES", Fit::Always),
    ("MESHES", Fit::Always),
    ("ZONES", Fit::Always),
    ("AGE", Fit::Always),
    ("LABELS", Fit::Wide),
];

/// The resources of a subject, as they are stored.
pub(crate) async fn fetch(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<Json> {
    let list = match subject.single_kind() {
        Some(kind) => pages::fetch(client, &list_path(kind, query.mesh), query.range).await,
        None => {
            ensure!(query.range.is_all(), "--size and --offset need a type with one kind, such as meshservices");
            list_all(subject, query.mesh, client).await
        }
    };
    list.with_context(|| format!("failed to list {subject}"))
}

pub(crate) async fn table(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    query.allow_only(&[])?;
    let body = fetch(subject, query, client).await?;
    let list: List<ResourceHeader> = body.decode()?;
    if subject.single_kind() == Some(ACCESS_ROLE_BINDING) {
        let bindings: List<AccessRoleBinding> = body.decode()?;
        let shown = list.items.iter().zip(&bindings.items).filter(|(it, _)| query.name.matches(&it.name));
        let rows = shown.map(|(resource, binding)| binding_cells(resource, binding, query.now));
        return Ok(table::table(query.format, &BINDING_HEADERS, rows) + &next_page_note(&body)?);
    }
    let rows = list.items.iter().filter(|it| query.name.matches(&it.name)).map(|it| cells(it, query.now));
    Ok(table::table(query.format, &headers(subject), rows) + &next_page_note(&body)?)
}

pub(crate) fn headers(subject: Subject) -> [(&'static str, Fit); 5] {
    let shown_if = |is_shown| if is_shown { Fit::Always } else { Fit::Wide };
    [
        ("TYPE", shown_if(subject.single_kind().is_none())),
        ("MESH", shown_if(subject.single_kind().is_none_or(|kind| kind.scope == Scope::Mesh))),
        ("NAME", Fit::Always),
        ("AGE", Fit::Always),
        ("LABELS", Fit::Wide),
    ]
}

pub(crate) fn cells(resource: &ResourceHeader, now: Timestamp) -> Vec<String> {
    row![resource.kind, resource.mesh, resource.name, ago(resource.modification_time, now), resource.format_labels()]
}

fn binding_cells(resource: &ResourceHeader, binding: &AccessRoleBinding, now: Timestamp) -> Vec<String> {
    let subjects = Vec::from_iter(binding.subjects.iter().map(|it| format!("{}/{}", it.kind, it.name))).join(",");
    let [meshes, zones] =
        [&binding.meshes, &binding.zones].map(|names| if names.is_empty() { "*".to_owned() } else { names.join(",") });
    let age = ago(resource.modification_time, now);
    row![resource.name, subjects, binding.roles.join(","), meshes, zones, age, resource.format_labels()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{NOW, POLICY, check_tables, seconds_ago};

    #[test]
    fn a_binding_shows_who_has_which_roles_where() {
        let json = r#"{"type": "AccessRoleBinding", "name": "shop", "subjects": [{"type": "Group", "name": "dev"}],
            "roles": ["editor"], "meshes": ["a", "b"]}"#;
        let cells = binding_cells(&serde_json::from_str(json).unwrap(), &serde_json::from_str(json).unwrap(), NOW);
        assert_eq!(cells[..5], ["shop", "Group/dev", "editor", "a,b", "*"]);
    }

    #[test]
    fn resources_of_several_kinds_have_their_type() {
        let resource = ResourceHeader {
            kind: "MeshLoadBalancingStrategy".to_owned(),
            mesh: "default".to_owned(),
            name: POLICY.to_owned(),
            labels: Some([("kuma.io/origin".to_owned(), "zone".to_owned())].into()),
            modification_time: Some(seconds_ago(90)),
        };
        check_tables("resources", |format| table::table(format, &headers(Subject::Policies), [cells(&resource, NOW)]));
    }
}
