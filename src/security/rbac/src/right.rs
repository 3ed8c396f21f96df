//! One verb on some resources, and whether a rule allows it.

use std::fmt;

use model::kinds::access_role::{AccessCondition, AccessRule, AccessVerb, belongs_to_mesh};
use model::kinds::target_ref::{RefKind, TargetRef};
use model::registry::{GLOBAL_SECRET, KINDS, MESH, ZONE, ZONE_INSIGHT, grants_access};
use model::{Key, Kind, Labels, Resource, Scope, Spec, labels};

use crate::route_scope::RouteScope;

/// Something that a user wants to do. An empty field stands for all values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Right<'a> {
    pub verb: AccessVerb,
    /// Only for the verbs that have one.
    pub kind: Option<Kind>,
    pub mesh: &'a str,
    /// The stored name.
    pub name: &'a str,
    pub zone: &'a str,
    /// The labels of the proxies that a policy selects.
    pub target: Labels,
    /// The hostnames and backends of a route for a gateway.
    pub routes: RouteScope,
}

impl<'a> Right<'a> {
    /// A verb without a kind, in a mesh or in all.
    pub fn new(verb: AccessVerb, mesh: &'a str) -> Self {
        Self { verb, kind: None, mesh, name: "", zone: "", target: Labels::new(), routes: RouteScope::default() }
    }

    /// A verb on the resources of a kind.
    pub fn on(verb: AccessVerb, kind: Kind, mesh: &'a str, name: &'a str) -> Self {
        let mesh = match kind.scope {
            Scope::Global if !belongs_to_mesh(kind) => "",
            Scope::Global if !name.is_empty() => name,
            Scope::Global | Scope::Mesh => mesh,
        };
        Self { kind: verb.has_kind().then_some(kind), name, ..Self::new(verb, mesh) }
    }

    /// A verb on a resource, whatever its zone and target are.
    pub fn on_key(verb: AccessVerb, key: &'a Key) -> Self {
        Self::on(verb, key.kind, &key.mesh, &key.name)
    }

    /// A verb on a stored resource.
    pub fn on_resource(verb: AccessVerb, resource: &'a Resource) -> Self {
        let is_from_zone = resource.label(labels::ORIGIN) == Some(labels::ORIGIN_ZONE);
        let zone = resource.label(labels::ZONE).filter(|_| is_from_zone).unwrap_or_default();
        Self { zone, ..Self::on_version(verb, &resource.key, &resource.spec) }
    }

    pub(crate) fn on_version(verb: AccessVerb, key: &'a Key, spec: &Spec) -> Self {
        let target_ref = key.kind.is_policy.then(|| TargetRef::from_policy(spec)).flatten();
        let target = target_ref.as_ref().map(read_proxy_labels).unwrap_or_default();
        Self { target, routes: RouteScope::from_policy(spec), ..Self::on_key(verb, key) }
    }

    pub(crate) fn is_allowed_by(&self, rule: &AccessRule) -> bool {
        let is_within = |condition: &AccessCondition| {
            read_proxy_labels(&condition.target_ref).iter().all(|(key, value)| self.target.get(key) == Some(value))
                && self.routes.is_within(&RouteScope::from_condition(condition))
        };
        // A policy of the global control plane belongs to the zone whose proxies it selects.
        let zone = self.target.get(labels::ZONE).filter(|_| self.zone.is_empty()).map_or(self.zone, String::as_str);
        self.has_verb_and_kind_of(rule)
            && (["", self.mesh].contains(&rule.mesh.as_str()) || self.reads_any(&[ZONE, ZONE_INSIGHT]))
            && (["", zone].contains(&rule.zone.as_str()) || self.reads_any(&[ZONE, ZONE_INSIGHT, MESH]))
            && self.has_name_of(rule)
            && (rule.when.is_empty() || rule.when.iter().any(is_within))
    }

    /// Whether the rule allows it for some values of the empty fields.
    pub(crate) fn overlaps(&self, rule: &AccessRule) -> bool {
        self.has_verb_and_kind_of(rule)
            && (self.mesh.is_empty() || ["", self.mesh].contains(&rule.mesh.as_str()))
            && (self.name.is_empty() || self.has_name_of(rule))
    }

    /// Zones are shared by all meshes, and a Mesh by all zones.
    fn reads_any(&self, kinds: &[Kind]) -> bool {
        self.verb == AccessVerb::Read && self.kind.is_some_and(|kind| kinds.contains(&kind))
    }

    fn has_verb_and_kind_of(&self, rule: &AccessRule) -> bool {
        let has_type = |kind: Kind| {
            if rule.types.is_empty() { is_ordinary(kind) } else { rule.types.iter().any(|name| name == kind.name) }
        };
        let is_in_mesh = self.kind.map_or(self.verb.has_mesh(), belongs_to_mesh);
        rule.access.contains(&self.verb)
            && self.kind.map_or(!self.verb.has_kind(), |kind| kind != GLOBAL_SECRET && has_type(kind))
            && (rule.mesh.is_empty() || is_in_mesh || self.reads_any(&[ZONE, ZONE_INSIGHT]))
            && (rule.when.is_empty() || self.kind.is_some_and(|kind| kind.is_policy))
    }

    fn has_name_of(&self, rule: &AccessRule) -> bool {
        let matches =
            |name: &String| name.strip_suffix('*').map_or(name == self.name, |prefix| self.name.starts_with(prefix));
        rule.names.is_empty() || rule.names.iter().any(matches)
    }
}

/// The labels of the Dataplanes that the target of a policy or of a condition selects. A MeshGateway stands for its instances.
fn read_proxy_labels(target: &TargetRef) -> Labels {
    let target = target.clone().with_gateway_as_dataplanes();
    target.labels.filter(|_| target.kind == RefKind::Dataplane).unwrap_or_default()
}

/// Whether a rule without `types` includes the kind.
pub(crate) fn is_ordinary(kind: Kind) -> bool {
    !kind.admin_only && !grants_access(kind) && !kind.path.is_empty()
}

/// The rights that together are a rule. A prefix stays a name with `*`, which only the same or a shorter prefix allows.
pub(crate) fn list_rights(rule: &AccessRule) -> Vec<Right<'_>> {
    let names = or_default(rule.names.iter().map(String::as_str));
    let targets =
        or_default(rule.when.iter().map(|it| (read_proxy_labels(&it.target_ref), RouteScope::from_condition(it))));
    // A rule without a zone applies at the control planes of all zones, even if its target names one.
    let names_zone = targets.iter().any(|(target, _)| target.contains_key(labels::ZONE));
    let zone = if rule.zone.is_empty() && names_zone { "*" } else { &rule.zone };
    let mut rights = Vec::new();
    for verb in &rule.access {
        for kind in or_default(KINDS.iter().filter(|_| verb.has_kind()).copied().map(Some)) {
            let right = Right { kind, zone, ..Right::new(verb.clone(), &rule.mesh) };
            for name in names.iter().filter(|_| right.has_verb_and_kind_of(rule)) {
                rights.extend(targets.iter().cloned().map(|(target, routes)| Right {
                    name,
                    target,
                    routes,
                    ..right.clone()
                }));
            }
        }
    }
    rights
}

/// The values of a restriction, or the empty value that stands for all.
pub(crate) fn or_default<T: Default>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut values = Vec::from_iter(values);
    values.resize_with(values.len().max(1), T::default);
    values
}

/// Such as `UPDATE on MeshTimeout "web" in mesh "shop" with the target app=web`.
impl fmt::Display for Right<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.verb)?;
        match (self.kind, self.name) {
            (None, "") => {}
            (None, name) => write!(f, " on proxy {name:?}")?,
            (Some(kind), "") => write!(f, " on every {kind}")?,
            (Some(kind), name) => write!(f, " on {kind} {name:?}")?,
        }
        match (self.kind.map_or(self.verb.has_mesh(), |kind| kind.scope == Scope::Mesh), self.mesh) {
            (false, _) => {}
            (true, "") => write!(f, " in all meshes")?,
            (true, mesh) => write!(f, " in mesh {mesh:?}")?,
        }
        if !self.zone.is_empty() {
            write!(f, " in zone {:?}", self.zone)?;
        }
        if !self.target.is_empty() {
            let labels = Vec::from_iter(self.target.iter().map(|(key, value)| format!("{key}={value}")));
            write!(f, " with the target {}", labels.join(","))?;
        }
        write!(f, "{}", self.routes)
    }
}
