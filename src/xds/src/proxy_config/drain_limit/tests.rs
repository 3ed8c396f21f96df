//! Which changes wait while listeners drain, and which do not.

use std::collections::BTreeSet;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::session::Nonce;
use crate::test_mesh::{World, dataplane, identity, in_namespace, service};

/// The proxy `web` with 64 MiB, to which everything is sent at once.
struct Proxy {
    world: World,
    limit: DrainLimit,
    revision: u64,
    now: Instant,
}

impl Proxy {
    fn new() -> Self {
        let world = World::new(&[identity(), dataplane("web", "10.0.0.1")]);
        Self { world, limit: DrainLimit::new(64 << 20), revision: 0, now: Instant::now() }
    }

    /// Stores a resource, and says whether the proxy then has everything. Checks what must hold during each wait.
    fn put(&mut self, document: &Value) -> bool {
        self.world.put(document);
        self.revision += 1;
        let (former, wanted) = (Arc::clone(&self.limit.offered), self.world.config("web").unwrap());
        let (revision, config) =
            self.limit.next(self.revision, Arc::clone(&wanted), self.world.view.settings(), self.now);
        let upserts = config.of(Listener).iter().filter(|e| former.get(Listener, &e.resource.name) != Some(e));
        let upserts = upserts.cloned().collect();
        self.limit
            .sent(&DeltaResponse { ty: Listener, nonce: Nonce(1), revision, upserts, removals: Vec::new() }, self.now);
        assert_eq!([revision == self.revision, self.limit.retry_at().is_none()], [config == wanted; 2]);
        if config != wanted {
            let addresses = |config: &ProxyConfig| -> BTreeSet<_> {
                config.of(Listener).iter().map(|e| listener_address(&e.resource.body).to_vec()).collect()
            };
            assert!((&addresses(&former) & &addresses(&wanted)).is_subset(&addresses(&config)), "no address is opened");
            assert_eq!(addresses(&config).len(), config.of(Listener).iter().count(), "none has two listeners");
            let is_wanted = |ty| config.of(ty).iter().all(|e| wanted.get(ty, &e.resource.name).is_some());
            assert!(is_wanted(Cluster) && is_wanted(Endpoint), "nothing piles up");
        }
        config == wanted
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
    let mut service = in_namespace("evil", service("many", "many", "241.0.0.1"));
    service["spec"]["ports"] = (1..=100).map(|n| json!({"port": 100 * round + n, "appProtocol": "http"})).collect();
    service
}

fn other_timeout(round: u16) -> Value {
    let to = json!({"targetRef": {"kind": "Mesh"}, "default": {"http": {"requestTimeout": format!("{round}s")}}});
    json!({"type": "MeshTimeout", "name": "t", "spec": {"to": [to]}})
}

#[test]
fn changes_wait_while_former_listeners_fill_the_memory() {
    for (change, expected) in [(other_ports as fn(u16) -> Value, 2..=2), (other_timeout, 3..=6)] {
        let mut proxy = Proxy::new();
        assert!(proxy.put(&other_ports(0)));
        let applied = (1..10).filter(|round| proxy.put(&change(*round))).count();
        assert!(expected.contains(&applied), "{applied}");
        assert_eq!(proxy.limit.retry_at(), Some(proxy.now + DRAIN_TIME));
        proxy.now += DRAIN_TIME;
        assert!(proxy.put(&change(9)));
    }
}

#[test]
fn permissions_endpoints_and_small_changes_of_others_do_not_wait() {
    let mut proxy = Proxy::new();
    assert!(!(0..5).all(|round| proxy.put(&other_ports(round))));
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
fn a_listener_that_waits_for_its_removal_gives_up_its_address() {
    let (mut proxy, former) = (Proxy::new(), in_namespace("evil", service("former", "former", "241.0.0.2")));
    proxy.put(&former);
    assert!(!(0..5).all(|round| proxy.put(&other_ports(round))));
    proxy.world.delete(&former);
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
    assert!(!(0..5).all(|round| proxy.put(&other_ports(round))));
    proxy.world.delete(&former);
    let mut large = in_namespace("shop", service("pay", "pay", "241.0.0.2"));
    large["spec"]["ports"] = (80..90).map(|port| json!({"port": port})).collect();
    proxy.put(&large);
    let listener = proxy.limit.offered.of(Listener).iter().find(|e| e.resource.name.contains("_former_")).unwrap();
    assert_eq!(closed_listener(listener).as_ref(), Some(listener));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn a_wait_opens_no_address_and_piles_up_nothing(steps in prop::collection::vec((0..4_u8, 1..6_u16, 0..3_u8), 30)) {
        let mut proxy = Proxy { limit: DrainLimit::new(24 << 20), ..Proxy::new() };
        for (n, ports, name) in steps {
            let mut service = in_namespace(&format!("n{}", n % 2), service(&format!("s{n}"), "web", &format!("241.0.0.{n}")));
            service["spec"]["ports"] = (1..=ports * ports).map(|port| json!({"port": port, "name": format!("p{name}-{port}")})).collect();
            proxy.put(&service);
        }
    }
}
