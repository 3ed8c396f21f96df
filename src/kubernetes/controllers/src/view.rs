//! The objects of the cluster, by namespace.

mod addresses;
mod affected;
mod callers;
pub(crate) mod gateway_backends;
mod indexed;
mod members;
pub(crate) mod namespace;

use std::collections::{BTreeMap, BTreeSet};

use kubernetes_client::{ObjectList, WatchEvent};
use kubernetes_convert::annotations::ALLOWED_MACHINE_WORKLOADS;
use kubernetes_convert::annotations::mesh_of;
use kubernetes_convert::controllers::{CniPods, is_scraped};
use kubernetes_convert::objects::{EndpointSliceView, MetadataView, NodeView, ObjectMeta, ServiceView};
use model::Change;

use self::addresses::Addresses;
use self::callers::Callers;
use self::gateway_backends::GatewayBackends;
use self::indexed::{HasTerms, Indexed};
use self::members::StoredMembers;
use self::namespace::NamespaceView;
use crate::objects::{Arriving, ClusterNews};
use crate::work::Work;

/// What the names of ports mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PortNames {
    /// The name of a port gives its protocol.
    Used,
    /// The setting has turned that off.
    #[default]
    Ignored,
    /// The names are ignored, and `kumactl check` lists the ports that would change.
    Undecided,
}

/// All objects that controllers read.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    pub(crate) namespaces: BTreeMap<String, NamespaceView>,
    /// Ordered by name.
    pub(crate) nodes: Vec<NodeView>,
    pub(crate) members: StoredMembers,
    pub(crate) addresses: Addresses,
    pub(crate) callers: Callers,
    pub(crate) gateway_backends: GatewayBackends,
    /// `injector.ignoredServiceSelectorLabels`.
    ignored_selector_labels: Vec<String>,
    pub(crate) port_names: PortNames,
    /// Without them, nodes have no taint.
    pub(crate) cni_pods: Option<CniPods>,
    /// The last result of [`CniPods::are_in_use`].
    is_cni_in_use: bool,
}

impl ClusterView {
    pub(crate) fn new(ignored_selector_labels: Vec<String>, cni_pods: Option<CniPods>) -> Self {
        Self { ignored_selector_labels, cni_pods, ..Self::default() }
    }

    /// Queues all Pods and Services.
    pub(crate) fn everything(&self, work: &mut BTreeSet<Work>) {
        work.extend(self.namespaces.iter().flat_map(|(namespace, space)| space.everything(namespace)));
    }

    /// Whether a Service has callers that may have no sidecar.
    pub(crate) fn has_outside_callers(&self, service: &ServiceView) -> bool {
        service.spec.exposed_by().is_some()
            || is_scraped(&service.metadata)
            || self.callers.calls(service).next().is_some()
    }

    /// Queues all Services and Pods with such callers.
    pub(crate) fn note_called_from_outside(&self, work: &mut BTreeSet<Work>) {
        for (namespace, space) in &self.namespaces {
            let services = space.services.iter().filter(|service| self.has_outside_callers(service));
            work.extend(services.map(|service| Work::service(namespace, &service.metadata.name)));
            let pods = space.pods.iter().filter(|pod| is_scraped(&pod.metadata));
            work.extend(pods.map(|pod| Work::pod(namespace, &pod.metadata.name)));
        }
    }

    /// Queues the objects whose callers may be refused or accepted now that a Dataplane was created, deleted or changed.
    pub(crate) fn dataplane_changed(&mut self, change: &Change, work: &mut BTreeSet<Work>) {
        let mut is_caller = self.callers.take_dataplane(&change.key, change.after.as_deref());
        if let Some((name, namespace)) = change.key.name.rsplit_once('.')
            && let Some(space) = self.namespaces.get_mut(namespace)
        {
            if let Some(pod) = space.pods.named(name) {
                work.extend(is_scraped(&pod.metadata).then(|| Work::pod(namespace, name)));
                affected::queue_for_pod_address(&mut space.unsearched, pod, work);
            }
            let versions = || change.before.iter().chain(&change.after);
            let selects = |service: &&ServiceView| versions().any(|it| service.selects(&it.meta.labels, &[]));
            is_caller |= space.services.iter().filter(selects).any(|service| self.callers.serves_ingress(service));
        }
        if is_caller {
            self.note_called_from_outside(work);
        }
    }

    /// Queues the Services that include the machines of a workload.
    pub(crate) fn machines_changed(&self, workload: &str, work: &mut BTreeSet<Work>) {
        for (namespace, space) in &self.namespaces {
            let services = space.services.iter().filter(|service| service.machine_workload() == Some(workload));
            work.extend(services.map(|service| Work::service(namespace, &service.metadata.name)));
        }
    }

    /// Queues all nodes when the first one gets the CNI plugin, or the last one loses it.
    fn note_cni_use(&mut self, work: &mut BTreeSet<Work>) {
        let Some(cni_pods) = &self.cni_pods else { return };
        let is_in_use = self.namespaces.get(&cni_pods.namespace).is_some_and(|space| cni_pods.are_in_use(&space.pods));
        if std::mem::replace(&mut self.is_cni_in_use, is_in_use) != is_in_use {
            work.extend(self.nodes.iter().map(|node| Work::Node { name: node.metadata.name.clone() }));
        }
    }

    /// Does a [`Work::Search`].
    pub(crate) fn search(&mut self, namespace: &str, work: &mut BTreeSet<Work>) {
        if let Some(space) = self.namespaces.get_mut(namespace) {
            affected::search(namespace, space, &self.ignored_selector_labels, work);
        }
    }

    /// Takes what a watch tells, and notes what has to be looked at.
    pub(crate) fn take(&mut self, news: ClusterNews, work: &mut BTreeSet<Work>) {
        let mut addresses = std::mem::take(&mut self.addresses);
        match news {
            ClusterNews::Pods(event) => {
                let mut rivals = BTreeSet::new();
                let cni_pods = self.cni_pods.take();
                let mut is_cni_changed = false;
                let concerns = |space: &mut NamespaceView, old: Option<&_>, new: Option<&_>, work: &mut _| {
                    affected::queue_for_pod(space, old, new, work);
                    rivals.extend(addresses.take_pod(old, new));
                    if let Some(cni_pods) = &cni_pods {
                        affected::queue_for_cni_pod(cni_pods, old, new, work);
                        is_cni_changed |= [old, new].into_iter().flatten().any(|pod| cni_pods.contain(pod));
                    }
                };
                self.take_objects(event, |space| &mut space.pods, concerns, work);
                self.note_rivals(rivals, work);
                self.cni_pods = cni_pods;
                if is_cni_changed {
                    self.note_cni_use(work);
                }
            }
            ClusterNews::Services(mut event) => {
                let arrived = match &mut event {
                    WatchEvent::Applied(service) | WatchEvent::Deleted(service) => std::slice::from_mut(service),
                    WatchEvent::Relisted(all) => &mut all.items,
                };
                for port in arrived.iter_mut().flat_map(|Arriving(service)| &mut service.spec.ports) {
                    port.takes_protocol_from_name = self.port_names == PortNames::Used;
                }
                let concerns = |space: &mut NamespaceView, old: Option<&_>, new: Option<&_>, work: &mut _| {
                    affected::queue_for_service(space, old, new, work);
                    addresses.take_service(old, new);
                };
                self.take_objects(event, |space| &mut space.services, concerns, work);
            }
            ClusterNews::EndpointSlices(event) => {
                let is_list = matches!(event, WatchEvent::Relisted(_));
                let concerns =
                    |space: &mut NamespaceView, old: Option<&EndpointSliceView>, new: Option<&_>, work: &mut _| {
                        match new.or(old).filter(|_| is_list) {
                            Some(slice) => affected::queue_for_listed_slice(space, slice, work),
                            None => affected::queue_for_slice(space, old, new, work),
                        }
                    };
                self.take_objects(event, |space| &mut space.slices, concerns, work);
            }
            ClusterNews::Namespaces(event) => self.take_namespaces(event, work),
            ClusterNews::Nodes(event) => self.take_nodes(event, work),
            ClusterNews::Callers(kind, event) => {
                let changed = self.callers.take(kind, event.unwrap_or(WatchEvent::Relisted(ObjectList::default())));
                work.extend(changed.iter().map(|(namespace, name)| Work::service(namespace, name)));
            }
        }
        self.addresses = addresses;
    }

    /// Queues Pods that may have lost an address to another one or got it back, and their Services.
    fn note_rivals(&mut self, rivals: BTreeSet<Work>, work: &mut BTreeSet<Work>) {
        for rival in rivals {
            if let Work::Pod { namespace, name } = &rival
                && let Some(space) = self.namespaces.get_mut(namespace)
                && let Some(pod) = space.pods.named(name)
            {
                affected::queue_for_pod_address(&mut space.unsearched, pod, work);
            }
            work.insert(rival);
        }
    }

    fn take_objects<T: HasTerms>(
        &mut self,
        event: WatchEvent<Arriving<T>>,
        list: fn(&mut NamespaceView) -> &mut Indexed<T>,
        mut concerns: impl FnMut(&mut NamespaceView, Option<&T>, Option<&T>, &mut BTreeSet<Work>),
        work: &mut BTreeSet<Work>,
    ) {
        let mut replace = |space: &mut NamespaceView, name: &str, new: Option<T>| {
            let old = list(space).replace(name, new.clone());
            concerns(space, old.as_ref(), new.as_ref(), work);
        };
        match event {
            WatchEvent::Applied(Arriving(object)) => {
                let metadata = object.metadata().clone();
                let space = self.namespaces.entry(metadata.namespace).or_default();
                replace(space, &metadata.name, Some(object));
            }
            WatchEvent::Deleted(Arriving(object)) => {
                let metadata = object.metadata();
                let space = self.namespaces.entry(metadata.namespace.clone()).or_default();
                replace(space, &metadata.name, None);
                self.forget_if_empty(&metadata.namespace);
            }
            WatchEvent::Relisted(all) => {
                let mut listed: BTreeMap<String, Vec<T>> = BTreeMap::new();
                for Arriving(object) in all.items {
                    listed.entry(object.metadata().namespace.clone()).or_default().push(object);
                }
                listed.keys().for_each(|namespace| _ = self.namespaces.entry(namespace.clone()).or_default());
                for (namespace, space) in &mut self.namespaces {
                    let old = std::mem::take(list(space));
                    let new = listed.remove(namespace).unwrap_or_default();
                    let mut old: BTreeMap<_, _> = old.iter().map(|object| (&object.metadata().name, object)).collect();
                    new.iter().for_each(|new| concerns(space, old.remove(&new.metadata().name), Some(new), work));
                    old.into_values().for_each(|old| concerns(space, Some(old), None, work));
                    *list(space) = new.into();
                }
                self.namespaces.retain(|_, space| !space.is_empty());
            }
        }
    }

    fn take_namespaces(&mut self, event: WatchEvent<Arriving<MetadataView>>, work: &mut BTreeSet<Work>) {
        let present = |Arriving(object): Arriving<MetadataView>| (object.metadata.name.clone(), Some(object.metadata));
        let news: BTreeMap<_, _> = match event {
            WatchEvent::Applied(object) => [present(object)].into(),
            WatchEvent::Deleted(Arriving(object)) => [(object.metadata.name, None)].into(),
            WatchEvent::Relisted(all) => {
                let known = self.namespaces.keys().map(|name| (name.clone(), None));
                known.chain(all.items.into_iter().map(present)).collect()
            }
        };
        let matters = |metadata: &ObjectMeta| {
            let machine_workloads = metadata.annotations.get(ALLOWED_MACHINE_WORKLOADS).cloned();
            (metadata.labels.clone(), machine_workloads, metadata.deletion_timestamp.is_some())
        };
        for (name, metadata) in news {
            let space = self.namespaces.entry(name.clone()).or_default();
            if space.metadata.as_ref().map(matters) != metadata.as_ref().map(matters) {
                work.extend(space.everything(&name));
            }
            space.metadata = metadata;
            self.forget_if_empty(&name);
        }
    }

    fn forget_if_empty(&mut self, namespace: &str) {
        if self.namespaces.get(namespace).is_some_and(NamespaceView::is_empty) {
            self.namespaces.remove(namespace);
        }
    }

    /// A namespace with its metadata, if it exists.
    pub(crate) fn namespace(&self, name: &str) -> Option<(&NamespaceView, &ObjectMeta)> {
        let space = self.namespaces.get(name)?;
        Some((space, space.metadata.as_ref()?))
    }

    pub(crate) fn node(&self, name: &str) -> Option<&NodeView> {
        self.nodes.binary_search_by_key(&name, |node| &node.metadata.name).ok().map(|place| &self.nodes[place])
    }

    fn take_nodes(&mut self, event: WatchEvent<Arriving<NodeView>>, work: &mut BTreeSet<Work>) {
        let (gone, new) = match event {
            WatchEvent::Applied(Arriving(node)) => (vec![node.metadata.name.clone()], vec![node]),
            WatchEvent::Deleted(Arriving(node)) => (vec![node.metadata.name], Vec::new()),
            WatchEvent::Relisted(all) => {
                let known = self.nodes.iter().map(|node| node.metadata.name.clone()).collect();
                (known, all.items.into_iter().map(|Arriving(node)| node).collect())
            }
        };
        if self.cni_pods.is_some() {
            work.extend(new.iter().map(|node| Work::Node { name: node.metadata.name.clone() }));
        }
        let addresses = |nodes: &[NodeView]| -> Vec<String> {
            nodes.iter().flat_map(|node| &node.status.addresses).map(|address| address.address.clone()).collect()
        };
        let names_before = self.nodes.iter().map(|node| node.metadata.name.clone()).collect::<BTreeSet<_>>();
        let addresses_before = addresses(&self.nodes);
        self.nodes.retain(|node| !gone.contains(&node.metadata.name));
        self.nodes.extend(new);
        // The first one counts, so their order must not depend on who changed last.
        self.nodes.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
        let appeared: BTreeSet<_> =
            self.nodes.iter().map(|node| &node.metadata.name).filter(|name| !names_before.contains(*name)).collect();
        let is_moved = addresses(&self.nodes) != addresses_before;
        if appeared.is_empty() && !is_moved {
            return;
        }
        for (namespace, space) in &self.namespaces {
            let waiting = space.pods.iter().filter(|pod| appeared.contains(&pod.spec.node_name));
            work.extend(waiting.map(|pod| Work::pod(namespace, &pod.metadata.name)));
            let reached = space.services.iter().filter(|service| is_moved && affected::has_address_of_node(service));
            work.extend(reached.map(|service| Work::service(namespace, &service.metadata.name)));
        }
    }

    /// Queues everything in a mesh that was created or deleted.
    pub(crate) fn mesh_changed(&self, mesh: &str, work: &mut BTreeSet<Work>) {
        for (namespace, space) in &self.namespaces {
            let Some(metadata) = &space.metadata else { continue };
            let is_in_it = |object: &ObjectMeta| mesh_of(&object.labels, &metadata.labels) == mesh;
            let pods = space.pods.iter().filter(|pod| is_in_it(&pod.metadata));
            work.extend(pods.map(|pod| Work::pod(namespace, &pod.metadata.name)));
            let services = space.services.iter().filter(|service| is_in_it(&service.metadata));
            work.extend(services.map(|service| Work::service(namespace, &service.metadata.name)));
        }
    }
}

#[cfg(test)]
mod tests {
    use kubernetes_convert::objects::PodView;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_list_replaces_all_objects_and_leaves_the_search_for_the_turn_of_their_namespace() {
        let mut view = ClusterView::default();
        let mut work = BTreeSet::new();
        for names in [0..50_000, 49_999..50_001] {
            let slice = |name: u32| {
                let metadata = ObjectMeta { namespace: "shop".into(), name: name.to_string(), ..ObjectMeta::default() };
                Arriving(EndpointSliceView { metadata, ..EndpointSliceView::default() })
            };
            let list = ObjectList { items: names.map(slice).collect(), metadata: Default::default() };
            view.take(ClusterNews::EndpointSlices(WatchEvent::Relisted(list)), &mut work);
        }
        assert_eq!(view.namespaces["shop"].slices.len(), 2);
        assert_eq!(work, [Work::Search { namespace: "shop".into() }].into());
    }

    #[test]
    fn a_pod_that_has_lost_its_address_leaves_its_services() {
        let mut view = ClusterView::default();
        let mut work = BTreeSet::new();
        for (namespace, start) in [("old", "2026-01-01T10:00:00Z"), ("new", "2026-01-01T10:00:01Z")] {
            let pod = json!({"metadata": {"namespace": namespace, "name": "web"},
                "status": {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}], "startTime": start}});
            work.clear();
            view.take(ClusterNews::Pods(WatchEvent::Applied(Arriving(from_value(pod).unwrap()))), &mut work);
        }
        assert!(work.contains(&Work::Search { namespace: "old".into() }));
        assert_eq!(
            ["old", "new"].map(|name| view.addresses.current_holders(view.namespaces[name].pods.find(["web"])).len()),
            [0, 1]
        );
    }

    #[test]
    fn objects_outlast_their_namespace_and_nothing_outlasts_them() {
        let mut view = ClusterView::default();
        let mut work = BTreeSet::new();
        let named = |namespace: &str, name: &str| ObjectMeta {
            namespace: namespace.into(),
            name: name.into(),
            ..ObjectMeta::default()
        };
        let shop = || Arriving(MetadataView { metadata: named("", "shop") });
        let pod = || Arriving(PodView { metadata: named("shop", "web"), ..PodView::default() });
        view.take(ClusterNews::Pods(WatchEvent::Applied(pod())), &mut work);
        for event in [
            WatchEvent::Applied(shop()),
            WatchEvent::Deleted(shop()),
            WatchEvent::Applied(shop()),
            WatchEvent::Relisted(Default::default()),
        ] {
            work.clear();
            view.take(ClusterNews::Namespaces(event), &mut work);
            assert_eq!(work, [Work::pod("shop", "web")].into());
        }
        view.take(ClusterNews::Pods(WatchEvent::Deleted(pod())), &mut work);
        assert!(view.namespaces.is_empty());
    }
}
