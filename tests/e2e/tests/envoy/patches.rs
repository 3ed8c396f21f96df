//! What Envoy accepts in a configuration file, a MeshProxyPatch accepts and delivers.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::envoy::Envoy;
use crate::mesh::{MESH, Mesh};

const EXTENSIONS: &str = "type.googleapis.com/envoy.extensions.";
const PARTS: [&str; 5] = ["cluster", "listener", "virtualHost", "networkFilter", "httpFilter"];

/// The complete messages of one part of the table.
fn messages(table: &Value, part: &str) -> Vec<Value> {
    let complete = |(port, (name, value)): (u16, (&String, &Value))| {
        let mut message = value.clone();
        match part {
            "cluster" => {}
            "listener" => (message["address"], message["bindToPort"]) = (address(port), json!(false)),
            "virtualHost" => message["domains"] = json!([name]),
            _ => message = json!({"typedConfig": value}),
        }
        message["name"] = json!(format!("patched-{name}"));
        message
    };
    (2..).zip(table[part].as_object().expect("a part of the table")).map(complete).collect()
}

fn address(port: u16) -> Value {
    json!({"socketAddress": {"address": "127.0.0.1", "portValue": port}})
}

/// Has Envoy validate the whole table as it is written.
async fn validate(binary: &Path, table: &Value) -> Result<()> {
    let [clusters, mut listeners, hosts, mut filters, mut http_filters] = PARTS.map(|part| messages(table, part));
    http_filters.push(
        json!({"name": "router", "typedConfig": {"@type": format!("{EXTENSIONS}filters.http.router.v3.Router")}}),
    );
    filters.push(json!({"name": "http", "typedConfig": {
        "@type": format!("{EXTENSIONS}filters.network.http_connection_manager.v3.HttpConnectionManager"),
        "statPrefix": "s", "routeConfig": {"virtualHosts": hosts}, "httpFilters": http_filters,
    }}));
    listeners.push(json!({"address": address(1), "filterChains": [{"filters": filters}]}));
    let config =
        json!({"node": {"id": "a", "cluster": "a"}, "staticResources": {"clusters": clusters, "listeners": listeners}});
    let arguments = ["--mode", "validate", "--config-yaml", &config.to_string()];
    let output = tokio::process::Command::new(binary).args(arguments).output().await?;
    ensure!(output.status.success(), "the table is invalid: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn modification(part: &str, message: &Value) -> Value {
    let value = message.to_string();
    let inbound = json!({"origin": "inbound"});
    match part {
        "cluster" | "listener" => json!({part: {"operation": "Add", "value": value}}),
        "virtualHost" => json!({part: {"operation": "Add", "match": inbound, "value": value}}),
        _ => json!({part: {"operation": "AddFirst", "match": inbound, "value": value}}),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_api_accepts_what_envoy_accepts() -> Result<()> {
    let mesh = Mesh::start().await?;
    let envoy = Envoy::connect(&mesh).await?;
    let ca = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/envoy/ca.pem");
    let text = include_str!("patches.yaml").replace('~', EXTENSIONS).replace("CA_FILE", &ca.to_string_lossy());
    let table = model::yaml::read(&text)?;
    validate(&envoy.binary, &table).await?;

    for part in PARTS {
        let messages = messages(&table, part);
        let modifications: Vec<_> = messages.iter().map(|message| modification(part, message)).collect();
        let spec = json!({"default": {"appendModifications": modifications}});
        mesh.put(&json!({"type": "MeshProxyPatch", "mesh": MESH, "name": part.to_lowercase(), "spec": spec})).await?;
        let rejected = mesh.answers().await?.rejected;
        ensure!(rejected.is_empty(), "{part}: {rejected:?}");
        let running = envoy.admin("config_dump").await?;
        for message in messages {
            ensure!(running.contains(&message["name"].to_string()), "Envoy did not get {message}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_extension_of_envoy_has_a_descriptor() -> Result<()> {
    let mesh = Mesh::start().await?;
    let info: Value = serde_json::from_str(&Envoy::connect(&mesh).await?.admin("server_info").await?)?;
    let extensions = info["node"]["extensions"].as_array().context("no extensions")?;
    let types =
        extensions.iter().filter_map(|extension| extension["type_urls"].as_array()).flatten().filter_map(Value::as_str);
    let (known, unknown): (Vec<_>, Vec<_>) =
        types.partition(|name| xds::json::descriptors().get_message_by_name(name).is_some());
    ensure!(!known.is_empty() && unknown.is_empty(), "generate the descriptors again, they lack {unknown:?}");
    Ok(())
}
