//! Protects HTTP listeners from callers and servers. It follows the policies, so that patches find Kuma's filters.

use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, RegexMatcher};

use super::predicate::{all_of, any_of, extension, not, single, skip_filter_if};
use crate::envoy::core::TypedExtensionConfig;
use crate::envoy::hcm::http_filter::ConfigType;
use crate::envoy::matcher::{HttpResponseHeaderMatchInput, HttpResponseTrailerMatchInput};
use crate::envoy::pack;
use crate::generators::envoy_builders::{GRPC_STATS, UPGRADES};
use crate::resource_set::{ListenerResource, Origin, ResourceSet};

const COUNTED_STATUS: &str = "[0-9]{1,3}";
/// Matches every header that is present, also one that is not UTF-8.
const ANY_BYTES: &str = r"\C+";

/// Envoy keeps a counter for each `grpc-status` that a server sends, and never frees it. So odd ones are not counted.
pub(crate) fn limit_grpc_statistics(set: &mut ResourceSet) {
    let outbounds = set.listeners.values_mut().filter(|listener| listener.origin == Origin::Outbound);
    for filter in outbounds.flat_map(ListenerResource::hcms_mut).flat_map(|hcm| &mut hcm.http_filters) {
        if let (GRPC_STATS, Some(ConfigType::TypedConfig(config))) = (&*filter.name, &mut filter.config_type) {
            let inner = TypedExtensionConfig { name: GRPC_STATS.to_owned(), typed_config: Some(config.clone()) };
            let (extension_config, xds_matcher) = (Some(inner), skip_odd_status());
            *config = pack(&ExtensionWithMatcher { extension_config, xds_matcher, ..Default::default() });
        }
    }
}

fn skip_odd_status() -> Option<Matcher> {
    let name = || "grpc-status".to_owned();
    let inputs = [
        extension("header", &HttpResponseHeaderMatchInput { header_name: name() }),
        extension("trailer", &HttpResponseTrailerMatchInput { header_name: name() }),
    ];
    let is_odd = |input: envoy_types::pb::xds::core::v3::TypedExtensionConfig| {
        let matches = |regex: &str| {
            let engine_type = Some(EngineType::GoogleRe2(GoogleRe2 {}));
            single(input.clone(), MatchPattern::SafeRegex(RegexMatcher { regex: regex.to_owned(), engine_type }))
        };
        all_of(vec![matches(ANY_BYTES), not(matches(COUNTED_STATUS))])
    };
    any_of(inputs.map(is_odd).into()).map(skip_filter_if)
}

/// Of our upgrades, leaves only WebSocket: see [`crate::bootstrap::ProxyMetadata::has_unsafe_upgrades`].
pub(crate) fn remove_generic_upgrades(set: &mut ResourceSet) {
    let [_websocket, generic @ ..] = UPGRADES;
    for hcm in set.listeners.values_mut().flat_map(ListenerResource::hcms_mut) {
        hcm.upgrade_configs.retain(|upgrade| !generic.contains(&upgrade.upgrade_type.as_str()));
    }
}
