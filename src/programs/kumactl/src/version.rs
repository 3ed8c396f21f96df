//! The version of kumactl, and whether it matches the control plane.

use api_types::ControlPlaneIndex;
use model::version::{KUMA_VERSION, describe, output};

use crate::client::Client;

const PRODUCT: &str = "Kuma";

/// Prints a warning if client and server have different versions.
pub(crate) async fn check(client: &Client) {
    match client.index().await {
        Err(error) => eprintln!("WARNING: could not check the version of the control plane: {error:#}"),
        Ok(ControlPlaneIndex { product, version, .. }) => {
            if (version != KUMA_VERSION || product != PRODUCT) && !version.contains("preview") {
                eprintln!(
                    "WARNING: this kumactl is for {PRODUCT} {KUMA_VERSION}, but the control plane is {product} {version}"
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
