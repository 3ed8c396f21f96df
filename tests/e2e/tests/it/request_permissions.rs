//! Permissions for methods, paths and tokens. `src/web/tests/policies/jwt.spec.ts` has a real issuer, and the rotation of its keys.

use anyhow::{Context, Result, ensure};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::application::{Application, read_head, start_router};
use crate::kumactl::Kumactl;
use crate::services::Services;
use crate::status;

const PERMISSION: &str = "MeshTrafficPermission";

/// Signs tokens of the issuer `login` for the audience `app`.
pub(crate) struct Issuer(EcdsaKeyPair);

impl Issuer {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING)?))
    }

    /// The spec of a MeshRequestAuthentication.
    pub(crate) fn policy(&self, allow_missing: bool) -> Value {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        let keys = json!({"keys": [{"kty": "EC", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y)}]});
        rules(json!({"allowMissing": allow_missing, "jwtRules": [{"issuer": "login", "audiences": ["app"],
            "jwks": keys.to_string(), "outputClaimToHeaders": [{"header": "x-user", "claim": "sub"}]}]}))
    }

    /// The header with a token, without the end of its line.
    pub(crate) fn sign(&self, mut claims: Value) -> Result<String> {
        let fields = claims.as_object_mut().context("no claims")?;
        for (name, default) in [("iss", json!("login")), ("aud", json!("app")), ("exp", json!(u32::MAX))] {
            fields.entry(name).or_insert(default);
        }
        fields.retain(|_, value| !value.is_null());
        let signed = [json!({"alg": "ES256"}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes())?;
        Ok(format!("authorization: Bearer {signed}.{}", BASE64.encode(signature)))
    }
}

pub(crate) fn rules(conf: Value) -> Value {
    json!({"rules": [{"default": conf}]})
}

fn path(kind: &str, value: &str) -> Value {
    json!({"path": {"type": kind, "value": value}})
}

/// `paths` are separated by spaces.
pub(crate) async fn expect(mesh: &Services, status: u16, method: &str, paths: &str, headers: &str) -> Result<()> {
    for path in paths.split_whitespace() {
        let response = mesh.ask(method, path, headers).await?;
        ensure!(response.starts_with(&format!("HTTP/1.1 {status}")), "{method} {path} {headers}: {response}");
        ensure!(status != 200 || response.contains(&format!(" {path} ")), "{path} was changed: {response}");
    }
    Ok(())
}

#[tokio::test]
async fn no_spelling_of_a_path_bypasses_a_permission() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    // An attacker's proxy would not normalize paths.
    let patch = json!({"networkFilter": {"operation": "Patch",
        "match": {"name": "envoy.filters.network.http_connection_manager", "origin": "outbound"},
        "jsonPatches": [{"op": "add", "path": "/normalizePath", "value": false}]}});
    mesh.apply("MeshProxyPatch", "raw", json!({"default": {"appendModifications": [patch]}})).await?;
    let spellings = r"/admin //admin /x/../admin /%61dmin /x/%2e%2e/admin /x%2f..%2fadmin /x\..\admin /x/..;/admin
        /;a/admin /Admin /admin;a /admin/x /admin%2Fx /admin?a /%2541dmin /./admin /admin%00 /a/b:c/ /a//b%3Ac //x/admin";
    expect(&mesh, 200, "GET", spellings, "").await?;

    let deny = json!([path("Prefix", "/admin"), path("Exact", "/a/b:c"), {"method": "DELETE"}]);
    mesh.apply(PERMISSION, "deny", rules(json!({"deny": deny}))).await?;
    expect(&mesh, 403, "GET", spellings, "").await?;
    expect(&mesh, 403, "delete", "/", "").await?;
    expect(&mesh, 200, "GET", "/ /administrator /x/admin /x?/../admin /x//a%2Fb;c /.well-known /a/b:c/d", "").await?;

    let mut reads = path("Prefix", "/x");
    reads["method"] = json!("GET");
    let allow = rules(json!({"allow": [reads, {"grpc": {"service": "shop.Orders", "method": "Get"}}]}));
    mesh.apply(PERMISSION, "allow", allow.clone()).await?;
    mesh.apply(PERMISSION, "deny", allow).await?;
    expect(&mesh, 403, "GET", &format!("{spellings} /xy /X /x/.. /x/%252e%252e/y"), "").await?;
    expect(&mesh, 403, "POST", "/x /shop.Orders/GetAll /shop-Orders/Get", "").await?;
    expect(&mesh, 200, "GET", "/x /x?y /x/a%2Fb", "").await?;
    expect(&mesh, 200, "POST", "/shop.Orders/Get", "").await
}

#[tokio::test]
async fn a_deny_without_a_caller_stops_plaintext_requests_on_open_connections() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    mesh.apply("MeshTLS", "open", rules(json!({"mode": "Permissive"}))).await?;
    let mut connection = TcpStream::connect(("127.0.0.1", mesh.proxies[0].inbound_port())).await?;
    let mut ask = async |path: &str| {
        connection.write_all(format!("HEAD {path} HTTP/1.1\r\nhost: app\r\n\r\n").as_bytes()).await?;
        anyhow::Ok(read_head(&mut connection).await?[9..12].to_owned())
    };
    assert_eq!(ask("/admin").await?, "200");
    let mut denial = path("Prefix", "/admin");
    mesh.apply(PERMISSION, "deny", rules(json!({"deny": [denial]}))).await?;
    for (path, status) in [("/admin", "403"), ("/%61dmin/a", "403"), ("/", "200")] {
        assert_eq!(ask(path).await?, status, "{path}");
    }
    denial["includePlaintext"] = json!(false);
    mesh.apply(PERMISSION, "deny", rules(json!({"deny": [denial]}))).await?;
    assert_eq!(ask("/admin").await?, "200");
    expect(&mesh, 403, "GET", "/admin", "").await
}

#[tokio::test]
async fn a_new_prefix_admits_its_workload_and_no_longer_name() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    for (end, status) in [("/workload/cli", 403), ("/workload/client", 200), ("/work", 403), ("/workload", 200)] {
        let id = json!({"type": "Prefix", "value": format!("spiffe://default.default.mesh.local{end}")});
        mesh.apply(PERMISSION, "allow", rules(json!({"allow": [{"spiffeID": id}]}))).await?;
        expect(&mesh, status, "GET", "/", "").await.context(end)?;
    }
    Ok(())
}

#[tokio::test]
async fn check_fails_when_a_permissive_port_drops_data() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::with_protocol("tcp", &[("app", application.port())]).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    mesh.apply("MeshTLS", "open", rules(json!({"mode": "Permissive"}))).await?;
    let port = mesh.proxies[0].inbound_port();
    let send_and_check = async || {
        for _ in 0..50 {
            TcpStream::connect(("127.0.0.1", port)).await?.write_all(b"jobs.done 1 1700000000\n").await?;
        }
        let (code, output, _) = kumactl.run(&["check"], "").await?;
        Ok((code, output))
    };
    let is_reported = |(code, output): &(Option<i32>, String)| {
        *code != Some(0) && output.contains("DataDropped") && output.contains(&format!("port {port} "))
    };
    test_support::poll("check fails", crate::world::SOON, send_and_check, is_reported).await.map(drop)
}

#[tokio::test]
async fn on_a_tcp_port_conditions_allow_nothing_and_deny_everything() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::with_protocol("tcp", &[("app", application.port())]).await?;
    let all = json!([{"spiffeID": {"type": "Prefix", "value": "spiffe://default."}}]);
    for (conf, is_allowed) in [
        (json!({"allow": [{"method": "GET"}]}), false),
        (json!({"allow": all}), true),
        (json!({"allow": all, "deny": [{"method": "PUT"}]}), false),
    ] {
        mesh.apply(PERMISSION, "allow", rules(conf.clone())).await?;
        assert_eq!(expect(&mesh, 200, "GET", "/", "").await.is_ok(), is_allowed, "{conf}");
        let explained = mesh.control_plane.get("/meshes/default/dataplanes/client/_explain/request?to=app").await?;
        assert_eq!(explained["verdict"] == "Allowed", is_allowed, "{explained}");
        assert_eq!(mesh.control_plane.get("/faults").await?.to_string().contains("NotHttp"), !is_allowed);
    }
    Ok(())
}

#[tokio::test]
async fn only_verified_claims_count() -> Result<()> {
    let application = Application::start("app", None).await?;
    let issuer = Issuer::new()?;
    let mesh = Services::start(&[("app", &application)]).await?;
    mesh.apply("MeshRequestAuthentication", "login", issuer.policy(false)).await?;
    let claims = json!({"scope": "write", "realm.roles": "admin", "verified": "true"});
    mesh.apply(PERMISSION, "allow", rules(json!({"allow": [{"jwt": {"issuer": "login", "claims": claims}}]}))).await?;
    let valid = json!({"sub": "ann", "scope": "read write", "realm": {"roles": ["admin"]}, "verified": true});
    expect(&mesh, 401, "GET", "/", &(Issuer::new()?.sign(valid.clone())? + "\r\n")).await?;
    for (name, value, status) in [
        ("exp", json!(1), 401),
        ("exp", Value::Null, 401),
        ("iss", json!("other"), 401),
        ("aud", json!("other"), 403),
        ("aud", json!("https://app/"), 403),
        ("aud", json!(["other", "app"]), 200),
        ("scope", json!("read"), 403),
        ("verified", json!(false), 403),
        ("sub", json!("ann"), 200),
    ] {
        let mut claims = valid.clone();
        claims[name] = value;
        expect(&mesh, status, "GET", "/", &(issuer.sign(claims)? + "\r\nx-user: root\r\nx_user: root\r\n")).await?;
    }
    let seen = application.last_request();
    ensure!(seen.contains("x-user: ann") && !seen.contains("root") && !seen.contains("Bearer"), "{seen}");
    Ok(())
}

#[tokio::test]
async fn an_open_connection_verifies_its_next_request_with_the_current_keys() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    // A direct connection is certain to be the same one for all requests.
    mesh.apply("MeshTLS", "open", rules(json!({"mode": "Permissive"}))).await?;
    let mut connection = TcpStream::connect(("127.0.0.1", mesh.proxies[0].inbound_port())).await?;
    let mut ask = async |header: &str| {
        connection.write_all(format!("HEAD / HTTP/1.1\r\nhost: app\r\n{header}\r\n\r\n").as_bytes()).await?;
        anyhow::Ok(read_head(&mut connection).await?[9..12].to_owned())
    };
    let mut previous = "x-user: root".to_owned();
    assert_eq!(ask(&previous).await?, "200");
    for issuer in [Issuer::new()?, Issuer::new()?] {
        mesh.apply("MeshRequestAuthentication", "login", issuer.policy(false)).await?;
        assert_eq!(ask(&previous).await?, "401");
        previous = issuer.sign(json!({}))?;
        assert_eq!(ask(&previous).await?, "200");
    }
    mesh.apply("MeshExternalAuthorization", "down", rules(json!({"protocol": "GRPC", "localPort": 1}))).await?;
    assert_eq!(ask(&previous).await?, "503");
    Ok(())
}

#[tokio::test]
async fn wait_ends_when_proxies_have_the_keys_of_a_corrected_issuer() -> Result<()> {
    let application = Application::start("app", None).await?;
    let issuer = Issuer::new()?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let keys =
        issuer.policy(false)["rules"][0]["default"]["jwtRules"][0]["jwks"].as_str().context("no keys")?.to_owned();
    let port = start_router(axum::Router::new().route("/keys", axum::routing::get(keys))).await?;
    for (path, code, text, status) in [("typo", 2, "NoIssuerKeys", 401), ("keys", 0, "has reached", 200)] {
        let rule =
            json!({"issuer": "login", "audiences": ["app"], "jwksUri": format!("http://127.0.0.1:{port}/{path}")});
        let policy = status::resource("MeshRequestAuthentication", "login", rules(json!({"jwtRules": [rule]})));
        status::expect(&kumactl, &["apply", "-f", "-", "--wait"], &policy, code, text).await?;
        expect(&mesh, status, "GET", "/", &(issuer.sign(json!({}))? + "\r\n")).await?;
    }
    Ok(())
}
