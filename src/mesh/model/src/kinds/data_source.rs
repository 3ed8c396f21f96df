//! Where a secret value comes from.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::rules::MUST_BE_DEFINED;
use super::text_enum::text_enum;
use crate::violation::Violations;

text_enum! {
    /// Which branch of a [`SecureDataSource`] counts.
    pub enum DataSourceType {
        /// A file of the control plane.
        File = "File",
        /// A Secret of the resource's mesh.
        Secret = "Secret",
        /// An environment variable of the control plane.
        EnvVar = "EnvVar",
        /// The value itself.
        InsecureInline = "InsecureInline",
    }
}

/// A value that is kept outside of the resource, or inline for tests.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecureDataSource {
    /// Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
    #[serde(rename = "type")]
    pub kind: DataSourceType,
    /// A file on the control plane, below its setting `general.dataSourceDirectory`.
    pub file: Option<FileSource>,
    /// A Secret of the same mesh.
    pub secret_ref: Option<SecretRef>,
    /// An environment variable of the control plane.
    pub env_var: Option<EnvVarSource>,
    /// A value in this resource. Do not use it for private keys in production.
    pub insecure_inline: Option<InlineSource>,
}

/// A file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileSource {
    /// The absolute path of the file.
    pub path: String,
}

text_enum! {
    /// The kind that a [`SecretRef`] names.
    pub enum SecretRefKind {
        /// A Secret of the mesh.
        Secret = "Secret",
    }
}

/// A Secret of the same mesh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretRef {
    /// Always `Secret`.
    pub kind: SecretRefKind,
    /// The name of the Secret.
    pub name: String,
}

/// A Secret of the same mesh, in the short form of Kuma 2.x.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamedSecret {
    /// The name of the Secret.
    #[serde(serialize_with = "write_secret_name", deserialize_with = "read_secret_name")]
    #[schemars(with = "String", length(min = 1))]
    secret: SecureDataSource,
}

impl NamedSecret {
    pub fn new(name: impl Into<String>) -> Self {
        let secret_ref = Some(SecretRef { kind: SecretRefKind::Secret, name: name.into() });
        let kind = DataSourceType::Secret;
        Self { secret: SecureDataSource { kind, secret_ref, file: None, env_var: None, insecure_inline: None } }
    }

    pub fn name(&self) -> &str {
        self.secret.secret_name().unwrap_or_default()
    }

    pub(crate) fn as_source(&self) -> &SecureDataSource {
        &self.secret
    }
}

fn write_secret_name<S: serde::Serializer>(source: &SecureDataSource, serializer: S) -> Result<S::Ok, S::Error> {
    source.secret_name().serialize(serializer)
}

fn read_secret_name<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<SecureDataSource, D::Error> {
    Ok(NamedSecret::new(String::deserialize(deserializer)?).secret)
}

/// An environment variable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EnvVarSource {
    /// The name of the variable.
    pub name: String,
}

/// An inline value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InlineSource {
    /// The value as plain text.
    pub value: String,
}

impl SecureDataSource {
    /// `None` for the other types of sources, whatever their `secretRef` says.
    pub fn secret_name(&self) -> Option<&str> {
        self.secret_ref.as_ref().filter(|_| self.kind == DataSourceType::Secret).map(|secret| secret.name.as_str())
    }

    /// The violations of the source.
    pub(crate) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let leaf = |path: &'static str, leaf: &'static str, value: Option<&str>| match value {
            None => Some(path),
            Some("") => Some(leaf),
            Some(_) => None,
        };
        let missing = match &self.kind {
            DataSourceType::EnvVar => leaf("envVar", "envVar.name", self.env_var.as_ref().map(|v| v.name.as_str())),
            DataSourceType::InsecureInline => {
                leaf("insecureInline", "insecureInline.value", self.insecure_inline.as_ref().map(|v| v.value.as_str()))
            }
            DataSourceType::File => leaf("file", "file.path", self.file.as_ref().map(|file| file.path.as_str())),
            DataSourceType::Secret => {
                if let Some(SecretRefKind::Unknown(kind)) = self.secret_ref.as_ref().map(|secret| &secret.kind) {
                    violations.add("secretRef.kind", format!("{kind} must be one of: Secret"));
                }
                leaf("secretRef", "secretRef.name", self.secret_ref.as_ref().map(|secret| secret.name.as_str()))
            }
            DataSourceType::Unknown(kind) => {
                violations.add("type", format!("{kind} must be one of: EnvVar, InsecureInline, File, Secret"));
                None
            }
        };
        if let Some(path) = missing {
            violations.add(path, MUST_BE_DEFINED);
        } else if let (DataSourceType::File, Some(file)) = (&self.kind, &self.file) {
            let path = &file.path;
            if path.contains("..") {
                violations.add("file.path", format!("file path contains directory traversal sequence: {path}"));
            } else if !path.starts_with('/') {
                violations.add("file.path", format!("file path must be absolute: {path}"));
            }
        }
        violations
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sources_are_checked_in_kumas_words() {
        for (raw, expected) in [
            (json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "s"}}), ""),
            (json!({"type": "Secret"}), "secretRef: must be defined"),
            (json!({"type": "EnvVar", "envVar": {"name": ""}}), "envVar.name: must be defined"),
            (json!({"type": "File", "file": {"path": "a"}}), "file.path: file path must be absolute: a"),
            (
                json!({"type": "File", "file": {"path": "/a/../b"}}),
                "file.path: file path contains directory traversal sequence: /a/../b",
            ),
            (json!({"type": "Odd"}), "type: Odd must be one of: EnvVar, InsecureInline, File, Secret"),
        ] {
            let source: SecureDataSource = serde_json::from_value(raw.clone()).expect("a source");
            assert_eq!(source.violations().to_string(), expected, "{raw}");
        }
    }
}
