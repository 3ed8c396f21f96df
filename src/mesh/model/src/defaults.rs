//! Resources that a control plane creates by itself: the default policies of a mesh and the
//! default hostname generators.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::descriptor::Kind;
use crate::kinds::duration::GoDuration;
use crate::kinds::hostname_generator::{GeneratorSelector, HostnameGenerator};
use crate::kinds::selector::LabelSelector;
use crate::labels::{self, Site};
use crate::registry;
use crate::resource::{Resource, Spec};

/// Text in `skipCreatingInitialPolicies` that stands for all policies.
pub const SKIP_ALL: &str = "*";

const OUTBOUND_TIMEOUTS: &str = "mesh-timeout-to-all-";
const CIRCUIT_BREAKERS: &str = "mesh-circuit-breaker-all-";

/// The default policies: kind, name without the mesh, and spec.
static POLICIES: LazyLock<Vec<(Kind, &str, Spec)>> = LazyLock::new(|| {
    let for_mesh = |conf| serde_json::json!({"targetRef": {"kind": "Mesh"}, "default": conf});
    let all = [
        (registry::MESH_TIMEOUT, "mesh-timeout-all-", inbound_timeouts()),
        (registry::MESH_TIMEOUT, OUTBOUND_TIMEOUTS, outbound_timeouts()),
        (registry::MESH_CIRCUIT_BREAKER, CIRCUIT_BREAKERS, circuit_breakers()),
        (registry::MESH_RETRY, "mesh-retry-all-", retries()),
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

/// Whether a resource is a default policy that nobody has edited. All other policies take precedence over it.
pub fn is_default_policy(resource: &Resource) -> bool {
    POLICIES.iter().any(|(kind, prefix, spec)| {
        resource.key.kind == *kind
            && crate::kri::display_name(resource).strip_prefix(prefix) == Some(&*resource.key.mesh)
            && matches!(resource.label(labels::POLICY_ROLE), None | Some("system"))
            && (resource.spec == *spec || former_spec(prefix).is_some_and(|former| resource.spec == former))
    })
}

/// Earlier versions also stated two defaults of Envoy. Their policies must not gain precedence by an upgrade.
fn former_spec(prefix: &str) -> Option<Spec> {
    let (kind, mut raw, parent, field, value) = match prefix {
        OUTBOUND_TIMEOUTS => (registry::MESH_TIMEOUT, outbound_timeouts(), "", "connectionTimeout", "5s".into()),
        CIRCUIT_BREAKERS => {
            (registry::MESH_CIRCUIT_BREAKER, circuit_breakers(), "/connectionLimits", "maxRetries", 3.into())
        }
        _ => return None,
    };
    raw["to"][0]["default"].pointer_mut(parent)?.as_object_mut()?.insert(field.to_owned(), value);
    (kind.codec.decode)(raw).ok()
}

fn to_mesh(conf: serde_json::Value) -> serde_json::Value {
    serde_json::json!({"targetRef": {"kind": "Mesh"}, "to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]})
}

/// An inbound leaves it to its callers how long a request may take.
fn inbound_timeouts() -> serde_json::Value {
    serde_json::json!({"targetRef": {"kind": "Mesh"}, "rules": [{"default": {
        "connectionTimeout": "10s",
        "idleTimeout": GoDuration::from_secs(2 * 60 * 60),
        "http": {
            "requestTimeout": "0s",
            "streamIdleTimeout": GoDuration::from_secs(24 * 60 * 60),
            "maxStreamDuration": "0s",
        },
    }}]})
}

fn outbound_timeouts() -> serde_json::Value {
    to_mesh(serde_json::json!({
        "idleTimeout": GoDuration::from_secs(60 * 60),
        "http": {"requestTimeout": "15s"},
    }))
}

fn circuit_breakers() -> serde_json::Value {
    to_mesh(serde_json::json!({"connectionLimits": {
        "maxConnections": 1024,
        "maxPendingRequests": 1024,
        "maxRequests": 1024,
    }}))
}

/// Without a timeout for each try, which would cut and repeat requests that may take longer. What is safe to
/// repeat follows from the request, as `retryOn` is not set.
fn retries() -> serde_json::Value {
    let requests = serde_json::json!({
        "numRetries": 5,
        "backOff": {"baseInterval": "25ms", "maxInterval": "250ms"},
    });
    to_mesh(serde_json::json!({"tcp": {"maxConnectAttempt": 5}, "http": requests, "grpc": requests}))
}

/// A default hostname generator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefaultGenerator {
    /// Its name.
    pub name: &'static str,
    /// Its labels.
    pub labels: crate::meta::Labels,
    /// Its spec.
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
    LabelSelector { match_labels: Some(pairs.collect::<BTreeMap<_, _>>()) }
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
            r#"{{ label "statefulset.kubernetes.io/pod-name" }}.{{ label "k8s.kuma.io/service-name" }}.{{ .Namespace }}.svc.{{ .Zone }}.mesh.local"#,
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
    if !kubernetes {
        generators.push(generator(
            "local-universal-mesh-service",
            mesh_service(&[origin]),
            "{{ .DisplayName }}.svc.mesh.local",
            &[origin],
        ));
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
    fn zones_on_kubernetes_leave_hostnames_of_services_to_the_cluster() {
        let site = |kubernetes| Site::Zone { name: "z".to_owned(), federated: false, kubernetes };
        assert_eq!(hostname_generators(&site(true)).len(), 1);
        assert_eq!(hostname_generators(&site(false)).len(), 2);
        assert_eq!(hostname_generators(&Site::Global).len(), 5);
    }
}
