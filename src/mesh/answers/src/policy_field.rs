//! A reference to a field of a policy.

use std::fmt;

use model::Kri;
use policy::Policy;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A field of a policy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub struct PolicyField {
    /// The kind of the policy.
    pub kind: String,
    /// The name that its author gave it; `name.namespace` on Kubernetes.
    pub name: String,
    /// Its identifier. `/_kri/{kri}` returns the policy, on the global control plane and in the zone.
    pub kri: String,
    /// The path of the field, such as `spec.rules[0].default.allow[1]`.
    pub field: String,
}

impl PolicyField {
    pub(crate) fn new(policy: &Policy, field: impl Into<String>) -> Self {
        let kri = &policy.kri;
        Self { kind: kri.kind.name.to_owned(), name: namespaced_name(kri), kri: kri.to_string(), field: field.into() }
    }
}

impl fmt::Display for PolicyField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ({})", self.kind, self.name, self.field)
    }
}

/// `name.namespace`, or only the name outside Kubernetes.
pub fn namespaced_name(kri: &Kri) -> String {
    if kri.namespace.is_empty() { kri.name.to_string() } else { format!("{}.{}", kri.name, kri.namespace) }
}
