//! The expiry of the credentials in a mesh, and its trust domains.

use std::collections::BTreeMap;

use api_types::{CredentialGroup, IdentityFault, IdentityReport, TrustDomainSummary, UnappliedList, Verdict};
use controllers::identities::coverage::has_identity;
use identity::x509::CaStage;
use model::kinds::mesh_identity::SelectedProxies;
use model::kinds::mesh_trust::MeshTrust;
use model::kinds::mesh_trust::rollout::TrustStage;
use model::labels::ZONE;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH_IDENTITY, MESH_TRUST};
use model::{Expiry, FaultReason, Key, Resource};
use store::State;

use super::verdicts::judge_identity;
use crate::faults::credentials;

const REASONS: [FaultReason; 10] = [
    FaultReason::CaAboutToExpire,
    FaultReason::NoIdentity,
    FaultReason::IdentityNotReady,
    FaultReason::MissingTrust,
    FaultReason::NoCertificate,
    FaultReason::CertificateNotRenewed,
    FaultReason::LockedOut,
    FaultReason::CaRenewalFailed,
    FaultReason::WaitingForTrust,
    FaultReason::WaitingForProxies,
];

/// The credentials and trust domains of a mesh. `list` is from [`crate::FaultCollector::collect_faults`].
pub fn report_identity(state: &State, mesh: &str, is_global: bool, list: UnappliedList) -> IdentityReport {
    let now = clock::now();
    let dataplanes = || state.in_mesh(DATAPLANE, mesh);
    // A zone that is cut off renews certificates without reporting it.
    let is_cut_off = |zone: &str| list.unknown.iter().any(|peer| peer.is_cut_off(zone));
    let reported = dataplanes().filter(|dataplane| !dataplane.label(ZONE).is_some_and(is_cut_off));
    let certificate = |dataplane: &Resource| {
        credentials::read_workload_certificate(state.get(&Key { kind: DATAPLANE_INSIGHT, ..dataplane.key.clone() })?)
    };
    let certificates = reported.filter_map(|dataplane| Some((dataplane, certificate(dataplane)?)));
    let trusted = state.in_mesh(MESH_TRUST, mesh).filter_map(|trust| Some((trust, trusted_ca(trust)?)));
    let stored = certificates.chain(trusted).map(|(resource, expiry)| CredentialGroup {
        zone: resource.label(ZONE).filter(|_| is_global).unwrap_or_default().to_owned(),
        ..credentials::describe(&expiry, now)
    });
    let mut credentials: Vec<_> = stored.collect();
    for replica in list.replicas {
        let zone = replica.zone;
        let relevant =
            replica.credentials.into_iter().filter(|group| ["", mesh].contains(&group.resource.mesh.as_str()));
        credentials.extend(relevant.map(|group| CredentialGroup { zone: zone.clone(), ..group }));
    }
    let faults = REASONS.into_iter().filter_map(|reason| {
        let mut all = list.items.iter().chain(&list.warnings).filter(|item| item.reason == reason && item.mesh == mesh);
        Some(IdentityFault { first: all.next()?.clone(), total: all.count() + 1, warning: reason.is_warning() })
    });
    let server_ca = crate::control_plane_ca::read(state).ok().flatten();
    let report = IdentityReport {
        verdict: Verdict::default(),
        proxies: dataplanes().count(),
        without_identity: dataplanes().filter(|dataplane| !has_identity(state, dataplane)).count(),
        former_selectors: SelectedProxies::read(mesh, |key| state.get(key))
            .list_former(state.in_mesh(MESH_IDENTITY, mesh).filter(|it| !is_global || !it.is_local())),
        credentials: credentials::merge(credentials.into_iter()),
        trust_domains: summarize_trust_domains(state, mesh, is_global),
        rotating_control_plane_ca: server_ca.is_some_and(|ca| ca.step.stage != CaStage::Done),
        faults: faults.collect(),
        unknown: list.unknown,
    };
    IdentityReport { verdict: judge_identity(&report), ..report }
}

/// The CA of a MeshTrust that is valid for the longest time.
fn trusted_ca(trust: &Resource) -> Option<Expiry> {
    let remedy = "replace the CA where it was created; if you wrote the MeshTrust, add the new CA to it";
    let pems = String::from_iter(trust.spec::<MeshTrust>()?.pems());
    credentials::read_bundle(&trust.key, "trusted CA", &pems, remedy)
}

fn summarize_trust_domains(state: &State, mesh: &str, is_global: bool) -> Vec<TrustDomainSummary> {
    let mut domains = BTreeMap::new();
    for trust in state.in_mesh(MESH_TRUST, mesh) {
        let Some(name) = trust.spec::<MeshTrust>().map(|spec| spec.trust_domain.as_str()) else { continue };
        let domain =
            domains.entry(name).or_insert_with(|| TrustDomainSummary { name: name.to_owned(), ..Default::default() });
        let zone = trust.label(ZONE).filter(|_| is_global && trust.is_local());
        domain.trusts.push(trust.key.name.to_string());
        domain.everywhere |= zone.is_none();
        domain.zones.extend(zone.map(str::to_owned));
        domain.stage = domain.stage.into_iter().chain(TrustStage::from_trust(trust)).min();
    }
    domains.into_values().collect()
}
