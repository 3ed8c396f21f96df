//! Determines from the store which certificate a proxy needs.

use std::sync::Arc;
use std::time::Duration;

use controllers::identities::mesh_ca::{self, MeshCaError, has_provider};
use controllers::identities::transitions::read_tls_terms;
use controllers::identities::zone_trust::authorities;
use identity::CertificatePair;
use identity::x509::{KeyAlgorithm, authority_key, validity};
use jiff::SignedDuration;
use model::kinds::mesh_identity::{self, IdentityRequirement, Provider, ProviderType};
use model::kinds::mesh_trust::MeshTrust;
use model::registry::{MESH_IDENTITY, MESH_TRUST};
use model::spiffe::{SpiffeId, SpiffeIdError, SpiffeTemplateError};
use model::transition::{IdentityTerms, Terms, Transition};
use model::{Kri, Resource};
use store::State;
use xds::{ContentHash, IdentitySource, MeshView, WorkloadIdentity};

use crate::credentials::{Claimant, Grants};
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// The timeout for a proxy's connection to its SPIRE agent, unless the MeshIdentity sets another timeout.
const SPIRE_TIMEOUT: Duration = Duration::from_secs(1);

const NO_IDENTITY: &str = "no MeshIdentity selects it. Create one, or give the Mesh `mode: Plaintext` to turn off mTLS";

/// The inputs of a workload certificate.
#[derive(Clone, Debug)]
pub(crate) struct CertificateRequest {
    /// A hash of the inputs. It changes whenever a new certificate is needed.
    pub(crate) need: ContentHash,
    pub(crate) kri: Kri,
    pub(crate) spiffe_id: SpiffeId,
    pub(crate) leaf_key: KeyAlgorithm,
    pub(crate) validity: SignedDuration,
    /// The CA that signs the certificate.
    pub(crate) ca: CertificatePair,
    /// Hash of `ca`.
    pub(crate) ca_hash: ContentHash,
    /// The [`key_hash`] of each trusted CA other than `ca`. The list is filled only while some proxies may not trust `ca` yet.
    /// During that time, a proxy keeps a certificate that one of the listed CAs has signed.
    pub(crate) previous_issuers: Vec<ContentHash>,
    /// Whether a proxy keeps the certificate of a deleted MeshIdentity, because some callers may not accept the new one yet.
    pub(crate) keeps_deleted_identity: bool,
}

/// The identity that a proxy needs.
#[derive(Clone, Debug)]
pub(crate) enum IdentityNeed {
    /// The proxy needs no identity, because no MeshIdentity with a provider selects it, and its mesh allows that. An older view
    /// may still assign the proxy an identity: see [`has_identity`].
    Nothing,
    /// mTLS is being turned off. The proxy keeps its identity for late peers, and cannot get a new one.
    Leaving {
        /// Whether its peers still use mTLS, so that it must not run without an identity.
        is_required: bool,
    },
    /// An identity from the proxy's SPIRE agent.
    Spire(WorkloadIdentity),
    Certificate(Box<CertificateRequest>),
    /// The proxy needs a certificate that cannot be issued now, for the given reason. The proxy must not run without a
    /// certificate.
    Unavailable(String),
}

/// Why a MeshIdentity cannot give a proxy an identity.
#[derive(Debug, thiserror::Error)]
enum IdentityError {
    #[error(transparent)]
    Template(#[from] SpiffeTemplateError),
    #[error(transparent)]
    SpiffeId(#[from] SpiffeIdError),
    #[error(transparent)]
    Ca(#[from] MeshCaError),
}

impl IdentityNeed {
    pub(crate) fn determine(state: &State, id: &ProxyId, settings: &ActorSettings, grants: &Grants) -> Self {
        let zone = &*settings.view.zone;
        let Some(dataplane) = state.get(&id.dataplane()) else { return Self::Nothing };
        let labels = &dataplane.meta.labels;
        let transition = state.record(&Transition::record(&id.mesh, false));
        let identity = mesh_identity::best_match(state.in_mesh(MESH_IDENTITY, &id.mesh), labels);
        let Some(identity) = identity.filter(|identity| has_provider(identity)) else {
            let is_required = IdentityRequirement::read(&id.mesh, |key| state.get(key)).applies_to(dataplane);
            return match transition
                .filter(|it| it.allows_mtls(labels) && IdentityRequirement::All.applies_to(dataplane))
            {
                _ if is_required => Self::Unavailable(NO_IDENTITY.to_owned()),
                Some(transition) => Self::Leaving { is_required: transition.used.encrypted.contains(labels) },
                None => Self::Nothing,
            };
        };
        if !mesh_identity::has_condition(identity, "Ready") {
            return Self::Unavailable(format!("{} is not ready", identity.key));
        }
        // Check again that the proxy may have this identity: SPIFFE ID templates and selectors may have changed since the proxy
        // was admitted.
        let claimant = Claimant::stored(id, dataplane);
        if let Err(error) = grants.check_identity(state, settings, claimant) {
            return Self::Unavailable(error.to_string());
        }
        let used = transition.map(|transition| transition.used);
        let identity =
            used.as_ref().and_then(|used| find_previous(state, identity, dataplane, used, zone)).unwrap_or(identity);
        let keeps_deleted_identity = used.as_ref().is_some_and(|used| uses_deleted(state, dataplane, used, zone));
        let Some(provider) = mesh_ca::provider(identity).filter(|provider| provider.has_ca()) else {
            return match spire(identity, dataplane, zone) {
                Ok(workload) => workload.map_or(Self::Nothing, Self::Spire),
                Err(error) => Self::Unavailable(error.to_string()),
            };
        };
        match build_request(state, identity, provider, dataplane, choose_key(state, dataplane, used), settings) {
            Ok(request) => Self::Certificate(Box::new(CertificateRequest { keeps_deleted_identity, ..request })),
            Err(error) => Self::Unavailable(error.to_string()),
        }
    }
}

/// The identity that a proxy keeps until its callers know the SPIFFE ID from the `best` one. An identity that no longer selects the
/// proxy is never kept.
fn find_previous<'a>(
    state: &'a State,
    best: &Resource,
    dataplane: &'a Resource,
    used: &Terms,
    zone: &str,
) -> Option<&'a Arc<Resource>> {
    let labels = &dataplane.meta.labels;
    let is_used = |identity: &Resource| {
        let own = IdentityTerms::read(identity, zone);
        own.is_some_and(|own| used.identities.iter().any(|it| it.issues_like(&own) && it.selects(labels)))
    };
    if is_used(best) {
        return None;
    }
    let previous =
        mesh_identity::best_match(state.in_mesh(MESH_IDENTITY, &dataplane.key.mesh).filter(|it| is_used(it)), labels)?;
    let is_granted = mesh_identity::accepted_id(previous, dataplane, labels, zone).is_some();
    (is_granted && mesh_identity::has_condition(previous, "Ready")).then_some(previous)
}

/// Whether the terms in use have an identity for the proxy that is gone, or was created again and is not ready.
fn uses_deleted(state: &State, dataplane: &Resource, used: &Terms, zone: &str) -> bool {
    let list_ready =
        || state.in_mesh(MESH_IDENTITY, &dataplane.key.mesh).filter(|it| mesh_identity::has_condition(it, "Ready"));
    let list_stored = || list_ready().filter_map(|it| IdentityTerms::read(it, zone));
    let mut own = used.identities.iter().filter(|it| it.selects(&dataplane.meta.labels));
    own.any(|own| !list_stored().any(|stored| stored.issues_like(own)))
}

/// Whether the view assigns an identity to the proxy, or requires one.
///
/// [`IdentityNeed`] alone is not enough, because it is computed from the newest state of the store, and the view can lag
/// behind. For example, a deleted Dataplane needs no identity, but may still be in the view. A configuration that is generated
/// from that view without an identity would open the proxy's inbounds to everybody.
pub(crate) fn has_identity(view: &MeshView, proxy: &str) -> bool {
    view.dataplane(proxy).is_some_and(|entry| {
        view.identity_of(entry).is_some_and(|identity| has_provider(identity))
            || view.read_identity_requirement().applies_to(&entry.resource)
    })
}

/// The identity of a proxy that uses SPIRE; `None` for other providers.
fn spire(identity: &Resource, dataplane: &Resource, zone: &str) -> Result<Option<WorkloadIdentity>, IdentityError> {
    let provider = mesh_ca::provider(identity);
    let Some(provider) = provider.filter(|provider| provider.kind == ProviderType::Spire) else { return Ok(None) };
    let spiffe_id = mesh_identity::spiffe_id(identity, &dataplane.meta.labels, zone)?;
    let timeout = provider.spire.as_ref().and_then(|spire| spire.agent.as_ref()?.timeout.as_ref());
    let connect_timeout = timeout.map_or(SPIRE_TIMEOUT, |timeout| timeout.to_std());
    let source = IdentitySource::Spire { connect_timeout };
    Ok(Some(WorkloadIdentity { mesh_identity: Kri::from_resource(identity), spiffe_id, source }))
}

fn build_request(
    state: &State,
    identity: &Resource,
    provider: &Provider,
    dataplane: &Resource,
    leaf_key: KeyAlgorithm,
    settings: &ActorSettings,
) -> Result<CertificateRequest, IdentityError> {
    let id = mesh_identity::spiffe_id(identity, &dataplane.meta.labels, &settings.view.zone)?;
    let spiffe_id = SpiffeId::parse(&id)?;
    let pair = mesh_ca::load(state, identity, &settings.local_sources)?;
    let expiry = provider.certificate_expiry();
    let validity = validity(expiry.map(|expiry| SignedDuration::from_nanos(expiry.nanos)));
    let kri = Kri::from_resource(identity);
    let ca_hash = ContentHash::from_content(pair.to_bundle().as_bytes());
    let need = [&*kri.to_string(), spiffe_id.as_str(), &validity.as_secs().to_string(), &format!("{leaf_key:?}")]
        .iter()
        .fold(ca_hash, |hash, part| hash.mix(ContentHash::from_content(part.as_bytes())));
    let mut previous_issuers = Vec::new();
    if mesh_ca::is_unacknowledged(state, identity, &pair.certificate_pem) {
        let is_for_domain =
            |trust: &Resource| trust.spec::<MeshTrust>().is_some_and(|it| it.trust_domain == spiffe_id.trust_domain());
        let trusts = state.in_mesh(MESH_TRUST, &identity.key.mesh).filter(|trust| is_for_domain(trust));
        let issuers = trusts.flat_map(|trust| authorities(trust));
        let own = key_hash(&pair);
        previous_issuers
            .extend(issuers.map(|(_, key)| ContentHash::from_content(&key)).filter(|issuer| *issuer != own));
    }
    Ok(CertificateRequest {
        need,
        kri,
        spiffe_id,
        leaf_key,
        validity,
        ca: pair,
        ca_hash,
        previous_issuers,
        keeps_deleted_identity: false,
    })
}

/// The hash of the public key of a CA.
pub(super) fn key_hash(ca: &CertificatePair) -> ContentHash {
    ContentHash::from_content(&authority_key(&ca.certificate_pem).unwrap_or_default())
}

/// The key type of a workload's certificate: P-256, unless the TLS ciphers in MeshTLS policies only work with RSA. RSA keys are
/// slow to generate, so a namespace's MeshTLS policy can force RSA keys only on the proxies in that namespace.
fn choose_key(state: &State, dataplane: &Resource, used: Option<Terms>) -> KeyAlgorithm {
    let tls = used.map_or_else(|| read_tls_terms(state, &dataplane.key.mesh, |_| true), |used| used.tls);
    if tls.needs_rsa(&dataplane.meta.labels) { KeyAlgorithm::Rsa } else { KeyAlgorithm::P256 }
}

#[cfg(test)]
mod tests {
    use model::labels::{EFFECT, NAMESPACE, POLICY_ROLE};
    use model::registry::{DATAPLANE, MESH, MESH_TLS};
    use model::{Key, Kind, Labels, Timestamp};
    use serde_json::{Value, json};
    use store::Txn;

    use super::*;

    fn put(state: &mut State, kind: Kind, name: &str, spec: Value, status: Option<Value>) {
        let key = Key::new(kind, "default", name);
        let mut txn = Txn::new().put(key.clone(), Labels::new(), kind.codec.admit(spec).unwrap());
        if let Some(status) = status {
            txn = txn.put_status(key, (kind.codec.decode_status)(status).unwrap());
        }
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
    }

    fn put_mesh(state: &mut State, spec: Value) {
        let txn = Txn::new().put(Key::global(MESH, "default"), Labels::new(), MESH.codec.admit(spec).unwrap());
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
    }

    /// A state with one Dataplane, whose MeshIdentity is not ready.
    fn state() -> State {
        let mut state = State::new();
        put_mesh(&mut state, json!({}));
        put(&mut state, DATAPLANE, "web", json!({"networking": {"address": "10.0.0.1"}}), None);
        let bundled = json!({"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}});
        let spec = json!({"selector": {"dataplane": {"matchLabels": {}}},
            "provider": {"type": "Bundled", "bundled": bundled}});
        let failed = json!({"conditions": [{"type": "Ready", "status": "False", "reason": "Failure", "message": ""}]});
        put(&mut state, MESH_IDENTITY, "all", spec, Some(failed));
        state
    }

    fn need(state: &State) -> IdentityNeed {
        let id = ProxyId { mesh: "default".into(), name: "web".into() };
        IdentityNeed::determine(state, &id, &ActorSettings::default(), &Grants::everything())
    }

    #[test]
    fn proxies_wait_for_an_identity_that_is_not_ready() {
        assert!(matches!(need(&state()), IdentityNeed::Unavailable(_)));
    }

    #[test]
    fn a_deleted_identity_means_plain_text_only_if_the_mesh_allows_it() {
        for (mode, expected) in [(Some("Encrypted"), true), (Some("Plaintext"), false), (None, true)] {
            let mut state = state();
            let mut txn = Txn::new().delete(Key::new(MESH_IDENTITY, "default", "all"));
            match mode {
                Some(mode) => put_mesh(&mut state, json!({"mode": mode})),
                None => txn = txn.delete(Key::global(MESH, "default")),
            }
            state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
            let view = MeshView::build("default", state.iter(), &ActorSettings::default().view);
            assert_eq!(matches!(need(&state), IdentityNeed::Unavailable(_)), expected, "{mode:?}");
            assert_eq!(has_identity(&view, "web"), expected, "{mode:?}");
        }
    }

    #[test]
    fn an_identity_that_was_ready_never_means_plain_text() {
        let mut state = state();
        let bundle = json!([{"type": "Pem", "pem": {"value": "x"}}]);
        let trust = json!({"trustDomain": "default.default.mesh.local", "caBundles": bundle});
        let origin = json!({"origin": {"kri": "kri_mid_default___all_"}});
        put(&mut state, MESH_TRUST, "all", trust, Some(origin));
        assert!(matches!(need(&state), IdentityNeed::Unavailable(_)));
    }

    #[test]
    fn workloads_get_rsa_keys_only_if_their_ciphers_need_them() {
        let ecdsa = "ECDHE-ECDSA-AES128-GCM-SHA256";
        let rsa = "ECDHE-RSA-AES128-GCM-SHA256";
        for (lists, expected) in [
            (vec![vec![ecdsa]], KeyAlgorithm::P256),
            (vec![vec![rsa, ecdsa]], KeyAlgorithm::P256),
            (vec![vec![rsa, ecdsa], vec![rsa]], KeyAlgorithm::Rsa),
            (vec![vec![rsa, ecdsa], vec![rsa, "ECDHE-ECDSA-CHACHA20-POLY1305"]], KeyAlgorithm::Rsa),
        ] {
            let mut state = state();
            for (name, list) in ["a", "b"].into_iter().zip(&lists) {
                put(&mut state, MESH_TLS, name, json!({"rules": [{"default": {"tlsCiphers": list}}]}), None);
            }
            assert_eq!(choose_key(&state, state.list_kind(DATAPLANE).next().unwrap(), None), expected, "{lists:?}");
        }
    }

    #[test]
    fn a_namespace_does_not_choose_the_keys_of_others() {
        let mut state = state();
        let mut web = Resource::clone(state.list_kind(DATAPLANE).next().unwrap());
        web.meta.labels.insert(NAMESPACE.to_owned(), "bank".to_owned());
        let spec = json!({"rules": [{"default": {"tlsCiphers": ["ECDHE-RSA-AES128-GCM-SHA256"]}}]});
        let spec = MESH_TLS.codec.admit(spec).unwrap();
        for (labels, expected) in [
            ([(POLICY_ROLE, "system"), (NAMESPACE, "kuma-system")], KeyAlgorithm::Rsa),
            ([(POLICY_ROLE, "system"), (EFFECT, "shadow")], KeyAlgorithm::P256),
            ([(POLICY_ROLE, "workload-owner"), (NAMESPACE, "bank")], KeyAlgorithm::Rsa),
            ([(POLICY_ROLE, "workload-owner"), (NAMESPACE, "other")], KeyAlgorithm::P256),
        ] {
            let stored = labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into();
            let txn = Txn::new().put(Key::new(MESH_TLS, "default", "tls"), stored, spec.clone());
            state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
            assert_eq!(choose_key(&state, &web, None), expected, "{labels:?}");
        }
    }

    #[test]
    fn a_further_identity_never_means_plain_text() {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True", "reason": "Ready", "message": ""}]});
        let without_provider = json!({"selector": {"dataplane": {}}, "spiffeID": {"path": "/web"}});
        let mut spire = without_provider.clone();
        spire["provider"] = json!({"type": "Spire", "spire": {}});
        let mut state = state();
        put(&mut state, MESH_IDENTITY, "old", spire, Some(ready));
        assert!(matches!(need(&state), IdentityNeed::Unavailable(_)));
        put(&mut state, MESH_IDENTITY, "all", without_provider, None);
        assert!(matches!(need(&state), IdentityNeed::Spire(_)));
        // A proxy with a SPIRE identity keeps receiving policies while another MeshIdentity is not ready.
        let mut proxy = crate::identities::CertificateState::default();
        for need in [need(&state), IdentityNeed::Unavailable(String::new())] {
            proxy.step(need, Timestamp::UNIX_EPOCH);
            assert!(proxy.may_generate() && proxy.workload().is_some());
        }
    }

    #[test]
    fn a_view_and_its_state_agree_on_plain_text() {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True", "reason": "Ready", "message": ""}]});
        let spire = json!({"selector": {"dataplane": {}}, "provider": {"type": "Spire", "spire": {}}});
        let trust = json!({"trustDomain": "a", "caBundles": [{"type": "Pem", "pem": {"value": "x"}}]});
        let without_provider = json!({"selector": {"dataplane": {}}, "spiffeID": {"path": "/web"}});
        for (kind, name, spec, status, expected) in [
            (MESH_IDENTITY, "all", spire.clone(), None, true),
            (MESH_IDENTITY, "all", without_provider, Some(ready.clone()), false),
            (MESH_IDENTITY, "all", spire.clone(), Some(ready), true),
            (MESH_IDENTITY, "other", spire, None, true),
            (MESH_TRUST, "all", trust, None, true),
        ] {
            let mut state = state();
            put(&mut state, kind, name, spec, status);
            let settings = ActorSettings::default();
            let resources =
                [MESH, DATAPLANE, MESH_IDENTITY, MESH_TRUST].into_iter().flat_map(|kind| state.list_kind(kind));
            let view = MeshView::build("default", resources, &settings.view);
            let has_need = !matches!(need(&state), IdentityNeed::Nothing);
            assert_eq!(has_identity(&view, "web"), has_need, "{kind} {name}");
            assert_eq!(has_need, expected, "{kind} {name}");
        }
    }
}
