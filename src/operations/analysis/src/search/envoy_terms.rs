//! The meanings of Envoy's response flags and error messages, and of the Envoy resources that no service owns.

use api_types::SearchHit;
use xds::names;

/// `%RESPONSE_FLAGS%` of an access log.
const FLAGS: &[(&str, &str)] = &[
    ("UH", "the service has no healthy endpoint. Check whether its proxies are online and ready"),
    ("UF", "the connection to the endpoint failed. Check that the workload listens, the network, and mTLS"),
    ("UO", "a limit of a MeshCircuitBreaker was reached"),
    ("NR", "no route or filter chain matches. Check MeshHTTPRoutes, and whether the caller uses mTLS"),
    ("URX", "all retries or connection attempts of a MeshRetry failed"),
    ("NC", "the route leads to a service that the proxy does not have"),
    ("DT", "the maximum duration of a MeshTimeout has passed"),
    ("DC", "the caller closed the connection before the response, often after its own timeout"),
    ("DR", "the caller reset the request"),
    ("LH", "the local service failed a health check"),
    ("UT", "no response arrived within http.requestTimeout of a MeshTimeout, or the timeout of one attempt"),
    ("LR", "the proxy reset the connection to the endpoint"),
    ("UR", "the endpoint reset the request"),
    ("UC", "the endpoint closed the connection before it answered. Check for restarts, and its idle timeout"),
    ("DI", "a MeshFaultInjection delayed the request"),
    ("FI", "a MeshFaultInjection aborted the request"),
    ("RL", "a MeshRateLimit refused the request"),
    ("RLSE", "an external rate limit service failed"),
    ("UAEX", "an external authorization service denied the request"),
    ("IH", "the request has an invalid x-envoy header"),
    ("SI", "no data arrived within http.streamIdleTimeout of a MeshTimeout"),
    ("DPE", "the request is not valid HTTP. Check the protocol of the port"),
    ("UPE", "the response is not valid HTTP. Check the protocol of the port"),
    ("UMSDR", "http.maxStreamDuration of a MeshTimeout has passed"),
    ("OM", "the proxy is short of memory or connections, and refused the request"),
    ("DF", "the hostname of the endpoint does not resolve"),
];

const DENIED: &str =
    "The proxy of the server denied the call: no MeshTrafficPermission allows the caller, or one denies it";

/// Parts of response bodies, of `%RESPONSE_CODE_DETAILS%`, and of the error log.
const MESSAGES: &[(&str, &str)] = &[
    ("rbac_access_denied", DENIED),
    ("RBAC: access denied", DENIED),
    ("rbac.denied", DENIED),
    ("no healthy upstream", "The service has no healthy endpoint. Check whether its proxies are online and ready"),
    (
        "upstream connect error",
        "The proxy could not connect to the endpoint, or lost the connection before the response",
    ),
    ("upstream request timeout", "No response arrived within http.requestTimeout of a MeshTimeout"),
    ("via_upstream", "The response came from the endpoint, not from this proxy"),
    (
        "filter_chain_not_found",
        "The listener does not accept this server name or protocol, such as plaintext instead of mTLS",
    ),
    (
        "CERTIFICATE_VERIFY_FAILED",
        "The certificate of the peer has expired, has another identity, or no MeshTrust has its CA",
    ),
    ("ALERT_UNKNOWN_CA", "The peer has no MeshTrust with the CA of this proxy"),
    ("WRONG_VERSION_NUMBER", "One side uses TLS, and the other one plaintext"),
    (
        "gRPC config stream",
        "The connection to the control plane. While it is closed, the proxy keeps its configuration",
    ),
    ("Error adding/updating", "Envoy rejected a part of its configuration. The status of the proxy names the policy"),
    (names::TRUST_BUNDLE, "The Envoy secret with the CAs of all MeshTrusts"),
    (names::ENVOY_ADMIN, "The listener and cluster of Envoy's admin API"),
    (names::PROBE_READINESS, "The cluster of the readiness probe of kuma-dp"),
    (names::DYNAMIC_CONFIG, "The listener from which kuma-dp reads its configuration"),
    (names::POD_ADDRESSES, "The cluster for calls to the addresses of instances"),
    (names::NO_DESTINATION_INBOUND, "The cluster that closes redirected connections without a destination"),
];

/// What Envoy's own terms in a text mean.
pub(super) fn explain(text: &str) -> Vec<SearchHit> {
    let hit = |term: &str, meaning: String| SearchHit { term: term.to_owned(), meaning, ..SearchHit::default() };
    let words: Vec<_> = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-/".contains(c)).collect();
    let flags = FLAGS.iter().filter(|(flag, _)| words.contains(flag));
    let mut hits: Vec<_> = flags.map(|(flag, meaning)| hit(flag, format!("Response flag: {meaning}"))).collect();
    // Access logs have underscores for spaces.
    let messages = MESSAGES.iter().filter(|(part, _)| text.contains(part) || text.contains(&part.replace(' ', "_")));
    hits.extend(messages.map(|(part, meaning)| hit(part, (*meaning).to_owned())));
    // A denial has no flag, and the default format has no details.
    if text.contains("\" 403 ") && !hits.iter().any(|it| it.meaning == DENIED) {
        let meaning = "The workload refused the request, or a MeshTrafficPermission is missing. The callers of the service show which";
        hits.push(hit("403", meaning.to_owned()));
    }
    let mut prefixes = vec![
        (names::inbound(""), "An inbound of the proxy, by its name or port. It leads to the local workload"),
        (names::zone_ingress(""), "The listener of a zone ingress, for calls from other zones"),
        (names::zone_egress(""), "The listener of a zone egress, for calls to external services"),
    ];
    for version in [4, 6] {
        prefixes.push((names::passthrough_inbound(version), "Calls to a port for which the proxy has no inbound"));
        prefixes.push((
            names::passthrough_outbound(version),
            "Calls to an address that is no service in the scope of the proxy",
        ));
    }
    for (prefix, meaning) in prefixes {
        hits.extend(words.iter().find(|word| word.starts_with(&prefix)).map(|word| hit(word, meaning.to_owned())));
    }
    hits
}
