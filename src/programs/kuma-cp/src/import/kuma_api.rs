//! Reads all resources of a running Kuma with GET requests. Its API has no snapshots, and pages by offset.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use identity::client_tls::{Trust, client_config};
use reqwest::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::adoption::KumaData;
use crate::cli::ImportFlags;

/// The largest page that Kuma serves.
const PAGE_SIZE: usize = 1000;
/// Pages overlap by this many items, so that deletions cause no gap. After more deletions, an earlier page is read.
const OVERLAP: usize = 100;
/// How often everything is read if users keep writing. Then the import fails.
const ATTEMPTS_MAX: usize = 5;
/// Kuma loads a whole list for each page. The import fails if that takes longer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// These change whenever proxies come and go, and are brought up to date when the proxies reconnect.
const VOLATILE: [&str; 5] = ["Dataplane", "DataplaneInsight", "MeshService", "Workload", "ZoneInsight"];

const SLOW: &str = "Kuma did not answer: try again, or use --from-database for thousands of proxies";

struct KumaApi {
    client: reqwest::Client,
    url: String,
    token: Option<String>,
}

/// An item of `/_resources`.
#[derive(Deserialize)]
struct ResourceType {
    name: String,
    path: String,
    scope: String,
}

#[derive(Deserialize)]
struct Page {
    items: Vec<Value>,
    next: Option<String>,
}

/// Reads until what users write was the same before and after the other resources were read.
///
/// # Errors
/// If a request fails, or the resources keep changing.
pub(super) async fn read(url: &str, flags: &ImportFlags) -> Result<KumaData> {
    let api = KumaApi::new(url, flags)?;
    let index: Value = api.get("/").await?;
    check_version(index["basedOnKuma"].as_str().or(index["version"].as_str()).unwrap_or_default())?;
    let mut types: Vec<ResourceType> =
        serde_json::from_value(api.get::<Value>("/_resources").await?["resources"].clone())?;
    types.retain(|it| VOLATILE.contains(&it.name.as_str()) || !it.name.ends_with("Insight"));
    let (volatile, written): (Vec<_>, Vec<_>) = types.into_iter().partition(|it| VOLATILE.contains(&it.name.as_str()));
    let mut before = BTreeMap::new();
    api.each(&written, |document| before.extend([content(&document)])).await?;
    let mut changed = String::new();
    for _ in 0..ATTEMPTS_MAX {
        let mut data = KumaData::default();
        let mut after = BTreeMap::new();
        api.each(&volatile, |document| data.add(document)).await?;
        let add = |document| {
            after.extend([content(&document)]);
            data.add(document);
        };
        api.each(&written, add).await?;
        let Some(name) = before.keys().chain(after.keys()).find(|name| before.get(*name) != after.get(*name)) else {
            data.set_cluster_id(index["clusterId"].as_str().unwrap_or_default());
            data.config = Some(api.get("/config").await?);
            return Ok(data);
        };
        changed.clone_from(name);
        before = after;
    }
    bail!("resources keep changing, such as {changed}: pause what writes them, or use --from-database")
}

/// Refuses versions before 3.0. Development builds have the version 0.
pub(super) fn check_version(version: &str) -> Result<()> {
    let is_older = version.starts_with("1.") || version.starts_with("2.");
    ensure!(!is_older, "this is Kuma {version}: upgrade it to 3.0, or convert its resources with `kumactl convert`");
    Ok(())
}

/// The name of a resource, and the part of it that users write.
fn content(document: &Value) -> (String, Value) {
    let mut fields = document.as_object().cloned().unwrap_or_default();
    fields.retain(|field, _| !["status", "modificationTime"].contains(&field.as_str()));
    (["type", "mesh", "name"].map(|field| document[field].as_str().unwrap_or_default()).join("/"), fields.into())
}

impl KumaApi {
    fn new(url: &str, flags: &ImportFlags) -> Result<Self> {
        let is_https = url.starts_with("https://");
        ensure!(is_https || url.starts_with("http://"), "--from-api: expected a URL such as http://localhost:5681");
        let read = |file: &Path| text_files::read(file).with_context(|| format!("could not read {}", file.display()));
        let trust = flags.ca_cert_file.as_deref().map(read).transpose()?.map_or(Trust::System, Trust::Pem);
        let client = if is_https {
            http_client::connect_directly(client_config(&trust, None)?)
        } else {
            http_client::connect_without_tls()
        };
        let token = flags.token_file.as_deref().map(read).transpose()?;
        Ok(Self { client: client.timeout(REQUEST_TIMEOUT).build()?, url: url.trim_end_matches('/').to_owned(), token })
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let mut request = self.client.get(format!("{}{path}", self.url));
        if let Some(token) = &self.token {
            request = request.bearer_auth(token.trim());
        }
        let remedy = if path == "/" { "check the address, and --ca-cert-file for https" } else { SLOW };
        let response = request.send().await.context(remedy)?;
        match response.status() {
            StatusCode::OK => {
                serde_json::from_slice(&response.bytes().await.context(remedy)?).with_context(|| format!("GET {path}"))
            }
            status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                bail!("GET {path}: {status}: pass the token of an administrator with --token-file")
            }
            status => bail!("GET {path}: {status}: {}", model::shortened(response.text().await?)),
        }
    }

    /// Visits the resources of these types. Kuma has no lists across meshes.
    async fn each(&self, types: &[ResourceType], mut visit: impl FnMut(Value)) -> Result<()> {
        let mut meshes = Vec::new();
        self.list("/meshes", |mesh| meshes.extend(mesh["name"].as_str().map(|name| format!("/meshes/{name}")))).await?;
        for ResourceType { path, scope, .. } in types {
            for prefix in if scope == "Mesh" { meshes.clone() } else { vec![String::new()] } {
                self.list(&format!("{prefix}/{path}"), &mut visit).await?;
            }
        }
        Ok(())
    }

    async fn list(&self, path: &str, visit: impl FnMut(Value)) -> Result<()> {
        visit_pages(async |offset| self.get(&format!("{path}?size={PAGE_SIZE}&offset={offset}")).await, visit).await
    }
}

/// Visits each item of a sorted list once. It misses none that exists all the time.
async fn visit_pages(mut page_at: impl AsyncFnMut(usize) -> Result<Page>, mut visit: impl FnMut(Value)) -> Result<()> {
    let mut seen = BTreeSet::new();
    let mut offset = 0;
    loop {
        let Page { items, next } = page_at(offset).await?;
        if offset > 0 && !items.iter().any(|item| seen.contains(&item["name"].to_string())) {
            offset -= PAGE_SIZE - OVERLAP;
            continue;
        }
        ensure!(
            next.is_none() || items.len() == PAGE_SIZE,
            "Kuma's API did not return pages of {PAGE_SIZE} items: use --from-database"
        );
        items.into_iter().filter(|item| seen.insert(item["name"].to_string())).for_each(&mut visit);
        if next.is_none() {
            return Ok(());
        }
        offset += PAGE_SIZE - OVERLAP;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn deletions_between_pages_hide_no_item() {
        for deleted in [0, 1, OVERLAP, PAGE_SIZE] {
            let all: Vec<_> = (0..2500).map(|number| serde_json::json!({"name": number})).collect();
            let mut gone = 0;
            let mut visited = Vec::new();
            let page_at = async |offset| {
                let rest = all.get(std::mem::replace(&mut gone, deleted) + offset..).unwrap_or_default();
                let items = rest.iter().take(PAGE_SIZE).cloned().collect();
                Ok(Page { items, next: (rest.len() > PAGE_SIZE).then(String::new) })
            };
            visit_pages(page_at, |item| visited.push(item)).await.unwrap();
            assert!(visited == all, "{deleted}");
        }
    }
}
