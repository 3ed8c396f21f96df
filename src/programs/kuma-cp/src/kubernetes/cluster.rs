//! The connection to the cluster, and the store that is in it.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actors::TokenReviewer;
use anyhow::{Context, Result};
use diagnostics::DirectAdmin;
use kubernetes_client::KubernetesApi;
use kubernetes_controllers::{GenerationErrors, KubernetesControllerSettings};
use kubernetes_store::{ElectionSettings, KubernetesStore};
use model::{Fault, FaultReason, Key, registry};
use settings::keys;
use status::StatusComponents;
use tokio::sync::watch;
use webhooks::ControlPlaneWebhooks;

use super::admission;
use super::admitted_writes::AdmittedWrites;
use super::policy_status::StatusProblem;
use super::sidecars::SidecarAdmin;
use super::token_review::ClusterReviewer;
use crate::server::certificates::hostname;
use crate::settings::Settings;

/// The cluster that the control plane runs in.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) api: KubernetesApi,
    pub(crate) store: KubernetesStore,
    /// What its controllers cannot generate.
    pub(crate) errors: GenerationErrors,
    pub(crate) status_problem: StatusProblem,
    /// Why the CRD of permissions is outdated.
    pub(crate) definition_problem: watch::Sender<Option<String>>,
}

impl Cluster {
    /// Connects to the cluster of this Pod, or of `KUBECONFIG`, and opens the store.
    ///
    /// # Errors
    /// If something is missing there; with the command that fixes it.
    pub(crate) async fn open(
        namespace: &str,
        origin: &'static str,
        lease_duration: Duration,
        renew_deadline: Duration,
        awaited: &OnceLock<KubernetesApi>,
    ) -> Result<Self> {
        let opening = async {
            let api = kubernetes_client::connect(None).await?;
            awaited.get_or_init(|| api.clone());
            let election = ElectionSettings { identity: identity(), lease_duration, renew_deadline };
            let store = KubernetesStore::open(api.clone(), namespace, origin, election).await?;
            anyhow::Ok(Self {
                api,
                store,
                errors: GenerationErrors::default(),
                status_problem: StatusProblem::new(None),
                definition_problem: watch::Sender::new(None),
            })
        };
        opening.await.context("could not open the store in Kubernetes (store.type)")
    }

    /// Binds the port at which the API server asks whether objects may be written, and gets sidecars for Pods. Also
    /// returns the writes that are allowed there, for the history.
    ///
    /// # Errors
    /// If the port is taken, or there is no certificate.
    pub(crate) async fn webhooks(&self, settings: &Settings) -> Result<(ControlPlaneWebhooks, Arc<AdmittedWrites>)> {
        let store = Arc::new(self.store.clone());
        let tree = &settings.tree;
        let namespace = tree.get(keys::SYSTEM_NAMESPACE);
        let allowed_users = tree.get(keys::KUBERNETES_ALLOWED_USERS);
        let writes = Arc::new(AdmittedWrites::new(store.clone(), namespace, allowed_users));
        Ok((admission::bind(&self.api, store, settings, writes.clone()).await?, writes))
    }

    /// Makes the API report what the controllers cannot generate or write, and that this replica gets no changes.
    pub(crate) fn report_to(&self, status: &mut StatusComponents) {
        let errors = self.errors.clone();
        let store = self.store.clone();
        let replica = hostname();
        let zone = Key::global(registry::ZONE, status.site.zone().unwrap_or("global"));
        status.unapplied_sources.push(Arc::new(move || errors.unapplied()));
        for (problem, reason) in [
            (&self.status_problem, FaultReason::StatusNotWritten),
            (&self.definition_problem, FaultReason::OutdatedCrd),
        ] {
            let problem = problem.subscribe();
            let key = zone.clone();
            status
                .unapplied_sources
                .push(Arc::new(move || problem.borrow().iter().map(|why| Fault::new(&key, reason, why)).collect()));
        }
        status.unapplied_sources.push(Arc::new(move || {
            let message = store.outage().map(|why| {
                format!("replica {replica} {why}; its proxies miss changes. Check the Kubernetes API server")
            });
            Vec::from_iter(message.map(|message| Fault::new(&zone, FaultReason::KubernetesUnavailable, message)))
        }));
    }

    /// Checks the tokens of Pods.
    pub(crate) fn token_reviewer(&self) -> Arc<dyn TokenReviewer> {
        Arc::new(ClusterReviewer::new(self.api.clone()))
    }

    /// Keeps the resources of Pods, Services and routes up to date. Run it on the leader.
    pub(crate) async fn run_controllers(&self, settings: &Settings) {
        let admin = Arc::new(SidecarAdmin(DirectAdmin::new(Arc::new(self.store.clone()), settings.admin_port())));
        let settings = KubernetesControllerSettings {
            errors: self.errors.clone(),
            ..settings.kubernetes_controllers(&hostname())
        };
        Box::pin(kubernetes_controllers::run(self.api.clone(), self.store.clone(), admin, settings)).await;
    }
}

/// A Pod has its name for itself, so after a crash it leads on at once. Elsewhere processes may share a host.
fn identity() -> String {
    let host = hostname();
    let is_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    if is_pod { host } else { format!("{host}_{}", uuid::Uuid::new_v4()) }
}
