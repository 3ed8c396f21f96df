//! `kumactl connect`, as users with different rights in the cluster.

use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::until;

use crate::harness::{Namespace, pod, program, run, run_with, service};

/// Somebody with a kubeconfig and a home directory.
pub(super) struct ClusterUser(TempDir);

impl ClusterUser {
    pub(super) async fn admin() -> Result<Self> {
        Self::new(None).await
    }

    /// A new service account without rights, whose token comes from a credential plugin.
    pub(super) async fn account(ns: &Namespace, name: &str) -> Result<Self> {
        ns.kubectl(&["create", "serviceaccount", name]).await?;
        let version = "client.authentication.k8s.io/v1";
        let token = ns.kubectl(&["create", "token", name]).await?;
        let output = json!({"apiVersion": version, "kind": "ExecCredential", "status": {"token": token.trim()}});
        let exec =
            json!({"apiVersion": version, "command": "echo", "args": [output.to_string()], "interactiveMode": "Never"});
        Self::new(Some(json!({"exec": exec}))).await
    }

    /// An account with the Role of docs/install/kubernetes.md, and the token of a viewer.
    pub(super) async fn reader(ns: &Namespace) -> Result<Self> {
        let user = Self::account(ns, "reader").await?;
        let name = &ns.name;
        let create = "kubectl -n kuma-system create";
        run(&format!("{create} role {name} --verb=get,create --resource=pods/portforward")).await?;
        run(&format!("{create} rolebinding {name} --role={name} --serviceaccount={name}:reader")).await?;
        run(&format!("{create} rolebinding {name}-view --clusterrole=view --serviceaccount={name}:reader")).await?;
        until("the reader connects", async || user.kumactl("connect").await, |_| true).await?;
        user.fails("get meshes", "not signed in").await?;
        let spec = json!({"subjects": [{"type": "User", "name": name}], "roles": ["viewer"]});
        ns.apply(&[json!({"apiVersion": "kuma.io/v1alpha1", "kind": "AccessRoleBinding", "metadata": {"name": name}, "spec": spec})]).await?;
        let admin = Self::admin().await?;
        admin.kumactl("connect").await?;
        let token = admin.kumactl(&format!("generate user-token --name {name} --valid-for 1h")).await?;
        std::fs::write(user.0.path().join("token"), token)?;
        until("the reader has its role", async || user.kumactl("get meshes").await, |_| true).await?;
        Ok(user)
    }

    async fn new(credentials: Option<Value>) -> Result<Self> {
        let mut config: Value = serde_json::from_str(&run("kubectl config view --flatten --output=json").await?)?;
        if let Some(credentials) = credentials {
            config["users"][0]["user"] = credentials;
        }
        let home = tempfile::tempdir()?;
        std::fs::write(home.path().join("kubeconfig"), config.to_string())?;
        Ok(Self(home))
    }

    /// The arguments of `env` that run `kumactl` as this user.
    pub(super) fn command_line(&self, arguments: &str) -> Result<Vec<String>> {
        let home = self.0.path().display();
        let kumactl = program("kumactl")?;
        let start = [format!("HOME={home}"), format!("KUBECONFIG={home}/kubeconfig"), kumactl.display().to_string()];
        let token = self.0.path().join("token").exists().then(|| format!("KUMACTL_TOKEN_FILE={home}/token"));
        Ok(token.into_iter().chain(start).chain(arguments.split(' ').map(str::to_owned)).collect())
    }

    pub(super) async fn kumactl(&self, arguments: &str) -> Result<String> {
        run_with(Path::new("env"), &self.command_line(arguments)?, "").await
    }

    /// What `kumactl check` prints, whether it passes or not.
    pub(super) async fn check(&self) -> String {
        self.kumactl("check").await.unwrap_or_else(|error| error.to_string())
    }

    pub(super) async fn gets(&self, arguments: &str, text: &str) -> Result<()> {
        let output = self.kumactl(arguments).await?;
        ensure!(output.contains(text), "kumactl {arguments} did not print {text:?}: {output:.2000}");
        Ok(())
    }

    pub(super) async fn fails(&self, arguments: &str, reason: &str) -> Result<()> {
        let result = self.kumactl(arguments).await.map_err(|error| error.to_string());
        ensure!(
            result.as_ref().is_err_and(|error| error.contains(reason)),
            "kumactl {arguments} did not fail with {reason:?}: {result:?}"
        );
        Ok(())
    }

    pub(super) async fn gets_no_secret(&self) -> Result<()> {
        for command in SECRET_COMMANDS {
            self.fails(command, "Access Denied").await?;
        }
        Ok(())
    }
}

const SECRET_COMMANDS: [&str; 5] = [
    "get secrets",
    "export --profile all --include-admin",
    "get global-secret admin-user-token",
    "generate user-token --name a --group mesh-system:admin --valid-for 1m",
    "generate dataplane-token --name a --valid-for 1m",
];

/// Administrators can do everything, readers get no secrets, and all others cannot connect.
pub(super) async fn rights(ns: &Namespace) -> Result<()> {
    let admin = ClusterUser::admin().await?;
    let name = &ns.name;
    let policy = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout", "metadata": {"name": "idle", "namespace": name},
        "spec": {"rules": [{"default": {"idleTimeout": "77s"}}]}});
    let file = admin.0.path().join("policy.yaml");
    std::fs::write(&file, policy.to_string())?;
    ns.apply(&[service("web"), pod("web"), policy]).await?;
    admin.fails("get meshes", "kumactl connect").await?;
    admin.gets("connect", "you are mesh-system:admin").await?;
    for command in SECRET_COMMANDS {
        admin.kumactl(command).await?;
    }
    ensure!(!admin.kumactl("config view").await?.contains("token"), "kumactl saved a token");

    let owner = ClusterUser::account(ns, "owner").await?;
    let viewer = ClusterUser::account(ns, "viewer").await?;
    run(&format!("kubectl -n {name} create rolebinding owner --clusterrole=admin --serviceaccount={name}:owner"))
        .await?;
    run(&format!("kubectl create clusterrolebinding {name} --clusterrole=view --serviceaccount={name}:viewer")).await?;
    let reader = ClusterUser::reader(ns).await?;
    owner.fails("connect", "cannot list resource \"pods\"").await?;
    viewer.fails("connect", "resource \"pods/portforward\"").await?;
    reader.gets_no_secret().await?;
    reader.fails(&format!("delete meshtimeout idle.{name}"), "kubectl").await?;

    ns.ready(&["web"]).await?;
    for user in [&admin, &reader] {
        user.gets(&format!("wait --file {}", file.display()), "revision").await?;
        user.gets("inspect dataplanes", &format!("web.{name}")).await?;
    }
    admin.gets("status", "Can the control plane lose a machine?").await?;
    admin.gets(&format!("inspect dataplane web.{name} --type config-dump"), "77s").await?;
    run(&format!(
        "kubectl -n kuma-system delete role/{name} rolebinding/{name} rolebinding/{name}-view clusterrolebinding/{name}"
    ))
    .await?;
    until("revoked rights are gone", async || reader.fails("get meshes", "forbidden").await, |()| true).await
}
