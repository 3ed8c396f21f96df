//! The problems that the controllers report to `kumactl check`: resources that cannot be generated, sidecars that fail, and
//! callers that sidecars refuse.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kubernetes_convert::objects::CallerKind;
use model::kinds::mesh_rollout::STAGED_NAMESPACES;
use model::registry::{DATAPLANE, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_SERVICE, WORKLOAD, ZONE};
use model::{Fault, FaultReason, Key};

use crate::plan::refusals::Refusals;
use crate::work::Work;

/// The current errors of the controllers. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct GenerationErrors(Arc<Mutex<Reported>>);

#[derive(Debug, Default)]
struct Reported {
    /// The resources that are missing or out of date. Their keys have no mesh, because that may be the error.
    not_generated: BTreeMap<Key, String>,
    sidecar_failures: BTreeMap<Key, String>,
    findings: BTreeMap<Work, Vec<Fault>>,
    forbidden: BTreeMap<CallerKind, Key>,
}

impl GenerationErrors {
    /// All errors and warnings.
    pub fn unapplied(&self) -> Vec<Fault> {
        let Reported { not_generated, sidecar_failures, findings, forbidden } = &*self.lock();
        let errors = not_generated.iter().map(|(key, why)| Fault::new(key, FaultReason::NotGenerated, why));
        let failures = sidecar_failures.iter().map(|(key, why)| Fault::new(key, FaultReason::SidecarFailed, why));
        let not_checked = forbidden.values().next().map(|zone| {
            let resources = forbidden.keys().map(|kind| kind.resource()).map(|(group, name)| format!("{name}.{group}"));
            let message = format!("the control plane may not list and watch {}", Vec::from_iter(resources).join(", "));
            Fault::new(zone, FaultReason::CallersNotChecked, message)
        });
        errors.chain(failures).chain(findings.values().flatten().cloned()).chain(not_checked).collect()
    }

    /// Sets or clears the error of some work.
    pub(crate) fn set(&self, work: &Work, error: Option<&str>) {
        if let Some(key) = key_of(work, "") {
            set_message(&mut self.lock().not_generated, key, error);
        }
    }

    /// Sets or clears why the sidecar of a Pod does not run.
    pub(crate) fn set_sidecar_failure(&self, work: &Work, failure: Option<&str>) {
        if let Some(key) = key_of(work, "") {
            set_message(&mut self.lock().sidecar_failures, key, failure);
        }
    }

    /// Replaces the refused callers of a Pod or Service, and its other warnings.
    pub(crate) fn set_findings(
        &self,
        work: &Work,
        Refusals { mesh, callers }: &Refusals,
        others: &[(FaultReason, String)],
    ) {
        let refused = callers.iter().map(|refused| (&**mesh, refused.reason, &refused.note));
        let all = refused.chain(others.iter().map(|(reason, note)| ("", *reason, note)));
        let faults =
            Vec::from_iter(all.filter_map(|(mesh, reason, note)| Some(Fault::new(&key_of(work, mesh)?, reason, note))));
        if faults.is_empty() {
            self.lock().findings.remove(work);
        } else {
            self.lock().findings.insert(work.clone(), faults);
        }
    }

    /// Records whether the control plane of `zone` lacks the right to read a kind.
    pub(crate) fn set_forbidden(&self, zone: &str, kind: CallerKind, is_forbidden: bool) {
        if !is_forbidden {
            self.lock().forbidden.remove(&kind);
        } else if self.lock().forbidden.insert(kind, Key::global(ZONE, zone)).is_none() {
            tracing::warn!(
                kind = kind.name(),
                "no permission to list and watch: calls that mTLS refuses are not reported"
            );
        }
    }

    /// Sets or clears the error of the route with this owner label.
    pub(crate) fn set_route(&self, owner: &str, error: Option<&str>) {
        set_message(&mut self.lock().not_generated, Key::new(MESH_HTTP_ROUTE, "", owner), error);
    }

    /// Sets or clears the error of the Gateway whose MeshGateway has this name.
    pub(crate) fn set_gateway(&self, name: &str, error: Option<&str>) {
        set_message(&mut self.lock().not_generated, Key::new(MESH_GATEWAY, "", name), error);
    }

    /// Sets or clears why the labels of namespaces that ask for stages are not in effect.
    pub(crate) fn set_staged_namespaces(&self, error: Option<&str>) {
        set_message(&mut self.lock().not_generated, STAGED_NAMESPACES.key(), error);
    }

    pub(crate) fn clear_gateway_api(&self) {
        self.lock().not_generated.retain(|key, _| ![MESH_HTTP_ROUTE, MESH_GATEWAY].contains(&key.kind));
    }

    pub(crate) fn clear(&self) {
        *self.lock() = Reported::default();
    }

    fn lock(&self) -> MutexGuard<'_, Reported> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The resource that some work generates.
fn key_of(work: &Work, mesh: &str) -> Option<Key> {
    let (kind, namespace, name) = match work {
        Work::Pod { namespace, name } => (DATAPLANE, namespace, name),
        Work::Service { namespace, name } => (MESH_SERVICE, namespace, name),
        Work::Workload { namespace, name } => (WORKLOAD, namespace, name),
        Work::Search { .. } | Work::Node { .. } => return None,
    };
    Some(Key::new(kind, mesh, &format!("{name}.{namespace}")))
}

fn set_message(messages: &mut BTreeMap<Key, String>, key: Key, message: Option<&str>) {
    match message {
        Some(message) => messages.insert(key, model::shortened(message.to_owned())),
        None => messages.remove(&key),
    };
}
