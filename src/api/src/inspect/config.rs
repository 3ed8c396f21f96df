//! `_config`: the configuration that a proxy should run, and the effect of shadow policies.

use diagnostics::{ConfigOptions, ProxyConfigError, ProxyInZone, generate_config};
use model::go::boolean;
use model::{Key, registry};
use schemars::{Schema, SchemaGenerator, json_schema};
use status::{PeerClient, ProxyConfigQuestion};
use store::State;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

const NOT_FOUND: &str = "Could not retrieve Dataplane";

/// `GET …/dataplanes/{name}/_config`. A global control plane asks the zone of the proxy.
pub(crate) async fn config(call: Call) -> Answer {
    let is_global = call.settings().site.zone().is_none();
    if is_global && call.api.status.peers.zones.is_none() {
        return Err(Problem::read_only("Not allowed on global CP"));
    }
    let options = read_options(&call)?;
    let state = call.state().await?;
    call.mesh(&state)?;
    let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
    let api = &call.api;
    let config = if is_global {
        ask_zone(&api.status.peers, &state, &key, options).await?
    } else {
        generate_config(&api.inspector.views, &state, &key, options).map_err(to_problem)?
    };
    Ok(json::document(&config))
}

/// The schema of a [`xds::inspect::ConfigDocument`], which is written piece by piece.
pub(super) fn schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "required": ["xds"], "properties": {
        "xds": {
            "description": "The Envoy resources, by type URL and name.",
            "type": "object",
            "additionalProperties": {"type": "object", "additionalProperties": true},
        },
        "diff": {"description": "What shadow policies change, as a JSON Patch.", "type": "array", "items": {
            "type": "object",
            "required": ["op", "path"],
            "properties": {"op": {"type": "string"}, "path": {"type": "string"}, "value": true},
        }},
    }})
}

async fn ask_zone(peers: &PeerClient, state: &State, key: &Key, options: ConfigOptions) -> Result<String, Problem> {
    let dataplane = state.get(key).ok_or_else(|| Problem::not_found(NOT_FOUND))?;
    let ProxyInZone { zone, mesh, dataplane } = ProxyInZone::find(state, dataplane);
    let ConfigOptions { shadow, diff } = options;
    let answer = peers.ask_zone(zone, &ProxyConfigQuestion { mesh, dataplane, shadow, diff }).await;
    answer.map_err(|why| Problem::malformed(format!("zone {zone}: {why}")))
}

fn read_options(call: &Call) -> Result<ConfigOptions, Problem> {
    let unsupported = |name: &str| Problem::bad_request(format_args!("unsupported value for query parameter '{name}'"));
    let shadow = match call.query.get("shadow").unwrap_or_default() {
        "" => false,
        text => boolean::parse(text).ok_or_else(|| unsupported("shadow"))?,
    };
    let mut diff = false;
    for include in call.query.all("include").filter(|include| !include.is_empty()) {
        if include != "diff" {
            return Err(unsupported("include"));
        }
        diff = true;
    }
    Ok(ConfigOptions { shadow, diff })
}

fn to_problem(error: ProxyConfigError) -> Problem {
    match error {
        ProxyConfigError::UnknownDataplane => Problem::not_found(NOT_FOUND),
        ProxyConfigError::UnreadableDataplane => Problem::internal(NOT_FOUND, "the dataplane cannot be read"),
        ProxyConfigError::NoInsight => Problem::not_found("Failed to fetch dataplane insight"),
        ProxyConfigError::Failed(cause) => Problem::internal("Could not generate the configuration", cause),
        ProxyConfigError::TooLong(error) => json::too_long(error),
    }
}
