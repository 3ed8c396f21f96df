//! Questions and answers of the API server: `AdmissionReview`, version 1.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use model::{VIOLATIONS_MAX, Violations, shortened};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::objects::{BadObject, read};

/// What somebody wants to write.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AdmissionRequest {
    /// Identifies the review; the response repeats it.
    pub uid: String,
    /// The kind of the object.
    pub kind: RequestedKind,
    /// Its name; empty when it is generated.
    pub name: String,
    /// Its namespace; empty for cluster-scoped kinds.
    pub namespace: String,
    pub operation: WriteOperation,
    /// The author of the write.
    pub user_info: UserInfo,
    /// The object as it will be; `null` when it is deleted.
    pub object: Value,
    /// The object as it is; `null` when it is created.
    pub old_object: Value,
    /// Whether the API server will store nothing.
    pub dry_run: bool,
}

impl AdmissionRequest {
    /// The object that the request is about.
    pub fn subject(&self) -> &Value {
        if self.operation == WriteOperation::Delete { &self.old_object } else { &self.object }
    }
}

/// The kind of an object.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RequestedKind {
    /// Its API group; empty for Kubernetes' core.
    pub group: String,
    /// Its name.
    pub kind: String,
}

/// The author of a write.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct UserInfo {
    /// The name by which the API server knows the writer.
    pub username: String,
    /// Like `uid` and `extra`, only passed on to the authorizers of the cluster.
    pub groups: Vec<String>,
    pub uid: String,
    pub extra: Value,
}

/// The operation that a review is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum WriteOperation {
    #[default]
    Create,
    Update,
    Delete,
    /// It is connected to.
    Connect,
}

/// A write that is admitted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Allowance {
    /// Warnings for the author.
    pub warnings: Vec<String>,
    /// Changes of the object, as RFC 6902 writes them.
    pub patch: Vec<Value>,
}

/// Why a write is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The object may not be there.
    #[error("{0}")]
    Denied(String),
    /// The writer may not write it.
    #[error("{message}")]
    Forbidden {
        message: String,
        /// The fields that say so.
        causes: Violations,
    },
    /// The object breaks rules.
    #[error("{violations}")]
    Invalid {
        /// Name of the object.
        name: String,
        kind: String,
        violations: Violations,
    },
    /// The question cannot be answered with yes.
    #[error("{message}")]
    Failed {
        /// An HTTP status.
        code: u16,
        message: String,
    },
}

impl Refusal {
    /// The writer may not write it.
    pub(super) fn forbidden(message: impl Into<String>) -> Self {
        Self::Forbidden { message: message.into(), causes: Violations::new() }
    }

    /// The question cannot be understood.
    pub(super) fn bad_request(error: impl std::error::Error) -> Self {
        let mut message = error.to_string();
        let mut source = error.source();
        while let Some(error) = source {
            message = format!("{message}: {error}");
            source = error.source();
        }
        Self::Failed { code: 400, message }
    }
}

/// Reads the question of a review.
///
/// # Errors
/// [`BadObject`] when it has not the shape of one.
pub fn request(review: &Value) -> Result<AdmissionRequest, BadObject> {
    read(&review["request"])
}

/// The review with the answer.
pub fn answer(uid: &str, outcome: &Result<Allowance, Refusal>) -> Value {
    let mut response = json!({"uid": shortened(uid.to_owned()), "allowed": outcome.is_ok()});
    match outcome {
        Ok(allowance) => {
            response["status"] = json!({"code": 200});
            if !allowance.warnings.is_empty() {
                response["warnings"] = allowance.warnings.iter().take(VIOLATIONS_MAX).cloned().map(shortened).collect();
            }
            if !allowance.patch.is_empty() {
                let patch = Value::from(allowance.patch.clone()).to_string();
                response["patchType"] = "JSONPatch".into();
                response["patch"] = BASE64_STANDARD.encode(patch).into();
            }
        }
        Err(refusal) => response["status"] = status(refusal),
    }
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
}

fn status(refusal: &Refusal) -> Value {
    let mut status = json!({"message": shortened(refusal.to_string())});
    let mut set = |fields: Value| transparent_proxy::merge(&mut status, fields);
    match refusal {
        Refusal::Denied(_) => set(json!({"code": 403, "reason": "Forbidden"})),
        Refusal::Forbidden { causes, .. } => {
            set(json!({"code": 403, "reason": "Forbidden", "status": "Failure"}));
            if !causes.is_empty() {
                set(json!({"details": {"causes": listed(causes)}}));
            }
        }
        Refusal::Invalid { name, kind, violations } => {
            let details = json!({"name": shortened(name.clone()), "kind": kind, "causes": listed(violations)});
            set(json!({"code": 422, "reason": "Invalid", "status": "Failure", "details": details}));
        }
        Refusal::Failed { code, .. } => set(json!({"code": code})),
    }
    status
}

fn listed(violations: &Violations) -> Vec<Value> {
    let cause = |field: &str, message: &str| json!({"reason": "FieldValueInvalid", "field": field, "message": message});
    violations.0.iter().map(|violation| cause(&violation.field, &violation.message)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_quotes_little_of_a_long_review() {
        let long = "\u{7f}".repeat(1 << 20);
        let warned = Allowance { warnings: vec![long[..10_000].to_owned(); 1000], ..Allowance::default() };
        for outcome in
            [Ok(warned), Err(Refusal::Denied(long.clone())), Err(Refusal::Failed { code: 400, message: long.clone() })]
        {
            assert!(answer(&long, &outcome).to_string().len() < 500_000);
        }
    }
}
