//! Configurations of networks, with our plugin and without.

use serde_json::{Map, Value, json};

/// The type of our plugin, which is the name of its program.
const TYPE: &str = "kuma-cni";

/// A configuration that is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a network with a plugin (`type`) or a list of them (`name` and `plugins`)")]
pub(super) struct NoNetwork;

/// A network whose last plugin is ours. A network of a single plugin becomes a list.
///
/// # Errors
/// [`NoNetwork`].
pub(super) fn with_plugin(network: &Value, plugin: &Value) -> Result<Value, NoNetwork> {
    let mut list = without_plugin(network)?;
    if let Some(Value::Array(plugins)) = list.get_mut("plugins") {
        plugins.push(plugin.clone());
    }
    Ok(list.into())
}

/// A network as a list of plugins without ours.
///
/// # Errors
/// [`NoNetwork`].
pub(super) fn without_plugin(network: &Value) -> Result<Map<String, Value>, NoNetwork> {
    let mut fields = network.as_object().cloned().ok_or(NoNetwork)?;
    if fields.contains_key("type") {
        // Plugins keep what they know of containers by the name of the network.
        let name = fields.get("name").cloned().unwrap_or_else(|| "k8s-pod-network".into());
        let version = fields.get("cniVersion").cloned().unwrap_or_else(|| "0.3.0".into());
        fields = Map::from_iter([
            ("name".to_owned(), name),
            ("cniVersion".to_owned(), version),
            ("plugins".to_owned(), json!([network])),
        ]);
    }
    let has_name = fields.contains_key("name");
    match fields.get_mut("plugins") {
        Some(Value::Array(plugins)) if has_name => plugins.retain(|plugin| plugin["type"] != TYPE),
        _ => return Err(NoNetwork),
    }
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_plugin_comes_last_and_once() {
        let own = json!({"type": "kuma-cni", "log_level": "info"});
        let former = json!({"type": "kuma-cni", "log_level": "debug"});
        let calico = json!({"type": "calico"});
        let ports = json!({"type": "portmap"});
        let list = |plugins: Value| json!({"name": "pods", "cniVersion": "0.3.1", "plugins": plugins});
        let expected = list(json!([calico, ports, own]));
        for plugins in [json!([calico, ports]), json!([former, calico, ports]), json!([calico, ports, own])] {
            assert_eq!(with_plugin(&list(plugins), &own).unwrap(), expected);
        }
        assert_eq!(Value::from(without_plugin(&expected).unwrap()), list(json!([calico, ports])));
    }

    #[test]
    fn a_network_of_one_plugin_keeps_its_name() {
        let own = json!({"type": "kuma-cni"});
        let flannel = json!({"name": "cbr0", "cniVersion": "0.4.0", "type": "flannel"});
        let expected = json!({"name": "cbr0", "cniVersion": "0.4.0", "plugins": [flannel, own]});
        assert_eq!(with_plugin(&flannel, &own).unwrap(), expected);
        for other in [json!({}), json!([]), json!({"plugins": []}), json!({"name": "x", "plugins": 1})] {
            assert_eq!(with_plugin(&other, &own), Err(NoNetwork), "{other}");
        }
    }
}
