//! `_config`: the configuration that a proxy should run, and the effect of shadow policies.

use std::cell::OnceCell;
use std::sync::Arc;

use identity::Action;
use model::go::boolean;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::{Key, registry};
use policy::Shadow;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::Value;
use store::State;
use xds::bootstrap::ProxyMetadata;
use xds::inspect::{self, ConfigDocument};

use super::dataplane_view::DataplaneView;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::settings::ApiState;
use crate::zones::admin::{ANSWER_MAX, ProxyInZone};
use crate::zones::ask_zone::ask_for_page;
use crate::zones::zone_question::ZoneQuestion;

const NOT_FOUND: &str = "Could not retrieve Dataplane";

/// `GET …/dataplanes/{name}/_config`. A global control plane asks the zone of the proxy.
pub(crate) async fn config(call: Call) -> Answer {
    let is_global = call.settings().zone().is_none();
    if is_global && call.api.zones.is_none() {
        return Err(Problem::read_only("Not allowed on global CP"));
    }
    let options = ConfigOptions::of(&call)?;
    // This shows the same as `xds` of a running proxy, so it needs the same permission.
    call.may(Action::ViewConfigDump)?;
    let state = call.state().await?;
    call.mesh(&state)?;
    let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
    let api = &call.api;
    let config =
        if is_global { in_zone(api, &state, &key, options).await? } else { generate(api, &state, &key, options)? };
    Ok(json::document(&config))
}

/// The schema of a [`ConfigDocument`], which is written piece by piece.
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

async fn in_zone(api: &ApiState, state: &State, key: &Key, options: ConfigOptions) -> Result<String, Problem> {
    let dataplane = state.get(key).ok_or_else(|| Problem::not_found(NOT_FOUND))?;
    let ProxyInZone { zone, mesh, dataplane } = ProxyInZone::of(state, dataplane);
    let ConfigOptions { shadow, diff } = options;
    let answer = ask_for_page(api, zone, ZoneQuestion::Config { mesh, dataplane, shadow, diff }, ANSWER_MAX).await;
    answer.map_err(|why| Problem::malformed(format!("zone {zone}: {why}")))
}

/// The node metadata that the proxy of a Dataplane has last reported.
pub(crate) fn metadata_of(state: &State, key: &Key) -> Result<Arc<ProxyMetadata>, Problem> {
    let insight = state.get(&Key { kind: registry::DATAPLANE_INSIGHT, ..key.clone() });
    let insight = insight.ok_or_else(|| Problem::not_found("Failed to fetch dataplane insight"))?;
    let said = insight.spec::<DataplaneInsight>().and_then(|insight| insight.metadata.as_deref().cloned());
    ProxyMetadata::parse(&said.map_or(Value::Null, Value::Object)).map(Arc::new).map_err(failed)
}

fn failed(error: impl std::fmt::Display) -> Problem {
    Problem::internal("Could not generate the configuration", error)
}

/// The configuration of a proxy of this zone, as JSON. Call it on a blocking thread.
pub(crate) fn generate(api: &ApiState, state: &State, key: &Key, options: ConfigOptions) -> Result<String, Problem> {
    let view = DataplaneView::find(api, state, key, NOT_FOUND)?;
    let metadata = metadata_of(state, key)?;
    let secrets = view.mesh.redactor();
    let configured =
        |shadow| inspect::config(&view.mesh, &key.name, &metadata, shadow).ok_or_else(|| Problem::not_found(NOT_FOUND));
    let shown = configured(if options.shadow { Shadow::Included } else { Shadow::Excluded })?;
    let without_shadow = (options.diff && options.shadow).then(|| configured(Shadow::Excluded)).transpose()?;
    let former = options.diff.then(|| without_shadow.as_deref().unwrap_or(&shown));
    let mask = &|resource: &mut Value| {
        secrets.mask(resource);
        mask(resource);
    };
    let malformed = &OnceCell::new();
    let text = json::bounded_text(&ConfigDocument { shown: &shown, former, mask, malformed });
    malformed.get().map_or(text, |error| Err(failed(error)))
}

/// Fields of Envoy that hold a secret. Values of Secrets are already masked everywhere; these may be written in
/// the resources themselves.
const SECRETS: [&str; 2] = ["privateKey", "password"];

/// Masks secrets that are written in the configuration itself. An empty field stays empty, and a file name is
/// not a secret.
fn mask(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let secret = SECRETS.contains(&name.as_str());
                let inline = ["inlineBytes", "inlineString"]
                    .into_iter()
                    .any(|source| field.get(source).and_then(Value::as_str).is_some_and(|data| !data.is_empty()));
                if secret && inline {
                    *field = serde_json::json!({ "inlineString": "[redacted]" });
                } else {
                    mask(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(mask),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The query parameters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConfigOptions {
    /// Whether to apply shadow policies.
    pub(crate) shadow: bool,
    /// Whether to include the difference that they make.
    pub(crate) diff: bool,
}

impl ConfigOptions {
    fn of(call: &Call) -> Result<Self, Problem> {
        let unsupported =
            |name: &str| Problem::bad_request(format_args!("unsupported value for query parameter '{name}'"));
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
        Ok(Self { shadow, diff })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn private_keys_are_not_shown() {
        let certificate = |key: Value| json!({ "tlsCertificates": [{ "privateKey": key, "other": 1 }] });
        let hidden = json!({ "inlineString": "[redacted]" });
        for (key, shown) in [
            (json!({ "inlineBytes": "a2V5" }), hidden.clone()),
            (json!({ "inlineString": "key" }), hidden),
            (json!({ "inlineBytes": "" }), json!({ "inlineBytes": "" })),
            (json!({ "filename": "/key.pem" }), json!({ "filename": "/key.pem" })),
        ] {
            let mut config = certificate(key);
            mask(&mut config);
            assert_eq!(config, certificate(shown));
        }
    }
}
