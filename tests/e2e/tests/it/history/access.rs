//! What the history and the audit log show to whom, and what they never keep.

use anyhow::{Result, ensure};
use reqwest::Method;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use serde_json::{Value, json};

use super::rollback::run;
use crate::kumactl::Kumactl;
use crate::status::resource;
use crate::world::allow_all;

const SECRET: &str = "c2VjcmV0LXZhbHVl";

/// Sends a request that does not count as local. An empty token is none.
async fn remote(api: &str, token: &str, method: Method, path: &str, body: &Value) -> Result<(u16, Value)> {
    let request = sandbox::http_client().build()?.request(method, format!("{api}{path}"));
    let request = request.header("X-Forwarded-For", "10.9.9.9").json(body);
    let response = if token.is_empty() { request } else { request.bearer_auth(token) }.send().await?;
    Ok((response.status().as_u16(), response.json().await?))
}

/// Checks that one line of the audit log has all these fields.
pub(crate) fn audited(log: &str, wanted: &Value) -> Result<()> {
    let lines: Vec<_> = log.lines().filter(|line| line.contains("\taudit\t")).collect();
    let mut fields = lines.iter().filter_map(|line| serde_json::from_str::<Value>(line.rsplit('\t').next()?).ok());
    let matches = |line: Value| wanted.as_object().into_iter().flatten().all(|(name, value)| line[name] == *value);
    ensure!(fields.any(matches), "{wanted} is not in:\n{}", lines.join("\n"));
    Ok(())
}

#[tokio::test]
async fn secrets_are_not_kept_and_anonymous_clients_learn_no_author() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let variables = vec![("KUMA_ACCESS_ANONYMOUS", "read".to_owned())];
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    let kumactl = &Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let api = control_plane.api();
    let secret =
        control_plane.write(&json!({"type": "Secret", "mesh": "default", "name": "key", "data": SECRET})).await?;
    let pair = rcgen::generate_simple_self_signed(["bank".to_owned()])?;
    let inline = |value| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
    let keys = json!({"clientCert": inline(pair.cert.pem()), "clientKey": inline(pair.signing_key.serialize_pem())});
    let bank = json!({"match": {"type": "HostnameGenerator", "port": 443, "protocol": "http"},
        "endpoints": [{"address": "bank.example", "port": 443}], "tls": {"enabled": true, "verification": keys}});
    let bank = control_plane.write(&resource("MeshExternalService", "bank", bank)).await?;
    for (revision, resource) in [(&secret, "secret key"), (&bank, "meshexternalservice bank")] {
        let shown = control_plane.get(&format!("/history/{revision}")).await?.to_string();
        ensure!(!shown.contains(SECRET) && !shown.contains("PRIVATE KEY"), "{shown}");
        run(kumactl, &format!("rollback {resource} --to {revision}"), 1, "the history never keeps").await?;
    }
    run(kumactl, &format!("rollback secret key --before {secret}"), 1, "the history never keeps").await?;

    let binding = "{type: AccessRoleBinding, name: team, subjects: [{type: Group, name: team}], roles: [editor]}";
    control_plane.apply(&model::yaml::read(binding)?).await?;
    let reader = control_plane.token("user", &json!({"name": "bob", "groups": ["team"], "validFor": "1h"})).await?;
    for (token, is_known) in [("", false), (&*reader, true)] {
        let get = async |path: &str| remote(&api, token, Method::GET, path, &Value::Null).await;
        let page = get("/history").await?.1;
        let change = get(&format!("/history/{bank}")).await?.1;
        ensure!(page["total"] == 1 && change["undo"]["refused"].is_null() == is_known, "{page} {change}");
        let told = [&page["items"][0]["author"], &change["entry"]["address"], &change["after"]];
        assert_eq!(told.map(|value| !value.is_null()), [is_known; 3]);
        assert_eq!(get("/history?author=alice").await?.0 == 200, is_known);
        assert_eq!(get(&format!("/history/{secret}")).await?.0, 404);
    }
    Ok(())
}

#[tokio::test]
async fn the_audit_log_has_writes_refusals_and_tokens_but_no_secret() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let user = |name: &str, group: &str| json!({"name": name, "groups": [group], "validFor": "1h"});
    let alice = &control_plane.token("user", &user("alice", "mesh-system:admin")).await?;
    let bob = &control_plane.token("user", &user("bob", "team")).await?;
    let permission = "/meshes/default/meshtrafficpermissions/allow";
    let secret = "/meshes/default/secrets/key";
    let invalid = json!({"type": "Secret", "mesh": "default", "name": "key", "data": [SECRET]});
    let revoked = format!("token {}", identity::token::token_id(bob));
    for (token, method, path, body, line) in [
        (
            &**alice,
            Method::PUT,
            permission,
            allow_all(),
            json!({"author": "alice", "address": "127.0.0.1",
            "action": "create", "resource": "MeshTrafficPermission/default/allow", "result": "success"}),
        ),
        (bob, Method::DELETE, secret, json!({}), json!({"author": "bob", "action": "delete", "result": "refused"})),
        ("", Method::PUT, permission, allow_all(), json!({"author": null, "status": 403})),
        ("forged", Method::PUT, permission, allow_all(), json!({"author": null, "status": 401})),
        (alice, Method::PUT, secret, invalid, json!({"resource": "Secret/default/key", "status": 400})),
        (alice, Method::GET, "/global-secrets", json!({}), json!({"author": "alice", "action": "read"})),
        (alice, Method::POST, "/raft/rotate-key", json!({}), json!({"resource": "/raft/rotate-key"})),
        (alice, Method::POST, "/tokens/revoke", json!({"token": bob}), json!({"action": "revoke", "detail": revoked})),
    ] {
        remote(&control_plane.api(), token, method, path, &body).await?;
        test_support::eventually(&line.to_string(), async || audited(&control_plane.process().log(), &line).is_ok())
            .await?;
    }
    let log = control_plane.process().log();
    audited(&log, &json!({"author": "mesh-system:admin", "action": "issue", "resource": "/tokens/user"}))?;
    ensure!(
        log.contains(&format!("{revoked} expires")) && ![alice.as_str(), bob, SECRET].iter().any(|it| log.contains(it))
    );
    Ok(())
}
