//! Checks whether the author of a resource may use the sources that it names. The control plane can read its
//! own files, environment variables and all Secrets; most authors cannot. Also hides inline keys from readers.

use std::borrow::Cow;
use std::collections::BTreeSet;

use identity::gateway_certificate::find_unusable_secret;
use identity::token::revoked_ids;
use model::envoy::quotes::REDACTED;
use model::kinds::data_source::{DataSourceType, NamedSecret};
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::htpasswd;
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::references::{
    authority_secrets_of, connection_field, has_own_authority, identity_of_authority_secret, is_generated_key,
    is_revocation_list, is_signing_key_name, redact_inline_keys, secrets_read_for, source_fields,
};
use model::kinds::secret::Secret;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_IDENTITY, SECRET};
use model::{Key, Labels, Resource, Spec, labels};
use rbac::{AccessVerb, Right};
use store::State;

use super::writable::is_read_only;
use crate::request::call::Call;
use crate::response::errors::Problem;

/// The right to read a Secret of a mesh; with an empty name, all of them.
fn read_secret<'a>(mesh: &'a str, name: &'a str) -> Right<'a> {
    Right::on(AccessVerb::Read, SECRET, mesh, name)
}

/// Refuses a field that uses a file, a variable, the network or the identity of the control plane, unless its author is an administrator.
pub(crate) fn check_local_source(call: &Call, field: &str) -> Result<(), Problem> {
    let why = format!("because {field} uses a file, a variable, the network or the identity of the control plane");
    Ok(call.permissions.check_administrator().map_err(|denied| denied.explain(&why))?)
}

/// Refuses to show, set or delete a key with which the control plane signs, except for an administrator. Its holder would outlast any revocation.
pub(crate) fn check_generated_key(call: &Call) -> Result<(), Problem> {
    let why = "because the control plane signs with the private key in this Secret";
    Ok(call.permissions.check_administrator().map_err(|denied| denied.explain(why))?)
}

/// Refuses a write that makes a revoked token valid again, except for an administrator. `spec` is `None` for a deletion.
pub(crate) fn check_revocations_stay(call: &Call, stored: &Resource, spec: Option<&Spec>) -> Result<(), Problem> {
    let Some(list) = stored.spec::<Secret>().filter(|_| is_revocation_list(&stored.key.name)) else { return Ok(()) };
    let written = text_files::decode_lossy(spec.and_then(Spec::get::<Secret>).map_or(&[], Secret::bytes));
    let kept = BTreeSet::from_iter(revoked_ids(&written));
    if revoked_ids(&text_files::decode_lossy(list.bytes())).all(|id| kept.contains(id)) {
        return Ok(());
    }
    let why = "because this would make revoked tokens valid again";
    Ok(call.permissions.check_administrator().map_err(|denied| denied.explain(why))?)
}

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
            DataSourceType::Secret => {
                let right = read_secret(&key.mesh, field.source.secret_ref.as_ref().map_or("", |secret| &secret.name));
                call.permissions
                    .check(&right)
                    .map_err(|denied| denied.explain(&format!("because {} reads it", field.path)))?;
            }
            DataSourceType::File | DataSourceType::EnvVar => check_local_source(call, field.path)?,
            DataSourceType::InsecureInline | DataSourceType::Unknown(_) => {}
        }
    }
    if is_signing_key_name(key) || state.get(key).is_some_and(|stored| is_generated_key(stored)) {
        check_generated_key(call)?;
    }
    state.get(key).map(|stored| check_revocations_stay(call, stored, Some(spec))).transpose()?;
    check_connection(call, spec)?;
    check_key_holder(call, &key.mesh, labels, spec)?;
    call.permissions.check_identity(state, key, labels, call.settings().site.zone().unwrap_or_default())?;
    check_gateway_secrets(key, spec, state)?;
    check_user_lists(key, spec, state)?;
    state.get(key).map_or(Ok(()), |stored| check_key_holder(call, &key.mesh, &stored.meta.labels, &stored.spec))?;
    // An existing CA with this name would be used again, and it may belong to somebody else.
    let name = display_name(key, labels);
    let is_owned_by_another = |secret: &Key| state.get(secret).is_some_and(|secret| !secret.is_owned_by(key));
    if has_own_authority(spec) && authority_secrets_of(&key.mesh, name).iter().any(is_owned_by_another) {
        let why = "because spec.provider.bundled.autogenerate would use a stored CA";
        call.permissions.check(&read_secret(&key.mesh, "")).map_err(|denied| denied.explain(why))?;
    }
    Ok(())
}

/// Marks a MeshIdentity of an author who may not refer to Secrets, so that it takes no stored authority later, or at another control
/// plane. A write that changes nothing leaves the identity to its former author.
pub(crate) fn restrict_authority(call: &Call, mesh: &str, labels: &mut Labels, spec: &Spec, stored: Option<&Resource>) {
    let is_unchanged = || stored.is_some_and(|stored| stored.spec == *spec && stored.meta.labels == *labels);
    if has_own_authority(spec) && !call.permissions.allows(&read_secret(mesh, "")) && !is_unchanged() {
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
    connection_field(spec).map_or(Ok(()), |field| check_local_source(call, field))
}

/// Refuses a Secret that a gateway could not use, and a gateway with such a Secret. The previous certificate then stays.
fn check_gateway_secrets(key: &Key, spec: &Spec, state: &State) -> Result<(), Problem> {
    let refuse = |field, message: String| Err(Problem::invalid_field(super::admission::TITLE, field, message));
    if let Some(secret) = spec.get::<Secret>().filter(|_| key.kind == SECRET) {
        for gateway in state.in_mesh(MESH_GATEWAY, &key.mesh) {
            let read = |name: &str| (*name == *key.name).then_some(secret);
            if let Some((_, why)) = gateway.spec().and_then(|spec| find_unusable_secret(spec, read)) {
                return refuse("data", format!("is used by the MeshGateway {:?}, but {why}", gateway.key.name));
            }
        }
    }
    let read = |name: &str| state.spec(&Key::new(SECRET, &key.mesh, name));
    let unusable = spec.get().and_then(|spec| find_unusable_secret(spec, read));
    unusable.map_or(Ok(()), |(name, why)| refuse("spec.conf", format!("the Secret {name:?} {why}")))
}

/// Refuses a Secret that the `basicAuth` of a route could not use, and a route with such a Secret. The previous users then stay.
fn check_user_lists(key: &Key, spec: &Spec, state: &State) -> Result<(), Problem> {
    let refuse = |field, message: String| Err(Problem::invalid_field(super::admission::TITLE, field, message));
    if let Some(secret) = spec.get::<Secret>().filter(|_| key.kind == SECRET)
        && let Some(route) = state.in_mesh(MESH_HTTP_ROUTE, &key.mesh).find(|it| secrets_read_for(it).contains(key))
        && let Err(why) = htpasswd::read(secret.bytes())
    {
        return refuse("data", format!("is used by the MeshHTTPRoute {:?}, but {why}", route.key.name));
    }
    let settings = spec.get().into_iter().flat_map(MeshHttpRoute::list_gateway_settings);
    for name in settings.flat_map(|it| &it.basic_auth).map(NamedSecret::name) {
        let stored = state.spec::<Secret>(&Key::new(SECRET, &key.mesh, name));
        if let Some(Err(why)) = stored.map(|secret| htpasswd::read(secret.bytes())) {
            return refuse("basicAuth.secret", format!("the Secret {name:?} {why}"));
        }
    }
    Ok(())
}

/// Whether it is the Dataplane of a zone egress or a gateway.
pub(crate) fn receives_keys(labels: &Labels, spec: &Spec) -> bool {
    spec.get::<Dataplane>()
        .is_some_and(|it| it.has_listener(ListenerType::ZoneEgress) || labels.contains_key(labels::GATEWAY))
}

/// Refuses to write, replace or delete such a Dataplane for somebody who may not refer to Secrets.
pub(crate) fn check_key_holder(call: &Call, mesh: &str, labels: &Labels, spec: &Spec) -> Result<(), Problem> {
    if receives_keys(labels, spec) { check_received_keys(call, mesh) } else { Ok(()) }
}

/// Checks that the user may read what a zone egress or a gateway of this mesh receives.
pub(crate) fn check_received_keys(call: &Call, mesh: &str) -> Result<(), Problem> {
    let why = "because a zone egress or a gateway receives private keys";
    Ok(call.permissions.check(&read_secret(mesh, "")).map_err(|denied| denied.explain(why))?)
}

/// Whether the client may read Secrets, or write this resource here. Copies from another control plane are written by nobody.
/// Credentials for Vault are for administrators alone.
fn may_see_keys(call: &Call, resource: &Resource) -> bool {
    let kind = resource.key.kind;
    let settings = call.settings();
    let is_writable = !is_read_only(kind, settings) && settings.site.is_origin_of(&resource.meta.labels);
    let may_write = is_writable && call.permissions.allows(&Right::on_key(AccessVerb::Update, &resource.key));
    (may_write || call.permissions.allows(&read_secret(&resource.key.mesh, "")))
        && check_connection(call, &resource.spec).is_ok()
}

/// A resource as the client may see it: without the private keys that stand in it, unless [`may_see_keys`], and
/// without the settings of a zone, unless it may see those of control planes. A generated key is refused as a whole.
pub(crate) fn redact_for_client<'a>(call: &Call, resource: &'a Resource) -> Result<Cow<'a, Resource>, Problem> {
    if is_generated_key(resource) {
        check_generated_key(call)?;
    }
    if let Some(insight) = resource.spec::<ZoneInsight>()
        && !call.permissions.allows(&Right { zone: &resource.key.name, ..Right::new(AccessVerb::ViewControlPlane, "") })
    {
        let mut insight = insight.clone();
        insight.subscriptions.iter_mut().for_each(|subscription| subscription.config.clear());
        let spec = Spec::from_typed(insight)
            .map_err(|error| Problem::internal("Could not hide the settings of a zone", error))?;
        return Ok(Cow::Owned(Resource { spec, ..resource.clone() }));
    }
    let Some(spec) = redact_inline_keys(resource).filter(|_| !may_see_keys(call, resource)) else {
        return Ok(Cow::Borrowed(resource));
    };
    let spec = (resource.key.kind.codec.decode)(spec);
    let spec = spec.map_err(|error| Problem::internal("Could not hide the keys of a resource", error))?;
    Ok(Cow::Owned(Resource { spec, ..resource.clone() }))
}
