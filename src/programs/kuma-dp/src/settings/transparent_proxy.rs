//! The settings of transparent proxying that kuma-dp needs: the part of the installer's configuration
//! that is told to the control plane.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The section `dataplaneConfig` of a bootstrap request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct TransparentProxy {
    /// `dualstack` or `ipv4`.
    pub(crate) ip_family_mode: String,
    /// The redirected traffic, and its ports.
    pub(crate) redirect: Redirect,
    /// Whether Envoy connects to the application from the address of the caller.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) preserve_source_address: bool,
}

/// Redirections by direction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Redirect {
    #[serde(default = "inbound")]
    pub(crate) inbound: Port,
    #[serde(default = "outbound")]
    pub(crate) outbound: Port,
    pub(crate) dns: Port,
    pub(crate) vnet: Vnet,
}

/// One redirection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Port {
    pub(crate) enabled: bool,
    pub(crate) port: u32,
}

/// Virtual networks whose traffic is redirected too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Vnet {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) networks: Vec<String>,
}

fn inbound() -> Port {
    Port { enabled: true, port: 15006 }
}

fn outbound() -> Port {
    Port { enabled: true, port: 15001 }
}

impl Default for TransparentProxy {
    fn default() -> Self {
        Self {
            ip_family_mode: "dualstack".to_owned(),
            redirect: Redirect { inbound: inbound(), outbound: outbound(), ..Redirect::default() },
            preserve_source_address: false,
        }
    }
}

impl TransparentProxy {
    /// Whether IPv6 is redirected too.
    pub(crate) fn has_ipv6(&self) -> bool {
        self.ip_family_mode != "ipv4"
    }

    /// The defaults with each file merged over them, in order; `-` is standard input. Keys that
    /// kuma-dp does not need are ignored.
    ///
    /// # Errors
    /// A file that cannot be read or that is not such a configuration.
    pub(crate) fn load(files: &[String]) -> Result<Self> {
        let mut merged = serde_json::to_value(Self::default())?;
        for file in files {
            let text = if file == "-" {
                generation::Generation::current().read_input()?
            } else {
                text_files::read(file)
                    .with_context(|| format!("could not read the transparent proxy configuration file '{file}'"))?
            };
            let layer = model::yaml::read_strict(&text)
                .with_context(|| format!("transparent proxy configuration {file} is not valid YAML"))?;
            if let Err(unknown) = transparent_proxy::unknown_keys(&layer).into_result() {
                tracing::warn!(file, "transparent proxy settings have no effect: {unknown}");
            }
            merge(&mut merged, layer);
        }
        serde_json::from_value(merged).context("transparent proxy configuration has a field of the wrong type")
    }
}

/// Where the DNS server listens: on loopback, where queries of this machine are redirected to. Those of virtual
/// networks come from outside, in the address family of their network.
pub(crate) fn list_dns_addresses(proxy: Option<&TransparentProxy>, port: u16) -> Vec<SocketAddr> {
    let networks = proxy.map_or(&[][..], |proxy| &proxy.redirect.vnet.networks);
    let has_network = |is_ipv6| {
        networks.iter().filter_map(|text| text.split_once(':')).any(|(_, cidr)| cidr.contains(':') == is_ipv6)
    };
    let has_ipv6 = proxy.is_some_and(TransparentProxy::has_ipv6);
    let v4 = if has_network(false) { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
    let v6 = if has_network(true) { Ipv6Addr::UNSPECIFIED } else { Ipv6Addr::LOCALHOST };
    let ips = std::iter::once(IpAddr::V4(v4)).chain(has_ipv6.then_some(IpAddr::V6(v6)));
    ips.map(|ip| SocketAddr::new(ip, port)).collect()
}

/// Lays `layer` over `base`: objects merge, everything else is replaced.
fn merge(base: &mut Value, layer: Value) {
    match (base, layer) {
        (_, Value::Null) => {}
        (Value::Object(base), Value::Object(layer)) => {
            for (key, value) in layer {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (base, layer) => *base = layer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_files_lie_over_earlier_ones_and_over_the_defaults() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        let first = file("a.yaml", "kumaDPUser: me\nredirect: {inbound: {port: 1}, outbound: {port: 2}}\n");
        let second = file("b.yaml", "ipFamilyMode: ipv4\nredirect: {inbound: {enabled: false}}\n");
        let config = TransparentProxy::load(&[first, second]).unwrap();
        assert_eq!(config.ip_family_mode, "ipv4");
        assert_eq!(config.redirect.inbound, Port { enabled: false, port: 1 });
        assert_eq!(config.redirect.outbound, Port { enabled: true, port: 2 });
    }

    #[test]
    fn a_missing_file_is_named() {
        let error = TransparentProxy::load(&["/nowhere/x.yaml".to_owned()]).unwrap_err().to_string();
        assert!(error.contains("transparent proxy configuration file '/nowhere/x.yaml'"), "{error}");
    }

    #[test]
    fn dns_addresses_follow_the_transparent_proxy() {
        let text = |proxy: Option<&TransparentProxy>| {
            list_dns_addresses(proxy, 53).iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(text(None), ["127.0.0.1:53"]);
        let mut proxy = TransparentProxy::default();
        assert_eq!(text(Some(&proxy)), ["127.0.0.1:53", "[::1]:53"]);
        proxy.ip_family_mode = "ipv4".to_owned();
        assert_eq!(text(Some(&proxy)), ["127.0.0.1:53"]);
        proxy.redirect.vnet.networks.push("docker0:172.17.0.0/16".to_owned());
        assert_eq!(text(Some(&proxy)), ["0.0.0.0:53"]);
        proxy.ip_family_mode = "dualstack".to_owned();
        assert_eq!(text(Some(&proxy)), ["0.0.0.0:53", "[::1]:53"]);
    }
}
