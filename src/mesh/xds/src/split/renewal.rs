//! Asks a client for a new connection once its connection manager is outdated. Running requests and streams continue.
//!
//! A connection keeps its filters, but reads the routes for each request. So each connection manager has a Lua filter that is
//! named after its version, and the routes decide which versions run it. A Lua filter with code needs about 100 KiB for each thread.

use prost::Message;

use super::http::config_of;
use crate::encode::{canonical, encode};
use crate::envoy::core::{DataSource, TypedExtensionConfig, data_source};
use crate::envoy::hcm::http_connection_manager::RouteSpecifier;
use crate::envoy::hcm::http_filter::ConfigType;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter};
use crate::envoy::http::lua::v3::{Lua, LuaPerRoute, lua_per_route::Override};
use crate::envoy::route::{FilterConfig, RouteConfiguration};
use crate::envoy::{pack, unpack};
use crate::generators::envoy_builders::lua_filter;
use crate::proxy_config::{ContentHash, EncodedResource};

const FILTER_PREFIX: &str = "kuma.filters.http.renew.";
const SCRIPT: &str = "function envoy_on_request(handle) handle:streamInfo():drainConnectionUponCompletion() end \
                      function envoy_on_response(handle) end";

/// For an inbound: the filter has the code, and the routes disable only the current version.
pub(super) fn renew_outdated_connections(
    hcm: &mut HttpConnectionManager,
    routes: &mut RouteConfiguration,
    handshake: ContentHash,
) {
    let name = format!("{FILTER_PREFIX}{}", ContentHash::from_content(&canonical(hcm)).mix(handshake));
    routes.typed_per_filter_config.insert(name.clone(), pack(&FilterConfig { disabled: true, ..Default::default() }));
    let config_type = Some(ConfigType::TypedConfig(lua_filter(SCRIPT.to_owned())));
    hcm.http_filters.insert(0, HttpFilter { name, config_type, ..Default::default() });
}

/// For an outbound, of which a proxy can have hundreds: the filter is disabled and has no code. See [`RenewalHook`].
pub(super) fn add_hook(hcm: &mut HttpConnectionManager) {
    let name = format!("{FILTER_PREFIX}{}", ContentHash::from_content(&canonical(hcm)));
    let config_type = Some(ConfigType::TypedConfig(pack(&Lua::default())));
    hcm.http_filters.insert(0, HttpFilter { name, config_type, disabled: true, ..Default::default() });
}

/// The filter with which the routes of an outbound can end the connections of one version of its connection manager.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RenewalHook {
    /// The name of the routes.
    pub(crate) routes: String,
    filter: String,
}

impl RenewalHook {
    /// `None` unless the resource is the connection manager of an outbound.
    pub(crate) fn find(resource: &EncodedResource) -> Option<Self> {
        let config = TypedExtensionConfig::decode(&*resource.body.bytes()).ok()?.typed_config?;
        let hcm: HttpConnectionManager = unpack(&config)?;
        let first = hcm.http_filters.first().filter(|it| it.disabled && config_of(it).is_some())?;
        let Some(RouteSpecifier::Rds(rds)) = hcm.route_specifier else { return None };
        first
            .name
            .starts_with(FILTER_PREFIX)
            .then(|| Self { routes: rds.route_config_name, filter: first.name.clone() })
    }

    /// The same routes, but they run the code for these hooks.
    pub(crate) fn enable<'a>(
        routes: &EncodedResource,
        hooks: impl Iterator<Item = &'a Self>,
    ) -> Option<EncodedResource> {
        let mut config = RouteConfiguration::decode(&*routes.body.bytes()).ok()?;
        let specifier = Some(data_source::Specifier::InlineString(SCRIPT.to_owned()));
        let code = Override::SourceCode(DataSource { specifier, ..Default::default() });
        let per_route = pack(&LuaPerRoute { r#override: Some(code), ..Default::default() });
        config.typed_per_filter_config.extend(hooks.map(|hook| (hook.filter.clone(), per_route.clone())));
        Some(encode(routes.ty, &routes.name, &config))
    }
}
