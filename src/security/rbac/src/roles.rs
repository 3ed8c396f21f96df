//! The built-in roles, and the rules that a binding gives.

use api_types::AccessGrant;
use model::input::hint;
use model::kinds::access_role::{AccessRole, AccessRoleBinding, AccessRule, AccessVerb, BUILT_IN_ROLES};
use model::labels::Site;
use model::registry::{self, ACCESS_ROLE, ACCESS_ROLE_BINDING, KINDS, MESH, MESH_PROXY_PATCH, SECRET, ZONE};
use model::{Fault, FaultReason, Key, Kind, Spec, Violations};
use store::State;

use crate::right::or_default;

pub(crate) const ADMIN_ROLE: &str = "admin";

/// What an editor writes besides policies and services. Identities, trust and patches are for administrators.
const EDITED_KINDS: [Kind; 4] =
    [registry::DATAPLANE, registry::MESH_OPEN_TELEMETRY_BACKEND, registry::MESH_ROLLOUT, registry::WORKLOAD];

/// A rule for these kinds; without any, for all ordinary ones.
pub(crate) fn build_rule(verbs: &[AccessVerb], kinds: &[Kind]) -> AccessRule {
    let types = kinds.iter().map(|kind| kind.name.to_owned()).collect();
    AccessRule { access: verbs.to_vec(), types, ..AccessRule::default() }
}

/// The rules of a built-in role.
pub(crate) fn build_role(name: &str) -> Option<Vec<AccessRule>> {
    let view =
        build_rule(&[&[AccessVerb::Read][..], &AccessVerb::VIEWS, &[AccessVerb::ViewControlPlane]].concat(), &[]);
    let is_edited =
        |kind: &Kind| kind.is_policy && *kind != MESH_PROXY_PATCH || kind.is_destination || EDITED_KINDS.contains(kind);
    let all = || AccessVerb::TEXTS.iter().copied().map(AccessVerb::from);
    match name {
        "viewer" => Some(vec![view]),
        "editor" => {
            Some(vec![view, build_rule(&AccessVerb::WRITES, &Vec::from_iter(KINDS.iter().copied().filter(is_edited)))])
        }
        ADMIN_ROLE => Some(vec![
            build_rule(&Vec::from_iter(all()), &[]),
            build_rule(&Vec::from_iter(all().filter(AccessVerb::has_kind)), &[SECRET]),
        ]),
        _ => None,
    }
}

fn find_rules(state: &State, role: &str) -> Option<Vec<AccessRule>> {
    build_role(role).or_else(|| Some(state.spec::<AccessRole>(&Key::global(ACCESS_ROLE, role))?.rules.clone()))
}

/// The rules of the roles of a binding, once for each of its meshes and zones. A missing role has none.
pub(crate) fn list_grants(state: &State, name: &str, binding: &AccessRoleBinding) -> Vec<AccessGrant> {
    let narrow = |own: &String, allowed: &[String]| {
        if own.is_empty() {
            return or_default(allowed.iter().cloned());
        }
        Vec::from_iter((allowed.is_empty() || allowed.contains(own)).then(|| own.clone()))
    };
    let mut grants = Vec::new();
    for role in &binding.roles {
        for rule in find_rules(state, role).unwrap_or_default() {
            for mesh in narrow(&rule.mesh, &binding.meshes) {
                let access =
                    Vec::from_iter(rule.access.iter().filter(|verb| mesh.is_empty() || verb.has_mesh()).cloned());
                grants.extend(narrow(&rule.zone, &binding.zones).into_iter().map(|zone| AccessGrant {
                    source: format!("{ACCESS_ROLE_BINDING} {name}"),
                    role: role.clone(),
                    rule: AccessRule { access: access.clone(), mesh: mesh.clone(), zone, ..rule.clone() },
                }));
            }
        }
    }
    grants
}

pub(crate) fn list_bindings(state: &State) -> impl Iterator<Item = (&Key, &AccessRoleBinding)> {
    state.list_kind(ACCESS_ROLE_BINDING).filter_map(|binding| Some((&binding.key, binding.spec()?)))
}

/// Checks that a write of `key`, which `state` includes, has left no binding without its role. Whoever creates such a role
/// later would not know who gets it.
pub fn check_references(state: &State, key: &Key) -> Violations {
    let mut violations = Violations::new();
    let roles = state.spec::<AccessRoleBinding>(key).into_iter().flat_map(|binding| &binding.roles);
    for (index, role) in roles.enumerate().filter(|(_, role)| find_rules(state, role).is_none()) {
        let nearest = hint(role, None, state.list_kind(ACCESS_ROLE).map(|it| &*it.key.name).chain(BUILT_IN_ROLES));
        let remedy = format!("create the AccessRole first, or use one of {}", BUILT_IN_ROLES.join(", "));
        violations.add(format!("roles[{index}]"), format!("there is no role {role:?}{nearest}: {remedy}"));
    }
    if key.kind == ACCESS_ROLE && find_rules(state, &key.name).is_none() {
        for (user, _) in list_bindings(state).filter(|(_, it)| it.roles.iter().any(|role| **role == *key.name)) {
            violations
                .add("name", format!("the AccessRoleBinding {:?} has this role: change or delete it first", user.name));
        }
    }
    violations
}

/// The bindings with a missing role, which Kubernetes or a global control plane can cause.
pub fn list_unresolved(state: &State) -> impl Iterator<Item = Fault> {
    list_bindings(state).filter_map(|(key, _)| {
        let violations = check_references(state, key).into_result().err()?;
        Some(Fault::new(key, FaultReason::UnresolvedReference, violations.to_string()))
    })
}

/// Warns of the meshes and zones in a role or binding that do not exist. They may be created later.
pub fn warn_of_unknown_names(state: &State, site: &Site, spec: &Spec) -> Vec<String> {
    let rules = spec.get::<AccessRole>().into_iter().flat_map(|role| &role.rules);
    let mut named = Vec::from_iter(rules.flat_map(|rule| [(MESH, &rule.mesh), (ZONE, &rule.zone)]));
    if let Some(AccessRoleBinding { meshes, zones, .. }) = spec.get() {
        named.extend(meshes.iter().map(|mesh| (MESH, mesh)).chain(zones.iter().map(|zone| (ZONE, zone))));
    }
    named.retain(|&(kind, name)| {
        !name.is_empty()
            && state.get(&Key::global(kind, name)).is_none()
            && (kind, Some(&**name)) != (ZONE, site.zone())
    });
    named
        .iter()
        .map(|(kind, name)| format!("there is no {kind} {name:?}, so the rights in it have no effect"))
        .collect()
}
