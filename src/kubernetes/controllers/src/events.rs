//! Events: what users see of the controllers in `kubectl describe`.

use kubernetes_convert::objects::ObjectMeta;
use model::Timestamp;
use serde_json::{Value, json};

/// A message about an object of a user.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Report {
    /// What the user has: `Pod` or `Service`.
    pub(crate) kind: &'static str,
    pub(crate) object: ObjectMeta,
    pub(crate) is_warning: bool,
    pub(crate) reason: &'static str,
    pub(crate) action: &'static str,
    pub(crate) note: String,
    /// The name of the controller.
    pub(crate) reporter: &'static str,
}

impl Report {
    /// The annotations of a Pod that have no effect. Users do not see admission warnings for Pods that a controller creates.
    pub(crate) fn ignored_annotations(pod: &ObjectMeta) -> Option<Self> {
        let warnings = kubernetes_convert::ignored_annotations::warnings(pod);
        (!warnings.is_empty()).then(|| Self {
            kind: "Pod",
            object: pod.clone(),
            is_warning: true,
            reason: "IgnoredKumaAnnotation",
            action: "Ignore",
            // The API server refuses longer notes.
            note: format!("{:.1024}", warnings.join("; ")),
            reporter: "k8s.kuma.io/dataplane-generator",
        })
    }

    /// The path where it is created, and its object. `instance` names this process.
    pub(crate) fn event(&self, instance: &str) -> (String, Value) {
        let now = Timestamp::now();
        let ObjectMeta { name, namespace, uid, .. } = &self.object;
        let event = json!({
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": format!("{name}.{:x}", now.as_nanosecond()), "namespace": namespace},
            "eventTime": now.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string(),
            "type": if self.is_warning { "Warning" } else { "Normal" },
            "reason": self.reason,
            "action": self.action,
            "note": self.note,
            "regarding": {"apiVersion": "v1", "kind": self.kind, "name": name, "namespace": namespace, "uid": uid},
            "reportingController": self.reporter,
            "reportingInstance": instance,
        });
        (format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"), event)
    }
}
