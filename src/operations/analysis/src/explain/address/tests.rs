//! Tables of listeners, written as the JSON of Envoy's messages, and the filter chain that each chooses for one connection.

use serde_json::{Value, json};
use xds::envoy::listener::Listener;
use xds::names::POD_IDENTITY_KEY;

use super::chains::{ClientProtocol, Connection};

const CLOSED: &str = "closed";
const UNKNOWN: &str = "unknown";

/// The name of the chain for TLS to `a.example.com` at `10.0.0.1:443`.
fn choose(mut listener: Value) -> String {
    if listener["listenerFilters"].is_null() {
        listener["listenerFilters"] = json!([{"name": "envoy.filters.listener.tls_inspector"}]);
    }
    let listener: Listener = xds::json::from_json(&listener).unwrap();
    let ip = "10.0.0.1".parse().ok();
    let connection =
        Connection { ip, port: 443, protocol: ClientProtocol::Tls, host: "a.example.com", pod_identity: "spiffe://a" };
    connection.choose_chain(&listener).map_or(UNKNOWN, |chain| chain.map_or(CLOSED, |it| &it.name)).to_owned()
}

#[test]
fn the_most_specific_chain_takes_a_connection() {
    let range = |len: u8| json!({"prefixRanges": [{"addressPrefix": "10.0.0.0", "prefixLen": len}]});
    let name = |name: &str| json!({"serverNames": [name]});
    for (first, second, expected) in [
        (json!({}), json!({"destinationPort": 443}), "second"),
        (json!({}), json!({"destinationPort": 80}), "first"),
        (range(8), range(24), "second"),
        (range(8), name("a.example.com"), "first"),
        (name("*.example.com"), name("a.example.com"), "second"),
        (name("*.example.com"), name("*.com"), "first"),
        (json!({"transportProtocol": "raw_buffer"}), json!({"transportProtocol": "tls"}), "second"),
        (json!({"applicationProtocols": ["http/1.1"]}), range(32), CLOSED),
        // Envoy does not go back to a chain without the port.
        (json!({}), json!({"destinationPort": 443, "serverNames": ["b.example.com"]}), CLOSED),
        (json!({}), json!({"sourcePorts": [1]}), UNKNOWN),
        (json!({}), json!({"sourceType": "EXTERNAL"}), UNKNOWN),
    ] {
        let chains =
            json!([{"name": "first", "filterChainMatch": first}, {"name": "second", "filterChainMatch": second}]);
        assert_eq!(choose(json!({"filterChains": chains})), expected, "{chains}");
    }
}

#[test]
fn without_an_inspector_tls_is_not_detected() {
    let ports = |start: u16| json!({"destinationPortRange": {"start": start, "end": start + 1}});
    for (disabled, expected) in [
        (ports(443), "default"),
        (ports(442), "tls"),
        (json!({"anyMatch": true}), "default"),
        (json!({"notMatch": ports(443)}), "tls"),
        (json!({"orMatch": {"rules": [ports(80), ports(443)]}}), "default"),
        (json!({"andMatch": {"rules": [{"notMatch": ports(80)}, ports(443)]}}), "default"),
    ] {
        let listener = json!({"listenerFilters": [{"name": "tls_inspector", "filterDisabled": disabled}],
            "filterChains": [{"name": "tls", "filterChainMatch": {"transportProtocol": "tls"}}],
            "defaultFilterChain": {"name": "default"}});
        assert_eq!(choose(listener), expected, "{disabled}");
    }
}

fn build_input(name: &str) -> Value {
    json!({"@type": format!("type.googleapis.com/envoy.extensions.matching.common_inputs.network.v3.{name}")})
}

#[test]
fn a_matcher_chooses_the_chain_unless_it_reads_an_unknown_input() {
    let is = |input: Value, text: &str| json!({"singlePredicate": {"input": {"typedConfig": input}, "valueMatch": {"exact": text}}});
    let state = |key: &str| is(json!({"@type": build_input("FilterStateInput")["@type"], "key": key}), "spiffe://a");
    let port = |port: &str| is(build_input("DestinationPortInput"), port);
    let is_in_range = |input: &str| {
        let ranges = json!({"@type": "type.googleapis.com/envoy.extensions.matching.input_matchers.ip.v3.Ip",
            "cidrRanges": [{"addressPrefix": "10.0.0.0", "prefixLen": 8}]});
        json!({"singlePredicate": {"input": {"typedConfig": build_input(input)}, "customMatch": {"typedConfig": ranges}}})
    };
    for (predicate, expected) in [
        (port("443"), "chosen"),
        (json!({"notMatcher": port("443")}), CLOSED),
        (is(build_input("ServerNameInput"), "a.example.com"), "chosen"),
        (is(build_input("TransportProtocolInput"), "raw_buffer"), CLOSED),
        (is_in_range("DestinationIPInput"), "chosen"),
        (is_in_range("SourceIPInput"), UNKNOWN),
        (state(POD_IDENTITY_KEY), "chosen"),
        (state("other"), UNKNOWN),
        (json!({"orMatcher": {"predicate": [state("other"), port("443")]}}), "chosen"),
        (json!({"andMatcher": {"predicate": [state("other"), port("443")]}}), UNKNOWN),
        (json!({"andMatcher": {"predicate": [state("other"), port("80")]}}), CLOSED),
    ] {
        let name = json!({"@type": "type.googleapis.com/google.protobuf.StringValue", "value": "chosen"});
        let rule = json!({"predicate": predicate, "onMatch": {"action": {"typedConfig": name}}});
        let listener = json!({"filterChains": [{}, {"name": "chosen"}], "filterChainMatcher": {"matcherList": {"matchers": [rule]}}});
        assert_eq!(choose(listener), expected, "{predicate}");
    }
    assert_eq!(choose(json!({"filterChainMatcher": {"matcherTree": {}}})), UNKNOWN);
}
