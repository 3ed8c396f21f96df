//! The objects of one namespace.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes_convert::objects::{EndpointSliceView, ObjectMeta, PodView, ServiceView};
use model::kinds::mesh_service::ServiceEndpoints;

use super::indexed::{HasTerms, Indexed};
use crate::work::Work;

/// The objects of a namespace.
#[derive(Debug, Default)]
pub(crate) struct NamespaceView {
    /// `None` when the namespace does not exist. Its objects can outlast it, if somebody removes its finalizers.
    pub(crate) metadata: Option<ObjectMeta>,
    pub(crate) pods: Indexed<PodView>,
    pub(crate) services: Indexed<ServiceView>,
    pub(crate) slices: Indexed<EndpointSliceView>,
    pub(super) unsearched: Unsearched,
}

impl NamespaceView {
    /// The work for all Pods and Services of the namespace.
    pub(crate) fn everything<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = Work> + 'a {
        let pods = self.pods.iter().map(|pod| Work::pod(namespace, &pod.metadata.name));
        pods.chain(self.services.iter().map(|service| Work::service(namespace, &service.metadata.name)))
    }

    pub(crate) fn find_slices(&self, service: &str) -> Vec<&EndpointSliceView> {
        self.slices.find([service]).into_iter().filter(|slice| slice.is_of(service)).collect()
    }

    /// The Pods that can be endpoints of a Service: those in its slices, and the stored ones, which may hand their calls over.
    pub(crate) fn find_endpoint_pods(
        &self,
        slices: &[&EndpointSliceView],
        stored: Option<&ServiceEndpoints>,
    ) -> Vec<&PodView> {
        let stored = stored.iter().flat_map(|it| &it.pods).filter_map(|pod| Some(pod.name.rsplit_once('.')?.0));
        self.pods.find(slices.iter().flat_map(|slice| slice.terms()).chain(stored))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.metadata.is_none() && self.pods.is_empty() && self.services.is_empty() && self.slices.is_empty()
    }
}

/// Changes that concern other objects of their namespace, which have not been searched yet.
#[derive(Debug, Default)]
pub(super) struct Unsearched {
    /// Names and addresses of the Pods whose Services may have to change.
    pub(super) pods: BTreeSet<String>,
    /// Services whose Pods may have to change, with nothing but their selectors.
    pub(super) services: BTreeMap<String, ServiceView>,
    /// The last Service that was searched. Services take turns, so that one which always changes keeps no other back.
    pub(super) last_service: String,
    /// Whether everything has to be looked at.
    pub(super) all: bool,
}

/// The names of the Pods behind endpoints, and the addresses of endpoints that name none.
pub(crate) fn targets(slice: &EndpointSliceView) -> impl Iterator<Item = &str> {
    slice.endpoints.iter().filter_map(|it| it.pod().map(|pod| &pod.name).or(it.addresses.first())).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn plans_get_only_the_objects_of_their_service_or_pod() {
        let pod = |n| json!({"metadata": {"name": format!("pod-{n}")}, "status": {"podIP": format!("fd00::{n}")}});
        let slice = |n| {
            let by_name = json!({"targetRef": {"kind": "Pod", "name": format!("pod-{}", n + 100)}});
            json!({"metadata": {"name": format!("slice-{n}"), "labels": {"kubernetes.io/service-name": format!("web-{n}")}},
                "endpoints": [{"addresses": [format!("fd00::{n}")]}, by_name]})
        };
        let space = NamespaceView {
            pods: from_value::<Vec<_>>((0..200).map(pod).collect()).unwrap().into(),
            slices: from_value::<Vec<_>>((0..100).map(slice).collect()).unwrap().into(),
            ..NamespaceView::default()
        };
        let slices = space.find_slices("web-1");
        let pods = space.find_endpoint_pods(&slices, None);
        assert_eq!(Vec::from_iter(pods.iter().map(|pod| &pod.metadata.name)), ["pod-1", "pod-101"]);
        assert_eq!((slices.len(), space.slices.find(pods[0].status.addresses()).len()), (1, 1));
    }
}
