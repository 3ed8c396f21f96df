//! The Dataplane that kuma-dp registers: read, rendered, parsed.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use generation::Generation;
use health::ProbeCommands;
use model::kinds::dataplane::Dataplane;
use model::registry::DATAPLANE;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::settings::Settings;

/// Go's zero time, which kuma-dp sends where a resource has none yet.
const ZERO_TIME: &str = "0001-01-01T00:00:00Z";

/// A Dataplane given by the operator.
#[derive(Debug)]
pub(crate) struct DataplaneResource {
    pub(crate) mesh: String,
    pub(crate) name: String,
    /// Its REST form as JSON text, without the commands of its probes.
    pub(crate) json: String,
    pub(crate) commands: ProbeCommands,
    /// The random id with which this proxy registers it.
    pub(crate) agent_id: String,
}

/// Reads, renders and parses the Dataplane of the settings; `None` when none is given.
///
/// # Errors
/// If the template cannot be read, rendered or parsed, or is no Dataplane, or a name or mesh is given beside it.
pub(crate) fn load(settings: &Settings) -> Result<Option<DataplaneResource>> {
    let runtime = &settings.dataplane_runtime;
    let template = if runtime.resource_path == "-" {
        Generation::current().read_input().context("--dataplane-file: could not read standard input")?
    } else if !runtime.resource_path.is_empty() {
        text_files::read(&runtime.resource_path)
            .with_context(|| format!("--dataplane-file: could not read {}", runtime.resource_path))?
    } else {
        runtime.resource.clone()
    };
    if template.trim().is_empty() {
        return Ok(None);
    }
    if !settings.dataplane.name.is_empty() || !settings.dataplane.mesh.is_empty() {
        bail!(
            "--name and --mesh cannot be specified with --dataplane-file or --dataplane: remove them, the \
             Dataplane has its own name and mesh"
        );
    }
    parse(&template, &runtime.resource_vars).map(Some)
}

fn parse(template: &str, variables: &BTreeMap<String, String>) -> Result<DataplaneResource> {
    let text = model::mustache::render(template, variables).context("could not render the dataplane template")?;
    tracing::info!(dataplane = %text, "rendered dataplane");
    let node = model::yaml::parse(&text).context("the dataplane is not valid YAML or JSON")?;
    let value = node.to_json(model::input::document_schema(DATAPLANE)).context("dataplane")?;
    let unknown = model::input::unknown_fields(DATAPLANE, &value);
    let Value::Object(mut fields) = value else {
        bail!("the dataplane is not a YAML mapping");
    };
    let ty = text_field(&mut fields, "type")?;
    if ty != "Dataplane" {
        let hint = model::input::hint(&ty, model::input::kind_successor(&ty), []);
        bail!("invalid proxy resource type {ty:?}, expected Dataplane{hint}");
    }
    if let Some(first) = unknown.0.first() {
        bail!("dataplane: line {}: {unknown}", node.find_line(&first.field));
    }
    let mesh = text_field(&mut fields, "mesh")?;
    let name = text_field(&mut fields, "name")?;
    check_name(&mesh, &name)?;
    // The control plane explains what is wrong with a spec that cannot be read.
    let mut spec = Dataplane::deserialize(&fields).unwrap_or_default();
    let commands = ProbeCommands::take(&mut spec);
    if !commands.is_empty() {
        fields.insert("networking".to_owned(), serde_json::to_value(spec.networking)?);
    }
    for computed in ["creationTime", "modificationTime", "kri"] {
        fields.remove(computed);
    }
    let mut rest = json!({
        "type": ty, "mesh": mesh, "name": name, "creationTime": ZERO_TIME, "modificationTime": ZERO_TIME,
    });
    if let Value::Object(head) = &mut rest {
        head.extend(fields);
    }
    Ok(DataplaneResource {
        mesh,
        name,
        json: rest.to_string(),
        commands,
        agent_id: Generation::current().inheritance.agent_id.clone(),
    })
}

fn text_field(fields: &mut Map<String, Value>, name: &str) -> Result<String> {
    match fields.remove(name) {
        Some(Value::String(text)) => Ok(text),
        Some(other) => bail!("dataplane: {name}: expected a string, got {other}"),
        None => bail!("dataplane: {name}: cannot be empty"),
    }
}

/// The syntax of names and meshes; the control plane checks the rest.
fn check_name(mesh: &str, name: &str) -> Result<()> {
    let mut violations = model::names::check_name(name);
    violations.append(model::names::check_mesh(mesh));
    if !violations.is_empty() {
        bail!("dataplane: {violations}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_with(template: &str, variables: &[(&str, &str)]) -> Result<DataplaneResource> {
        parse(template, &variables.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect())
    }

    #[test]
    fn a_template_becomes_a_rest_document() {
        let resource = parse_with(
            "type: Dataplane\nmesh: demo\nname: {{ name }}\nlabels: {a: b}\nnetworking: {address: {{ address }}}\n",
            &[("name", "web-1"), ("address", "10.0.0.1")],
        )
        .unwrap();
        assert_eq!((resource.mesh.as_str(), resource.name.as_str()), ("demo", "web-1"));
        let json: Value = serde_json::from_str(&resource.json).unwrap();
        assert_eq!(json["creationTime"], ZERO_TIME);
        assert_eq!(json["labels"]["a"], "b");
        assert_eq!(json["networking"]["address"], "10.0.0.1");
    }

    #[test]
    fn the_command_of_a_probe_does_not_reach_the_control_plane() {
        // As `kuma-dp join` writes it, with escaped braces.
        let probe = r#"{"exec": {"command": ["docker", "inspect", "--format=\u007b\u007b{.State}}}"]}}"#;
        let networking = format!(r#"{{"inbound": [{{"port": 1, "serviceProbe": {probe}}}]}}"#);
        let text = format!(r#"{{"type": "Dataplane", "mesh": "default", "name": "db", "networking": {networking}}}"#);
        let resource = parse_with(&text, &[]).unwrap();
        assert!(!resource.json.contains("docker") && !resource.commands.is_empty(), "{}", resource.json);
    }

    #[test]
    fn other_types_and_bad_names_are_refused() {
        let error = |t: &str| parse_with(t, &[]).unwrap_err().to_string();
        assert_eq!(
            error("type: Mesh\nname: x\nmesh: default"),
            "invalid proxy resource type \"Mesh\", expected Dataplane"
        );
        assert!(error("type: Dataplane\nname: Web\nmesh: default").starts_with("dataplane: name: invalid"));
        assert_eq!(error("type: Dataplane\nname: web"), "dataplane: mesh: cannot be empty");
        assert!(error("type: Dataplane\nnetworking: {inbounds: []}").contains("networking.inbounds: unknown field"));
        assert!(error("type: ZoneIngress").contains("networking.listeners"));
        assert!(error("type: Dataplane\nname: a\nname: b").starts_with("the dataplane is not valid YAML"));
        assert!(error("a: [").starts_with("the dataplane is not valid YAML"));
    }

    #[test]
    fn a_name_beside_a_resource_is_refused() {
        let mut settings = Settings::default();
        settings.dataplane_runtime.resource = "type: Dataplane".to_owned();
        settings.dataplane.name = "web".to_owned();
        assert!(load(&settings).unwrap_err().to_string().starts_with("--name and --mesh cannot be specified"));
    }
}
