//! Finds the resources of a file in a control plane.

use anyhow::Result;
use model::{Key, Spec};

use super::{Manifest, parse_all, read_tree};
use crate::cli::Subdirectories;
use crate::client::Client;
use crate::resources::item_path;

/// The stored keys of the resources in a file, with their specs in it. An object is stored as `NAME.NAMESPACE` on Kubernetes, and as `NAME` elsewhere.
pub(crate) async fn locate_stored(file: &str, client: &Client) -> Result<Vec<(Key, Spec)>> {
    let mut keys = Vec::new();
    for Manifest { resource, namespace, .. } in parse_all(&read_tree(file, Subdirectories::Warn).await?, &[].into())? {
        let mut key = resource.key;
        if let Some(namespace) = namespace.filter(|_| model::crd::is_namespaced(key.kind)) {
            let name = format!("{}.{namespace}", key.name);
            if client.send(reqwest::Method::GET, &item_path(key.kind, &key.mesh, &name), None).await?.status != 404 {
                key.name = name.into();
            }
        }
        keys.push((key, resource.spec));
    }
    Ok(keys)
}
