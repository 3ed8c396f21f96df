//! Creates a join token in three steps: check the request, make a draft, and finish it.
//!
//! Before the draft, the caller creates a missing signing key. Before it finishes the draft, it can add hosts to the
//! certificates of the replicas.

use api_types::{JoinTokenCreator, JoinTokenRequest};
use jiff::SignedDuration;
use join_client::{JoinGrant, JoinRefusal, JoinToken, TrustAnchors};
use model::kri::display_name;
use model::names::dns_1035_label;
use model::registry::{MESH, MESH_GATEWAY, ZONE};
use model::{Key, Labels, Timestamp, Violations, labels};
use store::{State, Txn};

use crate::addresses::{self, JoinAddressError, TokenAddresses};
use crate::ledger;
use crate::records::{self, JoinTokenRecord};
use crate::service::{JoinCluster, JoinServer, JoinService};
use crate::signing::find_issuer_key;

/// Members ask at most once a second, so a shorter lifetime leaves no time for a retry. It is refused.
const LIFETIME_MIN_S: u32 = 10;

/// Each request of a member carries its labels twice, in its token.
const LABELS_MAX: usize = 16;

const NO_ROOT: &str = "the certificate file of the server has no root CA, so members are locked out when its last \
    certificate is replaced: append the root CA to that file";

const ONLY_WORKLOADS: &str = "only the machines of workloads can join a zone on Kubernetes: run its zone proxies with the value \
    `meshes` of the chart, and its gateways with a Gateway";

/// Why no join token was created.
#[derive(Debug, thiserror::Error)]
pub enum JoinTokenError {
    #[error(transparent)]
    Invalid(#[from] Violations),
    /// Nobody could join with it.
    #[error(transparent)]
    Unusable(#[from] JoinRefusal),
    #[error(transparent)]
    Address(#[from] JoinAddressError),
}

/// A join token whose addresses are chosen.
pub struct JoinTokenDraft<'a> {
    server: &'a dyn JoinServer,
    request: &'a JoinTokenRequest,
    addresses: TokenAddresses,
}

/// A join token that can be used when its transaction is committed.
pub struct NewJoinToken {
    pub token: JoinToken,
    pub warnings: Vec<String>,
    /// The key of its record, which `txn` writes.
    pub key: Key,
    pub txn: Txn,
}

impl JoinService {
    /// Checks a request before anything is written for it.
    ///
    /// # Errors
    /// [`JoinTokenError::Invalid`], also if only another control plane can issue such a token.
    pub async fn check_token_request(&self, state: &State, request: &JoinTokenRequest) -> Result<(), JoinTokenError> {
        let mut violations = find_violations(request, self.zone.as_deref(), state);
        let is_in_cluster = self.server().is_ok_and(|server| server.cluster().is_some());
        if is_in_cluster && !matches!(request.grant, JoinGrant::Workload { .. } | JoinGrant::Zone { .. }) {
            violations.add("grant", ONLY_WORKLOADS);
        }
        match &request.platform {
            Some(_) if request.grant.zone().is_some() => {
                violations.add("platform", "only machines can join with the token of their platform: remove --issuer");
            }
            Some(requirement) => violations.append(self.platforms.check_requirement(requirement).await),
            None => {}
        }
        Ok(violations.into_result()?)
    }

    /// Chooses the addresses for a checked request. `replica_count` includes this replica.
    ///
    /// # Errors
    /// If the server cannot issue the tokens of members, or there is no usable address.
    pub async fn draft_token<'a>(
        &'a self,
        state: &State,
        request: &'a JoinTokenRequest,
        replica_hosts: Vec<String>,
        replica_count: usize,
    ) -> Result<JoinTokenDraft<'a>, JoinTokenError> {
        let server = self.server()?;
        find_issuer_key(server, state, &request.grant)?;
        // The replicas on Kubernetes, whose store has an epoch, share the address of their Service.
        let has_other_replicas = self.store.epoch().is_none() && replica_count > 1;
        let addresses = match request.addresses.as_slice() {
            [] => addresses::choose_default(server, replica_hosts, has_other_replicas).await?,
            chosen => addresses::parse_chosen(server, chosen)?,
        };
        Ok(JoinTokenDraft { server, request, addresses })
    }
}

impl JoinTokenDraft<'_> {
    /// The chosen hosts for which the certificate of this replica is not valid.
    pub fn uncovered_hosts(&self) -> &[String] {
        &self.addresses.uncovered_hosts
    }

    /// Notes that these hosts were added to the certificates of all replicas.
    pub fn mark_hosts_covered(&mut self) {
        self.addresses.uncovered_hosts.clear();
    }

    /// Generates the token.
    ///
    /// # Errors
    /// If the certificate is valid for none of its addresses.
    pub fn finish(
        self,
        state: &State,
        creator: JoinTokenCreator,
        now: Timestamp,
    ) -> Result<NewJoinToken, JoinTokenError> {
        let Self { server, request, addresses } = self;
        let anchors = TrustAnchors::from_pem(&server.certificates_pem());
        let warnings = [
            request.grant.zone().and_then(|zone| warn_of_existing_zone(state, zone)),
            addresses.check_coverage()?.or(addresses.warning),
            (!anchors.are_roots()).then(|| NO_ROOT.to_owned()),
        ];
        let expires = now + SignedDuration::from_secs(request.valid_for_seconds.into());
        let mut platform = request.platform.clone();
        if let Some(requirement) = platform.as_mut().filter(|requirement| requirement.audience.is_empty()) {
            requirement.audience = format!("kuma-join-{}", ledger::generate_id());
        }
        let mut token = JoinToken::generate(addresses.addresses, request.grant.clone(), &anchors, expires);
        token.server_name = server.cluster().map(JoinCluster::server_name);
        token.platform_audience = platform.as_ref().map(|requirement| requirement.audience.clone());
        let record = JoinTokenRecord {
            uses: request.uses,
            used: 0,
            expires,
            lifetime_s: request.credential_valid_for_seconds,
            follows_replicas: request.addresses.is_empty(),
            platform,
            grant: Some(request.grant.clone()),
            pins: Some(token.pins.clone()),
            creator: Some(creator),
        };
        let stored = JoinTokenRecord::record(&token.id());
        let txn = records::put(Txn::new(), state, &stored, &record)?;
        Ok(NewJoinToken { token, warnings: warnings.into_iter().flatten().collect(), key: stored.key(), txn })
    }
}

fn find_violations(request: &JoinTokenRequest, own_zone: Option<&str>, state: &State) -> Violations {
    let grant = &request.grant;
    let mut violations = Violations::new();
    let of_proxy = (grant.gateway().map_or("workload", |_| "gateway"), grant.workload());
    let (field, name) = grant.zone().map_or(of_proxy, |zone| ("zone", zone));
    for message in dns_1035_label(name) {
        violations.add(field, message);
    }
    violations.append(check_labels(grant));
    match (grant, own_zone) {
        (JoinGrant::Zone { .. }, Some(own)) => {
            violations.add("zone", format!("this is the control plane of zone {own:?}: ask the global control plane"));
        }
        (JoinGrant::Zone { .. }, None) if request.uses > 1 => {
            violations.add("uses", "must be 1 for a zone: all its replicas share that use");
        }
        (JoinGrant::Zone { .. }, None) => {}
        (_, None) => {
            violations.add("grant", "this is a global control plane: ask that of the zone which the proxy joins")
        }
        (_, Some(_)) if state.get(&Key::global(MESH, grant.mesh())).is_none() => {
            violations.add("mesh", format!("this zone has no mesh {:?}: see `kumactl get meshes`", grant.mesh()));
        }
        (JoinGrant::Gateway { mesh, gateway }, Some(_))
            if state.in_mesh(MESH_GATEWAY, mesh).all(|it| display_name(it) != gateway) =>
        {
            violations.add(
                "gateway",
                format!("this zone has no MeshGateway {gateway:?}: create it, or see `kumactl get meshgateways`"),
            );
        }
        (_, Some(_)) => {}
    }
    for (field, value, min) in [
        ("uses", request.uses, 1),
        ("validForSeconds", request.valid_for_seconds, 1),
        ("credentialValidForSeconds", request.credential_valid_for_seconds, LIFETIME_MIN_S),
    ] {
        if value < min {
            violations.add(field, format!("must be at least {min}"));
        }
    }
    violations
}

fn check_labels(grant: &JoinGrant) -> Violations {
    let given = grant.labels().iter().map(|(key, value)| (key.clone(), value.clone().unwrap_or_default()));
    let given = Labels::from_iter(given);
    let mut violations = labels::check_syntax(&given);
    for key in given.keys().filter(|key| labels::is_reserved(key) || key.contains(".kuma.io/")) {
        violations
            .add(format!("labels[{key:?}]"), "has a reserved prefix: use a key without a prefix, or with your own");
    }
    if given.len() > LABELS_MAX {
        violations.add("labels", format!("must be at most {LABELS_MAX}"));
    }
    violations
}

fn warn_of_existing_zone(state: &State, zone: &str) -> Option<String> {
    if records::member(state, "", zone).is_some() {
        return Some(format!(
            "zone {zone:?} has already joined: to replace its control plane, run `kumactl revoke zone {zone}` first"
        ));
    }
    let exists = state.get(&Key::global(ZONE, zone)).is_some();
    exists.then(|| {
        format!("zone {zone:?} already exists: while it is offline, whoever joins with this token takes its place")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_must_be_well_formed_and_not_reserved() {
        for (key, value, is_valid) in [
            ("example.com/tier", Some("db"), true),
            ("rack", None, true),
            ("tier", Some("a b"), false),
            ("", None, false),
            ("kuma.io/zone", Some("east"), false),
            ("k8s.kuma.io/namespace", None, false),
        ] {
            let labels = [(key.to_owned(), value.map(str::to_owned))].into();
            let grant = JoinGrant::Workload { mesh: "default".to_owned(), workload: "web".to_owned(), labels };
            assert_eq!(check_labels(&grant).is_empty(), is_valid, "{key}");
        }
    }
}
