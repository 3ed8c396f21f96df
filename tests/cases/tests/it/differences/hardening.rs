//! How whole proxies are protected from callers and servers (`docs/security/access.md`).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{CONNECTION_MANAGER, Difference, each_child, is_type, items, text};

pub(super) const DIFFERENCES: &[Difference] = &[
    closed_passthrough,
    no_plaintext_to_virtual_addresses,
    no_internal_callers,
    handshakes_first,
    no_session_resumption,
    ingress,
    open_ports,
    paced_accepts,
    forged_identities,
    health_checks,
    health_checks_without_tags,
    logged_path,
    private_sockets,
    no_external_names_at_inbounds,
    whole_trust_domains,
    permitted_certificates,
];

const EXTENSIONS: &str = "type.googleapis.com/envoy.extensions";

fn terminates_mtls(name: &str) -> bool {
    name.starts_with("self_inbound_") || name.starts_with("self_zoneegress_")
}

fn is_metrics(name: &str) -> bool {
    name.starts_with("system_meshmetric_prometheus")
}

fn is_open(name: &str) -> bool {
    matches!(name, "system_envoy_admin" | "system_probe_readiness") || is_metrics(name)
}

/// The port of a strict inbound would skip mTLS at the other addresses of its machine.
fn closed_passthrough(_: &str, chain: &mut Value) {
    if chain["filterChainMatch"]["destinationPort"].is_number()
        && let Some(Value::String(cluster)) = chain.pointer_mut("/filters/0/typedConfig/cluster")
        && cluster.starts_with("self_transparentproxy_passthrough_inbound")
    {
        "self_transparentproxy_no_destination_inbound".clone_into(cluster);
    }
}

/// A call to a service that the proxy does not know yet would leave in plaintext.
fn no_plaintext_to_virtual_addresses(name: &str, listener: &mut Value) {
    if name == "self_transparentproxy_passthrough_outbound_ipv4"
        && let Some(Value::Array(chains)) = listener.get_mut("filterChains")
        && chains.first().is_some_and(|chain| chain["filterChainMatch"].is_null())
    {
        let ranges = [241, 242, 243].map(|first| json!({"addressPrefix": format!("{first}.0.0.0"), "prefixLen": 8}));
        chains.insert(1, json!({"filterChainMatch": {"prefixRanges": ranges}}));
    }
}

/// Callers choose `x-forwarded-for`, so no address counts as internal (`ipam.trustForwardedFor`).
fn no_internal_callers(name: &str, manager: &mut Value) {
    if !name.starts_with("system_") {
        manager.as_object_mut().and_then(|fields| fields.remove("internalAddressConfig"));
    }
}

/// An anonymous client gets no connection to the workload, and limited time for its handshake.
fn handshakes_first(name: &str, chain: &mut Value) {
    if (terminates_mtls(name) || is_open(name))
        && is_type(&chain["transportSocket"]["typedConfig"], "DownstreamTlsContext")
    {
        chain["transportSocketConnectTimeout"] = json!("10s");
        for filter in items(chain, "/filters").iter_mut().filter(|filter| is_type(&filter["typedConfig"], "TcpProxy")) {
            filter["typedConfig"]["upstreamConnectMode"] = json!("ON_DOWNSTREAM_TLS_HANDSHAKE");
            filter["typedConfig"]["maxEarlyDataBytes"] = json!(16_384);
        }
    }
}

/// Envoy checks no certificate in a resumed session, and sends the ticket of one endpoint to the next.
fn no_session_resumption(name: &str, context: &mut Value) {
    if is_type(context, "UpstreamTlsContext") {
        context["maxSessionKeys"] = json!(0);
    } else if is_type(context, "DownstreamTlsContext") && (terminates_mtls(name) || is_metrics(name)) {
        context["disableStatelessSessionResumption"] = json!(true);
        context["disableStatefulSessionResumption"] = json!(true);
    }
}

/// A zone ingress cannot authenticate, so it forwards only mTLS of the mesh.
fn ingress(name: &str, matched: &mut Value) {
    if name.starts_with("self_zoneingress_") && matched["serverNames"].is_array() {
        matched["applicationProtocols"] = json!(["kuma"]);
    }
}

/// Anonymous clients could use up Envoy's default limits in the clusters of a zone ingress.
pub(super) fn ingress_limits(name: &str, thresholds: &mut Value) {
    if name.starts_with("kri_") && thresholds["trackRemaining"] == true {
        for limit in ["maxConnections", "maxPendingRequests", "maxRequests"] {
            if thresholds[limit].is_null() {
                thresholds[limit] = json!(model::defaults::NO_LIMIT);
            }
        }
    }
}

/// Anonymous clients can ask for readiness and metrics, so their memory, time and connections are bounded.
fn open_ports(name: &str, value: &mut Value) {
    if !is_open(name) {
        return;
    }
    if value["@type"] == CONNECTION_MANAGER {
        value["maxRequestHeadersKb"] = json!(16);
        value["requestHeadersTimeout"] = json!("10s");
        value["commonHttpProtocolOptions"]["idleTimeout"] = json!("75s");
    } else if let Some(Value::Array(filters)) = value.get_mut("filters") {
        let limit = json!({
            "@type": format!("{EXTENSIONS}.filters.network.connection_limit.v3.ConnectionLimit"),
            "statPrefix": "system_open_ports", "maxConnections": "1024",
        });
        filters.insert(0, json!({"name": "envoy.filters.network.connection_limit", "typedConfig": limit}));
    } else if value["loadAssignment"].is_object() {
        let mut thresholds = value["circuitBreakers"]["thresholds"][0].clone();
        thresholds["maxConnections"] = json!(if is_metrics(name) { 256 } else { 32 });
        value["circuitBreakers"]["thresholds"] = json!([thresholds]);
        if is_metrics(name) {
            value["perConnectionBufferLimitBytes"] = json!(32_768);
        }
    }
}

/// During a flood Envoy must notice in time that its memory is short.
fn paced_accepts(_: &str, listener: &mut Value) {
    if listener["trafficDirection"] == "INBOUND" {
        listener["maxConnectionsToAcceptPerSocketEvent"] = json!(16);
    }
}

/// Some servers read `x_forwarded_client_cert`, or a trailer, as the header that names the caller.
fn forged_identities(name: &str, manager: &mut Value) {
    let is_protected = name.starts_with("self_inbound_") || manager["setCurrentClientCertDetails"].is_object();
    let Some(Value::Array(filters)) = manager.get_mut("httpFilters").filter(|_| is_protected) else { return };
    let remove = |names: &[&str]| {
        let regex = names.join("|").replace('~', "[^a-z0-9]").replace('!', "[^a-z0-9-]");
        json!([{"removeOnMatch": {"keyMatcher": {"safeRegex": {"regex": regex}}}}])
    };
    let address = "x~kuma~caller~address";
    let headers = ["x-forwarded-client!cert", "x-forwarded!client~cert", "x!forwarded~client~cert", address];
    let config = json!({
        "@type": format!("{EXTENSIONS}.filters.http.header_mutation.v3.HeaderMutation"),
        "mutations": {
            "requestMutations": remove(&headers),
            "requestTrailersMutations": remove(&["x~forwarded~client~cert", address]),
        },
    });
    filters.insert(0, json!({"name": "kuma.filters.http.protected_headers", "typedConfig": config}));
}

/// A health check does not send the labels of its proxy to the server. So proxies also share their clusters.
fn health_checks_without_tags(_: &str, cluster: &mut Value) {
    let Some(Value::Object(check)) = cluster.pointer_mut("/healthChecks/0/httpHealthCheck") else { return };
    let Some(Value::Array(headers)) = check.get_mut("requestHeadersToAdd") else { return };
    headers.retain(|added| added["header"]["key"] != "x-kuma-tags");
    if headers.is_empty() {
        check.remove("requestHeadersToAdd");
    }
}

/// Long answers must not block Envoy's main thread, and a removed endpoint must not stay because it is healthy.
fn health_checks(_: &str, cluster: &mut Value) {
    if cluster["healthChecks"].is_array() {
        cluster["perConnectionBufferLimitBytes"] = json!(32_768);
        if cluster["type"] == "EDS" {
            cluster["ignoreHealthOnHostRemoval"] = json!(true);
        }
    }
}

/// A query can have a credential, and a caller could choose the path that an inbound logs.
fn logged_path(name: &str, source: &mut Value) {
    if let Some(Value::String(format)) = source.get_mut("inlineString") {
        let path = if terminates_mtls(name) { "%PATH(NQ:PATH)%" } else { "%PATH(NQ:ORIG_OR_PATH)%" };
        *format = format.replace("%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%", path);
    }
}

/// Only kuma-dp may use Envoy's sockets.
fn private_sockets(_: &str, listener: &mut Value) {
    if listener["filterChains"].is_array()
        && let Some(pipe) = listener.pointer_mut("/address/pipe")
    {
        pipe["mode"] = json!(0o600);
    }
}

/// The RBAC filter decides at the first byte of a client, so TCP services accept only permitted certificates.
fn permitted_certificates(_: &str, chain: &mut Value) {
    if chain["filters"][0]["name"] != "envoy.filters.network.rbac" {
        return;
    }
    let mut allowed = BTreeMap::new();
    let mut denied = BTreeMap::new();
    for rule in items(chain, "/filters/0/typedConfig/matcher/matcherList/matchers") {
        collect_ids(&rule["predicate"], if is_denial(rule) { &mut denied } else { &mut allowed });
    }
    let is_covered =
        |id: &String| allowed.iter().any(|(other, kind)| kind == "prefix" && other != id && id.starts_with(other));
    let matchers = allowed.iter().filter(|(id, _)| !is_covered(id)).map(|(id, kind)| {
        let has_exceptions = denied.keys().any(|other| other.starts_with(id));
        let regex = id.replace('.', r"\.").replace('-', r"\-");
        json!({"sanType": "URI", "matcher": if has_exceptions { json!({"safeRegex": {"regex": regex}}) } else { json!({kind: id}) }})
    });
    let validation = &mut chain["transportSocket"]["typedConfig"]["commonTlsContext"]["combinedValidationContext"];
    validation["defaultValidationContext"]["matchTypedSubjectAltNames"] = matchers.collect();
}

/// A new `allow` for a trust domain admits no longer one. The action of a fault skips its filter, and allows nothing.
fn whole_trust_domains(_: &str, rule: &mut Value) {
    fn add_slash(predicate: &mut Value) {
        if let Some(Value::String(prefix)) = predicate.get_mut("prefix")
            && prefix.strip_prefix("spiffe://").is_some_and(|rest| !rest.is_empty() && !rest.contains('/'))
        {
            prefix.push('/');
        }
        each_child(predicate, add_slash);
    }
    if is_type(&rule["onMatch"]["action"]["typedConfig"], "Action") && !is_denial(rule) {
        rule.get_mut("predicate").into_iter().for_each(add_slash);
    }
}

pub(super) fn is_denial(rule: &Value) -> bool {
    rule["onMatch"]["action"]["typedConfig"]["action"] == "DENY"
}

/// Collects the SPIFFE IDs in a predicate, each with `exact` or `prefix`.
fn collect_ids(predicate: &Value, ids: &mut BTreeMap<String, String>) {
    predicate.as_array().into_iter().flatten().for_each(|item| collect_ids(item, ids));
    for (key, value) in predicate.as_object().into_iter().flatten() {
        if text(value).starts_with("spiffe://") {
            ids.insert(text(value).to_owned(), key.clone());
        }
        collect_ids(value, ids);
    }
}

/// A client can send any server name to an inbound, so a permission for an external service opens none.
fn no_external_names_at_inbounds(name: &str, list: &mut Value) {
    if name.starts_with("self_inbound_")
        && let Some(Value::Array(rules)) = list.get_mut("matchers")
    {
        rules.retain(|rule| is_denial(rule) || !rule["predicate"].to_string().contains("sni.extsvc."));
    }
}
