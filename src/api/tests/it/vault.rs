//! Who may write a MeshIdentity that uses Vault, and what is refused.

use serde_json::{Value, json};

use crate::access::bearer_of_john;
use crate::server::Server;

const PUT: &str = "PUT /meshes/default/meshidentities/i";

fn identity(provider: Value) -> Value {
    json!({"type": "MeshIdentity", "mesh": "default", "name": "i", "spec": {"provider": provider}})
}

fn vault(connection: Value) -> Value {
    identity(json!({"type": "Extension", "extension": {"name": "vault", "config": {"connection": connection}}}))
}

fn with_auth(auth: Value) -> Value {
    vault(json!({"server": {"address": "https://vault:8200", "auth": auth}}))
}

fn with_token() -> Value {
    with_auth(json!({"token": {"type": "InsecureInline", "insecureInline": {"value": "hvs.private"}}}))
}

#[tokio::test]
async fn only_administrators_connect_to_vault_and_see_its_token() {
    let server = Server::new();
    server.mesh("default").await;
    let bearer = bearer_of_john(&server).await;
    let john = [("authorization", &*bearer)];
    for identity in [
        vault(json!({"type": "Agent", "agent": {"address": "http://127.0.0.1:8100"}})),
        with_auth(json!({"type": "Kubernetes", "kubernetes": {"role": "kuma"}})),
        with_token(),
    ] {
        let denied = server.remote(PUT, Some(identity.clone()), &john).await;
        assert!(denied.status == 403 && denied.text.contains("config.connection"), "{}", denied.text);
        assert!(server.local(PUT, Some(identity)).await.status < 300);
    }
    let read = server.remote("GET /meshes/default/meshidentities/i", None, &john).await;
    assert!(read.status == 200 && !read.text.contains("hvs.private"), "{}", read.text);
}

#[tokio::test]
async fn errors_name_the_field() {
    let server = Server::new();
    server.mesh("default").await;
    for (field, value, expected) in [
        ("type", json!("Spire"), "must be Extension"),
        ("extension.name", json!("valut"), "extension.name"),
        ("extension.config.meshTrustCreation", json!("Disabled"), "config.meshTrustCreation"),
        ("extension.config.pki.mount", json!("pki/../sys"), "pki.mount"),
        ("extension.config.pki.intermediateExpiry", json!("30m"), "pki.intermediateExpiry"),
        ("extension.config.connection.type", json!("Agent"), "connection.agent"),
        ("extension.config.connection.server.address", json!("vault:8200"), "server.address"),
        ("extension.config.connection.server.address", json!("https://a:b@vault"), "server.address"),
        (
            "extension.config.connection.server.tls.caCert",
            json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "a"}}),
            "tls.caCert",
        ),
        ("extension.config.connection.server.auth.type", json!("AWS"), "auth.type"),
        ("extension.config.connection.server.auth.type", json!("AppRole"), "auth.appRole"),
        ("extension.config.connection.server.auth.token.type", json!("File"), "auth.token.file"),
    ] {
        let mut identity = with_token();
        *field.split('.').fold(&mut identity["spec"]["provider"], |parent, name| &mut parent[name]) = value;
        let answer = server.local(PUT, Some(identity)).await;
        assert!(answer.status == 400 && answer.text.contains(expected), "{field}: {}", answer.text);
    }
    assert_eq!(server.local(PUT, Some(identity(json!({"type": "Spire", "spire": {}})))).await.status, 201);
    assert!(server.local(PUT, Some(with_token())).await.text.contains("only a generated CA can be moved"));
}
