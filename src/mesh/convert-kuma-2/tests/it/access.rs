//! Compares who may call whom in random meshes: by a model of Kuma 2.x before, and by the `policy` crate after.

use std::cmp::Reverse;
use std::sync::Arc;

use model::document::Submission;
use model::kinds::matches::SpiffeMatchType;
use model::kinds::mesh_traffic_permission::{PermissionEntry, TrafficPermissionConf};
use model::labels::{NAMESPACE, POLICY_ROLE, SERVICE_ACCOUNT};
use model::{Key, Labels, Meta, Resource, Timestamp, registry};
use policy::{MeshRules, PolicySet, PolicyTargets, ProxySubject, Shadow};
use proptest::collection::vec;
use proptest::option::weighted;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::fixtures::convert;

const PORTS: [u32; 2] = [80, 81];

/// Services 0 and 1 are in the namespace 0, and service 2 is in the namespace 1.
#[derive(Clone, Debug)]
struct Proxy {
    service: u8,
    version: Option<u8>,
    has_default_account: bool,
}

/// On Kubernetes, each port of a service has its own service tag.
#[derive(Clone, Debug)]
struct Selector {
    service: Option<(u8, u32)>,
    version: Option<u8>,
    namespace: Option<u8>,
}

#[derive(Clone, Debug)]
struct TrafficPermission {
    sources: Vec<Selector>,
    destinations: Vec<Selector>,
    created: u8,
}

#[derive(Clone, Debug)]
struct MeshPermission {
    namespace: Option<u8>,
    target: Selector,
    /// Clients, and whether they are allowed.
    from: Vec<(Selector, bool)>,
}

#[derive(Clone, Debug)]
struct OldMesh {
    is_kubernetes: bool,
    proxies: Vec<Proxy>,
    by_tags: Vec<TrafficPermission>,
    by_reference: Vec<MeshPermission>,
}

fn meshes(is_kubernetes: bool) -> impl Strategy<Value = OldMesh> {
    let namespace = || weighted(0.15, 0..2_u8).prop_map(move |namespace| namespace.filter(|_| is_kubernetes));
    let selector = |with_version| {
        (weighted(0.55, (0..3_u8, 80..82_u32)), weighted(with_version, 0..2_u8), namespace()).prop_map(
            |(service, version, namespace)| Selector {
                service,
                version,
                namespace: namespace.filter(|_| service.is_none()),
            },
        )
    };
    let proxies = vec((weighted(0.9, 0..2_u8), prop::bool::weighted(0.1)), 3..7).prop_map(|proxies| {
        let proxy = |((version, has_default_account), service)| Proxy { service, version, has_default_account };
        proxies.into_iter().zip((0..3).cycle()).map(proxy).collect()
    });
    let by_tags = (vec(selector(0.03), 1..3), vec(selector(0.3), 1..3), 0..2_u8)
        .prop_map(|(sources, destinations, created)| TrafficPermission { sources, destinations, created });
    let by_reference = (namespace(), selector(0.3), vec((selector(0.03), any::<bool>()), 1..4))
        .prop_map(|(namespace, target, from)| MeshPermission { namespace, target, from });
    (proxies, vec(by_tags, 0..4), vec(by_reference, 0..4)).prop_map(move |(proxies, by_tags, by_reference)| OldMesh {
        is_kubernetes,
        proxies,
        by_tags,
        by_reference,
    })
}

impl Selector {
    fn matches(&self, proxy: &Proxy, port: Option<u32>) -> bool {
        self.service.is_none_or(|(service, own)| service == proxy.service && port.is_none_or(|port| port == own))
            && self.version.is_none_or(|version| proxy.version == Some(version))
            && self.namespace.is_none_or(|namespace| namespace == proxy.service / 2)
    }

    fn other_tags(&self) -> Labels {
        let version = self.version.map(|version| ("version".to_owned(), format!("v{version}")));
        version.into_iter().chain(self.namespace.map(|number| (NAMESPACE.to_owned(), format!("n{number}")))).collect()
    }

    /// The precedence and the name of the kind of its `targetRef`.
    fn kind(&self) -> (u8, &'static str) {
        match (self.service, self.other_tags().is_empty()) {
            (None, true) => (0, "Mesh"),
            (None, false) => (1, "MeshSubset"),
            (Some(_), true) => (2, "MeshService"),
            (Some(_), false) => (3, "MeshServiceSubset"),
        }
    }
}

impl OldMesh {
    /// The model of Kuma 2.x. The names of policies sort as their indexes.
    fn allows(&self, client: &Proxy, server: &Proxy, port: u32) -> bool {
        let port = self.is_kubernetes.then_some(port);
        let mut selecting: Vec<_> =
            self.by_reference.iter().rev().filter(|one| one.target.matches(server, port)).collect();
        selecting.retain(|one| one.namespace.is_none_or(|namespace| namespace == server.service / 2));
        selecting.sort_by_key(|one| (one.target.kind(), one.namespace.is_some()));
        if !selecting.is_empty() {
            let last = selecting.iter().flat_map(|one| &one.from).rfind(|(from, _)| from.matches(client, None));
            return last.is_some_and(|(_, is_allowed)| *is_allowed);
        }
        let ranks = self.by_tags.iter().enumerate().flat_map(|(index, one)| {
            let matching = one.destinations.iter().filter(move |to| to.matches(server, port));
            matching.map(move |to| (to.other_tags().len(), to.service.is_some(), one.created, Reverse(index)))
        });
        ranks
            .max()
            .is_some_and(|(.., Reverse(best))| self.by_tags[best].sources.iter().any(|from| from.matches(client, None)))
    }

    fn service_tag(&self, (service, port): (u8, u32)) -> String {
        if self.is_kubernetes { format!("s{service}_n{}_svc_{port}", service / 2) } else { format!("s{service}") }
    }

    fn document(&self, kind: &str, name: &str, namespace: Option<u8>, created: u8, spec: Value) -> Value {
        let time = format!("202{created}-01-01T00:00:00Z");
        if self.is_kubernetes {
            let namespace = namespace.map_or("kuma-system".into(), |number| format!("n{number}"));
            let metadata = json!({"name": name, "namespace": namespace, "creationTimestamp": time});
            return json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        }
        let mut document = if kind == "MeshTrafficPermission" { json!({"spec": spec}) } else { spec };
        (document["type"], document["name"], document["creationTime"]) = (kind.into(), name.into(), time.into());
        document
    }

    fn documents(&self) -> Vec<Value> {
        let service = |one: &Selector| one.service.map(|service| self.service_tag(service));
        let reference = |one: &Selector| json!({"kind": one.kind().1, "name": service(one), "tags": one.other_tags()});
        let selector = |one: &Selector| {
            let mut tags = one.other_tags();
            tags.insert("kuma.io/service".into(), service(one).unwrap_or("*".into()));
            json!({"match": tags})
        };
        let mtls = json!({"mtls": {"enabledBackend": "ca", "backends": [{"name": "ca", "type": "builtin"}]}});
        let mut documents = vec![self.document("Mesh", "default", None, 0, mtls)];
        for (i, one) in self.by_tags.iter().enumerate() {
            let [sources, destinations] =
                [&one.sources, &one.destinations].map(|list| list.iter().map(selector).collect::<Value>());
            let spec = json!({"sources": sources, "destinations": destinations});
            documents.push(self.document("TrafficPermission", &format!("t{i}"), None, one.created, spec));
        }
        for (i, one) in self.by_reference.iter().enumerate() {
            let from = one.from.iter().map(|(from, is_allowed)| {
                json!({"targetRef": reference(from), "default": {"action": if *is_allowed { "Allow" } else { "Deny" }}})
            });
            let spec = json!({"targetRef": reference(&one.target), "from": from.collect::<Value>()});
            documents.push(self.document("MeshTrafficPermission", &format!("m{i}"), one.namespace, 0, spec));
        }
        for (i, proxy) in self.proxies.iter().enumerate() {
            let labels = proxy.pod_labels();
            let app = &labels["app"];
            let version = labels.get("version");
            if self.is_kubernetes {
                let metadata = |name: &str| json!({"name": name, "namespace": labels[NAMESPACE], "labels": {"app": app, "version": version}});
                let spec = json!({"serviceAccountName": labels[SERVICE_ACCOUNT]});
                documents.push(
                    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata(&format!("p{i}")), "spec": spec}),
                );
                let spec = json!({"selector": {"app": app}, "ports": PORTS.map(|port| json!({"port": port}))});
                documents.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata(app), "spec": spec}));
            } else {
                let spec = networking(&json!({"kuma.io/service": app, "version": version}));
                documents.push(self.document("Dataplane", &format!("p{i}"), None, 0, spec));
            }
        }
        documents
    }
}

impl Proxy {
    fn pod_labels(&self) -> Labels {
        let mut labels =
            Selector { service: None, version: self.version, namespace: Some(self.service / 2) }.other_tags();
        let app = format!("s{}", self.service);
        labels.insert(SERVICE_ACCOUNT.into(), if self.has_default_account { "default".into() } else { app.clone() });
        labels.insert("app".into(), app);
        labels
    }
}

fn networking(tags: &Value) -> Value {
    json!({"networking": {"address": "192.0.2.1", "inbound": PORTS.map(|port| json!({"port": port, "tags": tags}))}})
}

/// A document as the control plane stores it.
fn stored(document: &Value) -> Arc<Resource> {
    let mut document = document.clone();
    if let Some(metadata) = document.get("metadata") {
        let role = if metadata["namespace"] == "kuma-system" { "system" } else { "workload-owner" };
        let labels = json!({NAMESPACE: metadata["namespace"].as_str().unwrap_or_default(), POLICY_ROLE: role});
        document =
            json!({"type": document["kind"], "name": metadata["name"], "labels": labels, "spec": document["spec"]});
    }
    let kind = document["type"].as_str().and_then(registry::by_name).expect("a kind");
    let Submission { name, labels, spec, .. } = Submission::read(kind, document).expect("a resource");
    let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
    Arc::new(Resource { key: Key::new(kind, "default", &name), meta, spec, status: None })
}

/// Evaluates the rules of an inbound as its RBAC filter does.
fn is_allowed(rules: Option<&policy::InboundRules>, id: &str) -> bool {
    let rules = rules.iter().flat_map(|inbound| &inbound.rules);
    let confs: Vec<Arc<TrafficPermissionConf>> = rules.map(|rule| rule.conf.typed().expect("a conf")).collect();
    let has_client = |list: &Option<Vec<PermissionEntry>>| {
        let mut ids = list.iter().flatten().flat_map(|one| &one.caller.spiffe_id);
        ids.any(|own| own.value == id || own.kind == SpiffeMatchType::Prefix && id.starts_with(&own.value))
    };
    confs.iter().any(|conf| has_client(&conf.allow)) && !confs.iter().any(|conf| has_client(&conf.deny))
}

/// Access is never wider, and the same if nothing is refused. Returns whether nothing is refused.
fn check(mesh: &OldMesh) -> bool {
    let conversion = convert(&mesh.documents());
    let is_complete = conversion.refusals.is_empty();
    if conversion.documents.is_empty() && !is_complete {
        return false;
    }
    let resources: Vec<_> = conversion.documents.iter().map(stored).collect();
    let of_kind = |kind| resources.iter().filter(|one| one.key.kind == kind).cloned().collect::<Vec<_>>();
    let of_pod = |proxy: &Proxy| {
        stored(
            &json!({"type": "Dataplane", "labels": proxy.pod_labels(), "networking": networking(&Value::Null)["networking"]}),
        )
    };
    let dataplanes =
        if mesh.is_kubernetes { mesh.proxies.iter().map(of_pod).collect() } else { of_kind(registry::DATAPLANE) };
    assert_eq!(dataplanes.len(), mesh.proxies.len());
    let identity = of_kind(registry::MESH_IDENTITY).pop().expect("an identity");
    let set = PolicySet::new(registry::MESH_TRAFFIC_PERMISSION, &of_kind(registry::MESH_TRAFFIC_PERMISSION));
    let permissions = MeshRules::new(Arc::new(set), Arc::new(PolicyTargets::new(&of_kind(registry::MESH))));
    for (server, dataplane) in mesh.proxies.iter().zip(&dataplanes) {
        let rules = permissions.rules(&ProxySubject::read(dataplane).expect("a Dataplane"), Shadow::Excluded);
        for (client, own) in mesh.proxies.iter().zip(&dataplanes) {
            let id = model::kinds::mesh_identity::spiffe_id(&identity, &own.meta.labels, "zone").expect("an ID");
            for port in PORTS {
                let before = mesh.allows(client, server, port);
                let after = is_allowed(rules.inbound("192.0.2.1", port), &id);
                assert!(
                    before == after || before && !is_complete,
                    "{client:?} to {server:?}:{port}: {before} before, {conversion:?}"
                );
            }
        }
    }
    is_complete
}

#[test]
fn the_same_clients_may_call_each_inbound() {
    for is_kubernetes in [false, true] {
        let config = ProptestConfig {
            cases: test_support::short_or_long(96, 512),
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let cases = config.cases;
        let complete = std::cell::Cell::new(0);
        let outcome = proptest::test_runner::TestRunner::new(config).run(&meshes(is_kubernetes), |mesh| {
            complete.set(complete.get() + u32::from(check(&mesh)));
            Ok(())
        });
        outcome.expect("the same access");
        // Refusing everything would also never widen access.
        assert!(complete.get() > cases / 2, "only {complete:?} of {cases} meshes were converted");
    }
}
