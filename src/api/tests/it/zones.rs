//! A global control plane with two replicas. The zone east is connected to the other one, the zone west to none.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::{ApiState, Settings};
use api_types::{NamedResource, ZoneRefusal, ZoneVitals};
use futures::FutureExt;
use futures::future::BoxFuture;
use model::labels::{DISPLAY_NAME, Site, ZONE as ZONE_LABEL};
use model::registry::{DATAPLANE, MESH, MESH_TIMEOUT, ZONE, ZONE_INSIGHT};
use model::{Key, Labels};
use serde_json::{Value, json};
use status::{
    AdminPageQuestion, ProxyConfigQuestion, StatusService, ZoneConnections, ZonePropagationQuestion, ZoneReply,
    ZoneRequest,
};
use store::{MemoryStore, Store, Txn};

use crate::raft_routes::Noted;
use crate::server::Server;

/// Zones that repeat what they are asked.
struct Zones(Vec<&'static str>);

impl ZoneConnections for Zones {
    fn ask(&self, zone: &str, question: ZoneRequest) -> BoxFuture<'static, ZoneReply> {
        let reply = match zone {
            "kuma" => ZoneReply::Unsupported("it runs Kuma".to_owned()),
            _ if self.0.contains(&zone) => reply(&question),
            _ => ZoneReply::NotConnected,
        };
        async move { reply }.boxed()
    }

    fn vitals(&self) -> BTreeMap<String, ZoneVitals> {
        let resource =
            NamedResource { kind: "MeshTimeout".to_owned(), mesh: "default".to_owned(), name: "slow".to_owned() };
        let refused_by_zone = vec![ZoneRefusal { resource, reason: "no".to_owned() }];
        let vitals = ZoneVitals { replicas: Some(3), refused_by_zone, ..ZoneVitals::default() };
        self.0.iter().map(|zone| ((*zone).to_owned(), vitals.clone())).collect()
    }
}

fn reply(question: &ZoneRequest) -> ZoneReply {
    let answer = match question {
        ZoneRequest::Admin(AdminPageQuestion { dataplane, .. }) if dataplane == "large" => "x".repeat(41 << 20),
        ZoneRequest::Admin(AdminPageQuestion { dataplane, .. }) if dataplane == "guesses" => {
            json!({"a": {"inline_bytes": "MTIzNA=="}}).to_string()
        }
        ZoneRequest::Propagation(ZonePropagationQuestion { revision: 3, .. }) => {
            format!(r#"{{"x":[{}0]}}"#, "[[[[]]]],".repeat(200_000))
        }
        ZoneRequest::Admin(AdminPageQuestion { mesh, dataplane, request }) => {
            format!("{mesh}/{dataplane}{}", request.path())
        }
        ZoneRequest::Config(ProxyConfigQuestion { mesh, dataplane, shadow, diff }) => {
            json!([mesh, dataplane, shadow, diff]).to_string()
        }
        ZoneRequest::Query(query) if query.starts_with(r#"{"filteredFaults":"#) => return reply(&ZoneRequest::Faults),
        ZoneRequest::Query(_) => return ZoneReply::Unsupported("it runs Kuma".to_owned()),
        ZoneRequest::Faults => {
            let fault = json!({"mesh": "default", "dataplane": "web-1", "reason": "RejectedByEnvoy",
                "origins": [], "message": "no"});
            json!({"total": 1, "items": [fault]}).to_string()
        }
        ZoneRequest::Propagation(ZonePropagationQuestion { revision: 1, .. }) => return ZoneReply::Unconcerned,
        ZoneRequest::Propagation(ZonePropagationQuestion { revision, .. }) => {
            let pending = json!({"mesh": "default", "name": "web-1", "forMs": 3});
            let status = json!({"revision": revision, "current": 9, "complete": false, "folded": true, "concerned": 2,
                "acknowledged": 1, "pending": [pending], "rejected": [], "replicas": 3, "unknown": [],
                "online": 2, "offline": [], "unapplied": [], "warnings": []});
            status.to_string()
        }
    };
    ZoneReply::Answer(answer)
}

async fn put(store: &MemoryStore, key: Key, labels: &[(&str, &str)], spec: Value) {
    let labels: Labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let spec = (key.kind.codec.decode)(spec).unwrap();
    store.commit(Txn::new().put(key, labels, spec)).await.unwrap();
}

async fn global() -> Server {
    let store = Arc::new(MemoryStore::new());
    put(&store, Key::global(MESH, "default"), &[], json!({})).await;
    for (zone, name) in [("east", "web-1"), ("west", "web-2")] {
        put(&store, Key::global(ZONE, zone), &[], json!({"enabled": zone == "east"})).await;
        let networking = json!({"networking": {"address": "10.0.0.1"}});
        put(&store, Key::new(DATAPLANE, "default", name), &[(DISPLAY_NAME, "web"), (ZONE_LABEL, zone)], networking)
            .await;
    }
    let left = json!({"connectTime": "2026-01-01T00:00:00Z", "disconnectTime": "2026-01-02T00:00:00Z"});
    put(&store, Key::global(ZONE_INSIGHT, "west"), &[], json!({"subscriptions": [left]})).await;
    let settings = Settings { site: Site::Global, ..Settings::default() };
    let replica = |zones: Vec<&'static str>| {
        let mut components = settings.new_components(Arc::clone(&store) as Arc<dyn Store>);
        components.zones = Some(Arc::new(Zones(zones)));
        components
    };
    let others = vec![Arc::new(StatusService::new(replica(vec!["east"])))];
    let mut components = replica(Vec::new());
    components.peers = Some(Arc::new(Noted::with(others)));
    Server::with_state(store, ApiState::with_status(Arc::new(StatusService::new(components)), settings))
}

#[tokio::test]
async fn a_proxy_is_inspected_through_the_replica_that_has_its_zone() {
    let server = global().await;
    let of_east = async |what: &str| server.local(&format!("GET /meshes/default/dataplanes/web-1/{what}"), None).await;
    assert_eq!(of_east("stats").await.text, "default/web/stats?usedonly=");
    assert_eq!(of_east("clusters?format=json").await.text, "default/web/clusters?format=json");
    assert_eq!(of_east("_config?shadow=true").await.json(), json!(["default", "web", true, false]));
    assert_eq!(of_east("_faults").await.json()["items"][0]["zone"], "east");
    for (what, detail) in [
        (
            "stats",
            "couldn't execute Stats operation, zone is offline (zone west: it has not been connected since 2026-",
        ),
        ("_config", "zone west: it has not been connected since 2026-01-02T00:00:00Z"),
    ] {
        let answer = server.local(&format!("GET /meshes/default/dataplanes/web-2/{what}"), None).await;
        assert_eq!(answer.status, 400, "{what}");
        assert!(answer.json()["detail"].as_str().unwrap().starts_with(detail), "{}", answer.text);
    }
    let silent = json!([{"zone": "west", "why": "it has not been connected since 2026-01-02T00:00:00Z"}]);
    assert_eq!(server.local("GET /meshes/default/dataplanes/web-2/_faults", None).await.json()["unknown"], silent);
}

#[tokio::test]
async fn faults_distinguish_a_zone_of_kuma_from_one_that_does_not_answer() {
    let server = global().await;
    put(&server.store, Key::global(ZONE, "kuma"), &[], json!({})).await;
    let unknown = server.local("GET /faults", None).await.json()["unknown"].take();
    assert_eq!(unknown[0], json!({"zone": "kuma", "why": "it runs Kuma", "unsupported": true}));
    assert_eq!((&unknown[1]["zone"], &unknown[1]["unsupported"]), (&json!("west"), &Value::Null));
}

#[tokio::test]
async fn faults_of_a_missing_resource_are_not_found() {
    let server = global().await;
    for path in ["default/dataplanes/nope", "default/meshtimeouts/nope", "nope/dataplanes/web-1"] {
        assert_eq!(server.local(&format!("GET /meshes/{path}/_faults"), None).await.status, 404, "{path}");
    }
}

#[tokio::test]
async fn it_is_shown_how_zones_do() {
    let shown = global().await.local("GET /zones/_vitals", None).await.json();
    let east = &shown["items"][0];
    let west = &shown["items"][1];
    assert_eq!((&east["online"], &east["replicas"], &east["enabled"]), (&json!(true), &json!(3), &json!(true)));
    assert_eq!(
        east["refusedByZone"][0],
        json!({"type": "MeshTimeout", "mesh": "default", "name": "slow", "reason": "no"})
    );
    let verdict = &west["verdict"];
    assert_eq!(
        [&verdict["tone"], &verdict["title"], &shown["verdict"]["tone"]],
        ["bad", "Zone west is cut off.", "bad"]
    );
    let expected =
        json!({"name": "west", "enabled": false, "online": false, "since": "2026-01-02T00:00:00Z", "verdict": verdict});
    assert_eq!(west, &expected);
    let answer = Server::new().local("GET /zones/_vitals", None).await;
    assert_eq!((answer.status, &answer.json()["detail"]), (404, &json!("only a global control plane has zones")));
}

#[tokio::test]
async fn propagation_covers_the_proxies_of_all_zones() {
    let server = global().await;
    let silent = json!([{"zone": "west", "why": "it has not been connected since 2026-01-02T00:00:00Z"}]);
    let pending = json!({"zone": "east", "mesh": "default", "name": "web-1", "forMs": 3});
    let total = server.local("GET /propagation?revision=2", None).await.json();
    assert_eq!((&total["complete"], &total["concerned"], &total["zones"]), (&json!(false), &json!(2), &json!(1)));
    assert_eq!((&total["pending"][0], &total["unknown"]), (&pending, &silent));
    let unconcerned = server.local("GET /propagation?revision=1", None).await.json();
    assert_eq!((&unconcerned["concerned"], &unconcerned["unknown"]), (&json!(0), &silent));
    assert_eq!(server.local("GET /propagation?revision=99", None).await.status, 404);

    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "1s"}}]);
    put(&server.store, Key::new(MESH_TIMEOUT, "default", "slow"), &[], json!({"to": to})).await;
    let newest = server.store.snapshot().revision();
    let refused = server.local(&format!("GET /propagation?revision={newest}"), None).await.json();
    let refusal = json!({"zone": "east", "type": "MeshTimeout", "mesh": "default", "name": "slow", "reason": "no"});
    assert_eq!(refused["refusedByZones"], json!([refusal]));
    let list = server.local("GET /meshes/default/meshtimeouts/slow/_faults", None).await.json();
    assert_eq!((&list["items"][0]["reason"], &list["unknown"]), (&json!("RefusedByZoneSync"), &silent));
}

#[tokio::test]
async fn answers_of_a_zone_get_limited_memory() {
    let store = global().await.store;
    let labels = [(ZONE_LABEL, "west")];
    let spec = json!({"networking": {"address": "10.0.0.1"}});
    put(&store, Key::new(DATAPLANE, "default", "large"), &labels, spec).await;
    let settings = Settings { site: Site::Global, ..Settings::default() };
    let mut components = settings.new_components(Arc::clone(&store) as Arc<dyn Store>);
    components.zones = Some(Arc::new(Zones(vec!["west"])));
    let server = Server::with_state(store, ApiState::with_status(Arc::new(StatusService::new(components)), settings));
    for path in ["/meshes/default/dataplanes/large/stats", "/propagation?revision=3"] {
        assert!(server.local(&format!("GET {path}"), None).await.text.contains("too many"), "{path}");
    }
}

#[tokio::test]
async fn a_zone_confirms_no_guess_of_a_secret_that_it_is_not_sent() {
    use model::registry::{MESH_EXTERNAL_SERVICE, SECRET};

    let server = global().await;
    let labels = [(DISPLAY_NAME, "guesses"), (ZONE_LABEL, "east")];
    let dataplane = json!({"networking": {"address": "10.0.0.1"}});
    put(&server.store, Key::new(DATAPLANE, "default", "guesses-1"), &labels, dataplane).await;
    put(&server.store, Key::new(SECRET, "default", "pin"), &[], json!({"data": "MTIzNA=="})).await;
    let pin = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "pin"}});
    let service = json!({"match": {"port": 443}, "tls": {"enabled": true, "verification": {"caCert": pin}}});
    for origin in ["zone", "global"] {
        let key = Key::new(MESH_EXTERNAL_SERVICE, "default", "bank");
        put(&server.store, key, &[(model::labels::ORIGIN, origin)], service.clone()).await;
        let dump = server.local("GET /meshes/default/dataplanes/guesses-1/xds", None).await;
        assert_eq!((dump.status, dump.text.contains("MTIzNA==")), (200, true), "{}", dump.text);
    }
}

#[tokio::test]
async fn a_preview_is_partial_without_a_zone_of_kuma_or_one_that_is_offline() {
    let report = global().await.local("POST /preview", Some(json!({}))).await.json();
    assert_eq!(report["unknown"][0], json!({"zone": "east", "why": "it runs Kuma", "unsupported": true}));
    assert!(report["unknown"][1]["zone"] == "west" && report["complete"] == false, "{report}");
}

#[tokio::test]
async fn peers_filter_their_faults() {
    let store = Arc::new(MemoryStore::new());
    let keys = ["web", "db"].map(|name| Key::new(model::registry::MESH_SERVICE, "default", name));
    put(&store, Key::global(MESH, "default"), &[], json!({})).await;
    put(&store, Key::global(ZONE, "east"), &[], json!({})).await;
    for key in &keys {
        put(&store, key.clone(), &[], json!({"ports": [{"port": 80}]})).await;
    }
    let state = store.snapshot();
    let filter = status::StatusFilter::new("default", state.get(&keys[0]).map(Arc::as_ref));
    let new_replica = || Settings::default().new_components(Arc::clone(&store) as Arc<dyn Store>);
    let faults = keys.map(|key| model::Fault::new(&key, model::FaultReason::InvalidResource, &*key.name));
    let mut other = new_replica();
    other.unapplied_sources.push(Arc::new(move || faults.to_vec()));
    let mut components = new_replica();
    components.peers = Some(Arc::new(Noted::with(vec![Arc::new(StatusService::new(other))])));
    components.zones = Some(Arc::new(Zones(vec!["east"])));
    let list = StatusService::new(components).faults.collect_faults(&state, None, Some(&filter)).await.unwrap();
    // The fault of the zone has the message "no".
    assert_eq!(Vec::from_iter(list.items.iter().map(|it| &*it.message)), ["web", "no"]);
    assert_eq!(list.unknown, []);
}
