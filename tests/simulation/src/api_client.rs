//! Requests to the REST API, as from an administrator on the machine of the control plane.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use api::Connection;
use api_types::{ApplyReport, PropagationTotal};
use axum::Router;
use axum::body::Body;
use http::{Method, Request, header};
use http_body_util::BodyExt;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tower::ServiceExt;

/// The API of a simulated control plane. Each method fails unless the status of its response is a success.
#[derive(Clone, Debug)]
pub struct ApiClient(pub(crate) Router);

impl ApiClient {
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        decode(&self.send(Method::GET, path, Body::empty()).await?)
    }

    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &Value) -> Result<T> {
        decode(&self.send(Method::POST, path, body.to_string().into()).await?)
    }

    /// Writes resources in one transaction.
    pub async fn apply(&self, resources: &[Value]) -> Result<ApplyReport> {
        self.post("/apply", &json!({"apply": resources})).await
    }

    /// Waits until all connected proxies run a revision, as `kumactl wait` does.
    pub async fn wait_for_revision(&self, revision: u64) -> Result<()> {
        let path = format!("/propagation?revision={revision}&wait=25s");
        let read = async || self.get::<PropagationTotal>(&path).await;
        test_support::until("all proxies run the revision", read, |total| total.complete).await.map(drop)
    }

    pub(crate) async fn issue_token(&self, proxy: &str, workload: &str) -> Result<String> {
        let request = json!({"mesh": "default", "name": proxy, "workload": workload, "validFor": "24h"});
        self.send(Method::POST, "/tokens/dataplane", request.to_string().into()).await
    }

    async fn send(&self, method: Method, path: &str, body: Body) -> Result<String> {
        let connection = Connection { peer: (Ipv4Addr::LOCALHOST, 40000).into(), tls: false, is_owner_trusted: true };
        let request = Request::builder()
            .method(&method)
            .uri(path)
            .header(header::HOST, "localhost:5681")
            .header(header::CONTENT_TYPE, "application/json")
            .extension(connection);
        let (head, body) = self.0.clone().oneshot(request.body(body)?).await?.into_parts();
        let text = String::from_utf8(body.collect().await?.to_bytes().into())?;
        ensure!(head.status.is_success(), "{method} {path}: {}: {text}", head.status);
        Ok(text)
    }
}

fn decode<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).with_context(|| format!("unexpected response: {text}"))
}
