//! Starts a real Kubernetes API server with its etcd for tests, on free ports of this machine.
//!
//! The cluster has no nodes and no controllers. Pods never start, nothing creates endpoints or default service accounts, and
//! objects are not deleted with their owners. A test that needs these effects produces them itself.
//!
//! - `programs` provides the binaries of Kubernetes.
//! - `credentials` creates the cluster's certificates and keys, and the tokens of its users.
//! - `shared` lets several test cases use one API server, because starting one is slow.

mod credentials;
mod programs;
mod shared;

use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use http::{Method, Request};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use sandbox::Process;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::eventually;

pub use programs::programs;
pub use shared::SharedCluster;

/// How long a server may take to start. It takes a few seconds on a machine that does nothing else.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A running API server. It is killed when it is dropped.
pub struct TestCluster {
    directory: TempDir,
    programs: PathBuf,
    etcd_url: String,
    address: SocketAddrV4,
    authority: String,
    api_server: Process,
    // Ends after the API server, which would complain of its absence.
    _etcd: Process,
}

impl TestCluster {
    /// Starts an empty cluster. `None` if Kubernetes cannot be installed here: the test is then reported as skipped.
    ///
    /// # Panics
    /// When a server does not start, and in CI when Kubernetes cannot be installed.
    pub async fn start_or_skip() -> Option<Self> {
        let programs = programs().await.inspect_err(|error| test_support::skip(format!("{error:#}"))).ok()?;
        Some(Self::start(programs).await.unwrap_or_else(|error| panic!("the API server does not start: {error:#}")))
    }

    /// Starts an empty cluster from the directory that [`programs`] returns.
    ///
    /// # Errors
    /// When a server does not start; with the end of its log.
    pub async fn start(programs: PathBuf) -> Result<Self> {
        Self::start_at(programs, Ipv4Addr::LOCALHOST).await
    }

    /// The same at another address of this machine than loopback, from which nodes and Pods reach it as well.
    ///
    /// # Errors
    /// When a server does not start; with the end of its log.
    pub async fn start_at(programs: PathBuf, address: Ipv4Addr) -> Result<Self> {
        // An error says that this process has chosen its TLS implementation before.
        rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
        let directory =
            tempfile::Builder::new().prefix("kuma-cluster-").tempdir().context("could not make a directory")?;
        let authority = credentials::write(directory.path(), address)?;
        let [client_port, peer_port, port] = sandbox::free_ports()?;
        let [etcd_url, peer_url] = [client_port, peer_port].map(|port| format!("http://127.0.0.1:{port}"));
        let arguments = [
            format!("--data-dir={}", directory.path().join("etcd").display()),
            format!("--listen-client-urls={etcd_url}"),
            format!("--advertise-client-urls={etcd_url}"),
            format!("--listen-peer-urls={peer_url}"),
            format!("--initial-advertise-peer-urls={peer_url}"),
            format!("--initial-cluster=default={peer_url}"),
            "--unsafe-no-fsync".to_owned(),
        ];
        let etcd = process(&programs, "etcd", directory.path(), &arguments)?;
        let address = SocketAddrV4::new(address, port);
        let api_server = start_api_server(&programs, directory.path(), &etcd_url, address)?;
        let mut cluster = Self { directory, programs, etcd_url, address, authority, api_server, _etcd: etcd };
        cluster.wait_until_ready().await?;
        Ok(cluster)
    }

    /// The directory with the keys of the cluster and the logs of its servers.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// A client of the administrator, for the runtime of the caller: it ends with that.
    ///
    /// # Errors
    /// Never, but for faults of the harness.
    pub async fn client(&self) -> Result<Client> {
        Client::try_from(self.config().await?).context("could not make a client")
    }

    /// How the administrator reaches the API server.
    ///
    /// # Errors
    /// Never, but for faults of the harness.
    pub async fn config(&self) -> Result<Config> {
        config(self.address, &self.authority, json!({})).await
    }

    /// How another user reaches the API server, with the rights that access rules give him.
    ///
    /// # Errors
    /// Never, but for faults of the harness.
    pub async fn config_of(&self, user: &str, groups: &[&str]) -> Result<Config> {
        config(self.address, &self.authority, json!({"as": user, "as-groups": groups})).await
    }

    /// A file by which other programs reach the API server as the administrator, as `KUBECONFIG`.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn kubeconfig(&self) -> Result<PathBuf> {
        let path = self.directory.path().join("kubeconfig.json");
        let document = kubeconfig(self.address, &self.authority, json!({})).to_string();
        std::fs::write(&path, document).context("could not write a kubeconfig")?;
        Ok(path)
    }

    /// A request of the administrator: the path as in `/api/v1/namespaces`, and an object for the methods that take one.
    ///
    /// # Errors
    /// What the API server answers; [`kube::Error::Api`] has its reason.
    pub async fn request(&self, method: Method, path: &str, object: &Value) -> Result<Value, kube::Error> {
        let client = self.client().await.map_err(|error| kube::Error::Service(error.into()))?;
        send(&client, method, path, object).await
    }

    /// Creates a namespace with labels, and the service account that Pods need there.
    ///
    /// # Errors
    /// What the API server answers.
    pub async fn create_namespace(&self, name: &str, labels: Value) -> Result<(), kube::Error> {
        let namespace = json!({"metadata": {"name": name, "labels": labels}});
        self.request(Method::POST, "/api/v1/namespaces", &namespace).await?;
        let account = json!({"metadata": {"name": "default"}});
        self.request(Method::POST, &format!("/api/v1/namespaces/{name}/serviceaccounts"), &account).await?;
        Ok(())
    }

    /// Creates the CustomResourceDefinitions that are missing, and waits until all are served.
    ///
    /// # Errors
    /// What the API server answers.
    pub async fn install_definitions(&self) -> Result<()> {
        const PATH: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
        let client = self.client().await?;
        let definitions = model::crd::definitions();
        for definition in &definitions {
            match send(&client, Method::POST, PATH, definition).await {
                Err(kube::Error::Api(status)) if status.is_already_exists() => {}
                created => drop(created?),
            }
        }
        for definition in &definitions {
            let path = format!("{PATH}/{}", definition["metadata"]["name"].as_str().unwrap_or_default());
            eventually("a definition is served", async || {
                let stored = send(&client, Method::GET, &path, &Value::Null).await.unwrap_or_default();
                let conditions = stored["status"]["conditions"].as_array().cloned().unwrap_or_default();
                conditions.iter().any(|condition| condition["type"] == "Established" && condition["status"] == "True")
            })
            .await?;
        }
        Ok(())
    }

    /// Kills the API server, as if its machine was gone.
    ///
    /// # Errors
    /// When it cannot be waited for.
    pub async fn stop_api_server(&mut self) -> Result<()> {
        self.api_server.kill().await.map(drop)
    }

    /// Starts the API server again, at the same address and with what it had stored.
    ///
    /// # Errors
    /// When it does not start; with the end of its log.
    pub async fn restart_api_server(&mut self) -> Result<()> {
        self.api_server = start_api_server(&self.programs, self.directory.path(), &self.etcd_url, self.address)?;
        self.wait_until_ready().await
    }

    async fn wait_until_ready(&mut self) -> Result<()> {
        let client = self.client().await?;
        let is_ready = async || {
            let request = Request::get("/readyz").body(Vec::new());
            let Ok(request) = request else { return false };
            client.request_text(request).await.is_ok()
        };
        self.api_server.wait_until("it is ready", START_TIMEOUT, is_ready).await
    }
}

/// Like [`TestCluster::request`], without a new connection.
///
/// # Errors
/// What the API server answers.
pub async fn send(client: &Client, method: Method, path: &str, object: &Value) -> Result<Value, kube::Error> {
    let body = if object.is_null() { Vec::new() } else { object.to_string().into_bytes() };
    let media_type = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let request = Request::builder().method(method).uri(path).header("content-type", media_type).body(body);
    client.request(request.map_err(kube::Error::HttpError)?).await
}

fn process(programs: &Path, name: &str, directory: &Path, arguments: &[String]) -> Result<Process> {
    // Collecting garbage less often saves a sixth of the time of a start.
    let variables = [("GOGC", "400".to_owned())];
    Process::start(name, &programs.join(name), arguments, &variables, directory.join(format!("{name}.log")))
}

fn start_api_server(programs: &Path, directory: &Path, etcd_url: &str, address: SocketAddrV4) -> Result<Process> {
    let file = |name: &str| directory.join(name).display().to_string();
    let mut arguments = vec![
        format!("--etcd-servers={etcd_url}"),
        format!("--bind-address={}", address.ip()),
        format!("--secure-port={}", address.port()),
        format!("--tls-cert-file={}", file("server.crt")),
        format!("--tls-private-key-file={}", file("server.key")),
        format!("--token-auth-file={}", file("tokens.csv")),
        format!("--service-account-key-file={}", file("accounts.pub")),
        format!("--service-account-signing-key-file={}", file("accounts.key")),
        "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
        format!("--client-ca-file={}", file("ca.crt")),
        "--authorization-mode=RBAC".to_owned(),
        "--service-cluster-ip-range=10.96.0.0/16".to_owned(),
        "--allow-privileged".to_owned(),
        "--kubelet-preferred-address-types=InternalIP".to_owned(),
    ];
    if address.ip().is_loopback() {
        // No Pod could use it.
        arguments.push("--endpoint-reconciler-type=none".to_owned());
    }
    process(programs, "kube-apiserver", directory, &arguments)
}

fn kubeconfig(address: SocketAddrV4, authority: &str, other_user: Value) -> Value {
    let mut user = json!({"token": credentials::ADMIN_TOKEN});
    if let (Some(user), Value::Object(other_user)) = (user.as_object_mut(), other_user) {
        user.extend(other_user);
    }
    let cluster = json!({
        "server": format!("https://{address}"),
        "certificate-authority-data": credentials::base64(authority),
    });
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    })
}

async fn config(address: SocketAddrV4, authority: &str, other_user: Value) -> Result<Config> {
    let kubeconfig = Kubeconfig::from_yaml(&kubeconfig(address, authority, other_user).to_string())?;
    Ok(Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?)
}
