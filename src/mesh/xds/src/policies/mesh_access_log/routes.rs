//! Loggers for single routes. Envoy has none, so a small Lua script stores the route of each request, and
//! loggers filter by it.

use std::collections::BTreeMap;

use model::kinds::mesh_access_log::AccessLogConf;
use model::{Kri, registry};
use policy::ResourceRules;

use super::filter::{ROUTE_KEY, select_other_routes, select_route};
use super::format::Operators;
use super::logger::Loggers;
use crate::envoy::core::{DataSource, data_source::Specifier};
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::http::lua::v3::Lua;
use crate::envoy::{pack, string_struct};
use crate::policies::{ProxyTraits, UnappliedPolicies};
use crate::resource_set::{FilterStage, add_http_filter, routes_mut};

const LUA: &str = FilterStage::RouteMetadata.name();
const SCRIPT: &str = "function envoy_on_request(handle)
  local meta = handle:metadata():get(\"route_kri\")
  if meta ~= nil then
    handle:streamInfo():dynamicMetadata():set(\"kuma.routes\", \"route_kri\", meta)
  end
end
";

/// Adds the loggers for all routes, then those for single routes.
pub(super) fn log(
    hcm: &mut HttpConnectionManager,
    shared: &Loggers,
    rules: &ResourceRules,
    destination: &Kri,
    operators: &Operators,
    proxy: &ProxyTraits<'_>,
    unapplied: &mut UnappliedPolicies,
) {
    hcm.access_log.extend(shared.filtered(Some(&select_other_routes())));
    let mut own: BTreeMap<String, Loggers> = BTreeMap::new();
    for route in routes_mut(hcm) {
        let Ok(kri) = route.name.parse::<Kri>() else { continue };
        if kri.kind != registry::MESH_HTTP_ROUTE {
            continue;
        }
        let rule = rules.for_route(&kri, destination);
        let Some(conf) = unapplied.to::<AccessLogConf>(rule.as_ref()) else { continue };
        // Kuma reads the section without its underscores, and writes it so.
        let text = kri.with_section(&kri.section.replace('_', "")).to_string();
        let note = string_struct([(ROUTE_KEY, text.as_str())]);
        route.metadata.get_or_insert_default().filter_metadata.insert(LUA.to_owned(), note);
        own.entry(text).or_insert_with(|| Loggers::from_conf(&conf, operators, proxy));
    }
    if own.is_empty() {
        return;
    }
    // The script is needed even if no backend exists: otherwise the loggers for all routes would log
    // these requests as well.
    let source = DataSource { specifier: Some(Specifier::InlineString(SCRIPT.to_owned())), ..Default::default() };
    let lua = Lua { default_source_code: Some(source), ..Default::default() };
    add_http_filter(hcm, FilterStage::RouteMetadata, pack(&lua));
    for (kri, loggers) in own {
        hcm.access_log.extend(loggers.filtered(Some(&select_route(&kri))));
    }
}
