//! The routes of this directory.

use api_types::{PolicyState, PolicyStateList};
use serde_json::{Map, Value};

use super::{manifest, policy_list};
use crate::request::needs::Needs;
use crate::request::routes::Routes;

const TYPE: &str = "The kind, such as `MeshTimeout`.";

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    routes
        .get_forwarded("/policies/_states", Needs::ReadSomeMesh, policy_list::list)
        .summary("List the policies of all kinds, and whether they are in effect")
        .description(
            "Policies with faults come first. It covers all replicas, and all zones on a global control plane.",
        )
        .query::<String>("mesh", "Only the policies of this mesh.")
        .query::<String>("type", "Only this kind. It can also be a kind that is not a policy.")
        .query::<PolicyState>("state", "Only policies in this state.")
        .paged()
        .query::<bool>("exact", "`name` must be the whole name.")
        .returns::<PolicyStateList>();
    routes
        .get("/_manifest", Needs::READ_ANY, manifest::read)
        .summary("Get the fields of a resource that its author writes, and where it can be changed")
        .description("The status is 200 even if the resource does not exist. Secrets have no manifest.")
        .required_query::<String>("type", TYPE)
        .query::<String>("mesh", "The mesh of the resource.")
        .query::<String>("name", "The name of the resource.")
        .consistent()
        .returns::<manifest::ManifestReport>();
    routes
        .get("/_schema", Needs::SignIn, manifest::schema)
        .summary("Get the JSON Schema of a manifest, without references")
        .required_query::<String>("type", TYPE)
        .returns::<Map<String, Value>>();
}
