//! The commands of `docs/security/remove-access.md`, for an administrator who has signed in at an OpenID Connect provider, and
//! the revocation of a user on the other stores.

use anyhow::{Context, Result, ensure};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use axum::http::Uri;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use identity::token::token_id;
use reqwest::Method;
use sandbox::manual::code_blocks;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Postgres, Sandbox};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

use crate::history::access::audited;
use crate::kumactl::Kumactl;
use crate::status::resource;
use crate::world::SOON;

const PAGE: &str = include_str!("../../../../docs/security/remove-access.md");
const ALICE: &str = "oidc:alice@example.com";
const SIGNING_KEY: &str = "dataplane-token-signing-key-default-1";

/// Starts a provider that answers every grant with the same ID token of Alice. Returns its URL and that token.
async fn start_provider() -> Result<(String, String)> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING)?;
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let keys =
        json!({"keys": [{"kty": "EC", "kid": "1", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y)}]});
    let claims = json!({"iss": url, "aud": "kuma", "exp": 5_000_000_000_u64, "sub": "7", "email": "alice@example.com",
        "groups": ["platform"]});
    let signed = [json!({"alg": "ES256", "kid": "1"}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
    let id_token = format!("{signed}.{}", BASE64.encode(key.sign(&SystemRandom::new(), signed.as_bytes())?));
    let tokens = json!({"id_token": id_token});
    let metadata = json!({"issuer": url, "jwks_uri": format!("{url}/keys"), "token_endpoint": format!("{url}/token")});
    let router = axum::Router::new().fallback(async move |uri: Uri| match uri.path() {
        "/keys" => keys.to_string(),
        "/token" => tokens.to_string(),
        _ => metadata.to_string(),
    });
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok((url, id_token))
}

/// A client of the API with a token.
struct TokenHolder {
    api: String,
    token: String,
}

impl TokenHolder {
    /// Returns the body of the response, which must have this status.
    async fn expect(&self, status: u16, method: Method, path: &str, body: &Value) -> Result<String> {
        let request = sandbox::http_client().build()?.request(method, format!("{}{path}", self.api));
        let response = request.bearer_auth(&self.token).json(body).send().await?;
        let found = response.status();
        let text = response.text().await?;
        ensure!(found == status, "{path}: {found} {text}");
        Ok(text)
    }

    async fn expect_read(&self, status: u16) -> Result<String> {
        self.expect(status, Method::GET, "/meshes", &Value::Null).await
    }
}

async fn refresh_sign_in(api: &str) -> Result<u16> {
    let grant = json!({"type": "refreshToken", "refreshToken": "r"});
    Ok(sandbox::http_client().build()?.post(format!("{api}/oidc/token")).json(&grant).send().await?.status().as_u16())
}

/// Runs the commands of the block with this index, and returns their output.
async fn run_block(kumactl: &Kumactl, index: usize) -> Result<String> {
    let mut output = String::new();
    for line in code_blocks(PAGE, "sh").get(index).context("the page lacks a block")?.lines() {
        let arguments = Vec::from_iter(line.split_whitespace().skip(1));
        let (code, out, err) = kumactl.run(&arguments, "").await?;
        ensure!(code == Some(0), "{line}: {out}{err}");
        output += &out;
    }
    Ok(output)
}

/// A rollout that waits for an approval.
fn build_rollout(name: &str) -> Value {
    let policy =
        json!({"type": "MeshTimeout", "name": "late", "spec": {"rules": [{"default": {"idleTimeout": "7h"}}]}});
    let strategy = json!({"stages": [{"proxies": 1, "manual": true}, {"proxies": "all"}]});
    resource("MeshRollout", name, json!({"policies": [policy], "strategy": strategy}))
}

/// Leaves behind a token of a pipeline, a dataplane token, a join token, a Secret and a rollout. Returns the first two.
async fn work_as(alice: &TokenHolder) -> Result<(TokenHolder, String)> {
    let user = |name: &str| json!({"name": name, "groups": ["mesh-system:admin"], "validFor": "24h"});
    let refusal = alice.expect(400, Method::POST, "/tokens/user", &user("oidc:carol@example.com")).await?;
    ensure!(refusal.contains("OpenID Connect"), "{refusal}");
    let token = alice.expect(200, Method::POST, "/tokens/user", &user("deploy")).await?;
    let pipeline = TokenHolder { api: alice.api.clone(), token };
    let proxy =
        alice.expect(200, Method::POST, "/tokens/dataplane", &json!({"mesh": "default", "workload": "web"})).await?;
    let join = json!({"grant": {"workload": {"mesh": "default", "workload": "db"}}, "uses": 1, "validForSeconds": 600,
        "credentialValidForSeconds": 600, "addresses": ["localhost"]});
    alice.expect(200, Method::POST, "/tokens/join", &join).await?;
    let secret = json!({"type": "Secret", "mesh": "default", "name": "partner-ca", "data": "YQ=="});
    pipeline.expect(201, Method::PUT, "/meshes/default/secrets/partner-ca", &secret).await?;
    alice.expect(201, Method::PUT, "/meshes/default/meshrollouts/timeouts", &build_rollout("timeouts")).await?;
    Ok((pipeline, proxy))
}

/// The page shows other IDs than the control plane generates.
fn remove_ids(text: &str) -> String {
    let is_id = |word: &str| word.len() > 15 && word.chars().all(|it| it.is_ascii_hexdigit() || it == '-');
    let lines = text.lines().map(|line| Vec::from_iter(line.split(' ').filter(|word| !is_id(word))).join(" ") + "\n");
    lines.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_of_the_manual_end_the_access_of_a_person() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let (issuer, id_token) = start_provider().await?;
    let variables = vec![
        ("KUMA_API_SERVER_AUTHN_OIDC_ISSUER", issuer),
        ("KUMA_API_SERVER_AUTHN_OIDC_CLIENT_ID", "kuma".to_owned()),
    ];
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    let kumactl = &Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let binding =
        "{type: AccessRoleBinding, name: platform, subjects: [{type: Group, name: 'oidc:platform'}], roles: [admin]}";
    control_plane.apply(&model::yaml::read(binding)?).await?;
    let alice = TokenHolder { api: control_plane.api(), token: id_token };
    let (pipeline, proxy_token) = work_as(&alice).await?;
    alice.expect(200, Method::GET, &format!("/meshes/default/secrets/{SIGNING_KEY}"), &Value::Null).await?;
    let rollout = "/meshes/default/meshrollouts/timeouts";
    control_plane.until(rollout, SOON, |it| it["status"]["author"] == ALICE).await?;
    let (_, _, error) = kumactl.run(&["revoke", "user", "alice@example.com"], "").await?;
    ensure!(error.contains(&format!("did you mean {ALICE:?}")), "{error}");
    ensure!(refresh_sign_in(&alice.api).await? == 200);

    let backup = sandbox.dir().join("backup.bin").display().to_string();
    ensure!(kumactl.run(&["backup", "create", &backup], "").await?.0 == Some(0));

    let output = run_block(kumactl, 0).await?;
    let missing = sandbox::manual::missing_output(&remove_ids(PAGE), &remove_ids(&output));
    ensure!(missing.is_none(), "{missing:?} is not in:\n{output}");
    ensure!(alice.expect_read(401).await?.contains("is revoked"));
    pipeline.expect_read(401).await?;
    ensure!(refresh_sign_in(&alice.api).await? == 401);
    ensure!(control_plane.get(rollout).await?["status"]["phase"] == "Aborted");
    ensure!(control_plane.get("/tokens/join").await?["items"] == json!([]));

    let output = run_block(kumactl, 1).await?;
    ensure!(output.contains(&format!("revoked token {}", token_id(&proxy_token))), "{output}");
    ensure!(output.contains("MeshRollout"), "{output}");
    let tokens = kumactl.ok(&["get", "tokens"], "").await?;
    ensure!(tokens.matches("Revoked").count() == 2 && tokens.contains(ALICE), "{tokens}");
    kumactl.ok(&["revoke", "token", &token_id(&proxy_token)], "").await?;

    let log = control_plane.process().log();
    audited(&log, &json!({"author": "deploy", "token": token_id(&pipeline.token), "action": "create"}))?;
    audited(&log, &json!({"author": ALICE, "action": "read", "resource": format!("Secret/default/{SIGNING_KEY}")}))?;
    audited(&log, &json!({"action": "read", "resource": "/raft/backup", "result": "success"}))?;
    audited(&log, &json!({"action": "revoke", "resource": "/users/revoke", "result": "success"}))?;

    ensure!(kumactl.run(&["backup", "restore", &backup], "").await?.0 == Some(0));
    control_plane.process().kill().await?;
    control_plane.start_again().await?;
    alice.expect_read(401).await?;
    ensure!(run_block(kumactl, 2).await?.contains("mesh-system:admin"));
    alice.expect_read(200).await?;
    pipeline.expect_read(401).await?;
    Ok(())
}

/// Revokes a user at one replica, who has worked at the `other`.
async fn revoke_at_one_replica(one: &ControlPlaneProcess, other: &ControlPlaneProcess, rollout: &str) -> Result<()> {
    let user = |name: &str| json!({"name": name, "groups": ["mesh-system:admin"], "validFor": "1h"});
    let alice = TokenHolder { api: other.api(), token: other.token("user", &user("alice")).await? };
    let token = alice.expect(200, Method::POST, "/tokens/user", &user("deploy")).await?;
    let pipeline = TokenHolder { api: other.api(), token };
    let path = format!("/meshes/default/meshrollouts/{rollout}");
    pipeline.expect(201, Method::PUT, &path, &build_rollout(rollout)).await?;
    let report = one.post("/users/revoke", &json!({"name": "alice"})).await?;
    ensure!(report["revokedTokens"].as_array().is_some_and(|tokens| tokens.len() == 2), "{report}");
    for holder in [&alice, &pipeline] {
        eventually("the token is refused", async || holder.expect_read(401).await.is_ok()).await?;
    }
    other.until(&path, SOON, |it| it["status"]["phase"] == "Aborted").await?;
    one.post("/users/reinstate", &json!({"name": "alice"})).await?;
    other.until("/users/revoked", SOON, |it| it["items"] == json!([])).await?;
    pipeline.expect_read(401).await.map(drop)
}

#[tokio::test]
async fn replicas_on_postgres_share_a_revocation() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::for_control_planes()?;
    let database = Postgres::start().await?;
    let (one, other) = crate::postgres::two_replicas(&sandbox, &database, "zone").await?;
    other.until("/meshes/default", SOON, |_| true).await?;
    revoke_at_one_replica(&one, &other, "timeouts").await
}

#[tokio::test]
#[ignore = "long"]
async fn a_read_only_replica_on_kubernetes_revokes_a_user() -> Result<()> {
    let Some(cluster) = &TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = &Sandbox::for_control_planes()?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let start = crate::status_on_kubernetes::start;
    let read_only = [("KUMA_API_SERVER_READ_ONLY", "true".to_owned())];
    let one = start(sandbox, cluster, "one", &read_only).await?;
    let other = start(sandbox, cluster, "other", &[]).await?;
    other.until("/meshes/default", SOON, |_| true).await?;
    revoke_at_one_replica(&one, &other, "timeouts.kuma-system").await
}
