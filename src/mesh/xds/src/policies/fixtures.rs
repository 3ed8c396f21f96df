//! A proxy with all kinds of resources, for tests of policies.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Key, Kind, Kri, Labels, Meta, Resource, Timestamp, registry};
use policy::{MeshRules, PolicySet, PolicyTargets, ProxySubject, Rules, Shadow};
use serde_json::{Value, json};

use super::{Part, PolicyPlugin, ProxyTraits, UnappliedPolicies, apply};
use crate::bootstrap::ProxyMetadata;
use crate::generators::envoy_builders::{cluster_route, prefix_match};
use crate::generators::inbound::{self, InboundListener, InboundTraits};
use crate::generators::internal_addresses::InternalAddresses;
use crate::generators::outbound::{self, DestinationPort, OutboundListener, OutboundTraits, Split};
use crate::generators::tls::TlsIdentity;
use crate::generators::transparent_proxy;
use crate::json::to_json;
use crate::policies::authorizers::{AuthorizationCheck, AuthorizerError};
use crate::protocol::Protocol;
use crate::proxy_config::ProxyValues;
use crate::resource_set::{Origin, ResourceSet};

/// A proxy `web` in the mesh `m`. It has an HTTP inbound on port 80, a TCP inbound `db` on port 81, and
/// outbounds to the services `api` (HTTP) and `store` (TCP).
pub(super) struct World {
    policies: Vec<Arc<Resource>>,
    extra: Vec<Arc<Resource>>,
    identity: Option<TlsIdentity>,
    labels: Labels,
    /// The resources before policies are applied.
    pub(super) set: ResourceSet,
    inbounds: Vec<InboundListener>,
}

/// A resource of mesh `m`.
pub(super) fn resource(kind: Kind, name: &str, mut spec: Value) -> Arc<Resource> {
    let key = Key::new(kind, if kind == registry::MESH { "" } else { "m" }, name);
    (kind.codec.default)(&mut spec);
    // It is not validated, like a resource that another version has stored.
    let spec = (kind.codec.decode)(spec).unwrap_or_else(|e| panic!("{kind}/{name}: {e}"));
    Arc::new(Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None })
}

/// The identifier of a port of a service, as text.
pub(super) fn kri_of(name: &str) -> String {
    kri(name).to_string()
}

fn kri(name: &str) -> Kri {
    Kri::from_resource(&resource(registry::MESH_SERVICE, name, json!({}))).with_section("http")
}

impl World {
    pub(super) fn new() -> Self {
        let inbound = |section: &str, port, protocol| InboundListener {
            section: section.to_owned(),
            address: "10.0.0.1".to_owned(),
            port,
            workload_address: "127.0.0.1".to_owned(),
            workload_port: port,
            protocol,
        };
        let inbounds = vec![inbound("80", 80, Protocol::Http), inbound("db", 81, Protocol::Tcp)];
        let labels: Labels = [("app", "web"), ("kuma.io/workload", "shop"), ("kuma.io/zone", "east")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        let internal = InternalAddresses::loopback();
        let traits = InboundTraits { labels: &labels, transparent: true, internal: &internal };
        let mut set = inbound::generate(&inbounds, &traits);
        set.append(transparent_proxy::generate(&passthrough()));
        let mut world =
            Self { policies: Vec::new(), extra: Vec::new(), identity: None, labels, set: ResourceSet::new(), inbounds };
        let identity = Some(TlsIdentity::issued("kri_mid_m___id_"));
        add_outbounds(&mut set, identity.as_ref());
        world.set = set;
        world.identity = identity;
        world
    }

    /// The proxy without an identity.
    pub(super) fn plaintext(mut self) -> Self {
        self.identity = None;
        self
    }

    /// The proxy of a workload that only calls.
    pub(super) fn without_inbounds(mut self) -> Self {
        self.inbounds.clear();
        self
    }

    /// With this policy. Policies are named `a`, `b`, … in the order in which they are given.
    pub(super) fn policy(mut self, kind: Kind, spec: Value) -> Self {
        let name = char::from(b'a' + u8::try_from(self.policies.len()).expect("few")).to_string();
        self.policies.push(resource(kind, &name, spec));
        self
    }

    /// Adds another resource.
    pub(super) fn with(mut self, kind: Kind, name: &str, spec: Value) -> Self {
        self.extra.push(resource(kind, name, spec));
        self
    }

    pub(super) fn rules(&self) -> BTreeMap<Kind, Rules> {
        let ports = json!({"ports": [{"port": 80, "name": "http"}]});
        let services = ["api", "store"].map(|name| resource(registry::MESH_SERVICE, name, ports.clone()));
        let mesh = [resource(registry::MESH, "m", json!({}))];
        let destinations = Arc::new(PolicyTargets::new(services.iter().chain(&mesh).chain(&self.extra)));
        let inbounds =
            if self.inbounds.is_empty() { json!([]) } else { json!([{"port": 80}, {"port": 81, "name": "db"}]) };
        let dataplane = json!({"networking": {"address": "10.0.0.1", "inbound": inbounds}});
        let subject = ProxySubject::read(&resource(registry::DATAPLANE, "web", dataplane)).expect("a dataplane");
        let kinds: BTreeSet<_> = self.policies.iter().map(|policy| policy.key.kind).collect();
        let rules = kinds.into_iter().map(|kind| {
            let set = Arc::new(PolicySet::new(kind, &self.policies));
            (kind, MeshRules::new(set, Arc::clone(&destinations)).rules(&subject, Shadow::Excluded))
        });
        rules.collect()
    }

    /// The resources after this policy, and what was not applied.
    pub(super) fn edited_by(mut self, policy: PolicyPlugin) -> (ResourceSet, UnappliedPolicies) {
        let mut rules = self.rules();
        let own = rules.remove(&policy.kind).unwrap_or_else(|| Rules::none(policy.kind));
        let mut set = std::mem::take(&mut self.set);
        let mut unapplied = UnappliedPolicies::default();
        let shared = shared_traits();
        let upstream_tls = super::mesh_tls::upstream_params(&own, &self.inbounds, &mut UnappliedPolicies::default());
        let proxy = ProxyTraits { upstream_tls: upstream_tls.as_ref(), ..self.traits(&shared) };
        (policy.edit)(&mut super::Edit {
            part: Part::Whole,
            rules: &own,
            proxy: &proxy,
            set: &mut set,
            unapplied: &mut unapplied,
        });
        (set, unapplied)
    }

    /// The part `set` after a policy that could read everything, and after the same policy with its
    /// declared scope.
    pub(super) fn edited_freely_and_in_scope(
        &self,
        policy: &PolicyPlugin,
        part: Part,
        set: &ResourceSet,
    ) -> (ResourceSet, ResourceSet) {
        let rules = self.rules().remove(&policy.kind).unwrap_or_else(|| Rules::none(policy.kind));
        let shared = shared_traits();
        let upstream_tls = super::mesh_tls::upstream_params(&rules, &self.inbounds, &mut UnappliedPolicies::default());
        let proxy = ProxyTraits { upstream_tls: upstream_tls.as_ref(), ..self.traits(&shared) };
        let edited = |part| {
            let mut set = set.clone();
            policy.apply(part, &rules, &proxy, &mut set, &mut UnappliedPolicies::default());
            set
        };
        (edited(Part::Whole), edited(part))
    }

    /// The resources with only the telemetry document.
    pub(super) fn planned(mut self) -> ResourceSet {
        let rules = self.rules();
        let mut set = std::mem::take(&mut self.set);
        super::otel::publish(|kind| rules.get(&kind).map(Cow::Borrowed), &self.traits(&shared_traits()), &mut set);
        set
    }

    /// The resources after all policies.
    pub(super) fn edited(mut self) -> ResourceSet {
        let rules = self.rules();
        let mut set = std::mem::take(&mut self.set);
        let upstream_tls = rules.get(&registry::MESH_TLS).and_then(|rules| {
            super::mesh_tls::upstream_params(rules, &self.inbounds, &mut UnappliedPolicies::default())
        });
        let shared = shared_traits();
        let proxy = ProxyTraits { upstream_tls: upstream_tls.as_ref(), ..self.traits(&shared) };
        apply(Part::Whole, &rules, &proxy, &mut set, &mut UnappliedPolicies::default());
        set
    }

    fn traits<'a>(&'a self, shared: &'a Shared) -> ProxyTraits<'a> {
        let traits = ProxyTraits {
            values: Default::default(),
            mesh: "m",
            name: "web",
            address: "10.0.0.1",
            labels: &self.labels,
            zone: "east",
            identity: self.identity.as_ref(),
            transition: &crate::policies::ProxyTransition { accepts_plaintext: false, is_leaving: false, tls: None },
            upstream_tls: None,
            trust_domains: &shared.trust_domains,
            inbounds: &self.inbounds,
            zone_listeners: &[],
            zone_origins: &shared.zone_origins,
            passthrough: Some(&shared.passthrough),
            internal: &shared.internal,
            has_old_envoy: false,
            has_named_telemetry: false,
            metadata: &shared.metadata,
            authorization_checks: &shared.authorization_checks,
            otel_backends: &shared.otel_backends,
            receivers: &[],
        };
        ProxyTraits { values: shared.values.get_or_init(|| traits.own_values()).texts(), ..traits }
    }
}

struct Shared {
    authorization_checks: Vec<Vec<AuthorizationCheck>>,
    values: OnceCell<ProxyValues>,
    trust_domains: BTreeSet<String>,
    passthrough: transparent_proxy::TransparentProxyInputs,
    internal: InternalAddresses,
    zone_origins: BTreeSet<Origin>,
    metadata: ProxyMetadata,
    otel_backends: Vec<Arc<Resource>>,
}

fn shared_traits() -> Shared {
    Shared {
        authorization_checks: vec![vec![AuthorizationCheck { rule: 0, authorizer: Err(AuthorizerError::NoPort) }]],
        values: OnceCell::new(),
        trust_domains: ["td.local".to_owned()].into(),
        passthrough: passthrough(),
        internal: InternalAddresses::loopback(),
        zone_origins: BTreeSet::new(),
        metadata: ProxyMetadata { work_dir: "/tmp".to_owned(), ..Default::default() },
        otel_backends: vec![resource(
            registry::MESH_OPEN_TELEMETRY_BACKEND,
            "collector",
            json!({"endpoint": {"address": "otel.obs", "port": 4317}}),
        )],
    }
}

fn passthrough() -> transparent_proxy::TransparentProxyInputs {
    transparent_proxy::TransparentProxyInputs {
        redirect_port_inbound: 15006,
        redirect_port_outbound: 15001,
        ipv6: false,
        strict_inbound_ports: None,
    }
}

fn add_outbounds(set: &mut ResourceSet, identity: Option<&TlsIdentity>) {
    let traits = OutboundTraits { bind_to_port: false, internal: InternalAddresses::loopback(), ..Default::default() };
    for (name, protocol) in [("api", Protocol::Http), ("store", Protocol::Tcp)] {
        let kri = kri(name);
        let spiffe_ids = Some(Arc::new([format!("spiffe://td.local/{name}")].into()));
        let port = DestinationPort { kri: kri.clone(), protocol, has_plaintext: false, spiffe_ids };
        let outbound = OutboundListener::new("241.0.0.1", 80, kri.clone());
        let cluster = kri.to_string();
        let listener = if protocol.is_http() {
            let mut route = cluster_route(prefix_match("/"), &cluster);
            route.name = format!("{}rule_0", Kri::from_resource(&resource(registry::MESH_HTTP_ROUTE, "r", json!({}))));
            let catch_all = cluster_route(prefix_match("/"), &cluster);
            outbound::http_listener(&outbound, protocol, &traits, vec![route, catch_all])
        } else {
            let split = Split { cluster, weight: 1, external: false };
            outbound::tcp_listener(&outbound, protocol, &traits, &[split])
        };
        set.add_listener(listener);
        set.add_cluster(outbound::cluster(&kri, &port, identity).expect("a server name"));
        set.add_endpoints(outbound::endpoints(&kri, &kri, &[]));
    }
}

/// A listener as JSON.
pub(super) fn listener(set: &ResourceSet, name: &str) -> Value {
    to_json(&set.listeners[name].clone().pack()).expect("JSON")
}

/// A cluster as JSON.
pub(super) fn cluster(set: &ResourceSet, name: &str) -> Value {
    to_json(&set.clusters[name].clone().pack()).expect("JSON")
}
