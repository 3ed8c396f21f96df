//! The version of kumactl, and whether it matches the control plane.

use api_types::ControlPlaneIndex;
use model::version::{KUMA_VERSION, describe, output};

use crate::client::Client;

const PRODUCT: &str = "Kuma";

/// Prints a warning if client and server have different versions.
pub(crate) async fn check(client: &Client) {
    match client.index().await {
        Err(error) => eprintln!(
            "WARNING: Failed to retrieve server version, can't check compatibility: Unable to retrieve server version: \
             {error:#}"
        ),
        Ok(ControlPlaneIndex { product, version, .. }) => {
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
    let server = async {
        let index = client?.get_json("/").await?;
        anyhow::Ok(if detailed { crate::output::indent(&index.text) } else { describe_server(&index.decode()?) + "\n" })
    };
    match server.await {
        Ok(server) => print!("Server: {server}"),
        Err(error) => eprintln!("Unable to connect to control plane: {error:#}"),
    }
}

/// The version of a control plane, ours or Kuma's.
pub(crate) fn describe_server(ControlPlaneIndex { product, release, version, .. }: &ControlPlaneIndex) -> String {
    if release.is_empty() { format!("{product} {version}") } else { describe(release, version) }
}
