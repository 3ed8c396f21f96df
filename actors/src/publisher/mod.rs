//! Connects the actor of a mesh to the actors of the mesh's proxies. The mesh actor publishes views here. Each dataplane
//! actor receives the views that affect its proxy, and reports the proxy's ACKs and NACKs. A publisher survives restarts of
//! its mesh actor.

mod mesh_publisher;
mod published_view;

pub(crate) use mesh_publisher::{MeshPublisher, ViewReceiver};
pub(crate) use published_view::{Expected, PublishedView};
