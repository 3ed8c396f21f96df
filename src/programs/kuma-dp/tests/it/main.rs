//! The agent as a process: what other users of its machine see of it.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use axum::Router;
use axum::routing::post;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use server::http::Json;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

const TOKEN: &str = "eyJhbGciOiJSUzI1NiJ9.eyJOYW1lIjoiIn0.c2VjcmV0";

/// Something that is run as Envoy is, and tells what variables and files it inherited.
const ENVOY: &str = "#!/bin/sh
[ \"$1\" = --version ] && echo 'envoy  version: 1/1.40.0/Clean/RELEASE/BoringSSL' && exit
cd \"$0.output\"
env > variables
ls -l /proc/$$/fd > seen && mv seen files
exec sleep 600
";

/// What stands in the work directory of a running agent, beside what Envoy makes.
const FILES: [&str; 4] = ["bootstrap.yaml", "web", "kuma-al-web-default.sock", "kuma-mh-web-default.sock"];

/// A control plane that answers the bootstrap request, and tells what was asked.
async fn control_plane() -> (String, mpsc::UnboundedReceiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let (asked, requests) = mpsc::unbounded_channel();
    let answer = async move |request: String| {
        let request: Value = serde_json::from_str(&request).unwrap();
        asked.send(request).unwrap();
        let networking = json!({"networking": {"address": "127.0.0.1"}});
        Json(json!({"bootstrap": STANDARD.encode("node: {}"), "kumaSidecarConfiguration": networking}))
    };
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/bootstrap", post(answer))).await });
    (address, requests)
}

fn free_port() -> String {
    sandbox::free_port().unwrap().to_string()
}

/// Starts the agent under an umask that hides nothing, with its token on the command line.
async fn start(control_plane: &str, dir: &Path) -> Child {
    let envoy = dir.join("envoy");
    std::fs::create_dir(dir.join("envoy.output")).unwrap();
    std::fs::write(&envoy, ENVOY).unwrap();
    std::fs::set_permissions(&envoy, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "umask 000; exec \"$@\"", "sh", env!("CARGO_BIN_EXE_kuma-dp"), "run"]);
    command.args(["--name=web", "--mesh=default", "--dataplane-token", TOKEN, "--cp-address", control_plane]);
    command.arg("--binary-path").arg(envoy).arg("--work-dir").arg(dir.join("work"));
    command.args(["--dns-proxy-port", &free_port()]).env("KUMA_READINESS_PORT", free_port());
    command.envs([("OTEL_EXPORTER_OTLP_HEADERS", "secret"), ("ENVOY_UID", "0"), ("MINE", "1")]);
    command.env("KUMA_DATAPLANE_RUNTIME_ENVOY_VARIABLES", "MINE");
    command.stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap()
}

fn command_line(pid: u32) -> String {
    std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default().replace('\0', " ")
}

/// Whether the agent has made all its files. A socket is made in a hidden directory, which is removed a moment after
/// the socket has appeared.
fn is_complete(work: &Path) -> bool {
    let is_hidden = |entry: std::fs::DirEntry| entry.file_name().as_encoded_bytes().starts_with(b".");
    FILES.iter().all(|file| work.join(file).exists()) && !std::fs::read_dir(work).unwrap().flatten().any(is_hidden)
}

#[tokio::test]
async fn neither_the_token_nor_a_file_is_for_other_users() {
    let dir = tempfile::tempdir().unwrap();
    let (address, mut requests) = control_plane().await;
    let mut agent = start(&address, dir.path()).await;
    let pid = agent.id().unwrap();
    assert_eq!(requests.recv().await.unwrap()["dataplaneToken"], TOKEN);

    let own = command_line(pid);
    assert!(own.contains("--name=web") && !own.contains(TOKEN), "the same process, without the token: {own}");
    let work = dir.path().join("work");
    let inherited = dir.path().join("envoy.output/files");
    let has_files = async || {
        assert!(agent.try_wait().unwrap().is_none(), "the agent ended");
        is_complete(&work) && inherited.exists()
    };
    test_support::eventually("the files are written", has_files).await.unwrap();
    for entry in std::fs::read_dir(&work).unwrap().flatten() {
        let mode = entry.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(mode, if entry.path().is_dir() { 0o700 } else { 0o600 }, "{}: {mode:o}", entry.path().display());
    }
    let inherited = std::fs::read_to_string(inherited).unwrap();
    assert!(!inherited.contains("token"), "{inherited}");
    let variables = std::fs::read_to_string(dir.path().join("envoy.output/variables")).unwrap();
    assert!(variables.contains("ENVOY_UID=0\n") && variables.contains("MINE=1\n"), "{variables}");
    assert!(!variables.contains("KUMA") && !variables.contains("secret"), "{variables}");

    kill(Pid::from_raw(pid.try_into().unwrap()), Signal::SIGTERM).unwrap();
    assert!(agent.wait().await.unwrap().success());
}
