//! The identities of workloads, and the CAs that they trust.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use model::kinds::dataplane::{ListenerState, ListenerType, select_endpoints};
use model::kinds::mesh_identity::{MeshIdentity, accepted_id, best_match, selects};
use model::kinds::mesh_trust::{CaBundle, MeshTrust};
use model::{Labels, Resource};
use pem_blocks::{Block, CERTIFICATE};

use super::MeshView;

/// A zone egress for external services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneEgress {
    pub address: String,
    pub port: u16,
    /// The SPIFFE IDs that it may present. They are several only during a transition.
    pub spiffe_ids: BTreeSet<String>,
}

/// MeshIdentities by name.
pub(super) type Identities = OrdMap<Arc<str>, Arc<Resource>>;

/// The MeshIdentity that applies to a dataplane with these labels.
pub(super) fn identity_of<'a>(identities: &'a Identities, labels: &Labels) -> Option<&'a Arc<Resource>> {
    best_match(identities.values(), labels)
}

/// Whether a MeshIdentity gives certificates, and not only SPIFFE IDs.
pub(super) fn has_provider(identity: &Arc<Resource>) -> bool {
    identity.spec::<MeshIdentity>().is_some_and(|spec| spec.provider.is_some())
}

/// A MeshTrust whose bundles were read. Envoy gets all CAs in one secret, and would reject all of them for one that it cannot
/// read. Those are left out.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) resource: Arc<Resource>,
    /// The valid bundles (PEM).
    cas: Vec<String>,
    /// Why a bundle is left out.
    pub(super) problem: Option<String>,
}

impl Trust {
    pub(super) fn read(resource: &Arc<Resource>) -> Self {
        let bundles = resource.spec::<MeshTrust>().into_iter().flat_map(|spec| &spec.ca_bundles);
        let read: Vec<_> = bundles.map(certificates).collect();
        let problem = read.iter().position(Option::is_none).map(|index| {
            format!("spec.caBundles[{index}] is not trusted: expected only X.509 certificates and revocation lists")
        });
        Self { resource: Arc::clone(resource), cas: read.into_iter().flatten().collect(), problem }
    }
}

/// The CAs (PEM) of each trust domain, ordered by the names of their MeshTrusts.
pub(super) fn trusted_cas(trusts: &OrdMap<Arc<str>, Arc<Trust>>) -> BTreeMap<String, Vec<String>> {
    let mut cas: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for trust in trusts.values().filter(|trust| !trust.cas.is_empty()) {
        if let Some(spec) = trust.resource.spec::<MeshTrust>() {
            cas.entry(spec.trust_domain.clone()).or_default().extend_from_slice(&trust.cas);
        }
    }
    cas
}

/// The certificates and revocation lists of a bundle, encoded again; `None` without a certificate, or if it has anything that
/// is neither.
pub(super) fn certificates(bundle: &CaBundle) -> Option<String> {
    // A stored bundle may end with the start of a block, and its other CAs must stay trusted.
    let blocks =
        Vec::from_iter(pem_blocks::split(&bundle.pem.as_ref()?.value).filter(|it| it.text.contains("-----END")));
    let encoded = |block: &Block<'_>| {
        let der = block.decode().ok()?;
        let rest = match block.label {
            CERTIFICATE | "X509 CERTIFICATE" => x509_parser::parse_x509_certificate(&der).ok()?.0,
            // OpenSSL's settings for the certificate follow it.
            "TRUSTED CERTIFICATE" => x509_parser::parse_x509_certificate(&der).ok().map(|_| &[][..])?,
            "X509 CRL" => x509_parser::parse_x509_crl(&der).ok()?.0,
            _ => return None,
        };
        rest.is_empty().then(|| pem_blocks::encode(block.label, &der))
    };
    blocks.iter().any(|block| block.label.ends_with(CERTIFICATE)).then(|| blocks.iter().map(encoded).collect())?
}

/// The zone egresses that get calls, ordered by dataplane name.
pub(super) fn zone_egresses(view: &MeshView) -> Vec<ZoneEgress> {
    let mut egresses = Vec::new();
    for entry in view.zone_proxies() {
        let Some(networking) = &entry.spec.networking else { continue };
        let others = view.identities().filter(|_| view.transition.is_in_progress());
        let identities = view.identity_of(entry).into_iter().chain(others).chain(&view.transition.former_identities);
        let selecting = identities.filter(|identity| selects(identity, &entry.labels));
        let spiffe_ids = BTreeSet::from_iter(
            selecting.filter_map(|it| accepted_id(it, &entry.resource, &entry.labels, &view.settings.zone)),
        );
        for listener in &networking.listeners {
            if listener.kind == ListenerType::ZoneEgress && listener.state == ListenerState::Ready {
                let egress = ZoneEgress {
                    address: networking.listener_address(listener).to_owned(),
                    port: u16::try_from(listener.port).unwrap_or(0),
                    spiffe_ids: spiffe_ids.clone(),
                };
                egresses.push((egress, entry.presence()));
            }
        }
    }
    select_endpoints(egresses, |(_, presence)| *presence).into_iter().map(|(egress, _)| egress).collect()
}
