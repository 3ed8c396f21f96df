//! What the controllers make of a mesh.

use std::sync::Arc;

use identity::x509::{KeyAlgorithm, Purpose, generate_for_hosts};
use jiff::SignedDuration;
use model::kinds::conditions::ConditionsStatus;
use model::kinds::mesh_identity::{MeshIdentity, MeshIdentityStatus};
use model::kinds::mesh_service::{MeshService, MeshServiceStatus, ServiceState, TlsStatus};
use model::kinds::mesh_trust::MeshTrust;
use model::registry::{
    DATAPLANE, HOSTNAME_GENERATOR, MESH, MESH_IDENTITY, MESH_METRIC, MESH_OPEN_TELEMETRY_BACKEND, MESH_SERVICE,
    MESH_TRUST, SECRET, WORKLOAD,
};
use model::transition::Transition;
use model::{Key, Kind, Labels, Resource, Spec, Timestamp};
use serde_json::{Value, json};
use store::{Event, KindFilter, MemoryStore, State, Store, Txn};
use tokio_util::sync::CancellationToken;

use super::{ControllerSettings, Index, Pass, ReconcileState, WorkSet, reconcile_all, run};

mod clocks;
mod incremental;
mod storms;
mod trust;
mod vault;
mod zone_addresses;

struct World {
    store: Arc<MemoryStore>,
    stop: CancellationToken,
}

impl Drop for World {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl World {
    /// A zone with a mesh and the default hostname generator, in which controllers run.
    fn new(settings: ControllerSettings) -> Self {
        let world = Self { store: Arc::new(MemoryStore::new()), stop: CancellationToken::new() };
        world.put(MESH, "", "default", &[], json!({}));
        world.put(
            HOSTNAME_GENERATOR,
            "",
            "local",
            &[("kuma.io/origin", "zone")],
            json!({"selector": {"meshService": {"matchLabels": {"kuma.io/origin": "zone"}}},
                   "template": "{{ .DisplayName }}.svc.mesh.local"}),
        );
        let term = world.store.leadership().borrow().term;
        tokio::spawn(world.stop.clone().run_until_cancelled_owned(run(
            world.store.clone(),
            settings,
            Default::default(),
            term,
        )));
        world
    }

    fn put(&self, kind: Kind, mesh: &str, name: &str, labels: &[(&str, &str)], spec: Value) {
        let labels: Labels = labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let spec: Spec = kind.codec.admit(spec).unwrap();
        let txn = Txn::new().put(Key::new(kind, mesh, name), labels, spec);
        self.store.commit_at(&txn, clock::now()).unwrap();
    }

    fn dataplane(&self, name: &str, workload: &str, inbounds: Value) {
        let labels = [("kuma.io/workload", workload), ("kuma.io/origin", "zone"), ("team", workload)];
        self.put(
            DATAPLANE,
            "default",
            name,
            &labels,
            json!({"networking": {"address": "10.0.0.1", "inbound": inbounds}}),
        );
    }

    fn delete(&self, kind: Kind, name: &str) {
        self.store.commit_at(&Txn::new().delete(Key::new(kind, "default", name)), clock::now()).unwrap();
    }

    /// Waits until a resource is as `expected`.
    async fn until(&self, kind: Kind, name: &str, expected: impl Fn(&Resource) -> bool) -> Arc<Resource> {
        let key = Key::new(kind, "default", name);
        let mut watch = self.store.watch(None, KindFilter::All);
        let found = async {
            loop {
                if let Some(resource) = self.store.snapshot().get(&key).filter(|r| expected(r)) {
                    return Arc::clone(resource);
                }
                watch.next().await.unwrap();
            }
        };
        let late = std::time::Duration::from_secs(10);
        match tokio::time::timeout(late, found).await {
            Ok(found) => found,
            Err(_) => panic!("{key} is {:?}", self.store.snapshot().get(&key)),
        }
    }
}

fn http_port(port: u16) -> Value {
    json!([{"port": port, "protocol": "http", "name": "main"}])
}

#[tokio::test]
async fn a_dataplane_brings_its_service_address_hostname_and_workload_in_one_revision() {
    let world = World::new(ControllerSettings::default());
    let mut watch = world.store.watch(Some(world.store.snapshot().revision()), KindFilter::Only(vec![MESH_SERVICE]));
    world.dataplane("web-1", "web", http_port(8080));
    let Some(Event::Batch(first)) = watch.next().await else { panic!("no batch") };
    let service = world.until(MESH_SERVICE, "web", |_| true).await;
    assert_eq!(service.meta.version, first.revision.0);
    let spec = service.spec::<MeshService>().unwrap();
    assert_eq!(spec.state, ServiceState::Available);
    assert_eq!(spec.ports[0].section_name(), "main");
    let status = service.status::<MeshServiceStatus>().unwrap();
    assert_eq!(status.vips[0].ip, "241.0.0.0");
    assert_eq!(status.addresses[0].hostname, "web.svc.mesh.local");
    assert_eq!(status.dataplane_proxies.total, 1);
    assert_eq!(status.tls.status, Some(TlsStatus::NotReady));
    world.until(WORKLOAD, "web", |r| r.status.is_some()).await;
}

#[tokio::test]
async fn a_service_lists_all_its_identities() {
    let world = World::new(ControllerSettings::default());
    world.dataplane("web-1", "web", http_port(8080));
    let path = |n| format!("/{}/{n}/{{{{ label \"team\" }}}}", "a".repeat(1900));
    for n in 0..200 {
        let spec = json!({"selector": {"dataplane": {"matchLabels": {}}}, "spiffeID": {"path": path(n)}});
        world.put(MESH_IDENTITY, "default", &format!("id-{n}"), &[], spec);
    }
    let count = |service: &Resource| service.spec::<MeshService>().unwrap().identities.len();
    world.until(MESH_SERVICE, "web", |service| count(service) == 200).await;
}

#[tokio::test]
async fn a_workload_takes_no_name_of_a_service_of_another_zone() {
    let world = World::new(ControllerSettings::default());
    let name = model::names::synced_name("default", "pay", &["east"]);
    world.dataplane("web-1", &name, http_port(8080));
    world.until(WORKLOAD, &name, |_| true).await;
    assert_eq!(world.store.snapshot().count(MESH_SERVICE), 0);
}

#[tokio::test]
async fn a_port_change_keeps_the_address() {
    let world = World::new(ControllerSettings::default());
    world.dataplane("web-1", "web", http_port(8080));
    world.until(MESH_SERVICE, "web", |r| r.status.is_some()).await;
    world.dataplane("web-1", "web", http_port(9090));
    let port = |r: &Resource| r.spec::<MeshService>().unwrap().ports[0].port;
    let service = world.until(MESH_SERVICE, "web", |r| port(r) == 9090).await;
    assert_eq!(service.status::<MeshServiceStatus>().unwrap().vips[0].ip, "241.0.0.0");
}

#[tokio::test]
async fn a_service_without_dataplanes_waits_for_the_grace_period() {
    let grace = "kuma.io/deletion-grace-period-started-at";
    let world = World::new(ControllerSettings::default());
    world.dataplane("web-1", "web", http_port(8080));
    world.until(MESH_SERVICE, "web", |r| r.status.is_some()).await;
    world.delete(DATAPLANE, "web-1");
    world.until(MESH_SERVICE, "web", |r| r.label(grace).is_some()).await;
    world.dataplane("web-2", "web", http_port(8080));
    let back = world.until(MESH_SERVICE, "web", |r| r.label(grace).is_none()).await;
    assert_eq!(back.status::<MeshServiceStatus>().unwrap().vips[0].ip, "241.0.0.0");
}

#[tokio::test]
async fn a_service_is_deleted_after_its_grace_period_unless_a_route_serves_it() {
    let settings =
        ControllerSettings { deletion_grace_period: std::time::Duration::ZERO, ..ControllerSettings::default() };
    let world = World::new(settings);
    world.dataplane("web-1", "web", http_port(8080));
    world.dataplane("api-1", "api", http_port(8080));
    let named = |name: &str| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}, "port": 8080});
    let route =
        json!({"to": [{"targetRef": named("api"), "rules": [{"default": {"backendRefs": [named("api-v2")]}}]}]});
    world.put(model::registry::MESH_TCP_ROUTE, "default", "canary", &[], route);
    for name in ["api", "web"] {
        world.until(MESH_SERVICE, name, |r| r.status.is_some()).await;
        world.delete(DATAPLANE, &format!("{name}-1"));
    }
    let mut watch = world.store.watch(None, KindFilter::All);
    while world.store.snapshot().list_kind(MESH_SERVICE).any(|service| &*service.key.name == "web") {
        watch.next().await.unwrap();
    }
    assert_eq!(world.store.snapshot().count(MESH_SERVICE), 1);
}

#[tokio::test]
async fn services_that_others_made_are_left_alone() {
    let world = World::new(ControllerSettings::default());
    world.put(MESH_SERVICE, "default", "web", &[("kuma.io/origin", "zone")], json!({"ports": [{"port": 1}]}));
    world.dataplane("web-1", "web", http_port(8080));
    world.until(WORKLOAD, "web", |_| true).await;
    let service = world.until(MESH_SERVICE, "web", |r| r.status.is_some()).await;
    assert_eq!(service.spec::<MeshService>().unwrap().ports[0].port, 1);
}

#[tokio::test]
async fn an_identity_gets_its_authority_and_its_trust_and_services_their_names() {
    let world = World::new(ControllerSettings::default());
    world.dataplane("web-1", "web", http_port(8080));
    world.put(
        MESH_IDENTITY,
        "default",
        "main",
        &[("kuma.io/origin", "zone")],
        json!({"selector": {"dataplane": {"matchLabels": {}}},
               "provider": {"type": "Bundled", "bundled": {"autogenerate": {"enabled": true},
                                                            "insecureAllowSelfSigned": true}}}),
    );
    let ready = |r: &Resource| r.status::<MeshIdentityStatus>().and_then(|s| s.condition("Ready")).is_some();
    let identity = world.until(MESH_IDENTITY, "main", ready).await;
    assert!(identity.spec::<MeshIdentity>().is_some());
    let trust = world.until(MESH_TRUST, "main", |_| true).await;
    assert_eq!(trust.spec::<MeshTrust>().unwrap().trust_domain, "default.default.mesh.local");
    assert_eq!(trust.spec::<MeshTrust>().unwrap().ca_bundles.len(), 1);
    let tls = |r: &Resource| r.status::<MeshServiceStatus>().is_some_and(|s| s.tls.status == Some(TlsStatus::Ready));
    let service = world.until(MESH_SERVICE, "web", tls).await;
    let spec = service.spec::<MeshService>().unwrap();
    assert_eq!(spec.identities[0].value, "spiffe://default.default.mesh.local/workload/web");

    world.delete(MESH_IDENTITY, "main");
    let mut watch = world.store.watch(None, KindFilter::All);
    while world.store.snapshot().count(SECRET) > 0 {
        watch.next().await.unwrap();
    }
    assert_eq!(world.store.snapshot().count(MESH_TRUST), 1);
}

#[tokio::test]
async fn the_trust_domain_changes_only_when_the_identity_is_created_again() {
    let world = World::new(ControllerSettings::default());
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec = json!({"selector": {}, "provider": {"type": "Bundled", "bundled": bundled}});
    let put = |zone| world.put(MESH_IDENTITY, "default", "main", &[("kuma.io/zone", zone)], spec.clone());
    let is_recorded = |r: &Resource| r.status::<MeshIdentityStatus>().is_some_and(|s| s.trust_domain.is_some());
    for zone in ["old", "new"] {
        put(zone);
        let identity = world.until(MESH_IDENTITY, "main", is_recorded).await;
        assert_eq!(model::kinds::mesh_identity::trust_domain(&identity, zone).unwrap(), "default.old.mesh.local");
    }
    world.delete(MESH_IDENTITY, "main");
    put("new");
    let is_new = |r: &Resource| r.spec::<MeshTrust>().unwrap().trust_domain == "default.new.mesh.local";
    assert_eq!(world.until(MESH_TRUST, "main", is_new).await.spec::<MeshTrust>().unwrap().ca_bundles.len(), 1);
}

#[tokio::test]
async fn an_identity_adds_no_authority_to_a_trust_of_the_global_control_plane() {
    let world = World::new(ControllerSettings::default());
    let bundles = json!([{"type": "Pem", "pem": {"value": "of west"}}]);
    let trust = json!({"trustDomain": "default.west.mesh.local", "caBundles": bundles});
    let labels = [("kuma.io/origin".to_owned(), "global".to_owned())].into();
    let put =
        Txn::new().put(Key::new(MESH_TRUST, "default", "west"), labels, (MESH_TRUST.codec.decode)(trust).unwrap());
    world.store.commit(put).await.unwrap();
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec = json!({"selector": {}, "provider": {"type": "Bundled", "bundled": bundled}});
    world.put(MESH_IDENTITY, "default", "west", &[], spec);
    let created = |r: &Resource| r.status::<MeshIdentityStatus>()?.condition("MeshTrustCreated").cloned();
    let identity = world.until(MESH_IDENTITY, "west", |r| created(r).is_some()).await;
    assert_eq!(created(&identity).unwrap().reason, "MeshTrustCreationError");
    let trust = world.until(MESH_TRUST, "west", |_| true).await;
    assert_eq!(trust.spec::<MeshTrust>().unwrap().ca_bundles.len(), 1);
}

#[tokio::test]
async fn meshes_take_turns_with_their_new_authorities() {
    let world = World::new(ControllerSettings::default());
    world.put(MESH, "", "crowded", &[], json!({}));
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec = json!({"selector": {}, "provider": {"type": "Bundled", "bundled": bundled}});
    for number in 0..12 {
        world.put(MESH_IDENTITY, "crowded", &format!("identity-{number}"), &[], spec.clone());
    }
    world.put(MESH_IDENTITY, "default", "main", &[], spec);
    // Without a deadline: signing keys take long on a busy machine.
    let mut watch = world.store.watch(None, KindFilter::All);
    while world.store.snapshot().count(MESH_TRUST) < 13 {
        watch.next().await.unwrap();
    }
    let trust = world.until(MESH_TRUST, "main", |_| true).await;
    let state = world.store.snapshot();
    let later = state.in_mesh(MESH_TRUST, "crowded").filter(|other| other.meta.version > trust.meta.version);
    assert_eq!(later.count(), 5, "four in the first pass, and three beside that of the other mesh");
}

#[tokio::test]
async fn an_authority_that_may_not_sign_itself_is_reported() {
    let world = World::new(ControllerSettings::default());
    let provider = json!({"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}}});
    let spec = json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": provider});
    world.put(MESH_IDENTITY, "default", "main", &[], spec);
    let identity = world.until(MESH_IDENTITY, "main", |r| r.status.is_some()).await;
    let provider = identity.status::<MeshIdentityStatus>().unwrap().condition("Provider").unwrap().clone();
    assert_eq!(provider.message, "self-signed certificates are not allowed");
    assert_eq!(world.store.snapshot().count(SECRET), 0);
}

#[tokio::test]
async fn an_identity_is_not_ready_when_its_authority_has_expired() {
    let world = World::new(ControllerSettings::default());
    // It expires in two seconds, when nothing else happens.
    let issued = clock::now() - SignedDuration::from_hours(10 * 365 * 24) + SignedDuration::from_secs(2);
    let pair = generate_for_hosts(&["old".to_owned()], Purpose::Server, KeyAlgorithm::P256, issued).unwrap();
    let inline = |value: &str| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
    let ca = json!({"certificate": inline(&pair.certificate_pem), "privateKey": inline(&pair.key_pem)});
    let provider = json!({"type": "Bundled", "bundled": {"ca": ca, "insecureAllowSelfSigned": true}});
    world.put(MESH_IDENTITY, "default", "main", &[], json!({"selector": {"dataplane": {}}, "provider": provider}));
    let has_expired = |identity: &Resource| {
        let provider = identity.status::<MeshIdentityStatus>().and_then(|status| status.condition("Provider"));
        provider.is_some_and(|provider| provider.message.starts_with("cert[0]: has expired at"))
    };
    world.until(MESH_IDENTITY, "main", has_expired).await;
}

#[tokio::test]
async fn an_authority_does_not_pass_for_a_secret_of_tokens() {
    let world = World::new(ControllerSettings::default());
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let name = "dataplane-token-revocations";
    let provider = json!({"type": "Bundled", "bundled": bundled});
    world.put(MESH_IDENTITY, "default", name, &[], json!({"selector": {"dataplane": {}}, "provider": provider}));
    let identity = world.until(MESH_IDENTITY, name, |r| r.status.is_some()).await;
    let provider = identity.status::<MeshIdentityStatus>().unwrap().condition("Provider").unwrap();
    assert!(provider.message.contains("reserved"), "{provider:?}");
    assert_eq!(world.store.snapshot().count(SECRET), 0);
}

#[tokio::test]
async fn a_new_service_takes_mtls_while_a_further_identity_is_not_ready() {
    let world = World::new(ControllerSettings::default());
    world.dataplane("plain-1", "plain", http_port(8080));
    world
        .until(MESH_SERVICE, "plain", |r| r.status::<MeshServiceStatus>().is_some_and(|s| s.tls.status.is_some()))
        .await;
    for (name, may_sign) in [("broken", false), ("main", true)] {
        let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": may_sign});
        let spec = json!({"selector": {"dataplane": {}}, "provider": {"type": "Bundled", "bundled": bundled}});
        world.put(MESH_IDENTITY, "default", name, &[], spec);
    }
    let tls = |r: &Resource| r.status::<MeshServiceStatus>().is_some_and(|s| s.tls.status == Some(TlsStatus::Ready));
    let record = Transition::record("default", false);
    let read_step = || world.store.snapshot().record(&record).filter(|it| it.next.is_some());
    let waiting = world.until(MESH_SERVICE, "plain", |_| read_step().is_some()).await;
    assert!(!tls(&waiting), "its proxy may not have a certificate yet");
    let acknowledged = record.encode(&Transition { is_acknowledged: true, ..read_step().unwrap() }).unwrap();
    world.store.commit_at(&Txn::new().put(record.key(), Labels::new(), acknowledged), clock::now()).unwrap();
    world.dataplane("web-1", "web", http_port(8080));
    world.until(MESH_SERVICE, "web", tls).await;
}

#[tokio::test]
async fn a_new_service_takes_mtls_without_a_trust() {
    let world = World::new(ControllerSettings::default());
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": false});
    let spec = json!({"selector": {"dataplane": {}}, "provider": {"type": "Bundled", "bundled": bundled}});
    world.put(MESH_IDENTITY, "default", "broken", &[], spec);
    world.dataplane("web-1", "web", http_port(8080));
    let tls = |r: &Resource| r.status::<MeshServiceStatus>().and_then(|s| s.tls.status.clone());
    assert_eq!(tls(&*world.until(MESH_SERVICE, "web", |r| tls(r).is_some()).await), Some(TlsStatus::Ready));
}

#[tokio::test]
async fn an_older_service_takes_no_hostname_by_new_labels() {
    let world = World::new(ControllerSettings::default());
    let put = async |name, display_name, expected| {
        let labels = [("kuma.io/origin", "zone"), ("kuma.io/display-name", display_name)];
        world.put(MESH_SERVICE, "default", name, &labels, json!({"ports": [{"port": 1}]}));
        world
            .until(MESH_SERVICE, name, |r| {
                r.status::<MeshServiceStatus>().is_some_and(|s| s.addresses.len() == expected)
            })
            .await;
    };
    put("a", "old", 1).await;
    put("b", "pay", 1).await;
    put("a", "pay", 0).await;
}

#[tokio::test]
async fn two_services_never_share_a_hostname() {
    let world = World::new(ControllerSettings::default());
    let labels = [("kuma.io/origin", "zone"), ("kuma.io/display-name", "same")];
    world.put(MESH_SERVICE, "default", "a", &labels, json!({"ports": [{"port": 1}]}));
    world.put(MESH_SERVICE, "default", "b", &labels, json!({"ports": [{"port": 1}]}));
    let first = world.until(MESH_SERVICE, "a", |r| r.status.is_some()).await;
    let second = world.until(MESH_SERVICE, "b", |r| r.status.is_some()).await;
    assert_eq!(first.status::<MeshServiceStatus>().unwrap().addresses.len(), 1);
    let second = second.status::<MeshServiceStatus>().unwrap();
    assert!(second.addresses.is_empty());
    let condition = &second.hostname_generators[0].conditions[0];
    assert_eq!(
        (condition.reason.as_str(), condition.message.as_str()),
        ("Collision", "Hostname collision with MeshService: b")
    );
}

#[tokio::test]
async fn policies_tell_whether_their_backends_exist_and_backends_whether_they_are_used() {
    let world = World::new(ControllerSettings::default());
    let reference = json!({"kind": "MeshOpenTelemetryBackend", "labels": {"team": "web"}});
    let backend = json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": reference}});
    world.put(MESH_METRIC, "default", "metrics", &[], json!({"default": {"backends": [backend]}}));
    let says = |kind: &'static str, message: &'static str| {
        move |resource: &Resource| {
            let status = resource.status::<ConditionsStatus>();
            status.and_then(|status| status.condition(kind)).is_some_and(|condition| condition.message == message)
        }
    };
    let missing = says("BackendRefsResolved", "Unresolved MeshOpenTelemetryBackend references: labels:team=web");
    world.until(MESH_METRIC, "metrics", missing).await;
    world.put(MESH_OPEN_TELEMETRY_BACKEND, "default", "collector", &[("team", "web")], json!({}));
    let found = says("BackendRefsResolved", "All MeshOpenTelemetryBackend references are resolved");
    world.until(MESH_METRIC, "metrics", found).await;
    let used = says("ReferencedByPolicies", "Referenced by 1 policy backend(s)");
    world.until(MESH_OPEN_TELEMETRY_BACKEND, "collector", used).await;
    world.delete(MESH_METRIC, "metrics");
    let unused = says("ReferencedByPolicies", "Not referenced by any observability policy");
    world.until(MESH_OPEN_TELEMETRY_BACKEND, "collector", unused).await;
}
