//! The output of `kumactl export`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, ensure};
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use model::{Kind, registry};
use serde_json::{Value, json};
use store::{MemoryStore, Revision, State};

use crate::documents;
use crate::kumactl::{api_router, kumactl, record, run, serve};

/// What the control plane of the Kubernetes cases holds: the answers lie in the files of the cases.
const OBJECTS: [(Kind, &str, &str); 4] = [
    (registry::MESH, "", "default"),
    (registry::GLOBAL_SECRET, "", "user-token-signing-key-1"),
    (registry::MESH_ACCESS_LOG, "default", "mal-1"),
    (registry::MESH_TIMEOUT, "default", "mt-in-namespace-kuma-test"),
];

fn object_file(dir: &Path, kind: &str, name: &str) -> PathBuf {
    dir.join(format!("kube-input.{kind}.{name}.json"))
}

/// The documents of an export, without the line that tells of the control plane. Their order within a
/// type is that of the store.
fn exported(text: &str) -> Result<Vec<Value>> {
    let mut documents: Vec<Value> = serde_saphyr::from_multiple(text)?;
    documents.retain(|document| !document.is_null());
    documents.sort_by_key(|document| document.to_string());
    Ok(documents)
}

/// Compares all documents but those of the kinds in `left_out`.
async fn compared(address: SocketAddr, args: &[&str], golden: &Path, left_out: &[&str]) -> Result<()> {
    let output = kumactl(address, &[&["export"], args].concat()).await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let mut got = exported(&String::from_utf8_lossy(&output.stdout))?;
    let mut expected = exported(&documents::text(golden))?;
    for documents in [&mut got, &mut expected] {
        documents.retain(|document| !left_out.iter().any(|kind| document["kind"] == *kind));
    }
    ensure!(!got.is_empty(), "nothing is exported: {errors}");
    let pretty = |documents: &[Value]| serde_json::to_string_pretty(documents).unwrap_or_default();
    ensure!(got == expected, "differs: {errors}\n--- got\n{}\n--- expected\n{}", pretty(&got), pretty(&expected));
    Ok(())
}

/// An export in universal form must give back what is in the store.
async fn universal(golden: &Path, args: &[&str]) -> Result<()> {
    let store = MemoryStore::with_state(State::restore(
        Revision(1),
        documents::resources(golden).into_iter().map(Arc::unwrap_or_clone),
    ));
    compared(serve(api_router(Arc::new(store))).await?, args, golden, &[]).await
}

/// The answer to `?format=k8s`: the file of the cases for this resource, if there is one.
async fn kubernetes_object(dir: PathBuf, request: Request, next: Next) -> Response {
    if !request.uri().query().unwrap_or_default().contains("format=k8s") {
        return next.run(request).await;
    }
    let path: Vec<_> = request.uri().path().trim_matches('/').split('/').collect();
    let [.., kind, name] = path.as_slice() else { return next.run(request).await };
    let kind = registry::KINDS.iter().find(|known| known.path == *kind).map_or("", |known| known.name);
    let file = object_file(&dir, kind, name);
    if file.is_file() { documents::text(&file).into_response() } else { next.run(request).await }
}

async fn kubernetes(dir: &Path, golden: &Path, args: &[&str]) -> Result<()> {
    let resources = OBJECTS.map(|(kind, mesh, name)| documents::resource_of(kind, mesh, name, json!({})));
    let state = State::restore(Revision(1), resources);
    let objects = dir.to_owned();
    let objects = from_fn(move |request, next| kubernetes_object(objects.clone(), request, next));
    let router = api_router(Arc::new(MemoryStore::with_state(state))).layer(objects);
    let missing = OBJECTS.iter().filter(|(kind, _, name)| !object_file(dir, kind.name, name).is_file());
    let left_out: Vec<_> =
        missing.map(|(kind, ..)| if kind.name.ends_with("Secret") { "Secret" } else { kind.name }).collect();
    compared(serve(router).await?, args, golden, &left_out).await
}

#[test]
fn export_prints_what_kuma_prints() {
    run("kumactl-export", async |dir, tally| {
        // Kuma exports the keys of a control plane for a federation even without `-a`.
        for (file, args) in [
            ("export.golden.yaml", &["-a"][..]),
            ("export-uni.golden.yaml", &["--format=universal", "--profile=all", "-a"]),
            ("export-no-dp.golden.yaml", &["--profile=no-dataplanes"]),
            (
                "export-uni-federation-with-policies.golden.yaml",
                &["--format=universal", "--profile=federation-with-policies", "-a"],
            ),
            ("export-kube.golden.yaml", &["--format=kubernetes", "--profile=all", "-a"]),
            (
                "export-kube-federation-with-policies.golden.yaml",
                &["--format=kubernetes", "--profile=federation-with-policies", "-a"],
            ),
        ] {
            let golden = dir.join(file);
            let is_kubernetes = file.contains("-kube");
            if !golden.is_file() {
                continue;
            }
            let outcome =
                if is_kubernetes { kubernetes(dir, &golden, args).await } else { universal(&golden, args).await };
            record(tally, file, outcome);
        }
    });
}
