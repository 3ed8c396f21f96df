//! Requests to the dataplane server of the control plane.

use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use failover::{AddressList, Connector, SendError};
use http::header::AUTHORIZATION;
use http::{Method, StatusCode};
use identity::client_tls::{Trust, client_config};
use reqwest::{RequestBuilder, Url};

use crate::access::ControlPlaneAccess;
use crate::credentials::CredentialSources;

/// How long a replica may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Orders the addresses for this process. Its requests and its stream go to one replica, and those of other proxies to others.
pub static ADDRESS_ORDER: LazyLock<u64> = LazyLock::new(|| uuid::Uuid::new_v4().as_u64_pair().0);

/// A client that trusts `ca_cert`, or the CAs of the system if that is empty. Its requests have no timeout of their own.
pub fn connector(control_plane: &ControlPlaneAccess, ca_cert: &str) -> Result<Connector> {
    let trust = match ca_cert {
        _ if control_plane.tls_skip_verify => Trust::InsecureSkipVerify,
        "" => Trust::System,
        pem => Trust::for_server(pem.to_owned(), control_plane.server_name.as_deref()),
    };
    Ok(Connector::new(addresses(control_plane)?.shuffled(*ADDRESS_ORDER), client_config(&trust, None)?))
}

/// The current addresses without their paths, which Kuma ignores too.
pub fn addresses(control_plane: &ControlPlaneAccess) -> Result<AddressList> {
    let learned = control_plane.learned_url.as_ref().map(|url| url.borrow().clone());
    let addresses: AddressList = learned.as_ref().unwrap_or(&control_plane.url).parse().context("--cp-address")?;
    if !matches!(addresses.scheme(), "http" | "https") {
        bail!("unsupported URL scheme {:?}, must be http or https", addresses.scheme());
    }
    Ok(addresses.without_paths())
}

/// The error and its remedy in one line.
pub fn explain(error: SendError) -> anyhow::Error {
    anyhow!("{error}. {}", error.cause().remedy("--cp-address", "--ca-cert-file"))
}

/// Sends requests about this proxy, with its current credentials.
#[derive(Clone)]
pub struct ProxyClient {
    pub control_plane: ControlPlaneAccess,
    node: String,
    pub credentials: CredentialSources,
}

impl ProxyClient {
    pub fn new(control_plane: ControlPlaneAccess, mesh: &str, name: &str, credentials: CredentialSources) -> Self {
        Self { control_plane, node: format!("{mesh}.{name}"), credentials }
    }

    /// The path and query of a request about this proxy.
    pub fn format_path(&self, path: &str, query: &[(&str, &str)]) -> Result<String> {
        format_path(&self.node, path, query)
    }

    /// The status and text of the response. Each `attempt` starts at another replica.
    pub async fn post(&self, path: &str, query: &[(&str, &str)], attempt: usize) -> Result<(StatusCode, String)> {
        let token = self.credentials.token().await?.unwrap_or_default();
        let connector = connector(&self.control_plane, &self.credentials.ca_cert().await?)?.for_attempt(attempt);
        post_as_proxy(&connector, &self.node, &token, path, query).await
    }
}

/// Sends a request about the proxy `node`, which is `MESH.NAME`. Returns the status and text of the response.
pub async fn post_as_proxy(
    connector: &Connector,
    node: &str,
    token: &str,
    path: &str,
    query: &[(&str, &str)],
) -> Result<(StatusCode, String)> {
    let path = format_path(node, path, query)?;
    let build = |request: RequestBuilder| request.header(AUTHORIZATION, token).timeout(TIMEOUT);
    let response = connector.send(Method::POST, &path, build).await.map_err(explain)?;
    Ok((response.status(), response.text().await?.trim().to_owned()))
}

fn format_path(node: &str, path: &str, query: &[(&str, &str)]) -> Result<String> {
    let mut url = Url::parse("query:")?;
    url.query_pairs_mut().append_pair("node", node).extend_pairs(query);
    Ok(format!("{path}?{}", url.query().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_an_address_is_ignored() {
        let of = |url: &str| addresses(&ControlPlaneAccess { url: url.to_owned(), ..ControlPlaneAccess::default() });
        assert_eq!(of("https://cp:5678/some/path").unwrap(), of("https://cp:5678").unwrap());
        assert_eq!(of("ftp://cp").unwrap_err().to_string(), "unsupported URL scheme \"ftp\", must be http or https");
    }
}
