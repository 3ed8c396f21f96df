//! The objects that are watched.

use std::collections::BTreeMap;

use kubernetes::controllers::gateway_api::{HttpRouteView, ReferenceGrantView};
use kubernetes::objects::{EndpointSliceView, MetadataView, NodeView, ObjectMeta, PodView, ServiceView};
use kubernetes_api::{Collection, KubernetesApi, Sight, Watched, Watcher};
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// An object with metadata.
pub(crate) trait HasMetadata: DeserializeOwned + Clone + Send + 'static {
    fn metadata(&self) -> &ObjectMeta;
}

macro_rules! has_metadata {
    ($($view:ty),*) => { $(
        impl HasMetadata for $view {
            fn metadata(&self) -> &ObjectMeta {
                &self.metadata
            }
        }
    )* };
}

has_metadata!(EndpointSliceView, HttpRouteView, MetadataView, NodeView, PodView, ReferenceGrantView, ServiceView);

/// An object on its way here.
#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
pub(crate) struct Arriving<T>(pub(crate) T);

impl<T: HasMetadata> Watched for Arriving<T> {
    fn resource_version(&self) -> &str {
        &self.0.metadata().resource_version
    }
}

/// What a watch tells of one type.
#[derive(Clone, Debug)]
pub(crate) enum ClusterNews {
    Namespaces(Sight<Arriving<MetadataView>>),
    Nodes(Sight<Arriving<NodeView>>),
    Pods(Sight<Arriving<PodView>>),
    Services(Sight<Arriving<ServiceView>>),
    EndpointSlices(Sight<Arriving<EndpointSliceView>>),
}

impl ClusterNews {
    /// Whether it tells everything that there is of a type.
    pub(crate) fn is_whole(&self) -> bool {
        match self {
            Self::Namespaces(sight) => matches!(sight, Sight::All(_)),
            Self::Nodes(sight) => matches!(sight, Sight::All(_)),
            Self::Pods(sight) => matches!(sight, Sight::All(_)),
            Self::Services(sight) => matches!(sight, Sight::All(_)),
            Self::EndpointSlices(sight) => matches!(sight, Sight::All(_)),
        }
    }
}

/// Objects by namespace and name.
pub(crate) type ByName<T> = BTreeMap<(String, String), T>;

/// The objects of one type.
pub(crate) struct Objects<T> {
    watcher: Watcher<Arriving<T>>,
    /// `None` until they were listed.
    pub(crate) known: Option<ByName<T>>,
}

impl<T: HasMetadata> Objects<T> {
    pub(crate) fn new(api: &KubernetesApi, collection: Collection) -> Self {
        Self { watcher: Watcher::new(api.clone(), collection), known: None }
    }

    /// Waits for a change.
    pub(crate) async fn changed(&mut self) {
        let id = |object: &T| (object.metadata().namespace.clone(), object.metadata().name.clone());
        match self.watcher.next().await {
            Sight::All(all) => {
                self.known = Some(all.items.into_iter().map(|Arriving(object)| (id(&object), object)).collect());
            }
            Sight::Changed(Arriving(object)) => {
                self.known.get_or_insert_default().insert(id(&object), object);
            }
            Sight::Gone(Arriving(object)) => {
                self.known.get_or_insert_default().remove(&id(&object));
            }
        }
    }
}
