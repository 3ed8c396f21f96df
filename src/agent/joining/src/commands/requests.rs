//! Requests of a command to the control plane, in the name of a joined proxy.

use anyhow::{Context, Result};
use control_plane_client::{ControlPlaneAccess, connector, post_as_proxy};
use http::StatusCode;

use crate::proxy::JoinedProxy;
use crate::state::{INCOMPLETE, StateDir};

/// Returns the status and the text of the response. Root must call this as the user of the proxy.
///
/// # Errors
/// If the machine has no membership, or no replica answers.
pub(super) async fn post(
    state: &StateDir,
    proxy: &JoinedProxy,
    path: &str,
    query: &[(&str, &str)],
) -> Result<(StatusCode, String)> {
    let membership = state.membership()?.context(INCOMPLETE)?;
    let control_plane = ControlPlaneAccess {
        url: membership.urls("https"),
        server_name: membership.server_name.clone(),
        ..ControlPlaneAccess::default()
    };
    let node = format!("{}.{}", proxy.mesh(), proxy.name);
    let connector = connector(&control_plane, &membership.ca_pem)?;
    let (status, text) = post_as_proxy(&connector, &node, &membership.token, path, query).await?;
    Ok((status, model::printable(&text)))
}
