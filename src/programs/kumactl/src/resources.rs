//! The resource types on the command line, and their paths in the API.

use model::registry::KINDS;
use model::{Kind, Scope};

/// The kind for a singular name or its alias.
pub(crate) fn by_argument(argument: &str) -> Option<Kind> {
    let argument = if argument == "global-secret" { "globalsecret" } else { argument };
    named().find(|kind| kind.kumactl_arg == argument)
}

/// The kind for a plural name or its alias.
pub(crate) fn by_list_argument(argument: &str) -> Option<Kind> {
    let argument = if argument == "global-secrets" { "globalsecrets" } else { argument };
    named().find(|kind| kind.kumactl_list_arg == argument)
}

/// The end of the error for an unknown type: its successor, if Kuma 2.x had it, or else the nearest other name.
pub(crate) fn successor(argument: &str) -> String {
    let names = named().flat_map(|kind| [kind.kumactl_arg, kind.kumactl_list_arg]).filter(|name| *name != argument);
    let singular = by_list_argument(argument).map(|kind| kind.kumactl_arg);
    let names = names.filter(|name| singular.is_none_or(|singular| singular == *name));
    model::input::hint(argument, model::input::kind_successor(argument), names)
}

/// The kinds that have a name on the command line.
pub(crate) fn named() -> impl Iterator<Item = Kind> {
    KINDS.iter().copied().filter(|kind| !kind.kumactl_arg.is_empty())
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
