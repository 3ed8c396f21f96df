//! What a proxy may say of itself: only what its token, or a user who stored its Dataplane, grants.

use std::time::Duration;

use actors::ActorSettings;
use controllers::ControllerSettings;
use identity::token::{DataplaneClaims, KeyRing};
use identity::x509::{CertificateSubject, generate_authority};
use model::kinds::mesh_service::MeshService;
use model::registry::{DATAPLANE, MESH_IDENTITY, MESH_SERVICE};
use model::{Key, Labels};
use serde_json::{Value, json};
use store::{Store, Txn};

use crate::admission::{RESOURCE, world_with_tokens};
use crate::own_dataplane::until_deregistrations_are_done;
use crate::world::{Proxy, World, dataplane_document, dataplane_spec, settings};

const PAYMENTS: &[(&str, &str)] = &[("kuma.io/workload", "payments"), ("app", "payments")];

/// Stores a ready MeshIdentity with its CA. Its proxies are served although no controller runs.
pub(crate) async fn put_ready(world: &World, name: &str, mut spec: Value) {
    let ca = generate_authority(CertificateSubject::TrustDomain("example.org"), clock::now()).unwrap();
    let inline = |pem: &str| json!({"type": "InsecureInline", "insecureInline": {"value": pem}});
    let ca = json!({"certificate": inline(&ca.certificate_pem), "privateKey": inline(&ca.key_pem)});
    spec["provider"]["bundled"] = json!({"insecureAllowSelfSigned": true, "ca": ca});
    let ready = json!({"conditions": [{"type": "Ready", "status": "True", "reason": "Ready", "message": ""}]});
    let status = store::StatusChange::Set((MESH_IDENTITY.codec.decode_status)(ready).unwrap());
    let key = Key::new(MESH_IDENTITY, "default", name);
    let spec = MESH_IDENTITY.codec.admit(spec).unwrap();
    let put = store::Put { key, labels: model::Labels::new(), spec, status, owner: None, times: None };
    world.store.commit(Txn::new().put_with(put)).await.unwrap();
}

pub(crate) fn identity(selector: Value, spiffe_id: Value) -> Value {
    let bundled = json!({"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}});
    json!({"selector": {"dataplane": {"matchLabels": selector}}, "spiffeID": spiffe_id,
        "provider": {"type": "Bundled", "bundled": bundled}})
}

fn claims(edit: impl FnOnce(&mut DataplaneClaims)) -> DataplaneClaims {
    let mut claims = DataplaneClaims { name: "web".into(), mesh: "default".into(), ..Default::default() };
    edit(&mut claims);
    claims
}

/// Why a proxy is refused that brings its Dataplane along; `None` when it is let in.
pub(crate) async fn refusal(world: &World, token: &str, document: &str) -> Option<String> {
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, document)], &[token]).await;
    proxy.begin().await;
    let refused = proxy.refused_or_served().await.map(|status| status.message().to_owned());
    proxy.close().await;
    world.until(|control_plane| control_plane.proxies().is_empty()).await;
    world.until_stored(|state| state.get(&Key::new(DATAPLANE, "default", "web")).is_none()).await;
    refused
}

#[tokio::test(flavor = "multi_thread")]
async fn labels_that_decide_an_identity_must_be_granted_in_any_template() {
    let (world, issue) = world_with_tokens(settings()).await;
    let unbound = issue(claims(|_| ()));
    let bound = issue(claims(|c| {
        c.workload = "payments".into();
        c.tags = [("app".into(), vec!["payments".into()])].into();
    }));
    let document = dataplane_document("web", PAYMENTS);
    let of_pod = [("k8s.kuma.io/namespace", "prod"), ("k8s.kuma.io/service-account", "payments")];
    let workload = "requires a workload-bound token";
    for (selector, path, labels, text) in [
        (json!({}), "/workload/{{- .Workload -}}", PAYMENTS, workload),
        (json!({}), "/workload/{{ print .Workload }}", PAYMENTS, workload),
        (json!({}), r#"/{{ label (print "kuma.io/" "workload") }}"#, PAYMENTS, workload),
        (json!({}), r#"/app/{{ label "app" }}"#, PAYMENTS, r#"["app"]"#),
        (json!({}), r#"/{{ if eq (label "app") "payments" }}bank{{ else }}shop{{ end }}"#, PAYMENTS, r#"["app"]"#),
        (json!({"app": "payments"}), "/bank", PAYMENTS, r#"["app"]"#),
        (json!({"kuma.io/workload": "other"}), "/bank", PAYMENTS, workload),
        (json!({}), "/ns/{{ .Namespace }}/sa/{{ .ServiceAccount }}", &of_pod, "k8s.kuma.io/service-account"),
    ] {
        put_ready(&world, "all", identity(selector, json!({"path": path}))).await;
        let refused = refusal(&world, &unbound, &dataplane_document("web", labels)).await;
        assert!(refused.as_ref().is_some_and(|refused| refused.contains(text)), "{path}: {refused:?}");
        if labels == PAYMENTS {
            assert_eq!(refusal(&world, &bound, &document).await, None, "{path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workload_bound_token_is_enough_for_the_usual_identities() {
    let (world, issue) = world_with_tokens(settings()).await;
    let token = issue(claims(|c| c.workload = "payments".into()));
    let document = dataplane_document("web", PAYMENTS);
    for (selector, is_refused) in [
        (json!({}), false),
        (json!({"kuma.io/workload": "payments", "kuma.io/mesh": "default"}), false),
        // Permissions can allow a whole trust domain, so it matters who gets even the default SPIFFE ID.
        (json!({"app": "payments"}), true),
    ] {
        put_ready(&world, "all", identity(selector, json!({}))).await;
        let refused = refusal(&world, &token, &document).await;
        assert_eq!(refused.as_ref().map(|why| why.contains(r#"["app"]"#)), is_refused.then_some(true), "{refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_spiffe_id_that_its_service_lists_must_be_granted() {
    let (world, issue) = world_with_tokens(settings()).await;
    let of_workload = issue(claims(|c| c.workload = "payments".into()));
    let with_tag = issue(claims(|c| {
        c.workload = "payments".into();
        c.tags = [("app".into(), vec!["payments".into()])].into();
    }));
    let document = dataplane_document("web", PAYMENTS);
    put_ready(&world, "best", identity(json!({"kuma.io/workload": "payments"}), json!({}))).await;
    let bundled = identity(json!({}), json!({}))["provider"].take();
    for provider in [Value::Null, json!({"type": "Spire", "spire": {}}), bundled] {
        for (selector, spiffe_id, is_refused) in [
            (json!({}), json!({"path": r#"/app/{{ label "app" }}"#}), true),
            (json!({"app": "payments"}), json!({"path": "/bank"}), true),
            (json!({"app": "payments"}), json!({"trustDomain": "example.org"}), true),
            (json!({"app": "payments"}), json!({}), false),
        ] {
            let mut other = identity(selector, spiffe_id);
            other["provider"] = provider.clone();
            other.as_object_mut().unwrap().retain(|_, field| !field.is_null());
            world.put(MESH_IDENTITY, "other", other.clone()).await;
            if is_refused {
                let refused = refusal(&world, &of_workload, &document).await;
                assert!(refused.is_some_and(|why| why.contains("MeshIdentity 'other'")), "{other}");
            }
            let token = if is_refused { &with_tag } else { &of_workload };
            assert_eq!(refusal(&world, token, &document).await, None, "{other}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_identity_lists_no_spiffe_id_that_was_not_granted() {
    let deregistration_delay = Duration::from_secs(600);
    let (world, issue) = world_with_tokens(ActorSettings { deregistration_delay, ..settings() }).await;
    let _controllers = world.run_controllers(ControllerSettings::default());
    let connect = async |token: &str, metadata: &[(&str, &str)]| {
        let mut proxy = Proxy::with(world.channel().await, Some("default.web"), metadata, &[token]).await;
        proxy.begin().await;
        assert!(proxy.refused_or_served().await.is_none());
    };
    let until_listed = async |paths: &[&str]| {
        let listed = |state: &store::State| {
            let service = state.get(&Key::new(MESH_SERVICE, "default", "payments"))?.spec::<MeshService>()?;
            Some(service.identities.iter().map(|id| id.value.clone()).collect::<Vec<_>>())
        };
        let ids: Vec<_> = paths.iter().map(|path| format!("spiffe://default.default.mesh.local{path}")).collect();
        world.until_stored(|state| listed(state).is_some_and(|listed| listed == ids)).await;
    };
    let without_provider =
        |selector, path| json!({"selector": {"dataplane": {"matchLabels": selector}}, "spiffeID": {"path": path}});
    let of_workload = issue(claims(|c| c.workload = "payments".into()));
    let with_tag = issue(claims(|c| {
        c.workload = "payments".into();
        c.tags = [("app".into(), vec!["payments".into()])].into();
    }));
    let document = dataplane_document("web", PAYMENTS);

    let without_name = issue(claims(|c| (c.name, c.workload) = (String::new(), "payments".into())));
    let inline = [(RESOURCE, &*document)];
    for first_token in [&of_workload, &without_name] {
        connect(first_token, &inline).await;
        world
            .put(MESH_IDENTITY, "selector", without_provider(json!({"app": "payments"}), "/bank/{{ .Workload }}"))
            .await;
        world.put(MESH_IDENTITY, "template", without_provider(json!({}), r#"/app/{{ label "app" }}"#)).await;
        world.put(MESH_IDENTITY, "usual", without_provider(json!({}), "/of/{{ .Workload }}")).await;
        until_listed(&["/of/payments"]).await;

        connect(&with_tag, &inline).await;
        until_listed(&["/app/payments", "/bank/payments", "/of/payments"]).await;
        for name in ["selector", "template", "usual"] {
            world.delete(MESH_IDENTITY, name).await;
        }
        until_listed(&[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_of_zone_proxies_must_be_granted() {
    let (world, issue) = world_with_tokens(settings()).await;
    for (kind, label) in
        [("ZoneEgress", "kuma.io/listener-zoneegress"), ("ZoneIngress", "kuma.io/listener-zoneingress")]
    {
        let mut document: Value = serde_json::from_str(&dataplane_document("web", &[])).unwrap();
        document["networking"]["listeners"] =
            json!([{"type": kind, "address": "10.0.0.1", "port": 10002, "name": "zone"}]);
        let document = document.to_string();
        let refused = refusal(&world, &issue(claims(|_| ())), &document).await.unwrap();
        assert!(refused.contains(&format!("{label}=enabled")), "{refused}");
        let granted = issue(claims(|c| c.tags = [(label.to_owned(), vec!["enabled".into()])].into()));
        assert_eq!(refusal(&world, &granted, &document).await, None, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_brings_nothing_that_burdens_others() {
    let (world, issue) = world_with_tokens(settings()).await;
    let token = issue(claims(|_| ()));
    let search = json!({"port": 81, "backendRef": {"kind": "MeshService", "labels": {"app": "a"}, "port": 80}});
    let many_labels: Labels = (0..129).map(|n| (format!("l{n}"), String::new())).collect();
    for (field, value, text) in [
        ("/labels", json!({"kuma.io/zone": "other", "kuma.io/origin": "global"}), r#"must be "default" or left out"#),
        ("/labels", json!({"kuma.io/env": "kubernetes"}), r#"must be "universal" or left out"#),
        ("/labels", json!({"kuma.io/kds-sync": "disabled"}), "may not hide from the global control plane"),
        ("/labels", json!({"app": "\0"}), "a valid label must be"),
        ("/labels", json!(many_labels), "labels: must be at most 128"),
        ("/labels", json!({"app": "a".repeat(400_000)}), "expected at most 327680 bytes"),
        ("/networking/inbound", json!([{"port": 80, "name": "a".repeat(254)}]), "inbound[0].name: must not be longer"),
        ("/networking/inbound", (1..=33).map(|port| json!({"port": port})).collect(), "register at most 32 inbounds"),
        ("/networking/inbound", (1..=257).map(|port| json!({"port": port})).collect(), "must have at most 256"),
        ("/networking", json!({"address": "10.0.0.1", "outbound": vec![search; 129]}), "at most 128 items may select"),
        (
            "/networking",
            json!({"address": "10.0.0.1", "transparentProxying": {"directAccessServices": vec!["a"; 4097]}}),
            "at most 4096 items",
        ),
    ] {
        let mut document: Value = serde_json::from_str(&dataplane_document("web", &[])).unwrap();
        *document.pointer_mut(field).unwrap() = value;
        let refused = refusal(&world, &token, &document.to_string()).await;
        assert!(refused.as_ref().is_some_and(|refused| refused.contains(text)), "{text}: {refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_stores_a_dataplane_grants_its_labels_to_the_token_with_its_name() {
    let (world, issue) = world_with_tokens(settings()).await;
    put_ready(&world, "all", identity(json!({}), json!({"path": r#"/app/{{ label "app" }}"#}))).await;
    world.put_labelled(DATAPLANE, "web", PAYMENTS, dataplane_spec()).await;
    let of_mesh = issue(claims(|c| c.name.clear()));
    let status = world.refusal("default.web", &[], &[&of_mesh]).await;
    assert!(status.message().contains(r#"["app"]"#), "{}", status.message());
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[], &[&issue(claims(|_| ()))]).await;
    proxy.begin().await;
    proxy.next_clusters().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dataplane_that_a_proxy_registered_grants_nothing_later() {
    let deregistration_delay = Duration::from_secs(600);
    let (world, issue) = world_with_tokens(ActorSettings { deregistration_delay, ..settings() }).await;
    let token = issue(claims(|_| ()));
    let document = dataplane_document("web", PAYMENTS);
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&token]).await;
    proxy.begin().await;
    proxy.next_clusters().await;
    put_ready(&world, "all", identity(json!({}), json!({"path": r#"/app/{{ label "app" }}"#}))).await;
    drop(proxy);
    // Now it does not say what is stored already.
    let status = world.refusal("default.web", &[], &[&token]).await;
    assert!(status.message().contains(r#"["app"]"#), "{}", status.message());
}

#[tokio::test(flavor = "multi_thread")]
async fn labels_that_a_proxy_changed_do_not_pass_for_those_of_the_user() {
    let deregistration_delay = Duration::from_secs(600);
    let (world, issue) = world_with_tokens(ActorSettings { deregistration_delay, ..settings() }).await;
    let token = issue(claims(|_| ()));
    let web = ("app", "web");
    let bank = ("app", "bank");
    let selected = ("mtls", "on");
    let by_app = json!({"path": r#"/app/{{ label "app" }}"#});
    put_ready(&world, "all", identity(json!({"mtls": "on"}), by_app.clone())).await;
    let key = Key::new(DATAPLANE, "default", "web");
    let spec = DATAPLANE.codec.admit(dataplane_spec()).unwrap();
    let written = [web, selected, ("env", "dev")].map(|(label, value)| (label.to_owned(), value.to_owned()));
    let subject = model::labels::LabelSubject::new(DATAPLANE, &spec, "default", "web");
    let site =
        model::labels::Site::Zone { name: settings().view.zone.to_string(), federated: false, kubernetes: false };
    let labels = model::labels::compute(&written.into(), &subject, &site).unwrap();
    world.store.commit(Txn::new().put(key, labels, spec)).await.unwrap();
    for (labels, is_admitted) in [
        (&[web, selected, ("env", "dev")][..], true),
        (&[web, selected], false),
        // These labels give no identity, so they need no grant.
        (&[bank], true),
        (&[bank, selected], false),
    ] {
        let metadata = [(RESOURCE, &*dataplane_document("web", labels))];
        let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &metadata, &[&token]).await;
        proxy.begin().await;
        assert_eq!(proxy.refused_or_served().await.is_none(), is_admitted, "{labels:?}");
        drop(proxy);
        world.until(|control_plane| control_plane.proxies().is_empty()).await;
    }
    put_ready(&world, "all", identity(json!({}), by_app)).await;
    let status = world.refusal("default.web", &[], &[&token]).await;
    assert!(status.message().contains(r#"["app"]"#), "{}", status.message());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_does_not_join_a_service_by_avoiding_its_identity() {
    let (world, issue) = world_with_tokens(settings()).await;
    let unbound = issue(claims(|_| ()));
    let bound = issue(claims(|c| c.workload = "pay".into()));
    put_ready(&world, "all", identity(json!({"mtls": "on"}), json!({}))).await;
    let not_selected = dataplane_document("web", &[("kuma.io/workload", "pay")]);
    let not_rendered =
        dataplane_document("web", &[("kuma.io/workload", "pay"), ("mtls", "on"), ("k8s.kuma.io/namespace", "a")]);
    for document in [&not_selected, &not_rendered] {
        assert!(refusal(&world, &unbound, document).await.unwrap().contains("workload-bound token"));
    }
    world.put(MESH_IDENTITY, "only-ids", json!({"selector": {"dataplane": {}}, "spiffeID": {"path": "/any"}})).await;
    assert!(refusal(&world, &unbound, &not_selected).await.unwrap().contains("workload-bound token"));
    assert_eq!(refusal(&world, &bound, &not_selected).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_does_not_hide_from_the_global_control_plane_by_its_name() {
    let (world, issue) = world_with_tokens(settings()).await;
    let name = "a".repeat(236);
    let of_mesh = issue(claims(|c| c.name.clear()));
    let status =
        world.refusal(&format!("default.{name}"), &[(RESOURCE, &dataplane_document(&name, &[]))], &[&of_mesh]).await;
    assert!(status.message().contains("no more than 235 characters"), "{status}");

    let namespace = model::labels::NAMESPACE;
    let document = dataplane_document("web", &[(namespace, "prod")]);
    assert!(refusal(&world, &issue(claims(|_| ())), &document).await.unwrap().contains("names it as a tag"));
    let granting = issue(claims(|c| c.tags = [(namespace.to_owned(), ["prod".to_owned()].into())].into()));
    let mut proxy =
        Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&granting]).await;
    proxy.begin().await;
    let insight = model::Key::new(model::registry::DATAPLANE_INSIGHT, "default", "web");
    world
        .until_stored(|state| state.get(&insight).is_some_and(|insight| insight.label(namespace) == Some("prod")))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_setting_brings_back_kumas_trust_in_proxies() {
    let (world, issue) = world_with_tokens(ActorSettings { trust_inline_dataplanes: true, ..settings() }).await;
    let token = issue(claims(|_| ()));
    let document = dataplane_document("web", PAYMENTS);
    put_ready(&world, "all", identity(json!({}), json!({"path": r#"/app/{{ label "app" }}"#}))).await;
    assert_eq!(refusal(&world, &token, &document).await, None);
    put_ready(&world, "all", identity(json!({}), json!({}))).await;
    let refused = refusal(&world, &token, &document).await.unwrap();
    assert!(refused.contains("requires a workload-bound token"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_token_ends_its_streams() {
    for is_key_damaged in [false, true] {
        let (world, issue) = world_with_tokens(settings()).await;
        world.dataplane("web").await;
        let token = issue(claims(|_| ()));
        let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[], &[&token]).await;
        proxy.begin().await;
        proxy.next_clusters().await;
        if is_key_damaged {
            let key = KeyRing::dataplane("default").secret("1");
            assert!(world.store.snapshot().get(&key).is_some());
            let spec = key.kind.codec.admit(identity::token::secret_spec(b"not a key")).unwrap();
            world.store.commit(Txn::new().put(key, Labels::new(), spec)).await.unwrap();
        }
        revoke(&world, &token).await;
        assert!(proxy.end().await.message().contains("token is revoked"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_revoked_token_has_registered_is_deleted() {
    let deregistration_delay = Duration::from_secs(600);
    let (world, issue) = world_with_tokens(ActorSettings { deregistration_delay, ..settings() }).await;
    let settings = ControllerSettings { deregistration_delay: Duration::from_millis(50), ..Default::default() };
    let _controllers = world.run_controllers(settings);
    let [stolen, new] = [(); 2].map(|()| issue(claims(|c| c.name.clear())));
    world.dataplane("stored").await;
    for (name, token, registers) in
        [("thief", &stolen, true), ("stored", &stolen, false), ("renewed", &stolen, true), ("renewed", &new, true)]
    {
        let node = format!("default.{name}");
        let document = dataplane_document(name, &[]);
        let metadata = registers.then_some((RESOURCE, &*document));
        let mut proxy = Proxy::with(world.channel().await, Some(&node), metadata.as_slice(), &[token]).await;
        proxy.begin().await;
        proxy.next_clusters().await;
    }
    revoke(&world, &stolen).await;
    world.until_stored(|state| state.get(&Key::new(DATAPLANE, "default", "thief")).is_none()).await;
    assert!(world.has(DATAPLANE, "stored") && world.has(DATAPLANE, "renewed"));
}

/// Each replica knows only its own streams: another proxy can register the same Dataplane at another replica.
#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_when_its_dataplane_becomes_that_of_another_proxy() {
    let (world, issue) = world_with_tokens(settings()).await;
    let of_workload = claims(|c| (c.name, c.workload) = (String::new(), "shop".into()));
    let of_tag = claims(|c| (c.name, c.tags) = (String::new(), [("app".into(), vec!["shop".into()])].into()));
    let of_mesh = claims(|c| c.name.clear());
    let mut egress = dataplane_spec();
    egress["networking"]["listeners"] = json!([{"type": "ZoneEgress", "address": "10.0.0.1", "port": 1, "name": "z"}]);
    let role = &[("kuma.io/listener-zoneegress", "enabled")][..];
    for (claims, labels, spec, why) in [
        (of_workload, PAYMENTS, dataplane_spec(), "workload \"payments\" is not allowed"),
        (of_tag, PAYMENTS, dataplane_spec(), "with value \"payments\" which is not allowed"),
        (of_mesh, role, egress, "dataplane is a zone egress"),
    ] {
        let document = dataplane_document("web", &[("kuma.io/workload", "shop"), ("app", "shop")]);
        let channel = world.channel().await;
        let token = issue(claims);
        let mut proxy = Proxy::with(channel, Some("default.web"), &[(RESOURCE, &document)], &[&token]).await;
        proxy.begin().await;
        proxy.next_clusters().await;
        let key = Key::new(DATAPLANE, "default", "web");
        let spec = DATAPLANE.codec.admit(spec).unwrap();
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        world.store.commit(Txn::new().delete(key.clone()).put(key, labels, spec)).await.unwrap();
        let end = proxy.end().await;
        assert!(end.message().contains(why), "{end}");
        drop(proxy);
        world.until(|control_plane| control_plane.proxies().is_empty()).await;
        world.delete(DATAPLANE, "web").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_of_the_mesh_neither_keeps_nor_deletes_a_dataplane_that_gets_an_identity() {
    let (world, issue) = world_with_tokens(settings()).await;
    put_ready(&world, "all", identity(json!({"app": "payments"}), json!({}))).await;
    let token = issue(claims(|c| c.name.clear()));
    let document = dataplane_document("web", &[]);
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&token]).await;
    proxy.begin().await;
    proxy.next_clusters().await;
    world.put_labelled(DATAPLANE, "web", PAYMENTS, dataplane_spec()).await;
    assert!(proxy.end().await.message().contains("requires a workload-bound token"));
    proxy.close().await;
    until_deregistrations_are_done(&world, &token).await;
    assert!(world.store.snapshot().get(&Key::new(DATAPLANE, "default", "web")).is_some());
}

pub(crate) async fn revoke(world: &World, token: &str) {
    let payload = token.split('.').nth(1).unwrap();
    let claims: Value = serde_json::from_slice(
        &base64::Engine::decode(&base64::engine::general_purpose::URL_SAFE_NO_PAD, payload).unwrap(),
    )
    .unwrap();
    let id = claims["jti"].as_str().unwrap();
    let list = identity::token::secret_spec(format!("other,{id}\n").as_bytes());
    let key = Key::global(model::registry::GLOBAL_SECRET, "dataplane-token-revocations-default");
    let spec = key.kind.codec.admit(list).unwrap();
    world.store.commit(Txn::new().put(key, Labels::new(), spec)).await.unwrap();
}
