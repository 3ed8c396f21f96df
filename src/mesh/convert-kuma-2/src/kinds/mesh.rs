//! Mesh: its sections become a MeshIdentity and policies for the whole mesh.

use model::kinds::duration::GoDuration;
use model::kinds::mesh::MeshMode;
use model::{Kind, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use super::services::data_source;
use super::{telemetry, vault};
use crate::difference::ConversionDifference;
use crate::input::fields::{decode, items, move_all, take, take_as};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Mesh {
    /// Only a Mesh that was converted before has one.
    mode: Option<MeshMode>,
    mtls: Mtls,
    metrics: Value,
    tracing: Value,
    logging: Value,
    networking: Value,
    routing: Routing,
    constraints: Value,
    mesh_services: Option<Value>,
    skip_creating_initial_policies: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Mtls {
    enabled_backend: String,
    backends: Vec<CaBackend>,
    skip_validation: bool,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct CaBackend {
    name: String,
    r#type: String,
    mode: Mode,
    dp_cert: Value,
    root_chain: Option<Value>,
    conf: Value,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Mode {
    #[default]
    Strict,
    Permissive,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Routing {
    locality_aware_load_balancing: Option<bool>,
    zone_egress: bool,
    default_forbid_mesh_external_service_access: bool,
}

pub(crate) fn convert(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut mesh: Mesh = decode("", &job.old.spec)?;
    if move_all("", mesh.constraints, &[]).is_err() {
        job.acceptance.require(
            ConversionDifference::NoConstraints,
            "constraints",
            "only tokens now decide which proxies join a mesh",
            "issue them with --workload, then remove this field",
        )?;
    }
    if mesh.routing.default_forbid_mesh_external_service_access {
        job.acceptance.require(
            ConversionDifference::ExternalServiceAccess,
            "routing.defaultForbidMeshExternalServiceAccess",
            "permissions for the whole mesh now also apply to external services",
            "write a deny for the zone egress, then remove this field",
        )?;
    }
    if let Some(skipped) =
        mesh.skip_creating_initial_policies.as_mut().filter(|kinds| kinds.iter().any(|kind| kind == "*"))
    {
        *skipped = ["MeshCircuitBreaker", "MeshRetry", "MeshTimeout"].map(str::to_owned).into();
        job.warn(
            "skipCreatingInitialPolicies",
            "now lists the kinds of Kuma 2.x: without the default MeshScope and MeshPassthrough, proxies reach nothing",
        );
    }
    if mesh.mesh_services.take_if(|services| services["mode"] != "Exclusive").is_some() {
        job.warn("meshServices", "removed: MeshServices are always used");
    }
    // A new mesh would otherwise be encrypted, and refuse the callers that have no proxy.
    let is_plaintext = mesh.mtls.enabled_backend.is_empty() && job.inventory.list_kind("MeshIdentity").is_empty();
    let spec = json!({
        "mode": mesh.mode.or(is_plaintext.then_some(MeshMode::Plaintext)),
        "meshServices": mesh.mesh_services,
        "skipCreatingInitialPolicies": mesh.skip_creating_initial_policies,
    });
    job.add_successor(registry::MESH, spec);
    mtls(job, mesh.mtls)?;
    match telemetry::metrics(job, &mesh.metrics) {
        Ok(Some((name, conf))) => add_policy(job, registry::MESH_METRIC, &name, json!({"default": conf})),
        Ok(None) => {}
        Err(why) => job.omitted.push(why),
    }
    for (field, section, kind) in [("tracing", &mesh.tracing, "TrafficTrace"), ("logging", &mesh.logging, "TrafficLog")]
    {
        let checked = telemetry::warn_of_unused_backends(job, field, section, kind);
        job.omitted.extend(checked.err());
    }
    if let Some(is_open) = take_as("networking", &mut mesh.networking, "outbound.passthrough")? {
        let conf = json!({"passthroughMode": if is_open { "All" } else { "None" }});
        add_policy(job, registry::MESH_PASSTHROUGH, "passthrough", json!({"default": conf}));
    }
    move_all("networking", mesh.networking, &[])?;
    if let Some(is_local) = mesh.routing.locality_aware_load_balancing {
        let to = json!({"targetRef": {"kind": "Mesh"}, "default": {"localityAwareness": {"disabled": !is_local}}});
        add_policy(job, registry::MESH_LOAD_BALANCING_STRATEGY, "locality", json!({"to": [to]}));
    }
    if mesh.routing.zone_egress {
        job.warn("routing.zoneEgress", "removed: a zone egress is used when one runs");
    }
    Ok(())
}

/// Policies took precedence over the Mesh. Now the smaller name wins, so beside them it gets a name that sorts last.
fn add_policy(job: &mut ResourceJob<'_>, kind: Kind, name: &str, spec: Value) {
    let prefix = if job.inventory.list_kind(kind.name).is_empty() { "" } else { "zz-" };
    // On Kubernetes, the policies of all meshes are in one namespace.
    let suffix = if job.old.is_object { format!("-{}", job.old.mesh) } else { String::new() };
    job.add(kind, &format!("{prefix}{}{suffix}", name.to_lowercase().replace('_', "-")), spec);
}

fn mtls(job: &mut ResourceJob<'_>, mtls: Mtls) -> Result<()> {
    let inventory = job.inventory;
    let (enabled, others): (Vec<_>, Vec<_>) =
        mtls.backends.into_iter().partition(|backend| backend.name == mtls.enabled_backend);
    for backend in others {
        job.warn("mtls.backends", format!("{} is left out, because it is not enabled", backend.name));
    }
    if mtls.enabled_backend.is_empty() {
        return Ok(());
    }
    let Some(mut backend) = enabled.into_iter().next() else {
        return refuse("mtls.enabledBackend", "no backend has this name");
    };
    if let Some(identity) = inventory.list_kind("MeshIdentity").first() {
        return refuse(
            "mtls",
            format!("the mesh also has {identity}: let MeshIdentities select all proxies, then remove this field"),
        );
    }
    let denies = |spec: &Value| items(&spec["rules"]).iter().any(|rule| rule["default"]["deny"].is_array());
    if let Some(permission) =
        inventory.list_kind("MeshTrafficPermission").iter().find(|old| inventory.has_kubernetes && denies(&old.spec))
    {
        return refuse(
            "mtls",
            format!(
                "the SPIFFE IDs of Pods change, and {permission} denies the old ones: replace this field with a MeshIdentity, and correct the IDs"
            ),
        );
    }
    if take(&mut backend.dp_cert, "requestTimeout").is_some() || backend.root_chain.is_some() || mtls.skip_validation {
        job.warn("mtls", "skipValidation, rootChain and dpCert.requestTimeout are not needed, and are left out");
    }
    let expiration: Option<String> = take_as("mtls.backends.dpCert", &mut backend.dp_cert, "rotation.expiration")?;
    move_all("mtls.backends.dpCert", backend.dp_cert.take(), &[])?;
    let parameters = json!(expiration.map(|text| json!({"expiry": go_duration(&text).unwrap_or(text)})));
    let provider = if backend.r#type == "vault" {
        vault::build_provider(job, backend.conf.take(), parameters)?
    } else {
        let ca = ca(job, &mut backend)?;
        let bundled = json!({
            "autogenerate": ca.is_none().then(|| json!({"enabled": true})),
            "ca": ca,
            "insecureAllowSelfSigned": true,
            "certificateParameters": parameters,
        });
        json!({"type": "Bundled", "bundled": bundled})
    };
    let spec = json!({
        "selector": {"dataplane": {"matchLabels": {}}},
        "spiffeID": {"trustDomain": inventory.mesh, "path": inventory.path_template()},
        "provider": provider,
    });
    add_policy(job, registry::MESH_IDENTITY, &backend.name, spec);
    if backend.mode == Mode::Permissive {
        add_policy(job, registry::MESH_TLS, &backend.name, json!({"rules": [{"default": {"mode": "Permissive"}}]}));
    }
    if ["TrafficPermission", "MeshTrafficPermission"].iter().all(|kind| inventory.list_kind(kind).is_empty()) {
        job.warn("mtls", "the input has no permission, so all calls are denied. Before 2.6, Kuma created one that allowed all calls: an export has it");
    }
    Ok(())
}

/// The existing CA; `None` if a new one must be generated.
fn ca(job: &mut ResourceJob<'_>, backend: &mut CaBackend) -> Result<Option<Value>> {
    let field = "mtls.backends.conf";
    let conf = match backend.r#type.as_str() {
        "provided" => move_all(field, backend.conf.take(), &[("cert", "cert"), ("key", "key")])?,
        "builtin" => {
            if !backend.conf.is_null() {
                job.warn(field, "left out: the key size and the lifetime of a generated CA cannot be set");
            }
            let [cert, key] =
                ["cert", "key"].map(|part| format!("{}.ca-builtin-{part}-{}", job.old.mesh, backend.name));
            if ![&cert, &key].iter().all(|name| job.inventory.list_kind("Secret").iter().any(|old| old.name == **name))
            {
                job.warn("mtls", format!("a new CA is generated. To keep the old one, which a mesh with several zones needs, add the Secrets {cert} and {key} to the input"));
                return Ok(None);
            }
            json!({"cert": {"secret": cert}, "key": {"secret": key}})
        }
        other => {
            return refuse(
                "mtls.backends.type",
                format!("{other:?} is not supported: use builtin, vault, or provided with an intermediate CA"),
            );
        }
    };
    let [certificate, key] = ["cert", "key"].map(|name| data_source(&format!("{field}.{name}"), &conf[name]));
    Ok(Some(json!({"certificate": certificate?, "privateKey": key?})))
}

/// Replaces years, weeks and days with hours.
fn go_duration(mut text: &str) -> Option<String> {
    let mut hours = 0;
    for (unit, length) in [('y', 365 * 24), ('w', 7 * 24), ('d', 24), ('h', 1)] {
        if let Some((count, rest)) = text.split_once(unit) {
            (hours, text) = (hours + u64::from(count.parse::<u32>().ok()?) * length, rest);
        }
    }
    Some(format!("{hours}h{text}")).filter(|text| hours > 0 && text.parse::<GoDuration>().is_ok())
}
