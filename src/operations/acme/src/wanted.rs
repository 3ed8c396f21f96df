//! Which certificates are needed, and when.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use identity::gateway_certificate::GatewayCertificate;
use identity::token::short_hash;
use model::kinds::mesh_gateway::{AcmeIssuer, MeshGateway, MeshGatewayStatus};
use model::kinds::references::ACME_ORDER_PREFIX;
use model::kinds::secret::Secret;
use model::kri::display_name;
use model::labels::GATEWAY;
use model::registry::{DATAPLANE, ROUTES, SECRET};
use model::{Key, Labels, Resource, Timestamp};
use policy::Policy;
use policy::selection::gateway_routes::{GatewayRouteIndex, select_gateway_routes};
use store::State;

/// On a Secret, a hash of the directory that its certificate came from. A certificate of a staging CA is thus replaced.
const DIRECTORY_LABEL: &str = "gateways.kuma.io/acme-directory";

/// A certificate that a MeshGateway asks for.
pub(crate) struct WantedCertificate<'a> {
    pub(crate) gateway: &'a Resource,
    pub(crate) issuer: &'a AcmeIssuer,
    pub(crate) secret: Key,
    pub(crate) hostnames: BTreeSet<&'a str>,
}

/// `status` has the result of [`list_route_hostnames`].
pub(crate) fn list_wanted<'a>(gateway: &'a Resource, status: &'a MeshGatewayStatus) -> Vec<WantedCertificate<'a>> {
    let conf = gateway.spec::<MeshGateway>().map(|spec| &spec.conf);
    let Some((conf, issuer)) = conf.and_then(|conf| Some((conf, conf.acme.as_ref()?))) else { return Vec::new() };
    let describe = |(name, hostnames): (String, _)| WantedCertificate {
        gateway,
        issuer,
        secret: Key::new(SECRET, &gateway.key.mesh, &name),
        hostnames,
    };
    conf.list_acme_certificates(status).into_iter().map(describe).collect()
}

/// The value for [`MeshGatewayStatus::acme_hostnames`]. The challenge HTTP-01 cannot prove a wildcard, so those are left out.
pub(crate) fn list_route_hostnames(gateway: &Resource, state: &State) -> BTreeMap<String, BTreeSet<String>> {
    let mut by_prefix = BTreeMap::<_, BTreeSet<_>>::new();
    let Some(MeshGateway { conf, .. }) = gateway.spec() else { return by_prefix };
    let listeners = Vec::from_iter(conf.listeners.iter().filter_map(|it| Some((it, it.acme_secret_prefix()?))));
    if listeners.is_empty() {
        return by_prefix;
    }
    let stored = ROUTES.into_iter().flat_map(|kind| state.in_mesh(kind, &gateway.key.mesh));
    let all = Vec::from_iter(stored.filter_map(|it| Policy::read(it).ok()).filter(|it| !it.shadow).map(Arc::new));
    let routes = select_gateway_routes(gateway, &all);
    let index = GatewayRouteIndex::new(&routes);
    for (listener, prefix) in listeners {
        for hostname in index.attach(conf, listener).into_keys().filter(|name| !name.starts_with('*')) {
            by_prefix.entry(prefix.to_owned()).or_default().insert(hostname.to_owned());
        }
    }
    by_prefix
}

impl WantedCertificate<'_> {
    /// The Secret with its unfinished order.
    pub(crate) fn locate_progress(&self) -> Key {
        let id = short_hash(format!("{} {}", self.gateway.key.name, self.secret.name));
        Key::new(SECRET, &self.secret.mesh, &format!("{ACME_ORDER_PREFIX}{id}"))
    }

    /// A hash of the settings of the MeshGateway that an order depends on. A failed order is repeated at once if they change.
    pub(crate) fn hash_order(&self) -> String {
        let listeners = self.gateway.spec::<MeshGateway>().into_iter().flat_map(|spec| &spec.conf.listeners);
        let answering = listeners.filter(|listener| listener.is_http() && !listener.uses_tls());
        let ports = BTreeSet::from_iter(answering.map(|listener| (listener.port, listener.proxy_protocol)));
        short_hash(serde_json::json!([self.hostnames, self.issuer, ports]).to_string())
    }

    /// The labels that mark its Secret.
    pub(crate) fn build_labels(&self) -> Labels {
        let name = display_name(self.gateway).to_owned();
        [(GATEWAY.to_owned(), name), (DIRECTORY_LABEL.to_owned(), short_hash(self.issuer.directory()))].into()
    }

    /// Whether its Secret belongs to somebody else, and must not be replaced.
    pub(crate) fn is_taken(&self, state: &State) -> bool {
        state.get(&self.secret).is_some_and(|it| it.label(DIRECTORY_LABEL).is_none() || !self.names_gateway(it))
    }

    /// Without an instance the challenge would fail, and CAs allow only a few failures in an hour.
    pub(crate) fn has_instance(&self, state: &State) -> bool {
        state.in_mesh(DATAPLANE, &self.secret.mesh).any(|it| self.names_gateway(it) && state.is_proxy_online(&it.key))
    }

    /// The stored certificate, if it is from the CA and has all hostnames.
    pub(crate) fn find_certificate(&self, state: &State) -> Option<GatewayCertificate> {
        let is_own = |it: &Resource| self.build_labels().iter().all(|(key, value)| it.label(key) == Some(value));
        let stored = state.get(&self.secret).filter(|it| is_own(it)).and_then(|it| it.spec::<Secret>());
        let certificate = stored.and_then(|secret| GatewayCertificate::parse(secret.bytes()).ok());
        certificate.filter(|it| self.choose_renewal_time(it) > Timestamp::UNIX_EPOCH)
    }

    /// After two thirds of the lifetime, as Let's Encrypt recommends.
    pub(crate) fn choose_renewal_time(&self, it: &GatewayCertificate) -> Timestamp {
        let has_all = self.hostnames.iter().all(|name| it.hostnames.iter().any(|own| own == name));
        let renewal = it.not_after.checked_sub(it.not_after.duration_since(it.not_before) / 3);
        renewal.ok().filter(|_| has_all).unwrap_or(Timestamp::UNIX_EPOCH)
    }

    fn names_gateway(&self, resource: &Resource) -> bool {
        resource.label(GATEWAY) == Some(display_name(self.gateway))
    }
}
