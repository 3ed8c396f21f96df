//! Limits what a proxy may claim about itself. Labels that determine the proxy's identity, and roles that other proxies rely
//! on, are accepted only if they are granted. A grant comes from the proxy's token, from the user who stored the Dataplane, or
//! from the import of a Kuma installation.
//!
//! A Dataplane can change while its proxy is connected, and another proxy can even take the Dataplane over. Open streams
//! therefore repeat the check.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use controllers::identities::mesh_ca;
use identity::token::{DataplaneClaims, DataplaneRefusal, DataplaneSubject};
use model::kinds::dataplane::{Dataplane, ImportedGrant};
use model::kinds::mesh_identity::{self, MeshIdentity, ProviderType, path_template, selects};
use model::labels::{self, DISPLAY_NAME, GATEWAY, LISTENER_ZONE_EGRESS, LISTENER_ZONE_INGRESS, LabelSubject, WORKLOAD};
use model::registry::{DATAPLANE, MESH_IDENTITY};
use model::spiffe::derives_from_workload;
use model::{Labels, Resource, Spec, Timestamp};
use store::State;

use super::error::AdmissionError;
use super::presented_token::TokenHash;
use crate::authentication::ReviewedAccount;
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Pairs of a role label and the role's name for error messages. Other proxies rely on these roles. The zone ingress and zone
/// egress labels are computed from the listeners of a Dataplane.
const ROLES: [(&str, &str); 3] =
    [(GATEWAY, "a gateway"), (LISTENER_ZONE_INGRESS, "a zone ingress"), (LISTENER_ZONE_EGRESS, "a zone egress")];

/// The error when a proxy claims a Dataplane, an identity or a role without a grant for it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotGranted {
    /// The dataplane token was not issued for this Dataplane.
    #[error(transparent)]
    Token(DataplaneRefusal),
    /// The service account token was not issued for this Pod.
    #[error("invalid service account token")]
    Account,
    /// The workload label determines the proxy's identity, but neither the token nor a user has granted the label.
    #[error(transparent)]
    Workload(DataplaneRefusal),
    /// The identity of the proxy depends on the listed labels, which are not granted.
    #[error(
        "the identity of the dataplane depends on its labels {0}: use a token that names them as tags, or store the \
         Dataplane first, with the same labels, and use a token with its name"
    )]
    Labels(String),
    /// The Dataplane would make the callers of its service accept this SPIFFE ID, but the proxy has no grant for the ID.
    #[error(
        "MeshIdentity '{identity}' gives the dataplane the SPIFFE ID {id} because of its labels: use a token that names \
         them as tags, or store the Dataplane first, with the same labels, and use a token with its name"
    )]
    Listed { identity: Arc<str>, id: String },
    /// The proxy would become an endpoint of this workload's service, but the workload label is not granted.
    #[error("workloads have identities in this mesh, so an instance of {0:?} requires a workload-bound token")]
    Service(String),
    /// A machine that has joined claims a label that its join token did not name.
    #[error(
        "the join token of this machine does not allow the label {0:?}: remove the label, or join again with a token from \
         `kumactl generate join-token --label {0}`"
    )]
    JoinLabel(String),
    /// The Dataplane has a role that is not granted.
    #[error(
        "dataplane is {role}: use a token with the tag {label}={value}, or store the Dataplane first, with the \
         same labels, and use a token with its name"
    )]
    Role {
        role: &'static str,
        /// The label that marks the role.
        label: &'static str,
        value: String,
    },
}

/// A Dataplane whose proxy presents a credential.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claimant<'a> {
    /// The mesh and name of the Dataplane.
    pub(crate) id: &'a ProxyId,
    /// The labels in their stored form.
    pub(crate) labels: &'a Labels,
    pub(crate) spec: &'a Spec,
    /// The creation time; `None` for an inline Dataplane.
    pub(crate) created: Option<Timestamp>,
}

impl<'a> Claimant<'a> {
    /// A stored Dataplane.
    pub(crate) fn stored(id: &'a ProxyId, dataplane: &'a Resource) -> Self {
        let Resource { meta, spec, .. } = dataplane;
        Self { id, labels: &meta.labels, spec, created: Some(meta.creation_time) }
    }

    fn has_inbounds(self) -> bool {
        self.spec.get::<Dataplane>().is_some_and(|dataplane| !dataplane.inbounds().is_empty())
    }
}

/// A valid dataplane token.
#[derive(Clone, Debug)]
pub(crate) struct TokenProof {
    pub(crate) claims: Arc<DataplaneClaims>,
    /// Whether the token was issued to a machine in exchange for a join token. Such a machine picks its own name, so the token
    /// does not grant the display name label.
    pub(crate) is_from_joining: bool,
    /// The keys of the labels that the join token of such a machine has named, with or without a value.
    pub(crate) join_labels: BTreeSet<String>,
    pub(crate) issued: Option<Timestamp>,
}

/// A valid credential.
#[derive(Clone, Debug)]
pub(crate) enum Proof {
    /// Proxies need no credential.
    Unneeded,
    /// A dataplane token.
    Token(TokenProof),
    /// The service account of a Pod, and the creation time of the Pod's Dataplane. The creation time distinguishes the Pod from
    /// a later Pod with the same name.
    Account(ReviewedAccount, Option<Timestamp>),
}

/// What the credential of a proxy grants.
#[derive(Clone, Debug)]
pub(crate) struct Grants {
    proof: Proof,
    /// Whether inline Dataplanes are trusted as in Kuma, see [`ActorSettings::trust_inline_dataplanes`].
    trusts_like_kuma: bool,
    /// The Dataplane's labels at admission, and whether the Dataplane had inbounds then. Together they determine the proxy's
    /// identity and the service that the proxy belongs to.
    admitted: Arc<(Labels, bool)>,
}

impl Grants {
    /// The grants of a credential that is presented for this Dataplane.
    pub(crate) fn new(proof: Proof, settings: &ActorSettings, claimant: Claimant<'_>) -> Self {
        let admitted = Arc::new((claimant.labels.clone(), claimant.has_inbounds()));
        Self { proof, trusts_like_kuma: settings.trust_inline_dataplanes, admitted }
    }

    /// Returns the fair-queuing key for this credential: the namespace for a service account, and otherwise the token's hash.
    pub(crate) fn owner(&self, token: TokenHash) -> String {
        match &self.proof {
            Proof::Account(account, _) => account.namespace.clone(),
            Proof::Token(_) | Proof::Unneeded => format!("{token:?}"),
        }
    }

    /// The grants of a proxy that needs no credential.
    pub(crate) fn everything() -> Self {
        Self { proof: Proof::Unneeded, trusts_like_kuma: false, admitted: Arc::default() }
    }

    /// Checks a stored Dataplane that has changed, see [`Self::check_again`].
    ///
    /// # Errors
    /// The Dataplane no longer belongs to the proxy, and the stream must end.
    pub(crate) fn check_stored(
        &self,
        state: &State,
        settings: &ActorSettings,
        id: &ProxyId,
        dataplane: &Resource,
    ) -> Result<(), AdmissionError> {
        let checked = self.check_again(state, settings, Claimant::stored(id, dataplane));
        checked.map_err(|why| AdmissionError::Changed(id.clone(), why.to_string()))
    }

    /// Returns the dataplane token if its claims limit what the proxy may do. `None` for other credentials, and when inline
    /// Dataplanes are trusted.
    fn token(&self) -> Option<&TokenProof> {
        if let Proof::Token(token) = &self.proof { Some(token).filter(|_| !self.trusts_like_kuma) } else { None }
    }

    /// Whether the token is valid for any workload.
    pub(crate) fn leaves_workload_open(&self) -> bool {
        self.token().is_some_and(|token| token.claims.workload.is_empty() && !token.claims.tags.contains_key(WORKLOAD))
    }

    /// Whether the credential is a dataplane token whose claims limit what the proxy may do.
    pub(crate) fn is_limited_by_token(&self) -> bool {
        self.token().is_some()
    }

    /// Whether the credential is the token of a service account.
    pub(crate) fn is_of_pod(&self) -> bool {
        matches!(self.proof, Proof::Account(..))
    }

    /// Whether the credential was issued to a machine in exchange for a join token.
    pub(crate) fn is_from_joining(&self) -> bool {
        matches!(&self.proof, Proof::Token(token) if token.is_from_joining)
    }

    /// Whether the credential is a dataplane token that names no Dataplane, and is therefore valid for any name.
    pub(crate) fn is_for_any_name(&self) -> bool {
        self.token().is_some_and(|token| token.claims.name.is_empty())
    }

    /// Returns the keys of the labels that the proxy claims without a grant. Registration stores these keys, because a
    /// MeshIdentity that is created later may depend on the labels.
    pub(crate) fn claimed_labels(
        &self,
        state: &State,
        settings: &ActorSettings,
        claimant: Claimant<'_>,
    ) -> BTreeSet<String> {
        let Some(token) = self.token() else { return BTreeSet::new() };
        let granted = find_granted_labels(token, state, settings, claimant);
        claimant.labels.keys().filter(|key| !granted.contains_key(*key)).cloned().collect()
    }

    /// Checks that the Dataplane belongs to the proxy, and that the Dataplane's identity and all its roles are granted.
    ///
    /// # Errors
    /// The first claim that is not granted.
    pub(crate) fn check(
        &self,
        state: &State,
        settings: &ActorSettings,
        claimant: Claimant<'_>,
    ) -> Result<(), NotGranted> {
        self.check_credential(state, claimant)?;
        self.check_identity(state, settings, claimant)?;
        self.check_listed_ids(state, settings, claimant)?;
        self.check_roles(state, settings, claimant)?;
        self.check_join_labels(state, settings, claimant)
    }

    /// Checks that the inline Dataplane of a joined machine has only granted labels, and those that its join token allows.
    fn check_join_labels(
        &self,
        state: &State,
        settings: &ActorSettings,
        claimant: Claimant<'_>,
    ) -> Result<(), NotGranted> {
        let Some(token) = self.token().filter(|token| token.is_from_joining && claimant.created.is_none()) else {
            return Ok(());
        };
        let granted = find_granted_labels(token, state, settings, claimant);
        let is_allowed =
            |key: &String| key == DISPLAY_NAME || granted.contains_key(key) || token.join_labels.contains(key);
        claimant
            .labels
            .keys()
            .find(|key| !is_allowed(key))
            .map_or(Ok(()), |key| Err(NotGranted::JoinLabel(key.clone())))
    }

    /// Checks that a changed Dataplane still belongs to the connected proxy, and that its roles are granted. The identity is
    /// rechecked only if the labels have changed since admission, or if the Dataplane has gained or lost its inbounds.
    /// Otherwise, creating a MeshIdentity could disconnect running proxies.
    ///
    /// # Errors
    /// The first claim that is not granted.
    fn check_again(&self, state: &State, settings: &ActorSettings, claimant: Claimant<'_>) -> Result<(), NotGranted> {
        self.check_credential(state, claimant)?;
        let (labels, has_inbounds) = &*self.admitted;
        if claimant.labels != labels || claimant.has_inbounds() != *has_inbounds {
            self.check_identity(state, settings, claimant)?;
            self.check_listed_ids(state, settings, claimant)?;
        }
        self.check_roles(state, settings, claimant)
    }

    fn check_credential(&self, state: &State, claimant: Claimant<'_>) -> Result<(), NotGranted> {
        let Claimant { id, labels, created, .. } = claimant;
        match &self.proof {
            Proof::Unneeded => Ok(()),
            Proof::Token(TokenProof { claims, .. }) => {
                let from_workload = self.trusts_like_kuma
                    && mesh_identity::best_match(state.in_mesh(MESH_IDENTITY, &id.mesh), labels)
                        .is_some_and(|identity| derives_from_workload(path_template(identity, labels)));
                let mesh = &*id.mesh;
                let name = &*id.name;
                let subject = DataplaneSubject { name, mesh, labels, identity_from_workload: from_workload };
                claims.admit(&subject).map_err(NotGranted::Token)
            }
            Proof::Account(account, of_pod) => {
                if account.may_be(id, labels) && *of_pod == created {
                    Ok(())
                } else {
                    Err(NotGranted::Account)
                }
            }
        }
    }

    fn check_roles(&self, state: &State, settings: &ActorSettings, claimant: Claimant<'_>) -> Result<(), NotGranted> {
        let Some(token) = self.token() else { return Ok(()) };
        if ROLES.iter().all(|(label, _)| !claimant.labels.contains_key(*label)) {
            return Ok(());
        }
        let granted = find_granted_labels(token, state, settings, claimant);
        for (label, role) in ROLES {
            if let Some(value) = claimant.labels.get(label).filter(|_| !granted.contains_key(label)) {
                return Err(NotGranted::Role { role, label, value: value.clone() });
            }
        }
        Ok(())
    }

    /// Checks the SPIFFE IDs that the Dataplane adds to its service. Every MeshIdentity that selects the Dataplane adds a
    /// SPIFFE ID to the service's list, and callers accept any listed ID. The proxy's granted labels must therefore be enough
    /// to produce each such ID, even if the control plane issues no certificate for the ID.
    fn check_listed_ids(
        &self,
        state: &State,
        settings: &ActorSettings,
        claimant: Claimant<'_>,
    ) -> Result<(), NotGranted> {
        let is_called = claimant.has_inbounds() || claimant.labels.contains_key(LISTENER_ZONE_EGRESS);
        let Some(token) = self.token().filter(|_| is_called) else { return Ok(()) };
        let identities = || state.in_mesh(MESH_IDENTITY, &claimant.id.mesh);
        let issuing = mesh_identity::best_match(identities(), claimant.labels)
            .filter(|best| mesh_ca::has_ca(best))
            .map(|best| &best.key);
        let granted_ids = LazyCell::new(|| -> BTreeSet<String> {
            let granted = find_granted_labels(token, state, settings, claimant);
            identities()
                .filter_map(|identity| mesh_identity::granted_id(identity, &granted, &settings.view.zone))
                .collect()
        });
        for identity in identities().filter(|other| Some(&other.key) != issuing && selects(other, claimant.labels)) {
            let Ok(id) = mesh_identity::spiffe_id(identity, claimant.labels, &settings.view.zone) else { continue };
            if !granted_ids.contains(&id) {
                return Err(NotGranted::Listed { identity: Arc::clone(&identity.key.name), id });
            }
        }
        Ok(())
    }

    /// Checks that the proxy is entitled to the identity that its Dataplane claims. The SPIFFE ID is computed twice, from all
    /// labels and from the granted labels alone, and both results must be equal. This check covers the labels in a
    /// MeshIdentity's templates and in its selector.
    ///
    /// # Errors
    /// The error names the labels that would have to be granted.
    pub(crate) fn check_identity(
        &self,
        state: &State,
        settings: &ActorSettings,
        claimant: Claimant<'_>,
    ) -> Result<(), NotGranted> {
        let Some(token) = self.token() else { return Ok(()) };
        let mesh = &*claimant.id.mesh;
        let zone = &*settings.view.zone;
        let Some(claimed) = spiffe_id(state, mesh, zone, claimant.labels) else {
            return check_workload(token, state, settings, claimant);
        };
        let granted = find_granted_labels(token, state, settings, claimant);
        if spiffe_id(state, mesh, zone, &granted).is_some_and(|id| id == claimed) {
            let identity = mesh_identity::best_match(state.in_mesh(MESH_IDENTITY, mesh), claimant.labels);
            let is_issued = identity.is_some_and(|identity| mesh_ca::has_ca(identity));
            return if is_issued { Ok(()) } else { check_workload(token, state, settings, claimant) };
        }
        let decides = |label: &&String| {
            let others = claimant.labels.iter().filter(|(key, _)| key != label);
            let others = others.map(|(key, value)| (key.clone(), value.clone())).collect();
            spiffe_id(state, mesh, zone, &others).is_none_or(|id| id != claimed)
        };
        let missing: Vec<_> =
            claimant.labels.keys().filter(|label| !granted.contains_key(*label)).filter(decides).collect();
        // If a user stored the Dataplane and the token names it, avoid Kuma's error about the workload: that message would not
        // explain that the labels must match the stored labels.
        let is_of_user = state.get(&claimant.id.dataplane()).is_some_and(|stored| stored.meta.owner.is_none());
        match claimant.labels.get(WORKLOAD).filter(|_| !is_of_user || token.claims.name.is_empty()) {
            Some(workload) if missing.iter().any(|label| *label == WORKLOAD) => {
                Err(NotGranted::Workload(DataplaneRefusal::UnboundWorkload(workload.clone())))
            }
            _ => Err(NotGranted::Labels(format!("{missing:?}"))),
        }
    }
}

/// Checks the workload label of a proxy that gets no certificate from the control plane. An attacker could choose labels that
/// yield no certificate, and then join another workload's service. The callers of that service would have to keep using
/// plaintext. If any MeshIdentity depends on the workload, a proxy with inbounds therefore needs a grant for its workload
/// label.
fn check_workload(
    token: &TokenProof,
    state: &State,
    settings: &ActorSettings,
    claimant: Claimant<'_>,
) -> Result<(), NotGranted> {
    let Some(workload) = claimant.labels.get(WORKLOAD).filter(|_| token.claims.workload.is_empty()) else {
        return Ok(());
    };
    let mut identities = state.in_mesh(MESH_IDENTITY, &claimant.id.mesh);
    if claimant.has_inbounds()
        && identities.any(|identity| may_use_workload(identity))
        && !find_granted_labels(token, state, settings, claimant).contains_key(WORKLOAD)
    {
        return Err(NotGranted::Service(workload.clone()));
    }
    Ok(())
}

/// Whether a MeshIdentity refers to the workload in its selector or its path template. This function recognizes more ways to
/// write such a reference than Kuma's rule, [`derives_from_workload`].
fn may_use_workload(identity: &Resource) -> bool {
    let selector = identity.spec::<MeshIdentity>().and_then(|spec| spec.selector.as_ref()?.dataplane.as_ref());
    let selected = selector.and_then(|selector| selector.match_labels.as_ref());
    let template = path_template(identity, &Labels::new());
    selected.is_some_and(|labels| labels.contains_key(WORKLOAD))
        || template.contains(".Workload")
        || template.contains(WORKLOAD)
}

/// The labels of a Dataplane that are granted by the control plane, by the token, or by the user who stored the
/// Dataplane.
fn find_granted_labels(token: &TokenProof, state: &State, settings: &ActorSettings, claimant: Claimant<'_>) -> Labels {
    let subject = LabelSubject::new(DATAPLANE, claimant.spec, &claimant.id.mesh, &claimant.id.name);
    let mut granted = labels::compute(&Labels::new(), &subject, &settings.site_of(claimant.id)).unwrap_or_default();
    granted.retain(|label, _| ROLES.iter().all(|(role, _)| label != role));
    let claims = &token.claims;
    if claims.name.is_empty() || token.is_from_joining {
        granted.remove(DISPLAY_NAME);
    }
    let is_same = |label: &str, value: &String| claimant.labels.get(label) == Some(value);
    granted.retain(|label, value| is_same(label, value));
    let named = claimant
        .labels
        .iter()
        .filter(|(label, _)| claims.tags.contains_key(*label) || (*label == WORKLOAD && !claims.workload.is_empty()));
    granted.extend(named.map(|(label, value)| (label.clone(), value.clone())));
    granted.extend(find_imported_labels(token, state, claimant).unwrap_or_default());
    // The mesh owns inline Dataplanes. A Dataplane that a user stored has no owner.
    let stored = state.get(&claimant.id.dataplane()).filter(|stored| stored.meta.owner.is_none());
    // An inline Dataplane whose labels differ from the stored labels replaces the stored Dataplane, and inherits none of its
    // grants: even dropping a label can make a different MeshIdentity apply.
    let stored = stored.filter(|stored| claimant.created.is_some() || stored.meta.labels == *claimant.labels);
    if let Some(stored) = stored.filter(|_| !claims.name.is_empty()) {
        let same = stored.meta.labels.iter().filter(|(label, value)| is_same(label, value));
        granted.extend(same.map(|(label, value)| (label.clone(), value.clone())));
    }
    granted
}

/// Returns the labels granted by the import of a Kuma installation. The proxy already had these labels, with this token, before
/// the migration.
fn find_imported_labels(token: &TokenProof, state: &State, claimant: Claimant<'_>) -> Option<Labels> {
    if token.is_from_joining {
        return None;
    }
    let grant = state.record(&ImportedGrant::record(&claimant.id.dataplane()))?;
    let DataplaneClaims { name, workload, .. } = &*token.claims;
    grant.applies(!name.is_empty(), workload, token.issued?, claimant.labels).then_some(grant.labels)
}

/// The SPIFFE ID that a MeshIdentity gives to a Dataplane with these labels. `None` with SPIRE, which determines the ID itself.
fn spiffe_id(state: &State, mesh: &str, zone: &str, labels: &Labels) -> Option<String> {
    let identity = mesh_identity::best_match(state.in_mesh(MESH_IDENTITY, mesh), labels)?;
    let provider = identity.spec::<MeshIdentity>()?.provider.as_ref();
    if provider.is_some_and(|provider| provider.kind == ProviderType::Spire) {
        return None;
    }
    mesh_identity::spiffe_id(identity, labels, zone).ok()
}
