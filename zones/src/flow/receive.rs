//! Decides whether a control plane accepts a copy, which is a resource synced from another control plane. Covers both
//! directions: from the global control plane to a zone, and from a zone to the global control plane.

use model::crd::KEPT_AS_ANNOTATIONS;
use model::labels::{self, NAMESPACE, ORIGIN, ORIGIN_ZONE, ZONE};
use model::{Document, KdsFlags, Kind, Labels, Resource, Scope, Violations, names, registry};

use super::copy_name::{BadCopyName, check_copy_name};
use super::direction::{Direction, flows};
use super::private::is_private;
use super::resource_copy::ResourceCopy;

/// Why a copy is rejected. The receiver keeps its previous copy, if it has one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// This kind, or this particular resource, is never sent in this direction.
    #[error("this {0} is not accepted from the other control plane")]
    Foreign(Kind),
    /// The receiver already has a resource with this name, and the sender does not own that resource.
    #[error("resource already exists: it was created here; delete it to receive the one from the other control plane")]
    Exists,
    /// Another zone has a resource with this name. The name of a copy contains a weak hash of its namespace, so an attacker
    /// can choose a namespace that causes a name collision.
    #[error(
        "zone {zone:?} already has a resource of that name, in namespace {namespace:?}: such a collision can only be \
         deliberate. Find out who created that resource, and delete it in that zone, or delete the zone"
    )]
    TakenByZone {
        /// The other zone.
        zone: String,
        /// The namespace of the other resource.
        namespace: String,
    },
    /// The copy's name could collide with another resource's name.
    #[error(transparent)]
    Name(#[from] BadCopyName),
    /// The copy is invalid according to this release's validation rules for its kind.
    #[error("{0}")]
    Invalid(Violations),
}

/// Whether the global control plane owns a resource that is stored in a zone. The zone deletes such a resource when the global
/// control plane no longer has it.
pub fn is_governed_by_global(resource: &Resource) -> bool {
    let kind = resource.key.kind;
    if !flows(kind, Direction::ToZone) || is_private(&resource.key) {
        return false;
    }
    // If a federated zone cannot write this kind, the global control plane owns all resources of the kind, even those from
    // before the zone was federated. For other kinds, the origin label decides.
    !kind.kds.has(KdsFlags::PROVIDED_BY_ZONE) || resource.label(ORIGIN).is_some_and(|origin| origin != ORIGIN_ZONE)
}

/// Whether `zone` owns a resource that is stored on the global control plane.
pub fn is_governed_by_zone(resource: &Resource, zone: &str) -> bool {
    let is_named = || resource.key.name.strip_prefix(zone).is_some_and(|rest| rest.starts_with('.'));
    flows(resource.key.kind, Direction::ToGlobal)
        && resource.label(ORIGIN) == Some(ORIGIN_ZONE)
        && resource.label(ZONE).map_or_else(is_named, |label| label == zone)
}

/// Validates a copy from the global control plane. `stored` is the resource that the zone has under the same key.
///
/// # Errors
/// [`Refused`] if the copy is rejected. The zone then keeps `stored`.
pub fn from_global(copy: &ResourceCopy, stored: Option<&Resource>) -> Result<(), Refused> {
    let kind = copy.key.kind;
    if !flows(kind, Direction::ToZone) || is_private(&copy.key) {
        return Err(Refused::Foreign(kind));
    }
    // The global control plane may overwrite a zone's own Config. This is needed for the cluster ID, because the zone already
    // had its own ID before it was federated.
    if kind != registry::CONFIG && stored.is_some_and(|stored| !is_governed_by_global(stored)) {
        return Err(Refused::Exists);
    }
    check(copy)
}

/// Validates a copy from a zone, and labels the copy as originating in that zone. `stored` is the resource that the global
/// control plane has under the same key.
///
/// # Errors
/// [`Refused`] if the copy is rejected. The global control plane then keeps `stored`.
pub fn from_zone(mut copy: ResourceCopy, zone: &str, stored: Option<&Resource>) -> Result<ResourceCopy, Refused> {
    let kind = copy.key.kind;
    if !flows(kind, Direction::ToGlobal) {
        return Err(Refused::Foreign(kind));
    }
    if let Some(stored) = stored.filter(|stored| !is_governed_by_zone(stored, zone)) {
        return Err(explain_name_conflict(stored));
    }
    copy.labels.insert(ORIGIN.to_owned(), ORIGIN_ZONE.to_owned());
    copy.labels.insert(ZONE.to_owned(), zone.to_owned());
    check_copy_name(&copy.key, &copy.labels)?;
    check_names_and_labels(&copy).into_result().map_err(Refused::Invalid)?;
    // If the copy has no status, replace the stored status with an empty one. Otherwise the old status would stay, and the
    // zone could not clear a status that an attacker had sent with a stolen zone token.
    if copy.status.is_none() && stored.is_some_and(|stored| stored.status.is_some()) {
        copy.status = (kind.codec.decode_status)(serde_json::json!({})).ok();
    }
    check(&copy)?;
    Ok(copy)
}

/// Builds the error for a zone that tries to overwrite `stored` without owning that resource.
fn explain_name_conflict(stored: &Resource) -> Refused {
    let label = |label| stored.label(label).unwrap_or_default().to_owned();
    match stored.label(ORIGIN) {
        Some(ORIGIN_ZONE) => Refused::TakenByZone { zone: label(ZONE), namespace: label(NAMESPACE) },
        _ => Refused::Exists,
    }
}

/// Validates the copy's name, mesh and labels with the same rules as a user's write in the zone. The check is needed because
/// these values end up in all zones, in proxy configuration, and in Kubernetes API paths.
fn check_names_and_labels(copy: &ResourceCopy) -> Violations {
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
    // Some keys are exempt from the label checks. The namespace was checked above, and Kubernetes stores the keys in
    // `KEPT_AS_ANNOTATIONS` as annotations, whose values may be longer than label values.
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

/// Finds another zone in `zones` whose resources could get the same name as this copy from `zone`. The name contains a hash
/// of the zone and the namespace, which are concatenated without a separator. For example, zone `a` with namespace `bc` has
/// the same hash as zone `ab` with namespace `c`.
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
