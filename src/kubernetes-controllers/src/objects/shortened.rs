//! What is kept of the objects of a cluster. A short item of a list or map needs ten times its length in memory, and Kubernetes
//! stores a hundred thousand of them in one object.

use std::collections::BTreeMap;

use kubernetes::objects::{EndpointSliceView, ObjectMeta, PodView, ServiceView};

/// Items that are kept of a list or map. A generated resource may have far fewer labels or ports, so what was invalid stays invalid.
const ITEMS_MAX: usize = 512;
/// TCP ports that are kept of all containers of a Pod. Its Services choose among them.
const CONTAINER_PORTS_MAX: usize = 4096;
/// Addresses that are kept of an endpoint. Kubernetes itself writes and uses one.
const ADDRESSES_MAX: usize = 4;

/// Shortens labels, annotations and owners.
pub(crate) fn metadata(metadata: &mut ObjectMeta) {
    map(&mut metadata.labels);
    map(&mut metadata.annotations);
    list(&mut metadata.owner_references, ITEMS_MAX);
}

/// Shortens the lists of a Pod, and drops what only the injector reads.
pub(crate) fn pod(PodView { spec, status, .. }: &mut PodView) {
    (spec.volumes, spec.resources) = (Vec::new(), None);
    list(&mut spec.containers, ITEMS_MAX);
    list(&mut spec.init_containers, ITEMS_MAX);
    let mut room = CONTAINER_PORTS_MAX;
    for container in spec.containers.iter_mut().chain(&mut spec.init_containers) {
        container.volume_mounts = Vec::new();
        (container.liveness_probe, container.readiness_probe, container.startup_probe) = (None, None, None);
        container.ports.retain(|port| port.is_tcp());
        list(&mut container.ports, room);
        room -= container.ports.len();
    }
    list(&mut status.conditions, ITEMS_MAX);
    list(&mut status.container_statuses, ITEMS_MAX);
    list(&mut status.init_container_statuses, ITEMS_MAX);
}

/// Shortens the selector, the ports and the addresses of a Service.
pub(crate) fn service(ServiceView { spec, status, .. }: &mut ServiceView) {
    map(&mut spec.selector);
    // Thousands of UDP ports hide no TCP port.
    let mut keeps = first_of_each_sort();
    spec.ports.retain(|port| keeps(port.is_tcp()));
    spec.ports.shrink_to_fit();
    list(&mut spec.external_ips, ITEMS_MAX);
    list(&mut status.load_balancer.ingress, ITEMS_MAX);
}

/// Shortens the addresses of each endpoint. Kubernetes limits the number of endpoints.
pub(crate) fn endpoint_slice(slice: &mut EndpointSliceView) {
    slice.endpoints.iter_mut().for_each(|endpoint| list(&mut endpoint.addresses, ADDRESSES_MAX));
}

fn list<T>(items: &mut Vec<T>, len_max: usize) {
    items.truncate(len_max);
    items.shrink_to_fit();
}

/// Other keys hide none of Kuma or Kubernetes, such as that of the mesh.
fn map(entries: &mut BTreeMap<String, String>) {
    if entries.len() > ITEMS_MAX {
        let mut keeps = first_of_each_sort();
        entries.retain(|key, _| keeps(key.contains("kuma.io/") || key.contains("kubernetes.io/")));
    }
}

/// A filter for items of two sorts, which passes the first [`ITEMS_MAX`] of each.
fn first_of_each_sort() -> impl FnMut(bool) -> bool {
    let mut seen = [0, 0];
    move |sort| {
        seen[usize::from(sort)] += 1;
        seen[usize::from(sort)] <= ITEMS_MAX
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use kubernetes::controllers::gateway_api::{HttpRouteView, ReferenceGrantView};
    use kubernetes::objects::{MetadataView, NodeView};
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::{Arriving, HasMetadata};

    const MANY: usize = 10_000;

    fn many_keys() -> Value {
        (0..MANY).map(|number| (format!("a{number}"), json!(""))).chain([("kuma.io/mesh".into(), json!("m"))]).collect()
    }

    fn arrived<T: HasMetadata>(object: Value) -> T {
        serde_json::from_value::<Arriving<T>>(object).unwrap().0
    }

    /// Each part, and the metadata, must leave as much behind as one that is half as long.
    fn check<T: HasMetadata + Debug>(parts: fn(&dyn Fn(Value) -> Vec<Value>) -> Value) {
        let kept_len = |count: usize| {
            let mut object = parts(&|item| vec![item; count]);
            let keys: Value = (0..count).map(|number| (format!("a{number:06}"), json!(""))).collect();
            object["metadata"] =
                json!({"labels": keys, "annotations": keys, "ownerReferences": vec![json!({}); count]});
            format!("{:?}", arrived::<T>(object)).len()
        };
        assert_eq!(kept_len(MANY), kept_len(MANY / 2), "{}", std::any::type_name::<T>());
    }

    #[test]
    fn no_object_keeps_all_of_a_long_list() {
        check::<MetadataView>(|_| json!({}));
        check::<NodeView>(|_| json!({}));
        check::<HttpRouteView>(|_| json!({}));
        check::<ReferenceGrantView>(|_| json!({}));
        check::<EndpointSliceView>(|many| json!({"endpoints": [{"addresses": many(json!("::1"))}]}));
        check::<ServiceView>(|many| {
            let ports = [many(json!({})), many(json!({"protocol": "UDP"}))].concat();
            let status = json!({"loadBalancer": {"ingress": many(json!({}))}});
            json!({"spec": {"ports": ports, "externalIPs": many(json!("::1"))}, "status": status})
        });
        check::<PodView>(|many| {
            let all = many(json!({}));
            let containers = [vec![json!({"ports": all, "volumeMounts": all}); 2], all.clone()].concat();
            json!({
                "spec": {"containers": containers, "initContainers": all, "volumes": all, "resources": all},
                "status": {"conditions": all, "containerStatuses": all, "initContainerStatuses": all},
            })
        });
    }

    #[test]
    fn long_lists_hide_neither_the_mesh_nor_a_tcp_port() {
        let ports = [vec![json!({"protocol": "UDP"}); MANY], vec![json!({"port": 80})]].concat();
        let spec = json!({"selector": many_keys(), "ports": ports});
        let service: ServiceView = arrived(json!({"metadata": {"labels": many_keys()}, "spec": spec}));
        assert_eq!(service.metadata.labels["kuma.io/mesh"], "m");
        assert_eq!(service.spec.ports.last().unwrap().port, 80);
        assert_eq!(service.spec.selector.len(), ITEMS_MAX + 1);
    }
}
