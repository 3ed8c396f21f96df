//! Objects in files, and how they are compared.

use std::path::{Path, PathBuf};

use serde_json::Value;

/// The documents of a file; none when it does not exist.
pub(crate) fn documents(path: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let mut documents = model::yaml::read_all(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    documents.iter_mut().for_each(quote);
    documents
}

/// Labels and annotations are texts, though some files do not quote them. An API server would refuse those.
fn quote(object: &mut Value) {
    for field in ["labels", "annotations"] {
        for value in object["metadata"][field].as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
            if !value.is_string() {
                *value = value.to_string().into();
            }
        }
    }
}

/// The only document of a file.
pub(crate) fn document(path: &Path) -> Value {
    let mut documents = documents(path);
    assert_eq!(documents.len(), 1, "{}", path.display());
    documents.remove(0)
}

/// The files of a directory that end so, with what stands before, in order.
pub(crate) fn with_ending(dir: &Path, ending: &str) -> Vec<(String, PathBuf)> {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let stem = |file: PathBuf| Some((file.file_name()?.to_str()?.strip_suffix(ending)?.to_owned(), file));
    let mut found: Vec<_> = files.filter_map(stem).collect();
    found.sort();
    found
}

/// An object without what Go writes for fields that are not set.
pub(crate) fn trimmed(value: Value) -> Value {
    let is_set = |value: &Value| !value.is_null() && value.as_object().is_none_or(|fields| !fields.is_empty());
    match value {
        Value::Object(fields) => {
            fields.into_iter().map(|(key, field)| (key, trimmed(field))).filter(|(_, field)| is_set(field)).collect()
        }
        Value::Array(items) => items.into_iter().map(trimmed).collect(),
        other => other,
    }
}

/// `Ok` when both are equal, else the lines in which they differ.
pub(crate) fn same(got: Value, expected: Value) -> Result<(), String> {
    let got = model::yaml::to_string(&trimmed(got));
    let expected = model::yaml::to_string(&trimmed(expected));
    if got == expected {
        return Ok(());
    }
    let missing = |from: &str, other: &str, sign: &str| {
        let lines = from.lines().filter(|line| !other.lines().any(|theirs| theirs == *line));
        lines.map(|line| format!("{sign}{line}")).collect::<Vec<_>>()
    };
    Err([missing(&got, &expected, "+"), missing(&expected, &got, "-")].concat().join("\n"))
}
