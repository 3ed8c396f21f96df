//! The webhooks, and what each of them does with a request.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use controllers::mesh_defaults::list_user_contents;
use kubernetes_convert::admission::{self, AdmissionRequest, AdmissionSettings, Allowance, Refusal, WriteOperation};
use kubernetes_convert::injector::{InjectorSettings, ProxyDefaults};
use model::Resource;
use model::registry::MESH;
use store::{QuotaTracker, Store, Txn};

use crate::author_rights;
use crate::body::check_room;
use crate::cluster::{ClusterReader, unreadable};
use crate::facts::{Facts, SharedLists};

/// A webhook, named by what it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Webhook {
    /// Adds labels to resources.
    Defaulter,
    /// Makes resources belong to their mesh.
    OwnerReference,
    /// Checks resources.
    Validator,
    /// Checks Secrets of Kuma.
    SecretValidator,
    /// Checks Pods.
    PodValidator,
    /// Adds the sidecar to Pods.
    Injector,
}

impl Webhook {
    /// All of them.
    pub const ALL: [Self; 6] = [
        Self::Defaulter,
        Self::OwnerReference,
        Self::Validator,
        Self::SecretValidator,
        Self::PodValidator,
        Self::Injector,
    ];

    /// Its path, which the webhook configurations name.
    pub fn path(self) -> &'static str {
        match self {
            Self::Defaulter => "/default-kuma-io-v1alpha1-mesh",
            Self::OwnerReference => "/owner-reference-kuma-io-v1alpha1",
            Self::Validator => "/validate-kuma-io-v1alpha1",
            Self::SecretValidator => "/validate-v1-secret",
            Self::PodValidator => "/validate-v1-pod",
            Self::Injector => "/inject-sidecar",
        }
    }
}

/// What the operator sets.
#[derive(Clone, Debug)]
pub struct WebhookSettings {
    /// Who may write what.
    pub admission: AdmissionSettings,
    /// How sidecars are injected.
    pub injector: InjectorSettings,
    /// What sidecars need to know of their control plane, but for its certificate authority.
    pub proxies: ProxyDefaults,
    /// The file with that authority, in PEM. It is read for each Pod, because it changes while this process runs.
    pub ca_file: Option<PathBuf>,
    /// Name of the ConfigMap with the settings of transparent proxying, in the system namespace.
    pub transparent_proxy_config_map: String,
}

/// Learns the result of each review, before the API server does.
pub trait ReviewObserver: Send + Sync {
    /// `sender` is the client that sent the review. It is not authenticated.
    fn reviewed(&self, webhook: Webhook, sender: IpAddr, request: &AdmissionRequest, refusal: Option<&Refusal>);
}

/// Asks the other replicas whether they support a resource.
#[async_trait::async_trait]
pub trait ReplicaSupport: Send + Sync + std::fmt::Debug {
    /// Why it cannot be written yet; `None` if it can.
    async fn explain_unsupported(&self, resource: &Resource) -> Option<String>;
}

/// It is set after the port is bound and before it is served, because the replicas are connected in between.
pub type ReplicaSupportSlot = Arc<OnceLock<Box<dyn ReplicaSupport>>>;

/// Answers the requests of all webhooks.
pub struct Webhooks {
    pub(crate) settings: WebhookSettings,
    pub(crate) cluster: Arc<dyn ClusterReader>,
    pub(crate) observer: Option<Arc<dyn ReviewObserver>>,
    pub(crate) replicas: ReplicaSupportSlot,
    lists: SharedLists,
    quotas: Option<(QuotaTracker, Arc<dyn Store>)>,
}

impl std::fmt::Debug for Webhooks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhooks").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl Webhooks {
    /// Webhooks of a cluster.
    pub fn new(settings: WebhookSettings, cluster: Arc<dyn ClusterReader>) -> Self {
        Self { settings, cluster, observer: None, replicas: Arc::default(), lists: SharedLists::new(), quotas: None }
    }

    /// Enforces the quotas of namespaces for the resources in this store, warns of policies that select none of them, and
    /// keeps a mesh that has resources of users.
    #[must_use]
    pub fn with_store(self, quotas: Option<(QuotaTracker, Arc<dyn Store>)>) -> Self {
        Self { quotas, ..self }
    }

    /// Whether a write may go on, and what is changed in the object.
    ///
    /// # Errors
    /// Why it is refused.
    pub async fn review(&self, webhook: Webhook, request: &AdmissionRequest) -> Result<Allowance, Refusal> {
        let settings = &self.settings.admission;
        let cluster = self.cluster.as_ref();
        match webhook {
            Webhook::Defaulter => admission::add_defaults(request, settings),
            Webhook::OwnerReference => {
                let facts = Facts::read_for_owner(cluster, request).await.map_err(unreadable)?;
                admission::add_owner(request, settings, &facts.state())
            }
            Webhook::Validator => {
                if !settings.is_privileged(&request.user_info.username) {
                    check_room(request)?;
                }
                let facts =
                    Facts::read_for_resource(cluster, request, settings, &self.lists).await.map_err(unreadable)?;
                let mut allowance = admission::check_resource(request, settings, &facts.state())?;
                self.check_quota(request)?;
                self.check_mesh_deletion(request)?;
                author_rights::check(cluster, request, settings).await?;
                if let Some(resource) = admission::written_resource(request) {
                    self.check_replicas(request, &resource).await?;
                    allowance.warnings.extend(self.policy_warnings(resource));
                }
                Ok(allowance)
            }
            Webhook::SecretValidator => admission::check_secret(request),
            Webhook::PodValidator => self.check_pod(request).await,
            Webhook::Injector => {
                // Only few Pods are sent to the validator, but all that join a mesh come here.
                self.check_pod(request).await?;
                self.inject(request).await
            }
        }
    }

    fn check_quota(&self, request: &AdmissionRequest) -> Result<(), Refusal> {
        let Some((quotas, store)) = self.quotas.as_ref().filter(|(quotas, _)| !quotas.is_off()) else { return Ok(()) };
        let Some((key, labels, spec)) = admission::written_by_tenant(request, &self.settings.admission) else {
            return Ok(());
        };
        quotas
            .check(&store.snapshot(), &Txn::new().put(key, labels, spec))
            .map_err(|error| Refusal::Denied(error.to_string()))
    }

    /// Kubernetes deletes the resources of a mesh after the Mesh. The refusal names none, because everybody can send a review.
    fn check_mesh_deletion(&self, request: &AdmissionRequest) -> Result<(), Refusal> {
        /// The annotation of a Mesh that allows it.
        const CASCADE: &str = "kuma.io/cascade-delete";
        let settings = &self.settings.admission;
        let mesh = &request.name;
        let needs_check = request.operation == WriteOperation::Delete
            && request.kind.kind == MESH.name
            && request.old_object["metadata"]["annotations"][CASCADE] != "true"
            && !settings.skips_mesh_owner
            && !settings.is_privileged(&request.user_info.username);
        let Some((_, store)) = self.quotas.as_ref().filter(|_| needs_check) else { return Ok(()) };
        if list_user_contents(&store.snapshot(), mesh).next().is_none() {
            return Ok(());
        }
        let message = format!(
            "mesh: has policies or other resources of users, which would be deleted with it. \
             `kumactl delete mesh {mesh} --cascade --dry-run` lists them. To delete them too, first run \
             `kubectl annotate mesh {mesh} {CASCADE}=true`"
        );
        Err(Refusal::Failed { code: 400, message })
    }

    async fn check_replicas(&self, request: &AdmissionRequest, resource: &Resource) -> Result<(), Refusal> {
        let is_of_user = !self.settings.admission.is_privileged(&request.user_info.username);
        let Some(replicas) = self.replicas.get().filter(|_| is_of_user) else { return Ok(()) };
        replicas.explain_unsupported(resource).await.map_or(Ok(()), |why| Err(Refusal::Denied(why)))
    }

    fn policy_warnings(&self, policy: Resource) -> Vec<String> {
        let Some((_, store)) = self.quotas.as_ref().filter(|_| policy.key.kind.is_policy) else {
            return Vec::new();
        };
        let state = store.snapshot();
        let mesh = Arc::clone(&policy.key.mesh);
        let stored = state.get(&policy.key).map(AsRef::as_ref);
        policy::warnings::WriteWarnings::new(|kind| state.in_mesh(kind, &mesh)).list(&Arc::new(policy), stored)
    }

    async fn check_pod(&self, request: &AdmissionRequest) -> Result<Allowance, Refusal> {
        let settings = &self.settings.admission;
        let facts = if settings.one_mesh_a_namespace {
            Facts::read_for_pod(self.cluster.as_ref(), request).await.map_err(unreadable)?
        } else {
            Facts::default()
        };
        admission::check_pod(request, &facts.namespace_labels, settings, &facts.state())
    }
}
