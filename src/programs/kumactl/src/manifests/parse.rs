//! Parses and validates the documents of a text.

use std::collections::BTreeMap;
use std::fmt::Display;

use anyhow::{Result, bail};
use model::document::Submission;
use model::input::kind_hint;
use model::registry::by_name;
use model::{Document, Key, Kind, Meta, Resource, Scope, Timestamp};
use serde_json::Value;

use super::kubernetes;
use super::source::SourceFile;

/// A valid resource from a file.
#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) resource: Resource,
    /// The namespace of a Kubernetes object.
    pub(crate) namespace: Option<String>,
    /// Fields of the document that have no effect.
    pub(crate) warnings: Vec<String>,
}

/// Parses all documents, and prints all errors to standard error.
pub(crate) fn parse_all(files: &[SourceFile], variables: &BTreeMap<String, String>) -> Result<Vec<Manifest>> {
    let mut manifests = Vec::new();
    let mut failed = false;
    for LocatedDocument { place, document } in locate_documents(files, variables) {
        match document.and_then(parse) {
            Ok(manifest) => manifests.push(manifest),
            Err(reason) => {
                eprintln!("{place}: {reason}");
                failed = true;
            }
        }
    }
    if failed {
        bail!("some resources are invalid: see the errors above");
    }
    if manifests.is_empty() {
        bail!("the input has no resources: check --file");
    }
    Ok(manifests)
}

/// The documents of a text, with lists replaced by their items; for each malformed one, the reason.
fn documents(text: &str, variables: &BTreeMap<String, String>) -> Vec<Result<Value, String>> {
    let of_part = |text| match items(text, variables) {
        Ok(items) => items.into_iter().map(Ok).collect(),
        Err(reason) => vec![Err(reason)],
    };
    split(text).into_iter().flat_map(of_part).collect()
}

/// A document that has not been validated.
pub(crate) struct LocatedDocument {
    /// Its index and, in a directory, its file.
    pub(crate) place: String,
    /// Its fields, or why it is malformed.
    pub(crate) document: Result<Value, String>,
}

/// The [`documents`] of some files, with their places.
pub(crate) fn locate_documents(files: &[SourceFile], variables: &BTreeMap<String, String>) -> Vec<LocatedDocument> {
    let mut all = Vec::new();
    for SourceFile { path, text } in files {
        let path = path.as_ref().map(|path| format!("{path:?} ")).unwrap_or_default();
        let places = (0..).map(|index| format!("{path}resource[{index}]"));
        all.extend(places.zip(documents(text, variables)).map(|(place, document)| LocatedDocument { place, document }));
    }
    all
}

/// Splits at lines that start with `---`. The rest of such a line belongs to the next document.
fn split(text: &str) -> Vec<String> {
    let mut documents = vec![String::new()];
    for line in text.lines() {
        if line.starts_with("---") {
            let rest = line.trim_start_matches('-').trim();
            documents.push(if rest.is_empty() { String::new() } else { format!("{rest}\n") });
        } else if let Some(document) = documents.last_mut() {
            document.push_str(line);
            document.push('\n');
        }
    }
    documents
}

/// The resources in a YAML document: none, one, or the items of a list.
fn items(text: String, variables: &BTreeMap<String, String>) -> Result<Vec<Value>, String> {
    let text =
        if variables.is_empty() { text } else { model::mustache::render(&text, variables).map_err(unparsable)? };
    let document = model::yaml::read_strict(&text).map_err(unparsable)?;
    let is_list = document.get("type").is_none() && document["kind"].as_str().is_none_or(|kind| kind.ends_with("List"));
    Ok(match document["items"].as_array() {
        Some(items) if is_list => items.clone(),
        _ if document.is_null() => Vec::new(),
        _ => vec![document],
    })
}

fn unparsable(reason: impl Display) -> String {
    format!("failed to parse resource: {reason:#}")
}

fn parse(mut document: Value) -> Result<Manifest, String> {
    let namespace = document["metadata"]["namespace"].as_str().filter(|name| !name.is_empty()).map(str::to_owned);
    if document.get("kind").is_some() {
        document = kubernetes::to_rest(&document).map_err(unparsable)?;
    }
    let ty = document["type"].as_str().unwrap_or_default();
    let Some(kind) = by_name(ty) else {
        return Err(unparsable(format!(
            "type: unknown type {ty:?}, expected the type of a Kuma resource{}",
            kind_hint(ty)
        )));
    };
    let submission = Submission::read_strict(kind, document).map_err(unparsable)?;
    check(kind, &submission)?;
    let warnings = submission.mesh_warning(kind).into_iter().collect();
    // The control plane recognizes an imported Mesh by its creation time.
    let creation_time = submission.creation_time.unwrap_or_else(zero_time);
    let meta = Meta { labels: submission.labels, creation_time, ..Meta::new(zero_time()) };
    let key = Key::new(kind, &submission.mesh, &submission.name);
    Ok(Manifest { resource: Resource { key, meta, spec: submission.spec, status: None }, namespace, warnings })
}

fn check(kind: Kind, submission: &Submission) -> Result<(), String> {
    let mut faults = model::names::check_name(&submission.name);
    if kind.scope == Scope::Mesh {
        faults.append(model::names::check_mesh(&submission.mesh));
    }
    faults.append(model::labels::check_syntax(&submission.labels));
    if !faults.is_empty() {
        return Err(format!("invalid name, mesh or labels: {faults}"));
    }
    let faults = (kind.codec.validate)(&Document {
        mesh: &submission.mesh,
        name: &submission.name,
        labels: &submission.labels,
        spec: &submission.spec,
    });
    if faults.is_empty() { Ok(()) } else { Err(format!("failed to parse resource: {faults}")) }
}

/// Go's zero time, used where a resource has no time yet.
fn zero_time() -> Timestamp {
    Timestamp::from_second(-62_135_596_800).unwrap_or(Timestamp::MIN)
}

#[cfg(test)]
mod tests {
    use model::document::{render, render_kubernetes};

    use super::*;

    fn one(text: &str) -> Result<Resource, String> {
        parse(model::yaml::read(text).unwrap()).map(|manifest| manifest.resource)
    }

    #[test]
    fn every_document_and_list_item_is_read() {
        let text = "# a\n# b\n--- {type: Mesh, name: a}\n--- # c\nitems: [{type: Mesh, name: b}]\n---\n\n";
        assert_eq!(parse_all(&[text.into()], &BTreeMap::new()).unwrap().len(), 2);
        assert!(parse_all(&[format!("{text}type: Mesh\nname: c\nname: d").into()], &BTreeMap::new()).is_err());
    }

    #[test]
    fn unknown_types_and_invalid_fields_are_refused() {
        let texts = [
            "type: Nothing",
            "{type: Mesh, name: A}",
            "{type: Mesh, name: a, mtls: {}}",
            "type: TrafficRoute",
            "{apiVersion: kuma.io/v1alpha1, kind: Retry}",
            "{apiVersion: kuma.io/v1alpha1, kind: Mesh, spec: {mtls: {}}}",
            "{apiVersion: apps/v1, kind: Deployment}",
        ];
        crate::testing::check_text(
            "manifest_errors",
            &texts.map(|text| format!("{text}\n  {}\n", one(text).unwrap_err())).concat(),
        );
    }

    #[test]
    fn both_printed_forms_are_read_back() {
        for text in [
            "{type: Mesh, name: a}",
            "{type: Secret, mesh: m, name: a, labels: {kuma.io/mesh: m}, data: eA==}",
            "{type: MeshService, mesh: m, name: a, labels: {kuma.io/mesh: m}, spec: {ports: [{port: 80}]}}",
            "{type: Dataplane, mesh: m, name: a, labels: {kuma.io/workload: a}, networking: {address: a, inbound: [{port: 80}]}}",
        ] {
            let resource = one(text).unwrap();
            for printed in [render(&resource), render_kubernetes(&resource, "kuma-system").to_string()] {
                assert_eq!(render(&one(&printed).unwrap()), render(&resource));
            }
        }
    }
}
