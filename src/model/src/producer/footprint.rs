//! What the policies of one namespace add to a proxy for one service. A short policy is copied for each port, and some
//! kinds also for each route, so the limits are for the product.

use serde::Deserialize;
use serde_json::Value;

use super::list;
use crate::descriptor::Kind;
use crate::envoy::re2;
use crate::envoy::size::{COUNTED, expanded_len};
use crate::kinds::mesh_http_route::RequestRedirect;
use crate::registry::{MESH_ACCESS_LOG, MESH_LOAD_BALANCING_STRATEGY, MESH_RETRY, MESH_TIMEOUT};

const ROUTES_MAX: usize = 1024;
const BYTES_MAX: usize = 1 << 20;
/// For one configuration that is copied into each route.
const BYTES_IN_ROUTE_MAX: usize = 4096;
/// For all items that are merged again for each route.
const BYTES_MERGED_MAX: usize = 32 << 10;
/// What an item counts at least: it is kept for each port even if it is empty.
const ITEM_BYTES_MIN: usize = 64;
/// Hash tables of load balancers for one service. Each can take a megabyte in every client.
const TABLES_MAX: usize = 32;
/// A port with redirects to `https` needs a Lua VM in each thread of Envoy. It counts as so many routes.
const SCRIPT_ROUTES: usize = 64;
/// What the regular expressions of routes can grow to. They grow only in clients that call the service.
const EXPRESSION_BYTES_MAX: usize = 32 << 20;

/// What items of `to` need in Envoy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Each match counts for each of its backends.
    pub routes: usize,
    /// The size for one port, see [`expanded_len`].
    pub bytes: usize,
    /// The part of `bytes` that is copied into each route.
    pub bytes_in_route: usize,
    /// The part of `bytes` that is merged again for each route that has items of its own.
    pub bytes_merged: usize,
    tables: usize,
    expression_bytes: usize,
}

/// The limit that was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// That for routes.
    #[error(
        "a namespace may have {ROUTES_MAX} routes for a service: each match counts for each port, and for each backend; \
         redirects to https without a port or a hostname count as {SCRIPT_ROUTES} for each port"
    )]
    Routes,
    /// That for the size.
    #[error("a namespace may have {BYTES_MAX} bytes of a kind of policy for all ports of a service: {COUNTED}")]
    Bytes,
    /// That for what is copied into each route.
    #[error("it is copied into each route, so it must not be larger than {BYTES_IN_ROUTE_MAX} bytes: {COUNTED}")]
    InRoute,
    /// That for what is merged for each route.
    #[error(
        "its items are merged for each route, so a namespace may have {BYTES_MERGED_MAX} bytes of them for a service, and each \
         counts as at least {ITEM_BYTES_MIN}"
    )]
    Merged,
    /// That for hash tables.
    #[error("the owner of a service may set RingHash, Maglev or affinity tags for {TABLES_MAX} of its ports")]
    Tables,
    /// That for regular expressions.
    #[error(
        "the regular expressions for a service must not be able to grow beyond {} MiB in its clients: each counts for each port \
         and each backend. Use fewer, name the port, or write .* less often: [^/]+ for a part of a path, and .*(a|b).* for .*a.*|.*b.*",
        EXPRESSION_BYTES_MAX >> 20
    )]
    Expressions,
    /// That for all services together.
    #[error(
        "its items are copied for each service and port that they select, and their author may have {0} bytes of such copies"
    )]
    Copies(usize),
    /// That for items that name no service.
    #[error("its author may have {0} items of one kind that select services without their name")]
    Unnamed(usize),
}

impl Footprint {
    /// That of an item for one port. `conf` is its `default`, or an object with its `rules`.
    pub fn of(kind: Kind, conf: &Value) -> Self {
        let (mut routes, mut bytes) = (Self::routes_of(conf), expanded_len(conf).max(ITEM_BYTES_MIN));
        for rule in list(&conf["rules"]) {
            let (matches, backends) = (count(&rule["matches"]), count(&rule["default"]["backendRefs"]));
            let filters = expanded_len(&rule["default"]["filters"]).saturating_mul(matches);
            let copy = filters.saturating_add(expanded_len(&rule["matches"]));
            bytes = bytes.saturating_add(copy.saturating_mul(backends - 1));
        }
        if list(&conf["rules"]).flat_map(|rule| list(&rule["default"]["filters"])).any(needs_script) {
            routes += SCRIPT_ROUTES;
        }
        let is_in_routes = [MESH_LOAD_BALANCING_STRATEGY, MESH_RETRY].contains(&kind);
        let is_merged = is_in_routes || [MESH_ACCESS_LOG, MESH_TIMEOUT].contains(&kind);
        let [bytes_in_route, bytes_merged] = [is_in_routes, is_merged].map(|counts| if counts { bytes } else { 0 });
        Self { routes, bytes, bytes_in_route, bytes_merged, tables: 0, expression_bytes: 0 }
    }

    /// The routes in the `rules` of `conf`. Sticky sessions need a copy of a route for each backend.
    pub fn routes_of(conf: &Value) -> usize {
        list(&conf["rules"]).map(|rule| count(&rule["matches"]) * count(&rule["default"]["backendRefs"])).sum()
    }

    /// The footprint of an item that applies to the proxies of others.
    pub fn for_others(kind: Kind, conf: &Value) -> Self {
        let balancer = &conf["loadBalancer"];
        let makes_table = ["RingHash", "Maglev"].iter().any(|hashing| balancer["type"] == *hashing);
        let sizes = [&balancer["ringHash"], &balancer["maglev"], &conf["localityAwareness"]["localZone"]];
        Self {
            tables: usize::from(makes_table || sizes.iter().any(|size| !size.is_null())),
            expression_bytes: list(&conf["rules"]).map(expression_bytes_of_rule).fold(0, usize::saturating_add),
            ..Self::of(kind, conf)
        }
    }

    /// The same with so many times the bytes.
    #[must_use]
    pub fn with_copies(self, copies: usize) -> Self {
        Self { bytes: self.bytes.saturating_mul(copies), ..self }
    }

    /// Adds an item for so many ports.
    ///
    /// # Errors
    /// When the sum would be too large. Nothing is added then.
    pub fn add(&mut self, item: Self, ports: usize) -> Result<(), TooLarge> {
        let routes = self.routes.saturating_add(item.routes.saturating_mul(ports));
        let bytes = self.bytes.saturating_add(item.bytes.saturating_mul(ports));
        let tables = self.tables + item.tables * ports;
        let bytes_merged = self.bytes_merged.saturating_add(item.bytes_merged);
        let expression_bytes = self.expression_bytes.saturating_add(item.expression_bytes.saturating_mul(ports));
        if routes > ROUTES_MAX {
            Err(TooLarge::Routes)
        } else if bytes > BYTES_MAX {
            Err(TooLarge::Bytes)
        } else if item.bytes_in_route > BYTES_IN_ROUTE_MAX {
            Err(TooLarge::InRoute)
        } else if bytes_merged > BYTES_MERGED_MAX {
            Err(TooLarge::Merged)
        } else if tables > TABLES_MAX {
            Err(TooLarge::Tables)
        } else if expression_bytes > EXPRESSION_BYTES_MAX {
            Err(TooLarge::Expressions)
        } else {
            *self = Self { routes, bytes, bytes_in_route: 0, bytes_merged, tables, expression_bytes };
            Ok(())
        }
    }
}

/// The number of matches or backends. A rule without any has a default one.
fn count(items: &Value) -> usize {
    list(items).count().max(1)
}

/// The regular expressions in a match of a MeshHTTPRoute.
fn expressions_of_match(matched: &Value) -> impl Iterator<Item = &str> {
    let parts = list(&matched["headers"]).chain(list(&matched["queryParams"])).chain([&matched["path"]]);
    parts.filter(|part| part["type"] == "RegularExpression").filter_map(|part| part["value"].as_str())
}

fn expression_bytes_of_rule(rule: &Value) -> usize {
    let of_match = |matched: &Value| {
        // A prefix is one route for the path itself, and one for those below it.
        let routes = if matched["path"]["type"] == "PathPrefix" && matched["path"]["value"] != "/" { 2 } else { 1 };
        routes
            * expressions_of_match(matched).map(|text| re2::compiled_bytes(text) + re2::dfa_bytes(text)).sum::<usize>()
    };
    list(&rule["matches"]).map(of_match).sum::<usize>().saturating_mul(count(&rule["default"]["backendRefs"]))
}

fn needs_script(filter: &Value) -> bool {
    RequestRedirect::deserialize(&filter["requestRedirect"]).is_ok_and(|redirect| redirect.drops_port())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::registry::MESH_HTTP_ROUTE;

    #[test]
    fn few_ports_have_a_script_for_redirects() {
        for (redirect, most) in [(json!({"scheme": "https"}), 15), (json!({"scheme": "https", "port": 8443}), 1024)] {
            let filter = json!({"type": "RequestRedirect", "requestRedirect": redirect});
            let item = Footprint::of(MESH_HTTP_ROUTE, &json!({"rules": [{"default": {"filters": [filter]}}]}));
            let added = [most, most + 1].map(|ports| Footprint::default().add(item, ports));
            assert_eq!(added, [Ok(()), Err(TooLarge::Routes)]);
        }
    }

    #[test]
    fn few_expressions_of_a_producer_can_grow() {
        let regex = |text| json!({"type": "RegularExpression", "name": "a", "value": text});
        let (growing, prefix) = (regex(".*a.{20}"), json!({"type": "PathPrefix", "value": "/a"}));
        for (matched, most) in [
            (json!({"path": regex("/[0-9]+")}), ROUTES_MAX),
            (json!({"path": growing}), 9),
            (json!({"queryParams": [growing]}), 9),
            (json!({"path": prefix, "headers": [growing]}), 4),
        ] {
            let item = Footprint::for_others(MESH_HTTP_ROUTE, &json!({"rules": [{"matches": [matched]}]}));
            let mut used = Footprint::default();
            assert_eq!((0..).take_while(|_| used.add(item, 1).is_ok()).count(), most, "{matched}");
        }
    }

    #[test]
    fn few_items_are_merged_for_each_route() {
        for (kind, most) in [(MESH_TIMEOUT, 512), (MESH_RETRY, 512), (MESH_HTTP_ROUTE, 16_384)] {
            let (mut used, item) = (Footprint::default(), Footprint::of(kind, &json!({})));
            assert_eq!((0..).take_while(|_| used.add(item, 1).is_ok()).count(), most, "{kind}");
        }
    }
}
