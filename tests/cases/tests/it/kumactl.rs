//! The output of `kumactl`, run as a program against the real API or against a canned answer.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use api::{ApiState, Connection, Settings};
use axum::{Extension, Router};
use cases::{Tally, family_dir};
use model::labels::Site;
use model::{Resource, registry};
use serde_json::Value;
use store::{MemoryStore, Revision, State, Store};

use crate::documents;

/// The time at which Kuma runs these cases.
const NOW: &str = "2008-04-01T16:05:36.995Z";

/// The program, as `cargo build --workspace` has built it. To build it alone would compile its dependencies again, with other features.
fn program() -> PathBuf {
    let this = std::env::current_exe().expect("the path of this test");
    let program = this.ancestors().nth(2).expect("the directory of programs").join("kumactl");
    assert!(program.is_file(), "kumactl is not built: run `cargo build --workspace`");
    program
}

/// A server on a free port of this host.
pub(crate) async fn serve(router: Router) -> Result<SocketAddr> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move { axum::serve(listener, router).await });
    Ok(address)
}

/// The real API over a store with these resources.
pub(crate) async fn control_plane(resources: Vec<Arc<Resource>>) -> Result<(Arc<MemoryStore>, SocketAddr)> {
    let resources = resources.into_iter().map(Arc::unwrap_or_clone);
    let store = Arc::new(MemoryStore::with_state(State::restore(Revision(1), resources)));
    let router = api_router(store.clone());
    Ok((store, serve(router).await?))
}

/// The real API over a store, for a client on the same machine.
pub(crate) fn api_router(store: Arc<MemoryStore>) -> Router {
    let settings = Settings { site: Site::universal_zone("default"), ..Settings::default() };
    let local = Connection { peer: ([127, 0, 0, 1], 40000).into(), tls: false, is_owner_trusted: true };
    api::router(ApiState::new(store, settings)).layer(Extension(local))
}

/// Runs a command line against a server, in a configuration directory of its own.
pub(crate) async fn kumactl(address: SocketAddr, args: &[&str]) -> Result<Output> {
    let config = std::env::temp_dir().join(format!("kumactl-cases-{}", address.port()));
    let text = format!(
        "contexts:\n- {{name: it, controlPlane: it}}\ncontrolPlanes:\n- name: it\n  coordinates:\n    apiServer: {{url: \
         'http://{address}'}}\ncurrentContext: it\n"
    );
    std::fs::write(&config, text)?;
    let mut command = tokio::process::Command::new(program());
    command.arg("--config-file").arg(&config).args(["--now", NOW]).args(args).env("TZ", "UTC");
    let output = command.output().await;
    std::fs::remove_file(&config)?;
    Ok(output?)
}

/// Standard output must be exactly the file.
fn compare(output: &Output, golden: &Path) -> Result<()> {
    compare_as(output, golden, |text| text.trim().to_owned())
}

/// As [`compare`], but items may come in another order: Kuma's tests list a store in the order of writing,
/// every API by name.
fn compare_list(output: &Output, golden: &Path) -> Result<()> {
    compare_as(output, golden, |text| {
        let mut lines: Vec<_> = text.trim().lines().map(|line| line.trim_end_matches(',')).collect();
        lines.sort_unstable();
        lines.join("\n")
    })
}

fn compare_as(output: &Output, golden: &Path, form: impl Fn(&str) -> String) -> Result<()> {
    let got = String::from_utf8_lossy(&output.stdout);
    let expected = documents::text(golden);
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(form(&got) == form(&expected), "differs: {errors}\n--- got\n{got}\n--- expected\n{expected}");
    Ok(())
}

async fn compared(address: SocketAddr, args: &[&str], golden: &Path) -> Result<()> {
    compare(&kumactl(address, args).await?, golden)
}

pub(crate) fn run(family: &str, cases: impl AsyncFnOnce(&Path, &mut Tally)) {
    let Some(dir) = family_dir(family) else { return };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let mut tally = Tally::default();
    runtime.block_on(cases(&dir, &mut tally));
    tally.finish(family);
}

pub(crate) fn record(tally: &mut Tally, case: &str, outcome: Result<()>) {
    tally.record(case, outcome.map_err(|e| format!("{e:#}")));
}

/// Every golden file of a directory, with its stem and what follows the stem.
fn goldens(dir: &Path) -> Vec<(String, &'static str, PathBuf)> {
    let suffixes = [".pagination.golden.txt", ".golden.txt", ".golden.json", ".golden.yaml"];
    let mut found = Vec::new();
    for suffix in suffixes {
        for (stem, path) in documents::stems(dir, suffix) {
            if !stem.ends_with(".pagination") {
                found.push((stem, suffix, path));
            }
        }
    }
    found
}

async fn get_case(input: &Path, stem: &str, suffix: &str, golden: &Path, is_single: bool) -> Result<()> {
    let mut resources = documents::resources(input);
    // Kuma's store gives these resources its own time, which is that of no clock.
    for resource in &mut resources {
        let meta = &mut Arc::make_mut(resource).meta;
        (meta.creation_time, meta.modification_time) = (documents::no_time(), documents::no_time());
    }
    let name = resources.first().map(|r| r.key.name.to_string()).context("a resource")?;
    // Kuma's client reads its store without asking for the mesh.
    let missing = resources.iter().map(|r| r.key.mesh.to_string()).find(|name| !name.is_empty());
    resources.extend(missing.map(|name| mesh(&name)));
    let (_, address) = control_plane(resources).await?;
    let what = stem.strip_prefix("get-").context("the name of a case begins with get-")?;
    let format = if suffix.ends_with("json") {
        "-ojson"
    } else if suffix.ends_with("yaml") {
        "-oyaml"
    } else {
        "-otable"
    };
    let mut args = vec!["get", what];
    if is_single {
        args.push(&name);
    }
    args.push(format);
    if suffix.contains("pagination") {
        args.extend(["--size", "1"]);
    }
    let output = kumactl(address, &args).await?;
    if is_single { compare(&output, golden) } else { compare_list(&output, golden) }
}

#[test]
fn get_prints_what_kuma_prints() {
    run("kumactl-get", async |dir, tally| {
        for (directory, is_single) in [("get", true), ("list", false)] {
            let dir = dir.join(directory);
            for (stem, suffix, golden) in goldens(&dir) {
                let ending = if is_single { "golden.yaml" } else { "input.yaml" };
                let input = dir.join(format!("{stem}.{ending}"));
                let outcome = get_case(&input, &stem, suffix, &golden, is_single).await;
                record(tally, &format!("{stem}{suffix}"), outcome);
            }
        }
    });
}

fn mesh(name: &str) -> Arc<Resource> {
    Arc::new(documents::resource_of(registry::MESH, "", name, serde_json::json!({})))
}

/// What a store dump says of a resource besides what the control plane computes. That includes the `mode` of a new Mesh.
fn written(resource: &Resource) -> (String, Value) {
    let mut document: Value = serde_json::from_str(&model::document::render(resource)).unwrap_or_default();
    if let Some(fields) = document.as_object_mut() {
        fields
            .retain(|name, _| !["creationTime", "modificationTime", "labels", "kri", "mode"].contains(&name.as_str()));
    }
    (resource.key.to_string(), document)
}

const COPIES: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/kumactl-apply");

/// Copies a file or directory. Some Meshes end with the removed field `mtls`, which Kuma drops and we refuse.
fn without_mtls(input: &Path, parent: &Path) -> PathBuf {
    let copy = parent.join(input.file_name().expect("a name"));
    std::fs::create_dir_all(parent).expect("a directory");
    if input.is_dir() {
        documents::stems(input, "").iter().for_each(|(_, file)| drop(without_mtls(file, &copy)));
    } else {
        std::fs::write(&copy, documents::text(input).split("\nmtls:").next().unwrap_or_default()).expect("a copy");
    }
    copy
}

async fn apply_golden(dir: &Path, stem: &str) -> Result<()> {
    let (store, address) = control_plane(vec![mesh("default")]).await?;
    let input = without_mtls(&dir.join(format!("{stem}.input.yaml")), Path::new(COPIES));
    let output = kumactl(address, &["apply", "-f", &input.to_string_lossy()]).await?;
    compare(&output, &dir.join(format!("{stem}.golden.stdout.txt")))?;
    let state = store.snapshot();
    for expected in documents::resources(&dir.join(format!("{stem}.golden.store.yaml"))) {
        let got = state.get(&expected.key).with_context(|| format!("{} is not in the store", expected.key))?;
        ensure!(written(got) == written(&expected), "{:?} is not {:?}", written(got), written(&expected));
    }
    Ok(())
}

/// A document that cannot be read is refused, and nothing is written.
async fn apply_refused(input: &Path) -> Result<()> {
    let (store, address) = control_plane(vec![mesh("default")]).await?;
    let before = store.snapshot().revision();
    let output = kumactl(address, &["apply", "-f", &input.to_string_lossy()]).await?;
    ensure!(!output.status.success() && !output.stderr.is_empty(), "it was not refused");
    ensure!(store.snapshot().revision() == before, "something was written");
    Ok(())
}

/// Applies a file or directory; these names must then be in the store.
async fn apply_and_find(args: &[&str], names: &[&str]) -> Result<()> {
    let (store, address) = control_plane(vec![mesh("default")]).await?;
    let output = kumactl(address, args).await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let state = store.snapshot();
    for name in names {
        let (kind, name) = name.split_once('/').context("type and name")?;
        let kind = registry::by_name(kind).context("a type")?;
        if !state.list_kind(kind).any(|resource| &*resource.key.name == name) {
            bail!("{kind} {name} is not in the store");
        }
    }
    Ok(())
}

#[test]
fn apply_does_and_prints_what_kuma_does() {
    run("kumactl-apply", async |dir, tally| {
        let golden = dir.join("golden");
        for (stem, input) in documents::stems(&golden, ".input.yaml") {
            let is_refused = golden.join(format!("{stem}.golden.stderr.txt")).is_file();
            let outcome = if is_refused { apply_refused(&input).await } else { apply_golden(&golden, &stem).await };
            record(tally, &stem, outcome);
        }
        let template = dir.join("apply-many-dataplane-template.yaml");
        let golden = dir.join("apply-many-dataplane-template.golden.yaml");
        let template = template.to_string_lossy();
        let dry_run = async {
            let (_, address) = control_plane(Vec::new()).await?;
            compared(address, &["apply", "-f", &template, "-v", "address=2.2.2.2", "--dry-run"], &golden).await
        };
        record(tally, "apply-many-dataplane-template", dry_run.await);
        let template = without_mtls(&dir.join("apply-mesh-template.yaml"), Path::new(COPIES));
        let args = ["apply", "-f", &template.to_string_lossy(), "-v", "name=meshinit", "-v", "type=Mesh"];
        record(tally, "apply-mesh-template", apply_and_find(&args, &["Mesh/meshinit"]).await);
        let directory = without_mtls(&dir.join("apply-dir"), Path::new(COPIES));
        let args = ["apply", "-f", &directory.to_string_lossy()];
        record(tally, "apply-dir", apply_and_find(&args, &["Mesh/sample", "Dataplane/sample"]).await);
    });
}

/// A server that answers every path with one document.
async fn canned(body: Value) -> Result<SocketAddr> {
    serve(
        Router::new().fallback(move || std::future::ready(([("content-type", "application/json")], body.to_string()))),
    )
    .await
}

#[test]
fn inspect_prints_what_kuma_prints() {
    run("kumactl-inspect", async |dir, tally| {
        for (stem, response) in documents::stems(dir, "-dataplane.server-response.json") {
            let case = format!("{stem}-dataplane");
            let dataplane = async {
                let body = serde_json::from_str(&documents::text(&response))?;
                let golden = dir.join(format!("{case}.golden.txt"));
                compared(canned(body).await?, &["inspect", "dataplane", "backend-1"], &golden).await
            };
            record(tally, &case, dataplane.await);
        }
        let policy = async {
            let item = |name: &str| serde_json::json!({"type": "Dataplane", "mesh": "default", "name": name});
            let items = [item("foo"), item("bar"), item("baz")];
            let body = serde_json::json!({"total": 3, "items": items, "next": null});
            let args = ["inspect", "meshtrafficpermission", "tt1", "--new-api"];
            compared(canned(body).await?, &args, &dir.join("inspect-mtp-dp.golden.txt")).await
        };
        record(tally, "inspect-mtp-dp", policy.await);
    });
}
