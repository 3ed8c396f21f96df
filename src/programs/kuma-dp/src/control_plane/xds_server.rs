//! The xDS server that a bootstrap names. kuma-dp connects to it in place of Envoy.

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use failover::AddressList;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::client::addresses;
use crate::settings::ControlPlane;

const FIRST_ADDRESS: &str = "/loadAssignment/endpoints/0/lbEndpoints/0/endpoint/address/socketAddress";
const CA_SECRET: &str = "cp_validation_ctx";

/// What a bootstrap says about the connection for ADS and HDS.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct XdsServer {
    /// Replaces `--cp-address`, because of `bootstrapServer.params.xdsHost` or `xdsPort`.
    pub(crate) url: Option<String>,
    /// The CAs in PEM, for a proxy that has none of its own.
    pub(crate) ca_cert: String,
}

impl XdsServer {
    /// Removes the address, the CA and the token from a bootstrap.
    ///
    /// # Errors
    /// If an address or the CA is malformed.
    pub(crate) fn take(bootstrap: &mut Value, control_plane: &ControlPlane) -> Result<Self> {
        let [ads, _] = ["/dynamicResources/adsConfig/grpcServices", "/hdsConfig/grpcServices"]
            .map(|services| bootstrap.pointer_mut(services).map(Value::take).unwrap_or_default());
        let cluster = take_static(bootstrap, "clusters", &ads[0]["envoyGrpc"]["clusterName"]).unwrap_or_default();
        let secret = take_static(bootstrap, "secrets", &CA_SECRET.into()).unwrap_or_default();
        let encoded = secret["validationContext"]["trustedCa"]["inlineBytes"].as_str().unwrap_or_default();
        let named = cluster.pointer(FIRST_ADDRESS).and_then(|address| {
            Some((address["address"].as_str()?, u16::try_from(address["portValue"].as_u64()?).ok()?))
        });
        // A bootstrap names only the host that it was requested from, and one port for all replicas.
        let (current, initial) = (addresses(control_plane)?, control_plane.url.parse::<AddressList>()?);
        let is_list = current.hosts().len() > 1 || control_plane.learned_url.is_some();
        let is_own = |named: &(&str, u16)| {
            current.hosts().chain(initial.hosts()).any(|(host, port)| host == named.0 && (is_list || port == named.1))
        };
        let url = named.filter(|named| !is_own(named)).map(Self::url);
        Ok(Self { url, ca_cert: String::from_utf8(STANDARD.decode(encoded)?)? })
    }

    /// The URL of a host and a port.
    pub(crate) fn url((host, port): (&str, u16)) -> String {
        if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") }
    }
}

fn take_static(bootstrap: &mut Value, list: &str, name: &Value) -> Option<Value> {
    let resources = bootstrap.get_mut("staticResources")?.get_mut(list)?.as_array_mut()?;
    Some(resources.remove(resources.iter().position(|resource| resource["name"] == *name)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::settings::Settings;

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
            let control_plane = ControlPlane { url: own.to_owned(), ..Settings::default().control_plane };
            assert_eq!(XdsServer::take(&mut bootstrap, &control_plane).unwrap().url.as_deref(), expected);
            assert!(!bootstrap.to_string().contains("token"));
        }
    }
}
