//! What proxies refuse is traced to who brought it.

use std::sync::Arc;

use actors::RejectedResource;
use model::registry::{MESH_PROXY_PATCH, MESH_TIMEOUT};
use serde_json::json;

use crate::world::{Proxy, World};

/// A patch that adds a cluster whose type is beyond a simulated proxy.
pub(crate) async fn put_patch(world: &World, cluster: &str) {
    let value = json!({"name": cluster, "type": "STATIC", "connectTimeout": "1s"}).to_string();
    let spec = json!({"default": {"appendModifications": [{"cluster": {"operation": "Add", "value": value}}]}});
    world.put(MESH_PROXY_PATCH, "patch", spec).await;
}

/// Refuses every response that has the cluster, until `count` were refused that had no other; accepts the others.
pub(crate) async fn refuse(proxy: &mut Proxy, cluster: &str, count: usize) {
    let mut refused = 0;
    while refused < count {
        let response = proxy.next().await;
        let has_it = response.resources.iter().any(|resource| resource.name == cluster);
        refused += usize::from(has_it && response.resources.len() == 1);
        let words = format!("{cluster}: no such address");
        proxy.answer(&response, has_it.then_some(words.as_str())).await;
    }
}

fn refused(control_plane: &actors::ControlPlane) -> Arc<[RejectedResource]> {
    let proxies = control_plane.proxies();
    proxies.first().map_or_else(Arc::default, |proxy| Arc::clone(&proxy.rejections))
}

pub(crate) fn is_traced_to_the_patch(control_plane: &actors::ControlPlane) -> bool {
    let refused = refused(control_plane);
    let causes: Vec<_> = refused.iter().flat_map(|refused| refused.causes.iter()).collect();
    matches!(&causes[..], [key] if key.kind == MESH_PROXY_PATCH && &*key.name == "patch")
}

/// The proxy `web` has refused the cluster `added`, and has disconnected.
async fn after_a_refusal() -> World {
    let world = World::new().await;
    let mut proxy = world.settled_proxy("web").await;
    put_patch(&world, "added").await;
    refuse(&mut proxy, "added", 1).await;
    world.until(is_traced_to_the_patch).await;
    drop(proxy);
    world.until(|control_plane| control_plane.proxies().is_empty()).await;
    world
}

/// A policy that shapes every destination.
async fn put_timeout(world: &World, name: &str) {
    let spec = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "3s"}}]});
    world.put(MESH_TIMEOUT, name, spec).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_is_traced_to_the_policy_that_brought_it_and_gone_when_that_is_repaired() {
    let world = World::new().await;
    put_timeout(&world, "bystander").await;
    let mut proxy = world.settled_proxy("web").await;
    put_patch(&world, "added").await;
    refuse(&mut proxy, "added", 1).await;
    world.until(is_traced_to_the_patch).await;
    let found = refused(&world.control_plane);
    assert_eq!((&*found[0].rejection.name, &*found[0].rejection.message), ("added", "added: no such address"));

    put_patch(&world, "repaired").await;
    let mut proxy = proxy.accept_all();
    proxy.until(|clusters| clusters.contains_key("repaired")).await;
    world.until(|control_plane| refused(control_plane).is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_after_a_reconnect_is_still_traced() {
    let world = after_a_refusal().await;
    put_timeout(&world, "later").await;
    let mut proxy = world.proxy("web").await;
    proxy.begin().await;
    refuse(&mut proxy, "added", 1).await;
    world.until(is_traced_to_the_patch).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_in_the_first_configuration_is_traced_to_the_last_policy_that_shapes_it() {
    let world = World::new().await;
    world.dataplane("web").await;
    put_patch(&world, "added").await;
    put_timeout(&world, "bystander").await;
    let mut proxy = world.proxy("web").await;
    proxy.begin().await;
    refuse(&mut proxy, "added", 1).await;
    world.until(is_traced_to_the_patch).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_does_not_choose_what_others_blame() {
    let world = World::new().await;
    put_patch(&world, "added").await;
    let mut liar = world.settled_proxy("liar").await;
    let add = |name| json!({"cluster": {"operation": "Add", "value": json!({"name": name}).to_string()}});
    world.put(MESH_PROXY_PATCH, "bystander", json!({"default": {"appendModifications": [add("a"), add("b")]}})).await;
    // It asks for the cluster again while it has not accepted a change, which then seems to be the cause.
    let unanswered = liar.next().await;
    liar.ask(xds::ResourceType::Cluster, &["added"]).await;
    liar.answer(&unanswered, Some("no")).await;
    refuse(&mut liar, "added", 1).await;
    world.until(|control_plane| refused(control_plane).iter().any(|refused| !refused.causes.is_empty())).await;
    assert!(!is_traced_to_the_patch(&world.control_plane));
    drop(liar);
    world.until(|control_plane| control_plane.proxies().is_empty()).await;

    world.dataplane("web").await;
    let mut proxy = world.proxy("web").await;
    proxy.begin().await;
    refuse(&mut proxy, "added", 1).await;
    world.until(is_traced_to_the_patch).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_comes_back_starts_without_what_it_refused_and_is_offered_it_once_more() {
    let world = after_a_refusal().await;

    let mut proxy = world.proxy("web").await;
    proxy.begin().await;
    let first = proxy.next().await;
    assert!(first.resources.iter().all(|resource| resource.name != "added"), "it starts with what it takes");
    proxy.answer(&first, None).await;
    let mut proxy = proxy.accept_all();
    proxy.until(|clusters| clusters.contains_key("added")).await;
    world.until(|control_plane| refused(control_plane).is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_with_another_token_gets_what_the_former_one_of_its_name_refused() {
    let world = after_a_refusal().await;

    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[], &["another"]).await;
    proxy.begin().await;
    assert!(proxy.next().await.resources.iter().any(|resource| resource.name == "added"));
}
