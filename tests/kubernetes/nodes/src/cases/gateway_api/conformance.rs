//! The official conformance suite and the CRDs of the Gateway API. Both come from the Go modules that
//! `tests/kubernetes/conformance` pins.

use std::path::Path;

use anyhow::{Context, Result, anyhow};
use images::{Files, Image};

use crate::harness::{Cluster, Namespace, has_condition, run_with};

const MODULE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../conformance");
/// The images that the manifests of the suite name, each with the program that stands in for it. Only tests of UDP call CoreDNS.
const IMAGES: [(&str, &str); 5] = [
    ("gateway-api/echo-advanced:v1.5.1", "echo"),
    ("gateway-api/echo-basic:v1.5.1", "echo-basic"),
    ("gateway-api/echo-basic:v1.6.0-dev.2", "echo-basic"),
    ("gateway-api/echo-basic:v1.6.0-dev.3", "echo-basic"),
    ("coredns/coredns:v1.12.2", "echo-basic"),
];
/// The numbers of tests in the pinned version. A skipped test would not fail the suite.
const MESH_TESTS: usize = 22;
const GATEWAY_TESTS: usize = 122;

async fn go(arguments: &[&str]) -> Result<String> {
    run_with(Path::new("env"), &[&["CGO_ENABLED=0", "go", "-C", MODULE], arguments].concat(), "").await
}

/// Downloads the modules. A cluster has no network.
pub(crate) async fn download() -> Result<()> {
    go(&["mod", "download"]).await.map(drop).context("the Gateway API cases need Go 1.26 and a module proxy")
}

/// Installs the CRDs from the experimental channel, which has all fields.
pub(crate) async fn install_crds(cluster: &Cluster) -> Result<()> {
    let module = go(&["list", "-m", "-f", "{{.Dir}}", "sigs.k8s.io/gateway-api"]).await?;
    let plurals = "referencegrants grpcroutes httproutes tlsroutes tcproutes backendtlspolicies listenersets gateways gatewayclasses";
    for plural in plurals.split(' ') {
        let file =
            format!("--filename={}/config/crd/experimental/gateway.networking.k8s.io_{plural}.yaml", module.trim());
        cluster.kubectl(&["apply", "--server-side", "--force-conflicts", &file], "").await?;
        let path = format!("/apis/gateway.networking.k8s.io/v1/{plural}");
        cluster.until("the CRD is served", &path, |_| true).await?;
    }
    let class = "/apis/gateway.networking.k8s.io/v1/gatewayclasses/kuma";
    cluster.until("the GatewayClass is accepted", class, |it| has_condition(it, "Accepted")).await.map(drop)
}

async fn import_images(cluster: &Cluster) -> Result<()> {
    let directory = tempfile::tempdir().context("could not create a directory")?;
    go(&["build", "-o", &directory.path().to_string_lossy(), "./echo", "tool"]).await?;
    let mut files = Files::default();
    for name in ["echo", "echo-basic"] {
        files.add_program(&directory.path().join(name), &format!("/usr/bin/{name}"))?;
    }
    files.add_link("/usr/bin/client", "echo");
    let mut image = Image { files, command: Vec::new(), user: "1000:1000".to_owned() };
    for (name, program) in IMAGES {
        image.command = vec![format!("/usr/bin/{program}")];
        let archive = directory.path().join("image.tar");
        images::write(&image, &format!("registry.k8s.io/{name}"), &archive)?;
        cluster.import_image(&archive).await?;
    }
    Ok(())
}

/// Runs the profiles MESH-HTTP and MESH-GRPC with all their features.
pub(crate) async fn mesh(ns: &Namespace) -> Result<()> {
    run_suite(ns, "TestMesh", MESH_TESTS).await
}

/// Runs the profiles GATEWAY-HTTP, -GRPC, -TLS and -TCP. The backends have no sidecars.
pub(crate) async fn gateway(ns: &Namespace) -> Result<()> {
    run_suite(ns, "TestGateway", GATEWAY_TESTS).await
}

async fn run_suite(ns: &Namespace, test: &str, expected: usize) -> Result<()> {
    install_crds(&ns.cluster).await?;
    import_images(&ns.cluster).await?;
    let log = ns.cluster.directory.join(format!("{test}.log"));
    ns.cluster
        .say(format!("running the suite; its first compilation takes some minutes. Its log is {}", log.display()));
    let script = format!(
        "CGO_ENABLED=0 go -C '{MODULE}' test -vet=off -count=1 -timeout=45m -v -run={test} . -report-output=\"$0.yaml\" \
         -organization=local -project=kuma -url=https://example.com -contact=none -version={} >\"$0\" 2>&1",
        env!("CARGO_PKG_VERSION")
    );
    let has_passed = run_with(Path::new("sh"), &["-c", &script, &log.to_string_lossy()], "").await.is_ok();
    let output =
        String::from_utf8_lossy(&std::fs::read(&log).context("could not read the log of the suite")?).into_owned();
    let results: Vec<_> = output.lines().filter_map(|line| line.strip_prefix("    --- ")).collect();
    results.iter().filter(|line| !line.starts_with("SKIP")).for_each(|line| ns.cluster.say(format!("  {line}")));
    if !has_passed {
        let end = &output[output.floor_char_boundary(output.len().saturating_sub(3000))..];
        let setup = if results.is_empty() { end } else { "" };
        return Err(anyhow!("the suite failed; with --keep, its log stays in {}\n{setup}", log.display()));
    }
    ns.expect("passed tests", results.iter().filter(|line| line.starts_with("PASS")).count(), expected);
    Ok(())
}
