//! What Kuma 3.0 changed in Envoy's configuration after the golden files were written.

use serde_json::{Value, json};

use super::{Difference, is_type, items, text};

pub(super) const DIFFERENCES: &[Difference] =
    &[longer_inbound_timeouts, ports_are_reused, callers_offer_tls_13, unmatched_requests_get_404];

/// Agents can no longer switch it off.
fn ports_are_reused(_: &str, listener: &mut Value) {
    if listener["enableReusePort"] == false {
        listener["enableReusePort"] = json!(true);
    }
}

/// Envoy's default maximum for clients is TLS 1.2.
fn callers_offer_tls_13(name: &str, context: &mut Value) {
    if name.starts_with("kri_") && is_type(context, "UpstreamTlsContext") {
        let max = &mut context["commonTlsContext"]["tlsParams"]["tlsMaximumProtocolVersion"];
        if max.is_null() {
            *max = json!("TLSv1_3");
        }
    }
}

/// The Gateway API requires it of a destination that has routes.
fn unmatched_requests_get_404(name: &str, host: &mut Value) {
    if let [_, .., last] = items(host, "/routes")
        && name.starts_with("kri_")
        && !text(&last["name"]).starts_with("kri_")
    {
        *last = json!({"name": last["name"], "match": last["match"], "directResponse": {"status": 404, "body": {"inlineString": ""}}});
    }
}

/// Without a MeshTimeout, an inbound waits longer than its callers.
fn longer_inbound_timeouts(name: &str, value: &mut Value) {
    for (field, former, now) in [("connectTimeout", "5s", "10s"), ("idleTimeout", "3600s", "7200s")] {
        // The idle timeout of a route is that of its streams.
        if name.starts_with("self_inbound_") && value[field] == former && value["timeout"].is_null() {
            value[field] = json!(now);
        }
    }
}

/// Unknown labels under `kuma.io/` are refused. The fixtures omit `kuma.io/service`, and use `access` without the prefix.
pub(super) fn no_reserved_labels(_: &str, value: &mut Value) {
    value.as_object_mut().and_then(|tags| tags.remove("kuma.io/service"));
    if let Some(access) = value.as_object_mut().and_then(|tags| tags.remove("kuma.io/access")) {
        value["access"] = access;
    }
    if let Some((before, rest)) = text(&value["value"]).split_once("&kuma.io/service=") {
        value["value"] = json!(format!("{before}{}", rest.split_once('&').unwrap_or_default().1));
    }
}
