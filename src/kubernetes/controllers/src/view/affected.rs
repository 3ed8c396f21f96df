//! Queues the work that the change of an object causes. All namespaces wait while a change is taken, so long searches are left
//! for the turn of its namespace.

use std::collections::BTreeSet;

use kubernetes_convert::annotations::ZONE_PROXY_TYPE;
use kubernetes_convert::controllers::CniPods;
use kubernetes_convert::objects::{EndpointSliceView, PodView, ServiceView};

use super::namespace::{NamespaceView, Unsearched, targets};
use crate::work::Work;

/// At most this many changes of each kind wait for their search. Beyond that, everything in the namespace is looked at.
const UNSEARCHED_MAX: usize = 1024;
/// A selector with more labels also causes everything in the namespace to be looked at.
const SELECTOR_LEN_MAX: usize = 16;

/// Queues the Node of a Pod that installs the CNI plugin.
pub(super) fn queue_for_cni_pod(
    cni_pods: &CniPods,
    old: Option<&PodView>,
    new: Option<&PodView>,
    work: &mut BTreeSet<Work>,
) {
    let pods = [old, new].into_iter().flatten().filter(|pod| cni_pods.contain(pod) && !pod.spec.node_name.is_empty());
    work.extend(pods.map(|pod| Work::Node { name: pod.spec.node_name.clone() }));
}

/// Queues the work for a changed Pod.
pub(super) fn queue_for_pod(
    view: &mut NamespaceView,
    old: Option<&PodView>,
    new: Option<&PodView>,
    work: &mut BTreeSet<Work>,
) {
    let Some(pod) = new.or(old) else { return };
    let namespace = &pod.metadata.namespace;
    let name = &pod.metadata.name;
    work.insert(Work::pod(namespace, name));
    let addresses = |pod: &PodView| (pod.status.pod_ips.clone(), pod.status.has_ended());
    if old.map(addresses) != new.map(addresses) {
        [old, new].into_iter().flatten().for_each(|pod| queue_for_pod_address(&mut view.unsearched, pod, work));
    }
}

/// Queues the Services of a Pod that has got or lost its addresses.
pub(super) fn queue_for_pod_address(unsearched: &mut Unsearched, pod: &PodView, work: &mut BTreeSet<Work>) {
    if unsearched.pods.len() < UNSEARCHED_MAX {
        unsearched.pods.extend(pod.status.addresses().chain([&*pod.metadata.name]).map(str::to_owned));
    } else {
        unsearched.all = true;
    }
    work.insert(Work::Search { namespace: pod.metadata.namespace.clone() });
}

/// Queues the work for a changed Service, with the Pods that it selects now and those that it selected before.
pub(super) fn queue_for_service(
    view: &mut NamespaceView,
    old: Option<&ServiceView>,
    new: Option<&ServiceView>,
    work: &mut BTreeSet<Work>,
) {
    let Some(service) = new.or(old) else { return };
    let namespace = &service.metadata.namespace;
    let name = &service.metadata.name;
    let selector = &service.spec.selector;
    work.extend([Work::service(namespace, name), Work::Search { namespace: namespace.clone() }]);
    let Unsearched { services, all, .. } = &mut view.unsearched;
    let had_other = [old, services.get(name)].into_iter().flatten().any(|former| former.spec.selector != *selector);
    if had_other || selector.len() > SELECTOR_LEN_MAX || services.len() >= UNSEARCHED_MAX {
        *all = true;
    } else {
        services.entry(name.clone()).or_default().spec.selector.clone_from(selector);
    }
}

/// Queues the work for changed endpoints. They can name any object: a Pod or Service that appears later queues its own work.
pub(super) fn queue_for_slice(
    view: &NamespaceView,
    old: Option<&EndpointSliceView>,
    new: Option<&EndpointSliceView>,
    work: &mut BTreeSet<Work>,
) {
    for slice in [old, new].into_iter().flatten() {
        let (namespace, Some(name)) = (&slice.metadata.namespace, slice.service()) else { continue };
        let service = view.services.named(name);
        work.extend(service.map(|_| Work::service(namespace, name)));
        if service.is_none_or(|service| service.spec.selector.is_empty()) {
            work.extend(existing(view, targets(slice)));
        }
    }
}

/// Like [`queue_for_slice`] for an item of a full list, without a scan of the namespace for each item.
pub(super) fn queue_for_listed_slice(view: &mut NamespaceView, slice: &EndpointSliceView, work: &mut BTreeSet<Work>) {
    view.unsearched.all = true;
    work.insert(Work::Search { namespace: slice.metadata.namespace.clone() });
}

/// Does one search of a namespace, which takes at most one pass over its objects.
pub(super) fn search(namespace: &str, view: &mut NamespaceView, ignored_labels: &[String], work: &mut BTreeSet<Work>) {
    if view.unsearched.all {
        view.unsearched = Unsearched::default();
        return work.extend(view.everything(namespace));
    }
    let pods = std::mem::take(&mut view.unsearched.pods);
    let names = view.slices.find(pods.iter().map(String::as_str)).into_iter().filter_map(EndpointSliceView::service);
    work.extend(names.filter(|name| view.services.named(name).is_some()).map(|name| Work::service(namespace, name)));
    let Unsearched { services, last_service, .. } = &mut view.unsearched;
    let next = services.keys().find(|name| *name > last_service).or(services.keys().next()).cloned();
    let Some((name, service)) = next.and_then(|name| services.remove_entry(&name)) else { return };
    last_service.clone_from(&name);
    if service.spec.selector.is_empty() {
        work.extend(existing(view, view.find_slices(&name).into_iter().flat_map(targets)));
    } else {
        let pods = view.pods.iter().filter(|pod| service.selects(&pod.metadata.labels, ignored_labels));
        work.extend(pods.map(|pod| Work::pod(namespace, &pod.metadata.name)));
    }
    work.extend((!view.unsearched.services.is_empty()).then(|| Work::Search { namespace: namespace.to_owned() }));
}

/// The work for those Pods of a namespace that have one of these names or addresses.
fn existing<'a>(view: &NamespaceView, names: impl Iterator<Item = &'a str>) -> Vec<Work> {
    let pods = view.pods.find(names).into_iter().map(|pod| &pod.metadata);
    pods.map(|pod| Work::pod(&pod.namespace, &pod.name)).collect()
}

/// Whether the address of a Service is that of a Node.
pub(super) fn has_address_of_node(service: &ServiceView) -> bool {
    service.spec.service_type == "NodePort" && service.metadata.labels.contains_key(ZONE_PROXY_TYPE)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn service(selector: &Value) -> ServiceView {
        from_value(json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": {"selector": selector}})).unwrap()
    }

    /// The Pods `a`, `b` and `c`, each with its name as label, and endpoints with `a` and a Pod that does not exist.
    fn namespace() -> NamespaceView {
        let pod = |name| json!({"metadata": {"namespace": "shop", "name": name, "labels": {"app": name}}});
        let endpoints = ["a", "made-up"].map(|name| json!({"targetRef": {"kind": "Pod", "name": name}}));
        let metadata = json!({"namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}});
        NamespaceView {
            pods: from_value::<Vec<_>>(json!(["a", "b", "c"].map(pod))).unwrap().into(),
            slices: from_value::<Vec<_>>(json!([{"metadata": metadata, "endpoints": endpoints}])).unwrap().into(),
            ..NamespaceView::default()
        }
    }

    fn pods(work: &BTreeSet<Work>) -> String {
        work.iter().filter_map(|work| if let Work::Pod { name, .. } = work { Some(&**name) } else { None }).collect()
    }

    #[test]
    fn the_pods_of_a_service_are_searched_in_the_turn_of_its_namespace() {
        let none = json!({});
        let b = json!({"app": "b"});
        let c = json!({"app": "c"});
        for (versions, expected) in [
            (vec![Some(&none), Some(&none)], "a"),
            (vec![None, Some(&b), Some(&b)], "b"),
            (vec![Some(&b), None], "b"),
            (vec![Some(&b), Some(&c)], "abc"),
            (vec![Some(&b), None, Some(&c)], "abc"),
        ] {
            let mut view = namespace();
            let mut work = BTreeSet::new();
            for pair in versions.windows(2) {
                queue_for_service(&mut view, pair[0].map(service).as_ref(), pair[1].map(service).as_ref(), &mut work);
            }
            assert_eq!((pods(&work).as_str(), work.len()), ("", 2));
            search("shop", &mut view, &[], &mut work);
            assert_eq!(pods(&work), expected, "{versions:?}");
        }
    }

    #[test]
    fn names_in_endpoints_bring_work_only_for_objects_that_exist() {
        let mut view = namespace();
        let mut work = BTreeSet::new();
        let slice = view.slices[0].clone();
        queue_for_slice(&view, None, Some(&slice), &mut work);
        assert_eq!(std::mem::take(&mut work), [Work::pod("shop", "a")].into());
        view.services.replace("web", Some(service(&json!({}))));
        let pod = view.pods[0].clone();
        queue_for_pod(&mut view, Some(&pod), None, &mut work);
        search("shop", &mut view, &[], &mut work);
        assert!(work.contains(&Work::service("shop", "web")));
    }
}
