//! Valid changes after a patch that Envoy has rejected, and that the proxy must not run without.

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use sandbox::{Proxy, free_port};
use serde_json::{Value, json};
use test_support::{poll, short_or_long, until};

use crate::application::Application;
use crate::gateway::edge::start_gateway;
use crate::request_permissions::rules;
use crate::services::Services;
use crate::status::resource;
use crate::world::SOON;

const VALID_LUA: &str = "function envoy_on_request(handle) end";
const INVALID_LUA: &str = "function envoy_on_request(handle)";

/// Without an origin, the patch applies to all listeners.
fn add_lua(code: &str, origin: Option<&str>) -> Value {
    let filter = json!({"name": "own", "typedConfig": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua", "defaultSourceCode": {"inlineString": code}}});
    let mut matched = json!({"name": "envoy.filters.http.router"});
    origin.into_iter().for_each(|origin| matched["origin"] = origin.into());
    let modification = json!({"httpFilter": {"operation": "AddBefore", "value": filter.to_string(), "match": matched}});
    resource("MeshProxyPatch", "lua", json!({"default": {"appendModifications": [modification]}}))
}

fn set_tls_mode(mode: &str) -> Value {
    resource("MeshTLS", "tls", rules(json!({"mode": mode})))
}

fn trace_with_datadog(splits_service: bool) -> Value {
    let backend = json!({"type": "Datadog", "datadog": {"url": "http://127.0.0.1:1", "splitService": splits_service}});
    resource("MeshTrace", "trace", json!({"default": {"backends": [backend]}}))
}

fn deny(path: &str) -> Value {
    resource("MeshTrafficPermission", "deny", rules(json!({"deny": [{"path": {"type": "Prefix", "value": path}}]})))
}

/// Writes a resource, and waits until all proxies have accepted or rejected it.
async fn write(mesh: &Services, resource: &Value) -> Result<()> {
    let revision = mesh.control_plane.write(resource).await?;
    let is_answered = |propagation: &Value| propagation["folded"] == true && propagation["pending"] == json!([]);
    mesh.control_plane.until(&format!("/propagation?revision={revision}"), SOON, is_answered).await?;
    for proxy in [&mesh.proxies[0], &mesh.client] {
        let warming = async || proxy.admin("/stats?filter=total_listeners_warming").await;
        poll("no listener is warming", SOON, warming, |stats: &String| stats.trim().ends_with(": 0")).await?;
    }
    Ok(())
}

async fn expect_calls_to_work(mesh: &Services) -> Result<()> {
    for _ in 0..3 {
        let response = mesh.ask("POST", "/", "").await?;
        ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
    Ok(())
}

async fn expect_new_denial(mesh: &Services, path: &str) -> Result<()> {
    write(mesh, &deny(path)).await?;
    poll("the call is denied", SOON, async || mesh.client.call(path).await, |(status, _)| *status == 403)
        .await
        .map(drop)
}

async fn restart_control_plane(mesh: &mut Services) -> Result<()> {
    mesh.control_plane.process().stop().await?;
    mesh.control_plane.start_again().await?;
    mesh.control_plane.until("/propagation", SOON, |propagation| propagation["concerned"] == 2).await.map(drop)
}

/// A new Envoy has no last good listener.
async fn expect_no_readiness_after_restart(proxy: &mut Proxy) -> Result<()> {
    proxy.process().stop().await?;
    proxy.process().respawn(&[])?;
    let is_rejected = |(status, text): &(u16, String)| *status == 503 && text.contains("Envoy has rejected");
    until("the proxy says why it is not ready", async || proxy.ask_readiness().await, is_rejected).await.map(drop)
}

#[tokio::test]
async fn a_gateway_that_starts_without_its_listener_is_not_ready() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    start_gateway(&mut mesh, &json!([{"port": free_port()?, "protocol": "HTTP"}])).await?;
    write(&mesh, &add_lua(INVALID_LUA, Some("gateway"))).await?;
    mesh.proxies[1].ready().await?;
    expect_no_readiness_after_restart(&mut mesh.proxies[1]).await?;
    mesh.control_plane.delete("/meshes/default/meshproxypatches/lua").await?;
    mesh.proxies[1].ready().await
}

#[tokio::test]
async fn smoke_a_rejected_patch_keeps_the_whole_listener_and_permissions_still_arrive() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let faults = "/meshes/default/dataplanes/app/_faults";
    let blames_patch =
        |fault: &Value| fault["origins"] == json!([{"type": "MeshProxyPatch", "mesh": "default", "name": "lua"}]);
    let blames_only_patch =
        |all: &Value| all["items"].as_array().is_some_and(|it| !it.is_empty() && it.iter().all(blames_patch));
    let changes = [add_lua(INVALID_LUA, Some("inbound")), set_tls_mode("Permissive"), trace_with_datadog(false)];
    for (step, change) in changes.iter().enumerate() {
        write(&mesh, change).await?;
        expect_calls_to_work(&mesh).await.with_context(|| change.to_string())?;
        expect_new_denial(&mesh, &format!("/private{step}")).await?;
        mesh.control_plane.until(faults, SOON, blames_only_patch).await?;
    }

    restart_control_plane(&mut mesh).await?;
    expect_new_denial(&mesh, "/after-restart").await?;
    expect_calls_to_work(&mesh).await?;
    mesh.control_plane.until(faults, SOON, blames_only_patch).await?;

    expect_no_readiness_after_restart(&mut mesh.proxies[0]).await?;
    mesh.control_plane.apply(&add_lua(VALID_LUA, None)).await?;
    mesh.proxies[0].ready().await?;
    mesh.client.call_until(SOON, |status, _| status == 200).await?;
    let in_plaintext = sandbox::call(mesh.proxies[0].inbound_port(), "/").await?;
    ensure!(in_plaintext.0 == 200, "the mode Permissive has not arrived: {in_plaintext:?}");
    Ok(())
}

fn choose_change(random: &mut StdRng) -> Option<Value> {
    let number = random.random_range(100..999);
    let log = |path| json!({"backends": [{"type": "File", "file": {"path": path}}]});
    let origin = *[None, Some("inbound"), Some("outbound")].choose(random)?;
    let zipkin = json!({"type": "Zipkin", "zipkin": {"url": format!("http://127.0.0.1:1/{number}")}});
    let to_all = |conf: Value| json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]});
    let mut limit = rules(json!({"local": {"http": {"requestRate": {"num": number, "interval": "1s"}}}}));
    limit["targetRef"] = json!({"kind": "Dataplane"});
    let changes = [
        add_lua(INVALID_LUA, origin),
        add_lua(&format!("{INVALID_LUA} -- {number}"), None),
        add_lua(&format!("{VALID_LUA} -- {number}"), origin),
        set_tls_mode("Permissive"),
        set_tls_mode("Strict"),
        trace_with_datadog(random.random()),
        resource("MeshTrace", "trace", json!({"default": {"backends": [zipkin]}})),
        resource("MeshTimeout", "in", rules(json!({"http": {"streamIdleTimeout": format!("{number}s")}}))),
        resource("MeshTimeout", "out", to_all(json!({"http": {"requestTimeout": format!("{number}s")}}))),
        resource("MeshAccessLog", "log", rules(log(["/dev/null", "/nonexistent/log"].choose(random)?))),
        resource("MeshRateLimit", "limit", limit),
    ];
    changes.choose(random).cloned()
}

#[tokio::test]
async fn random_changes_with_rejected_patches_fail_no_call() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let mut random = StdRng::seed_from_u64(1);
    let mut history = String::new();
    for step in 0..short_or_long(100, 400) {
        let result = if random.random_bool(0.03) {
            history += "\nrestart";
            restart_control_plane(&mut mesh).await
        } else if random.random_bool(0.15) {
            history += "\ndeny";
            expect_new_denial(&mesh, &format!("/private{step}")).await
        } else {
            let change = choose_change(&mut random).context("no change")?;
            history += &format!("\n{change}");
            write(&mesh, &change).await
        };
        result.and(expect_calls_to_work(&mesh).await).with_context(|| history.clone())?;
    }
    mesh.control_plane.apply(&resource("MeshAccessLog", "log", rules(json!({"backends": []})))).await?;
    mesh.control_plane.apply(&add_lua(VALID_LUA, None)).await?;
    let is_accepted = |propagation: &Value| propagation["complete"] == true && propagation["rejected"] == json!([]);
    mesh.control_plane.until("/propagation", SOON, is_accepted).await.with_context(|| history.clone())?;
    expect_calls_to_work(&mesh).await
}
