//! Resources that a control plane creates by itself: the default policies of a mesh and the
//! default hostname generators.

mod previous;
pub mod security;

use std::sync::LazyLock;

use self::previous::Previous;
use crate::descriptor::Kind;
use crate::kinds::default_names::has_default_name;
use crate::kinds::hostname_generator::{GeneratorSelector, HostnameGenerator};
use crate::kinds::selector::LabelSelector;
use crate::labels::{self, Site};
use crate::meta::Labels;
use crate::registry;
use crate::resource::{Resource, Spec};

/// Text in `skipCreatingInitialPolicies` that stands for all policies.
pub const SKIP_ALL: &str = "*";

/// The limit of a circuit breaker that is never reached: the largest number that Kuma's CRDs accept.
pub const NO_LIMIT: u32 = i32::MAX.unsigned_abs();

const INBOUND_TIMEOUTS: &str = "mesh-timeout-all-";
const OUTBOUND_TIMEOUTS: &str = "mesh-timeout-to-all-";
const CIRCUIT_BREAKERS: &str = "mesh-circuit-breaker-all-";
const RETRIES: &str = "mesh-retry-all-";

/// The default policies: kind, name without the mesh, and spec. They lift the limits that Envoy and Kuma have without a policy,
/// so that an application behaves as it does without a sidecar. An imported mesh does not get them, and keeps these limits.
static POLICIES: LazyLock<Vec<(Kind, &str, Spec)>> = LazyLock::new(|| {
    let for_mesh = |conf| serde_json::json!({"targetRef": {"kind": "Mesh"}, "default": conf});
    let all = [
        (registry::MESH_TIMEOUT, INBOUND_TIMEOUTS, inbound_timeouts()),
        (registry::MESH_TIMEOUT, OUTBOUND_TIMEOUTS, outbound_timeouts()),
        (registry::MESH_CIRCUIT_BREAKER, CIRCUIT_BREAKERS, circuit_breakers()),
        (registry::MESH_RETRY, RETRIES, retries()),
        (registry::MESH_SCOPE, "mesh-scope-all-", for_mesh(serde_json::json!({"mode": "All"}))),
        (registry::MESH_PASSTHROUGH, "mesh-passthrough-all-", for_mesh(serde_json::json!({"passthroughMode": "All"}))),
    ];
    all.into_iter().filter_map(|(kind, prefix, raw)| Some((kind, prefix, (kind.codec.decode)(raw).ok()?))).collect()
});

/// What a user must know about a mesh that was imported from another control plane.
pub const IMPORT_NOTICE: &str = "an imported mesh gets no default policies. Its proxies reach services only with \
    reachableBackends or a MeshScope, and other addresses only with a MeshPassthrough (defaults.restrictOutbound)";

/// The default policies of a mesh: kind, name and spec. `skip` holds the type names of those that
/// are not wanted, or [`SKIP_ALL`].
pub fn mesh_policies(mesh_name: &str, skip: &[String]) -> Vec<(Kind, String, Spec)> {
    let is_skipped = |kind: Kind| skip.iter().any(|name| name == SKIP_ALL || name == kind.name);
    let wanted = POLICIES.iter().filter(|(kind, ..)| !is_skipped(*kind));
    wanted.map(|(kind, prefix, spec)| (*kind, format!("{prefix}{mesh_name}"), spec.clone())).collect()
}

/// Whether a resource is a default policy or identity that nobody has edited. All other policies take precedence over it.
pub fn is_default_policy(resource: &Resource) -> bool {
    find_default(resource)
        .is_some_and(|(prefix, spec)| resource.spec == *spec || previous::classify(prefix, &resource.spec).is_some())
        || security::is_unedited(resource)
}

/// The current spec for an unedited default policy of an earlier release; `None` for all other resources.
pub fn find_upgraded_spec(resource: &Resource) -> Option<&'static Spec> {
    let (prefix, spec) = find_default(resource)?;
    (previous::classify(prefix, &resource.spec) == Some(Previous::Outdated)).then_some(spec)
}

/// The name without the mesh, and the spec, of the default policy whose name the resource has.
fn find_default(resource: &Resource) -> Option<(&'static str, &'static Spec)> {
    let (_, prefix, spec) = POLICIES.iter().find(|(kind, prefix, _)| has_default_name(resource, *kind, prefix))?;
    Some((prefix, spec))
}

fn to_mesh(conf: serde_json::Value) -> serde_json::Value {
    serde_json::json!({"targetRef": {"kind": "Mesh"}, "to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]})
}

fn for_inbounds(conf: serde_json::Value) -> serde_json::Value {
    serde_json::json!({"targetRef": {"kind": "Mesh"}, "rules": [{"default": conf}]})
}

fn inbound_timeouts() -> serde_json::Value {
    for_inbounds(serde_json::json!({
        "connectionTimeout": "10s",
        "idleTimeout": "0s",
        "http": {"requestTimeout": "0s", "streamIdleTimeout": "0s", "maxStreamDuration": "0s"},
    }))
}

fn outbound_timeouts() -> serde_json::Value {
    to_mesh(serde_json::json!({"idleTimeout": "0s", "http": {"requestTimeout": "0s", "streamIdleTimeout": "0s"}}))
}

fn circuit_breakers() -> serde_json::Value {
    let limits = serde_json::json!({"connectionLimits": {
        "maxConnections": NO_LIMIT,
        "maxPendingRequests": NO_LIMIT,
        "maxRequests": NO_LIMIT,
    }});
    let mut spec = for_inbounds(limits.clone());
    spec["to"] = to_mesh(limits)["to"].take();
    spec
}

/// No response of an application is retried, so retries do not multiply along a chain of services. There is no timeout for each
/// try, which would cut and repeat requests that may take longer.
fn retries() -> serde_json::Value {
    let grpc = serde_json::json!({"numRetries": 5, "backOff": {"baseInterval": "25ms", "maxInterval": "250ms"}});
    let mut http = grpc.clone();
    http["retryOn"] = serde_json::json!(["ConnectFailure", "RefusedStream", "Reset"]);
    to_mesh(serde_json::json!({"tcp": {"maxConnectAttempt": 5}, "http": http, "grpc": grpc}))
}

/// The hostname of a Pod of a StatefulSet, which is the same in all zones.
const MEMBER_HOSTNAME: &str = r#"{{ label "statefulset.kubernetes.io/pod-name" }}.{{ label "k8s.kuma.io/service-name" }}.{{ .Namespace }}.svc.{{ .Zone }}.mesh.local"#;

/// A default hostname generator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefaultGenerator {
    pub name: &'static str,
    pub labels: crate::meta::Labels,
    pub spec: HostnameGenerator,
}

/// The default hostname generators of a control plane.
pub fn hostname_generators(site: &Site) -> Vec<DefaultGenerator> {
    match site {
        Site::Global => global_generators(),
        Site::Zone { kubernetes, .. } => zone_generators(*kubernetes),
    }
}

fn selector(pairs: &[(&str, &str)]) -> LabelSelector {
    let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    LabelSelector { match_labels: Some(pairs.collect::<Labels>()) }
}

fn mesh_service(pairs: &[(&str, &str)]) -> GeneratorSelector {
    GeneratorSelector { mesh_service: Some(selector(pairs)), ..GeneratorSelector::default() }
}

fn mesh_external_service(pairs: &[(&str, &str)]) -> GeneratorSelector {
    GeneratorSelector { mesh_external_service: Some(selector(pairs)), ..GeneratorSelector::default() }
}

fn mesh_multi_zone_service(pairs: &[(&str, &str)]) -> GeneratorSelector {
    GeneratorSelector { mesh_multi_zone_service: Some(selector(pairs)), ..GeneratorSelector::default() }
}

fn generator(
    name: &'static str,
    selector: GeneratorSelector,
    template: &str,
    labels: &[(&str, &str)],
) -> DefaultGenerator {
    DefaultGenerator {
        name,
        labels: labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        spec: HostnameGenerator { selector, template: template.to_owned(), extension: None },
    }
}

fn global_generators() -> Vec<DefaultGenerator> {
    let origin = (labels::ORIGIN, labels::ORIGIN_GLOBAL);
    let kubernetes = (labels::ENV, "kubernetes");
    let headless = |value| (labels::IS_HEADLESS_SERVICE, value);
    vec![
        generator(
            "synced-mesh-multi-zone-service",
            mesh_multi_zone_service(&[origin]),
            "{{ .DisplayName }}.mzsvc.mesh.local",
            &[],
        ),
        generator(
            "synced-kube-mesh-service",
            mesh_service(&[origin, headless("false"), kubernetes]),
            "{{ .DisplayName }}.{{ .Namespace }}.svc.{{ .Zone }}.mesh.local",
            &[],
        ),
        generator(
            "synced-headless-kube-mesh-service",
            mesh_service(&[origin, headless("true"), kubernetes]),
            MEMBER_HOSTNAME,
            &[],
        ),
        generator(
            "synced-universal-mesh-service",
            mesh_service(&[origin, (labels::ENV, "universal")]),
            "{{ .DisplayName }}.svc.{{ .Zone }}.mesh.local",
            &[],
        ),
        generator(
            "synced-mesh-external-service",
            mesh_external_service(&[origin]),
            "{{ .DisplayName }}.extsvc.mesh.local",
            &[],
        ),
    ]
}

fn zone_generators(kubernetes: bool) -> Vec<DefaultGenerator> {
    let origin = (labels::ORIGIN, labels::ORIGIN_ZONE);
    let mut generators = vec![generator(
        "local-mesh-external-service",
        mesh_external_service(&[origin]),
        "{{ .DisplayName }}.extsvc.mesh.local",
        &[origin],
    )];
    // The DNS of a cluster has the names of its other services.
    let of_machines = if kubernetes { vec![origin, (labels::ENV, "universal")] } else { vec![origin] };
    let template = "{{ .DisplayName }}.svc.mesh.local";
    generators.push(generator("local-universal-mesh-service", mesh_service(&of_machines), template, &[origin]));
    if kubernetes {
        let members = mesh_service(&[origin, (labels::IS_STATEFUL_SET_MEMBER, "true")]);
        generators.push(generator("local-stateful-set-member", members, MEMBER_HOSTNAME, &[origin]));
    }
    generators
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meshes_get_six_policies_that_pass_admission() {
        let policies = mesh_policies("m", &[]);
        let names: Vec<_> = policies.iter().map(|(_, name, _)| name.as_str()).collect();
        let expected = [
            "mesh-timeout-all-m",
            "mesh-timeout-to-all-m",
            "mesh-circuit-breaker-all-m",
            "mesh-retry-all-m",
            "mesh-scope-all-m",
            "mesh-passthrough-all-m",
        ];
        assert_eq!(names, expected);
        for (kind, name, spec) in policies {
            let raw = serde_json::from_str(spec.json()).expect("JSON");
            let admitted = kind.codec.admit(raw).expect("the schema holds");
            assert_eq!(admitted, spec, "{name}");
            let labels = crate::meta::Labels::new();
            let document = crate::Document { mesh: "m", name: &name, labels: &labels, spec: &spec };
            assert!((kind.codec.validate)(&document).is_empty(), "{name}");
        }
    }

    #[test]
    fn unwanted_policies_are_left_out() {
        let left = |skip: &[&str]| {
            let skip: Vec<_> = skip.iter().map(|name| (*name).to_owned()).collect();
            mesh_policies("m", &skip).len()
        };
        assert_eq!((left(&["MeshTimeout"]), left(&["*"]), left(&["MeshTrace"])), (4, 0, 6));
    }

    #[test]
    fn each_site_has_its_hostname_generators() {
        let site = |kubernetes| Site::Zone { name: "z".to_owned(), federated: false, kubernetes };
        assert_eq!(hostname_generators(&site(true)).len(), 3);
        assert_eq!(hostname_generators(&site(false)).len(), 2);
        assert_eq!(hostname_generators(&Site::Global).len(), 5);
    }
}
