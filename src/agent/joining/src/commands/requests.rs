//! Requests of a command to the control plane, in the name of a joined proxy.

use anyhow::{Context, Result};
use http::StatusCode;

use super::proxy::JoinedProxy;
use super::state::{INCOMPLETE, StateDir};
use crate::control_plane::{connector, post_as_proxy};
use crate::settings::{ControlPlane, Settings};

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
    let control_plane = ControlPlane {
        url: membership.urls("https"),
        server_name: membership.server_name.clone(),
        ..Settings::default().control_plane
    };
    let node = format!("{}.{}", proxy.mesh(), proxy.name);
    let connector = connector(&control_plane, &membership.ca_pem)?;
    let (status, text) = post_as_proxy(&connector, &node, &membership.token, path, query).await?;
    Ok((status, model::printable(&text)))
}
