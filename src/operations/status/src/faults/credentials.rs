//! The certificates and tokens in use, grouped so that their number does not grow with that of the proxies.

use api_types::{CredentialGroup, CredentialState};
use identity::x509::validity_period;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_gateway::MeshGateway;
use model::kinds::references::Material;
use model::kinds::secret::Secret;
use model::registry::{DATAPLANE, MESH_GATEWAY, SECRET};
use model::{Expiry, Key, Resource, Timestamp};
use store::State;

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

/// The certificates of all gateways.
pub fn list_gateway_expiries(state: &State) -> Vec<Expiry> {
    let mut found = Vec::new();
    for gateway in state.list_kind(MESH_GATEWAY) {
        let Some(spec) = MeshGateway::with_route_certificates(gateway) else { continue };
        found.extend(spec.conf.list_certificates().filter_map(|secret| {
            let key = Key::new(SECRET, &gateway.key.mesh, secret.name());
            let (issued, expires) = validity_period(state.spec::<Secret>(&key)?.material(Material::Certificates)?)?;
            let remedy = "store a new one in this Secret; with ACME or cert-manager, find out why it was not renewed";
            Some(Expiry { key, credential: "gateway certificate", not_before: Some(issued), issued, expires, remedy })
        }));
    }
    found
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

/// Merges the groups that belong together. The most urgent one comes first.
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
    groups
}

fn key(group: &CredentialGroup) -> (&str, &str, &str, CredentialState) {
    (&group.credential, &group.zone, &group.resource.mesh, group.state)
}
