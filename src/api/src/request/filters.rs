//! Filters of lists: `name`, `filter[labels.…]`, and for dataplanes `tag`.

use std::sync::Arc;

use model::Labels;
use model::{Kind, Resource, Violations, registry};
use rbac::Permissions;

use crate::request::call::Call;
use crate::response::errors::Problem;

/// The filters of a list. They also leave out what the user may not read.
#[derive(Clone, Debug)]
pub(crate) struct Filters {
    permissions: Arc<Permissions>,
    name: String,
    labels: Labels,
    tags: Labels,
}

impl Filters {
    /// Reads the filters of a list of `kind`.
    pub(crate) fn parse(call: &Call, kind: Kind, title: &str) -> Result<Self, Problem> {
        let mut violations = Violations::new();
        let mut filters = Self::by_name(call);
        for (key, value) in call.query.iter().filter(|(key, _)| key.starts_with("filter[")) {
            match parse_label(key) {
                Ok(label) => {
                    filters.labels.insert(label.to_owned(), value.to_owned());
                }
                Err(error) => violations.add(format!("{}.{key}", call.template), error.to_string()),
            }
        }
        if kind == registry::DATAPLANE {
            filters.parse_tags(call);
        }
        violations.into_result().map_err(|violations| Problem::invalid(title, violations))?;
        Ok(filters)
    }

    fn parse_tags(&mut self, call: &Call) {
        self.tags = call
            .query
            .all("tag")
            .filter_map(|tag| tag.split_once(':'))
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
    }

    /// Only the filter by name.
    pub(crate) fn by_name(call: &Call) -> Self {
        let name = call.query.get("name").unwrap_or_default().to_owned();
        Self { permissions: Arc::clone(&call.permissions), name, labels: Labels::new(), tags: Labels::new() }
    }

    /// Whether the resource matches all filters.
    pub(crate) fn admit(&self, resource: &Resource) -> bool {
        resource.key.name.contains(&self.name)
            && !model::kinds::secret::is_internal(&resource.key)
            && self.labels.iter().all(|(key, value)| resource.label(key) == Some(value))
            && self.has_tags(resource)
            && self.permissions.may_read(resource)
    }

    fn has_tags(&self, resource: &Resource) -> bool {
        self.tags
            .iter()
            .all(|(key, wanted)| resource.label(key).is_some_and(|value| wanted == "*" || value.contains(wanted)))
    }
}

/// Why a parameter `filter[…]` is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum FilterError {
    #[error("filters are only supported on labels")]
    NotALabel,
    #[error("advanced filters are not supported")]
    Advanced,
}

/// The label in a parameter `filter[labels.KEY]`.
fn parse_label(parameter: &str) -> Result<&str, FilterError> {
    let inner = parameter.strip_prefix("filter[").unwrap_or_default();
    let (inner, rest) = inner.split_once(']').ok_or(FilterError::NotALabel)?;
    let label = inner.strip_prefix("labels.").ok_or(FilterError::NotALabel)?;
    if rest.is_empty() { Ok(label) } else { Err(FilterError::Advanced) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_label_filters_are_understood() {
        assert_eq!(parse_label("filter[labels.k8s.kuma.io/namespace]"), Ok("k8s.kuma.io/namespace"));
        assert_eq!(parse_label("filter[labels.k][eq]"), Err(FilterError::Advanced));
        assert_eq!(parse_label("filter[name]"), Err(FilterError::NotALabel));
        assert_eq!(parse_label("filter[labels.foo"), Err(FilterError::NotALabel));
    }
}
