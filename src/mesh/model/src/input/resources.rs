//! Finds the resources in a file, in the form of the REST API or of Kubernetes.

use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use crate::descriptor::Kind;
use crate::registry::{KINDS, by_name};
use crate::schema::{Schema, map, object, string};
use crate::yaml::Node;

/// The resources in a document: itself, or the items of an array or of a list.
pub fn list_resources(document: &Node) -> Vec<&Node> {
    let is_list = document.get("type").is_none()
        && document.get("kind").and_then(Node::text).is_none_or(|kind| kind.ends_with("List"));
    match document.items().or_else(|| document.get("items").filter(|_| is_list)?.items()) {
        Some(items) => items.iter().flat_map(list_resources).collect(),
        None => vec![document],
    }
}

/// The kind that a resource names, if it is one of ours.
pub fn find_kind(resource: &Node) -> Option<Kind> {
    by_name(resource.get("kind").or(resource.get("type"))?.text()?)
}

/// The types of the fields that a document of a kind has in either form.
pub fn document_schema(kind: Kind) -> &'static Schema {
    static ALL: LazyLock<HashMap<&str, OnceLock<Schema>>> =
        LazyLock::new(|| KINDS.iter().map(|kind| (kind.name, OnceLock::new())).collect());
    let build = || {
        let spec = (kind.codec.shape)().unwrap_or(Schema::any());
        let metadata = ["name", "namespace", "mesh"].map(|name| (name, string()));
        let maps = ["labels", "annotations", "stringData"].map(|name| (name, map(string())));
        let metadata = object(metadata.into_iter().chain(maps));
        object([("spec", spec.clone()), ("metadata", metadata.clone())]).with_fields_of(&metadata).with_fields_of(spec)
    };
    ALL.get(kind.name).map_or(Schema::any(), |schema| schema.get_or_init(build))
}
