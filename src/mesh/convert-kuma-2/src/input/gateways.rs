//! The built-in gateways of the input. Tags connected their instances, listeners and routes; now names do.

use model::Labels;
use model::kinds::mesh_gateway::INFRASTRUCTURE_SUFFIX;
use model::labels::{DISPLAY_NAME, GATEWAY, NAMESPACE, SERVICE_ACCOUNT};
use serde_json::{Value, json};

use super::fields::{decode, items};
use super::source::OldResource;
use super::tags::{ANY, KnownProxy, SERVICE, one_label};

/// A MeshGateway with `selectors`.
pub(crate) struct KnownGateway<'a> {
    pub(crate) old: &'a OldResource,
    /// Its Dataplanes and MeshGatewayInstances.
    pub(crate) instances: Vec<&'a OldResource>,
    pub(crate) listeners: Vec<KnownListener>,
}

pub(crate) struct KnownListener {
    /// Its new name.
    pub(crate) name: String,
    pub(crate) is_http: bool,
    /// With those of its gateway, and those that all instances have.
    tags: Labels,
}

impl<'a> KnownGateway<'a> {
    pub(crate) fn read_all(resources: &[&'a OldResource]) -> Vec<Self> {
        let gateways = resources.iter().filter(|old| old.kind == "MeshGateway" && old.spec.get("selectors").is_some());
        gateways.map(|old| Self::read(old, resources)).collect()
    }

    fn read(old: &'a OldResource, resources: &[&'a OldResource]) -> Self {
        let selectors = Vec::from_iter(items(&old.spec["selectors"]).iter().map(|it| read_tags(&it["match"])));
        let tagged = resources.iter().filter_map(|it| Some((*it, read_instance_tags(it)?)));
        let (instances, tags): (Vec<_>, Vec<_>) =
            tagged.filter(|(_, tags)| selectors.iter().any(|it| matches_tags(it, tags))).unzip();
        let candidates = if tags.is_empty() { selectors } else { tags };
        let mut shared = candidates.first().cloned().unwrap_or_default();
        shared.retain(|key, value| candidates.iter().all(|it| it.get(key) == Some(value)));
        shared.extend(read_tags(&old.spec["tags"]));
        let all = items(&old.spec["conf"]["listeners"]);
        let listeners = all.iter().enumerate().map(|(index, listener)| {
            let protocol = listener["protocol"].as_str().unwrap_or_default().to_lowercase();
            let port = &listener["port"];
            let name = match all[..index].iter().filter(|it| it["port"] == *port).count() {
                0 => format!("{protocol}-{port}"),
                earlier => format!("{protocol}-{port}-{}", earlier + 1),
            };
            let tags = shared.clone().into_iter().chain(read_tags(&listener["tags"])).collect();
            KnownListener { name, is_http: protocol.starts_with("http"), tags }
        });
        Self { old, instances, listeners: listeners.collect() }
    }

    /// Its MeshGatewayInstance and the namespace of that, if it runs on Kubernetes.
    pub(crate) fn find_deployment(&self) -> Option<(&'a OldResource, &'a str)> {
        let instance = *self.instances.iter().find(|it| it.kind == "MeshGatewayInstance")?;
        Some((instance, instance.namespace.as_deref().unwrap_or("default")))
    }

    /// The display name of the new MeshGateway.
    pub(crate) fn name(&self) -> String {
        self.find_deployment()
            .map_or_else(|| self.old.name.clone(), |(it, namespace)| format!("{}.{namespace}", it.name))
    }

    /// Its service tag and its Pods, if it runs on Kubernetes.
    pub(crate) fn describe_pods(&self) -> Option<(String, KnownProxy)> {
        let (instance, namespace) = self.find_deployment()?;
        let tags = read_instance_tags(instance)?;
        let selector = one_label(GATEWAY, &self.name());
        let account = one_label(SERVICE_ACCOUNT, &name_service_account(instance));
        let labels =
            Labels::from_iter([selector.clone(), one_label(NAMESPACE, namespace), account].into_iter().flatten());
        let service = tags.get(SERVICE)?.clone();
        let inbounds = vec![(String::new(), tags)];
        Some((
            service,
            KnownProxy {
                workload: instance.name.clone(),
                selector,
                old_labels: labels.clone(),
                labels,
                inbounds,
                is_gateway: false,
            },
        ))
    }

    /// References to the listeners that match a selector, each with the end of a name for its policy. Only those for which `fits`
    /// holds count, and there is a single reference if all of them match.
    pub(crate) fn list_targets(
        &self,
        selectors: &[Labels],
        fits: impl Fn(&KnownListener) -> bool,
    ) -> Vec<(String, Value)> {
        let fitting = self.listeners.iter().filter(|it| fits(it));
        let (selected, others): (Vec<_>, Vec<_>) =
            fitting.partition(|it| selectors.iter().any(|wanted| matches_tags(wanted, &it.tags)));
        let reference = |section: Option<&str>| json!({"kind": "MeshGateway", "labels": {DISPLAY_NAME: self.name()}, "sectionName": section});
        if others.is_empty() && !selected.is_empty() {
            return vec![(String::new(), reference(None))];
        }
        let suffix = |name| if selected.len() > 1 { format!("-{name}") } else { String::new() };
        selected.iter().map(|it| (suffix(&it.name), reference(Some(&it.name)))).collect()
    }
}

/// The one that the control plane creates for the Gateway that replaces a MeshGatewayInstance.
pub(crate) fn name_service_account(instance: &OldResource) -> String {
    format!("{}{INFRASTRUCTURE_SUFFIX}", instance.name)
}

/// The conversion of the resource refuses malformed tags.
fn read_tags(tags: &Value) -> Labels {
    decode("", tags).unwrap_or_default()
}

fn read_instance_tags(old: &OldResource) -> Option<Labels> {
    if old.kind != "MeshGatewayInstance" {
        let gateway = &old.spec["networking"]["gateway"];
        return (gateway["type"] == "BUILTIN" && !old.is_generated()).then(|| read_tags(&gateway["tags"]));
    }
    let mut tags = read_tags(&old.spec["tags"]);
    let namespace = old.namespace.as_deref().unwrap_or("default");
    tags.insert_if_absent(SERVICE, &format!("{}_{namespace}_svc", old.name));
    tags.extend(one_label(NAMESPACE, namespace));
    Some(tags)
}

fn matches_tags(wanted: &Labels, tags: &Labels) -> bool {
    wanted.iter().all(|(key, value)| tags.get(key).is_some_and(|own| value == ANY || own == value))
}
