//! Machines join with the token of their platform, by the commands of the manual. OpenSSL plays the platform.

use fleet::{Fleet, FleetMachine, until};
use sandbox::manual::code_blocks;
use serde_json::json;

use super::{SERVER, standalone};

const PAGE: &str = include_str!("../../../../../docs/tasks/machines/platform-tokens.md");
const ISSUER: &str = "http://127.0.0.1:7000";
const BASE64URL: &str = "basenc --base64url --wrap=0 | tr -d =";

fn find_command(text: &str) -> String {
    code_blocks(PAGE, "sh").into_iter().find(|block| block.contains(text)).expect("the page has the command")
}

/// Serves the discovery document and the key on the machine of the control plane.
fn start_issuer(cp: &FleetMachine) {
    cp.sh("mkdir -p issuer/.well-known; openssl genrsa -out platform.key 2048");
    let modulus = cp
        .sh(&format!("openssl rsa -in platform.key -noout -modulus | cut -d= -f2 | basenc --base16 -d | {BASE64URL}"));
    let discovery = json!({"issuer": ISSUER, "jwks_uri": format!("{ISSUER}/keys")});
    cp.write("issuer/.well-known/openid-configuration", &discovery.to_string());
    cp.write("issuer/keys", &json!({"keys": [{"kty": "RSA", "kid": "1", "n": modulus, "e": "AQAB"}]}).to_string());
    cp.start("issuer", "python3 -m http.server --bind 127.0.0.1 --directory issuer 7000");
    until("the issuer listens", || cp.get(7000, "/keys").is_some());
}

/// A new token in the form of Google Compute Engine.
fn issue(cp: &FleetMachine, project: &str, instance: &str) -> String {
    let claims = json!({"iss": ISSUER, "aud": "https://mesh.example.com", "sub": "shared", "exp": 5_000_000_000_u64,
        "jti": cp.sh("openssl rand -hex 8"), "google": {"compute_engine": {"project_id": project, "instance_id": instance}}});
    let parts =
        [json!({"alg": "RS256", "kid": "1"}), claims].map(|part| cp.sh(&format!("printf %s '{part}' | {BASE64URL}")));
    let signed = parts.join(".");
    format!(
        "{signed}.{}",
        cp.sh(&format!("printf %s {signed} | openssl dgst -sha256 -sign platform.key | {BASE64URL}"))
    )
}

#[test]
fn a_token_of_the_platform_admits_one_machine_until_that_is_revoked() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    start_issuer(&cp);
    let printed = cp.sh(&find_command("generate join-token").replace("https://accounts.google.com", ISSUER));
    let join_token = printed.split_whitespace().nth(2).expect("a token is printed");
    let join = find_command("kuma-dp join").trim().replace("sudo ", "").replace("TOKEN", join_token);
    let expect_refusal = |platform_token: &str, reason: &str| {
        let machine = fleet.machine("other");
        machine.write("platform.token", platform_token);
        let refused = machine.run(&join);
        assert!(refused.code == 1 && refused.text.contains(reason), "{refused:?}");
    };
    let admit = |name: &str, platform_token: &str| {
        let machine = fleet.machine(name);
        machine.serve("127.0.0.1:8081");
        machine.write("platform.token", platform_token);
        machine.start("dp", &join);
        until("the proxy is ready", || machine.log("dp").contains("\nReady"));
    };

    let without_flag = fleet.machine("other").run(&format!("kuma-dp join {join_token} {SERVER}"));
    assert!(without_flag.text.contains("audience https://mesh.example.com"), "{without_flag:?}");
    expect_refusal("", "not a signed JSON Web Token");
    expect_refusal(&issue(&cp, "another", "1"), "google.compute_engine.project_id");
    let first = issue(&cp, "acme-backend", "1");
    admit("vm1", &first);
    expect_refusal(&first, "already admitted a machine");

    cp.expect_kumactl("revoke machine vm1.example", 0, "open no connection");
    expect_refusal(&issue(&cp, "acme-backend", "1"), "was revoked");
    admit("vm2", &issue(&cp, "acme-backend", "2"));
}
