//! The measured meshes: their Pods and policies, and what a proxy must get of them.

pub(crate) mod check;
mod layout;
pub(crate) mod policies;

pub(crate) use layout::{
    MESH, Mesh, PODS_PER_NODE, PORT, Profile, SYSTEM_NAMESPACE, address, bare_dataplane, outbound, pod_name,
    service_of, workload,
};
