//! An HTTPRoute or GRPCRoute as MeshHTTPRoutes, one for each Service that it is attached to.

use std::collections::BTreeMap;

use model::producer::unsafe_headers;
use model::{Document, Labels, Timestamp, labels, registry};
use serde_json::{Value, json};

use super::backends::{ReferenceError, RouteFacts, mesh_service_ref};
use super::parents::{Attachment, attach};
use super::route_objects::{GatewayRouteKind, HttpRouteView};
use super::{rules, status};
use crate::annotations::mesh_of;
use crate::controllers::derived::DerivedObject;
use crate::objects::{ObjectMeta, stored_len};

/// The size of all MeshHTTPRoutes of one route in the API server, in bytes. One such object can be stored, so a route costs no
/// more than an object that its author could have written.
const STORED_LEN_MAX: usize = 1 << 20;
/// What is stored for a port besides the rules, in bytes.
const TARGET_LEN: usize = 512;

/// What follows from an HTTPRoute.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpRouteOutcome {
    /// Its MeshHTTPRoutes. Others with the same [`owner_label`] are deleted.
    pub routes: Vec<DerivedObject>,
    /// Its new `status.parents`.
    pub parents: Vec<Value>,
}

/// The label and its value by which the MeshHTTPRoutes of an HTTPRoute are found, also when it is gone.
pub fn owner_label(kind: GatewayRouteKind, namespace: &str, name: &str) -> (String, String) {
    let full = format!("{}_{name}", labels::short_namespace(namespace));
    let hash = hash(namespace, name);
    let cut = full.get(..labels::HTTP_ROUTE_OWNER_LEN_MAX).unwrap_or(&full);
    let separator = if kind == GatewayRouteKind::Grpc { '.' } else { '-' };
    (labels::HTTP_ROUTE_OWNER.to_owned(), format!("{cut}{separator}{hash:08x}"))
}

/// The labels of the MeshHTTPRoutes of a route.
fn labels_of(route: &HttpRouteView, mesh: &str) -> Labels {
    let meta = &route.metadata;
    let created = meta.creation_timestamp.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
    let created = created.map(|time| (labels::ROUTE_CREATION_TIME.to_owned(), time.as_nanosecond().to_string()));
    let owner = owner_label(route.kind, &meta.namespace, &meta.name);
    [(labels::MESH.to_owned(), mesh.to_owned()), owner].into_iter().chain(created).collect()
}

/// 32-bit FNV-1 of a namespace and a name.
fn hash(namespace: &str, name: &str) -> u32 {
    let step = |hash: u32, byte: u8| hash.wrapping_mul(0x0100_0193) ^ u32::from(byte);
    [namespace, name].iter().flat_map(|part| part.bytes()).fold(0x811c_9dc5, step)
}

/// The name of a MeshHTTPRoute, for one parent: `service.namespace`. Kuma's names do not tell where the name of the route
/// ends and its namespace begins, so those of other namespaces than the parent's have a hash as well. Otherwise they could
/// take the names that routes of the parent's owner need.
fn route_name(kind: GatewayRouteKind, meta: &ObjectMeta, parent: &str) -> String {
    let suffix = if kind == GatewayRouteKind::Grpc { ".grpc" } else { "" };
    let name = format!("{}-{}-{parent}{suffix}", meta.name, meta.namespace);
    let is_of_owner = parent.rsplit_once('.').is_some_and(|(_, namespace)| namespace == meta.namespace);
    if is_of_owner { name } else { format!("{name}-{:08x}", hash(&meta.namespace, &meta.name)) }
}

/// Checks rules as those of a MeshHTTPRoute that a user writes. Envoy would refuse others.
fn check(rules: &[Value]) -> Result<(), ReferenceError> {
    let codec = &registry::MESH_HTTP_ROUTE.codec;
    let to = json!({"targetRef": mesh_service_ref("any", "any", None), "rules": rules});
    let spec = codec.admit(json!({"to": [to]})).map_err(unsupported)?;
    (codec.validate)(&Document { mesh: "", name: "", labels: &Labels::new(), spec: &spec })
        .into_result()
        .map_err(unsupported)
}

fn unsupported(why: impl ToString) -> ReferenceError {
    ReferenceError::new("UnsupportedValue", why.to_string())
}

/// The MeshHTTPRoutes of an HTTPRoute, and what its author is told. `now` is the time in RFC 3339 format.
pub fn http_route(
    route: &HttpRouteView,
    namespace_labels: &BTreeMap<String, String>,
    system_namespace: &str,
    facts: &RouteFacts<'_>,
    now: &str,
) -> HttpRouteOutcome {
    let meta = &route.metadata;
    let mesh = mesh_of(&meta.labels, namespace_labels);
    let (rules, fault) = rules::rules(route, facts);
    // The MeshHTTPRoutes may be in the system namespace, but their author has only the rights of his own.
    let unsafe_for_clients = rules
        .iter()
        .find_map(|rule| unsafe_headers(&rule["default"], "spec.rules[*]").into_result().err())
        .map(unsupported);
    // The webhooks, which refuse other meshes, do not see what the control plane writes.
    let without_mesh = (!facts.meshes.contains(&mesh)).then(|| unsupported(format!("mesh {mesh:?} does not exist")));
    let filter = rules::unsupported_filter(route).map(|kind| unsupported(format!("filter {kind} is not supported")));
    let invalid = without_mesh.or(filter).or_else(|| check(&rules).err());
    let conf = json!({"rules": rules});
    let mut ports_left = STORED_LEN_MAX / (TARGET_LEN + stored_len(&conf));
    let mut parents = Vec::new();
    let mut routes: BTreeMap<String, (Value, Vec<Value>)> = BTreeMap::new();
    for parent in &route.spec.parent_refs {
        let refusal = match attach(parent, &meta.namespace, facts) {
            Attachment::Foreign => continue,
            Attachment::Refused(reason) => Some(ReferenceError::new("NoMatchingParent", reason)),
            Attachment::Attached { .. } if invalid.is_some() => invalid.clone(),
            Attachment::Attached { target, .. } if target["kind"] == "Mesh" && unsafe_for_clients.is_some() => {
                unsafe_for_clients.clone()
            }
            Attachment::Attached { name, target, mut to } => {
                to.retain(|port| routes.get(&name).is_none_or(|(_, all)| !all.contains(port)));
                if to.len() > ports_left {
                    let why = format!(
                        "a route may have {STORED_LEN_MAX} bytes: its rules count for each port of each parent"
                    );
                    Some(unsupported(why))
                } else {
                    ports_left -= to.len();
                    let (_, all) = routes.entry(name).or_insert_with(|| (target, Vec::new()));
                    all.extend(to);
                    None
                }
            }
        };
        parents.push((parent, refusal));
    }
    let object = |(name, (target, to)): (String, (Value, Vec<Value>))| {
        let to: Vec<_> = to.into_iter().map(|target| json!({"targetRef": target, "rules": rules})).collect();
        // Only in the system namespace does a policy prove that its ReferenceGrants were checked.
        let is_producer = target["kind"] == "Mesh" && !rules::leave_namespace(&rules, &meta.namespace);
        DerivedObject {
            kind: registry::MESH_HTTP_ROUTE,
            name: route_name(route.kind, meta, &name),
            namespace: if is_producer { meta.namespace.clone() } else { system_namespace.to_owned() },
            mesh: mesh.to_owned(),
            labels: labels_of(route, mesh),
            owner: None,
            spec: json!({"targetRef": target, "to": to}),
            status: None,
        }
    };
    HttpRouteOutcome {
        routes: routes.into_iter().map(object).collect(),
        parents: status::parents(route, parents, fault.as_ref(), now),
    }
}
