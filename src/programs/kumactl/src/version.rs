//! The version of kumactl, and whether it matches the control plane.

use model::version::{KUMA_VERSION, describe, output};
use serde_json::Value;

use crate::client::Client;

const PRODUCT: &str = "Kuma";

/// Prints a warning if client and server have different versions.
pub(crate) async fn check(client: &Client) {
    match client.get_json("/").await {
        Err(error) => eprintln!(
            "WARNING: Failed to retrieve server version, can't check compatibility: Unable to retrieve server version: \
             {error:#}"
        ),
        Ok(index) => {
            let text = |field: &str| index.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
            let (product, version) = (text("product"), text("version"));
            if (version != KUMA_VERSION || product != PRODUCT) && !version.contains("preview") {
                eprintln!(
                    "WARNING: You are using kumactl version {KUMA_VERSION} for {PRODUCT}, but the server returned version: \
                     {product} for {version}"
                );
            }
        }
    }
}

/// `kumactl version`.
pub(crate) async fn print(client: anyhow::Result<Client>, detailed: bool) {
    if detailed {
        println!("Client: ");
    }
    println!("{}", output("Client", detailed));
    let index = match client {
        Ok(client) => client.get_json("/").await,
        Err(error) => Err(error),
    };
    match index {
        Err(error) => eprintln!("Unable to connect to control plane: {error:#}"),
        Ok(index) if detailed => print!("Server: {}", crate::output::indent(&index.to_string())),
        Ok(index) => println!("Server: {}", of_server(&index)),
    }
}

/// The version of a control plane, ours or Kuma's, from its response to `GET /`.
pub(crate) fn of_server(index: &Value) -> String {
    let text = |field: &str| index[field].as_str().unwrap_or("unknown");
    match index["release"].as_str() {
        Some(release) => describe(release, text("version")),
        None => format!("{} {}", text("product"), text("version")),
    }
}
