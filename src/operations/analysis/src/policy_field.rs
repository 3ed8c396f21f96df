//! A reference to a field of a policy.

use api_types::PolicyField;
use model::Kri;
use policy::Policy;

/// A reference to a field of this policy.
pub(crate) fn policy_field(policy: &Policy, field: impl Into<String>) -> PolicyField {
    let kri = &policy.kri;
    PolicyField {
        kind: kri.kind.name.to_owned(),
        name: namespaced_name(kri),
        kri: kri.to_string(),
        field: field.into(),
    }
}

/// `name.namespace`, or only the name outside Kubernetes.
pub fn namespaced_name(kri: &Kri) -> String {
    if kri.namespace.is_empty() { kri.name.to_string() } else { format!("{}.{}", kri.name, kri.namespace) }
}
