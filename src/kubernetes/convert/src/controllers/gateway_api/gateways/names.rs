//! The names of generated objects. Those of all namespaces share the system namespace, so no author may be able to choose
//! another's name.

use identity::token::short_hash;
use model::kinds::mesh_gateway::INFRASTRUCTURE_SUFFIX;

/// The limit of label values, and of the names of Services.
const LABEL_LEN_MAX: usize = 63;

/// A DNS label that starts with `readable`, and ends with a hash of `parts`.
pub(in crate::controllers::gateway_api) fn name_uniquely(readable: &str, parts: &[&str]) -> String {
    let readable = readable.replace(|it: char| !it.is_ascii_lowercase() && !it.is_ascii_digit(), "-");
    format!("{readable:.42}-{:.20}", short_hash(parts.join("/")))
}

/// The name of the MeshGateway of a Gateway: `name.namespace`, or one without a dot if that is too long for a label.
pub fn name_mesh_gateway(namespace: &str, name: &str) -> String {
    let full = format!("{name}.{namespace}");
    if full.len() <= LABEL_LEN_MAX { full } else { name_uniquely(&full, &[&full]) }
}

/// The name of the Deployment, the Service and the ServiceAccount of a Gateway.
pub fn name_infrastructure(gateway: &str) -> String {
    let name = format!("{gateway}{INFRASTRUCTURE_SUFFIX}");
    let is_valid = name.len() <= LABEL_LEN_MAX && !name.contains('.') && name.starts_with(char::is_alphabetic);
    if is_valid { name } else { name_uniquely(&format!("kuma-{gateway}"), &[gateway]) }
}
