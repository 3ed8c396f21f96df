//! The configuration of a proxy as JSON, also with shadow policies applied. It is only for inspection and
//! contains no keys or certificates.

mod document;

use std::sync::Arc;
use std::time::Duration;

use model::Kri;
use model::kinds::duration::GoDuration;
use model::kinds::mesh_identity::{MeshIdentity, ProviderType};
use policy::Shadow;

use crate::bootstrap::ProxyMetadata;
use crate::proxy_builder::{IdentitySource, ProxyCache, ProxyInputs, WorkloadIdentity, generate};
use crate::proxy_config::{ProxyConfig, ResourceType};
use crate::view::{DataplaneEntry, MeshView};

pub use document::{ConfigDocument, decode_resource};

/// The configuration of a proxy with this `metadata`; `None` when its Dataplane does not exist.
pub fn config(
    view: &MeshView,
    dataplane: &str,
    metadata: &Arc<ProxyMetadata>,
    shadow: Shadow,
) -> Option<Arc<ProxyConfig>> {
    let entry = view.dataplane(dataplane)?;
    let inputs = ProxyInputs {
        identity: named_identity(view, entry).map(Arc::new),
        shadow,
        ..ProxyInputs::new(dataplane, Arc::clone(metadata))
    };
    generate(view, &inputs, &mut ProxyCache::default())
}

/// A configuration by type URL and name, as one tree. Types without resources are left out.
#[cfg(test)]
pub(crate) fn to_json(
    config: &ProxyConfig,
) -> Result<serde_json::Map<String, serde_json::Value>, crate::json::JsonError> {
    use serde_json::{Map, Value};

    use crate::json::{self, JsonError};

    let mut types = Map::new();
    for ty in ResourceType::ALL.into_iter().filter(|ty| !config.resources(*ty).is_empty()) {
        let full_name = full_name(ty);
        let shown = config
            .resources(ty)
            .iter()
            .map(|entry| Ok((entry.resource.name.to_string(), json::bytes_to_json(full_name, &entry.bytes())?)));
        let shown = shown.collect::<Result<Map<_, _>, JsonError>>()?;
        types.insert(ty.type_url().to_owned(), Value::Object(shown));
    }
    Ok(types)
}

fn full_name(ty: ResourceType) -> &'static str {
    let url = ty.type_url();
    url.rsplit_once('/').map_or(url, |(_, name)| name)
}

/// The identity that the proxy would get.
fn named_identity(view: &MeshView, entry: &DataplaneEntry) -> Option<WorkloadIdentity> {
    let identity = view.identity_of(entry)?;
    let provider = identity.spec::<MeshIdentity>()?.provider.as_ref();
    let source = match provider.filter(|provider| provider.kind == ProviderType::Spire) {
        Some(provider) => IdentitySource::Spire {
            connect_timeout: provider
                .spire
                .as_ref()
                .and_then(|spire| spire.agent.as_ref()?.timeout)
                .map_or(Duration::from_secs(1), GoDuration::to_std),
        },
        None => IdentitySource::Named,
    };
    Some(WorkloadIdentity { mesh_identity: Kri::from_resource(identity), spiffe_id: view.spiffe_id_of(entry)?, source })
}
