//! Test meshes: built from JSON resources and changed step by step.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Change, Key, Labels, Meta, Resource, Scope, Timestamp, registry};
use policy::Shadow;
use serde_json::{Value, json};

use crate::bootstrap::ProxyMetadata;
use crate::proxy_builder::{IdentitySource, ProxyCache, ProxyInputs, WorkloadIdentity, generate};
use crate::proxy_config::{ProxyConfig, ResourceType};
use crate::view::{MeshView, Touched, ViewSettings};

/// Name of the mesh.
pub(crate) const MESH: &str = "m";

/// Reads a resource from `{"type", "name", "labels", "spec", "status"}`.
pub(crate) fn resource(document: &Value) -> Arc<Resource> {
    let text = |field: &str| document[field].as_str().unwrap_or_default().to_owned();
    let kind = registry::by_name(&text("type")).unwrap_or_else(|| panic!("no kind {}", document["type"]));
    let mesh = if kind.scope == Scope::Mesh { MESH } else { "" };
    let labels: Labels = serde_json::from_value(document["labels"].clone()).unwrap_or_default();
    let spec = kind.codec.admit(document["spec"].clone()).unwrap_or_else(|e| panic!("{document}: {e}"));
    let status = document.get("status").map(|status| {
        (kind.codec.decode_status)(status.clone())
            .or_else(|_| (kind.codec.restore_status)(&status.to_string()))
            .unwrap()
    });
    let created = Timestamp::from_second(document["created"].as_i64().unwrap_or_default()).unwrap();
    let meta = Meta { labels, ..Meta::new(created) };
    Arc::new(Resource { key: Key::new(kind, mesh, &text("name")), meta, spec, status })
}

pub(crate) fn in_namespace(namespace: &str, mut document: Value) -> Value {
    document["labels"][model::labels::NAMESPACE] = json!(namespace);
    document
}

/// A dataplane with a transparent proxy and one inbound on port 8080.
pub(crate) fn dataplane(name: &str, address: &str) -> Value {
    json!({
        "type": "Dataplane", "name": name,
        "labels": {"app": name, "kuma.io/zone": "east", "kuma.io/workload": name},
        "spec": {"networking": {
            "address": address,
            "inbound": [{"port": 8080, "name": "main", "protocol": "http"}],
            "transparentProxying": {"redirectPortInbound": 15006, "redirectPortOutbound": 15001},
        }},
    })
}

/// A service of the dataplanes with label `app`, under one virtual address.
pub(crate) fn service(name: &str, app: &str, vip: &str) -> Value {
    json!({
        "type": "MeshService", "name": name,
        "labels": {"kuma.io/display-name": name, "kuma.io/zone": "east"},
        "spec": {
            "selector": {"dataplaneLabels": {"matchLabels": {"app": app}}},
            "ports": [{"port": 80, "name": "http", "targetPort": 8080, "appProtocol": "http"}],
            "identities": [{"type": "SpiffeID", "value": format!("spiffe://m.east.mesh.local/workload/{app}")}],
            "state": "Available",
        },
        "status": {
            "vips": [{"ip": vip}],
            "addresses": [{"hostname": format!("{name}.svc.mesh.local")}],
            "tls": {"status": "Ready"},
        },
    })
}

/// An identity for all dataplanes.
pub(crate) fn identity() -> Value {
    json!({
        "type": "MeshIdentity", "name": "identity",
        "spec": {"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled", "bundled": {}}},
    })
}

/// The trust that belongs to it. Certificates with different names differ in their signatures, which nobody checks.
pub(crate) fn trust(name: &str) -> Value {
    let mut der = pem_blocks::read_certificates(include_str!("../examples/ca.pem")).expect("a certificate")[0].to_vec();
    der.iter_mut().rev().zip(name.bytes()).for_each(|(byte, of_name)| *byte = of_name);
    let pem = pem_blocks::encode(pem_blocks::CERTIFICATE, &der);
    json!({
        "type": "MeshTrust", "name": "identity",
        "spec": {"trustDomain": "m.east.mesh.local", "caBundles": [{"type": "Pem", "pem": {"value": pem}}]},
    })
}

/// The default MeshScope and MeshPassthrough of a new mesh.
pub(crate) fn open_defaults() -> Vec<Value> {
    default_policies(|kind| [registry::MESH_SCOPE, registry::MESH_PASSTHROUGH].contains(&kind))
}

/// The default policies of a new mesh whose kinds are wanted.
pub(crate) fn default_policies(is_wanted: fn(model::Kind) -> bool) -> Vec<Value> {
    let wanted = model::defaults::mesh_policies(MESH, &[]).into_iter().filter(|(kind, ..)| is_wanted(*kind));
    let spec = |spec: &model::Spec| serde_json::from_str::<Value>(spec.json()).unwrap();
    wanted.map(|(kind, name, own)| json!({"type": kind.name, "name": name, "spec": spec(&own)})).collect()
}

/// A mesh with the inputs and caches of its proxies.
pub(crate) struct World {
    pub(crate) view: MeshView,
    caches: BTreeMap<String, (ProxyInputs, ProxyCache)>,
}

impl World {
    pub(crate) fn new(documents: &[Value]) -> Self {
        Self::with_settings(documents, ViewSettings { is_standalone: false, ..ViewSettings::default() })
    }

    pub(crate) fn with_settings(documents: &[Value], settings: ViewSettings) -> Self {
        let settings = Arc::new(ViewSettings { zone: "east".into(), ..settings });
        let mesh = json!({"type": "Mesh", "name": MESH, "spec": {}});
        let resources: Vec<_> = std::iter::once(&mesh).chain(&open_defaults()).chain(documents).map(resource).collect();
        Self { view: MeshView::build(MESH, &resources, &settings), caches: BTreeMap::new() }
    }

    /// Applies one change.
    pub(crate) fn apply(&mut self, key: Key, after: Option<Arc<Resource>>) -> Touched {
        let before = self.view.resource(&key).cloned();
        let (view, touched) = self.view.fold(&[Change { key, before, after }]);
        self.view = view;
        touched
    }

    /// Creates or replaces a resource.
    pub(crate) fn put(&mut self, document: &Value) -> Touched {
        let resource = resource(document);
        self.apply(resource.key.clone(), Some(resource))
    }

    /// Creates or replaces a resource with this version.
    pub(crate) fn put_version(&mut self, document: &Value, version: u64) -> Touched {
        let mut resource = (*resource(document)).clone();
        resource.meta.version = version;
        self.apply(resource.key.clone(), Some(Arc::new(resource)))
    }

    /// Renews the certificate of a proxy.
    pub(crate) fn renew(&mut self, dataplane: &str, chain: &[u8]) {
        let (inputs, _) = self.caches.get_mut(dataplane).unwrap();
        let former = inputs.identity.as_deref().unwrap();
        let source = IdentitySource::Issued { chain_pem: chain.to_vec(), key_pem: b"key".to_vec() };
        inputs.identity = Some(Arc::new(WorkloadIdentity { source, ..former.clone() }));
    }

    /// What a proxy says about itself.
    pub(crate) fn metadata_mut(&mut self, dataplane: &str) -> &mut ProxyMetadata {
        self.config(dataplane);
        Arc::make_mut(&mut self.caches.get_mut(dataplane).unwrap().0.metadata)
    }

    /// Lets a proxy say that it has so many bytes of memory.
    pub(crate) fn set_memory(&mut self, dataplane: &str, bytes: usize) {
        let metadata = self.metadata_mut(dataplane);
        metadata.dynamic_metadata.insert(model::kinds::dataplane_insight::MEMORY_BYTES.to_owned(), bytes.to_string());
    }

    /// Makes a proxy announce a feature.
    pub(crate) fn enable(&mut self, dataplane: &str, feature: crate::bootstrap::Feature) {
        self.metadata_mut(dataplane).features.insert(feature.flag().to_owned());
    }

    /// The configuration of a proxy with split listeners.
    pub(crate) fn split_config(&mut self, dataplane: &str) -> Arc<ProxyConfig> {
        self.config(dataplane);
        self.caches.get_mut(dataplane).unwrap().0.form = crate::ListenerForm::Split;
        self.config(dataplane).unwrap()
    }

    /// The inputs from the last call of `config`.
    pub(crate) fn inputs(&self, dataplane: &str) -> &ProxyInputs {
        &self.caches[dataplane].0
    }

    /// Deletes a resource.
    pub(crate) fn delete(&mut self, document: &Value) -> Touched {
        self.apply(resource(document).key.clone(), None)
    }

    /// The configuration of a proxy. It has an identity if a MeshIdentity selects it.
    pub(crate) fn config(&mut self, dataplane: &str) -> Option<Arc<ProxyConfig>> {
        let identity = self.view.dataplane(dataplane).and_then(|entry| {
            Some((self.view.identity_of(entry)?.key.name.to_string(), self.view.spiffe_id_of(entry)?))
        });
        let (inputs, cache) = self.caches.entry(dataplane.to_owned()).or_insert_with(|| {
            let metadata = ProxyMetadata {
                admin_port: 9901,
                readiness_port: 9902,
                dns_port: 15053,
                work_dir: format!("/tmp/{dataplane}"),
                ..Default::default()
            };
            (ProxyInputs::new(dataplane, Arc::new(metadata)), ProxyCache::default())
        });
        let current = inputs.identity.as_ref().map(|i| (i.mesh_identity.name.to_string(), i.spiffe_id.clone()));
        if current != identity {
            inputs.identity = identity.map(|(name, spiffe_id)| {
                let mid = Key::new(registry::MESH_IDENTITY, MESH, &name);
                let resource = self.view.resource(&mid).unwrap();
                let source = IdentitySource::Issued { chain_pem: b"chain".to_vec(), key_pem: b"key".to_vec() };
                Arc::new(WorkloadIdentity { mesh_identity: model::Kri::from_resource(resource), spiffe_id, source })
            });
        }
        generate(self.view.staged_for(dataplane).map_or(&self.view, |staged| &staged.view), inputs, cache)
    }

    /// The configuration generated without caches.
    pub(crate) fn config_anew(&self, dataplane: &str) -> Option<Arc<ProxyConfig>> {
        let (inputs, _) = self.caches.get(dataplane)?;
        generate(
            Arc::new(self.view.rebuilt()).for_proxy(dataplane),
            &ProxyInputs { shadow: Shadow::Excluded, ..inputs.clone() },
            &mut ProxyCache::default(),
        )
    }

    /// Names of a proxy's resources of a type.
    pub(crate) fn names(&mut self, dataplane: &str, ty: ResourceType) -> Vec<String> {
        let config = self.config(dataplane).unwrap();
        config.resources(ty).iter().map(|entry| entry.resource.name.to_string()).collect()
    }
}
