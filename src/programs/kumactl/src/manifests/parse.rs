//! Parses and validates the documents of a text.

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow, ensure};
use model::document::Submission;
use model::input::{document_schema, find_kind, kind_hint, list_resources};
use model::registry::by_name;
use model::schema::Schema;
use model::yaml::Node;
use model::{Document, Key, Kind, Meta, Resource, Scope, Timestamp};
use serde_json::Value;

use super::kubernetes;
use super::source::SourceFile;

const UNPARSABLE: &str = "failed to parse resource";

/// A valid resource from a file.
#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) resource: Resource,
    /// Its file and line.
    pub(crate) place: String,
    /// The namespace of a Kubernetes object.
    pub(crate) namespace: Option<String>,
    /// Fields of the document that have no effect.
    pub(crate) warnings: Vec<String>,
}

/// A resource that has not been validated.
struct LocatedDocument<'a> {
    file: &'a str,
    node: Node,
    document: Value,
}

impl LocatedDocument<'_> {
    /// The file and the line of a field, or of the resource if it has no such field.
    fn locate(&self, field: &str) -> String {
        format!("{}: line {}", self.file, self.node.find_line(field))
    }
}

/// Parses all documents, and prints all errors to standard error.
pub(crate) fn parse_all(files: &[SourceFile], variables: &BTreeMap<String, String>) -> Result<Vec<Manifest>> {
    let read = |file| match read_documents(file, variables) {
        Ok(documents) => Vec::from_iter(documents.into_iter().map(parse_located)),
        Err(error) => vec![Err(error)],
    };
    let results = Vec::from_iter(files.iter().flat_map(read));
    results.iter().filter_map(|result| result.as_ref().err()).for_each(|error| eprintln!("{error:#}"));
    ensure!(results.iter().all(Result::is_ok), "some resources are invalid: see the errors above");
    ensure!(!results.is_empty(), "the input has no resources: check --file");
    results.into_iter().collect()
}

/// The resources in some files, with lists replaced by their items.
pub(crate) fn list_documents(files: &[SourceFile], variables: &BTreeMap<String, String>) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for file in files {
        all.extend(read_documents(file, variables)?.into_iter().map(|located| located.document));
    }
    Ok(all)
}

fn read_documents<'a>(file: &'a SourceFile, variables: &BTreeMap<String, String>) -> Result<Vec<LocatedDocument<'a>>> {
    let read = || {
        let rendered = (!variables.is_empty()).then(|| model::mustache::render(&file.text, variables)).transpose()?;
        let documents = model::yaml::parse_all(rendered.as_ref().unwrap_or(&file.text))?;
        let convert = |node: &Node| {
            let document = node.to_json(find_kind(node).map_or(Schema::any(), document_schema))?;
            Ok(LocatedDocument { file: &file.name, node: node.clone(), document })
        };
        documents.iter().flat_map(list_resources).map(convert).collect::<Result<_>>()
    };
    read().with_context(|| file.name.clone())
}

fn parse_located(mut located: LocatedDocument<'_>) -> Result<Manifest> {
    parse(located.document.take(), located.locate("")).map_err(|error| {
        // The cause starts with its field.
        let place = located.locate(&error.root_cause().to_string());
        error.context(place)
    })
}

fn parse(mut document: Value, place: String) -> Result<Manifest> {
    ensure!(document.is_object(), "expected the fields of a resource, such as `type: MeshTimeout`");
    let namespace = document["metadata"]["namespace"].as_str().filter(|name| !name.is_empty()).map(str::to_owned);
    if document.get("kind").is_some() {
        document = kubernetes::to_rest(&document).context(UNPARSABLE)?;
    }
    let ty = document["type"].as_str().unwrap_or_default();
    let unknown = || anyhow!("type: unknown type {ty:?}, expected the type of a Kuma resource{}", kind_hint(ty));
    let kind = by_name(ty).ok_or_else(unknown).context(UNPARSABLE)?;
    let submission = Submission::read_strict(kind, document).context(UNPARSABLE)?;
    check(kind, &submission)?;
    let warnings = submission.mesh_warning(kind).into_iter().collect();
    // The control plane recognizes an imported Mesh by its creation time.
    let creation_time = submission.creation_time.unwrap_or_else(zero_time);
    let meta = Meta { labels: submission.labels, creation_time, ..Meta::new(zero_time()) };
    let key = Key::new(kind, &submission.mesh, &submission.name);
    Ok(Manifest { resource: Resource { key, meta, spec: submission.spec, status: None }, place, namespace, warnings })
}

fn check(kind: Kind, submission: &Submission) -> Result<()> {
    let mut faults = model::names::check_name(&submission.name);
    if kind.scope == Scope::Mesh {
        faults.append(model::names::check_mesh(&submission.mesh));
    }
    faults.append(model::labels::check_syntax(&submission.labels));
    faults.into_result().context("invalid name, mesh or labels")?;
    let faults = (kind.codec.validate)(&Document {
        mesh: &submission.mesh,
        name: &submission.name,
        labels: &submission.labels,
        spec: &submission.spec,
    });
    faults.into_result().context(UNPARSABLE)
}

/// Go's zero time, used where a resource has no time yet.
fn zero_time() -> Timestamp {
    Timestamp::from_second(-62_135_596_800).unwrap_or(Timestamp::MIN)
}

#[cfg(test)]
mod tests {
    use model::document::{render, render_kubernetes};

    use super::*;

    impl<T: Into<String>> From<T> for SourceFile {
        fn from(text: T) -> Self {
            Self { name: "a.yaml".to_owned(), text: text.into() }
        }
    }

    fn one(text: &str) -> Result<Resource, String> {
        let parsed = parse(model::yaml::read(text).unwrap(), String::new());
        parsed.map(|manifest| manifest.resource).map_err(|error| format!("{error:#}"))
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
