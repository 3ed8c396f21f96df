//! Permissions: the static access rules (`access.static` in the settings).

use model::{Key, Kind};

use crate::user::{ADMIN, AUTHENTICATED, UNAUTHENTICATED, User};

/// The user lacks a permission: status 403, title `Access Denied`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct AccessDenied {
    /// The `detail` of the response.
    pub reason: String,
}

/// Users and groups that have a permission.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowed {
    pub users: Vec<String>,
    /// The user must be in one of these groups.
    pub groups: Vec<String>,
}

impl Allowed {
    /// Only the administrator.
    pub fn admin() -> Self {
        Self { users: vec![ADMIN.to_owned()], groups: vec![ADMIN.to_owned()] }
    }

    /// Everybody who has authenticated.
    pub fn authenticated() -> Self {
        Self { users: Vec::new(), groups: vec![AUTHENTICATED.to_owned()] }
    }

    /// Everybody.
    pub fn everybody() -> Self {
        Self { users: Vec::new(), groups: vec![UNAUTHENTICATED.to_owned(), AUTHENTICATED.to_owned()] }
    }

    /// Whether this user has the permission.
    pub fn admits(&self, user: &User) -> bool {
        self.users.contains(&user.name) || user.groups.iter().any(|group| self.groups.contains(group))
    }

    fn check(&self, user: &User, reason: impl FnOnce() -> String) -> Result<(), AccessDenied> {
        if self.admits(user) { Ok(()) } else { Err(AccessDenied { reason: reason() }) }
    }
}

/// The rules of `access.static`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessRules {
    /// Kinds that only administrators may read and write (`Descriptor::admin_only`).
    pub admin_resources: Allowed,
    /// Writing all other kinds. Administrators may always write them.
    pub write_resources: Allowed,
    /// Writing resources for which the control plane reads Secrets, and zone egresses, which receive such
    /// secrets.
    pub reference_secrets: Allowed,
    /// Issuing dataplane tokens.
    pub generate_dp_token: Allowed,
    /// Issuing user tokens.
    pub generate_user_token: Allowed,
    /// Issuing zone tokens.
    pub generate_zone_token: Allowed,
    /// Reading the configuration of a proxy.
    pub view_config_dump: Allowed,
    /// Reading the statistics of a proxy.
    pub view_stats: Allowed,
    /// Reading the clusters of a proxy.
    pub view_clusters: Allowed,
    /// Reading the configuration of the control plane.
    pub control_plane_metadata: Allowed,
}

/// The resources that an action applies to.
///
/// The static rules look only at the kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccessTarget<'a> {
    pub kind: Kind,
    /// Empty for all meshes, and for kinds that belong to no mesh.
    pub mesh: &'a str,
    /// The stored name; empty for all names.
    pub name: &'a str,
}

/// All resources of the kind.
impl From<Kind> for AccessTarget<'_> {
    fn from(kind: Kind) -> Self {
        Self { kind, mesh: "", name: "" }
    }
}

impl<'a> From<&'a Key> for AccessTarget<'a> {
    fn from(key: &'a Key) -> Self {
        Self { kind: key.kind, mesh: &key.mesh, name: &key.name }
    }
}

/// An action that needs a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<'a> {
    /// Read resources.
    Read(AccessTarget<'a>),
    /// Create, replace or delete resources.
    Write(AccessTarget<'a>),
    /// Write a resource in which this field refers to a Secret.
    ReferenceSecret(&'a str),
    /// Write a Dataplane of a zone egress. It receives the client keys of external services.
    WriteZoneEgress,
    /// Write a resource in which this field refers to a file or environment variable of the control plane.
    ReferenceLocal(&'a str),
    /// Issue a dataplane token for this mesh.
    GenerateDataplaneToken(&'a str),
    /// Issue a user token.
    GenerateUserToken,
    /// Issue a token for this zone.
    GenerateZoneToken(&'a str),
    /// Read the Envoy configuration of these Dataplanes.
    ViewConfigDump(AccessTarget<'a>),
    /// Read the Envoy statistics of these Dataplanes.
    ViewStats(AccessTarget<'a>),
    /// Read the Envoy clusters of these Dataplanes.
    ViewClusters(AccessTarget<'a>),
    /// Read the configuration of the control plane.
    ViewControlPlaneMetadata,
    /// See and change the Raft group, and take backups. This gives access to all secrets.
    ManageReplicas,
    /// See and change log levels, and see diagnostics beyond health and metrics.
    ManageDiagnostics,
}

/// Help for an anonymous user who wants to write.
const HOW_TO_WRITE: &str = "writing from another machine needs a user token. An administrator makes one with \
     'kumactl generate user-token --name NAME --valid-for 24h'; use it with 'kumactl config control-planes add \
     --name NAME --address URL --auth-type=tokens --auth-conf token=TOKEN'";

impl AccessRules {
    /// Whether everybody who can connect to the API may write, as in Kuma.
    pub fn writes_are_open(&self) -> bool {
        self.write_resources.admits(&User::anonymous())
    }

    /// Checks that `user` has the permission.
    ///
    /// # Errors
    /// If not; the error has the text for the client.
    pub fn check(&self, user: &User, action: Action<'_>) -> Result<(), AccessDenied> {
        let envoy = || format!("user \"{user}\" cannot access envoy proxy info");
        match action {
            Action::Read(AccessTarget { kind, .. }) | Action::Write(AccessTarget { kind, .. }) if kind.admin_only => {
                self.admin_resources
                    .check(user, || format!("user \"{user}\" cannot access the resource of type \"{kind}\""))
            }
            Action::Read(_) => Ok(()),
            Action::Write(_) if self.writes_are_open() || self.admin_resources.admits(user) => Ok(()),
            Action::Write(AccessTarget { kind, .. }) => {
                self.write_resources.check(user, || match user.is_anonymous() {
                    true => HOW_TO_WRITE.to_owned(),
                    false => format!("user \"{user}\" cannot write resources of type \"{kind}\""),
                })
            }
            Action::ReferenceSecret(field) => {
                self.reference_secrets.check(user, || format!("user \"{user}\" cannot have {field} read from a Secret"))
            }
            Action::WriteZoneEgress => self
                .reference_secrets
                .check(user, || format!("user \"{user}\" cannot write a zone egress, which is sent keys from Secrets")),
            Action::ReferenceLocal(field) => self.admin_resources.check(user, || {
                format!("user \"{user}\" cannot have {field} read from a file or a variable of the control plane")
            }),
            Action::GenerateDataplaneToken(_) => {
                self.generate_dp_token.check(user, || format!("user \"{user}\" cannot access generate dataplane token"))
            }
            Action::GenerateUserToken => self.generate_user_token.check(user, || "action not allowed".to_owned()),
            Action::GenerateZoneToken(zone) => self
                .generate_zone_token
                .check(user, || format!("user \"{user}\" cannot access generate zone token for zone '{zone}'")),
            Action::ViewConfigDump(_) => self.view_config_dump.check(user, envoy),
            Action::ViewStats(_) => self.view_stats.check(user, envoy),
            Action::ViewClusters(_) => self.view_clusters.check(user, envoy),
            Action::ViewControlPlaneMetadata => self
                .control_plane_metadata
                .check(user, || format!("user \"{user}\" cannot access control-plane metadata")),
            Action::ManageReplicas => {
                self.admin_resources.check(user, || format!("user \"{user}\" cannot manage replicas"))
            }
            Action::ManageDiagnostics => {
                self.admin_resources.check(user, || format!("user \"{user}\" cannot access diagnostics"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{DATAPLANE, GLOBAL_SECRET, MESH, SECRET};

    use super::*;

    fn usual_rules() -> AccessRules {
        AccessRules {
            admin_resources: Allowed::admin(),
            write_resources: Allowed::authenticated(),
            reference_secrets: Allowed::admin(),
            generate_dp_token: Allowed::admin(),
            generate_user_token: Allowed::admin(),
            generate_zone_token: Allowed::admin(),
            view_config_dump: Allowed::everybody(),
            view_stats: Allowed::everybody(),
            view_clusters: Allowed::everybody(),
            control_plane_metadata: Allowed::everybody(),
        }
    }

    #[test]
    fn the_usual_rules_reserve_secrets_and_tokens_for_administrators() {
        let rules = usual_rules();
        let anonymous = User::anonymous();
        for (action, reason) in [
            (Action::Read(MESH.into()), None),
            (Action::ViewConfigDump(DATAPLANE.into()), None),
            (Action::ViewControlPlaneMetadata, None),
            (Action::Read(SECRET.into()), Some("cannot access the resource of type \"Secret\"")),
            (Action::Read(GLOBAL_SECRET.into()), Some("cannot access the resource of type \"GlobalSecret\"")),
            (Action::WriteZoneEgress, Some("cannot write a zone egress, which is sent keys from Secrets")),
            (Action::ReferenceSecret("spec.x"), Some("cannot have spec.x read from a Secret")),
            (
                Action::ReferenceLocal("spec.x"),
                Some("cannot have spec.x read from a file or a variable of the control plane"),
            ),
            (Action::GenerateDataplaneToken("default"), Some("cannot access generate dataplane token")),
            (Action::GenerateZoneToken("east"), Some("cannot access generate zone token for zone 'east'")),
            (Action::GenerateUserToken, Some("action not allowed")),
        ] {
            let denied = rules.check(&anonymous, action).err().map(|e| e.reason);
            let expected = reason.map(|text| match action {
                Action::GenerateUserToken => text.to_owned(),
                _ => format!("user \"{anonymous}\" {text}"),
            });
            assert_eq!(denied, expected, "{action:?}");
            assert_eq!(rules.check(&User::admin().authenticated(), action), Ok(()), "{action:?}");
        }
    }

    #[test]
    fn writing_needs_a_name_unless_it_is_opened() {
        let john = User { name: "john".to_owned(), groups: vec!["ops".to_owned()] }.authenticated();
        let users = [User::anonymous(), john, User::admin().authenticated()];
        let groups = |groups: &[&str]| Allowed {
            users: Vec::new(),
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
        };
        for (write_resources, may) in [
            (Allowed::authenticated(), [false, true, true]),
            (Allowed::everybody(), [true, true, true]),
            (groups(&[UNAUTHENTICATED]), [true, true, true]),
            (groups(&["ops"]), [false, true, true]),
            (groups(&["dev"]), [false, false, true]),
        ] {
            let rules = AccessRules { write_resources, ..usual_rules() };
            let seen = users.each_ref().map(|user| rules.check(user, Action::Write(MESH.into())).is_ok());
            assert_eq!(seen, may, "{:?}", rules.write_resources);
            assert_eq!(rules.writes_are_open(), may[0]);
            let secrets = users.each_ref().map(|user| rules.check(user, Action::Write(SECRET.into())).is_ok());
            assert_eq!(secrets, [false, false, true]);
        }
    }
}
