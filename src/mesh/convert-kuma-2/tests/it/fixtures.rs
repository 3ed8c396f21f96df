//! Runs conversions, and checks what must hold for all of them.

use convert_kuma_2::{Conversion, ConversionDifference, convert_resources};
use serde_json::Value;

pub(crate) const MESH: &str =
    "{type: Mesh, name: default, mtls: {enabledBackend: main, backends: [{name: main, type: builtin}]}}";

pub(crate) fn yaml(text: &str) -> Vec<Value> {
    model::yaml::read_all(text).expect("YAML")
}

pub(crate) const ALLOW_ALL: &str = "type: TrafficPermission, name: all, sources: ALL, destinations: ALL";

/// Resources separated by `;`, with [`dataplanes`], and with [`MESH`] unless the first is a Mesh.
pub(crate) fn build_input(resources: &str) -> Vec<Value> {
    let text = resources
        .replace("ALL", "[{match: {kuma.io/service: '*'}}]")
        .replace("CART", "[{match: {kuma.io/service: cart}}]")
        .replace("MTLS", "mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}");
    let mesh = if resources.starts_with("type: Mesh,") { Vec::new() } else { yaml(MESH) };
    text.split(';').flat_map(|fields| yaml(&format!("{{{fields}}}"))).chain(mesh).chain(dataplanes()).collect()
}

/// Dataplanes of the HTTP services shop, cart and ledger.
pub(crate) fn dataplanes() -> Vec<Value> {
    let dataplane = |name| {
        yaml(&format!(
            "{{type: Dataplane, name: {name}-1, networking: {{address: 192.0.2.1,
              inbound: [{{port: 8000, servicePort: 80, tags: {{kuma.io/service: {name}, kuma.io/protocol: http}}}}]}}}}"
        ))
    };
    ["shop", "cart", "ledger"].map(dataplane).concat()
}

/// Converts, and checks that the result is valid and that a second conversion does not change it.
pub(crate) fn convert(documents: &[Value]) -> Conversion {
    convert_accepting(documents, &[])
}

pub(crate) fn convert_accepting(documents: &[Value], accepted: &[ConversionDifference]) -> Conversion {
    let first = convert_resources(documents, "kuma-system", accepted);
    let second = convert_resources(&first.documents, "kuma-system", &[]);
    assert_eq!(second.refusals, []);
    assert_eq!(second.documents, first.documents);
    first
}
