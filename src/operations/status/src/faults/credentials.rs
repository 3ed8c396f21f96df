//! The certificates and tokens in use, grouped so that their number does not grow with that of the proxies.

use std::collections::BTreeMap;

use api_types::{CredentialGroup, CredentialState};
use identity::x509::validity_period;
use model::kinds::data_source::DataSourceType;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_gateway::MeshGateway;
use model::kinds::mesh_request_authentication::MeshRequestAuthentication;
use model::kinds::references::{Material, SourceField, source_fields};
use model::kinds::secret::Secret;
use model::registry::{
    DATAPLANE, MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_IDENTITY, MESH_REQUEST_AUTHENTICATION, SECRET,
};
use model::{Expiry, Key, Resource, Timestamp};
use store::State;

/// So many credentials of one type are listed, the most urgent first.
const LISTED_MAX: usize = 50;

/// The certificate in the insight of a connected proxy. It gets no warning before it expires, because a late renewal is a fault.
pub fn read_workload_certificate(stored: &Resource) -> Option<Expiry> {
    let insight: &DataplaneInsight = stored.spec()?;
    insight.last_subscription().filter(|stream| stream.is_online())?;
    let mtls = insight.mtls.as_ref()?;
    let expires = mtls.certificate_expiration_time?.0;
    Some(Expiry {
        key: Key { kind: DATAPLANE, ..stored.key.clone() },
        credential: "workload certificate",
        not_before: mtls.last_certificate_regeneration.and_then(|issued| issued.0.checked_sub(identity::BACKDATE).ok()),
        issued: expires,
        expires,
        remedy: "the control plane renews it while the proxy is connected, and when its own clock is corrected",
    })
}

/// The certificates that gateways, external services and policies name, in Secrets or inline.
pub fn list_named_expiries(state: &State) -> Vec<Expiry> {
    const STORE: &str = "store a new one in this Secret";
    const RENEW: &str = "store a new one in this Secret; with ACME or cert-manager, find out why it was not renewed";
    const REPLACE: &str = "put a new one into this resource, or into the Secret that it names";
    let read_secret = |key: &Key| state.spec::<Secret>(key)?.material(Material::Certificates);
    let mut found = Vec::new();
    for gateway in state.list_kind(MESH_GATEWAY) {
        let Some(spec) = MeshGateway::with_route_certificates(gateway) else { continue };
        for key in spec.conf.list_certificates().map(|secret| Key::new(SECRET, &gateway.key.mesh, secret.name())) {
            found.extend(read_secret(&key).and_then(|pem| read_chain(&key, "gateway certificate", pem, RENEW)));
        }
        for key in spec.conf.list_client_cas().map(|secret| Key::new(SECRET, &gateway.key.mesh, secret.name())) {
            found.extend(read_secret(&key).and_then(|pem| read_bundle(&key, "client CA of a gateway", pem, STORE)));
        }
    }
    for Resource { key, spec, .. } in
        [MESH_EXTERNAL_SERVICE, MESH_IDENTITY].into_iter().flat_map(|it| state.list_kind(it)).map(|it| &**it)
    {
        found.extend(source_fields(spec).into_iter().filter_map(|SourceField { path, source, .. }| {
            let stored = || read_secret(&Key::new(SECRET, &key.mesh, source.secret_name()?));
            let inline = source.insecure_inline.as_ref().filter(|_| source.kind == DataSourceType::InsecureInline);
            let pem = || inline.map(|it| it.value.as_str()).or_else(stored);
            match path.rsplit('.').next()? {
                "caCert" => read_bundle(key, "CA of an outside server", pem()?, REPLACE),
                "clientCert" => read_chain(key, "client certificate", pem()?, REPLACE),
                _ => None,
            }
        }));
    }
    for policy in state.list_kind(MESH_REQUEST_AUTHENTICATION) {
        let issuers = policy.spec().into_iter().flat_map(MeshRequestAuthentication::issuers);
        let bundles = issuers.filter_map(|issuer| issuer.ca_cert.as_deref());
        found.extend(bundles.filter_map(|pem| read_bundle(&policy.key, "CA of a token issuer", pem, REPLACE)));
    }
    found
}

/// The lifetime of the first certificate in a text.
pub fn read_chain(key: &Key, credential: &'static str, pem: &str, remedy: &'static str) -> Option<Expiry> {
    let (issued, expires) = validity_period(pem)?;
    Some(Expiry { key: key.clone(), credential, not_before: Some(issued), issued, expires, remedy })
}

/// The lifetime of the CA that is valid for the longest time. A bundle also has the predecessors and successors of the one in use.
pub fn read_bundle(key: &Key, credential: &'static str, pem: &str, remedy: &'static str) -> Option<Expiry> {
    let all = Vec::from_iter(pem_blocks::split(pem).filter_map(|it| read_chain(key, credential, it.text, remedy)));
    let not_before = all.iter().filter_map(|it| it.not_before).min();
    all.into_iter().max_by_key(|it| it.expires).map(|last| Expiry { not_before, ..last })
}

/// Whether a workload certificate is invalid at this time, and not just about to be replaced in its insight.
pub fn is_invalid_at(certificate: &Expiry, time: Timestamp) -> bool {
    /// The insight with a renewed certificate may take this many seconds to arrive.
    const INSIGHT_DELAY_S: i64 = 120;
    certificate.not_before > Some(time) || time.duration_since(certificate.expires).as_secs() > INSIGHT_DELAY_S
}

/// A group with one credential.
pub(crate) fn describe(expiry: &Expiry, now: Timestamp) -> CredentialGroup {
    CredentialGroup {
        credential: expiry.credential.to_owned(),
        zone: String::new(),
        state: match expiry.report(now) {
            None => CredentialState::Valid,
            Some(_) if expiry.not_before > Some(now) => CredentialState::NotYetValid,
            Some(_) if expiry.expires > now => CredentialState::Expiring,
            Some(_) => CredentialState::Expired,
        },
        proxies: usize::from(expiry.key.kind == DATAPLANE),
        expires: Timestamp::from_second(expiry.expires.as_second()).unwrap_or(expiry.expires),
        resource: (&expiry.key).into(),
        remedy: expiry.remedy.to_owned(),
    }
}

/// Merges the credentials of proxies, and what several replicas say about the same one. The most urgent one comes first.
pub(crate) fn merge(groups: impl Iterator<Item = CredentialGroup>) -> Vec<CredentialGroup> {
    let mut groups: Vec<_> = groups.collect();
    groups.sort_by(|a, b| (key(a), a.expires).cmp(&(key(b), b.expires)));
    groups.dedup_by(|later, first| {
        let same = key(later) == key(first);
        if same {
            first.proxies = first.proxies.saturating_add(later.proxies);
        }
        same
    });
    groups.sort_by_key(|group| (group.state, group.expires));
    let mut counts = BTreeMap::new();
    groups.retain(|it| {
        *counts.entry((it.credential.clone(), it.resource.mesh.clone())).and_modify(|n| *n += 1).or_insert(1)
            <= LISTED_MAX
    });
    groups
}

fn key(group: &CredentialGroup) -> (&str, &str, &str, CredentialState, Option<&str>) {
    let name = (group.resource.kind != DATAPLANE.name).then_some(&*group.resource.name);
    (&group.credential, &group.zone, &group.resource.mesh, group.state, name)
}
