//! Checks whether the author of a resource may use the sources that it names. The control plane can read its
//! own files, environment variables and all Secrets; most authors cannot. Also hides inline keys from readers.

use std::borrow::Cow;

use identity::{AccessTarget, Action};
use model::envoy::quotes::REDACTED;
use model::kinds::data_source::DataSourceType;
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::references::{
    authority_secrets_of, connection_field, has_own_authority, identity_of_authority_secret, redact_inline_keys,
    source_fields,
};
use model::registry::{MESH_IDENTITY, SECRET};
use model::{Key, Labels, Resource, Spec, labels};
use store::State;

use super::writable::is_read_only;
use crate::request::call::Call;
use crate::response::errors::Problem;

const USE_STORED_AUTHORITY: Action<'static> = Action::ReferenceSecret("spec.provider.bundled.autogenerate");

/// Refuses a spec with sources that its author may not use. Whether they exist does not matter.
pub(crate) fn check(call: &Call, key: &Key, labels: &Labels, spec: &Spec, state: &State) -> Result<(), Problem> {
    for field in source_fields(spec) {
        if field.source.insecure_inline.as_ref().is_some_and(|inline| inline.value == REDACTED) {
            let remedy = "is the placeholder of a hidden key: set the real value";
            return Err(Problem::invalid_field(
                super::admission::TITLE,
                format!("{}.insecureInline.value", field.path),
                remedy,
            ));
        }
        match field.source.kind {
            DataSourceType::Secret => call.may(Action::ReferenceSecret(field.path))?,
            DataSourceType::File | DataSourceType::EnvVar => call.may(Action::ReferenceLocal(field.path))?,
            DataSourceType::InsecureInline | DataSourceType::Unknown(_) => {}
        }
    }
    check_connection(call, spec)?;
    check_zone_egress(call, spec)?;
    state.get(key).map_or(Ok(()), |stored| check_zone_egress(call, &stored.spec))?;
    // An existing CA with this name would be used again, and it may belong to somebody else.
    let name = display_name(key, labels);
    let is_owned_by_another = |secret: &Key| state.get(secret).is_some_and(|secret| !secret.is_owned_by(key));
    if has_own_authority(spec) && authority_secrets_of(&key.mesh, name).iter().any(is_owned_by_another) {
        call.may(USE_STORED_AUTHORITY)?;
    }
    Ok(())
}

/// Marks a MeshIdentity of an author who may not refer to Secrets, so that it takes no stored authority later, or at another control
/// plane. A write that changes nothing leaves the identity to its former author.
pub(crate) fn restrict_authority(call: &Call, labels: &mut Labels, spec: &Spec, stored: Option<&Resource>) {
    let is_unchanged = || stored.is_some_and(|stored| stored.spec == *spec && stored.meta.labels == *labels);
    if has_own_authority(spec) && call.may(USE_STORED_AUTHORITY).is_err() && !is_unchanged() {
        labels.insert(labels::GENERATED_AUTHORITY_ONLY.to_owned(), "true".to_owned());
    }
}

/// For a MeshIdentity, the Secrets that would have its generated authority. For a Secret, the MeshIdentity that would keep its
/// authority there. Whether they exist decides about the write.
pub(crate) fn namesakes(key: &Key, labels: &Labels, spec: &Spec) -> Vec<Key> {
    if has_own_authority(spec) {
        return authority_secrets_of(&key.mesh, display_name(key, labels)).into();
    }
    let identity = identity_of_authority_secret(&key.name).filter(|_| key.kind == SECRET);
    identity.map(|name| Key::new(MESH_IDENTITY, &key.mesh, name)).into_iter().collect()
}

fn display_name<'a>(key: &'a Key, labels: &'a Labels) -> &'a str {
    labels.get(labels::DISPLAY_NAME).map_or(&*key.name, String::as_str)
}

fn check_connection(call: &Call, spec: &Spec) -> Result<(), Problem> {
    if let Some(field) = connection_field(spec) {
        call.may(Action::ReferenceLocal(field))?;
    }
    Ok(())
}

/// Refuses to write, replace or delete a zone egress for somebody who may not refer to Secrets.
pub(crate) fn check_zone_egress(call: &Call, spec: &Spec) -> Result<(), Problem> {
    if spec.get::<Dataplane>().is_some_and(|dataplane| dataplane.has_listener(ListenerType::ZoneEgress)) {
        call.may(Action::WriteZoneEgress)?;
    }
    Ok(())
}

/// Whether the client may read Secrets, or write this resource here. Copies from another control plane are written by nobody.
fn may_see_keys(call: &Call, resource: &Resource) -> bool {
    let (kind, settings) = (resource.key.kind, call.settings());
    let is_writable = !is_read_only(kind, settings)
        && settings.site.is_origin_of(&resource.meta.labels)
        && check_connection(call, &resource.spec).is_ok();
    let secrets = AccessTarget { kind: SECRET, mesh: &resource.key.mesh, name: "" };
    is_writable && call.may_write(&resource.key).is_ok() || call.may_read(secrets).is_ok()
}

/// A resource as the client may see it: without the private keys that stand in it, unless [`may_see_keys`].
pub(crate) fn redact_for_client<'a>(call: &Call, resource: &'a Resource) -> Result<Cow<'a, Resource>, Problem> {
    let Some(spec) = redact_inline_keys(resource).filter(|_| !may_see_keys(call, resource)) else {
        return Ok(Cow::Borrowed(resource));
    };
    let spec = (resource.key.kind.codec.decode)(spec);
    let spec = spec.map_err(|error| Problem::internal("Could not hide the keys of a resource", error))?;
    Ok(Cow::Owned(Resource { spec, ..resource.clone() }))
}
