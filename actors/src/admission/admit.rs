//! Checks the first request of an xDS stream, before the actor for that stream is started.

use std::sync::Arc;

use identity::token::STANDBY_KEY_HASH;
use jiff::SignedDuration;
use model::Timestamp;
use model::kinds::dataplane::{Registration, registering_token};
use model::kinds::dataplane_insight::{DataplaneInsight, NodeMetadata};
use model::kinds::mesh_identity::{self, path_template};
use model::labels::WORKLOAD;
use model::registry::MESH_IDENTITY;
use model::spiffe::derives_from_workload;
use serde_json::Value;
use store::State;
use xds::bootstrap::ProxyMetadata;

use super::authenticate::{Credential, check_claimant, prove};
use super::connection_slot::ConnectionSlot;
use super::header_token::{HeaderToken, require_token_of_mesh};
use super::inline_dataplane::InlineDataplane;
use super::register::{self, Registered};
use super::stream_token::StreamToken;
use crate::authentication::{Authentication, ReviewedAccount};
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, Claimant, Grants, OwnDataplane, PresentedToken, RegistrationError};
use crate::insights::{DeferredRegistration, OpenedStream};
use crate::proxy_id::{ProxyId, ProxyIdError};
use crate::transport::WireRequest;

/// Kubernetes records the creation time of an object in whole seconds.
const CREATION_TIME_STEP: SignedDuration = SignedDuration::from_secs(1);

/// A proxy that passed admission.
#[derive(Debug)]
pub(crate) struct Admitted {
    /// The proxy's slot among the connected proxies of the mesh.
    pub(crate) slot: ConnectionSlot,
    /// The node metadata.
    pub(crate) metadata: Arc<ProxyMetadata>,
    /// The node metadata as JSON, for the DataplaneInsight.
    pub(crate) raw_metadata: NodeMetadata,
    /// The identity labels and roles that the proxy's credential grants.
    pub(crate) grants: Grants,
    /// Decides which stored Dataplane may be used to configure the proxy.
    pub(crate) dataplane: OwnDataplane,
    /// The registration that still has to be written to the stored Dataplane, if that write was deferred.
    pub(crate) deferred: Option<Arc<DeferredRegistration>>,
    /// The proxy's credential. The stream ends when the credential is revoked.
    pub(crate) token: StreamToken,
}

impl Admitted {
    /// Returns the details of the stream that are recorded in the proxy's DataplaneInsight.
    pub(crate) fn describe_stream(&self, is_resumed: bool) -> OpenedStream<'_> {
        OpenedStream {
            id: &self.slot.id,
            stream: self.slot.stream,
            metadata: &self.metadata,
            raw_metadata: &self.raw_metadata,
            deferred: self.deferred.as_ref(),
            is_resumed,
        }
    }
}

/// Checks the first request of a stream, stores the inline Dataplane if there is one, and takes the connection slot of the
/// proxy. The wait for the slot is cancelled when `closed` resolves.
pub(crate) async fn admit(
    shared: &Arc<SharedContext>,
    credential: Arc<PresentedToken>,
    first: &WireRequest,
    token: &HeaderToken,
    closed: impl Future<Output = ()>,
) -> Result<Admitted, AdmissionError> {
    let node_id = ProxyId::parse(first.node.as_ref().map_or("", |node| &node.id));
    if let HeaderToken::Invalid = token {
        // Metadata of a client without a valid token is not parsed.
        require_token_of_mesh(shared, &credential, &node_id.as_ref().map_err(|e| AdmissionError::Node(*e))?.mesh)?;
    }
    let raw = first.metadata()?;
    let raw_metadata = raw.as_ref().map(NodeMetadata::new);
    let mut metadata = ProxyMetadata::parse(&raw.map_or(Value::Null, Value::Object))?;
    let inline = metadata.dataplane_resource.take().as_deref().map(InlineDataplane::parse).transpose()?;
    if !matches!(&*metadata.proxy_type, "" | "dataplane") {
        return Err(AdmissionError::ProxyType(metadata.proxy_type));
    }
    if token.account().is_some() && inline.is_some() {
        let why = "a proxy in a Pod cannot bring its own Dataplane: the control plane generates it from the Pod";
        return Err(AdmissionError::Authentication(why.to_owned()));
    }
    let state = shared.store.snapshot();
    let presented = Credential { token: &credential, account: token.account() };
    let grants = authenticate(shared, &state, &presented, node_id.as_ref().map_err(|e| *e), inline.as_ref())?;
    let id = node_id.map_err(AdmissionError::InvalidNode)?;
    if let Some(inline) = &inline {
        require_workload_label(shared, &state, inline)?;
        if inline.id != id {
            return Err(RegistrationError::Mismatch { id, resource: inline.id.clone() }.into());
        }
        inline.check_limits(&shared.settings)?;
    }
    let metadata = Arc::new(metadata);
    let raw_metadata = raw_metadata.ok_or(AdmissionError::NoMetadata)?;
    if let Some(key_hash) = &credential.standby_key_hash {
        let dataplane = check_standby(shared, &state, &id, inline.as_ref(), &grants, key_hash, metadata.agent_id())?;
        let slot = ConnectionSlot::standby(shared, id.clone());
        let token = StreamToken { id, token: credential };
        return Ok(Admitted { slot, metadata, raw_metadata, grants, dataplane, deferred: None, token });
    }
    // Release the snapshot: while the stream waits, it would keep old versions of all resources in memory.
    drop(state);
    if let Some(inline) = &inline {
        register::precheck(shared, inline, &grants)?;
        shared.lockouts.record_duplicate(&shared.store.snapshot(), &id, &inline.spec);
    }
    let mut slot = tokio::select! {
        biased;
        slot = ConnectionSlot::take(shared, id) => slot.ok_or(AdmissionError::Duplicate)?,
        () = closed => return Err(AdmissionError::Closed),
    };
    // Check the token again: its permissions may have changed while the proxy waited for the slot.
    let Registered { grants, dataplane, deferred } = if let Some(inline) = &inline {
        let is_resumed = first.has_initial_versions();
        let registered = register::register(shared, inline, &credential, metadata.agent_id(), is_resumed).await?;
        slot.deregister_on_drop(registered.grants.clone(), Arc::clone(&credential));
        registered
    } else {
        let state = shared.store.snapshot();
        let account = review_account(shared, &state, &credential.text, &slot.id).await?;
        let presented = Credential { token: &credential, account: account.as_ref() };
        let grants = authenticate(shared, &state, &presented, Ok(&slot.id), None)?;
        let dataplane = OwnDataplane::stored(&grants);
        dataplane.check(&state, &slot.id)?;
        Registered { grants, dataplane, deferred: None }
    };
    let token = StreamToken { id: slot.id.clone(), token: credential };
    Ok(Admitted { slot, metadata, raw_metadata, grants, dataplane, deferred: deferred.map(Arc::new), token })
}

/// Checks a standby stream. During a reload, the additional Envoy opens such a stream, and nothing is written to the store for
/// it. The stream proves with its standby key that it comes from the same `kuma-dp run` as the proxy's main stream. The
/// expected key hash is read from the stored DataplaneInsight, because the main stream may be connected to another replica.
fn check_standby(
    shared: &SharedContext,
    state: &State,
    id: &ProxyId,
    inline: Option<&InlineDataplane>,
    grants: &Grants,
    key_hash: &str,
    agent_id: &str,
) -> Result<OwnDataplane, AdmissionError> {
    let settings = &shared.settings;
    let stored = state.get(&id.dataplane()).ok_or_else(|| AdmissionError::NotFound(id.clone()))?;
    let metadata =
        state.spec::<DataplaneInsight>(&id.insight()).and_then(|insight| Some(insight.metadata.as_ref()?.parse()));
    let expected =
        metadata.as_ref().and_then(|metadata| metadata.get("dynamicMetadata")?.get(STANDBY_KEY_HASH)?.as_str());
    if expected != Some(key_hash) || grants.is_of_pod() {
        return Err(AdmissionError::ForeignStandby(id.clone()));
    }
    grants.check_stored(state, settings, id, stored)?;
    let own = match inline {
        Some(inline) => {
            register::precheck(shared, inline, grants)?;
            let token_ids = registering_token(stored).map(str::to_owned).into_iter().collect();
            // A reload can change the Dataplane. The new one is registered when its Envoy takes over the main stream.
            let is_own =
                stored.status::<Registration>().is_some_and(|it| !agent_id.is_empty() && it.agent_id == agent_id);
            let (labels, spec) = match is_own {
                true => (stored.meta.labels.clone(), stored.spec.clone()),
                false => (inline.stored_labels(settings), inline.stored_spec(settings, Some(stored))?),
            };
            OwnDataplane::inline(grants, labels, spec, token_ids, state.revision())
        }
        None => OwnDataplane::stored(grants),
    };
    if own.may_serve(stored) { Ok(own) } else { Err(AdmissionError::ChangedStandby(id.clone())) }
}

/// Admits a local Envoy when this process runs as an ingress replica, next to the Envoy of a zone ingress. The token is not
/// checked here: the control plane checks the token later, when the ingress replica connects.
pub(crate) async fn admit_local(
    shared: &Arc<SharedContext>,
    token: Arc<PresentedToken>,
    first: &WireRequest,
) -> Result<Admitted, AdmissionError> {
    let id = ProxyId::parse(first.node.as_ref().map_or("", |node| &node.id)).map_err(AdmissionError::InvalidNode)?;
    let metadata = Arc::new(ProxyMetadata::parse(&first.metadata()?.map_or(Value::Null, Value::Object))?);
    let slot = ConnectionSlot::take(shared, id.clone()).await.ok_or(AdmissionError::Duplicate)?;
    let grants = Grants::everything();
    let dataplane = OwnDataplane::Any;
    let token = StreamToken { id, token };
    Ok(Admitted { slot, metadata, raw_metadata: NodeMetadata::default(), grants, dataplane, deferred: None, token })
}

/// Looks up the service account of a Pod. A cached TokenReview is used only if it is newer than the Dataplane, because the
/// token may belong to a previous Pod with the same name.
async fn review_account(
    shared: &SharedContext,
    state: &State,
    token: &str,
    id: &ProxyId,
) -> Result<Option<ReviewedAccount>, AdmissionError> {
    let Authentication::ServiceAccount(reviewer) = shared.settings.authentication.choose_for(token) else {
        return Ok(None);
    };
    let created = state.get(&id.dataplane()).map_or(Timestamp::MIN, |dataplane| dataplane.meta.creation_time);
    let since = created.saturating_add(CREATION_TIME_STEP).unwrap_or(created);
    Ok(Some(reviewer.review(token, since).await?))
}

/// Checks that a stream may report the health of a stored Dataplane, and returns the stream's token and grants. Service account
/// tokens are rejected, because Pods report their health to Kubernetes.
pub(crate) fn admit_reporter(
    shared: &SharedContext,
    token: Arc<PresentedToken>,
    id: &ProxyId,
) -> Result<(StreamToken, Grants), AdmissionError> {
    let presented = Credential { token: &token, account: None };
    let grants = authenticate(shared, &shared.store.snapshot(), &presented, Ok(id), None)?;
    Ok((StreamToken { id: id.clone(), token }, grants))
}

/// Checks that a later request of the stream comes from the same proxy.
pub(crate) fn check_node(authenticated: &ProxyId, request: &WireRequest) -> Result<(), AdmissionError> {
    let received = request.node.as_ref().map_or("", |node| &node.id);
    let is_same = received.is_empty() || received.split_once('.') == Some((&*authenticated.mesh, &*authenticated.name));
    if is_same {
        return Ok(());
    }
    Err(AdmissionError::NodeChanged { authenticated: authenticated.clone(), received: received.to_owned() })
}

/// Checks the token against the inline Dataplane, or against the stored Dataplane if the proxy sent none. Returns what the
/// token grants.
fn authenticate(
    shared: &SharedContext,
    state: &State,
    credential: &Credential<'_>,
    node_id: Result<&ProxyId, ProxyIdError>,
    inline: Option<&InlineDataplane>,
) -> Result<Grants, AdmissionError> {
    let settings = &shared.settings;
    let check = |claimant: Claimant<'_>| check_claimant(settings, state, credential, claimant);
    if let Some(inline) = inline {
        let labels = inline.stored_labels(settings);
        return check(Claimant { id: &inline.id, labels: &labels, spec: &inline.spec, created: None });
    }
    let id = node_id.map_err(AdmissionError::Node)?;
    let Some(stored) = state.get(&id.dataplane()) else {
        // A client without a valid credential must not learn which Dataplanes exist.
        prove(settings, state, credential, &id.mesh, None)?;
        return Err(AdmissionError::NotFound(id.clone()));
    };
    check(Claimant::stored(id, stored))
}

/// Requires the workload label if the matching MeshIdentity uses the workload in its SPIFFE ID.
fn require_workload_label(
    shared: &SharedContext,
    state: &State,
    inline: &InlineDataplane,
) -> Result<(), AdmissionError> {
    let labels = inline.stored_labels(&shared.settings);
    let identities = state.in_mesh(MESH_IDENTITY, &inline.id.mesh);
    let Some(identity) = mesh_identity::best_match(identities, &labels) else { return Ok(()) };
    let template = path_template(identity, &labels);
    if !derives_from_workload(template) || labels.contains_key(WORKLOAD) {
        return Ok(());
    }
    Err(AdmissionError::NoWorkloadLabel { identity: identity.key.name.to_string(), template: template.to_owned() })
}
