//! Which proxies have an identity, which must have one, and the writes that would leave them without.

use model::defaults::security::{is_default_identity, is_default_identity_name};
use model::kinds::mesh::{is_encrypted, is_plaintext};
use model::kinds::mesh_identity::{self, IdentityRequirement, SelectedProxies};
use model::kri::display_name;
use model::labels::ZONE;
use model::registry::{DATAPLANE, MESH, MESH_IDENTITY};
use model::{Key, Kind, Labels, Resource, Violations};
use store::State;

use super::mesh_ca::has_provider;
use super::rotation::published;
use crate::pass::Pass;

/// The kinds whose writes [`check_write`] can refuse.
pub const KINDS: [Kind; 3] = [MESH, MESH_IDENTITY, DATAPLANE];

/// Whether a MeshIdentity issues certificates to a Dataplane. The default identity of a global control plane counts in the zones
/// that have created a CA for it, because zones that run Kuma or an earlier release do not get it.
pub fn has_identity(state: &State, dataplane: &Resource) -> bool {
    let mesh = &*dataplane.key.mesh;
    let is_in_its_zone = |trust: &Resource| trust.label(ZONE).zip(dataplane.label(ZONE)).is_none_or(|(a, b)| a == b);
    let has_default_ca =
        || published(state, mesh).any(|it| is_in_its_zone(it) && is_default_identity_name(mesh, display_name(it)));
    let identities = state.in_mesh(MESH_IDENTITY, mesh);
    let usable = identities.filter(|it| it.is_local() || !is_default_identity(it) || has_default_ca());
    mesh_identity::has_identity(usable, dataplane)
}

/// The violations of a write to `key` that takes the identity from proxies, or requires one that they lack. A mesh with the mode
/// `Plaintext` accepts every write.
pub fn check_write([before, after]: [&State; 2], key: &Key) -> Violations {
    let mut violations = Violations::new();
    let name = if key.kind == MESH { &*key.name } else { &*key.mesh };
    let Some(mesh) = after.get(&Key::global(MESH, name)).filter(|mesh| !is_plaintext(mesh)) else { return violations };
    let remedy = "Create another MeshIdentity first, or turn off mTLS with `mode: Plaintext` in the Mesh";
    let loses_identity = |dataplane: &Resource| {
        IdentityRequirement::All.applies_to(dataplane)
            && !has_identity(after, dataplane)
            && before.get(&dataplane.key).is_some_and(|stored| has_identity(before, stored))
    };
    let issues = |state: &State| state.in_mesh(MESH_IDENTITY, name).any(|identity| has_provider(identity));
    if key.kind == DATAPLANE && after.get(key).is_some_and(|dataplane| loses_identity(dataplane)) {
        violations.add("labels", format!("no MeshIdentity would select this proxy any more. {remedy}"));
    } else if key.kind == MESH_IDENTITY {
        let field = if after.get(key).is_some() { "spec" } else { "name" };
        if let Some(proxy) = after.in_mesh(DATAPLANE, name).find(|dataplane| loses_identity(dataplane)) {
            let proxy = &proxy.key.name;
            violations.add(field, format!("proxies such as {proxy:?} would lose their identity. {remedy}"));
        } else if issues(before) && !issues(after) {
            violations.add(field, format!("the mesh would have no identity. {remedy}"));
        }
    } else if key.kind == MESH && is_encrypted(&mesh.spec) && !before.get(key).is_some_and(|it| is_encrypted(&it.spec))
    {
        let is_selected = |dataplane| mesh_identity::has_identity(after.in_mesh(MESH_IDENTITY, name), dataplane);
        let mut proxies = after.in_mesh(DATAPLANE, name).filter(|it| IdentityRequirement::All.applies_to(it));
        if let Some(proxy) = proxies.find(|dataplane| !is_selected(dataplane)).map(|it| &it.key.name) {
            let why = format!("no MeshIdentity selects proxies such as {proxy:?}: run `kumactl install mtls` instead");
            violations.add("mode", why);
        }
    }
    violations
}

/// Adds the selectors of the identities in the work set to the records of their meshes.
pub(crate) fn record_selectors(pass: &mut Pass, is_global: bool) {
    for mesh in pass.work_set().identities.clone() {
        let owner = Key::global(MESH, &mesh);
        let record = SelectedProxies::record(&mesh, is_global);
        let key = record.key();
        let stored = pass.state().get(&key).map(|record| SelectedProxies::parse(record)).unwrap_or_default();
        // The copies that a global control plane has of the identities of one zone say nothing about the others.
        let identities = pass.state().in_mesh(MESH_IDENTITY, &mesh).filter(|it| !is_global || !it.is_local());
        let selected = stored.clone().with(identities);
        if selected == stored || pass.state().get(&owner).is_none() {
            continue;
        }
        match record.encode(&selected) {
            Ok(spec) => pass.put(key, Labels::new(), spec, Some(owner)),
            Err(error) => pass.report_error(format!("{key}: {error}")),
        }
    }
}
