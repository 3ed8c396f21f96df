//! The xDS server that a bootstrap names. kuma-dp connects to it in place of Envoy.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use failover::AddressList;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::access::ControlPlaneAccess;
use crate::client::addresses;

const FIRST_ADDRESS: &str = "/loadAssignment/endpoints/0/lbEndpoints/0/endpoint/address/socketAddress";
const CA_SECRET: &str = "cp_validation_ctx";

/// The server for ADS and HDS, according to a bootstrap.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct XdsServer {
    /// Replaces `--cp-address`, because of `bootstrapServer.params.xdsHost` or `xdsPort`.
    pub url: Option<String>,
    /// The CAs in PEM, for a proxy that has none of its own.
    pub ca_cert: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SocketAddress {
    address: String,
    port_value: u16,
}

impl XdsServer {
    /// Removes the address, the CA and the token from a bootstrap.
    ///
    /// # Errors
    /// If an address or the CA is malformed.
    pub(crate) fn take(bootstrap: &mut Value, control_plane: &ControlPlaneAccess) -> Result<Self> {
        let [ads, _] = ["/dynamicResources/adsConfig/grpcServices", "/hdsConfig/grpcServices"]
            .map(|services| bootstrap.pointer_mut(services).map(Value::take).unwrap_or_default());
        let cluster_name: Option<String> = read(Some(ads), "/0/envoyGrpc/clusterName")?;
        let cluster = cluster_name.and_then(|name| take_static(bootstrap, "clusters", &name));
        let address: Option<SocketAddress> = read(cluster, FIRST_ADDRESS)?;
        let secret = take_static(bootstrap, "secrets", CA_SECRET);
        let encoded: String = read(secret, "/validationContext/trustedCa/inlineBytes")?.unwrap_or_default();
        let named = address.as_ref().map(|it| (it.address.as_str(), it.port_value));
        // A bootstrap names only the host that it was requested from, and one port for all replicas.
        let current = addresses(control_plane)?;
        let initial = control_plane.url.parse::<AddressList>()?;
        let is_list = current.hosts().len() > 1 || control_plane.learned_url.is_some();
        let is_own = |named: &(&str, u16)| {
            current.hosts().chain(initial.hosts()).any(|(host, port)| host == named.0 && (is_list || port == named.1))
        };
        let url = named.filter(|named| !is_own(named)).map(Self::url);
        Ok(Self { url, ca_cert: String::from_utf8(STANDARD.decode(encoded)?)? })
    }

    /// The URL of a host and a port.
    pub fn url((host, port): (&str, u16)) -> String {
        if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") }
    }
}

/// `None` if the part or its field is absent. The bootstrap as a whole has no type, because Envoy must get all of its fields.
fn read<T: DeserializeOwned>(part: Option<Value>, pointer: &str) -> Result<Option<T>> {
    let field = part.as_ref().and_then(|part| part.pointer(pointer));
    field.map(T::deserialize).transpose().with_context(|| format!("the bootstrap has an invalid {pointer}"))
}

fn take_static(bootstrap: &mut Value, list: &str, name: &str) -> Option<Value> {
    let resources = bootstrap.get_mut("staticResources")?.get_mut(list)?.as_array_mut()?;
    Some(resources.remove(resources.iter().position(|resource| resource["name"] == name)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_address_that_the_operator_has_chosen_replaces_ours() {
        for (own, host, expected) in [
            ("https://cp:5678", "cp", None),
            ("https://cp:443", "cp", Some("https://cp:5678")),
            ("https://cp:443,https://cp2:443", "cp2", None),
            ("https://cp:5678,https://cp2:5678", "fd00::1", Some("https://[fd00::1]:5678")),
        ] {
            let endpoint = json!({"endpoint": {"address": {"socketAddress": {"address": host, "portValue": 5678}}}});
            let cluster = json!({"name": "ads", "loadAssignment": {"endpoints": [{"lbEndpoints": [endpoint]}]}});
            let api = json!({"grpcServices": [{"envoyGrpc": {"clusterName": "ads"}, "initialMetadata": "token"}]});
            let mut bootstrap = json!({"dynamicResources": {"adsConfig": api}, "hdsConfig": api, "staticResources": {"clusters": [cluster]}});
            let control_plane = ControlPlaneAccess { url: own.to_owned(), ..ControlPlaneAccess::default() };
            let mut malformed = serde_json::from_str(&bootstrap.to_string().replace("5678", "70000")).unwrap();
            assert!(XdsServer::take(&mut malformed, &control_plane).is_err());
            assert_eq!(XdsServer::take(&mut bootstrap, &control_plane).unwrap().url.as_deref(), expected);
            assert!(!bootstrap.to_string().contains("token"));
        }
    }
}
