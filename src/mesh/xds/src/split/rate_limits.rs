//! Moves the buckets of request limits from the routes into filters. Envoy fills a bucket whenever it reads it, and routes change
//! with each permission, timeout and key of an issuer.

use prost::Message;

use crate::envoy::hcm::{HttpConnectionManager, HttpFilter};
use crate::envoy::route::{FilterConfig, RouteConfiguration};
use crate::envoy::{Any, is_packed, pack};
use crate::policies::mesh_rate_limit::NAMESPACE;
use crate::proxy_config::ContentHash;
use crate::resource_set::FilterStage;

/// Each limit becomes a disabled filter, which its routes enable. It is named after its callers, so a new rate changes no route.
pub(super) fn move_to_filters(hcm: &mut HttpConnectionManager, routes: &mut RouteConfiguration) {
    let stage = FilterStage::RateLimit;
    let Some(at) = hcm.http_filters.iter().position(|filter| filter.name == stage.name()) else { return };
    let enabled = pack(&FilterConfig { config: Some(Any::default()), ..Default::default() });
    let mut filters = Vec::<HttpFilter>::new();
    for route in routes.virtual_hosts.iter_mut().flat_map(|host| &mut host.routes) {
        let configs = &mut route.typed_per_filter_config;
        let Some(limit) = configs.get(stage.name()).filter(|it| !is_packed::<FilterConfig>(it)) else { continue };
        let states = route.r#match.iter().flat_map(|it| &it.filter_state).filter(|it| it.key.starts_with(NAMESPACE));
        let callers = ContentHash::from_content(&Vec::from_iter(states.flat_map(Message::encode_to_vec)));
        let own =
            HttpFilter { name: format!("{}_{callers}", stage.name()), disabled: true, ..stage.filter(limit.clone()) };
        match filters.iter().find(|other| other.name == own.name) {
            // A patch has given this route another limit.
            Some(other) if *other != own => continue,
            Some(_) => {}
            None => filters.push(own.clone()),
        }
        // The original filter stays for the limits that patches add.
        configs.insert(stage.name().to_owned(), pack(&FilterConfig { disabled: true, ..Default::default() }));
        configs.insert(own.name, enabled.clone());
    }
    hcm.http_filters.splice(at..at, filters);
}
