//! Removes the port from redirects to another scheme: it belongs to the old scheme. Envoy can only replace it, and
//! would write the default port of the new scheme into the address. So a small Lua script removes it.

use model::kinds::mesh_http_route::RequestRedirect;

use crate::envoy::core::{DataSource, data_source::Specifier};
use crate::envoy::http::lua::v3::{Lua, LuaPerRoute, lua_per_route::Override};
use crate::envoy::pack;
use crate::envoy::route::Route;
use crate::resource_set::{FilterStage, ListenerResource, add_http_filter};

/// Name of the filter and of its script. It runs only on routes that name the script.
const FILTER: &str = FilterStage::RedirectPort.name();
/// The default port of `https`.
const HTTPS_PORT: u32 = 443;
const SCRIPT: &str = "function envoy_on_response(handle)
  local location = handle:headers():get(\"location\")
  if location ~= nil then
    handle:headers():replace(\"location\", (location:gsub(\"^(https://[^/?]*):443\", \"%1\")))
  end
end
";

/// The port of a redirect; 0 keeps that of the request.
pub(super) fn port(redirect: &RequestRedirect) -> u32 {
    match redirect.port.and_then(|port| u32::try_from(port).ok()) {
        Some(port) => port,
        None if redirect.drops_port() => HTTPS_PORT,
        None => 0,
    }
}

/// Enables the script for a route that redirects without an explicit port.
pub(super) fn take_out(route: &mut Route, redirect: &RequestRedirect) {
    if redirect.drops_port() {
        let script = LuaPerRoute { r#override: Some(Override::Name(FILTER.to_owned())), ..Default::default() };
        route.typed_per_filter_config.insert(FILTER.to_owned(), pack(&script));
    }
}

/// Adds the filter if a route needs it. Routes share its script, because Envoy starts a Lua VM for each copy and thread.
pub(super) fn add_filter(listener: &mut ListenerResource) {
    if !listener.routes_mut().any(|route| route.typed_per_filter_config.contains_key(FILTER)) {
        return;
    }
    let source = DataSource { specifier: Some(Specifier::InlineString(SCRIPT.to_owned())), ..Default::default() };
    let lua = Lua { source_codes: [(FILTER.to_owned(), source)].into(), ..Default::default() };
    for hcm in listener.hcms_mut() {
        add_http_filter(hcm, FilterStage::RedirectPort, pack(&lua)).disabled = true;
    }
}
