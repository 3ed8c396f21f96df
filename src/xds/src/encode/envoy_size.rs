//! Estimates the memory that an encoded resource takes in Envoy. Its length is not enough: an item of a list, or a regular expression, can
//! have a few bytes and become a large object.
//!
//! The figures are in bytes. They are at least what Envoy 1.40 was seen to need.

use std::sync::LazyLock;

use model::envoy::re2;
use prost::Name as _;

use super::canonical::{DEPTH_MAX, Field, fields, unpack};
use super::runtime_size::{USUAL_WORKERS, of_hash_table, of_scripts};
use super::tables::{MapField, REGEX, Tables, TypeId};
use crate::envoy::listener::Listener;
use crate::proxy_config::ResourceType;

const LISTENER_BYTES: usize = 40 << 10;
pub(crate) const CLUSTER_BYTES: usize = 96 << 10;
pub(crate) const ENDPOINT_BYTES: usize = 12 << 10;
/// Beside these, for each encoded byte.
const ENCODED_FACTOR: usize = 10;
/// For each item of a list after the first, such as a SPIFFE ID or a header.
const ITEM_BYTES: usize = 512;
const ROUTE_BYTES: usize = 1536;
/// For each `%`, which can begin a command operator.
const OPERATOR_BYTES: usize = 128;
/// Number of the field `regex` of a `RegexMatcher`.
const REGEX_TEXT: u32 = 2;

/// The message types that have a size of their own.
struct LargeTypes {
    endpoint: Option<TypeId>,
    route: Option<TypeId>,
    regex: Option<TypeId>,
}

static LARGE: LazyLock<LargeTypes> = LazyLock::new(|| LargeTypes {
    endpoint: Tables::get().by_name("envoy.config.endpoint.v3.LbEndpoint"),
    route: Tables::get().by_name("envoy.config.route.v3.Route"),
    regex: Tables::get().by_name(REGEX),
});

/// The size of a resource whose message has the type `full_name`.
pub(super) fn of_resource(ty: ResourceType, full_name: &str, body: &[u8]) -> usize {
    let own = match ty {
        ResourceType::Listener => LISTENER_BYTES + of_scripts(body, USUAL_WORKERS + 1),
        ResourceType::Cluster => CLUSTER_BYTES + of_hash_table(body),
        ResourceType::Endpoint | ResourceType::Route | ResourceType::Secret => 0,
    };
    own + of_fields(full_name, body)
}

pub(crate) fn of_listener(body: &[u8]) -> usize {
    of_resource(ResourceType::Listener, &Listener::full_name(), body)
}

/// What some fields of such a message add to its size.
pub(super) fn of_fields(full_name: &str, body: &[u8]) -> usize {
    let operators = body.iter().filter(|byte| **byte == b'%').count();
    let parts = Tables::get().by_name(full_name).map_or(0, |id| of_parts(id, body, 0));
    ENCODED_FACTOR * body.len() + operators * OPERATOR_BYTES + parts
}

fn of_parts(id: TypeId, message: &[u8], depth: usize) -> usize {
    let Some(ty) = Tables::get().of(id).filter(|_| depth < DEPTH_MAX) else { return 0 };
    if ty.is_any {
        return unpack(Tables::get(), message).map_or(0, |(id, value)| of_parts(id, &message[value], depth + 1));
    }
    let mut bytes = match Some(id) {
        id if id == LARGE.endpoint => ENDPOINT_BYTES,
        id if id == LARGE.route => ROUTE_BYTES,
        _ => 0,
    };
    let mut previous = 0;
    for Field { number, payload, end, .. } in fields(message) {
        if number == previous {
            bytes += ITEM_BYTES;
        }
        if let Some(MapField::Message(inner) | MapField::Map(inner)) = ty.step(number) {
            bytes += of_parts(inner, &message[payload..end], depth + 1);
        } else if Some(id) == LARGE.regex && number == REGEX_TEXT {
            bytes += re2::compiled_bytes(&String::from_utf8_lossy(&message[payload..end]));
        }
        previous = number;
    }
    bytes
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::encode::encode;
    use crate::envoy::listener::Listener;
    use crate::json::from_json;

    fn size(chain: &Value) -> usize {
        let listener: Listener = from_json(&json!({"filterChains": [chain]})).unwrap();
        encode(super::ResourceType::Listener, "", &listener).envoy_bytes
    }

    fn routes(list: Value) -> Value {
        let ty =
            "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
        json!({"filters": [{"typedConfig": {"@type": ty, "routeConfig": {"virtualHosts": [{"routes": list}]}}}]})
    }

    fn spiffe_ids(list: Value) -> Value {
        let ty = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext";
        let context = json!({"validationContext": {"matchTypedSubjectAltNames": list}});
        json!({"transportSocket": {"typedConfig": {"@type": ty, "commonTlsContext": context}}})
    }

    /// The figures are the growth of the heap of Envoy 1.40 for one more item.
    #[test]
    fn short_items_count_as_large_as_they_are_in_envoy() {
        type Place = fn(Value) -> Value;
        let matches: Place = |list| routes(json!([{"match": {"headers": list}}]));
        let added: Place = |list| routes(json!([{"requestHeadersToAdd": list}]));
        let backends: Place = |list| routes(json!([{"route": {"weightedClusters": {"clusters": list}}}]));
        let regex = |text: &str| json!({"name": "a", "stringMatch": {"safeRegex": {"regex": text}}});
        for (place, item, in_envoy) in [
            (matches, json!({"name": "a", "stringMatch": {"exact": "b"}}), 385),
            (matches, regex("a"), 1220),
            (matches, regex("^a{999}"), 22_142),
            (matches, regex("^(abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMN){19}"), 215_123),
            (added, json!({"header": {"key": "a", "value": "%REQ(a)%b".repeat(10)}}), 2934),
            (backends, json!({"name": "c", "weight": 1}), 492),
            (routes, json!({"match": {"prefix": "/"}, "route": {"cluster": "c"}}), 1763),
            (spiffe_ids, json!({"sanType": "URI", "matcher": {"exact": "abc"}}), 400),
        ] {
            let estimated = size(&place(json!([item, item]))) - size(&place(json!([item])));
            assert!((in_envoy..10 * in_envoy).contains(&estimated), "{item}: {estimated}");
        }
    }
}
