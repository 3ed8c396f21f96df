//! The kinds of resources that have paths.

use model::{Kind, registry};

use crate::response::errors::Problem;

/// The kinds that the REST API serves, by name.
pub(crate) fn served() -> impl Iterator<Item = Kind> {
    let mut kinds: Vec<_> = registry::KINDS.iter().copied().filter(|kind| !kind.path.is_empty()).collect();
    kinds.sort();
    kinds.into_iter()
}

/// The kind in a field or parameter `type`.
pub(crate) fn served_kind(title: &str, name: &str) -> Result<Kind, Problem> {
    served().find(|kind| kind.name == name).ok_or_else(|| {
        Problem::invalid_field(title, "type", format!("unknown type {name:?}{}", model::input::kind_hint(name)))
    })
}
