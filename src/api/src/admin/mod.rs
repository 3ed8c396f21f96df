//! What administrators change besides resources: the Raft group, the CAs of meshes and of the control plane, and the
//! global control plane of a zone.

pub(crate) mod confirm_global;
pub(crate) mod control_plane_ca;
pub(crate) mod mesh_ca;
pub(crate) mod raft;
pub(crate) mod server_names;
