//! One API server for several cases of a test. Starting one costs several times as much as a case.

use std::borrow::Borrow;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use test_support::{WAIT_TIMEOUT, poll};
use tokio::runtime::{Builder, Runtime};

use crate::TestCluster;
use crate::credentials::base64;

/// A cluster, or a fixture that contains one, on which cases run one after another.
///
/// Each case has its own runtime, so its tasks end with it. Everything that it has created is then deleted. Changes to
/// objects of the setup are not undone: a case that makes one must be the last.
pub struct SharedCluster<F> {
    fixture: F,
    /// The revision of etcd after the setup.
    setup_revision: u64,
    runtime: Runtime,
}

impl<F: Borrow<TestCluster>> SharedCluster<F> {
    /// Runs `setup`. `None` if that has reported the test as skipped.
    ///
    /// # Panics
    /// When etcd does not answer.
    pub fn start(setup: impl Future<Output = Option<F>>) -> Option<Self> {
        let runtime = new_runtime();
        let fixture = runtime.block_on(setup)?;
        let setup_revision = runtime.block_on(read_revision(fixture.borrow())).expect("etcd answers");
        Some(Self { fixture, setup_revision, runtime })
    }

    /// Prints the name of a case, runs it and cleans up.
    ///
    /// # Panics
    /// When the case does, or etcd does not answer.
    pub fn run(&self, case: impl AsyncFnOnce(&F)) {
        println!("case {}", std::any::type_name_of_val(&case));
        new_runtime().block_on(case(&self.fixture));
        // Repeated, because the API server may still be working on a last request of the case.
        let delete = async || delete_created_after(self.fixture.borrow(), self.setup_revision).await;
        let deleted = poll("no object of the case is left", WAIT_TIMEOUT, delete, |count| *count == 0);
        self.runtime.block_on(deleted).expect("the cluster is cleaned up");
    }
}

fn new_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime can be built")
}

async fn read_revision(cluster: &TestCluster) -> Result<u64> {
    let answer = call_etcd(cluster, "range", &json!({"key": base64("/")})).await?;
    Ok(answer["header"]["revision"].as_str().context("etcd names no revision")?.parse()?)
}

/// Deletes objects directly in etcd, where no finalizer or webhook can keep them. Returns their number.
async fn delete_created_after(cluster: &TestCluster, revision: u64) -> Result<usize> {
    let key = base64("/registry/");
    let range_end = base64("/registry0");
    let query = json!({"key": key, "range_end": range_end, "keys_only": true, "min_create_revision": revision + 1});
    let answer = call_etcd(cluster, "range", &query).await?;
    let entries = answer["kvs"].as_array().map(Vec::as_slice).unwrap_or_default();
    // etcd's default limit is 128 operations in a transaction.
    for entries in entries.chunks(100) {
        let deletions: Vec<_> = entries.iter().map(|it| json!({"request_delete_range": {"key": it["key"]}})).collect();
        call_etcd(cluster, "txn", &json!({"success": deletions})).await?;
    }
    Ok(entries.len())
}

/// Calls a method of etcd's JSON gateway: <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>.
async fn call_etcd(cluster: &TestCluster, method: &str, body: &Value) -> Result<Value> {
    let request = sandbox::http_client().build()?.post(format!("{}/v3/kv/{method}", cluster.etcd_url));
    Ok(request.json(body).send().await?.error_for_status()?.json().await?)
}
