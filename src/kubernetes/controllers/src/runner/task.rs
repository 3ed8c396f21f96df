//! The steps of a plan that wait for the API server.

use std::sync::Arc;
use std::time::Duration;

use kubernetes_client::KubernetesApi;
use kubernetes_convert::controllers::ObjectWarning;
use metrics::{counter, histogram};
use model::Kind;
use model::registry::{DATAPLANE, MESH_SERVICE, MESH_ZONE_ADDRESS};
use serde_json::Value;

use crate::actions::Sidecars;
use crate::events::Report;
use crate::plan::{Change, Plan};
use crate::write::{WriteError, Written, write};

/// The result of a task.
#[derive(Debug)]
pub(crate) enum Outcome {
    Done,
    /// The task has to be done again, not before the time that the API server asks for.
    Failed(Option<Duration>),
}

/// The clients through which tasks take effect.
#[derive(Clone)]
pub(crate) struct TaskContext {
    pub(crate) api: KubernetesApi,
    pub(crate) sidecars: Arc<dyn Sidecars>,
    /// Names this process in events.
    pub(crate) instance: String,
}

/// Records the time and the outcome of a task.
pub(crate) async fn measured(controller: &'static str, task: impl Future<Output = Outcome>) -> Outcome {
    let started = tokio::time::Instant::now();
    let outcome = task.await;
    let has_failed = matches!(outcome, Outcome::Failed(_));
    let result = if has_failed { "error" } else { "success" };
    counter!("controller_runtime_reconcile_total", "controller" => controller, "result" => result).increment(1);
    counter!("controller_runtime_reconcile_errors_total", "controller" => controller).increment(has_failed.into());
    histogram!("controller_runtime_reconcile_time_seconds", "controller" => controller).record(started.elapsed());
    outcome
}

impl TaskContext {
    pub(crate) async fn perform(self, plan: Plan) -> Outcome {
        if let Some(error) = &plan.fault {
            self.report(error).await;
        }
        let mut outcome = Outcome::Done;
        for change in &plan.changes {
            let kind = change.key().kind;
            let name = &change.key().name;
            let report = |reason, is_warning, note| {
                let (source, object) = plan.source.clone()?;
                let action = if is_warning { "Conflict" } else { "Create" };
                Some(Report { kind: source, object, is_warning, reason, action, note, reporter: reporter(kind) })
            };
            let message = match write(&self.api, change).await {
                Ok(Written::Created) => {
                    tracing::info!(%kind, %name, "created");
                    created(kind).and_then(|reason| report(reason, false, format!("Created Kuma {kind}: {name}")))
                }
                Ok(written) => {
                    tracing::debug!(%kind, %name, ?written, "written");
                    None
                }
                Err(WriteError::NotOwned(error)) => {
                    tracing::warn!(%kind, %name, reason = %error, "a resource of this name exists and was not made by a controller");
                    report("FailedToGenerateMeshService", true, error.to_string())
                }
                Err(error) => {
                    tracing::warn!(%kind, %name, reason = %error, "could not write a resource, will retry");
                    outcome =
                        Outcome::Failed(if let WriteError::Api(error) = &error { error.retry_after() } else { None });
                    None
                }
            };
            if let Some(message) = message {
                self.report(&message).await;
            }
        }
        for action in &plan.actions {
            if let Err(error) = action.perform(&self.api, &*self.sidecars).await {
                tracing::warn!(%action, reason = %error, "could not do what an object needs, will retry");
                outcome = Outcome::Failed(error.retry_after());
            }
        }
        if let Some((kind, object)) = &plan.source {
            for ObjectWarning { reason, note } in plan.warnings {
                let object = object.clone();
                let reporter = reporter(if *kind == "Pod" { DATAPLANE } else { MESH_SERVICE });
                self.report(&Report { kind, object, is_warning: true, reason, action: "Convert", note, reporter })
                    .await;
            }
        }
        if let (Some(("Pod", pod)), Outcome::Done) = (&plan.source, &outcome)
            && plan.changes.iter().any(|change| matches!(change, Change::Create(_)))
        {
            for warning in Report::for_new_pod(pod) {
                self.report(&warning).await;
            }
        }
        outcome
    }

    /// Creates an Event. A warning is retried for some seconds, which delays the next change of its object.
    async fn report(&self, report: &Report) {
        let (directory, event) = report.event("v1", &self.instance);
        let api = self.api.retrying(Duration::from_secs(if report.is_warning { 10 } else { 0 }));
        if let Err(error) = api.create::<Value>(&directory, &event).await {
            tracing::debug!(%error, reason = report.reason, "could not create an event");
        }
    }
}

fn created(kind: Kind) -> Option<&'static str> {
    match kind {
        kind if kind == DATAPLANE => Some("CreatedKumaDataplane"),
        kind if kind == MESH_SERVICE => Some("CreatedMeshService"),
        kind if kind == MESH_ZONE_ADDRESS => Some("CreatedMeshZoneAddress"),
        _ => None,
    }
}

fn reporter(kind: Kind) -> &'static str {
    match kind {
        kind if kind == DATAPLANE => "k8s.kuma.io/dataplane-generator",
        kind if kind == MESH_ZONE_ADDRESS => "k8s.kuma.io/mesh-zone-address-generator",
        _ => "k8s.kuma.io/mesh-service-generator",
    }
}
