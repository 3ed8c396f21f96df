//! The permission that a route needs. It is checked before the body is read and the handler runs.

use identity::{AccessDenied, AccessRules, AccessTarget, Action, User};
use model::registry::{DATAPLANE, KINDS, MESH, SECRET};
use model::{Kind, Scope};

use crate::request::call::PathParams;

/// What a user must be allowed to do to call a route.
///
/// The parameters `{mesh}` and `{name}` of the path say for which resources. A path without `{name}` needs the
/// permission for all names, and a path without `{mesh}` for all meshes. A handler checks a further permission
/// itself only if it depends on the query, the body or stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// Everybody may call the route. It shows no resource and changes nothing.
    Nothing,
    /// The path does not say what is accessed. The handler must call `Call::may` for each item that it shows or issues.
    PerItem,
    /// To read this kind. `{name}` must be the stored name of a resource of that kind.
    Read(Kind),
    /// To read all kinds except secrets, for a response that is computed from many resources.
    ReadAll,
    /// To write this kind. `{name}` must be the stored name of a resource of that kind.
    Write(Kind),
    /// To write the Mesh and its Secrets.
    WriteMeshAndSecrets,
    /// To read the Envoy configuration of the Dataplane `{name}`.
    ViewConfigDump,
    /// [`Self::ReadAll`], and to read the Envoy configuration of all Dataplanes.
    ViewAllConfigDumps,
    /// [`Self::ReadAll`], and to read the Envoy statistics of all Dataplanes.
    ViewAllStats,
    /// To read the page `{type}` of the Envoy of the Dataplane `{name}`.
    ViewEnvoyPage,
    /// To read the settings and the list of replicas.
    ViewControlPlaneMetadata,
    /// To issue tokens for any user.
    GenerateUserToken,
    /// To see and change the Raft group and the CA of the control plane.
    ManageReplicas,
}

impl Needs {
    /// Checks that the user has the permission for the resources in the path.
    pub(crate) fn check(self, rules: &AccessRules, user: &User, path: &PathParams) -> Result<(), AccessDenied> {
        self.actions(path).into_iter().try_for_each(|action| rules.check(user, action))
    }

    fn actions(self, path: &PathParams) -> Vec<Action<'_>> {
        let mesh = path.get("mesh");
        let all = |kind: Kind| AccessTarget { kind, mesh: if kind.scope == Scope::Mesh { mesh } else { "" }, name: "" };
        let named = |kind| AccessTarget { name: path.get("name"), ..all(kind) };
        let read_all = || {
            let kinds = KINDS.iter().filter(|kind| !kind.admin_only && (mesh.is_empty() || kind.scope == Scope::Mesh));
            kinds.map(|kind| Action::Read(all(*kind)))
        };
        match self {
            Self::Nothing | Self::PerItem => Vec::new(),
            Self::Read(kind) => vec![Action::Read(named(kind))],
            Self::ReadAll => read_all().collect(),
            Self::Write(kind) => vec![Action::Write(named(kind))],
            Self::WriteMeshAndSecrets => {
                vec![Action::Write(all(SECRET)), Action::Write(AccessTarget { name: mesh, ..all(MESH) })]
            }
            Self::ViewConfigDump => vec![Action::ViewConfigDump(named(DATAPLANE))],
            Self::ViewAllConfigDumps => read_all().chain([Action::ViewConfigDump(all(DATAPLANE))]).collect(),
            Self::ViewAllStats => read_all().chain([Action::ViewStats(all(DATAPLANE))]).collect(),
            Self::ViewEnvoyPage => {
                let proxy = named(DATAPLANE);
                match path.get("type") {
                    "xds" => vec![Action::ViewConfigDump(proxy)],
                    "stats" => vec![Action::ViewStats(proxy)],
                    "clusters" => vec![Action::ViewClusters(proxy)],
                    // A page that is added to the handler but not here must not be open to everybody.
                    _ => vec![Action::ViewConfigDump(proxy), Action::ViewStats(proxy), Action::ViewClusters(proxy)],
                }
            }
            Self::ViewControlPlaneMetadata => vec![Action::ViewControlPlaneMetadata],
            Self::GenerateUserToken => vec![Action::GenerateUserToken],
            Self::ManageReplicas => vec![Action::ManageReplicas],
        }
    }

    /// The permission in Markdown, for the OpenAPI document and the REST reference.
    pub(crate) fn describe(self) -> &'static str {
        const ADMINISTRATOR: &str = "`access.static.adminResources`";
        match self {
            Self::Nothing => "none",
            Self::PerItem => "checked for each resource or token",
            Self::Read(kind) | Self::Write(kind) if kind.admin_only => ADMINISTRATOR,
            Self::WriteMeshAndSecrets | Self::ManageReplicas => ADMINISTRATOR,
            Self::Read(_) | Self::ReadAll => "read access, which everybody has",
            Self::Write(_) => "`access.static.writeResources`",
            Self::ViewConfigDump | Self::ViewAllConfigDumps => "`access.static.viewConfigDump`",
            Self::ViewAllStats => "`access.static.viewStats`",
            Self::ViewEnvoyPage => "`access.static.viewConfigDump`, `viewStats` or `viewClusters`, depending on `type`",
            Self::ViewControlPlaneMetadata => "`access.static.controlPlaneMetadata`",
            Self::GenerateUserToken => "`access.static.generateUserToken`",
        }
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{GLOBAL_SECRET, MESH_TIMEOUT};

    use super::*;

    #[test]
    fn actions_name_the_mesh_and_the_resource_in_the_path() {
        let path = PathParams::from_iter([("mesh", "shop"), ("name", "web"), ("type", "stats")]);
        let target = |kind, mesh, name| AccessTarget { kind, mesh, name };
        for (needs, actions) in [
            (Needs::Read(MESH_TIMEOUT), vec![Action::Read(target(MESH_TIMEOUT, "shop", "web"))]),
            (Needs::Write(GLOBAL_SECRET), vec![Action::Write(target(GLOBAL_SECRET, "", "web"))]),
            (Needs::ViewEnvoyPage, vec![Action::ViewStats(target(DATAPLANE, "shop", "web"))]),
            (
                Needs::WriteMeshAndSecrets,
                vec![Action::Write(target(SECRET, "shop", "")), Action::Write(target(MESH, "", "shop"))],
            ),
        ] {
            assert_eq!(needs.actions(&path), actions, "{needs:?}");
        }
        assert!(Needs::ViewAllStats.actions(&path).contains(&Action::ViewStats(target(DATAPLANE, "shop", ""))));
        assert!(Needs::ReadAll.actions(&path).contains(&Action::Read(target(DATAPLANE, "shop", ""))));
    }
}
