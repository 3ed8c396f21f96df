//! `kumactl connect`: makes the control plane of a Kubernetes cluster the active one.

use anyhow::{Context, Result, anyhow, bail};
use model::kinds::secret::ADMIN_USER_TOKEN;

use crate::cli::GlobalFlags;
use crate::client::{Client, ClusterAddress};
use crate::config::{ApiServer, ConfigFile, ControlPlane, Coordinates};

/// Checks the connection, and saves the control plane under the name of its context. No credential is saved.
///
/// # Errors
/// If the control plane cannot be reached as this user. Then the configuration is not changed.
pub(crate) async fn run(namespace: &str, mut file: ConfigFile, global: &GlobalFlags) -> Result<()> {
    let name = match global.context.as_str() {
        "" => kubernetes_client::current_context()
            .map_err(|error| anyhow!("{error}"))?
            .context("the kubeconfig has no current context: pass --context")?,
        named => named.to_owned(),
    };
    if let Some(known) = file.config.control_planes.iter().find(|known| known.name == name)
        && ClusterAddress::parse(&known.coordinates.api_server.url).is_none()
    {
        bail!(
            "another Control Plane is named {name:?}. Remove it with `kumactl config control-planes remove --name {name}`"
        );
    }
    let address = ClusterAddress { namespace: namespace.to_owned(), context: name.clone() };
    let api_server = ApiServer { url: address.to_string(), ..ApiServer::default() };
    let api_types::CurrentUser { name: user, .. } =
        Client::new(&api_server, global.api_timeout)?.fetch("/who-am-i").await?;
    super::activate(&mut file, ControlPlane { name, coordinates: Coordinates { api_server } }, true)?;
    println!("you are {user}");
    if user == identity::User::anonymous().name {
        println!(
            "the Secret {namespace}/{ADMIN_USER_TOKEN} is missing, or you may not read it: run `kumactl login`, or set KUMACTL_TOKEN"
        );
    }
    Ok(())
}
