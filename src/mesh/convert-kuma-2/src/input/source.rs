//! One resource of the input, from the universal or the Kubernetes form.

use std::fmt;

use model::labels::{DISPLAY_NAME, MANAGED_BY, MESH, NAMESPACE, ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE};
use model::{Form, Labels, Scope, Timestamp, Violation, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use super::fields::{decode, has_field, move_all, take, take_as, with_camel_case, without_nulls};
use crate::report::{Result, refuse};

/// A resource of Kuma 2.x.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct OldResource {
    pub(crate) kind: String,
    /// Its own name for a Mesh; empty for other global kinds.
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    /// Whether its namespace limits the proxies that it selects.
    pub(crate) is_namespaced: bool,
    /// Whether it has the Kubernetes form.
    pub(crate) is_object: bool,
    pub(crate) labels: Labels,
    pub(crate) annotations: Labels,
    pub(crate) created: Option<Timestamp>,
    pub(crate) spec: Value,
    /// Why the document could not be read. Only the kind, the mesh and the name are then reliable.
    pub(crate) malformed: Option<Violation>,
}

/// The metadata of a Kubernetes object that the API server does not set again.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ObjectMetadata {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: Labels,
    pub(crate) annotations: Labels,
    creation_timestamp: Option<Timestamp>,
}

/// Whether a document is a Kubernetes object that is not a resource of Kuma.
pub(crate) fn is_foreign(document: &Value) -> bool {
    let text = |name: &str| document[name].as_str().unwrap_or_default();
    let is_ours = text("apiVersion").starts_with("kuma.io") || text("type").starts_with("system.kuma.io/");
    !is_ours && !text("apiVersion").is_empty()
}

impl OldResource {
    pub(crate) fn read(document: &Value, system_namespace: &str) -> Self {
        let is_object = document.get("kind").is_some();
        let metadata = if is_object { &document["metadata"] } else { document };
        let kind = document[if is_object { "kind" } else { "type" }].as_str().unwrap_or("document");
        let kind = if document["type"] == "system.kuma.io/global-secret" { "GlobalSecret" } else { kind };
        let name = metadata["name"].as_str().unwrap_or_default();
        let mesh = match kind {
            "Mesh" => name,
            "ZoneIngress" | "ZoneEgress" | "ContainerPatch" => "",
            _ if registry::by_name(kind).is_some_and(|kind| kind.scope == Scope::Global) => "",
            _ => document["mesh"].as_str().or(metadata["labels"][MESH].as_str()).unwrap_or("default"),
        };
        let mut old = Self { kind: kind.into(), mesh: mesh.into(), name: name.into(), is_object, ..Self::default() };
        old.malformed = old.read_fields(without_nulls(document.clone()), system_namespace).err();
        old
    }

    fn read_fields(&mut self, mut document: Value, system_namespace: &str) -> Result<()> {
        // A MeshGateway with selectors has the form of Kuma 2.x.
        let has_selectors =
            self.kind == "MeshGateway" && document.get("selectors").or(document["spec"].get("selectors")).is_some();
        let has_spec = !has_selectors && registry::by_name(&self.kind).is_some_and(|kind| kind.form == Form::Spec);
        let is_secret = self.kind.ends_with("Secret");
        let mesh: Option<String> = take_as("", &mut document, "mesh")?;
        if self.is_object {
            let envelope = json!({"metadata": take(&mut document, "metadata")});
            if let Some(unknown) = model::input::unknown_object_fields("Mesh", &envelope).0.pop() {
                return Err(unknown);
            }
            let metadata: ObjectMetadata = decode("metadata", &envelope["metadata"])?;
            (self.labels, self.annotations) = (metadata.labels, metadata.annotations);
            (self.namespace, self.created) = (metadata.namespace, metadata.creation_timestamp);
            if has_spec && mesh.is_some_and(|mesh| mesh != self.label(MESH).unwrap_or("default")) {
                return refuse("mesh", format!("had no effect for this kind: use the label {MESH}"));
            }
        } else {
            self.labels = take_as("", &mut document, "labels")?;
            self.created = take_as("", &mut document, "creationTime")?;
        }
        for name in ["apiVersion", "kind", "type", "name", "status", "modificationTime", "kri", "snis"] {
            take(&mut document, name);
        }
        if has_spec || self.is_object && !is_secret {
            document = take(&mut move_all("", document, &[("spec", "spec")])?, "spec").unwrap_or(json!({}));
        }
        if !document.is_object() {
            return refuse("spec", "expected an object");
        }
        self.spec = if has_spec { document } else { with_camel_case(document) };
        // An export has the namespace in a label, and at the end of the name.
        if let Some(namespace) = self.labels.get(NAMESPACE) {
            self.name = self.name.strip_suffix(&format!(".{namespace}")).unwrap_or(&self.name).to_owned();
            self.namespace = Some(namespace.clone());
        }
        // The kinds without `spec` were cluster-scoped, so that a namespace had no effect.
        if self.is_object
            && !has_spec
            && !is_secret
            && !["ContainerPatch", "MeshGatewayInstance"].contains(&&*self.kind)
        {
            self.namespace = Some(system_namespace.to_owned());
        }
        self.is_namespaced = self.namespace.as_ref().is_some_and(|namespace| namespace != system_namespace);
        if self.is_namespaced && !self.is_object {
            return refuse("labels", "the universal form has no namespaces: export it with kubectl get -o yaml");
        }
        Ok(())
    }

    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }

    /// The name that decided between otherwise equal policies.
    pub(crate) fn display_name(&self) -> &str {
        self.annotations.get(DISPLAY_NAME).or(self.labels.get(DISPLAY_NAME)).unwrap_or(&self.name)
    }

    /// A policy of a zone takes precedence over one of the global control plane.
    pub(crate) fn origin_rank(&self) -> bool {
        self.label(ORIGIN).unwrap_or(ORIGIN_ZONE) != ORIGIN_GLOBAL
    }

    /// Whether a control plane has created it, and will create it again.
    pub(crate) fn is_generated(&self) -> bool {
        match self.kind.as_str() {
            "Dataplane" | "ZoneIngress" | "ZoneEgress" => self.namespace.is_some(),
            "MeshService" | "Workload" | "MeshZoneAddress" => self.labels.contains_key(MANAGED_BY),
            kind => kind.ends_with("Insight") || kind == "Config",
        }
    }

    pub(crate) fn is_permission_by_tags(&self) -> bool {
        self.kind == "TrafficPermission" || self.kind == "MeshTrafficPermission" && self.spec.get("from").is_some()
    }

    /// Whether leaving it out could allow more calls. That is assumed for unknown kinds.
    pub(crate) fn may_restrict_access(&self) -> bool {
        #[rustfmt::skip]
        const OTHERS: &[&str] = &[
            "AccessLog", "CircuitBreaker", "Dataplane", "ExternalService", "HealthCheck", "HostnameGenerator",
            "LoadBalancingStrategy", "Metric", "MultiZoneService", "OpenTelemetryBackend", "Retry", "Service", "Timeout",
            "Trace", "TrafficLog", "TrafficTrace", "VirtualOutbound", "ZoneEgress", "ZoneIngress",
            // Clients apply routes, and the permissions of a destination hold with or without them.
            "HTTPRoute", "TCPRoute", "TrafficRoute",
        ];
        let kind = self.kind.trim_start_matches("Mesh");
        let only_slows_calls = kind == "FaultInjection" && self.malformed.is_none() && !has_field(&self.spec, "abort");
        !self.is_for_builtin_gateway() && !OTHERS.contains(&kind) && !only_slows_calls
    }

    pub(crate) fn is_for_builtin_gateway(&self) -> bool {
        self.kind.starts_with("MeshGateway")
            || self.spec["targetRef"]["kind"] == "MeshGateway"
            || self.spec["networking"]["gateway"]["type"] == "BUILTIN"
    }
}

impl fmt::Display for OldResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, mesh, name, .. } = self;
        match self.namespace.as_ref().filter(|_| self.is_namespaced) {
            _ if kind == "Mesh" || mesh.is_empty() => write!(f, "{kind} {name}"),
            Some(namespace) => write!(f, "{kind} {mesh}/{name}.{namespace}"),
            None => write!(f, "{kind} {mesh}/{name}"),
        }
    }
}
