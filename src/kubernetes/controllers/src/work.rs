//! The pieces of work, and the stored resources that each of them generates.

use model::Resource;
use model::kinds::mesh_service::{MeshService, ServiceEndpoints};
use model::labels::{MANAGED_BY, SERVICE_ACCOUNT, SERVICE_NAME};
use model::registry::{DATAPLANE, WORKLOAD};
use server::limits::QueueItem;

/// Something whose resources may have to change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    /// The Dataplane of a Pod.
    Pod { namespace: String, name: String },
    /// The MeshServices and the MeshZoneAddress of a Service.
    Service { namespace: String, name: String },
    /// The Workload of this name.
    Workload { namespace: String, name: String },
    /// The search for the objects of a namespace that its recent changes affect.
    Search { namespace: String },
    /// The taint of a Node.
    Node { name: String },
}

impl Work {
    /// The label `controller` in metrics.
    pub(crate) fn controller(&self) -> &'static str {
        match self {
            Self::Pod { .. } => "pod",
            Self::Service { .. } => "service",
            Self::Workload { .. } => "workload",
            Self::Search { .. } => "search",
            Self::Node { .. } => "node",
        }
    }

    pub(crate) fn pod(namespace: &str, name: &str) -> Self {
        Self::Pod { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn service(namespace: &str, name: &str) -> Self {
        Self::Service { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn namespace(&self) -> &str {
        match self {
            Self::Pod { namespace, .. }
            | Self::Service { namespace, .. }
            | Self::Workload { namespace, .. }
            | Self::Search { namespace } => namespace,
            Self::Node { .. } => "",
        }
    }
}

impl QueueItem for Work {
    fn queue_key(&self) -> &str {
        self.namespace()
    }
}

/// Whether the controllers of this cluster made a resource for a Service or a workload. Copies from other zones have the same label.
pub(crate) fn is_managed(resource: &Resource) -> bool {
    resource.label(MANAGED_BY) == Some("k8s-controller") && resource.is_local()
}

/// Whether a resource [is managed](is_managed), or was made for a Pod: only the Dataplanes of Pods have a service account.
pub(crate) fn is_generated(resource: &Resource) -> bool {
    let is_of_pod = resource.key.kind == DATAPLANE && resource.label(SERVICE_ACCOUNT).is_some() && resource.is_local();
    is_of_pod || is_managed(resource)
}

/// The work that creates or deletes a resource.
pub(crate) fn source_of(resource: &Resource) -> Option<Work> {
    let (name, namespace) = resource.key.name.rsplit_once('.')?;
    Some(match resource.key.kind {
        kind if kind == DATAPLANE => Work::pod(namespace, name),
        kind if kind == WORKLOAD => Work::Workload { namespace: namespace.to_owned(), name: name.to_owned() },
        _ => Work::service(namespace, resource.label(SERVICE_NAME).unwrap_or(name)),
    })
}

/// The work for a MeshService and its Pods when a change of a protocol has begun, advanced or ended.
pub(crate) fn follow_protocol_change(before: &Resource, after: &Resource) -> Vec<Work> {
    let [old, new] =
        [before, after].map(|it| ServiceEndpoints::from_service(it).map(|listed| &listed.protocol_changes));
    let Some(service) = source_of(after).filter(|_| old != new || list_protocols(before).ne(list_protocols(after)))
    else {
        return Vec::new();
    };
    let pods = ServiceEndpoints::dataplanes_of(after).into_iter().filter_map(|name| name.rsplit_once('.'));
    pods.map(|(name, namespace)| Work::pod(namespace, name)).chain([service]).collect()
}

fn list_protocols(service: &Resource) -> impl Iterator<Item = &str> {
    service.spec::<MeshService>().into_iter().flat_map(|spec| &spec.ports).map(|port| port.app_protocol.as_str())
}
