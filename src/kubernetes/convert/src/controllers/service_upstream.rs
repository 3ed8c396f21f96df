//! Annotations by which ingress controllers send requests to the address of a Service, where their own sidecar balances
//! them. Otherwise they send them to the Pods, without the routes and policies of the Service.

use model::Labels;

use crate::annotations::{Annotations, SIDECAR_INJECTION};
use crate::objects::ServiceView;

const KEYS: [&str; 2] = ["ingress.kubernetes.io/service-upstream", "nginx.ingress.kubernetes.io/service-upstream"];

/// The annotations that a Service still needs, with the value `true`: in namespaces with sidecars all but those that lead elsewhere or are left
/// alone. What a user has set stays.
pub fn missing_annotations(service: &ServiceView, namespace_labels: &Labels) -> Vec<&'static str> {
    let is_true = |labels, key| Annotations(labels).enabled(key).ok().flatten() == Some(true);
    let annotations = &service.metadata.annotations;
    if !is_true(namespace_labels, SIDECAR_INJECTION)
        || service.is_ignored()
        || service.spec.service_type == "ExternalName"
    {
        return Vec::new();
    }
    KEYS.into_iter().filter(|key| !annotations.contains_key(*key)).collect()
}
