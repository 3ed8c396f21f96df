//! A preview equals what the real writes do, changes nothing, and shows no secret.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use analysis::permissions::{CallerIdentity, InboundAccess, identity_of};
use api::{ApiState, Settings};
use controllers::{ControllerSettings, Index, Pass, ReconcileState, WorkSet, reconcile_all};
use diagnostics::InspectorSettings;
use model::registry;
use model::transition::Transition;
use policy::Shadow;
use serde_json::{Value, json};
use status::StatusService;
use store::{MemoryStore, Quota, QuotaTracker, Store};
use xds::{ContentHash, MeshView, ProxyConfig};

use crate::server::Server;

const WORKLOADS: [&str; 3] = ["web", "orders", "db"];

async fn start(settings: Settings) -> Server {
    let store = Arc::new(MemoryStore::new());
    let status = StatusService::new(settings.new_components(store.clone()));
    let inspection = InspectorSettings {
        controllers: Some(ControllerSettings::default()),
        ..InspectorSettings::new(&settings.site)
    };
    let state = ApiState::with_inspection(Arc::new(status), inspection, settings);
    let server = Server::with_state(store, state);
    server.mesh("default").await;
    server
}

async fn preview(server: &Server, request: Value) -> Value {
    let before = server.store.snapshot().revision();
    let answer = server.local("POST /preview", Some(request)).await;
    assert_eq!((answer.status, server.store.snapshot().revision()), (200, before), "{}", answer.text);
    answer.json()
}

/// Returns whether the write was accepted.
async fn write(server: &Server, method: &str, resource: &Value) -> bool {
    let kind = registry::by_name(resource["type"].as_str().unwrap()).unwrap();
    let name = resource["name"].as_str().unwrap();
    server.local(&format!("{method} /meshes/default/{}/{name}", kind.path), Some(resource.clone())).await.status < 300
}

/// Runs the controllers on all resources, until they write nothing.
pub(crate) async fn reconcile(server: &Server) {
    loop {
        let state = server.store.snapshot();
        let settings = ControllerSettings::default();
        let mut all = WorkSet::default();
        let index = Index::from_state(&state, &settings, &mut all);
        let mut pass = Pass::new(state, index, all, clock::now());
        reconcile_all(&mut pass, false, &settings, &mut ReconcileState::default());
        let txn = pass.finish(server.store.leadership().borrow().term).0;
        let record = Transition::record("default", false);
        let waiting = server.store.snapshot().record(&record).filter(|it| it.find_step().is_some());
        let txn = match (txn.ops.is_empty(), waiting) {
            (false, _) => txn,
            (true, None) => return,
            (true, Some(waiting)) => {
                let acknowledged = record.encode(&Transition { is_acknowledged: true, ..waiting }).unwrap();
                txn.put(record.key(), model::Labels::new(), acknowledged)
            }
        };
        server.store.commit(txn).await.unwrap();
    }
}

fn resource(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"type": kind, "mesh": "default", "name": name, "spec": spec})
}

fn identity(labels: &Value) -> Value {
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec = json!({"selector": {"dataplane": {"matchLabels": labels}}, "provider": {"type": "Bundled", "bundled": bundled}});
    resource("MeshIdentity", "identity", &spec)
}

fn timeout(name: &str, target: &Value, to: &Value, value: &str) -> Value {
    resource(
        "MeshTimeout",
        name,
        &json!({"targetRef": target, "to": [{"targetRef": to, "default": {"connectionTimeout": value}}]}),
    )
}

/// A resource that depends only on the seed. Some are invalid.
fn random_resource(seed: &str) -> Value {
    let pick = |what: &str, count: u64| {
        usize::try_from(ContentHash::from_content(format!("{seed}{what}").as_bytes()).0 % count).unwrap()
    };
    let own = WORKLOADS[pick("own", 3)];
    let other = WORKLOADS[pick("other", 3)];
    let name = ["a", "b"][pick("name", 2)];
    let labels = json!({"kuma.io/workload": own});
    let mesh = json!({"kind": "Mesh"});
    let target = if pick("target", 3) == 0 { mesh.clone() } else { json!({"kind": "Dataplane", "labels": labels}) };
    let service = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": other}});
    let inbound = |kind, conf: Value| resource(kind, name, &json!({"targetRef": target, "rules": [{"default": conf}]}));
    match pick("kind", 11) {
        0..3 => {
            let mut networking = json!({"address": format!("10.0.{}.{}", pick("own", 3), 1 + pick("address", 9)),
                "inbound": [{"port": 80, "protocol": (["http", "tcp"][pick("protocol", 2)])}]});
            if pick("transparent", 3) > 0 {
                networking["transparentProxying"] =
                    json!({"redirectPortInbound": 15006, "redirectPortOutbound": 15001});
            }
            json!({"type": "Dataplane", "mesh": "default", "name": format!("{own}-{name}"), "labels": labels, "networking": networking})
        }
        3..6 => {
            let (kind, end) = [("Exact", other), ("Prefix", "")][pick("match", 2)];
            let id = json!({"type": kind, "value": format!("spiffe://default.default.mesh.local/workload/{end}")});
            inbound("MeshTrafficPermission", json!({(["allow", "allow", "deny"][pick("list", 3)]): [{"spiffeID": id}]}))
        }
        6 => inbound("MeshTLS", json!({"mode": (["Strict", "Permissive"][pick("mode", 2)])})),
        7 => identity(&if pick("all", 4) == 0 { labels } else { json!({}) }),
        8 => resource(
            "MeshScope",
            name,
            &json!({"targetRef": target, "default": {"mode": (["All", "Permitted"][pick("mode", 2)])}}),
        ),
        _ => timeout(name, &target, [&mesh, &service][pick("to", 2)], ["1s", "2s", "3s", "soon"][pick("value", 4)]),
    }
}

/// What is generated from scratch for the stored resources.
struct Served {
    configs: BTreeMap<String, (Option<String>, Arc<ProxyConfig>)>,
    /// By the Dataplanes of the caller and the server.
    allowed: BTreeMap<[String; 2], bool>,
}

fn served(server: &Server) -> Served {
    let settings = Arc::clone(&ApiState::new(server.store.clone(), Settings::default()).inspector.views.settings);
    let view = MeshView::build("default", server.store.snapshot().iter(), &settings);
    let mut configs = BTreeMap::new();
    let mut allowed = BTreeMap::new();
    for entry in view.dataplanes() {
        let name = entry.name().to_string();
        let id = identity_of(&view, entry);
        for called in view.dataplanes() {
            let caller = CallerIdentity { spiffe_id: id.as_deref(), server_name: None };
            let allows = InboundAccess::all(&view, called).values().all(|access| access.allows(caller));
            allowed.insert([name.clone(), called.name().to_string()], allows);
        }
        let config = xds::inspect::config(&view, &name, &Arc::default(), Shadow::Excluded).unwrap();
        configs.insert(name, (id, config));
    }
    Served { configs, allowed }
}

fn strings(list: &Value) -> BTreeSet<&str> {
    list.as_array().into_iter().flatten().map(|item| item.as_str().unwrap()).collect()
}

/// Returns the number of changed proxies and calls.
fn compare(report: &Value, before: &Served, after: &Served) -> [usize; 2] {
    let mesh = &report["meshes"][0];
    let versions = |served: &Served, name: &str| {
        served
            .configs
            .get(name)
            .map(|(id, config)| (id.clone(), config.iter().map(|it| it.version).collect::<Vec<_>>()))
    };
    let names = before.configs.keys().chain(after.configs.keys()).map(String::as_str);
    let changed: BTreeSet<_> = names.filter(|name| versions(before, name) != versions(after, name)).collect();
    assert_eq!(strings(&mesh["changedProxies"]), changed, "{report:#}");

    let flipped = after.allowed.iter().filter(|(call, now)| before.allowed.get(*call) == Some(&!**now));
    let real: BTreeSet<_> =
        flipped.map(|(call, now)| (call.each_ref().map(|it| it.split_once('-').unwrap().0), *now)).collect();
    let mut previewed = BTreeSet::new();
    for (field, allowed) in [("allowedCalls", true), ("deniedCalls", false)] {
        for call in mesh[field]["items"].as_array().into_iter().flatten() {
            for caller in strings(&call["callers"]["items"]).into_iter().filter(|it| WORKLOADS.contains(it)) {
                let servers = strings(&call["servers"]["items"]).into_iter();
                previewed.extend(servers.map(|server| ([caller, server.trim_end_matches(":80")], allowed)));
            }
        }
    }
    assert_eq!(previewed, real, "{report:#}");
    [changed.len(), real.len()]
}

#[tokio::test]
async fn a_preview_equals_the_difference_after_the_real_writes() {
    let server = start(Settings::default()).await;
    let mut totals = [0, 0];
    let mut accepted = BTreeSet::new();
    let mut before = served(&server);
    for step in 0..60 {
        let apply: Vec<_> = (0..=step % 2).map(|at| random_resource(&format!("{step}/{at}"))).collect();
        // Another CA would wait for proxies.
        let delete = Vec::from_iter(
            Some(random_resource(&format!("{step}"))).filter(|it| step % 3 == 0 && it["type"] != "MeshIdentity"),
        );
        let report = preview(&server, json!({"apply": apply, "delete": delete})).await;
        let writes = apply.iter().map(|it| ("PUT", it)).chain(delete.iter().map(|it| ("DELETE", it)));
        for (at, (method, resource)) in writes.enumerate() {
            let is_accepted = write(&server, method, resource).await;
            assert_eq!(report["resources"][at]["action"] != "refused", is_accepted, "{report:#}");
            accepted.extend(is_accepted.then(|| resource["type"].to_string()));
        }
        reconcile(&server).await;
        let after = served(&server);
        let [proxies, calls] = compare(&report, &before, &after);
        (totals, before) = ([totals[0] + proxies, totals[1] + calls], after);
    }
    assert!(totals[0] > 40 && totals[1] > 10 && accepted.len() == 6, "{totals:?} {accepted:?}");
}

#[tokio::test]
async fn a_preview_needs_a_credential_and_counts_its_own_quota() {
    let quota = Quota::new(|name| usize::from(name == "objects"));
    let quotas = QuotaTracker::new(&Settings::default().site, quota, Quota::default());
    let server = start(Settings { quotas, ..Settings::default() }).await;
    let mesh = json!({"kind": "Mesh"});
    let both = ["a", "b"].map(|name| timeout(name, &mesh, &mesh, "1s"));
    assert_eq!(server.remote("POST /preview", Some(json!({"apply": both})), &[]).await.status, 403);
    let report = preview(&server, json!({"apply": both})).await;
    assert_eq!([0, 1].map(|at| &report["resources"][at]["action"]), ["created", "refused"], "{report:#}");
    assert!(write(&server, "PUT", &both[1]).await);
}

#[tokio::test]
async fn keys_are_compared_but_not_shown() {
    let server = start(Settings::default()).await;
    let with_new_key = || {
        let subject = identity::x509::CertificateSubject::TrustDomain("bank");
        let pair = identity::x509::generate_authority(subject, clock::now()).unwrap();
        let inline = |value: &str| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
        let verification = json!({"caCert": inline(&pair.certificate_pem),
            "clientCert": inline(&pair.certificate_pem), "clientKey": inline(&pair.key_pem)});
        let spec = json!({"match": {"type": "HostnameGenerator", "port": 443, "protocol": "http"},
            "endpoints": [{"address": "bank.example", "port": 443}], "tls": {"enabled": true, "verification": verification}});
        let data = json!(model::kinds::secret::Secret::new(pair.key_pem))["data"].take();
        [
            resource("MeshExternalService", "bank", &spec),
            json!({"type": "Secret", "mesh": "default", "name": "key", "data": data}),
        ]
    };
    let listener = json!({"type": "ZoneEgress", "address": "10.0.0.1", "port": 10002, "name": "egress"});
    let egress = json!({"type": "Dataplane", "mesh": "default", "name": "egress", "labels": {"kuma.io/workload": "egress"},
        "networking": {"address": "10.0.0.1", "listeners": [listener]}});
    for resource in with_new_key().iter().chain(&[identity(&json!({})), egress]) {
        assert!(write(&server, "PUT", resource).await, "{resource}");
    }
    reconcile(&server).await;
    let report = preview(&server, json!({"apply": with_new_key()})).await;
    assert!(report["meshes"].to_string().contains("privateKey"), "{report:#}");
    // The start of PEM, also in base64.
    assert!(!["-----", "LS0tLS"].iter().any(|pem| report.to_string().contains(pem)), "{report:#}");
}
