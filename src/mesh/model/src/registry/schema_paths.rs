//! A schema as a set of paths, and its text form.
//!
//! A path is `Kind`, `Kind.field.field` or `Kind.field=Value`. Lists add nothing to a path, and `*` stands for the keys of a map.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::generate::SchemaSettings;
use serde_json::Value;

use crate::descriptor::Kind;

const NAME_PREFIX: &str = "reports ";
const KINDS_PREFIX: &str = "kinds";

/// The schema of a release. Each line of its text has a reported name, or a prefix with the endings of its paths.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RecordedSchema<'a> {
    /// The names that the release reports to its peers.
    pub(super) names: BTreeSet<&'a str>,
    pub(super) paths: BTreeSet<String>,
}

impl<'a> RecordedSchema<'a> {
    pub(super) fn parse(text: &'a str) -> Self {
        let mut schema = Self::default();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            if let Some(name) = line.strip_prefix(NAME_PREFIX) {
                schema.names.insert(name);
            } else if let Some((prefix, endings)) = line.split_once(' ') {
                let prefix = if prefix == KINDS_PREFIX { "" } else { prefix };
                schema.paths.extend(endings.split(' ').map(|ending| format!("{prefix}{ending}")));
            }
        }
        schema
    }

    /// The `paths` that this schema lacks, without those below another missing one.
    pub(super) fn list_missing(&self, paths: &BTreeSet<String>) -> Vec<String> {
        let has_parent =
            |path: &str| path.rsplit_once(['.', '=']).is_none_or(|(parent, _)| self.paths.contains(parent));
        paths.difference(&self.paths).filter(|path| has_parent(path)).cloned().collect()
    }
}

impl fmt::Display for RecordedSchema<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# The schema of the previous release. docs/develop/release.md says how to record it.")?;
        self.names.iter().try_for_each(|name| writeln!(f, "{NAME_PREFIX}{name}"))?;
        let mut lines = BTreeMap::<_, Vec<_>>::new();
        for path in &self.paths {
            let (prefix, ending) = path.split_at(path.rfind(['.', '=']).map_or(0, |separator| separator + 1));
            lines.entry(prefix).or_default().push(ending);
        }
        lines.into_iter().try_for_each(|(prefix, endings)| {
            writeln!(f, "{} {}", if prefix.is_empty() { KINDS_PREFIX } else { prefix }, endings.join(" "))
        })
    }
}

/// The paths of a kind in this release. A kind that users cannot write has only its name.
pub(super) fn list_paths(kind: Kind) -> BTreeSet<String> {
    let mut paths = BTreeSet::from([kind.name.to_owned()]);
    if (kind.codec.shape)().is_some() {
        let mut generator =
            SchemaSettings::default().with(|settings| settings.inline_subschemas = true).into_generator();
        add_paths(kind.name, (kind.codec.describe)(&mut generator).as_value(), &mut paths);
    }
    paths
}

fn add_paths(parent: &str, schema: &Value, paths: &mut BTreeSet<String>) {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let choices = list("enum").chain(schema.get("const")).filter_map(Value::as_str);
    paths.extend(choices.map(|choice| format!("{parent}={choice}")));
    for inner in list("allOf").chain(list("anyOf")).chain(list("oneOf")).chain(schema.get("items")) {
        add_paths(parent, inner, paths);
    }
    let fields = schema["properties"].as_object().into_iter().flatten().map(|(name, field)| (name.as_str(), field));
    let map_values = schema.get("additionalProperties").filter(|values| values.is_object());
    for (name, field) in fields.chain(map_values.map(|values| ("*", values))) {
        let path = format!("{parent}.{name}");
        add_paths(&path, field, paths);
        paths.insert(path);
    }
}

/// The values that a spec has at the path of a field. The items of a list are returned one by one.
pub(super) fn find_values<'a>(path: &str, spec: &'a Value) -> Vec<&'a Value> {
    path.split('.').skip(1).fold(vec![spec], |parents, wanted| {
        let fields = parents.into_iter().filter_map(Value::as_object).flatten();
        let values = fields.filter(|(name, value)| (wanted == "*" || *name == wanted) && !value.is_null());
        values.flat_map(|(_, value)| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)).collect()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn new_kinds_fields_and_values_are_missing_without_their_children() {
        let previous = RecordedSchema::parse("kinds A\nA. type\nA.type= Old\n");
        let current = RecordedSchema::parse("kinds A B\nA. new type\nA.new. inner\nA.type= New Old\nB. field\n");
        assert_eq!(previous.list_missing(&current.paths), ["A.new", "A.type=New", "B"]);
    }

    #[test]
    fn values_are_found_in_lists_and_maps() {
        let spec = json!({"to": [{"byName": {"a": {"x": [1, 2]}, "b": {"x": null}}}, {"byName": {"c": {"x": 3}}}]});
        assert_eq!(json!(find_values("A.to.byName.*.x", &spec)), json!([1, 2, 3]));
    }
}
