//! Gets the bootstrap from the control plane, or from the cache if none answers.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use control_plane_client::bootstrap::{self, Bootstrap, BootstrapCall};
use control_plane_client::{ControlPlaneAccess, CredentialSources};
use model::Timestamp;
use serde_json::{Value, json};

use super::file::CacheFile;
use super::origin::{CacheOrigin, DATAPLANE_SETTING, OriginSource, UnusableCache};
use super::replay::CacheReplay;
use super::writer::{CacheUpdates, CacheWriter};

/// How long a proxy that has a cache waits for a silent control plane. Calls fail meanwhile.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings that a cached configuration depends on, besides those in the bootstrap request.
pub struct CacheSettings {
    /// Whether an ingress replica on this machine serves Envoy.
    pub has_replica: bool,
    pub binds_outbounds: bool,
    pub supports_spire: bool,
    pub spire_socket_path: String,
    pub has_connection_limit: bool,
}

/// The cache of a starting proxy.
pub struct ConfigCache {
    /// `None` without a usable file.
    pub(crate) fallback: Option<CacheUse>,
    pub(crate) writer: CacheWriter,
    pub(crate) updates: CacheUpdates,
}

/// The configuration that Envoy gets if the control plane sends none.
pub(crate) struct CacheUse {
    pub(crate) replay: CacheReplay,
    /// When its certificate expires, if it has one.
    pub(crate) expiry: Option<Timestamp>,
    /// Why the control plane has not even sent a bootstrap.
    pub(crate) outage: Option<String>,
}

impl ConfigCache {
    /// Reads the cache, and gets a bootstrap. An ingress with a replica has its resources in the log of that.
    ///
    /// # Errors
    /// Those of [`bootstrap::fetch`].
    pub async fn open(
        settings: &CacheSettings,
        control_plane: &ControlPlaneAccess,
        credentials: &CredentialSources,
        request: impl AsyncFn() -> Result<BootstrapCall>,
    ) -> Result<(Bootstrap, Self)> {
        let first = request().await?;
        let file = CacheFile::new(Path::new(&first.workdir));
        let origin = OriginSource {
            settings: relevant_settings(settings, &first),
            control_plane: control_plane.clone(),
            credentials: credentials.clone(),
        };
        let cached = load(&file, &origin.read().await?).unwrap_or_else(|why| {
            tracing::warn!(file = %file.path().display(), "ignoring the configuration cache: {why}");
            None
        });
        let mut started = None;
        if let Some((cached, mut fallback)) = cached {
            match bootstrap::fetch_once(control_plane, &first, BOOTSTRAP_TIMEOUT).await {
                Ok(fetched) => started = Some((fetched, Some(fallback))),
                Err(bootstrap::BootstrapFailure::Passing(error)) => {
                    tracing::warn!("using the cached bootstrap configuration: {error:#}");
                    fallback.outage = Some(format!("{error:#}"));
                    started = Some((introduce(cached, &first), Some(fallback)));
                }
                Err(bootstrap::BootstrapFailure::NotFound | bootstrap::BootstrapFailure::Final(_)) => {}
            }
        }
        let (bootstrap, fallback) = match started {
            Some(started) => started,
            None => (bootstrap::fetch(control_plane, request).await?, None),
        };
        let (writer, updates) = CacheWriter::new(file, origin, bootstrap.clone());
        Ok((bootstrap, Self { fallback, writer, updates }))
    }
}

fn load(file: &CacheFile, origin: &CacheOrigin) -> Result<Option<(Bootstrap, CacheUse)>, UnusableCache> {
    let Some(content) = file.read()? else { return Ok(None) };
    let (bootstrap, expiry) = origin.check(&content, clock::now())?;
    Ok(Some((bootstrap, CacheUse { replay: CacheReplay::new(content.types), expiry, outage: None })))
}

/// Versions and features are not among them, so a proxy can be upgraded during an outage.
fn relevant_settings(settings: &CacheSettings, request: &BootstrapCall) -> BTreeMap<String, Value> {
    let CacheSettings { has_replica, binds_outbounds, supports_spire, spire_socket_path, has_connection_limit } =
        settings;
    let all = [
        ("proxy", json!([request.mesh, request.name])),
        // A replica keeps the previous Dataplane until it reconnects.
        (DATAPLANE_SETTING, json!((!has_replica).then_some(&request.dataplane_resource))),
        ("work directory", json!(request.workdir)),
        // A Pod keeps its files, but not its address, when its node reboots.
        ("address of the Pod", json!(std::env::var("INSTANCE_IP").ok())),
        ("transparent proxy configuration", json!([request.dataplane_config, binds_outbounds])),
        ("DNS or readiness port", json!([request.dns_port, request.readiness_port])),
        ("SPIRE configuration", json!([supports_spire, spire_socket_path])),
        ("metrics certificate", request.metrics_resources.clone()),
        ("connection limit", json!(has_connection_limit)),
    ];
    all.into_iter().map(|(what, value)| (what.to_owned(), value)).collect()
}

/// Makes a cached bootstrap describe this process to the control plane.
fn introduce(mut cached: Bootstrap, request: &BootstrapCall) -> Bootstrap {
    let metadata = &mut cached.value["node"]["metadata"];
    if !request.dataplane_resource.is_empty() {
        metadata["dataplane.resource"] = json!(request.dataplane_resource);
    }
    metadata["dynamicMetadata"] = json!(request.dynamic_metadata);
    metadata["version"] = request.version.clone();
    cached
}
