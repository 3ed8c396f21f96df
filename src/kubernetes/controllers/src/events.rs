//! Events: what users see of the controllers in `kubectl describe`.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes_convert::annotations::{FIELD_WARNINGS, PROBE_WARNINGS};
use kubernetes_convert::controllers::ObjectWarning;
use kubernetes_convert::objects::ObjectMeta;
use serde_json::{Value, json};

use crate::work::Work;

/// The warnings that Services and Pods have events for.
#[derive(Default)]
pub(crate) struct SentWarnings(BTreeMap<Work, Vec<ObjectWarning>>);

impl SentWarnings {
    /// How often events are repeated while their cause lasts. Kubernetes deletes them after an hour.
    pub(crate) const INTERVAL: Duration = Duration::from_secs(30 * 60);

    /// Remembers the `current` warnings of a Service, and leaves only the new ones.
    pub(crate) fn keep_new(&mut self, work: &Work, current: &mut Vec<ObjectWarning>) {
        let sent = if current.is_empty() { self.0.remove(work) } else { self.0.insert(work.clone(), current.clone()) };
        current.retain(|warning| sent.iter().flatten().all(|sent| sent != warning));
    }

    /// Forgets all, and returns the work that sends them again.
    pub(crate) fn expire(&mut self) -> impl Iterator<Item = Work> {
        std::mem::take(&mut self.0).into_keys()
    }
}

/// A message about an object of a user.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Report {
    /// The kind of the object: `Pod`, `Service` or a route.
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
    /// The annotations of a Pod that have no effect, and the fields that the injector has warned about. Users do not
    /// see admission warnings for Pods that a controller creates.
    pub(crate) fn for_new_pod(pod: &ObjectMeta) -> Vec<Self> {
        let ignored = kubernetes_convert::ignored_annotations::warnings(pod);
        let notes = [
            ("IgnoredKumaAnnotation", "Ignore", (!ignored.is_empty()).then(|| ignored.join("; "))),
            ("ProbeNotProxied", "Inject", pod.annotations.get(PROBE_WARNINGS).cloned()),
            ("PodFieldAffected", "Inject", pod.annotations.get(FIELD_WARNINGS).cloned()),
        ];
        let reporter = "k8s.kuma.io/dataplane-generator";
        let reports = notes.into_iter().filter_map(|(reason, action, note)| {
            Some(Self { note: note?, kind: "Pod", object: pod.clone(), is_warning: true, reason, action, reporter })
        });
        reports.collect()
    }

    /// The path where it is created, and its object. `instance` names this process.
    pub(crate) fn event(&self, api_version: &str, instance: &str) -> (String, Value) {
        let now = clock::now();
        let ObjectMeta { name, namespace, uid, .. } = &self.object;
        let event = json!({
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": format!("{name}.{:x}", now.as_nanosecond()), "namespace": namespace},
            "eventTime": now.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string(),
            "type": if self.is_warning { "Warning" } else { "Normal" },
            "reason": self.reason,
            "action": self.action,
            // The API server refuses longer notes.
            "note": &self.note[..self.note.floor_char_boundary(1024)],
            "regarding": {"apiVersion": api_version, "kind": self.kind, "name": name, "namespace": namespace, "uid": uid},
            "reportingController": self.reporter,
            "reportingInstance": instance,
        });
        (format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"), event)
    }
}
