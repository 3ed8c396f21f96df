//! The tables of `kumactl inspect replicas` and `kumactl inspect identity`.

use model::printable;
use serde_json::Value;

use crate::commands::wait::unheard;
use crate::output::table;

pub(super) fn replicas(report: &Value) -> String {
    let fields = ["/id", "/instance", "/address", "/role", "/release", "/problem"];
    format!(
        "Can the control plane lose a machine? {}\n{}\n{}{}",
        cell(&report["summary"]),
        cell(&report["advice"]),
        section(&report["items"], ["ID", "INSTANCE", "ADDRESS", "ROLE", "RELEASE", "PROBLEM"], fields),
        section(&report["faults"], ["FAULT", "MESSAGE"], ["/reason", "/message"]),
    )
}

pub(super) fn identity(report: &Value) -> String {
    if let Some(silent) = report["unknown"].as_array().filter(|silent| !silent.is_empty()) {
        eprintln!("Warning: the credentials of these are missing:\n{}", unheard(silent));
    }
    let credential = ["/credential", "/zone", "/state", "/expires", "/resource/name"];
    let domain = ["/name", "/everywhere", "/zones", "/stage"];
    format!(
        "Proxies: {}, without an identity: {}\n{}{}{}",
        cell(&report["proxies"]),
        cell(&report["withoutIdentity"]),
        section(&report["credentials"], ["CREDENTIAL", "ZONE", "STATE", "FIRST EXPIRY", "OF"], credential),
        section(&report["trustDomains"], ["TRUST DOMAIN", "TRUSTED BY ALL", "ZONES", "ROTATION"], domain),
        section(&report["faults"], ["FAULT", "COUNT", "EXAMPLE"], ["/first/reason", "/total", "/first/message"]),
    )
}

/// A table after an empty line; nothing for an empty list.
fn section<const N: usize>(list: &Value, headers: [&str; N], pointers: [&str; N]) -> String {
    let row = |item: &Value| pointers.map(|pointer| cell(item.pointer(pointer).unwrap_or(&Value::Null))).to_vec();
    let rows: Vec<_> = list.as_array().into_iter().flatten().map(row).collect();
    if rows.is_empty() { String::new() } else { format!("\n{}", table(&headers, &rows)) }
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() => printable(text),
        Value::Array(items) if !items.is_empty() => items.iter().map(cell).collect::<Vec<_>>().join(", "),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        _ => "-".to_owned(),
    }
}
