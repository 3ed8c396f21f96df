//! The objects that are watched.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt};
use kubernetes_client::{Collection, KubernetesApi, WatchEvent, Watched, Watcher};
use kubernetes_convert::controllers::gateway_api::gateways::{
    BackendTlsPolicyView, DeploymentView, GatewayClassView, GatewayView,
};
use kubernetes_convert::controllers::gateway_api::{HttpRouteView, ReferenceGrantView};
use kubernetes_convert::injector::INJECTED_CONTAINERS;
use kubernetes_convert::objects::{
    CallerKind, CallerView, EndpointSliceView, MetadataView, NodeView, ObjectMeta, PodView, ServiceView,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

/// An object with metadata.
pub(crate) trait HasMetadata: DeserializeOwned + Clone + Send + 'static {
    /// Whether it keeps parts of an object as untyped JSON, which needs a hundred times their length.
    const HAS_UNTYPED_PARTS: bool;

    fn metadata(&self) -> &ObjectMeta;

    /// Drops what no controller needs.
    fn shorten(&mut self);
}

macro_rules! has_metadata {
    ($view:ty, untyped: $untyped:expr $(, $shorten:path)?) => {
        impl HasMetadata for $view {
            const HAS_UNTYPED_PARTS: bool = $untyped;

            fn metadata(&self) -> &ObjectMeta {
                &self.metadata
            }

            fn shorten(&mut self) {
                $($shorten(self);)?
            }
        }
    };
}

has_metadata!(BackendTlsPolicyView, untyped: false);
has_metadata!(CallerView, untyped: false, drop_annotations);
has_metadata!(DeploymentView, untyped: false);
has_metadata!(EndpointSliceView, untyped: false);
has_metadata!(GatewayClassView, untyped: false);
has_metadata!(GatewayView, untyped: false);
has_metadata!(HttpRouteView, untyped: true);
has_metadata!(MetadataView, untyped: false);
has_metadata!(NodeView, untyped: false);
has_metadata!(PodView, untyped: true, drop_injector_fields);
has_metadata!(ReferenceGrantView, untyped: false);
has_metadata!(ServiceView, untyped: false);

/// `kubectl apply` copies the whole object into an annotation, and CRDs are large.
fn drop_annotations(object: &mut CallerView) {
    object.metadata.annotations = Default::default();
}

/// Drops the fields of a Pod that only the injector reads, and the messages of the application's containers.
fn drop_injector_fields(PodView { spec, status, .. }: &mut PodView) {
    let statuses = status.container_statuses.iter_mut().chain(&mut status.init_container_statuses);
    for own in statuses.filter(|it| !INJECTED_CONTAINERS.contains(&it.name.as_str())) {
        (own.last_state, own.state.waiting) = Default::default();
        own.state.terminated.iter_mut().for_each(|end| end.message = String::new());
    }
    (spec.volumes, spec.resources) = Default::default();
    for container in spec.containers.iter_mut().chain(&mut spec.init_containers) {
        container.resources = serde_json::Value::Null;
        (container.liveness_probe, container.readiness_probe, container.startup_probe) = (None, None, None);
    }
}

/// About the memory that an object with untyped parts may need while it is parsed: that of 25,000 ports, headers or other items. Kubernetes stores ten
/// times as many.
const PARSED_LEN_MAX: usize = 16 << 20;

/// An object on its way here.
#[derive(Clone, Debug)]
pub(crate) struct Arriving<T>(pub(crate) T);

impl<'de, T: HasMetadata> Deserialize<'de> for Arriving<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut object = T::deserialize(deserializer)?;
        object.shorten();
        Ok(Self(object))
    }
}

impl<T: HasMetadata> Watched for Arriving<T> {
    fn resource_version(&self) -> &str {
        &self.0.metadata().resource_version
    }

    fn admits(json: &str) -> bool {
        !T::HAS_UNTYPED_PARTS || model::parsed_json_len(json.as_bytes()) <= PARSED_LEN_MAX
    }
}

/// What a watch tells of one type.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "most news is of Pods")]
pub(crate) enum ClusterNews {
    Namespaces(WatchEvent<Arriving<MetadataView>>),
    Nodes(WatchEvent<Arriving<NodeView>>),
    Pods(WatchEvent<Arriving<PodView>>),
    Services(WatchEvent<Arriving<ServiceView>>),
    EndpointSlices(WatchEvent<Arriving<EndpointSliceView>>),
    /// Without an event, the control plane may not read the kind.
    Callers(CallerKind, Option<WatchEvent<Arriving<CallerView>>>),
}

impl ClusterNews {
    /// Whether it tells everything that there is of a type that plans wait for.
    pub(crate) fn is_whole(&self) -> bool {
        match self {
            Self::Namespaces(event) => matches!(event, WatchEvent::Relisted(_)),
            Self::Nodes(event) => matches!(event, WatchEvent::Relisted(_)),
            Self::Pods(event) => matches!(event, WatchEvent::Relisted(_)),
            Self::Services(event) => matches!(event, WatchEvent::Relisted(_)),
            Self::EndpointSlices(event) => matches!(event, WatchEvent::Relisted(_)),
            Self::Callers(..) => false,
        }
    }
}

/// What becomes known of a collection, without end. Unlike [`Watcher::next`] in a `select!`, it does not begin a request
/// again each time that something else is ready first.
pub(crate) fn watch<T: HasMetadata>(
    api: &KubernetesApi,
    collection: Collection,
) -> BoxStream<'static, WatchEvent<Arriving<T>>> {
    let watcher = Watcher::new(api.clone(), collection);
    stream::unfold(watcher, |mut watcher| async { Some((watcher.next().await, watcher)) }).boxed()
}

/// Namespace and name of an object.
pub(crate) type ObjectId = (String, String);

/// The objects of one type.
#[derive(Debug)]
pub(crate) struct Known<T> {
    objects: BTreeMap<ObjectId, Arc<T>>,
    is_listed: bool,
}

/// An object that was created, changed or deleted.
pub(crate) struct Replaced<T> {
    pub(crate) id: ObjectId,
    pub(crate) before: Option<Arc<T>>,
    pub(crate) after: Option<Arc<T>>,
}

impl<T> Replaced<T> {
    /// The object before and after the change, where it existed.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &T> {
        self.before.iter().chain(&self.after).map(AsRef::as_ref)
    }

    /// Whether a part of it has changed.
    pub(crate) fn differs_in<P: PartialEq>(&self, part: impl Fn(&T) -> P) -> bool {
        self.before.as_deref().map(&part) != self.after.as_deref().map(&part)
    }
}

impl<T> Default for Known<T> {
    fn default() -> Self {
        Self { objects: BTreeMap::new(), is_listed: false }
    }
}

impl<T: HasMetadata> Known<T> {
    pub(crate) fn is_listed(&self) -> bool {
        self.is_listed
    }

    pub(crate) fn get(&self, id: &ObjectId) -> Option<&Arc<T>> {
        self.objects.get(id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<T>> {
        self.objects.values()
    }

    pub(crate) fn in_namespace(&self, namespace: &str) -> impl Iterator<Item = (&ObjectId, &Arc<T>)> {
        self.objects.range((namespace.to_owned(), String::new())..).take_while(move |((own, _), _)| own == namespace)
    }

    /// Takes what a watch tells. After a list, all objects count as replaced.
    pub(crate) fn take(&mut self, event: WatchEvent<Arriving<T>>) -> Vec<Replaced<T>> {
        let id = |object: &T| (object.metadata().namespace.clone(), object.metadata().name.clone());
        let present = |Arriving(object)| (id(&object), Some(Arc::new(object)));
        let news: BTreeMap<_, _> = match event {
            WatchEvent::Relisted(all) => {
                self.is_listed = true;
                self.objects.keys().map(|id| (id.clone(), None)).chain(all.items.into_iter().map(present)).collect()
            }
            WatchEvent::Applied(object) => [present(object)].into(),
            WatchEvent::Deleted(Arriving(object)) => [(id(&object), None)].into(),
        };
        let replace = |(id, after): (ObjectId, Option<Arc<T>>)| {
            let before = self.objects.remove(&id);
            self.objects.extend(after.clone().map(|after| (id.clone(), after)));
            Replaced { id, before, after }
        };
        news.into_iter().map(replace).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_with_many_fields_keeps_little_memory() {
        let with_headers = |count: usize| {
            let probe = json!({"httpGet": {"port": 80, "httpHeaders": vec![json!({"name": "a"}); count]}});
            let pod = json!({"spec": {"containers": [{"name": "a", "readinessProbe": probe}]}});
            Some(pod.to_string()).filter(|json| Arriving::<PodView>::admits(json))
        };
        let Arriving::<PodView>(pod) = serde_json::from_str(&with_headers(10_000).unwrap()).unwrap();
        assert!(pod.spec.containers[0].readiness_probe.is_none());
        assert!(with_headers(200_000).is_none());
    }

    #[test]
    fn no_namespace_or_service_is_hidden_by_its_size() {
        let object =
            json!({"metadata": {"name": "a", "managedFields": vec![json!({"fieldsV1": {}}); 50_000]}}).to_string();
        assert!(Arriving::<MetadataView>::admits(&object));
        assert!(Arriving::<ServiceView>::admits(&object));
    }
}
