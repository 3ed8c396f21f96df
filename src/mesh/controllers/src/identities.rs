//! MeshIdentities: creates their certificate authorities, publishes their MeshTrusts, and sets their
//! conditions.

pub mod ca_expiry;
pub mod coverage;
pub mod intermediate_age;
pub(crate) mod lost_proxies;
pub mod mesh_ca;
pub mod rotation;
pub mod rotation_request;
pub mod signed_ca;
pub mod transitions;
pub mod zone_trust;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use identity::x509::{Authority, CertificateSubject, Intermediate, append_to_bundle, generate_authority, verify_path};
use model::kinds::conditions::{Condition, ConditionStatus};
use model::kinds::mesh_identity::{
    self, Bundled, MeshIdentity, MeshIdentityStatus, Provider, ProviderType, ROTATION_FAILED, WAITING_FOR_TRUST,
};
use model::kinds::mesh_trust::rollout::{ROTATION, TrustStage, trusts_zones};
use model::kinds::mesh_trust::{CaBundle, MeshTrust, MeshTrustStatus, TrustOrigin};
use model::kinds::references::{authority_secrets, has_own_authority};
use model::kri::Kri;
use model::registry::{MESH, MESH_IDENTITY, MESH_TRUST};
use model::{Key, Resource, Spec, Timestamp};

use super::pass::Pass;
use super::settings::ControllerSettings;
use crate::identities::mesh_ca::{MeshCaError, has_reserved_name};

/// How many CAs one pass creates. Each takes about 100 ms, and all other changes wait for the end of the pass.
const NEW_AUTHORITIES_MAX: usize = 4;

/// Meshes whose CAs may be left for a later pass, in the order of their turns.
#[derive(Clone, Debug, Default)]
pub struct WaitingMeshes(Vec<Arc<str>>);

impl WaitingMeshes {
    /// Takes the meshes for one pass: those that have waited, and then the others that changed.
    fn take_with(&mut self, mut changed: BTreeSet<Arc<str>>) -> Vec<Arc<str>> {
        let mut meshes = std::mem::take(&mut self.0);
        for mesh in &meshes {
            changed.remove(mesh);
        }
        meshes.extend(changed);
        meshes
    }
}

/// For each mesh with CAs of users or of Vault, when their expiry has to be checked.
#[derive(Clone, Debug, Default)]
pub struct ExpiryTimes(BTreeMap<Arc<str>, Timestamp>);

impl ExpiryTimes {
    fn add(&mut self, mesh: &Arc<str>, at: Timestamp) {
        self.0.entry(Arc::clone(mesh)).and_modify(|first| *first = at.min(*first)).or_insert(at);
    }

    /// The meshes with an expired CA. Requests a pass for the time when that of another mesh expires.
    fn due(&self, pass: &mut Pass) -> Vec<Arc<str>> {
        let (expired, valid): (Vec<_>, Vec<_>) = self.0.iter().partition(|(_, at)| **at <= pass.now());
        valid.into_iter().for_each(|(_, at)| pass.wake_at(*at));
        expired.into_iter().map(|(mesh, _)| Arc::clone(mesh)).collect()
    }
}

/// Updates CA, trust and conditions of the MeshIdentities in the work set, and of those that wait for their CA. A `timed` pass
/// also looks for CAs that have expired.
pub fn reconcile(
    pass: &mut Pass,
    timed: bool,
    settings: &ControllerSettings,
    waiting: &mut WaitingMeshes,
    expiry: &mut ExpiryTimes,
) {
    let mut changed = pass.work_set().identities.clone();
    if timed {
        changed.extend(expiry.due(pass));
    }
    let mut created = 0;
    let mut had_their_turn = Vec::new();
    for mesh in waiting.take_with(changed) {
        expiry.0.remove(&mesh);
        let created_before = created;
        let mut waits = false;
        rotation::clean_orphans(pass, &mesh);
        let is_first = rotation::published(pass.state(), &mesh).next().is_none();
        for identity in pass.in_mesh(MESH_IDENTITY, &mesh) {
            let identity = following_rename(pass, identity, &settings.zone);
            let is_new = lacks_authority(pass, &identity);
            if is_new && created == NEW_AUTHORITIES_MAX {
                waits = true;
                pass.wake_at(pass.now());
                continue;
            }
            let mut conditions = conditions_of(pass, &identity, CaOrigin { is_new, is_first }, settings, expiry);
            let stored = identity.status::<MeshIdentityStatus>().into_iter().flat_map(|status| &status.conditions);
            conditions.extend(stored.filter(|it| !MeshIdentityStatus::is_own(it)).cloned());
            let trust_domain = mesh_identity::trust_domain(&identity, &settings.zone).ok();
            pass.put_status(&identity.key, MeshIdentityStatus { trust_domain, conditions });
            // An invalid identity gets no CA, and so takes no turn of others.
            created += usize::from(is_new && !lacks_authority(pass, &identity));
        }
        // A mesh stays even after its last CA, because this pass may fail to commit.
        if created > created_before {
            had_their_turn.push(mesh);
        } else if waits {
            waiting.0.push(mesh);
        }
    }
    waiting.0.extend(had_their_turn);
}

/// How the CA of an identity came about.
#[derive(Clone, Copy)]
struct CaOrigin {
    /// This pass generates it.
    is_new: bool,
    /// The mesh had no CA in this zone before this pass.
    is_first: bool,
}

/// The identity without its recorded trust domain, if other zones would not trust this zone for it any more.
fn following_rename(pass: &Pass, identity: Arc<Resource>, zone: &str) -> Arc<Resource> {
    let mesh = pass.state().get(&Key::global(MESH, &identity.key.mesh));
    let is_outdated = !identity.is_local()
        && mesh.is_some_and(|mesh| trusts_zones(mesh))
        && mesh_ca::has_ca(&identity)
        && mesh_identity::rendered_trust_domain(&identity, zone)
            .is_ok_and(|domain| Ok(domain) != mesh_identity::trust_domain(&identity, zone));
    if is_outdated { Arc::new(Resource { status: None, ..(*identity).clone() }) } else { identity }
}

/// Whether the CA of an identity is to be generated, and does not exist yet.
fn lacks_authority(pass: &Pass, identity: &Resource) -> bool {
    has_own_authority(&identity.spec)
        && authority_secrets(identity).iter().all(|secret| pass.state().get(secret).is_none())
}

fn conditions_of(
    pass: &mut Pass,
    identity: &Resource,
    origin: CaOrigin,
    settings: &ControllerSettings,
    expiry: &mut ExpiryTimes,
) -> Vec<Condition> {
    let Some(provider) = identity.spec::<MeshIdentity>().and_then(|spec| spec.provider.as_ref()) else {
        return vec![
            Condition::holds("SpiffeIDProvider", "SpiffeIDProvided", "Providing only SpiffeIDs for services."),
            Condition::fails("Ready", "PartiallyReady", "Running in SpiffeID providing only mode."),
        ];
    };
    let mut conditions = Vec::new();
    match &provider.kind {
        _ if provider.has_ca() => match prepare(pass, identity, provider, settings, expiry) {
            Ok(certificate_pem) => {
                conditions.push(initialised());
                if provider.publishes_trust() {
                    conditions.push(publish(pass, identity, &certificate_pem, origin, settings));
                    conditions.extend(roll_out(pass, identity, &certificate_pem, &settings.zone));
                    watch_next_ca(pass, identity, expiry);
                }
            }
            // Other identities keep their proxies, however long Vault takes.
            Err(condition) if origin.is_new && provider.vault().is_some() => {
                conditions.extend([condition, waiting_for_trust()])
            }
            Err(condition) => conditions.push(condition),
        },
        ProviderType::Bundled => {
            let message = "spec.provider.bundled: configuration needs to be defined";
            conditions.push(Condition::fails("Provider", "ProviderInitializationError", message));
        }
        ProviderType::Spire => conditions.push(initialised()),
        kind @ (ProviderType::Extension | ProviderType::Unknown(_)) => {
            let message = format!("provider: {kind} not found");
            conditions.push(Condition::fails("Provider", "ProviderNotFoundError", message));
        }
    }
    let ready = if conditions.iter().any(|c| c.status == ConditionStatus::False) {
        Condition::fails("Ready", "Failure", "One of initialization steps failed")
    } else {
        Condition::holds("Ready", "Ready", "Successfully initialized")
    };
    conditions.push(ready);
    conditions
}

/// Advances the stages of a new CA. Returns the condition of an identity that cannot, or that waits for its first CA.
fn roll_out(pass: &mut Pass, identity: &Resource, certificate_pem: &str, zone: &str) -> Option<Condition> {
    if let Err(error) = rotation::advance(pass, identity, certificate_pem, zone) {
        return Some(Condition::holds(ROTATION_FAILED, ROTATION_FAILED, error.to_string()));
    }
    let trust = mesh_ca::trust_of(pass.state(), identity)?;
    let waits = TrustStage::from_trust(trust) == Some(TrustStage::Distributing)
        && trust.spec::<MeshTrust>()?.ca_bundles.len() == 1;
    waits.then(waiting_for_trust)
}

/// Requests a pass in a minute while a CA from Vault is being distributed, because it is discarded when it gets too old.
fn watch_next_ca(pass: &mut Pass, identity: &Resource, expiry: &mut ExpiryTimes) {
    if mesh_ca::next_authority(pass.state(), identity)
        .is_some_and(|it| Intermediate::parse(&it.certificate_pem).is_some())
    {
        let due = pass.now() + jiff::SignedDuration::from_mins(1);
        expiry.add(&identity.key.mesh, due);
        pass.wake_at(due);
    }
}

fn waiting_for_trust() -> Condition {
    Condition::holds(WAITING_FOR_TRUST, "NewCA", "it replaces other identities when all proxies trust its CA")
}

fn initialised() -> Condition {
    Condition::holds("Provider", "ProviderInitialized", "Provider successfully initialized")
}

/// Ensures that there is a usable CA; returns its certificate as PEM.
fn prepare(
    pass: &mut Pass,
    identity: &Resource,
    provider: &Provider,
    settings: &ControllerSettings,
    expiry: &mut ExpiryTimes,
) -> Result<String, Condition> {
    let initialization = |why: String| Condition::fails("Provider", "ProviderInitializationError", why);
    let validation = |why: String| Condition::fails("Provider", "ProviderValidationError", why);
    let allow_self_signed = provider.bundled().is_some_and(|it| it.insecure_allow_self_signed == Some(true));
    if provider.bundled().is_some_and(Bundled::is_autogenerated) && !allow_self_signed {
        return Err(validation("self-signed certificates are not allowed".to_owned()));
    }
    if provider.generates_key() && has_reserved_name(identity) {
        return Err(validation("the name is reserved for the Secrets of dataplane tokens".to_owned()));
    }
    let pair = match mesh_ca::load(pass.state(), identity, &settings.local_sources) {
        Err(MeshCaError::Missing) if provider.generates_key() => {
            let domain =
                mesh_identity::trust_domain(identity, &settings.zone).map_err(|e| initialization(e.to_string()))?;
            let pair = if mesh_ca::vault_in(identity, &settings.zone).is_none() || pass.is_forecast() {
                generate_authority(CertificateSubject::TrustDomain(&domain), pass.system_time())
                    .map_err(|e| initialization(e.to_string()))?
            } else if let Some(signed) = rotation::find_offer(pass, identity) {
                signed
            } else {
                rotation::delete_next(pass, identity);
                return Err(initialization(
                    "Vault has not signed its CA yet; if that fails, kumactl check says why".to_owned(),
                ));
            };
            rotation::store_authority(pass, identity, &pair, rotation::requested(pass.state(), &identity.key.mesh))
                .map_err(|e| initialization(e.to_string()))?;
            Ok(pair)
        }
        loaded => loaded.map_err(|e| initialization(e.to_string())),
    }?;
    let loaded = Authority::load(&pair).map_err(|e| validation(format!("cert: {e}")))?;
    if !provider.generates_key() {
        loaded.check_given(allow_self_signed).into_result().map_err(|e| validation(e.to_string()))?;
        let domain =
            mesh_identity::trust_domain(identity, &settings.zone).map_err(|e| initialization(e.to_string()))?;
        let trusts = pass.state().in_mesh(MESH_TRUST, &identity.key.mesh).filter_map(|it| it.spec::<MeshTrust>());
        let trusted = trusts.filter(|trust| trust.trust_domain == domain).flat_map(MeshTrust::pems);
        let (position, expires_at) =
            verify_path(&pair.certificate_pem, trusted, &domain).map_err(|e| validation(e.to_string()))?;
        let due = pass.to_monotonic(expires_at);
        expiry.add(&identity.key.mesh, due);
        if due <= pass.now() {
            return Err(validation(format!(
                "cert[{position}]: has expired at {expires_at}; replace the certificate authority"
            )));
        }
        pass.wake_at(due);
    }
    Ok(pair.certificate_pem)
}

/// Creates or extends the MeshTrust of an identity. CAs are removed only with their trust domain, or by a rotation.
fn publish(
    pass: &mut Pass,
    identity: &Resource,
    authority_pem: &str,
    origin: CaOrigin,
    settings: &ControllerSettings,
) -> Condition {
    let failed = |why: String| Condition::fails("MeshTrustCreated", "MeshTrustCreationError", why);
    let key = Key::new(MESH_TRUST, &identity.key.mesh, &identity.key.name);
    let existing = pass.state().get(&key).cloned();
    let trust_domain = match mesh_identity::trust_domain(identity, &settings.zone) {
        Ok(trust_domain) => trust_domain,
        Err(error) => return failed(error.to_string()),
    };
    // The MeshTrust outlives its identity, which can be created again with another trust domain.
    let recorded = identity.status::<MeshIdentityStatus>().and_then(|status| status.trust_domain.as_ref());
    let was_published =
        existing.as_ref().and_then(|r| r.status::<MeshTrustStatus>()).is_some_and(|s| s.origin.is_some());
    let is_recreated = was_published && recorded != Some(&trust_domain);
    let mut trust = match existing.as_ref().and_then(|r| r.spec::<MeshTrust>()) {
        Some(trust) if !is_recreated || trust.trust_domain == trust_domain => trust.clone(),
        _ => MeshTrust { trust_domain, ca_bundles: Vec::new() },
    };
    let has_moved = existing.is_some() && trust.ca_bundles.is_empty();
    let mut pems = trust.pems().map(str::to_owned).collect();
    let anchor = mesh_ca::trust_anchor(authority_pem, &trust);
    if append_to_bundle(&mut pems, &anchor) {
        // Nobody in the zone could remove the CA again, and the global control plane would not show it.
        if existing.as_ref().is_some_and(|trust| !trust.is_local()) {
            return failed(
                "the MeshTrust of this name belongs to the global control plane: rename the identity".to_owned(),
            );
        }
        trust.ca_bundles.push(CaBundle::pem(anchor));
        let mut labels = existing.map(|r| r.meta.labels.clone()).unwrap_or_default();
        TrustStage::clear(&mut labels);
        let selected = identity.spec::<MeshIdentity>().and_then(MeshIdentity::selected_zone);
        if !origin.is_first && !has_moved && selected.is_none_or(|zone| zone == settings.zone) {
            TrustStage::Distributing.start(&mut labels);
        }
        // Rotations that were requested before it existed do not concern it.
        let requested = rotation::requested(pass.state(), &key.mesh);
        if origin.is_new && trust.ca_bundles.len() == 1 && requested > 0 {
            labels.insert(ROTATION.to_owned(), requested.to_string());
        }
        match Spec::from_typed(trust) {
            Ok(spec) => pass.put(key.clone(), labels, spec, Some(Key::global(MESH, &identity.key.mesh))),
            Err(error) => return failed(error.to_string()),
        }
    }
    let kri = Some(Kri::from_resource(identity).to_string());
    pass.put_status(&key, MeshTrustStatus { origin: Some(TrustOrigin { kri }) });
    Condition::holds("MeshTrustCreated", "MeshTrustCreated", "MeshTrust has been successfully created")
}
