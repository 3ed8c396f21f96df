//! The inputs of the configuration of a proxy, besides the view of its mesh.

use std::sync::Arc;
use std::time::Duration;

use model::Kri;
use model::kinds::conditions::ConditionStatus;
use model::kinds::mesh_identity::{MeshIdentity, MeshIdentityStatus, ProviderType};
use policy::Shadow;

use super::proxy_cache::is_same;
use crate::bootstrap::{Feature, ProxyMetadata};
use crate::generators::admin::AdminCerts;
use crate::generators::tls::TlsIdentity;
use crate::redact::Redactor;
use crate::view::{DataplaneEntry, MeshView};

/// Where the certificate of a workload comes from.
#[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum IdentitySource {
    /// Issued by the control plane.
    Issued {
        /// Certificate chain, PEM.
        chain_pem: Vec<u8>,
        /// Private key, PEM.
        key_pem: Vec<u8>,
    },
    /// From the SPIRE agent next to the proxy.
    Spire {
        /// How long the proxy waits for the agent.
        connect_timeout: Duration,
    },
    /// Only its name is known. A proxy keeps the certificate that it has under this name.
    Named,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadIdentity {
    pub mesh_identity: Kri,
    pub spiffe_id: String,
    pub source: IdentitySource,
}

impl WorkloadIdentity {
    /// How TLS contexts refer to the identity.
    pub fn tls(&self) -> TlsIdentity {
        match self.source {
            IdentitySource::Issued { .. } | IdentitySource::Named => {
                TlsIdentity::issued(&self.mesh_identity.to_string())
            }
            IdentitySource::Spire { .. } => TlsIdentity::for_spire(&self.spiffe_id),
        }
    }

    /// The identity that a dataplane would get, without a certificate; `None` when no MeshIdentity is
    /// ready for it.
    pub fn named(view: &MeshView, entry: &DataplaneEntry) -> Option<Self> {
        let identity = view.identity_of(entry)?;
        let ready = identity.status::<MeshIdentityStatus>()?.condition("Ready")?;
        if ready.status != ConditionStatus::True {
            return None;
        }
        let provider = identity.spec::<MeshIdentity>()?.provider.as_ref()?;
        let source = match provider.kind {
            ProviderType::Spire => IdentitySource::Spire { connect_timeout: Duration::from_secs(1) },
            ProviderType::Bundled | ProviderType::Extension | ProviderType::Unknown(_) => IdentitySource::Named,
        };
        Some(Self { mesh_identity: Kri::from_resource(identity), spiffe_id: view.spiffe_id_of(entry)?, source })
    }

    /// Whether certificates and trust bundles come from outside the control plane.
    pub fn is_external(&self) -> bool {
        matches!(self.source, IdentitySource::Spire { .. })
    }
}

impl std::fmt::Debug for IdentitySource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Issued { .. } => "Issued",
            Self::Spire { .. } => "Spire",
            Self::Named => "Named",
        })
    }
}

/// How listeners are encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListenerForm {
    /// Each contains its routes and filters, as in Kuma. Inspection shows this form.
    Whole,
    /// See [`crate::split`].
    Split,
}

impl ListenerForm {
    /// The form that a proxy is sent. A proxy that got its bootstrap from Kuma keeps whole listeners until it
    /// restarts: it would not ask for the runtime keys that revoke permissions.
    pub fn for_proxy(metadata: &ProxyMetadata) -> Self {
        if metadata.has(Feature::SplitListeners) { Self::Split } else { Self::Whole }
    }
}

/// The inputs of a proxy. Pass the same `Arc`s to each call: unchanged inputs are recognised by their
/// pointers.
#[derive(Clone, Debug)]
pub struct ProxyInputs {
    pub dataplane: Arc<str>,
    /// The node metadata.
    pub metadata: Arc<ProxyMetadata>,
    /// The identity; without one the proxy uses plaintext.
    pub identity: Option<Arc<WorkloadIdentity>>,
    /// The certificates of the admin listener; without them it has empty ones.
    pub admin: Option<Arc<AdminCerts>>,
    /// Whether shadow policies are applied.
    pub shadow: Shadow,
    pub form: ListenerForm,
}

impl ProxyInputs {
    /// Whether all inputs are the same values, compared by pointer.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let is_same_identity = is_same(self.identity.as_ref(), other.identity.as_ref());
        let is_same_admin = is_same(self.admin.as_ref(), other.admin.as_ref());
        self.dataplane == other.dataplane
            && (self.shadow, self.form) == (other.shadow, other.form)
            && Arc::ptr_eq(&self.metadata, &other.metadata)
            && is_same_identity
            && is_same_admin
    }

    /// Hides the secrets that the proxy's configuration holds.
    pub fn redactor(&self, view: &MeshView) -> Redactor {
        let mut redactor = view.redactor();
        if let Some(IdentitySource::Issued { key_pem, .. }) = self.identity.as_ref().map(|identity| &identity.source) {
            redactor.hide(key_pem);
        }
        if let Some(admin) = &self.admin {
            redactor.hide(&admin.key);
        }
        redactor
    }

    /// The inputs for inspection, without certificates.
    pub fn new(dataplane: &str, metadata: Arc<ProxyMetadata>) -> Self {
        Self {
            dataplane: dataplane.into(),
            metadata,
            identity: None,
            admin: None,
            shadow: Shadow::Excluded,
            form: ListenerForm::Whole,
        }
    }

    /// The same for the configuration that the proxy is sent.
    pub fn for_delivery(dataplane: &str, metadata: Arc<ProxyMetadata>) -> Self {
        Self { form: ListenerForm::for_proxy(&metadata), ..Self::new(dataplane, metadata) }
    }
}
