//! What a control plane takes from the other side.

use model::crd::KEPT_AS_ANNOTATIONS;
use model::labels::{self, NAMESPACE, ORIGIN, ORIGIN_ZONE, ZONE};
use model::{Document, KdsFlags, Kind, Labels, Resource, Scope, Violations, names, registry};

use super::copy_name::{BadCopyName, check_copy_name};
use super::direction::{Direction, flows};
use super::private::is_private;
use super::resource_copy::ResourceCopy;

/// Why a copy is not taken. The receiver keeps what it has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// This kind, or this resource, does not flow in this direction.
    #[error("{0} is not taken from the other control plane")]
    Foreign(Kind),
    /// There is a resource of that name which the sender does not govern.
    #[error("resource already exists: it was created here, delete it to get the one of the other control plane")]
    Exists,
    /// Another zone has a resource of that name. The hash in it is short, so somebody can choose a namespace for which it is
    /// that of another resource.
    #[error(
        "zone {zone:?} already has a resource of that name, in namespace {namespace:?}: it can only have been made to keep this \
         one out. Look who did that, and delete it there, or delete that zone"
    )]
    TakenByZone {
        /// The other zone.
        zone: String,
        /// The namespace of the other resource.
        namespace: String,
    },
    /// It has a name that could be that of another resource.
    #[error(transparent)]
    Name(#[from] BadCopyName),
    /// It breaks the rules of its kind, as this release knows them.
    #[error("{0}")]
    Invalid(Violations),
}

/// Whether a resource of a zone is governed by the global control plane, so that it goes when it is gone there.
pub fn is_governed_by_global(resource: &Resource) -> bool {
    let kind = resource.key.kind;
    if !flows(kind, Direction::ToZone) || is_private(&resource.key) {
        return false;
    }
    // A zone cannot write these, or could not once it was federated.
    !kind.kds.has(KdsFlags::PROVIDED_BY_ZONE) || resource.label(ORIGIN).is_some_and(|origin| origin != ORIGIN_ZONE)
}

/// Whether a resource of the global control plane is governed by this zone.
pub fn is_governed_by_zone(resource: &Resource, zone: &str) -> bool {
    let is_named = || resource.key.name.strip_prefix(zone).is_some_and(|rest| rest.starts_with('.'));
    flows(resource.key.kind, Direction::ToGlobal)
        && resource.label(ORIGIN) == Some(ORIGIN_ZONE)
        && resource.label(ZONE).map_or_else(is_named, |label| label == zone)
}

/// Checks a copy from the global control plane. `stored` is what the zone has under its key.
///
/// # Errors
/// [`Refused`]; the zone keeps what it has.
pub fn from_global(copy: &ResourceCopy, stored: Option<&Resource>) -> Result<(), Refused> {
    let kind = copy.key.kind;
    if !flows(kind, Direction::ToZone) || is_private(&copy.key) {
        return Err(Refused::Foreign(kind));
    }
    // The zone had an identifier of its own before it was federated.
    if kind != registry::CONFIG && stored.is_some_and(|stored| !is_governed_by_global(stored)) {
        return Err(Refused::Exists);
    }
    check(copy)
}

/// Checks a copy from a zone, and makes it say that it comes from there. `stored` is what the global control
/// plane has under its key.
///
/// # Errors
/// [`Refused`]; the global control plane keeps what it has.
pub fn from_zone(mut copy: ResourceCopy, zone: &str, stored: Option<&Resource>) -> Result<ResourceCopy, Refused> {
    let kind = copy.key.kind;
    if !flows(kind, Direction::ToGlobal) {
        return Err(Refused::Foreign(kind));
    }
    if let Some(stored) = stored.filter(|stored| !is_governed_by_zone(stored, zone)) {
        return Err(taken_by(stored));
    }
    copy.labels.insert(ORIGIN.to_owned(), ORIGIN_ZONE.to_owned());
    copy.labels.insert(ZONE.to_owned(), zone.to_owned());
    check_copy_name(&copy.key, &copy.labels)?;
    check_texts(&copy).into_result().map_err(Refused::Invalid)?;
    // The stored status would stay otherwise, also one that a thief of the zone's token has sent.
    if copy.status.is_none() && stored.is_some_and(|stored| stored.status.is_some()) {
        copy.status = (kind.codec.decode_status)(serde_json::json!({})).ok();
    }
    check(&copy)?;
    Ok(copy)
}

/// Why a zone does not get the name of this resource, which it does not govern.
fn taken_by(stored: &Resource) -> Refused {
    let label = |label| stored.label(label).unwrap_or_default().to_owned();
    match stored.label(ORIGIN) {
        Some(ORIGIN_ZONE) => Refused::TakenByZone { zone: label(ZONE), namespace: label(NAMESPACE) },
        _ => Refused::Exists,
    }
}

/// What a user could not have written in the zone either. The names go to all zones, into configurations of proxies, and
/// into paths of Kubernetes' API.
fn check_texts(copy: &ResourceCopy) -> Violations {
    let ResourceCopy { key, labels: given, .. } = copy;
    let mut violations = names::check_name(&key.name);
    if key.kind.scope == Scope::Mesh {
        violations.append(names::check_mesh(&key.mesh));
    } else if !key.mesh.is_empty() {
        violations.add("mesh", "must be empty");
    }
    let namespace = given.get(NAMESPACE).filter(|namespace| !namespace.is_empty());
    for message in namespace.map(|namespace| names::dns_1123_label(namespace)).unwrap_or_default() {
        violations.add(format!("labels[{NAMESPACE:?}]"), message);
    }
    // On Kubernetes these are annotations, which may be longer.
    let is_label = |key: &String| key != NAMESPACE && !KEPT_AS_ANNOTATIONS.contains(&key.as_str());
    let own: Labels = given.iter().filter(|(key, _)| is_label(key)).map(|(k, v)| (k.clone(), v.clone())).collect();
    violations.append(labels::check_syntax(&own));
    violations.append(labels::check_size(&own));
    for (key, _) in given.iter().filter(|(key, value)| !is_label(key) && value.len() > names::DNS_NAME_LEN_MAX) {
        violations
            .add(format!("labels[{key:?}]"), format!("must be no more than {} characters", names::DNS_NAME_LEN_MAX));
    }
    violations
}

/// Another of the `zones` whose resources could have the name of this copy: the hash in it does not tell where the name of
/// the zone ends and that of the namespace begins.
pub fn looks_like_zone<'a>(
    copy: &ResourceCopy,
    zone: &str,
    mut zones: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let namespace = copy.labels.get(NAMESPACE)?;
    zones.find(|other| other.strip_prefix(zone).is_some_and(|rest| !rest.is_empty() && namespace.starts_with(rest)))
}

fn check(copy: &ResourceCopy) -> Result<(), Refused> {
    let ResourceCopy { key, labels, spec, .. } = copy;
    let document = Document { mesh: &key.mesh, name: &key.name, labels, spec };
    (key.kind.codec.validate)(&document).into_result().map_err(Refused::Invalid)
}
