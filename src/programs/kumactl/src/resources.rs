//! The paths of resources in the API, and the lookup of a resource by the name that a user gave.

use anyhow::{Result, bail};
use jiff::Timestamp;
use model::input::{did_you_mean, nearest};
use model::labels::{DISPLAY_NAME, WORKLOAD};
use model::registry::MESH;
use model::{Key, Kind, Labels, Scope};
use reqwest::{Method, StatusCode};
use serde::Deserialize;

use crate::client::{ApiError, Client, escaped, is_unknown_path};
use crate::names::{ReportType, Subject};
use crate::pages::{self, List};

/// The fields that resources of all kinds have.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ResourceHeader {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// Empty for kinds of global scope.
    #[serde(default)]
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) labels: Option<Labels>,
    pub(crate) modification_time: Option<Timestamp>,
}

impl ResourceHeader {
    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.labels.as_ref()?.get(key).map(String::as_str)
    }

    /// The labels as `key=value`, sorted.
    pub(crate) fn format_labels(&self) -> String {
        self.labels.iter().flatten().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
    }
}

/// The path of the list of a kind in a mesh.
pub(crate) fn list_path(kind: Kind, mesh: &str) -> String {
    match kind.scope {
        Scope::Mesh => format!("/meshes/{mesh}/{}", kind.path),
        Scope::Global => format!("/{}", kind.path),
    }
}

/// The path of a resource.
pub(crate) fn item_path(kind: Kind, mesh: &str, name: &str) -> String {
    format!("{}/{name}", list_path(kind, mesh))
}

/// The resource of a subject that has exactly this name.
///
/// # Errors
/// If several kinds have one, or the control plane returns an error.
pub(crate) async fn find(subject: Subject, mesh: &str, name: &str, client: &Client) -> Result<Option<Key>> {
    let mut found = Vec::new();
    for kind in subject.kinds() {
        let response = client.send(Method::GET, &item_path(kind, mesh, &escaped(name)), None).await?;
        if response.status != StatusCode::NOT_FOUND {
            response.success()?;
            found.push(kind);
        }
    }
    Ok(choose_kind(name, &found)?.map(|kind| Key::new(kind, mesh, name)))
}

/// The same, with an error that suggests a name if there is none.
pub(crate) async fn require(subject: Subject, mesh: &str, name: &str, client: &Client) -> Result<Key> {
    if let Some(key) = find(subject, mesh, name, client).await? {
        return Ok(key);
    }
    require_mesh(subject, mesh, client).await?;
    bail!("there is no {subject} with name {name:?}{}", suggest(subject, mesh, name, client).await)
}

/// Fails with a suggestion if the subject is in a mesh, and that mesh is known not to exist.
pub(crate) async fn require_mesh(subject: Subject, mesh: &str, client: &Client) -> Result<()> {
    let is_in_mesh = match subject {
        Subject::Kind(kind) => kind.scope == Scope::Mesh,
        Subject::Services | Subject::Policies => true,
        Subject::Report(report) => report == ReportType::Identity,
    };
    if is_in_mesh && matches!(find(Subject::Kind(MESH), "", mesh, client).await, Ok(None)) {
        bail!("there is no Mesh with name {mesh:?}{}", suggest(Subject::Kind(MESH), "", mesh, client).await);
    }
    Ok(())
}

/// Replaces a refusal of the control plane by the error of [`require_mesh`], if there is one.
pub(crate) async fn explain_unknown_mesh<T>(
    result: Result<T>,
    subject: Subject,
    mesh: &str,
    client: &Client,
) -> Result<T> {
    let refusal = result.as_ref().err().and_then(anyhow::Error::downcast_ref::<ApiError>);
    if refusal.is_some_and(|error| [400, 404].contains(&error.status)) {
        require_mesh(subject, mesh, client).await?;
    }
    result
}

/// The only one of the kinds that have a resource with this name.
///
/// # Errors
/// If there are several.
pub(crate) fn choose_kind(name: &str, kinds: &[Kind]) -> Result<Option<Kind>> {
    if kinds.len() > 1 {
        let types: Vec<_> = kinds.iter().map(|kind| kind.kumactl_arg).collect();
        bail!("{name:?} is ambiguous: use one of the types {}", types.join(", "));
    }
    Ok(kinds.first().copied())
}

/// The resources of all kinds of a subject, as one list. Kinds that the control plane does not know have none.
pub(crate) async fn list_all(subject: Subject, mesh: &str, client: &Client) -> Result<crate::client::Json> {
    let mut lists = Vec::new();
    for kind in subject.kinds() {
        match pages::all(client, &list_path(kind, mesh)).await {
            Err(error) if subject.single_kind().is_none() && is_unknown_path(&error) => {}
            list => lists.push(list?),
        }
    }
    pages::concatenate(&lists)
}

/// The end of a message about an unknown name: the name that was probably meant. Empty if that cannot be found out.
pub(crate) async fn suggest(subject: Subject, mesh: &str, name: &str, client: &Client) -> String {
    let list = list_all(subject, mesh, client).await.and_then(|list| list.decode::<List<ResourceHeader>>());
    list.map(|list| did_you_mean(nearest_resource(name, &list.items))).unwrap_or_default()
}

/// The stored name of the resource whose name, or else whose display name or workload, is nearest to `name`.
fn nearest_resource<'a>(name: &str, all: &'a [ResourceHeader]) -> Option<&'a str> {
    let names = |it: &'a ResourceHeader| [Some(it.name.as_str()), it.label(DISPLAY_NAME), it.label(WORKLOAD)];
    let found = nearest(name, all.iter().flat_map(names).flatten())?;
    let resource =
        all.iter().find(|it| it.name == found).or_else(|| all.iter().find(|it| names(it).contains(&Some(found))));
    resource.map(|it| it.name.as_str()).filter(|stored| *stored != name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggestion_is_a_name_that_all_commands_accept() {
        let proxy = |name: &str, workload: &str| ResourceHeader {
            name: name.to_owned(),
            labels: Some([(WORKLOAD.to_owned(), workload.to_owned())].into()),
            ..ResourceHeader::default()
        };
        let all = [proxy("web-7d9f8b6c5d-x2k9p.shop", "web"), proxy("orders-1", "orders")];
        for (name, expected) in [
            ("wbe", Some("web-7d9f8b6c5d-x2k9p.shop")),
            ("web", Some("web-7d9f8b6c5d-x2k9p.shop")),
            ("oders-1", Some("orders-1")),
            ("orders-1", None),
            ("payments", None),
        ] {
            assert_eq!(nearest_resource(name, &all), expected, "{name}");
        }
    }
}
