//! What administrators change besides resources: the Raft group, and the CAs of meshes and of the control plane.

pub(crate) mod control_plane_ca;
pub(crate) mod mesh_ca;
pub(crate) mod raft;
pub(crate) mod server_names;
