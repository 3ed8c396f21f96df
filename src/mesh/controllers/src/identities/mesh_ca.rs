//! The certificate authority (CA) of a MeshIdentity.

use std::borrow::Cow;
use std::sync::Arc;

use identity::x509::{CertificatePair, Intermediate, constrained_anchor, first_certificate};
use model::kinds::data_source::DataSourceType;
use model::kinds::mesh_identity::vault::VaultConfig;
use model::kinds::mesh_identity::{MeshIdentity, Provider};
use model::kinds::mesh_trust::rollout::{ROTATING, TrustStage};
use model::kinds::mesh_trust::{MeshTrust, MeshTrustStatus};
use model::kinds::references::{
    Material, SourceField, authority_secrets, has_own_authority, is_own_secret, is_reserved_for_tokens, source_fields,
    takes_stored_authority,
};
use model::kinds::secret::Secret;
use model::kri::display_name;
use model::labels::GENERATED_AUTHORITY_ONLY;
use model::registry::{MESH_IDENTITY, MESH_TRUST, SECRET};
use model::{Key, Kri, Resource};
use store::State;

use crate::local_sources::{FILE_LEN_MAX, LocalSources};

/// Why a CA cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MeshCaError {
    /// Either the certificate or the key is missing.
    #[error("secret {missing} is missing while its counterpart exists: delete the counterpart or restore it")]
    Half {
        /// Name of the missing secret.
        missing: String,
    },
    /// The CA has not been created yet.
    #[error("certificate authority does not exist yet")]
    Missing,
    /// A Secret with this name exists and is not a part of an authority.
    #[error("secret {secret} does not hold {}", .takes.name())]
    Content {
        secret: String,
        /// What it should hold.
        takes: Material,
    },
    /// Somebody has stored a Secret with this name, and the author of the identity may not use it.
    #[error(
        "secret {secret} was not generated for this identity: give the identity another name, or have an administrator remove its \
         label {GENERATED_AUTHORITY_ONLY}"
    )]
    Stored { secret: String },
    /// A data source cannot be used.
    #[error("{field}: {reason}")]
    Source { field: &'static str, reason: CaSourceError },
}

/// Why a data source gives no usable value. Everybody may read the message, so it does not reveal whether the source is
/// missing, forbidden or holds something else.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CaSourceError {
    #[error("secret {name} not found, or it does not hold {}", .expected.name())]
    Secret { name: String, expected: Material },
    #[error("files are not read, because general.dataSourceDirectory names no directory")]
    FilesDisabled,
    #[error(
        "the file must be a regular one below general.dataSourceDirectory, have at most {FILE_LEN_MAX} bytes, and hold {}",
        .expected.name()
    )]
    File { expected: Material },
    #[error("the environment variable must be defined, not begin with KUMA_, and hold {}", .expected.name())]
    Variable { expected: Material },
    #[error("the value must hold {}", .expected.name())]
    Inline { expected: Material },
    #[error("unknown type {0}")]
    UnknownType(String),
}

/// The provider of a MeshIdentity.
pub fn provider(identity: &Resource) -> Option<&Provider> {
    identity.spec::<MeshIdentity>()?.provider.as_ref()
}

/// Whether a MeshIdentity gives certificates, and not only SPIFFE IDs.
pub fn has_provider(identity: &Resource) -> bool {
    provider(identity).is_some()
}

/// Whether the control plane signs the certificates of a MeshIdentity.
pub fn has_ca(identity: &Resource) -> bool {
    provider(identity).is_some_and(Provider::has_ca)
}

/// The Vault that signs the CA of an identity in a zone. A zone that the identity does not select may have no access to it, and
/// generates a CA that issues nothing.
pub fn vault_in<'a>(identity: &'a Resource, zone: &str) -> Option<&'a VaultConfig> {
    let selected = identity.spec::<MeshIdentity>()?.selected_zone();
    provider(identity)?.vault().filter(|_| selected.is_none_or(|selected| selected == zone))
}

/// A CA as its MeshTrust has it. An intermediate from Vault becomes a trust anchor: if proxies trusted Vault's root, every zone and
/// every other user of that root could issue the identities of this zone.
pub(super) fn trust_anchor<'a>(certificate_pem: &'a str, trust: &MeshTrust) -> Cow<'a, str> {
    let anchor =
        Intermediate::parse(certificate_pem).and_then(|_| constrained_anchor(certificate_pem, &trust.trust_domain));
    anchor.map_or(Cow::Borrowed(certificate_pem), Cow::Owned)
}

/// Whether an identity has been ready: its MeshTrust is published. Its traffic must not use plaintext
/// while it is not ready, for example while its CA is replaced.
pub fn was_ready(state: &State, identity: &Resource) -> bool {
    has_ca(identity) && trust_of(state, identity).is_some_and(|trust| is_published_for(trust, identity))
}

/// The MeshIdentity of a published MeshTrust, also on a global control plane, where their names differ.
pub fn find_identity<'a>(state: &'a State, trust: &'a Resource) -> Option<&'a Arc<Resource>> {
    state.in_mesh(MESH_IDENTITY, &trust.key.mesh).find(|identity| is_published_for(trust, identity))
}

fn is_published_for(trust: &Resource, identity: &Resource) -> bool {
    let origin = trust.status::<MeshTrustStatus>().and_then(|status| status.origin.as_ref()?.kri.as_deref());
    origin == Some(&*Kri::from_resource(identity).to_string())
}

/// The MeshTrust with the CAs of an identity.
pub(super) fn trust_of<'a>(state: &'a State, identity: &Resource) -> Option<&'a Arc<Resource>> {
    state.get(&Key::new(MESH_TRUST, &identity.key.mesh, &identity.key.name))
}

/// Whether some proxies may not trust this CA of an identity yet.
pub fn is_unacknowledged(state: &State, identity: &Resource, certificate_pem: &str) -> bool {
    let publishes = provider(identity).is_some_and(Provider::publishes_trust);
    let Some(trust) = trust_of(state, identity).filter(|_| publishes) else { return false };
    let Some(spec) = trust.spec::<MeshTrust>() else { return true };
    let mut known: Vec<_> = spec.pems().collect();
    if TrustStage::pending(trust) == Some(TrustStage::Distributing) {
        known.pop();
    }
    if known.contains(&certificate_pem) {
        return false;
    }
    let anchor = first_certificate(&trust_anchor(certificate_pem, spec));
    !known.into_iter().any(|pem| first_certificate(pem) == anchor)
}

/// Whether a MeshTrust is in the first stage of a rotation.
pub(super) fn distributes_next(trust: &Resource) -> bool {
    trust.label(ROTATING).is_some() && TrustStage::from_trust(trust) == Some(TrustStage::Distributing)
}

/// The Secret with the certificate and key of the new CA, until the end of that stage.
pub(super) fn next_secret(identity: &Resource) -> Key {
    Key::new(SECRET, &identity.key.mesh, &format!("{}-next-ca", display_name(identity)))
}

/// The CA in that Secret.
pub(super) fn next_authority(state: &State, identity: &Resource) -> Option<CertificatePair> {
    let secret = state.get(&next_secret(identity)).filter(|secret| secret.is_owned_by(&identity.key))?;
    let take = |material| Some(secret.spec::<Secret>()?.material(material)?.to_owned());
    Some(CertificatePair { certificate_pem: take(Material::Certificates)?, key_pem: take(Material::PrivateKey)? })
}

/// Whether the Secrets of a CA would have the names of those for tokens, which all zones get.
pub(super) fn has_reserved_name(identity: &Resource) -> bool {
    authority_secrets(identity).iter().any(|secret| is_reserved_for_tokens(&secret.name))
}

/// Loads the CA of an identity for which [`has_ca`] holds. Only certificates and the key are taken from the sources.
///
/// # Errors
/// When it does not exist or cannot be read.
pub fn load(state: &State, identity: &Resource, local: &LocalSources) -> Result<CertificatePair, MeshCaError> {
    if has_own_authority(&identity.spec) {
        return generated(state, identity);
    }
    let fields = source_fields(&identity.spec);
    let read = |takes| {
        let field = fields.iter().find(|field| field.takes == takes).ok_or(MeshCaError::Missing)?;
        read_source(state, &identity.key.mesh, field, local)
            .map_err(|reason| MeshCaError::Source { field: field.path, reason })
    };
    Ok(CertificatePair { certificate_pem: read(Material::Certificates)?, key_pem: read(Material::PrivateKey)? })
}

/// The CA that the control plane generated for an identity.
fn generated(state: &State, identity: &Resource) -> Result<CertificatePair, MeshCaError> {
    // Kubernetes replaces the two Secrets one after the other, so they may not belong together at this point.
    if trust_of(state, identity).is_some_and(|trust| distributes_next(trust) && TrustStage::pending(trust).is_none())
        && let Some(next) = next_authority(state, identity)
    {
        return Ok(next);
    }
    let [certificate, key] = authority_secrets(identity);
    let take = |secret: &Resource, takes: Material| {
        if !takes_stored_authority(identity) && !secret.is_owned_by(&identity.key) {
            return Err(MeshCaError::Stored { secret: secret.key.name.to_string() });
        }
        let taken = secret.spec::<Secret>().and_then(|secret| secret.material(takes));
        taken.map(str::to_owned).ok_or_else(|| MeshCaError::Content { secret: secret.key.name.to_string(), takes })
    };
    match (state.get(&certificate), state.get(&key)) {
        (Some(certificate), Some(key)) => Ok(CertificatePair {
            certificate_pem: take(certificate, Material::Certificates)?,
            key_pem: take(key, Material::PrivateKey)?,
        }),
        (None, None) => Err(MeshCaError::Missing),
        (None, Some(_)) => Err(MeshCaError::Half { missing: certificate.name.to_string() }),
        (Some(_), None) => Err(MeshCaError::Half { missing: key.name.to_string() }),
    }
}

/// Reads a data source of a resource in `mesh`. A file can block for half a second.
///
/// # Errors
/// If it is missing, may not be read, or holds something else.
pub fn read_source(
    state: &State,
    mesh: &str,
    field: &SourceField<'_>,
    local: &LocalSources,
) -> Result<String, CaSourceError> {
    let source = field.source;
    let expected = field.takes;
    let (value, error) = match &source.kind {
        DataSourceType::Secret => {
            let name = source.secret_ref.as_ref().map_or("", |r| r.name.as_str());
            let secret = state.get(&Key::new(SECRET, mesh, name));
            let secret = secret.filter(|secret| !is_own_secret(secret, state.in_mesh(MESH_IDENTITY, mesh)));
            let material = secret.and_then(|secret| secret.spec::<Secret>()?.material(expected));
            return material
                .map(str::to_owned)
                .ok_or_else(|| CaSourceError::Secret { name: name.to_owned(), expected });
        }
        DataSourceType::File if !local.reads_files() => (None, CaSourceError::FilesDisabled),
        DataSourceType::File => {
            let path = source.file.as_ref().map_or("", |f| f.path.as_str());
            (local.file(path).map(|content| content.to_vec()), CaSourceError::File { expected })
        }
        DataSourceType::EnvVar => {
            let name = source.env_var.as_ref().map_or("", |v| v.name.as_str());
            (local.variable(name).map(String::into_bytes), CaSourceError::Variable { expected })
        }
        DataSourceType::InsecureInline => {
            let inline = source.insecure_inline.as_ref().map(|inline| inline.value.clone().into_bytes());
            (inline, CaSourceError::Inline { expected })
        }
        DataSourceType::Unknown(kind) => (None, CaSourceError::UnknownType(kind.to_string())),
    };
    value.and_then(|value| expected.take(&value)).ok_or(error)
}
