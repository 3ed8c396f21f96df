//! ProxyTemplate and MeshProxyPatch. They often add authorization, so a patch must not stop matching unnoticed.

use model::registry;
use serde::Deserialize;
use serde_json::{Value, json};

use super::selector_policy::add_for_proxies;
use crate::input::fields::{decode, pascal_case};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Template {
    imports: Vec<String>,
    resources: Vec<RawResource>,
    modifications: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawResource {
    name: String,
    /// Versions are now hashes of the content.
    #[serde(rename = "version")]
    _version: Option<Value>,
    resource: String,
}

pub(crate) fn proxy_template(job: &mut ResourceJob<'_>) -> Result<()> {
    let Template { imports, resources, mut modifications } = decode("conf", &job.old.spec["conf"])?;
    if imports != ["default-proxy"] {
        return refuse(
            "conf.imports",
            "must be [default-proxy], because a MeshProxyPatch edits the generated configuration",
        );
    }
    check_matches(job, "conf.modifications", &modifications)?;
    for change in modifications.iter_mut().filter_map(Value::as_object_mut).flat_map(|fields| fields.values_mut()) {
        if let Some(Value::String(operation)) = change.get_mut("operation") {
            *operation = pascal_case(operation);
        }
    }
    let mut all = resources.iter().map(addition).collect::<Result<Vec<_>>>()?;
    all.append(&mut modifications);
    add_for_proxies(job, registry::MESH_PROXY_PATCH, &json!({"appendModifications": all}))
}

fn addition(raw: &RawResource) -> Result<Value> {
    let mut value = model::yaml::read(&raw.resource).unwrap_or_default();
    let url = value.as_object_mut().and_then(|fields| fields.remove("@type")).unwrap_or_default();
    let change = json!({"operation": "Add", "value": model::yaml::to_string(&value)});
    match url.as_str().and_then(|url| url.strip_prefix("type.googleapis.com/envoy.config.")) {
        Some("cluster.v3.Cluster") => Ok(json!({"cluster": change})),
        Some("listener.v3.Listener") => Ok(json!({"listener": change})),
        _ => refuse("conf.resources", format!("{} must be a Cluster or a Listener of Envoy's API v3", raw.name)),
    }
}

/// Refuses matches by names and tags that the generated configuration no longer has. Clusters only get a warning.
pub(super) fn check_matches(job: &mut ResourceJob<'_>, field: &str, modifications: &[Value]) -> Result<()> {
    let is_current = |name: &str| ["self_", "kri_", "system_"].iter().any(|prefix| name.starts_with(prefix));
    let why = "the names and tags of Envoy's resources have changed, so this may match nothing: match by origin, or by a name from kumactl inspect dataplane --type config-dump";
    for (i, modification) in modifications.iter().enumerate() {
        for (part, change) in modification.as_object().into_iter().flatten() {
            for (key, value) in change["match"].as_object().into_iter().flatten() {
                if key == "origin"
                    || key == "name" && part.ends_with("Filter")
                    || value.as_str().is_some_and(is_current)
                {
                    continue;
                }
                let field = format!("{field}[{i}].{part}.match.{key}");
                if part != "cluster" || change["operation"].as_str().map(pascal_case).as_deref() == Some("Remove") {
                    return refuse(&field, why);
                }
                job.warn(&field, why);
            }
            if part.ends_with("Filter") && change["value"].as_str().is_some_and(|text| text.contains("cluster")) {
                job.warn(
                    &format!("{field}[{i}].{part}.value"),
                    "if it names a generated cluster, correct the name: all have changed",
                );
            }
        }
    }
    Ok(())
}
