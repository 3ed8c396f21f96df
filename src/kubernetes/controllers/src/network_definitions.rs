//! NetworkAttachmentDefinitions: by them Multus calls the CNI plugin for Pods, where it is no part of the cluster's network.

use futures::StreamExt;
use futures::future::OptionFuture;
use kubernetes_client::{API_BACKOFF, ApiError, Collection, KubernetesApi};
use kubernetes_convert::annotations::SIDECAR_INJECTION;
use kubernetes_convert::objects::MetadataView;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::objects::{Known, watch};

const API: &str = "/apis/k8s.cni.cncf.io/v1";
const PLURAL: &str = "network-attachment-definitions";
/// The network that the injector adds to Pods. Its configuration is a file on each node.
const NAME: &str = "kuma-cni";

/// Keeps one in each namespace in which Pods may have sidecars, while this process leads. A cluster without the CNI plugin
/// or without Multus has none.
pub(crate) async fn run(api: &KubernetesApi, has_cni_plugin: bool) {
    let mut backoff = API_BACKOFF;
    if !has_cni_plugin {
        return;
    }
    loop {
        match api.find::<Value>(API).await {
            Ok(Some(_)) => return follow(api).await,
            Ok(None) => return,
            Err(error) => tokio::time::sleep(backoff.next_pause_after(error.retry_after())).await,
        }
    }
}

async fn follow(api: &KubernetesApi) {
    let named = Collection::new(format!("{API}/{PLURAL}")).with_field("metadata.name", NAME);
    let mut definitions = watch(api, named);
    let mut namespaces = watch(api, Collection::new("/api/v1/namespaces"));
    let mut there = Known::<MetadataView>::default();
    let mut spaces = Known::<MetadataView>::default();
    let mut backoff = API_BACKOFF;
    let mut retry_at: Option<Instant> = None;
    loop {
        tokio::select! {
            Some(event) = definitions.next() => drop(there.take(event)),
            Some(event) = namespaces.next() => drop(spaces.take(event)),
            Some(()) = OptionFuture::from(retry_at.map(sleep_until)) => {}
        }
        if !there.is_listed() || !spaces.is_listed() {
            continue;
        }
        let mut failed = None;
        for space in
            spaces.in_namespace("").map(|(_, space)| space).filter(|space| space.metadata.deletion_timestamp.is_none())
        {
            let name = &space.metadata.name;
            let is_wanted = space.metadata.labels.contains_key(SIDECAR_INJECTION);
            if is_wanted != there.in_namespace(name).next().is_some()
                && let Err(error) = change(api, name, is_wanted).await
            {
                tracing::warn!(namespace = name, %error, "could not keep a NetworkAttachmentDefinition, will retry");
                failed = Some(error);
            }
        }
        retry_at = failed.map(|error| Instant::now() + backoff.next_pause_after(error.retry_after()));
        if retry_at.is_none() {
            backoff.reset();
        }
    }
}

async fn change(api: &KubernetesApi, namespace: &str, is_wanted: bool) -> Result<(), ApiError> {
    let directory = format!("{API}/namespaces/{namespace}/{PLURAL}");
    let definition = json!({
        "apiVersion": "k8s.cni.cncf.io/v1",
        "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": NAME, "namespace": namespace},
        "spec": {"config": ""},
    });
    let done = if is_wanted {
        api.create::<Value>(&directory, &definition).await.map(drop)
    } else {
        api.delete(&format!("{directory}/{NAME}"), json!({})).await.map(drop)
    };
    match done {
        // The watch has not told it yet.
        Err(error) if error.is_not_found() || error.status().is_some_and(|status| status.is_already_exists()) => Ok(()),
        done => done,
    }
}
