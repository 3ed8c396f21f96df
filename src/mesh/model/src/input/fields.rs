//! Finds the fields of a document that its schema does not have.

use serde_json::Value;

use super::kuma_2;
use super::restrictions::check_restrictions;
use super::suggestion::{Successors, hint};
use crate::descriptor::{Form, Kind};
use crate::registry::grants_access;
use crate::schema::Schema;
use crate::violation::Violations;
use crate::{crd, registry};

/// The fields of all REST documents, including those that the control plane computes.
const METADATA: &[&str] = &["type", "mesh", "name", "labels", "creationTime", "modificationTime", "kri", "snis"];

/// The fields of Kubernetes' `ObjectMeta`.
#[rustfmt::skip]
const OBJECT_METADATA: &[&str] = &[
    "name", "namespace", "labels", "annotations", "generateName", "selfLink", "uid", "resourceVersion", "generation",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "finalizers", "managedFields",
];

/// The unknown fields, and the removed or missing values, of a resource in the form of the REST API.
pub fn unknown_fields(kind: Kind, document: &Value) -> Violations {
    search_document(kind, document, kuma_2::with_command)
}

/// As [`unknown_fields`], for a result of `kumactl convert`. The messages do not refer to that command.
pub fn unknown_converted_fields(kind: Kind, document: &Value) -> Violations {
    search_document(kind, document, str::to_owned)
}

fn search_document(kind: Kind, document: &Value, advise: fn(&str) -> String) -> Violations {
    let mut search = Search { kind: kind.name, form: kind.form, advise, found: Violations::new() };
    match (kind.form, (kind.codec.shape)()) {
        (_, None) => {}
        (Form::Proto, Some(schema)) => search.object("", document, schema, METADATA),
        (Form::Spec, Some(schema)) => {
            search.envelope(document, schema, &[METADATA, &["spec", "status"]].concat());
        }
    }
    if grants_access(kind) {
        search.found.append(check_restrictions(document));
    }
    search.found
}

/// As [`unknown_fields`], for a Kubernetes object of the group `kuma.io`.
pub fn unknown_object_fields(kind_name: &str, object: &Value) -> Violations {
    let kind = registry::by_name(kind_name);
    let patch = (kind_name == crd::CONTAINER_PATCH).then(crd::container_patch_schema);
    let Some(schema) = kind.and_then(|kind| (kind.codec.shape)()).or(patch.as_ref()) else { return Violations::new() };
    let form = kind.map_or(Form::Spec, |kind| kind.form);
    let mut search = Search { kind: kind_name, form, advise: kuma_2::with_command, found: Violations::new() };
    if kind.is_some() && form == Form::Spec && object.get("mesh").is_some() {
        search.found.add("mesh", "unknown field (use the label kuma.io/mesh)");
    }
    if kind.is_some_and(grants_access) {
        search.found.append(check_restrictions(object));
    }
    search.object("metadata", &object["metadata"], Schema::any(), OBJECT_METADATA);
    search.envelope(object, schema, &["apiVersion", "kind", "metadata", "mesh", "spec", "status"]);
    search.found
}

/// The keys of `given` that `defaults` does not have. An empty object in `defaults` accepts any key.
pub fn unknown_keys(given: &Value, defaults: &Value, removed: Successors) -> Violations {
    let mut found = Violations::new();
    let Some(known) = defaults.as_object().filter(|known| !known.is_empty()) else { return found };
    for (name, value) in given.as_object().into_iter().flatten() {
        match known.get(name) {
            _ if found.is_full() => break,
            Some(default) => found.nest(name, unknown_keys(value, default, removed)),
            None => found
                .add(name, message(name, removed.find(name), &known.keys().map(String::as_str).collect::<Vec<_>>())),
        }
    }
    found
}

struct Search<'a> {
    kind: &'a str,
    form: Form,
    /// Completes the advice for a removed field.
    advise: fn(&str) -> String,
    found: Violations,
}

impl Search<'_> {
    /// Checks a document with the fields `known`, whose `spec` has this schema.
    fn envelope(&mut self, document: &Value, schema: &Schema, known: &[&str]) {
        for name in document.as_object().into_iter().flat_map(|fields| fields.keys()) {
            if schema.property(name).is_some() && !known.contains(&name.as_str()) {
                self.found.add(name, format!("unknown field (did you mean \"spec.{name}\"?)"));
            } else if !known.contains(&name.as_str()) {
                self.unknown(name, name, known);
            }
        }
        self.value("spec", &document["spec"], schema);
    }

    fn value(&mut self, path: &str, value: &Value, schema: &Schema) {
        match (value, schema.items()) {
            (Value::Object(_), _) if schema.is_struct() => self.object(path, value, schema, &[]),
            (Value::Array(items), Some(schema)) => {
                for (i, item) in items.iter().enumerate() {
                    if self.found.is_full() {
                        return;
                    }
                    self.value(&format!("{path}[{i}]"), item, schema);
                }
            }
            (Value::String(text), _) if !schema.allows_choice(value) => {
                if let Some(advice) = kuma_2::VALUES.find(&format!("{}={text}", table_path(path))) {
                    self.found.add(path, format!("value '{text}' is not supported{}", hint(text, Some(advice), [])));
                }
            }
            // It would get the default, which its author hardly meant.
            (Value::Null, _) if schema.is_scalar() => {
                self.found.add(path, "has no value: set one, or remove the field")
            }
            _ => {}
        }
    }

    /// `others` are known too, and their values are not checked.
    fn object(&mut self, path: &str, object: &Value, schema: &Schema, others: &[&str]) {
        for (name, value) in object.as_object().into_iter().flatten() {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            // Protobuf's JSON also accepts names in snake case.
            let alias = || schema.property_names().find(|known| self.form == Form::Proto && snake_case(known) == *name);
            match schema.property(name).or_else(|| schema.property(alias()?)) {
                _ if self.found.is_full() => return,
                Some(schema) => self.value(&path, value, schema),
                None if others.contains(&name.as_str()) => {}
                None => self.unknown(
                    &path,
                    name,
                    &schema.property_names().chain(others.iter().copied()).collect::<Vec<_>>(),
                ),
            }
        }
    }

    fn unknown(&mut self, path: &str, name: &str, known: &[&str]) {
        if !self.found.is_full() {
            let is_wrong_case = known.iter().any(|known| known.eq_ignore_ascii_case(name));
            let successor = kuma_2::FIELDS.find(&format!("{}.{}", self.kind, table_path(path)));
            let successor = successor.filter(|_| !is_wrong_case).map(self.advise);
            self.found.add(path, message(name, successor.as_deref(), known));
        }
    }
}

fn message(name: &str, successor: Option<&str>, known: &[&str]) -> String {
    match hint(name, successor, known.iter().copied()) {
        hint if hint.is_empty() && !known.is_empty() => format!("unknown field (known fields: {})", known.join(", ")),
        hint => format!("unknown field{hint}"),
    }
}

/// A path as the tables of successors have it: relative to the spec, and without indexes.
fn table_path(path: &str) -> String {
    path.trim_start_matches("spec.").split(['[', ']']).step_by(2).collect()
}

fn snake_case(name: &str) -> String {
    name.chars().flat_map(|c| [c.is_ascii_uppercase().then_some('_'), Some(c.to_ascii_lowercase())]).flatten().collect()
}
