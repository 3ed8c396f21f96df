//! Writes of permissions with conditions: their warnings, and replicas that would ignore them.

use std::sync::Arc;
use std::time::Duration;

use api::{ApiState, Settings};
use futures::FutureExt;
use futures::future::BoxFuture;
use model::FaultReason;
use model::registry::peer_schema::PeerSchema;
use serde_json::{Value, json};
use status::{PeerReplica, ReplicaPeers, ReplicaReply, StatusService};
use store::{MemoryStore, Store};

use crate::raft_routes::Noted;
use crate::server::{Answer, Server};

/// A replica that reports this schema. With that of Kuma, its answer about the schema is not usable.
struct EarlierReplica(Arc<StatusService>, PeerSchema);

impl ReplicaPeers for EarlierReplica {
    fn ask(&self, question: &Value, _: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>> {
        let Self(status, schema) = self;
        let mut faults = status.faults.own_faults();
        faults.replicas[0].features = schema.list_names();
        let answer = Ok(match question.as_str() {
            Some("unapplied") => json!(faults),
            Some("features") if *schema != PeerSchema::Kuma => json!(schema.list_names()),
            _ => Value::Null,
        });
        vec![std::future::ready(ReplicaReply { id: 8, address: "b:1".to_owned(), answer }).boxed()]
    }

    fn members(&self) -> Vec<PeerReplica> {
        vec![PeerReplica::default(); 2]
    }
}

async fn put(server: &Server, kind: &str, name: &str, conf: Value) -> Answer {
    let policy = json!({"type": kind, "mesh": "m", "name": name, "spec": {"rules": [{"default": conf}]}});
    server.local(&format!("PUT /meshes/m/{}s/{name}", kind.to_lowercase()), Some(policy)).await
}

async fn allow(server: &Server, name: &str, entry: Value) -> Answer {
    put(server, "MeshTrafficPermission", name, json!({"allow": [entry]})).await
}

fn prefix(value: &str) -> Value {
    json!({"type": "Prefix", "value": value})
}

/// A replica with `schema` gets the first entry, but not the second one, of which it would ignore `part`.
async fn check_refusal(schema: PeerSchema, list: &str, [known, unknown]: [Value; 2], part: &str) {
    let store = Arc::new(MemoryStore::new());
    let replica = |peers: Option<Arc<dyn ReplicaPeers>>| {
        let mut components = Settings::default().new_components(Arc::clone(&store) as Arc<dyn Store>);
        components.peers = peers;
        Arc::new(StatusService::new(components))
    };
    let groups = [
        replica(Some(Arc::new(EarlierReplica(replica(None), schema)))),
        replica(Some(Arc::new(Noted::with(vec![replica(None)])))),
    ];
    let [mixed, upgraded] =
        groups.clone().map(|it| Server::with_state(Arc::clone(&store), ApiState::with_status(it, Settings::default())));
    mixed.mesh("m").await;
    let write = async |server, name, entry| put(server, "MeshTrafficPermission", name, json!({list: [entry]})).await;
    assert_eq!(write(&mixed, "known", &known).await.status, 201);
    let refused = write(&mixed, "unknown", &unknown).await;
    let message = format!("replica 8 at b:1 runs an earlier release that ignores {part}: upgrade all replicas first");
    assert!(refused.status == 400 && refused.text.contains(&message), "{}", refused.text);
    assert_eq!(write(&upgraded, "unknown", &unknown).await.status, 201);
    for (status, expected) in groups.iter().zip([&[FaultReason::OutdatedReplica][..], &[]]) {
        assert_eq!(
            Vec::from_iter(status.faults.collect_replica_faults().await.items.iter().map(|it| it.reason)),
            expected
        );
    }
}

#[tokio::test]
async fn conditions_are_refused_while_a_replica_reports_no_usable_schema() {
    let entries = [json!({"spiffeID": prefix("spiffe://td/")}), json!({"method": "GET"})];
    check_refusal(PeerSchema::Kuma, "allow", entries, "conditions of permissions").await;
}

#[tokio::test]
async fn a_new_field_is_refused_while_a_replica_runs_the_previous_release() {
    let entries = [json!({"method": "GET", "includePlaintext": false}), json!({"method": "GET"})];
    check_refusal(PeerSchema::Previous, "deny", entries, "the field spec.rules.default.deny.includePlaintext").await;
}

#[tokio::test]
async fn the_path_type_of_routes_is_stored_as_prefix() {
    let server = Server::new();
    server.mesh("m").await;
    assert_eq!(allow(&server, "p", json!({"path": {"type": "PathPrefix", "value": "/orders"}})).await.status, 201);
    let stored = server.local("GET /meshes/m/meshtrafficpermissions/p", None).await.text;
    assert!(stored.contains("\"Prefix\"") && !stored.contains("PathPrefix"), "{stored}");
}

#[tokio::test]
async fn likely_mistakes_get_a_hint() {
    let server = Server::new();
    server.mesh("m").await;
    server.dataplane("m", "web").await;
    allow(&server, "all", json!({"spiffeID": prefix("spiffe://td/")})).await;
    for (entry, hint, is_given) in [
        (json!({"path": "/orders"}), "expected {type: Exact|Prefix|PathPrefix, value: ...}", true),
        (json!({"grpc": {"service": "Orders"}}), "has a package", true),
        (json!({"grpc": {"service": "shop.Orders"}}), "has a package", false),
        (json!({"spiffeID": prefix("spiffe://td/a"), "method": "GET"}), "restrict nothing", true),
        (json!({"spiffeID": prefix("spiffe://other/a"), "method": "GET"}), "restrict nothing", false),
    ] {
        let text = allow(&server, "p", entry).await.text;
        assert_eq!(text.contains(hint), is_given, "{text}");
    }
    let issuer = "https://login.example";
    let rule =
        json!({"issuer": issuer, "audiences": ["a"], "outputClaimToHeaders": [{"header": "x-user", "claim": "sub"}]});
    allow(&server, "p", json!({"jwt": {"issuer": issuer}})).await;
    for name in ["first", "last"] {
        put(&server, "MeshRequestAuthentication", name, json!({"jwtRules": [rule]})).await;
    }
    for name in ["first", "last"] {
        let text = server.local(&format!("DELETE /meshes/m/meshrequestauthentications/{name}"), None).await.text;
        assert!(text.contains("forge x-user") && text.contains("matches no request") == (name == "last"), "{text}");
    }
}

#[tokio::test]
async fn a_new_prefix_is_stored_as_whole_segments_and_a_stored_one_as_it_is() {
    let server = Server::new();
    server.mesh("m").await;
    let web = json!({"spiffeID": prefix("spiffe://td/web")});
    let kind = model::registry::MESH_TRAFFIC_PERMISSION;
    let spec = kind.codec.admit(json!({"rules": [{"default": {"allow": [web]}}]})).unwrap();
    let labels = [("kuma.io/origin".to_owned(), "zone".to_owned())].into();
    server.store.commit(store::Txn::new().put(model::Key::new(kind, "m", "old"), labels, spec)).await.unwrap();
    for (name, is_rewritten) in [("old", false), ("new", true), ("new", true)] {
        let answer = allow(&server, name, web.clone()).await;
        assert!(answer.status < 300 && answer.text.contains("is stored as") == is_rewritten, "{}", answer.text);
        let stored = server.local(&format!("GET /meshes/m/meshtrafficpermissions/{name}"), None).await.text;
        assert_eq!(stored.contains("spiffe://td/web/"), is_rewritten, "{stored}");
    }
}

#[tokio::test]
async fn tls_settings_without_enabled_are_refused() {
    let server = Server::new();
    server.mesh("m").await;
    for (tls, is_refused) in [(json!({"verification": {"mode": "Secured"}}), true), (json!({"enabled": true}), false)] {
        let spec = json!({"match": {"port": 443}, "tls": tls});
        let bank = json!({"type": "MeshExternalService", "mesh": "m", "name": "bank", "spec": spec});
        let answer = server.local("PUT /meshes/m/meshexternalservices/bank", Some(bank)).await;
        assert_eq!(answer.status, if is_refused { 400 } else { 201 }, "{}", answer.text);
        assert_eq!(answer.text.contains("spec.tls.enabled"), is_refused, "{}", answer.text);
    }
}
