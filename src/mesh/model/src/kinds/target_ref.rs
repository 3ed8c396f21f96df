//! References of policies to what they select: dataplanes, destinations and routes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::mesh_gateway::hostname;
use super::rules::MUST_BE_DEFINED;
use super::text_enum::text_enum;
use crate::labels::keys::{DISPLAY_NAME, GATEWAY};
use crate::meta::Labels;
use crate::resource::Spec;
use crate::violation::Violations;

text_enum! {
    /// What a reference points at.
    pub enum RefKind {
        /// Everything in the mesh.
        Mesh = "Mesh",
        /// Dataplanes by label.
        Dataplane = "Dataplane",
        /// The instances of a MeshGateway.
        MeshGateway = "MeshGateway",
        /// MeshServices by label.
        MeshService = "MeshService",
        /// MeshExternalServices by label.
        MeshExternalService = "MeshExternalService",
        /// MeshMultiZoneServices by label.
        MeshMultiZoneService = "MeshMultiZoneService",
        /// MeshHTTPRoutes by label.
        MeshHttpRoute = "MeshHTTPRoute",
    }
}

impl Default for RefKind {
    /// A kind that was not given.
    fn default() -> Self {
        Self::Unknown("".into())
    }
}

/// `targetRef` of a policy or of one of its `to` items.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct TargetRef {
    /// The kind of the target.
    #[schemars(extend("enum" = BACKEND_TEXTS))]
    pub kind: RefKind,
    /// The labels that the target must have, such as `kuma.io/display-name` for its name.
    pub labels: Option<Labels>,
    /// The name of one inbound, listener or port of the target.
    pub section_name: Option<String>,
}

impl TargetRef {
    /// A reference to the whole mesh: what a missing top-level reference means.
    pub fn mesh() -> Self {
        Self { kind: RefKind::Mesh, ..Self::default() }
    }

    /// Reads the top-level `targetRef` of any kind of policy; `None` if it is missing or malformed.
    pub fn from_policy(spec: &Spec) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Targeted {
            target_ref: TargetRef,
        }
        serde_json::from_str(spec.json()).ok().map(|policy: Targeted| policy.target_ref)
    }

    /// The same proxies. Those of a MeshGateway are the Dataplanes with its name in the label [`GATEWAY`].
    #[must_use]
    pub fn with_gateway_as_dataplanes(mut self) -> Self {
        if self.kind == RefKind::MeshGateway {
            let labels = self.labels.get_or_insert_default();
            let name = labels.remove(DISPLAY_NAME).unwrap_or_default();
            labels.insert(GATEWAY.to_owned(), name);
            self.kind = RefKind::Dataplane;
        }
        self
    }

    /// The section, unless it is empty.
    pub fn section(&self) -> Option<&str> {
        self.section_name.as_deref().filter(|name| !name.is_empty())
    }

    /// The label with this key, unless it is empty.
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.as_ref()?.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }
}

fn one() -> u32 {
    1
}

/// A destination of a route with its share of the traffic.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendRef {
    /// The destination.
    #[serde(flatten)]
    pub target: TargetRef,
    /// Its share of the traffic, relative to the other weights in the list.
    #[serde(default = "one")]
    #[schemars(range(min = 0, max = u32::MAX), extend("default" = 1, "format" = null))]
    pub weight: u32,
    /// A port of the destination.
    pub port: Option<u32>,
}

/// The kinds that a top-level reference may have.
pub(crate) const TOP: &[RefKind] = &[RefKind::Mesh, RefKind::Dataplane, RefKind::MeshGateway];
/// The kinds that can take traffic.
pub(crate) const DESTINATIONS: &[RefKind] =
    &[RefKind::MeshService, RefKind::MeshExternalService, RefKind::MeshMultiZoneService];
/// The whole mesh, and the kinds that can take traffic.
pub(crate) const MESH_AND_DESTINATIONS: &[RefKind] =
    &[RefKind::Mesh, RefKind::MeshService, RefKind::MeshExternalService, RefKind::MeshMultiZoneService];
/// The above, and routes.
pub(crate) const ALL_TO: &[RefKind] = &[
    RefKind::Mesh,
    RefKind::MeshService,
    RefKind::MeshExternalService,
    RefKind::MeshMultiZoneService,
    RefKind::MeshHttpRoute,
];

const BACKEND_TEXTS: &[&str] =
    &["Mesh", "MeshService", "MeshExternalService", "MeshMultiZoneService", "MeshHTTPRoute", "Dataplane"];

/// Restricts the schema of a reference to the kinds that select proxies.
pub(crate) fn top_kinds(reference: &mut schemars::Schema) {
    reference.ensure_object()["properties"]["kind"]["enum"] = TOP.iter().map(RefKind::as_str).collect();
}

/// Restricts the schema of a reference to the kinds of `to` items.
pub(crate) fn to_kinds(reference: &mut schemars::Schema) {
    reference.ensure_object()["properties"]["kind"]["enum"] = ALL_TO.iter().map(RefKind::as_str).collect();
}

/// The violations of a policy's own reference, at `spec.targetRef`. `has_rules`: it has inbound rules,
/// so a section may be selected.
pub(crate) fn check_top(violations: &mut Violations, target: Option<&TargetRef>, has_rules: bool) {
    if let Some(target) = target {
        violations.nest("spec.targetRef", target.violations(TOP, has_rules));
    }
}

/// Whether a top-level reference names a MeshGateway.
pub(crate) fn is_gateway(target: Option<&TargetRef>) -> bool {
    target.is_some_and(|target| target.kind == RefKind::MeshGateway)
}

/// Refuses a field that has no effect on gateways, in a policy for one.
pub(crate) fn refuse_for_gateway(violations: &mut Violations, target: Option<&TargetRef>, field: &str, remedy: &str) {
    if is_gateway(target) {
        violations.add(field, format!("has no effect on a MeshGateway: {remedy}"));
    }
}

/// The violations of an item in `to` of a route. That of a gateway has hostnames instead of a called service.
pub(crate) fn check_route_item(top: Option<&TargetRef>, target: &TargetRef, hostnames: &[String]) -> Violations {
    let mut violations = Violations::new();
    if is_gateway(top) {
        violations.nest("targetRef", target.violations(&[RefKind::Mesh], false));
        for (index, name) in hostnames.iter().enumerate() {
            hostname::check(&mut violations, &format!("hostnames[{index}]"), name);
        }
    } else {
        violations.nest("targetRef", target.violations(DESTINATIONS, false));
        if !hostnames.is_empty() {
            violations.add("hostnames", ONLY_FOR_GATEWAYS);
        }
    }
    violations
}

pub(crate) const ONLY_FOR_GATEWAYS: &str = "must not be defined (unless spec.targetRef has the kind MeshGateway)";

/// Whether a top-level reference means the whole mesh.
pub(crate) fn is_mesh(target: Option<&TargetRef>) -> bool {
    target.is_none_or(|target| target.kind == RefKind::Mesh)
}

impl TargetRef {
    /// The violations of the reference where only `allowed` kinds may stand.
    pub(crate) fn violations(&self, allowed: &[RefKind], has_rules: bool) -> Violations {
        let mut violations = Violations::new();
        let kind = &self.kind;
        if kind.as_str().is_empty() {
            violations.add("kind", MUST_BE_DEFINED);
            return violations;
        }
        if !allowed.contains(kind) {
            let kinds = Vec::from_iter(allowed.iter().map(RefKind::as_str)).join(" or ");
            violations.add("kind", format!("value '{kind}' is not supported (use {kinds})"));
            return violations;
        }
        let has_labels = self.labels.as_ref().is_some_and(|labels| !labels.is_empty());
        let has_section = self.section().is_some();
        let without_section = matches!(kind, RefKind::Mesh | RefKind::MeshExternalService | RefKind::MeshHttpRoute);
        let with_labels = !matches!(kind, RefKind::Mesh | RefKind::Dataplane);
        if *kind == RefKind::Mesh && has_labels {
            violations.add("labels", "must not be set with kind Mesh");
        }
        if without_section && has_section {
            violations.add("sectionName", format!("must not be set with kind {kind}"));
        }
        if matches!(kind, RefKind::Dataplane | RefKind::MeshGateway) && has_section && !has_rules {
            violations.add("sectionName", "can only be used with inbound policies");
        }
        if *kind == RefKind::MeshGateway && self.label(DISPLAY_NAME).is_none() {
            violations.add("labels", format!("must have {DISPLAY_NAME} with the name of the MeshGateway"));
        } else if with_labels && !has_labels {
            violations.add("labels", format!("must be set when kind is {kind}"));
        }
        violations
    }
}

impl BackendRef {
    /// The violations of the reference.
    pub(crate) fn violations(&self) -> Violations {
        let mut violations = self.target.violations(DESTINATIONS, false);
        if self.target.kind == RefKind::MeshMultiZoneService && self.port.is_none() {
            violations.add("port", "must be defined with kind MeshMultiZoneService");
        }
        violations
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn references_are_checked_in_kumas_words() {
        for (raw, allowed, has_rules, expected) in [
            (json!({"kind": "Mesh"}), TOP, false, ""),
            (json!({"kind": ""}), TOP, false, "kind: must be defined"),
            (
                json!({"kind": "MeshSubset"}),
                TOP,
                false,
                "kind: value 'MeshSubset' is not supported (use Mesh or Dataplane or MeshGateway)",
            ),
            (
                json!({"kind": "MeshService"}),
                TOP,
                false,
                "kind: value 'MeshService' is not supported (use Mesh or Dataplane or MeshGateway)",
            ),
            (
                json!({"kind": "Mesh", "labels": {"a": "b"}, "sectionName": "x"}),
                TOP,
                true,
                "labels: must not be set with kind Mesh; sectionName: must not be set with kind Mesh",
            ),
            (json!({"kind": "Dataplane", "sectionName": "x"}), TOP, true, ""),
            (
                json!({"kind": "Dataplane", "sectionName": "x"}),
                TOP,
                false,
                "sectionName: can only be used with inbound policies",
            ),
            (json!({"kind": "MeshService"}), ALL_TO, false, "labels: must be set when kind is MeshService"),
            (json!({"kind": "MeshService", "labels": {"a": "b"}, "sectionName": "x"}), ALL_TO, false, ""),
            (
                json!({"kind": "MeshExternalService", "labels": {}, "sectionName": "x"}),
                ALL_TO,
                false,
                "sectionName: must not be set with kind MeshExternalService; labels: must be set when kind is MeshExternalService",
            ),
        ] {
            let target: TargetRef = serde_json::from_value(raw.clone()).expect("a reference");
            assert_eq!(target.violations(allowed, has_rules).to_string(), expected, "{raw}");
        }
    }

    #[test]
    fn backends_of_several_zones_need_a_port() {
        let raw = json!({"kind": "MeshMultiZoneService", "labels": {"a": "b"}});
        let backend: BackendRef = serde_json::from_value(raw).expect("a reference");
        assert_eq!(backend.violations().to_string(), "port: must be defined with kind MeshMultiZoneService");
    }
}
