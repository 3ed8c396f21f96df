//! The fields of Kubernetes' objects that are read here.

mod caller;
mod cluster;
mod merge;
mod metadata;
mod pod;
mod pod_status;
mod resource_limits;
mod service;

pub use caller::{CalledPort, CallerKind, CallerView};
pub use cluster::{
    EndpointConditions, EndpointHints, EndpointSliceView, HintTarget, MetadataView, NodeAddress, NodeSpec, NodeStatus,
    NodeView, SliceEndpoint, SlicePort, TargetObject,
};
pub(crate) use merge::merge;
pub use metadata::{BadObject, ObjectMeta, OwnerReference, escapes_len, read, stored_len};
pub(crate) use metadata::{check_object, or_default};
pub use pod::{
    ContainerPort, ContainerView, GrpcProbeView, HttpProbeView, PodOs, PodSpec, PodView, PortRef, ProbeView,
    SecurityContext, TcpProbeView, VolumeView,
};
pub use pod_status::{
    ContainerEnd, ContainerRun, ContainerState, ContainerStatus, ContainerWait, PodAddress, PodCondition, PodStatus,
};
pub use resource_limits::{
    LimitRangeItem, LimitRangeSpec, LimitRangeView, Quantities, Quantity, ResourceQuotaSpec, ResourceQuotaView,
};
pub use service::{LoadBalancerIngress, LoadBalancerStatus, ServicePortView, ServiceSpec, ServiceStatus, ServiceView};
