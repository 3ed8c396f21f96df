//! A Kubernetes cluster with one node, in Linux namespaces of its own.

pub(crate) mod host;
mod machine;
pub(crate) mod node;
mod test_images;
