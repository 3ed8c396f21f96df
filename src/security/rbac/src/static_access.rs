//! The rules that the settings give: Kuma's `access.static`, and `access.anonymous`.

use api_types::AccessGrant;
use identity::User;
use identity::user::{AUTHENTICATED, UNAUTHENTICATED};
use model::kinds::access_role::{AccessRule, AccessVerb, AnonymousAccess};
use settings::{Setting, SettingsTree, Strings, keys};

use crate::roles::{ADMIN_ROLE, build_role, build_rule};

/// A verb, and the settings with its users and groups.
type VerbSettings = (AccessVerb, Setting<Strings>, Setting<Strings>);

const TOKENS: [VerbSettings; 3] = [
    (AccessVerb::GenerateDataplaneToken, keys::ACCESS_GENERATE_DP_TOKEN_USERS, keys::ACCESS_GENERATE_DP_TOKEN_GROUPS),
    (AccessVerb::GenerateUserToken, keys::ACCESS_GENERATE_USER_TOKEN_USERS, keys::ACCESS_GENERATE_USER_TOKEN_GROUPS),
    (AccessVerb::GenerateZoneToken, keys::ACCESS_GENERATE_ZONE_TOKEN_USERS, keys::ACCESS_GENERATE_ZONE_TOKEN_GROUPS),
];

/// Kuma's defaults admit everybody, and are often copied. So these count only if everybody may read anyway.
const VIEWS: [VerbSettings; 4] = [
    (AccessVerb::ViewConfigDump, keys::ACCESS_VIEW_CONFIG_DUMP_USERS, keys::ACCESS_VIEW_CONFIG_DUMP_GROUPS),
    (AccessVerb::ViewStats, keys::ACCESS_VIEW_STATS_USERS, keys::ACCESS_VIEW_STATS_GROUPS),
    (AccessVerb::ViewClusters, keys::ACCESS_VIEW_CLUSTERS_USERS, keys::ACCESS_VIEW_CLUSTERS_GROUPS),
    (
        AccessVerb::ViewControlPlane,
        keys::ACCESS_CONTROL_PLANE_METADATA_USERS,
        keys::ACCESS_CONTROL_PLANE_METADATA_GROUPS,
    ),
];

/// The rights that need no AccessRoleBinding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaticAccess(Vec<StaticGrant>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct StaticGrant {
    users: Vec<String>,
    groups: Vec<String>,
    grant: AccessGrant,
}

impl StaticAccess {
    /// Reads the section `access`.
    pub fn from_tree(tree: &SettingsTree) -> Self {
        let grant = |setting: &str, role: &str, rule| AccessGrant {
            source: format!("setting {setting}"),
            role: role.to_owned(),
            rule,
        };
        let read = |users: Setting<Strings>, groups: Setting<Strings>, role: &str, rule: AccessRule| StaticGrant {
            grant: grant(users.path().trim_end_matches(".users"), role, rule),
            users: tree.get(users),
            groups: tree.get(groups),
        };
        let admin = build_role(ADMIN_ROLE).into_iter().flatten();
        let mut all = Vec::from_iter(admin.map(|rule| {
            read(keys::ACCESS_ADMIN_RESOURCES_USERS, keys::ACCESS_ADMIN_RESOURCES_GROUPS, ADMIN_ROLE, rule)
        }));
        let verbs = TOKENS.into_iter().chain(VIEWS.into_iter().filter(|_| tree.has_open_reads()));
        all.extend(verbs.map(|(verb, users, groups)| read(users, groups, "", build_rule(&[verb], &[]))));
        if tree.has_open_reads() {
            let mut rule = build_rule(&[AccessVerb::Read], &[]);
            rule.access
                .extend(AccessVerb::WRITES.into_iter().filter(|_| tree.anonymous_access() == AnonymousAccess::Write));
            let groups = vec![UNAUTHENTICATED.to_owned(), AUTHENTICATED.to_owned()];
            all.push(StaticGrant { users: Vec::new(), groups, grant: grant(keys::ACCESS_ANONYMOUS.path(), "", rule) });
        }
        Self(all)
    }

    pub(crate) fn list_grants(&self, user: &User) -> Vec<AccessGrant> {
        let admits = |it: &&StaticGrant| {
            it.users.contains(&user.name) || it.groups.iter().any(|group| user.groups.contains(group))
        };
        self.0.iter().filter(admits).map(|it| it.grant.clone()).collect()
    }
}
