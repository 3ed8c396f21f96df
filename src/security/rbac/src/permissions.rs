//! All rules of one user, and the decisions.

use std::collections::BTreeSet;

use api_types::AccessGrant;
use identity::User;
use model::kinds::access_role::{AccessRule, AccessSubject, AccessSubjectType, AccessVerb, BUILT_IN_ROLES};
use model::kinds::references::is_generated_key;
use model::labels::Site;
use model::registry::{ACCESS_ROLE, KINDS, MESH};
use model::{Key, Resource, Scope};
use store::State;

use crate::filters::{MeshFilter, ReadFilter};
use crate::right::{Right, is_ordinary};
use crate::roles::{ADMIN_ROLE, build_rule, list_bindings, list_grants};
use crate::static_access::StaticAccess;

/// The source of the rules that [`Permissions::for_preview`] adds.
const PREVIEW_SOURCE: &str = "preview";

/// A user lacks a right. The text names it, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenied {
    #[error(
        "you are not signed in, and need {missing}. Run 'kumactl login', or add a user token with 'kumactl config control-planes add'. \
         On the machine of the control plane, use 'sudo kumactl'"
    )]
    Anonymous { missing: String },
    #[error("user {user:?} needs {missing}. Ask an administrator for a role; 'kumactl auth whoami' lists yours")]
    SignedIn { user: String, missing: String },
}

impl AccessDenied {
    /// Adds why the right is needed, such as `because spec.tls reads it`.
    #[must_use]
    pub fn explain(mut self, why: &str) -> Self {
        let (Self::Anonymous { missing } | Self::SignedIn { missing, .. }) = &mut self;
        *missing += &format!(", {why}");
        self
    }
}

/// What one user may do at one control plane, in one state of its store.
///
/// Each method `check…` fails with the first right that is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permissions {
    user: User,
    grants: Vec<AccessGrant>,
    sources: BTreeSet<Key>,
}

impl Permissions {
    /// Collects the rules of a user. In a zone, those for other zones are left out, and those for this zone apply to all its resources.
    pub fn load(user: &User, settings: &StaticAccess, site: &Site, state: &State) -> Self {
        let mut loaded = Self { user: user.clone(), grants: settings.list_grants(user), sources: BTreeSet::new() };
        if loaded.is_administrator() || user.is_anonymous() {
            return loaded;
        }
        let is_user = |subject: &AccessSubject| match subject.kind {
            AccessSubjectType::User => subject.name == user.name,
            AccessSubjectType::Group => user.groups.contains(&subject.name),
            AccessSubjectType::Unknown(_) => false,
        };
        for (key, binding) in list_bindings(state).filter(|(_, binding)| binding.subjects.iter().any(is_user)) {
            let stored = binding.roles.iter().filter(|role| !BUILT_IN_ROLES.contains(&role.as_str()));
            loaded.sources.extend(stored.map(|role| Key::global(ACCESS_ROLE, role)).chain([key.clone()]));
            loaded.grants.extend(list_grants(state, &key.name, binding));
        }
        match site.zone() {
            Some(zone) => loaded.into_zone(zone),
            None => loaded,
        }
    }

    /// The permissions of a user of the global control plane for the answers of one zone.
    #[must_use]
    pub fn into_zone(mut self, zone: &str) -> Self {
        self.grants.retain_mut(|grant| ["", zone].contains(&std::mem::take(&mut grant.rule.zone).as_str()));
        self
    }

    /// The permissions for a preview. Somebody who may read all of a mesh, and write nothing in it, is treated as its writer.
    /// Secrets, roles and tokens still need their own rights.
    #[must_use]
    pub fn for_preview(&self, state: &State) -> Self {
        let is_reader = |mesh: &&str| {
            let writes = if mesh.is_empty() {
                self.check_any_verb(&AccessVerb::WRITES).is_ok()
            } else {
                self.may_write_in(mesh)
            };
            !writes && !self.user.is_anonymous() && self.check_mesh(&AccessVerb::Read, mesh).is_ok()
        };
        let stored = state.list_kind(MESH).map(|mesh| &*mesh.key.name);
        let meshes = BTreeSet::from_iter(stored.chain(self.grants.iter().map(|it| &*it.rule.mesh)))
            .into_iter()
            .filter(is_reader);
        let assumed = meshes.map(|mesh| AccessGrant {
            source: PREVIEW_SOURCE.to_owned(),
            role: String::new(),
            rule: AccessRule { mesh: mesh.to_owned(), ..build_rule(&AccessVerb::WRITES, &[]) },
        });
        Self { grants: self.grants.iter().cloned().chain(assumed).collect(), ..self.clone() }
    }

    /// Whether only [`Self::for_preview`] lets the user write this resource.
    pub fn is_write_assumed(&self, key: &Key) -> bool {
        self.find_grant(&Right::on_key(AccessVerb::Update, key)).is_some_and(|grant| grant.source == PREVIEW_SOURCE)
    }

    /// The rules of the user.
    pub fn grants(&self) -> &[AccessGrant] {
        &self.grants
    }

    /// The roles and bindings that they come from.
    pub fn sources(&self) -> &BTreeSet<Key> {
        &self.sources
    }

    /// Whether the user has the role `admin` in all meshes and zones, and so may do everything.
    pub fn is_administrator(&self) -> bool {
        self.grants.iter().any(makes_administrator)
    }

    /// The rule that gives the user a right.
    pub fn find_grant(&self, right: &Right<'_>) -> Option<&AccessGrant> {
        self.grants.iter().find(|grant| makes_administrator(grant) || right.is_allowed_by(&grant.rule))
    }

    /// Whether the user has a right.
    pub fn allows(&self, right: &Right<'_>) -> bool {
        self.find_grant(right).is_some()
    }

    /// Whether the user may write anything in this mesh; with an empty name, outside meshes.
    pub fn may_write_in(&self, mesh: &str) -> bool {
        let rules = self.grants.iter().map(|grant| &grant.rule).filter(|rule| ["", mesh].contains(&rule.mesh.as_str()));
        rules.flat_map(|rule| &rule.access).any(|verb| AccessVerb::WRITES.contains(verb))
    }

    /// Whether the user may read a stored resource. No role but that of the administrator includes generated keys.
    pub fn may_read(&self, resource: &Resource) -> bool {
        if is_generated_key(resource) {
            return self.is_administrator();
        }
        // Only the second parses the spec.
        self.allows(&Right::on_key(AccessVerb::Read, &resource.key))
            || self.grants.iter().any(|it| !it.rule.zone.is_empty())
                && self.allows(&Right::on_resource(AccessVerb::Read, resource))
    }

    /// The error for this user; `missing` follows the word "needs".
    pub fn deny(&self, missing: impl Into<String>) -> AccessDenied {
        if self.user.is_anonymous() {
            return AccessDenied::Anonymous { missing: missing.into() };
        }
        AccessDenied::SignedIn { user: self.user.name.clone(), missing: missing.into() }
    }

    /// The same for a right in a mesh. A user without any role there has probably forgotten or mistyped `--mesh`.
    fn deny_in(&self, mesh: &str, missing: String) -> AccessDenied {
        let own = BTreeSet::from_iter(self.grants.iter().map(|grant| grant.rule.mesh.as_str()));
        if mesh.is_empty() || own.is_empty() || own.contains("") || own.contains(mesh) {
            return self.deny(missing);
        }
        self.deny(format!("{missing}, but has roles only for --mesh {}", Vec::from_iter(own).join(" or ")))
    }

    /// Checks one right.
    pub fn check(&self, right: &Right<'_>) -> Result<(), AccessDenied> {
        if self.allows(right) {
            return Ok(());
        }
        let needs_target = right.target.is_empty()
            && self.grants.iter().any(|it| !it.rule.when.is_empty() && right.overlaps(&it.rule));
        let target =
            if needs_target { " for all proxies, which a policy selects without labels in spec.targetRef" } else { "" };
        Err(self.deny_in(right.mesh, format!("the right {right}{target}")))
    }

    /// Checks that the user has a right for some of the resources that it stands for. The caller must check or filter each.
    pub fn check_some(&self, right: &Right<'_>) -> Result<(), AccessDenied> {
        if self.grants.iter().any(|grant| right.overlaps(&grant.rule)) { Ok(()) } else { self.check(right) }
    }

    /// The same for one of these verbs on some version of a resource.
    pub fn check_some_verb(&self, verbs: &[AccessVerb], key: &Key) -> Result<(), AccessDenied> {
        let rights = Vec::from_iter(verbs.iter().map(|verb| Right::on_key(verb.clone(), key)));
        if rights.iter().any(|right| self.check_some(right).is_ok()) {
            return Ok(());
        }
        let mut names = Vec::from_iter(verbs.iter().map(AccessVerb::to_string));
        names.splice(verbs.len().saturating_sub(1).., rights.last().map(Right::to_string));
        Err(self.deny_in(&key.mesh, format!("the right {}", names.join(" or "))))
    }

    /// Checks that the user has one of these verbs anywhere.
    pub fn check_any_verb(&self, verbs: &[AccessVerb]) -> Result<(), AccessDenied> {
        if self.grants.iter().flat_map(|grant| &grant.rule.access).any(|verb| verbs.contains(verb)) {
            return Ok(());
        }
        Err(self.deny(format!(
            "a role with the right {}",
            Vec::from_iter(verbs.iter().map(AccessVerb::as_str)).join(" or ")
        )))
    }

    /// Checks a verb on a resource, in the zone and with the target that it has if it is stored. The error names neither.
    pub fn check_stored(&self, verb: &AccessVerb, key: &Key, state: &State) -> Result<(), AccessDenied> {
        let is_allowed = state.get(key).is_some_and(|stored| self.allows(&Right::on_resource(verb.clone(), stored)));
        if is_allowed { Ok(()) } else { self.check(&Right::on_key(verb.clone(), key)) }
    }

    /// Checks a verb on all resources of a mesh except its Secrets. An empty name stands for all meshes.
    pub fn check_mesh(&self, verb: &AccessVerb, mesh: &str) -> Result<(), AccessDenied> {
        if !verb.has_kind() {
            return self.check(&Right::new(verb.clone(), mesh));
        }
        let mut kinds = KINDS.iter().filter(|kind| kind.scope == Scope::Mesh && is_ordinary(**kind));
        if kinds.all(|kind| self.allows(&Right::on(verb.clone(), *kind, mesh, ""))) {
            return Ok(());
        }
        let place = if mesh.is_empty() { "all meshes".to_owned() } else { format!("mesh {mesh:?}") };
        Err(self.deny_in(mesh, format!("the right {verb} on all resources of {place}")))
    }

    /// Checks [`Self::is_administrator`].
    pub fn check_administrator(&self) -> Result<(), AccessDenied> {
        if self.is_administrator() { Ok(()) } else { Err(self.deny("the role admin for the whole control plane")) }
    }

    /// The meshes for which all these verbs pass [`Self::check_mesh`].
    pub fn select_meshes(&self, verbs: &[AccessVerb]) -> MeshFilter {
        let passes = |mesh: &str| verbs.iter().all(|verb| self.check_mesh(verb, mesh).is_ok());
        if passes("") {
            return MeshFilter::All;
        }
        let named = BTreeSet::from_iter(self.grants.iter().map(|grant| &grant.rule.mesh));
        MeshFilter::Only(named.into_iter().filter(|mesh| passes(mesh)).cloned().collect())
    }

    /// The resources that the user may read, by their keys.
    pub fn to_read_filter(&self) -> ReadFilter {
        let rules = self.grants.iter().map(|grant| &grant.rule).filter(|rule| rule.access.contains(&AccessVerb::Read));
        if self.is_administrator() { ReadFilter::All } else { ReadFilter::Rules(rules.cloned().collect()) }
    }
}

fn makes_administrator(AccessGrant { role, rule, .. }: &AccessGrant) -> bool {
    role == ADMIN_ROLE && rule.mesh.is_empty() && rule.zone.is_empty()
}
