//! The link between the actor of a mesh and the actors of its proxies. The mesh actor publishes views here, and each dataplane
//! actor receives the views that affect its proxy and reports the answers. A publisher outlives restarts of its mesh actor.

mod mesh_publisher;
mod published_view;

pub(crate) use mesh_publisher::{MeshPublisher, ViewReceiver};
pub(crate) use published_view::{Expected, PublishedView};
