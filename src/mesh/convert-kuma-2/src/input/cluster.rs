//! Derives from Kubernetes Services and workloads which tags Kuma 2.x gave to their Pods.

use std::collections::BTreeMap;

use model::Labels;
use model::labels::{MESH, NAMESPACE, SERVICE_ACCOUNT, SERVICE_NAME, WORKLOAD};
use serde::Deserialize;
use serde_json::{Value, json};

use super::fields::{decode, items, without_nulls};
use super::source::ObjectMetadata;
use super::tags::{KnownProxy, KnownService, SERVICE, has_all, one_label};
use crate::report::{ConversionNotice, Result, violation};

const INJECTION: &str = "kuma.io/sidecar-injection";
const GATEWAY: &str = "kuma.io/gateway";

/// Annotations that must be edited.
const ANNOTATIONS: &[(&str, &str)] = &[
    (MESH, "has no effect as an annotation: make it a label"),
    (INJECTION, "has no effect as an annotation: make it a label"),
    (GATEWAY, "has no effect: list the ports of the gateway in traffic.kuma.io/exclude-inbound-ports"),
    ("kuma.io/transparent-proxying-reachable-services", "has no effect: use kuma.io/reachable-backends"),
];

/// The Pods and Services of the input. Labels of namespaces are often set by hand, so each Pod counts in every mesh.
#[derive(Default)]
pub(crate) struct ClusterObjects {
    pub(crate) proxies: Vec<KnownProxy>,
    /// By service tag.
    pub(crate) services: BTreeMap<String, KnownService>,
    pub(crate) warnings: Vec<ConversionNotice>,
    pub(crate) refusals: Vec<ConversionNotice>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ServiceSpec {
    selector: Labels,
    ports: Vec<ServicePort>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServicePort {
    name: Option<String>,
    port: u16,
    target_port: Option<Value>,
    app_protocol: Option<String>,
    protocol: Option<String>,
}

impl ClusterObjects {
    pub(crate) fn read(objects: &[&Value]) -> Self {
        let mut cluster = Self::default();
        let mut objects = objects.to_vec();
        objects.sort_by_key(|object| object["kind"] != "Service");
        for object in objects {
            let name = [&object["kind"], &object["metadata"]["name"]].map(|part| part.as_str().unwrap_or_default());
            if let Err(why) = cluster.add(&name.join(" "), &without_nulls(object.clone())) {
                cluster.refusals.push(ConversionNotice::new(name.join(" "), why));
            }
        }
        cluster
    }

    fn add(&mut self, shown: &str, object: &Value) -> Result<()> {
        let kind = object["kind"].as_str().unwrap_or_default();
        let template = match kind {
            "Pod" | "Service" | "Namespace" => object,
            "CronJob" => &object["spec"]["jobTemplate"]["spec"]["template"],
            _ if object["spec"]["template"]["spec"]["containers"].is_array() => &object["spec"]["template"],
            _ => return Ok(()),
        };
        let owner: ObjectMetadata = decode("metadata", &object["metadata"])?;
        let metadata: ObjectMetadata = decode("template.metadata", &template["metadata"])?;
        // Kuma has created it for a MeshGatewayInstance.
        if metadata.annotations.get(GATEWAY).is_some_and(|value| value == "builtin") {
            return Ok(());
        }
        for key in metadata.annotations.keys().filter(|key| !metadata.labels.contains_key(*key)) {
            let advice = ANNOTATIONS.iter().find(|(known, _)| known == key);
            self.warnings.extend(advice.map(|(_, advice)| ConversionNotice::new(shown, violation(key, advice))));
        }
        let namespace = owner.namespace.as_deref().unwrap_or("default");
        let has_no_sidecar =
            metadata.labels.get(INJECTION).is_some_and(|value| value == "disabled" || value == "false");
        if kind == "Service" {
            self.add_service(&owner, namespace, decode("spec", &object["spec"])?);
        } else if kind != "Namespace" && !has_no_sidecar {
            let selector: Labels = decode("spec.selector.matchLabels", &object["spec"]["selector"]["matchLabels"])?;
            let selector = if selector.is_empty() { metadata.labels.clone() } else { selector };
            let is_gateway =
                metadata.annotations.get(GATEWAY).is_some_and(|value| value == "enabled" || value == "true");
            let workload = owner.name.clone();
            let labels = metadata.labels;
            let proxy = KnownProxy { workload, selector, labels, is_gateway, ..KnownProxy::default() };
            self.add_pods(proxy, namespace, &template["spec"]);
        }
        Ok(())
    }

    fn add_service(
        &mut self,
        service: &ObjectMetadata,
        namespace: &str,
        ServiceSpec { mut selector, ports }: ServiceSpec,
    ) {
        if selector.is_empty() {
            return;
        }
        selector.extend(one_label(NAMESPACE, namespace));
        for port in ports.into_iter().filter(|port| port.protocol.as_ref().is_none_or(|protocol| protocol == "TCP")) {
            let annotation = service.annotations.get(&format!("{}.service.kuma.io/protocol", port.port));
            let mut declared = port.app_protocol.iter().chain(annotation).map(String::as_str);
            let protocol = declared.find(|name| ["http", "http2", "grpc", "tcp"].contains(name));
            let ports = vec![json!({
                "name": port.name.unwrap_or(port.port.to_string()),
                "port": port.port,
                "targetPort": port.target_port.unwrap_or(port.port.into()),
                "appProtocol": protocol.unwrap_or("tcp"),
            })];
            let tag = format!("{}_{namespace}_svc_{}", service.name, port.port);
            self.services.insert(tag, KnownService { selector: selector.clone(), ports });
        }
    }

    fn add_pods(&mut self, mut proxy: KnownProxy, namespace: &str, spec: &Value) {
        proxy.selector.extend(one_label(NAMESPACE, namespace));
        proxy.labels.extend(one_label(NAMESPACE, namespace));
        let ports: Vec<_> =
            items(&spec["containers"]).iter().flat_map(|container| items(&container["ports"])).collect();
        for (tag, service) in self.services.iter().filter(|(_, service)| has_all(&proxy.labels, &service.selector)) {
            for port in &service.ports {
                let target = &port["targetPort"];
                let own = ports.iter().find(|own| own["name"] == *target || own["containerPort"] == *target);
                let name = own.and_then(|own| own["name"].as_str()).map(str::to_owned);
                let Some(section) = name.or(target.as_u64().map(|number| number.to_string())) else { continue };
                let mut tags = proxy.labels.clone();
                tags.extend(one_label(SERVICE, tag));
                tags.extend(one_label(SERVICE_NAME, tag.split('_').next().unwrap_or_default()));
                tags.extend(one_label("k8s.kuma.io/service-port", &port["port"].to_string()));
                proxy.inbounds.push((section, tags));
            }
        }
        if proxy.inbounds.is_empty() {
            let tag = format!("{}_{namespace}_svc", proxy.workload);
            let tags = proxy.labels.clone().into_iter().chain(one_label(SERVICE, &tag));
            proxy.inbounds.push((String::new(), tags.collect()));
            self.services.insert(tag, KnownService { selector: proxy.selector.clone(), ports: Vec::new() });
        }
        let account = spec["serviceAccountName"].as_str().or(spec["serviceAccount"].as_str()).unwrap_or("default");
        proxy.labels.extend([SERVICE_ACCOUNT, WORKLOAD].map(|key| (key.to_owned(), account.to_owned())));
        proxy.old_labels = proxy.labels.clone();
        self.proxies.push(proxy);
    }
}
