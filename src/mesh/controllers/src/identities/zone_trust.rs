//! Trust between zones: the global control plane keeps a copy of each MeshTrust that a zone publishes for its own trust domain.
//! All zones receive these copies.

use std::collections::{BTreeMap, BTreeSet};

use identity::x509::{authority_key, constrained_anchor};
use model::kinds::mesh_identity::{self, MeshIdentity};
use model::kinds::mesh_service::MeshService;
use model::kinds::mesh_trust::rollout::{
    TRUST_ZONES, TRUSTED_ZONE, TrustStage, is_managed_copy, is_published, trusts_zones,
};
use model::kinds::mesh_trust::{CaBundle, MeshTrust};
use model::names::DISPLAY_NAME_LEN_MAX;
use model::registry::{MESH, MESH_IDENTITY, MESH_SERVICE, MESH_TRUST, MESH_ZONE_ADDRESS, ZONE};
use model::{Fault, FaultReason, Key, Labels, Resource, Spec, labels, spiffe};
use store::State;

use super::rotation::published;
use crate::pass::Pass;

/// Why other zones do not get a MeshTrust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum NotShared {
    #[error("give the Mesh the label `{TRUST_ZONES}: enabled` on the global control plane")]
    Undeclared,
    #[error(
        "the domain is not that zone's own. Use a MeshIdentity of the global control plane with the default trustDomain, or with \
         {{{{ .Zone }}}} in it, or one that selects kuma.io/zone"
    )]
    ForeignDomain,
    #[error("its certificate is not a well-formed CA: replace it")]
    InvalidCa,
    #[error("the name of its MeshIdentity is too long: rename it")]
    LongName,
}

/// The trust domains that belong to each zone of a mesh. Only resources of the global control plane decide that.
struct ZoneDomains<'a>(BTreeMap<&'a str, BTreeSet<String>>);

impl<'a> ZoneDomains<'a> {
    fn from_state(state: &'a State, mesh: &'a str) -> Self {
        let zones = || state.list_kind(ZONE).map(|zone| &*zone.key.name);
        let default = |mesh: &str, zone| spiffe::trust_domain(None, mesh, &Labels::new(), zone).ok();
        let mut own: BTreeMap<_, BTreeSet<_>> = zones().map(|zone| (zone, BTreeSet::new())).collect();
        let mut claims: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
        for (zone, domains) in &mut own {
            let mut rendered = Vec::from_iter(default(mesh, zone));
            for identity in state.in_mesh(MESH_IDENTITY, mesh).filter(|identity| !identity.is_local()) {
                let render = |zone: &str| mesh_identity::rendered_trust_domain(identity, zone).ok();
                match identity.spec::<MeshIdentity>().and_then(MeshIdentity::selected_zone) {
                    Some(selected) => domains.extend(render(zone).filter(|_| selected == *zone)),
                    // Without the name of the zone, the next zone that joins would have the same domain.
                    None => rendered.extend(render(zone).filter(|domain| Some(domain) != render("").as_ref())),
                }
            }
            for domain in rendered {
                claims.entry(domain).or_default().insert(zone);
            }
        }
        // Names can have dots, and meshes can trust each other: mesh `a` in zone `b.c` has the domain of mesh `a.b` in zone `c`.
        let is_of_other_mesh = |domain: &str| {
            let both = domain.strip_suffix(".mesh.local").unwrap_or_default();
            let exists = |kind, name| state.get(&Key::global(kind, name)).is_some();
            let mut dots = both.match_indices('.').map(|(dot, _)| dot).filter(|dot| *dot > mesh.len());
            dots.any(|dot| exists(MESH, &both[..dot]) && exists(ZONE, &both[dot + 1..]))
        };
        let selected: BTreeSet<_> = own.values().flatten().cloned().collect();
        for (domain, zones) in claims {
            let is_unique = zones.len() == 1 && !selected.contains(&domain) && !is_of_other_mesh(&domain);
            if let Some(zone) = zones.first().filter(|_| is_unique) {
                own.entry(zone).or_default().insert(domain);
            }
        }
        Self(own)
    }

    /// The copy of a zone's MeshTrust.
    fn copy(&self, mesh: &Resource, source: &Resource) -> Result<(Key, MeshTrust), NotShared> {
        let spec = source.spec::<MeshTrust>().ok_or(NotShared::InvalidCa)?;
        if !self.0.get(zone_of(source)).is_some_and(|own| own.contains(&spec.trust_domain)) {
            return Err(NotShared::ForeignDomain);
        }
        if !trusts_zones(mesh) {
            return Err(NotShared::Undeclared);
        }
        let name = format!("{}-trusted", source.key.name);
        if name.len() > DISPLAY_NAME_LEN_MAX {
            return Err(NotShared::LongName);
        }
        let anchors = spec.pems().filter_map(|pem| constrained_anchor(pem, &spec.trust_domain));
        let copy =
            MeshTrust { ca_bundles: anchors.map(CaBundle::pem).collect(), trust_domain: spec.trust_domain.clone() };
        if copy.ca_bundles.is_empty() {
            return Err(NotShared::InvalidCa);
        }
        Ok((Key::new(MESH_TRUST, &source.key.mesh, &name), copy))
    }
}

fn zone_of(resource: &Resource) -> &str {
    resource.label(labels::ZONE).unwrap_or_default()
}

/// Updates the copies in the meshes of the work set.
pub(crate) fn reconcile(pass: &mut Pass) {
    let state = pass.state().clone();
    for name in pass.work_set().identities.clone() {
        let Some(mesh) = state.get(&Key::global(MESH, &name)) else { continue };
        let domains = ZoneDomains::from_state(&state, &name);
        let mut wanted = BTreeSet::new();
        for source in published(&state, &name) {
            if let Ok((key, copy)) = domains.copy(mesh, source) {
                put_copy(pass, source, &key, copy);
                wanted.insert(key);
            }
        }
        let copies = state.in_mesh(MESH_TRUST, &name).filter(|trust| is_managed_copy(trust));
        copies.filter(|copy| !wanted.contains(&copy.key)).for_each(|copy| pass.delete(&copy.key));
    }
}

/// Writes a copy if it has changed, which also takes back its acknowledgement.
fn put_copy(pass: &mut Pass, source: &Resource, key: &Key, copy: MeshTrust) {
    // New certificates concern only the proxies of the zone itself.
    let stage = TrustStage::from_trust(source).filter(|stage| *stage != TrustStage::Issuing);
    let stored = pass.state().get(key);
    if stored.is_some_and(|it| is_managed_copy(it) && it.spec() == Some(&copy) && TrustStage::from_trust(it) == stage) {
        return;
    }
    let labels = [
        (labels::DISPLAY_NAME, &*key.name),
        (labels::MESH, &*key.mesh),
        (labels::ORIGIN, labels::ORIGIN_GLOBAL),
        (TRUSTED_ZONE, zone_of(source)),
    ];
    let mut labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    if let Some(stage) = stage {
        stage.start(&mut labels);
    }
    match Spec::from_typed(copy) {
        Ok(spec) => pass.put(key.clone(), labels, spec, Some(Key::global(MESH, &key.mesh))),
        Err(error) => pass.report_error(format!("{key}: {error}")),
    }
}

/// The CAs of a MeshTrust in their order, each as its trust domain and public key.
pub fn authorities(trust: &Resource) -> Vec<(&str, Vec<u8>)> {
    let Some(spec) = trust.spec::<MeshTrust>() else { return Vec::new() };
    spec.pems().filter_map(authority_key).map(|key| (spec.trust_domain.as_str(), key)).collect()
}

/// The MeshTrusts of all meshes into which users have copied one of these [`authorities`]. They would not get a new CA.
pub fn find_manual_copies<'a>(state: &'a State, cas: &[(&str, Vec<u8>)]) -> impl Iterator<Item = &'a Resource> {
    let manual = state.list_kind(MESH_TRUST).filter(|trust| !is_published(trust) && !is_managed_copy(trust));
    manual.map(|trust| &**trust).filter(|trust| authorities(trust).iter().any(|ca| cas.contains(ca)))
}

/// On a global control plane: the CAs of zones that another zone does not trust, in meshes that have a zone ingress.
pub fn missing(state: &State) -> Vec<Fault> {
    let has_ingress = |mesh: &Resource| state.in_mesh(MESH_ZONE_ADDRESS, &mesh.key.name).next().is_some();
    state.list_kind(MESH).filter(|mesh| has_ingress(mesh)).flat_map(|mesh| missing_in(state, mesh)).collect()
}

fn missing_in(state: &State, mesh: &Resource) -> Vec<Fault> {
    let name = &*mesh.key.name;
    // For each CA, the zones that trust it. `None` stands for all.
    let mut trusting: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for trust in state.in_mesh(MESH_TRUST, name) {
        for ca in authorities(trust) {
            trusting.entry(ca).or_default().insert(trust.is_local().then(|| zone_of(trust)));
        }
    }
    let zones: BTreeSet<_> = published(state, name).map(|trust| zone_of(trust)).collect();
    let domains = ZoneDomains::from_state(state, name);
    let check = |source: &Resource| {
        let (domain, key) = authorities(source).pop()?;
        let (_, trusting) = trusting.iter().find(|(ca, _)| ca.0 == domain && ca.1 == key)?;
        let other = zones.iter().find(|zone| !trusting.contains(&None) && !trusting.contains(&Some(**zone)))?;
        let zone = zone_of(source);
        let why = match domains.copy(mesh, source) {
            Err(NotShared::ForeignDomain) if !has_services_in(state, name, zone, domain) => return None,
            Err(why) => why,
            // The controller is about to write it.
            Ok((_, copy)) if copy.pems().last().and_then(authority_key).as_ref() == Some(&key) => return None,
            Ok(_) => NotShared::InvalidCa,
        };
        let message = format!("zone {other} does not trust the CA of zone {zone} for {domain}: {why}");
        Some(Fault::new(&source.key, FaultReason::MissingTrust, message))
    };
    published(state, name).filter_map(|source| check(source)).collect()
}

/// Whether a zone uses a trust domain. It also has CAs for identities that were deleted, or that select other zones.
fn has_services_in(state: &State, mesh: &str, zone: &str, domain: &str) -> bool {
    let prefix = format!("spiffe://{domain}/");
    let services = state.in_mesh(MESH_SERVICE, mesh).filter(|service| zone_of(service) == zone);
    let mut ids = services.filter_map(|service| service.spec::<MeshService>()).flat_map(|spec| &spec.identities);
    ids.any(|id| id.value.starts_with(&prefix))
}
