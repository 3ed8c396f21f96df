//! A Vault server with TLS, and what the tests observe of a control plane that uses it.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use identity::x509::{Intermediate, authority_key};
use model::kinds::mesh_trust::rollout::STAGE;
use sandbox::{ControlPlaneProcess, Process, Sandbox, free_port, manual};
use serde_json::{Value, json};
use test_support::{WAIT_TIMEOUT, until};

use crate::kumactl::Kumactl;
use crate::status::resource;

const PAGE: &str = include_str!("../../../../../docs/security/vault.md");
pub(super) const TRUST: &str = "/meshes/default/meshtrusts/identity";

/// The commands of the manual that contain `text`.
pub(super) fn documented(text: &str) -> String {
    manual::code_blocks(PAGE, "sh").into_iter().find(|block| block.contains(text)).expect("the manual has the commands")
}

pub(super) struct Vault {
    pub(super) address: String,
    /// Scripts run here.
    pub(super) directory: PathBuf,
    pub(super) program: PathBuf,
    pub(super) variables: Vec<(&'static str, String)>,
    process: Process,
}

impl Vault {
    /// Starts a server with an issuer and a policy. `None` if the test is skipped.
    pub(super) async fn start(sandbox: &Sandbox) -> Result<Option<Self>> {
        let Ok(programs) = test_cluster::programs().await.map_err(test_support::skip) else { return Ok(None) };
        let directory = sandbox.dir().join("vault");
        let program = programs.join("vault");
        std::fs::create_dir_all(&directory)?;
        let listen = format!("127.0.0.1:{}", free_port()?);
        let address = format!("https://{listen}");
        let variables = vec![
            ("PATH", format!("{}:{}", programs.display(), std::env::var("PATH")?)),
            ("VAULT_ADDR", address.clone()),
            ("VAULT_TOKEN", "root".to_owned()),
            ("VAULT_CACERT", directory.join("vault-ca.pem").display().to_string()),
        ];
        // Its cluster port would be the next one, which another test may have.
        std::fs::write(directory.join("server.hcl"), "disable_clustering = true")?;
        let arguments = format!(
            "server -dev-tls -dev-no-store-token -dev-root-token-id=root -dev-listen-address={listen} -dev-tls-cert-dir={0} \
             -config={0}/server.hcl",
            directory.display()
        );
        let arguments: Vec<_> = arguments.split(' ').collect();
        let process = Process::start("vault", &program, &arguments, &[], directory.join("log"))?;
        until("Vault runs", async || Ok(process.log()), |log| log.contains("Root Token")).await?;
        let vault = Self { address, directory, program, variables, process };
        vault.run("vault secrets enable -max-lease-ttl=87600h pki").await?;
        vault.run(&documented("policy write")).await?;
        vault.create_root("first").await?;
        Ok(Some(vault))
    }

    /// Runs a script as Vault's root, and returns its output.
    pub(super) async fn run(&self, script: &str) -> Result<String> {
        let mut bash = tokio::process::Command::new("bash");
        bash.args(["-ec", script]).envs(self.variables.clone()).current_dir(&self.directory).kill_on_drop(true);
        let output = bash.output().await?;
        let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        ensure!(output.status.success(), "{script}: {out}{err}");
        Ok(out.into_owned())
    }

    /// Runs the commands of the manual that contain `text`.
    pub(super) async fn follow_manual(&self, kumactl: &Kumactl, text: &str) -> Result<()> {
        let alias =
            format!("kumactl() {{ timeout 120 {:?} --config-file {:?} \"$@\"; }}\n", kumactl.binary, kumactl.config);
        self.run(&(alias + &documented(text))).await.map(drop)
    }

    /// Creates a root CA, and under it the issuer for the mesh.
    pub(super) async fn create_root(&self, name: &str) -> Result<()> {
        self.run(&format!("vault write pki/root/rotate/internal common_name={name} issuer_name={name} ttl=87600h"))
            .await?;
        self.run(&format!("vault write pki/root/replace default={name}")).await?;
        self.run(&documented("set-signed")).await.map(drop)
    }

    pub(super) async fn unseal(&self) -> Result<()> {
        let log = self.process.log();
        let key = log.lines().find_map(|line| line.strip_prefix("Unseal Key: ")).context("no unseal key")?;
        self.run(&format!("vault operator unseal {key}")).await.map(drop)
    }

    /// The `connection` of a MeshIdentity.
    pub(super) fn connection(&self, auth: Value) -> Result<Value> {
        let ca = inline(&std::fs::read_to_string(self.directory.join("vault-ca.pem"))?);
        Ok(json!({"server": {"address": self.address, "tls": {"caCert": ca}, "auth": auth}}))
    }
}

pub(super) fn inline(value: &str) -> Value {
    json!({"type": "InsecureInline", "insecureInline": {"value": value}})
}

pub(super) fn file(path: &Path) -> Value {
    json!({"type": "File", "file": {"path": path}})
}

pub(super) fn vault_identity(name: &str, connection: &Value, pki: Value) -> Value {
    let extension = json!({"name": "vault", "config": {"connection": connection, "pki": pki}});
    let provider = json!({"type": "Extension", "extension": extension});
    resource("MeshIdentity", name, json!({"selector": {"dataplane": {}}, "provider": provider}))
}

/// Waits until a MeshTrust has no stage, and only one CA, from Vault, with another key than `previous`. Returns that CA.
pub(super) async fn until_new_ca(control_plane: &ControlPlaneProcess, trust: &str, previous: &str) -> Result<String> {
    let read = |trust: &Value| {
        let [bundle] = &trust["spec"]["caBundles"].as_array()?[..] else { return None };
        let pem = bundle["pem"]["value"].as_str()?;
        Intermediate::parse(pem)?;
        (trust["labels"][STAGE].is_null() && authority_key(pem) != authority_key(previous)).then(|| pem.to_owned())
    };
    let found = control_plane.until(trust, WAIT_TIMEOUT, |trust| read(trust).is_some()).await;
    read(&found.context(control_plane.get("/faults").await?)?).context("no CA")
}

/// Waits until `kumactl check` has this exit code and prints a text.
pub(super) async fn until_check(kumactl: &Kumactl, code: i32, text: &str) -> Result<()> {
    let check = async || kumactl.run(&["check"], "").await;
    until(text, check, |(found, out, _)| *found == Some(code) && out.contains(text)).await.map(drop)
}

/// A policy without which calls would use connections from before a change of the CA.
pub(super) fn handshake_for_each_call() -> Value {
    let patch = json!({"operation": "Patch", "match": {"origin": "outbound"}, "value": "maxRequestsPerConnection: 1"});
    resource("MeshProxyPatch", "short-connections", json!({"default": {"appendModifications": [{"cluster": patch}]}}))
}
