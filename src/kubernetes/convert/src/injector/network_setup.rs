//! What the CNI plugin does with the network of a Pod that the injector has prepared.

use model::yaml::{self, BadYaml};
use serde_json::Value;
use transparent_proxy::{BadTproxySettings, TproxySettings};

use super::names::{INIT, SIDECAR};
use crate::annotations::{SIDECAR_INJECTED, TRANSPARENT_PROXY_CONFIG};
use crate::objects::{ContainerView, PodView};

/// What happens to the traffic of a Pod.
#[derive(Clone, Debug)]
pub enum NetworkSetup {
    /// Nothing, for this reason.
    Untouched(&'static str),
    /// It is redirected into the sidecar.
    Redirected(Box<TproxySettings>),
}

/// A Pod with a sidecar, of whose traffic it is not known how to redirect it.
#[derive(Debug, thiserror::Error)]
pub enum BadPodNetwork {
    /// There are no settings.
    #[error("annotation {TRANSPARENT_PROXY_CONFIG:?} is required for transparent proxy configuration")]
    NoSettings,
    /// They are no YAML.
    #[error("annotation {TRANSPARENT_PROXY_CONFIG:?}: {0}")]
    Yaml(#[from] BadYaml),
    /// The user of the sidecar is no number. The users of the node are not those of the Pod.
    #[error("annotation {TRANSPARENT_PROXY_CONFIG:?}: kumaDPUser: expected a number, got {0:?}")]
    User(String),
    /// They would make too many rules.
    #[error("annotation {TRANSPARENT_PROXY_CONFIG:?}: expected at most {VALUES_MAX} ports, addresses and other values")]
    TooMany,
    /// They cannot be used.
    #[error("annotation {TRANSPARENT_PROXY_CONFIG:?}: {0}")]
    Settings(#[from] BadTproxySettings),
}

/// What the CNI plugin does with a Pod.
///
/// # Errors
/// [`BadPodNetwork`] when its settings are missing or cannot be used. It must not start then: its traffic would leave the
/// mesh unprotected.
pub fn network_setup(pod: &PodView) -> Result<NetworkSetup, BadPodNetwork> {
    let has = |containers: &[ContainerView], name| containers.iter().any(|container| container.name == name);
    let annotations = &pod.metadata.annotations;
    let reason = if pod.spec.host_network {
        "it uses the network of its node"
    } else if pod.is_gateway() {
        "it is a gateway"
    } else if has(&pod.spec.init_containers, INIT) {
        "an init container redirects its traffic"
    } else if !has(&pod.spec.containers, SIDECAR) && !has(&pod.spec.init_containers, SIDECAR) {
        "it has no sidecar"
    } else if annotations.get(SIDECAR_INJECTED).is_none_or(|value| value != "true") {
        "its sidecar was not injected"
    } else {
        let text = annotations.get(TRANSPARENT_PROXY_CONFIG).filter(|text| !text.is_empty());
        return settings(text.ok_or(BadPodNetwork::NoSettings)?);
    };
    Ok(NetworkSetup::Untouched(reason))
}

/// Reads the settings that a Pod carries. Whoever creates a Pod can write them, and the plugin is root on the node: so
/// they choose neither its programs nor its files, nor how long it tries.
fn settings(text: &str) -> Result<NetworkSetup, BadPodNetwork> {
    let mut merged = transparent_proxy::defaults();
    let defaults = TproxySettings::read(&merged)?;
    let given = yaml::read(text)?;
    if values(&given) > VALUES_MAX {
        return Err(BadPodNetwork::TooMany);
    }
    transparent_proxy::merge(&mut merged, given);
    let mut settings = TproxySettings::read(&merged)?;
    if settings.kuma_dp_user.parse::<u32>().is_err() {
        return Err(BadPodNetwork::User(settings.kuma_dp_user));
    }
    settings.iptables_executables = defaults.iptables_executables;
    settings.redirect.dns.resolv_config_path = defaults.redirect.dns.resolv_config_path;
    settings.retry = defaults.retry;
    settings.wait = defaults.wait;
    settings.wait_interval = defaults.wait_interval;
    Ok(NetworkSetup::Redirected(Box::new(settings)))
}

/// Each port or address becomes a rule, in memory of the node that the limits of the Pod do not cover.
const VALUES_MAX: usize = 1024;

/// How many values a document has. A text can be a list.
fn values(document: &Value) -> usize {
    match document {
        Value::Object(fields) => fields.values().map(values).sum(),
        Value::Array(items) => items.iter().map(values).sum(),
        Value::String(text) => text.split(|c: char| c == ',' || c == ';' || c.is_whitespace()).count(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_makes_few_rules_on_its_node() {
        let with = |copies| {
            let ports = format!("[&a \"{}1\"{}]", "1,".repeat(99), ", *a".repeat(copies));
            settings(&format!("kumaDPUser: 5678\nredirect: {{inbound: {{excludePorts: {ports}}}}}"))
        };
        assert!(with(5).is_ok() && matches!(with(10), Err(BadPodNetwork::TooMany)));
    }
}
