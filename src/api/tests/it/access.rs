//! Permissions.

mod closed;
mod generated_keys;
mod roles;

use std::time::Duration;

use api::Settings;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model::labels::Site;
use model::{Key, Labels, Scope, Spec, registry};
use serde_json::json;
use store::{Store, Txn};

use crate::server::{Server, allow_anonymous};

pub(crate) async fn with_user_key(server: &Server) {
    with_key(server, "user-token-signing-key-1").await;
}

/// The header `authorization` of a user who may read and write all resources except secrets and roles.
pub(crate) async fn bearer_of_john(server: &Server) -> String {
    let role = json!({"type": "AccessRole", "name": "writer", "rules": [{"access": ["CREATE", "UPDATE", "DELETE"]}]});
    let subjects = json!([{"type": "Group", "name": "team-a"}]);
    let binding =
        json!({"type": "AccessRoleBinding", "name": "team-a", "subjects": subjects, "roles": ["viewer", "writer"]});
    assert_eq!(server.local("POST /apply", Some(json!({"apply": [role, binding]}))).await.status, 200);
    with_user_key(server).await;
    let user = json!({ "name": "john", "groups": ["team-a"], "validFor": "1h" });
    format!("Bearer {}", server.local("POST /tokens/user", Some(user)).await.text)
}

async fn with_key(server: &Server, name: &str) {
    let key = identity::RsaPrivateKey::generate().unwrap().to_pem().unwrap();
    let secret = json!({"type": "GlobalSecret", "name": name, "data": STANDARD.encode(key)});
    let answer = server.local(&format!("PUT /global-secrets/{name}"), Some(secret)).await;
    assert_eq!(answer.status, 201, "{}", answer.text);
}

#[tokio::test]
async fn secrets_are_for_administrators() {
    let server = Server::with_open_reads();
    server.mesh("default").await;
    for path in ["/global-secrets", "/meshes/default/secrets", "/meshes/default/secrets/x"] {
        let answer = server.remote(&format!("GET {path}"), None, &[]).await;
        assert_eq!((answer.status, answer.json()["title"].clone()), (403, json!("Access Denied")), "{path}");
        assert_ne!(server.local(&format!("GET {path}"), None).await.status, 403, "{path}");
    }
}

/// All paths that write a resource and are available here.
fn written_paths() -> impl Iterator<Item = String> {
    let kinds = registry::KINDS.iter().filter(|kind| !kind.path.is_empty() && !kind.read_only);
    kinds.map(|kind| match kind.scope {
        Scope::Global => format!("/{}/x", kind.path),
        Scope::Mesh => format!("/meshes/default/{}/x", kind.path),
    })
}

#[tokio::test]
async fn nobody_writes_from_another_machine_without_a_name() {
    let server = Server::new();
    server.mesh("default").await;
    assert!(written_paths().count() > 20);
    for path in written_paths() {
        for method in ["PUT", "DELETE"] {
            // The body is larger than the limit: permissions are checked first.
            let body = (method == "PUT").then(|| json!({ "x": "a".repeat(17 << 20) }));
            let body = body.filter(|_| path == "/meshes/x").or_else(|| Some(json!({})));
            let answer = server.remote(&format!("{method} {path}"), body, &[]).await;
            assert_eq!(
                (answer.status, answer.json()["title"].clone()),
                (403, json!("Access Denied")),
                "{method} {path}"
            );
        }
    }
    let denied = server.remote("PUT /meshes/x", Some(json!({})), &[]).await.json();
    assert!(denied["detail"].as_str().unwrap().contains("kumactl login"), "{denied}");
}

#[tokio::test]
async fn a_user_with_a_role_writes_and_one_setting_opens_writes_for_all() {
    let server = Server::new();
    let mesh = json!({ "type": "Mesh", "name": "m", "skipCreatingInitialPolicies": ["*"] });
    let authorization = bearer_of_john(&server).await;
    let answer = server.remote("PUT /meshes/m", Some(mesh.clone()), &[("authorization", &authorization)]).await;
    assert_eq!(answer.status, 201, "{}", answer.text);

    let open = Server::with(allow_anonymous("write"));
    assert_eq!(open.remote("PUT /meshes/m", Some(mesh), &[]).await.status, 201);
    assert_eq!(open.remote("DELETE /meshes/m", None, &[]).await.status, 200);
    assert_eq!(open.remote("DELETE /global-secrets/x", None, &[]).await.status, 403);
}

#[tokio::test]
async fn a_user_token_is_issued_and_believed() {
    let server = Server::new();
    with_user_key(&server).await;
    let request = json!({ "name": "john", "groups": ["mesh-system:admin"], "validFor": "1h" });
    let denied = server.remote("POST /tokens/user", Some(request.clone()), &[]).await;
    assert_eq!(denied.status, 403);
    let token = server.local("POST /tokens/user", Some(request)).await;
    assert_eq!((token.status, &token.headers["content-type"]), (200, &"text/plain".parse().unwrap()));
    let bearer = format!("Bearer {}", token.text);
    let me = server.remote("GET /who-am-i", None, &[("authorization", &bearer)]).await.json();
    assert_eq!(me, json!({ "name": "john", "groups": ["mesh-system:admin", "mesh-system:authenticated"] }));
    let secrets = server.remote("GET /global-secrets", None, &[("authorization", &bearer)]).await;
    assert_eq!(secrets.status, 200);
}

#[tokio::test]
async fn a_bad_token_is_refused_everywhere_but_at_the_index() {
    let server = Server::new();
    let bad = [("authorization", "Bearer x.y.z")];
    for (path, status) in [("/meshes", 401), ("/nothing", 401), ("/", 200), ("/gui/", 200)] {
        assert_eq!(server.remote(&format!("GET {path}"), None, &bad).await.status, status, "{path}");
    }
    let basic = server.remote("GET /who-am-i", None, &[("authorization", "Basic eDp5")]).await.json();
    assert_eq!(basic["name"], "mesh-system:anonymous");
}

#[tokio::test]
async fn a_page_of_another_site_is_not_the_administrator() {
    let server = Server::new();
    let who = |headers: Vec<(&'static str, &'static str)>| {
        let server = &server;
        async move { server.send([127, 0, 0, 1], "GET /who-am-i", None, &headers).await.json()["name"].clone() }
    };
    assert_eq!(who(vec![]).await, "mesh-system:admin");
    for forged in [("origin", "https://evil.example"), ("sec-fetch-site", "cross-site")] {
        assert_eq!(who(vec![forged]).await, "mesh-system:anonymous", "{forged:?}");
    }
    let off = Server::with(Settings { localhost_is_admin: false, ..Settings::default() });
    assert_eq!(off.local("GET /who-am-i", None).await.json()["name"], "mesh-system:anonymous");
}

#[tokio::test]
async fn tokens_need_valid_requests_and_a_key() {
    let server = Server::new();
    let answer = server.local("POST /tokens/user", Some(json!({ "validFor": "x" }))).await;
    let expected = [
        ("name", "cannot be empty"),
        ("validFor", "is invalid: time: invalid duration \"x\""),
        ("validFor", "cannot be empty or nil"),
    ]
    .map(|(field, reason)| (field.to_owned(), reason.to_owned()));
    assert_eq!(answer.violations(), expected);
    let answer = server.local("POST /tokens/dataplane", Some(json!({ "mesh": "none", "name": "dp" }))).await;
    assert_eq!((answer.status, answer.json()["title"].clone()), (404, json!("Signing Key not found")));
    let answer = server.local("POST /tokens/dataplane", Some(json!({ "type": "ingress" }))).await;
    assert_eq!(answer.violations().len(), 2);
    let off = Server::with(Settings { issue_zone_tokens: false, ..Settings::default() });
    let answer = off.local("POST /tokens/zone", Some(json!({ "zone": "z" }))).await;
    assert_eq!(answer.json()["detail"], "issuing tokens using the control plane is disabled.");
}

#[tokio::test(start_paused = true)]
async fn a_token_waits_for_the_first_signing_key() {
    let server = Server::new();
    let ask = || server.local("POST /tokens/zone", Some(json!({ "zone": "east" })));
    assert_eq!(ask().await.status, 404, "nobody makes a key");
    let make_key = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        with_key(&server, "zone-token-signing-key-1").await;
    };
    let (answer, ()) = tokio::join!(ask(), make_key);
    assert_eq!(answer.status, 200);
}

#[tokio::test]
async fn a_zone_of_a_global_control_plane_signs_dataplane_tokens_with_a_key_of_its_own() {
    let site = Site::Zone { name: "east".to_owned(), federated: true, kubernetes: false };
    let server = Server::with(Settings { site, ..Settings::default() });
    let mesh = Key::global(registry::MESH, "default");
    let spec = Spec::from_typed(model::kinds::mesh::Mesh::default()).unwrap();
    server.store.commit(Txn::new().put(mesh, Labels::new(), spec)).await.unwrap();
    let wanted = |mesh: &str| Some(json!({ "mesh": mesh, "name": "dp" }));
    for _ in 0..2 {
        assert_eq!(server.local("POST /tokens/dataplane", wanted("default")).await.status, 200);
    }
    assert_eq!(server.store.snapshot().count(registry::SECRET), 1);
    assert_eq!(server.local("POST /tokens/dataplane", wanted("none")).await.status, 404);
}

#[tokio::test]
async fn a_token_of_the_global_control_plane_for_a_role_names_its_zone() {
    let server = Server::with(Settings { site: Site::Global, ..Settings::default() });
    server.mesh("default").await;
    for (tags, status) in [
        (json!({"kuma.io/listener-zoneingress": ["enabled"]}), 400),
        (json!({"kuma.io/listener-zoneegress": ["enabled"]}), 400),
        (json!({"kuma.io/listener-zoneegress": ["enabled"], "kuma.io/zone": ["east"]}), 200),
        (json!({"app": ["web"]}), 200),
    ] {
        let answer = server.local("POST /tokens/dataplane", Some(json!({"mesh": "default", "tags": tags}))).await;
        assert_eq!(answer.status, status, "{tags}");
    }
}

#[tokio::test]
async fn foreign_pages_read_answers_only_when_allowed() {
    let server =
        Server::with(Settings { cors_allowed_domains: vec!["https://gui.example".to_owned()], ..Settings::default() });
    let answer = server.remote("GET /meshes", None, &[("origin", "https://gui.example")]).await;
    assert_eq!(answer.headers["access-control-allow-origin"], "https://gui.example");
    let answer = server.remote("GET /meshes", None, &[("origin", "https://evil.example")]).await;
    assert!(!answer.headers.contains_key("access-control-allow-origin"));
    let preflight = [("origin", "https://gui.example"), ("access-control-request-method", "PUT")];
    let answer = server.remote("OPTIONS /meshes/default", None, &preflight).await;
    assert_eq!((answer.status, &*answer.text), (200, ""));
    assert_eq!(answer.headers["access-control-allow-methods"], "GET, PUT, DELETE");
}

#[tokio::test]
async fn only_administrators_have_the_control_plane_read_files_and_secrets() {
    let server = Server::new();
    server.mesh("default").await;
    let bearer = bearer_of_john(&server).await;
    let john = [("authorization", &*bearer)];
    let identity = |name: &str, source: serde_json::Value| {
        let ca = json!({ "certificate": source, "privateKey": source });
        json!({ "type": "MeshIdentity", "mesh": "default", "name": name, "spec": {
            "selector": { "dataplane": { "matchLabels": {} } },
            "provider": { "type": "Bundled", "bundled": { "ca": ca } },
        } })
    };
    let secret = json!({ "type": "Secret", "secretRef": { "kind": "Secret", "name": "x" } });
    let local = "uses a file";
    let field = "spec.provider.bundled.ca.certificate";
    for (name, source, how) in [
        ("file", json!({ "type": "File", "file": { "path": "/etc/shadow" } }), local),
        ("variable", json!({ "type": "EnvVar", "envVar": { "name": "HOME" } }), local),
        ("secret", secret.clone(), "reads it"),
    ] {
        let path = format!("PUT /meshes/default/meshidentities/{name}");
        let denied = server.remote(&path, Some(identity(name, source.clone())), &john).await;
        assert_eq!(denied.status, 403, "{name}: {}", denied.text);
        let detail = denied.json()["detail"].as_str().unwrap().to_owned();
        assert!(detail.contains(&format!("because {field} {how}")), "{detail}");
        assert_eq!(server.local(&path, Some(identity(name, source))).await.status, 201, "{name}");
    }
    let service = json!({ "type": "MeshExternalService", "mesh": "default", "name": "bank", "spec": {
        "match": { "type": "HostnameGenerator", "port": 443, "protocol": "http" },
        "endpoints": [{ "address": "10.0.0.9", "port": 443 }],
        "tls": { "enabled": true, "verification": { "mode": "Secured", "caCert": secret } },
    } });
    let denied = server.remote("PUT /meshes/default/meshexternalservices/bank", Some(service), &john).await;
    assert_eq!(denied.status, 403, "{}", denied.text);
    let mut egress = crate::server::dataplane("default", "egress");
    let request = "PUT /meshes/default/dataplanes/egress";
    assert_eq!(server.local(request, Some(egress.clone())).await.status, 201);
    assert_eq!(server.remote(request, Some(egress.clone()), &john).await.status, 200);
    egress["networking"]["listeners"] = json!([{ "type": "ZoneEgress", "address": "10.0.0.1", "port": 10002 }]);
    let denied = server.remote(request, Some(egress.clone()), &john).await;
    assert_eq!(denied.status, 403, "a zone egress is sent the keys of external services: {}", denied.text);
    assert_eq!(server.local(request, Some(egress)).await.status, 200);
    let sidecar = crate::server::dataplane("default", "egress");
    assert_eq!(server.remote(request, Some(sidecar), &john).await.status, 403, "nor is it replaced");
    assert_eq!(server.remote("DELETE /meshes/default/dataplanes/egress", None, &john).await.status, 403);
}

#[tokio::test]
async fn a_secret_that_replaces_a_generated_one_belongs_to_its_writer() {
    use model::registry::{MESH_IDENTITY, SECRET};
    use store::{Store, Txn};

    let server = Server::new();
    server.mesh("m").await;
    let bearer = bearer_of_john(&server).await;
    let john = [("authorization", &*bearer)];
    let identity = json!({"type": "MeshIdentity", "mesh": "m", "name": "corp", "spec": {
        "provider": {"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}}}});
    let write_identity =
        async || server.remote("PUT /meshes/m/meshidentities/corp", Some(identity.clone()), &john).await.status;
    assert_eq!(write_identity().await, 201);
    let key = model::Key::new(SECRET, "m", "corp-private-key");
    let spec = SECRET.codec.admit(json!({"data": "YQ=="})).unwrap();
    let generated = Txn::new().put_owned(key, model::Labels::new(), spec, model::Key::new(MESH_IDENTITY, "m", "corp"));
    server.store.commit(generated).await.unwrap();
    for (data, is_warned, status) in [("YQ==", false, 200), ("Yg==", true, 403)] {
        let secret = json!({"type": "Secret", "mesh": "m", "name": "corp-private-key", "data": data});
        let written = server.local("PUT /meshes/m/secrets/corp-private-key", Some(secret)).await;
        assert_eq!((written.status, written.text.contains("issues no certificates")), (200, is_warned));
        assert_eq!(write_identity().await, status);
    }
    assert_eq!(server.local("PUT /meshes/m/meshidentities/corp", Some(identity.clone())).await.status, 200);
    let early = json!({"type": "Secret", "mesh": "m", "name": "corp-root-ca", "data": "YQ=="});
    let written = server.local("PUT /meshes/m/secrets/corp-root-ca", Some(early)).await;
    assert!(written.text.contains("keeps its generated authority"), "it was not generated yet: {}", written.text);
    assert_eq!(server.remote("DELETE /meshes/m/meshidentities/corp", None, &john).await.status, 200);
    assert_eq!(server.local("GET /meshes/m/secrets/corp-private-key", None).await.status, 200);
}

#[tokio::test]
async fn an_identity_that_a_user_has_changed_is_marked_until_an_administrator_removes_the_label() {
    let server = Server::with(Settings { site: Site::Global, ..Settings::default() });
    server.mesh("m").await;
    let bearer = bearer_of_john(&server).await;
    let path = "/meshes/m/meshidentities/corp";
    let put = format!("PUT {path}");
    for (is_admin, team, is_marked) in
        [(false, "a", true), (false, "a", true), (true, "a", false), (false, "a", false), (false, "b", true)]
    {
        let identity = Some(
            json!({"type": "MeshIdentity", "mesh": "m", "name": "corp", "labels": {"team": team}, "spec": {
            "provider": {"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}}}}),
        );
        let written = if is_admin {
            server.local(&put, identity).await
        } else {
            server.remote(&put, identity, &[("authorization", &*bearer)]).await
        };
        assert!(written.status == 200 || written.status == 201, "{}", written.text);
        let stored = server.local(&format!("GET {path}"), None).await.json();
        assert_eq!(stored["labels"]["kuma.io/generated-authority-only"] == "true", is_marked, "{is_admin} {team}");
        // The label can be removed later, and zones would then get the Secret.
        let secret = json!({"type": "Secret", "mesh": "m", "name": "corp-private-key", "data": "YQ=="});
        assert_eq!(server.local("PUT /meshes/m/secrets/corp-private-key", Some(secret)).await.status, 400);
    }
}

#[tokio::test]
async fn an_identity_that_guesses_the_name_of_a_later_secret_sends_it_to_no_zone() {
    let server = Server::with(Settings { site: Site::Global, ..Settings::default() });
    server.mesh("m").await;
    let identity = json!({"type": "MeshIdentity", "mesh": "m", "name": "corp", "spec": {
        "provider": {"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}}}});
    assert_eq!(server.local("PUT /meshes/m/meshidentities/corp", Some(identity)).await.status, 201);
    for (name, status) in [("corp-private-key", 400), ("bank-private-key", 201)] {
        let secret = json!({"type": "Secret", "mesh": "m", "name": name, "data": "YQ=="});
        assert_eq!(server.local(&format!("PUT /meshes/m/secrets/{name}"), Some(secret)).await.status, status);
    }
}

#[tokio::test]
async fn an_error_quotes_little_of_a_long_request() {
    let server = Server::new();
    let long = "x".repeat(20_000);
    server.mesh("m").await;
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"idleTimeout": long}}]);
    let timeout = json!({"type": "MeshTimeout", "mesh": "m", "name": "t", "spec": {"to": to}});
    for (request, body) in [
        (format!("GET /meshes?offset={long}"), None),
        (format!("GET /_kri/{long}"), None),
        ("PUT /meshes/m/meshtimeouts/t".to_owned(), Some(timeout)),
    ] {
        let answer = server.local(&request, body).await;
        assert!(answer.status == 400 && answer.text.len() < 15_000, "{request:.30}: {}", answer.text.len());
    }
}

#[tokio::test]
async fn secrets_are_not_deleted_through_their_mesh() {
    let server = Server::new();
    let bearer = bearer_of_john(&server).await;
    server.mesh("with").await;
    server.mesh("without").await;
    let secret = json!({"type": "Secret", "mesh": "with", "name": "key", "data": "YQ=="});
    assert_eq!(server.local("PUT /meshes/with/secrets/key", Some(secret)).await.status, 201);
    let john = [("authorization", &*bearer)];
    assert_eq!(server.remote("DELETE /meshes/with?cascade=true", None, &john).await.status, 403);
    assert_eq!(server.remote("DELETE /meshes/without", None, &john).await.status, 200);
    assert_eq!(server.local("DELETE /meshes/with?cascade=true", None).await.status, 200);
    server.mesh("m").await;
    let revoked = json!({"type": "Secret", "mesh": "m", "name": "dataplane-token-revocations-m", "data": "YQ=="});
    assert_eq!(server.local("PUT /meshes/m/secrets/dataplane-token-revocations-m", Some(revoked)).await.status, 201);
    assert_eq!(server.remote("DELETE /meshes/m", None, &john).await.status, 403);
}

#[tokio::test]
async fn inline_keys_are_shown_only_to_writers() {
    let server = Server::with_open_reads();
    server.mesh("default").await;
    let inline = |value| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
    let ca = json!({"certificate": inline("the certificate"), "privateKey": inline("the key")});
    let identity = json!({"type": "MeshIdentity", "mesh": "default", "name": "a",
        "spec": {"provider": {"type": "Bundled", "bundled": {"ca": ca}}}});
    let item = "/meshes/default/meshidentities/a";
    assert_eq!(server.local(&format!("PUT {item}"), Some(identity)).await.status, 201);
    for path in [item, &format!("{item}?format=k8s"), "/meshes/default/meshidentities", "/_kri/kri_mid_default___a_"] {
        let seen = server.remote(&format!("GET {path}"), None, &[]).await.text;
        assert!(seen.contains("the certificate") && !seen.contains("the key"), "{path}: {seen}");
        assert!(server.local(&format!("GET {path}"), None).await.text.contains("the key"), "{path}");
    }
}

#[tokio::test]
async fn inline_keys_of_what_a_user_cannot_write_here_are_hidden_from_him() {
    let zone = Site::Zone { name: "east".to_owned(), federated: true, kubernetes: false };
    for (site, origin, read_only, is_shown) in [
        (Site::Global, "global", false, true),
        (Site::Global, "zone", false, false),
        (zone.clone(), "zone", false, true),
        (zone.clone(), "global", false, false),
        (zone, "zone", true, false),
    ] {
        let writable = Server::new();
        writable.mesh("default").await;
        let john = bearer_of_john(&writable).await;
        let inline = |value| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
        let ca = json!({"certificate": inline("the certificate"), "privateKey": inline("the key")});
        let spec = registry::MESH_IDENTITY.codec.admit(json!({"provider": {"type": "Bundled", "bundled": {"ca": ca}}}));
        let labels = Labels::from([("kuma.io/origin".to_owned(), origin.to_owned())]);
        let txn = Txn::new().put(Key::new(registry::MESH_IDENTITY, "default", "a"), labels, spec.unwrap());
        writable.store.commit(txn).await.unwrap();
        let state = api::ApiState::new(writable.store.clone(), Settings { site, read_only, ..Settings::default() });
        let server = Server::with_state(writable.store, state);
        let seen = server.remote("GET /meshes/default/meshidentities", None, &[("authorization", &john)]).await.text;
        assert!(seen.contains("the certificate") && seen.contains("the key") == is_shown, "{origin}: {seen}");
        assert!(server.local("GET /meshes/default/meshidentities", None).await.text.contains("the key"));
    }
}

#[tokio::test]
async fn a_key_behind_the_certificate_of_a_trust_is_neither_taken_nor_shown() {
    let server = Server::with_open_reads();
    server.mesh("default").await;
    let block = |tag: &str| format!("-----BEGIN {tag}-----\nAAAA\n-----END {tag}-----\n");
    let bundle = json!({"type": "Pem", "pem": {"value": block("CERTIFICATE") + &block("PRIVATE KEY")}});
    let spec = json!({"trustDomain": "example.org", "caBundles": [bundle]});
    let trust = json!({"type": "MeshTrust", "mesh": "default", "name": "a", "spec": spec});
    let refused = server.local("PUT /meshes/default/meshtrusts/a", Some(trust)).await;
    assert!(refused.status == 400 && refused.text.contains("private key"), "{}", refused.text);

    let kind = model::registry::MESH_TRUST;
    let key = model::Key::new(kind, "default", "a");
    let spec = kind.codec.admit(spec).unwrap();
    store::Store::commit(&*server.store, store::Txn::new().put(key, model::Labels::new(), spec)).await.unwrap();
    for request in ["GET /meshes/default/meshtrusts/a", "GET /meshes/default/meshtrusts"] {
        let seen = server.remote(request, None, &[]).await.text;
        assert!(seen.contains("example.org") && !seen.contains("PRIVATE KEY"), "{seen}");
    }
}

#[tokio::test]
async fn tls_that_a_zone_ingress_passes_on_is_not_local() {
    let server = Server::new();
    for (name, status) in [("localhost", 200), ("sni.msvc.default.east.web.main", 403)] {
        let request = http::Request::get("/global-secrets")
            .header("host", "localhost")
            .extension(api::Connection { peer: ([127, 0, 0, 1], 40000).into(), tls: true, is_owner_trusted: true })
            .extension(server::http::TlsServerName(name.into()));
        assert_eq!(server.raw(request.body(axum::body::Body::empty()).unwrap()).await.status, status, "{name}");
    }
}

#[tokio::test]
async fn explanations_need_the_permission_for_envoy_configuration() {
    let mut tree = settings::SettingsTree::defaults().clone();
    tree.set(settings::keys::ACCESS_ANONYMOUS, "read");
    tree.set(settings::keys::ACCESS_VIEW_CONFIG_DUMP_GROUPS, vec!["sre".to_owned()]);
    let server = Server::with(Settings::from_tree(&tree));
    server.mesh("default").await;
    server.dataplane("default", "web").await;
    for (path, status) in [("web/_explain", 200), ("wbe/_explain", 404), ("web/_explain/request?to=x", 404)] {
        let request = format!("GET /meshes/default/dataplanes/{path}");
        assert_eq!(server.remote(&request, None, &[]).await.status, 403, "{path}");
        assert_eq!(server.local(&request, None).await.status, status, "{path}");
    }
}
