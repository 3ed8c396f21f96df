//! A Kubernetes cluster with two nodes, in Linux namespaces of its own.

pub(crate) mod host;
mod machine;
mod node;
pub(crate) mod servers;
pub(crate) mod test_images;
