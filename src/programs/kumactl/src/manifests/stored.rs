//! Finds the resources of a file in a control plane.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use model::{Key, Spec};

use super::{Manifest, parse_all, read_tree};
use crate::cli::Subdirectories;
use crate::client::{Client, READS_MAX};
use crate::resources::item_path;

/// The stored keys of the resources in a file, with their specs in it. An object is stored as `NAME.NAMESPACE` on Kubernetes, and as `NAME` elsewhere.
pub(crate) async fn locate_stored(
    file: &str,
    subdirectories: Subdirectories,
    client: &Client,
) -> Result<Vec<(Key, Spec)>> {
    let manifests = parse_all(&read_tree(file, subdirectories).await?, &[].into())?;
    let reads = Vec::from_iter(manifests.into_iter().map(|manifest| locate(manifest, client)));
    stream::iter(reads).buffered(READS_MAX).try_collect().await
}

async fn locate(Manifest { resource, namespace, .. }: Manifest, client: &Client) -> Result<(Key, Spec)> {
    let mut key = resource.key;
    if let Some(namespace) = namespace.filter(|_| model::crd::is_namespaced(key.kind)) {
        let name = format!("{}.{namespace}", key.name);
        if client.send(reqwest::Method::GET, &item_path(key.kind, &key.mesh, &name), None).await?.status != 404 {
            key.name = name.into();
        }
    }
    Ok((key, resource.spec))
}
