//! The permission that a route needs. It is checked before the body is read and the handler runs.

use identity::User;
use model::registry::{DATAPLANE, MESH, SECRET};
use model::{Key, Kind};
use rbac::AccessVerb::{self, Read, Update, ViewClusters, ViewConfigDump, ViewStats};
use rbac::{AccessDenied, Permissions, Right};
use store::State;

use crate::request::call::PathParams;

/// What a user must be allowed to do to call a route. The parameters `{mesh}` and `{name}` of the path say for which resources.
///
/// A handler checks a further right itself only if it depends on the query, the body or stored data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// Anonymous clients may call the route too: it has the version, or is needed to sign in.
    Nothing,
    /// A credential, or open reads. The route shows no resource and changes nothing.
    SignIn,
    /// One of these verbs anywhere. The path does not say what is accessed, so the handler must check or filter each item.
    Any(&'static [AccessVerb]),
    /// To read the resource `{name}` of this kind. For a list, to read some of them; the handler must filter it.
    Read(Kind),
    /// To read all resources of `{mesh}` except secrets, for a response that is computed from many of them.
    ReadMesh,
    /// [`Self::ReadMesh`], and this verb for all proxies of the mesh.
    ViewMesh(AccessVerb),
    /// [`Self::ReadMesh`] for some mesh. The handler must leave out the others.
    ReadSomeMesh,
    /// One of these verbs for the resource `{name}`. The handler must check its previous and new version.
    Write(&'static [AccessVerb], Kind),
    /// To update the Mesh and its Secrets.
    WriteMeshAndSecrets,
    /// To read the Envoy configuration of the Dataplane `{name}`.
    ViewConfigDump,
    /// To read the Envoy statistics of the Dataplane `{name}`.
    ViewStats,
    /// To read the page `{type}` of the Envoy of the Dataplane `{name}`.
    ViewEnvoyPage,
    /// A verb that belongs to no mesh.
    Verb(AccessVerb),
    /// The role `admin` for the whole control plane.
    Administrator,
}

impl Needs {
    pub(crate) const READ_ANY: Self = Self::Any(&[Read]);
    pub(crate) const WRITE_ANY: Self = Self::Any(&AccessVerb::WRITES);

    /// Checks that the user has the permission for the resources in the path.
    pub(crate) fn check(
        &self,
        user: &User,
        permissions: &Permissions,
        path: &PathParams,
        state: &State,
    ) -> Result<(), AccessDenied> {
        let mesh = path.get("mesh");
        let name = path.get("name");
        let check_named = |verb: &AccessVerb, kind| permissions.check_stored(verb, &Key::new(kind, mesh, name), state);
        match self {
            Self::Nothing => Ok(()),
            Self::SignIn if user.is_authenticated() => Ok(()),
            Self::SignIn => permissions.check_any_verb(&[Read]),
            Self::Any(verbs) => permissions.check_any_verb(verbs),
            Self::Read(kind) if name.is_empty() => permissions.check_some(&Right::on(Read, *kind, mesh, "")),
            Self::Read(kind) => check_named(&Read, *kind),
            Self::ReadMesh => permissions.check_mesh(&Read, mesh),
            Self::ViewMesh(verb) => permissions.check_mesh(&Read, mesh).and(permissions.check_mesh(verb, mesh)),
            Self::ReadSomeMesh if permissions.select_meshes(&[Read]).is_empty() => {
                Err(permissions.deny("the right READ on all resources of a mesh, as the role viewer has"))
            }
            Self::ReadSomeMesh => Ok(()),
            Self::Write(verbs, kind) => permissions.check_some_verb(verbs, &Key::new(*kind, mesh, name)),
            Self::WriteMeshAndSecrets => [Right::on(Update, SECRET, mesh, ""), Right::on(Update, MESH, "", mesh)]
                .iter()
                .try_for_each(|it| permissions.check(it)),
            Self::ViewConfigDump => check_named(&ViewConfigDump, DATAPLANE),
            Self::ViewStats => check_named(&ViewStats, DATAPLANE),
            Self::ViewEnvoyPage => match path.get("type") {
                "xds" => check_named(&ViewConfigDump, DATAPLANE),
                "stats" => check_named(&ViewStats, DATAPLANE),
                "clusters" => check_named(&ViewClusters, DATAPLANE),
                // A page that is added to the handler but not here must not be open to everybody.
                _ => AccessVerb::VIEWS.iter().try_for_each(|verb| check_named(verb, DATAPLANE)),
            },
            Self::Verb(verb) => permissions.check(&Right::new(verb.clone(), "")),
            Self::Administrator => permissions.check_administrator(),
        }
    }

    /// The permission in Markdown, for the OpenAPI document and the REST reference.
    pub(crate) fn describe(&self) -> String {
        let list = |verbs: &[AccessVerb]| Vec::from_iter(verbs.iter().map(|verb| format!("`{verb}`"))).join(" or ");
        match self {
            Self::Nothing => "none".to_owned(),
            Self::SignIn => "any credential".to_owned(),
            Self::Any(verbs) => format!("{}, checked for each item", list(verbs)),
            Self::Read(_) => list(&[Read]),
            Self::ReadMesh => "`READ` on the whole mesh".to_owned(),
            Self::ViewMesh(verb) => format!("`READ` and `{verb}` on the whole mesh"),
            Self::ReadSomeMesh => "`READ` on a whole mesh; other meshes are left out".to_owned(),
            Self::Write(verbs, _) => list(verbs),
            Self::WriteMeshAndSecrets => "`UPDATE` on the Mesh and its Secrets".to_owned(),
            Self::ViewConfigDump => list(&[ViewConfigDump]),
            Self::ViewStats => list(&[ViewStats]),
            Self::ViewEnvoyPage => format!("{}, depending on `type`", list(&AccessVerb::VIEWS)),
            Self::Verb(verb) => format!("`{verb}`"),
            Self::Administrator => "the role `admin` for the whole control plane".to_owned(),
        }
    }
}
