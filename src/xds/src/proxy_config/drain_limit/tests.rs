//! Which changes wait while listeners drain, and which do not.

use std::collections::BTreeSet;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::changes::address;
use super::*;
use crate::ResourceType::Secret;
use crate::session::Nonce;
use crate::test_mesh::{World, dataplane, identity, in_namespace, service};

const MEMORY: usize = 64 << 20;

/// The proxy `web`, to which everything is sent at once.
struct Proxy {
    world: World,
    limit: DrainLimit,
    revision: u64,
    now: Instant,
    /// The former listeners that its Envoy has: when they are gone, and their size.
    draining: Vec<(Instant, usize)>,
    /// The most memory that its Envoy has needed.
    peak: usize,
}

fn addresses(config: &ProxyConfig) -> BTreeSet<&[u8]> {
    config.of(Listener).iter().map(address).collect()
}

impl Proxy {
    fn new() -> Self {
        let mut identity = identity();
        identity["spec"]["spiffeID"] = json!({"path": "/all"});
        let settings = ViewSettings { ports_of_namespace_max: 1024.try_into().ok(), ..ViewSettings::default() };
        let mut world = World::with_settings(&[identity, dataplane("web", "10.0.0.1")], settings);
        world.set_memory("web", MEMORY);
        Self { world, limit: DrainLimit::new(MEMORY), revision: 0, now: Instant::now(), draining: Vec::new(), peak: 0 }
    }

    /// Lets the namespace `evil` change its ports until they wait.
    fn begin_wait(&mut self) {
        for round in 0..5 {
            self.put(&other_ports(round));
        }
        assert!(self.limit.wait.is_some());
    }

    /// Stores a resource, and says whether the proxy then has everything.
    fn put(&mut self, document: &Value) -> bool {
        self.world.put(document);
        self.offer()
    }

    /// Checks what must hold for each configuration.
    fn offer(&mut self) -> bool {
        self.revision += 1;
        let (former, wanted) = (Arc::clone(&self.limit.offered), self.world.config("web").unwrap());
        let (revision, config) =
            self.limit.next(self.revision, Arc::clone(&wanted), self.world.view.settings(), self.now);
        self.send(&former, &config);
        assert_eq!(revision == self.revision, self.limit.retry_at().is_none());
        assert!(revision != self.revision || config == wanted);
        assert!((&addresses(&former) & &addresses(&wanted)).is_subset(&addresses(&config)), "no address is opened");
        assert_eq!(addresses(&config).len(), config.of(Listener).iter().count(), "none has two listeners");
        let is_wanted = |ty| config.of(ty).iter().all(|e| wanted.get(ty, &e.resource.name).is_some());
        assert!(is_wanted(Cluster) && is_wanted(Endpoint), "nothing piles up");
        for name in config.of(Cluster).differences(former.of(Cluster)) {
            let [old, new] = [&former, &config].map(|config| config.get(Endpoint, name).map(|e| e.version));
            assert!(new.is_none() || new != old, "a changed cluster is not ready without new endpoints");
        }
        config == wanted
    }

    fn send(&mut self, former: &ProxyConfig, config: &ProxyConfig) {
        let only_in = |one: &ProxyConfig, other: &ProxyConfig, ty| -> Vec<_> {
            one.of(ty).iter().filter(|e| other.get(ty, &e.resource.name) != Some(e)).cloned().collect()
        };
        for ty in [Cluster, Listener] {
            let upserts = only_in(config, former, ty);
            self.limit
                .sent(&DeltaResponse { ty, nonce: Nonce(1), revision: 0, upserts, removals: Vec::new() }, self.now);
        }
        self.draining.retain(|(end, _)| *end > self.now);
        self.draining.push((self.now + Duration::from_secs(30), size(&only_in(former, config, Listener))));
        let clusters = only_in(former, config, Cluster);
        let endpoints = clusters.iter().filter_map(|cluster| former.get(Endpoint, &cluster.resource.name));
        let draining: usize = self.draining.iter().map(|(_, bytes)| bytes).sum();
        self.peak = self.peak.max(config.envoy_bytes() + size(&clusters) + size(endpoints) + draining);
    }

    /// The time until nothing waits any more.
    fn settle(&mut self) -> Duration {
        let start = self.now;
        while let Some(at) = self.limit.retry_at() {
            assert!(self.now < at && at <= start + 3 * DRAIN_TIME);
            self.now = at;
            self.offer();
        }
        self.now - start
    }

    fn is_closed(&self, part: &str) -> bool {
        let listener = self.limit.offered.of(Listener).iter().find(|e| e.resource.name.contains(part)).unwrap();
        listener.closed_listener() == *listener
    }

    /// Whether it has the newest resources of a type whose names have this part.
    fn has_newest(&mut self, ty: ResourceType, part: &str) -> bool {
        let of = |config: &ProxyConfig| -> Vec<_> {
            config.of(ty).iter().filter(|entry| entry.resource.name.contains(part)).cloned().collect()
        };
        of(&self.world.config("web").unwrap()) == of(&self.limit.offered)
    }
}

/// A service with 100 ports, which are others in each round.
fn other_ports(round: u16) -> Value {
    with_ports(in_namespace("evil", service("many", "many", "241.0.0.1")), (1..=100).map(|n| 100 * round + n))
}

fn with_ports(mut service: Value, ports: impl Iterator<Item = u16>) -> Value {
    service["spec"]["ports"] =
        ports.map(|port| json!({"port": port, "targetPort": 8080, "appProtocol": "http"})).collect();
    service
}

fn other_timeout(round: u16) -> Value {
    let to = json!({"targetRef": {"kind": "Mesh"}, "default": {"http": {"requestTimeout": format!("{round}s")}}});
    json!({"type": "MeshTimeout", "name": "t", "spec": {"to": [to]}})
}

#[test]
fn changes_wait_while_former_listeners_fill_the_memory() {
    for change in [other_ports, other_timeout] {
        let mut proxy = Proxy::new();
        assert!(proxy.put(&other_ports(0)) && proxy.put(&change(1)));
        assert!(!(2..10).all(|round| proxy.put(&change(round))));
        assert_eq!(proxy.settle(), DRAIN_TIME);
        assert!(proxy.peak < MEMORY / 3 * 2);
    }
}

#[test]
fn a_change_that_does_not_fit_beside_the_former_resources_comes_in_steps() {
    let full = with_ports(other_ports(0), 1..200);
    let mut other_clusters = full.clone();
    other_clusters["spec"]["identities"][0]["value"] = json!("spiffe://m/other");
    for (change, time) in [(with_ports(full.clone(), 201..400), DRAIN_TIME), (other_clusters, WARMING_TIME)] {
        let mut proxy = Proxy::new();
        assert!(proxy.put(&full));
        proxy.world.put(&with_ports(in_namespace("shop", service("pay", "pay", "241.0.0.2")), 1..5));
        assert!(!proxy.put(&change));
        assert!(proxy.has_newest(Listener, "_pay_") && proxy.has_newest(Cluster, "_pay_"), "owners take turns");
        assert_eq!(addresses(&proxy.limit.offered), addresses(&proxy.world.config("web").unwrap()));
        assert_eq!(proxy.settle(), time);
        assert!(proxy.peak < MEMORY / 4 * 3);
    }
}

#[test]
fn many_new_endpoints_wait_while_much_drains() {
    let mut proxy = Proxy::new();
    proxy.put(&with_ports(in_namespace("evil", service("grows", "grows", "241.0.0.3")), 1..10));
    proxy.begin_wait();
    for n in 0..100 {
        proxy.put(&pod("evil", "grows", n));
    }
    assert!(!proxy.has_newest(Endpoint, "_grows_"));
    proxy.settle();
    assert!(proxy.peak < MEMORY / 4 * 3);
}

fn pod(namespace: &str, app: &str, n: u8) -> Value {
    let mut pod = in_namespace(namespace, dataplane(app, &format!("10.1.0.{n}")));
    pod["name"] = json!(format!("{app}-{n}"));
    pod
}

#[test]
fn what_only_operators_change_does_not_wait() {
    let mut proxy = Proxy::new();
    proxy.begin_wait();
    assert!(!proxy.has_newest(Listener, "passthrough_outbound"), "it closes what waits");
    let only = json!({"passthroughMode": "Matched", "appendMatch": [{"type": "IP", "value": "192.0.2.1", "port": 80, "protocol": "tcp"}]});
    proxy.put(&json!({"type": "MeshPassthrough", "name": "p", "spec": {"default": only}}));
    assert!(proxy.has_newest(Listener, "passthrough_outbound"));
    for name in ["kri_extsvc_m___db_80", "system_meshmetric_prometheus_a", "self_zoneegress_dp_1", "of_a_patch"] {
        assert!(!may_wait(Listener, name), "{name}");
    }
}

#[test]
fn new_ports_that_wait_are_not_called_in_plain_text() {
    let mut proxy = Proxy::new();
    proxy.begin_wait();
    let left_out = in_namespace("evil", service("z", "z", "241.0.0.3"));
    proxy.put(&with_ports(other_ports(0), 1..200));
    proxy.put(&left_out);
    proxy.put(&with_ports(in_namespace("shop", service("pay", "pay", "241.0.0.2")), 80..120));
    proxy.now += Duration::from_secs(2);
    assert!(proxy.limit.retry_at().unwrap() <= proxy.now && !proxy.offer());
    let passthrough = &proxy.limit.offered.get(Listener, &crate::names::passthrough_outbound(4)).unwrap().resource;
    assert!(
        ["241.0.0.2", "241.0.0.3"].iter().all(|ip| String::from_utf8_lossy(&passthrough.body.bytes()).contains(ip))
    );
}

#[test]
fn a_route_gets_the_cluster_of_a_backend_that_waits() {
    let (mut proxy, mut backend) = (Proxy::new(), in_namespace("shop", service("new", "new", "241.0.0.3")));
    proxy.put(&in_namespace("shop", service("pay", "pay", "241.0.0.2")));
    proxy.begin_wait();
    let port = |n| json!({"port": n, "name": format!("p{n}"), "appProtocol": "http"});
    backend["spec"]["ports"] = (80..110).map(port).collect();
    proxy.put(&backend);
    let named = |name| in_namespace("shop", json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}}));
    let mut rule = json!({"matches": [{}], "default": {"backendRefs": [named("new")]}});
    rule["default"]["backendRefs"][0]["port"] = json!(80);
    proxy.put(
        &json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": [{"targetRef": named("pay"), "rules": [rule]}]}}),
    );
    assert!(proxy.has_newest(Listener, "_pay_") && !proxy.has_newest(Listener, "_new_"));
    assert!(proxy.limit.offered.of(Cluster).iter().any(|e| e.resource.name.ends_with("_new_80")));
}

#[test]
fn a_closed_listener_differs_only_in_its_filter_chains() {
    use crate::envoy::listener::{FilterChain, Listener as Message};
    let closed = Message {
        name: "a".to_owned(),
        stat_prefix: "b".to_owned(),
        filter_chains: vec![FilterChain::default()],
        ..Message::default()
    };
    let chain = FilterChain { name: "c".to_owned(), ..FilterChain::default() };
    let (filter_chains, default_filter_chain) = (vec![chain.clone(); 2], Some(chain));
    let open = Message {
        filter_chains,
        default_filter_chain,
        filter_chain_matcher: Some(Default::default()),
        ..closed.clone()
    };
    let [open, closed] =
        [open, closed].map(|message| crate::encode::encode(Listener, "a", &message).body.bytes().to_vec());
    assert_eq!(crate::encode::without_filters(&open), closed);
}

#[test]
fn permissions_endpoints_and_small_changes_of_others_do_not_wait() {
    let mut proxy = Proxy::new();
    proxy.begin_wait();
    proxy.put(&in_namespace("shop", service("pay", "pay", "241.0.0.2")));
    proxy.put(&in_namespace("shop", dataplane("pay", "10.0.0.2")));
    assert!([Listener, Cluster, Endpoint].into_iter().all(|ty| proxy.has_newest(ty, "_pay_")));

    proxy.world.renew("web", b"new");
    let allow = json!({"allow": [{"spiffeID": {"type": "Prefix", "value": "spiffe://m"}}]});
    proxy.put(&json!({"type": "MeshTrafficPermission", "name": "p", "spec": {"rules": [{"default": allow}]}}));
    assert!(proxy.has_newest(Listener, "self_inbound") && proxy.has_newest(Secret, ""));

    for n in 0..5 {
        proxy.put(&in_namespace("shop", service(&format!("more{n}"), "pay", &format!("241.0.1.{n}"))));
    }
    assert!(!proxy.has_newest(Listener, "_more"), "small changes add up");
}

#[test]
fn a_deleted_service_gives_up_its_address_at_once() {
    let (mut proxy, former) = (Proxy::new(), in_namespace("evil", service("former", "former", "241.0.0.2")));
    proxy.put(&former);
    proxy.begin_wait();
    proxy.world.delete(&former);
    assert!(!proxy.offer() && proxy.has_newest(Listener, "_former_"));
    proxy.put(&in_namespace("shop", service("pay", "pay", "241.0.0.2")));
    assert!(proxy.has_newest(Listener, "_former_") && proxy.has_newest(Listener, "_pay_"));
}

#[test]
fn changes_that_others_cause_keep_no_new_service_waiting() {
    let mut proxy = Proxy::new();
    for n in 0..100 {
        proxy.world.put(&in_namespace("shop", service(&format!("s{n}"), "app", &format!("241.0.1.{n}"))));
    }
    assert!(!(1..10).all(|round| proxy.put(&other_timeout(round))));
    proxy.put(&in_namespace("shop", service("zpay", "pay", "241.0.0.2")));
    assert!(proxy.has_newest(Listener, "_zpay_") && proxy.has_newest(Cluster, "_zpay_"));
}

#[test]
fn a_listener_takes_no_calls_for_another_owner_who_waits() {
    let (mut proxy, former) = (Proxy::new(), in_namespace("evil", service("former", "former", "241.0.0.2")));
    proxy.put(&former);
    proxy.begin_wait();
    proxy.world.delete(&former);
    proxy.put(&with_ports(in_namespace("shop", service("pay", "pay", "241.0.0.2")), 80..100));
    assert!(proxy.is_closed("_former_"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// Two namespaces change the number, names and addresses of their ports, their SPIFFE IDs and their endpoints.
    #[test]
    fn a_wait_opens_no_address_and_piles_up_nothing(
        steps in prop::collection::vec((0..4_u8, 1..12_u16, prop::array::uniform4(0..2_u16), 0..12_u64), 30),
    ) {
        let mut proxy = Proxy::new();
        for (namespace, n) in ["n0", "n1"].into_iter().cycle().zip(0..40) {
            proxy.world.put(&pod(namespace, "app1", n));
        }
        for (n, ports, [name, shift, id, app], seconds) in steps {
            let mut service = in_namespace(&format!("n{}", n % 2), service(&format!("s{n}"), &format!("app{app}"), &format!("241.0.0.{n}")));
            let port = |port| json!({"port": port + shift, "targetPort": 8080, "name": format!("p{name}-{port}")});
            service["spec"]["ports"] = (1..=ports * ports).map(port).collect();
            service["spec"]["identities"][0]["value"] = json!(format!("spiffe://m/{id}"));
            proxy.now += Duration::from_secs(seconds);
            proxy.put(&service);
        }
        proxy.settle();
        prop_assert!(proxy.peak < MEMORY / 4 * 3, "{} %", proxy.peak * 100 / MEMORY);
    }
}
