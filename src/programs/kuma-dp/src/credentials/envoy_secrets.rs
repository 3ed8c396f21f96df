//! Gives a running Envoy the current token and certificate authority.
//!
//! A control plane writes both into the bootstrap, which Envoy reads once. They are moved from there into SDS files in the
//! work directory, which Envoy watches. This needs nothing from the control plane, so it also works with Kuma's.

use std::path::{Path, PathBuf};

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use credential_files::{CredentialFile, RELOAD_INTERVAL};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::sources::CredentialSources;
use crate::control_plane::addresses;
use crate::control_plane::ads_cluster::server_names;
use crate::machine::private_files;
use crate::settings::ControlPlane;

pub(crate) const ADS_SERVICE: &str = "/dynamicResources/adsConfig/grpcServices/0";
pub(crate) const HDS_SERVICE: &str = "/hdsConfig/grpcServices/0";
pub(crate) const HTTP_OPTIONS: &str =
    "/typedExtensionProtocolOptions/envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const CA_REFERENCE: &str = "/transportSocket/typedConfig/commonTlsContext/validationContextSdsSecretConfig";
const SERVER_NAMES: &str = "/validationContext/matchTypedSubjectAltNames";
const TOKEN_SECRET: &str = "dataplane_token";

/// The secrets of Envoy that follow a file of the operator.
#[derive(Default)]
pub(crate) struct EnvoySecrets {
    files: Vec<SdsFile>,
    /// If set, the names that Envoy accepts in a certificate follow its addresses.
    pub(crate) names_of: Option<ControlPlane>,
}

/// One secret, and the file in which Envoy finds it.
struct SdsFile {
    source: CredentialFile,
    path: PathBuf,
    secret: Value,
    /// The data source in the secret, as a JSON pointer.
    field: &'static str,
    written: Option<String>,
}

impl EnvoySecrets {
    /// Writes the SDS files, and makes the bootstrap refer to them.
    ///
    /// With `enableReloadableTokens` the bootstrap has Google's gRPC client, which reads the token file itself and has no SDS.
    ///
    /// # Errors
    /// When the work directory cannot be written.
    pub(crate) async fn install(bootstrap: &mut Value, sources: &CredentialSources, work_dir: &Path) -> Result<Self> {
        let token = sources.token_file.as_ref().and_then(|source| move_token(bootstrap, source, work_dir));
        let ca = sources.ca_file.as_ref().and_then(|source| move_ca(bootstrap, source, work_dir));
        if sources.ca_file.is_some() && ca.is_none() {
            tracing::info!(
                "a change of --ca-cert-file will need a restart; to avoid that, switch off \
                 dpServer.authn.enableReloadableTokens on the control plane"
            );
        }
        let mut secrets = Self { files: token.into_iter().chain(ca).collect(), names_of: None };
        secrets.update().await?;
        Ok(secrets)
    }

    /// Passes changes on to Envoy until `stop`. A failed write is logged and repeated: it must not stop the proxy.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<()> {
        let mut has_failed = false;
        while stop.run_until_cancelled(tokio::time::sleep(RELOAD_INTERVAL)).await.is_some() {
            let updated = self.update().await;
            if !has_failed && let Err(error) = &updated {
                tracing::error!(error = format!("{error:#}"), "Envoy keeps its former credentials, will try again");
            }
            has_failed = updated.is_err();
        }
        Ok(())
    }

    async fn update(&mut self) -> Result<()> {
        let names = self.names_of.as_ref().map(addresses).transpose()?.as_ref().map(server_names);
        for file in &mut self.files {
            if let (Some(names), Some(known)) = (&names, file.secret.pointer_mut(SERVER_NAMES))
                && *known != *names
            {
                known.clone_from(names);
                file.written = None;
            }
            file.update().await?;
        }
        Ok(())
    }
}

impl SdsFile {
    async fn update(&mut self) -> Result<()> {
        let value = self.source.read().await?;
        if self.written.as_ref() == Some(&value) {
            return Ok(());
        }
        // For an empty CA file, the control plane has named its own certificate.
        if let Some(field) = self.secret.pointer_mut(self.field).filter(|_| !value.is_empty()) {
            *field = json!({"inlineBytes": STANDARD.encode(&value)});
        }
        self.secret["@type"] = type_url("transport_sockets.tls.v3.Secret");
        // This renames a complete file, which is the event that Envoy waits for.
        private_files::write_generated(&self.path, json!({"resources": [self.secret]}).to_string().as_bytes())?;
        self.written = Some(value);
        Ok(())
    }
}

/// Replaces the constant header of ADS and HDS by a filter of their cluster, which sets it for each stream.
fn move_token(bootstrap: &mut Value, source: &CredentialFile, work_dir: &Path) -> Option<SdsFile> {
    let path = work_dir.join("kuma-sds-token.json");
    ads_cluster(bootstrap)?.pointer_mut(HTTP_OPTIONS)?["httpFilters"] = json!([
        {"name": "envoy.filters.http.credential_injector", "typedConfig": {
            "@type": type_url("filters.http.credential_injector.v3.CredentialInjector"),
            "overwrite": true,
            "credential": {"name": "envoy.http.injected_credentials.generic", "typedConfig": {
                "@type": type_url("http.injected_credentials.generic.v3.Generic"),
                "credential": {"name": TOKEN_SECRET, "sdsConfig": config_source(&path)},
            }},
        }},
        {"name": "envoy.filters.http.upstream_codec", "typedConfig": {
            "@type": type_url("filters.http.upstream_codec.v3.UpstreamCodec"),
        }},
    ]);
    for service in [ADS_SERVICE, HDS_SERVICE] {
        if let Some(Value::Array(headers)) = bootstrap.pointer_mut(&format!("{service}/initialMetadata")) {
            headers.retain(|header| header["key"] != "authorization");
        }
    }
    let secret = json!({"name": TOKEN_SECRET, "genericSecret": {"secret": {}}});
    Some(SdsFile { source: source.clone(), path, secret, field: "/genericSecret/secret", written: None })
}

/// Makes the static validation context a dynamic one. It keeps the names that the control plane must have.
fn move_ca(bootstrap: &mut Value, source: &CredentialFile, work_dir: &Path) -> Option<SdsFile> {
    let path = work_dir.join("kuma-sds-ca.json");
    let name = ads_cluster(bootstrap)?.pointer(CA_REFERENCE)?["name"].clone();
    let secrets = bootstrap.pointer_mut("/staticResources/secrets")?.as_array_mut()?;
    let secret = secrets.remove(secrets.iter().position(|secret| secret["name"] == name)?);
    ads_cluster(bootstrap)?.pointer_mut(CA_REFERENCE)?["sdsConfig"] = config_source(&path);
    Some(SdsFile { source: source.clone(), path, secret, field: "/validationContext/trustedCa", written: None })
}

/// The cluster of ADS and HDS; `None` with Google's gRPC client.
pub(crate) fn ads_cluster(bootstrap: &mut Value) -> Option<&mut Value> {
    let name = bootstrap.pointer(ADS_SERVICE)?.pointer("/envoyGrpc/clusterName")?.clone();
    let clusters = bootstrap.pointer_mut("/staticResources/clusters")?.as_array_mut()?;
    clusters.iter_mut().find(|cluster| cluster["name"] == name)
}

/// Makes Envoy watch a file.
pub(crate) fn config_source(path: &Path) -> Value {
    json!({"pathConfigSource": {"path": path.display().to_string()}, "resourceApiVersion": "V3"})
}

fn type_url(extension: &str) -> Value {
    format!("type.googleapis.com/envoy.extensions.{extension}").into()
}
