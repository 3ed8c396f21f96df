//! Moves the filters for tokens and authorization services into the routes, so that they apply to open connections too.
//!
//! Each of their stages has a filter that never changes, also without a policy. It runs the filters that the routes list for it.

use super::http::config_of;
use crate::bootstrap::ProxyMetadata;
use crate::envoy::core::TypedExtensionConfig;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter};
use crate::envoy::http::filter_chain::v3::{FilterChain, FilterChainConfig, FilterChainConfigPerRoute};
use crate::envoy::pack;
use crate::envoy::route::RouteConfiguration;
use crate::resource_set::{FilterStage, add_http_filter};

pub(super) fn move_to_routes(hcm: &mut HttpConnectionManager, routes: &mut RouteConfiguration, proxy: &ProxyMetadata) {
    if proxy.verifies_tokens_per_route() {
        move_stage(hcm, routes, FilterStage::Jwt);
    }
    move_stage(hcm, routes, FilterStage::Authorization);
}

fn move_stage(hcm: &mut HttpConnectionManager, routes: &mut RouteConfiguration, stage: FilterStage) {
    let is_own = |filter: &HttpFilter| FilterStage::from_filter(filter) == Some(stage);
    let constant = pack(&FilterChainConfig::default());
    let Some(first) = hcm.http_filters.iter().position(is_own) else {
        // A patch may have replaced the router, and no filter may follow the last one.
        let last = hcm.http_filters.pop();
        add_http_filter(hcm, stage, constant);
        return hcm.http_filters.extend(last);
    };
    let own = hcm.http_filters.extract_if(.., |filter| is_own(filter));
    let filters = own.map(|it| TypedExtensionConfig { typed_config: config_of(&it).cloned(), name: it.name }).collect();
    hcm.http_filters.insert(first, stage.filter(constant));
    let of_routes = FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) };
    routes.typed_per_filter_config.insert(stage.name().to_owned(), pack(&of_routes));
}
