//! The tags of Kuma 2.x, and the proxies and services that have them.

use model::Labels;
use serde_json::Value;

pub(crate) const SERVICE: &str = "kuma.io/service";
pub(crate) const PROTOCOL: &str = "kuma.io/protocol";
/// The default service tag of the metrics port.
pub(crate) const METRICS_SERVICE: &str = "dataplane-metrics";
/// The value in a selector that matches every value.
pub(crate) const ANY: &str = "*";

/// A Dataplane, or the Pods of one template.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownProxy {
    /// The name of its service, or of its Kubernetes object.
    pub(crate) workload: String,
    /// The labels that select its workload.
    pub(crate) selector: Labels,
    pub(crate) old_labels: Labels,
    pub(crate) labels: Labels,
    /// Section names and tags. A proxy without inbounds has one item with an empty section name.
    pub(crate) inbounds: Vec<(String, Labels)>,
    /// Whether it is a delegated gateway.
    pub(crate) is_gateway: bool,
}

/// What a value of the service tag stands for.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownService {
    /// The labels of its proxies.
    pub(crate) selector: Labels,
    /// Its different ports, as a MeshService has them.
    pub(crate) ports: Vec<Value>,
}

/// The parts of a service tag on Kubernetes: `web_shop_svc_80`, or `job_shop_svc` for Pods without a Service.
pub(crate) struct ClusterTag<'a> {
    pub(crate) name: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) port: Option<u16>,
}

impl<'a> ClusterTag<'a> {
    pub(crate) fn parse(tag: &'a str) -> Option<Self> {
        match tag.split('_').collect::<Vec<_>>()[..] {
            [name, namespace, "svc"] => Some(Self { name, namespace, port: None }),
            [name, namespace, "svc", port] => Some(Self { name, namespace, port: Some(port.parse().ok()?) }),
            _ => None,
        }
    }
}

/// Whether `labels` has all of `wanted`.
pub(crate) fn has_all(labels: &Labels, wanted: &Labels) -> bool {
    wanted.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// Whether something could have both sets of labels.
pub(crate) fn are_compatible(a: &Labels, b: &Labels) -> bool {
    a.iter().all(|(key, value)| b.get(key).is_none_or(|other| other == value))
}

pub(crate) fn one_label(key: &str, value: &str) -> Labels {
    Labels::from([(key.to_owned(), value.to_owned())])
}

/// A selector without `kuma.io/service: "*"`, which every proxy matched.
pub(crate) fn without_any_service(tags: &Labels) -> Labels {
    tags.clone().into_iter().filter(|(key, value)| key != SERVICE || value != ANY).collect()
}
