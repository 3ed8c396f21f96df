//! Tests of which resources are synchronized between control planes, and how their copies differ from the originals.

use std::sync::Arc;

use model::labels::{DISPLAY_NAME, ENABLED, KDS_SYNC, NAMESPACE, ORIGIN, POLICY_ROLE, ZONE};
use model::names::synced_name;
use model::registry::peer_schema::PeerSchema;
use model::{Change, KdsFlags, Key, Kind, Labels, Meta, Resource, Spec, Timestamp, registry};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn resource(kind: Kind, name: &str, labels: &[(&str, &str)], spec: Value) -> Resource {
    let labels: Labels = labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
    Resource { key: Key::new(kind, "default", name), meta, spec: (kind.codec.decode)(spec).unwrap(), status: None }
}

/// The label that causes a Secret to be sent to all zones.
const TO_ALL: &[(&str, &str)] = &[(KDS_SYNC, ENABLED)];

fn sent(resource: &Resource, zone: &str) -> bool {
    to_zone(resource, &ZonePeer::new(zone)).is_some()
}

#[test]
fn credentials_of_one_control_plane_stay() {
    for (name, goes) in [
        ("envoy-admin-ca", false),
        ("admin-user-token", false),
        ("user-token-signing-key-7", false),
        ("user-token-signing-public-key-7", false),
        ("user-token-revocations", false),
        ("my-own", true),
    ] {
        assert_eq!(sent(&resource(registry::GLOBAL_SECRET, name, TO_ALL, json!({})), "east"), goes, "{name}");
    }
    assert!(!sent(&resource(registry::CONFIG, "leader", &[], json!({})), "east"));
    assert!(sent(&resource(registry::CONFIG, "kuma-cluster-id", &[], json!({})), "east"));
}

#[test]
fn only_zones_that_let_them_stand_back_get_the_default_identity_and_permission() {
    let defaults = model::defaults::security::list("default", &[]).into_iter();
    let defaults = defaults.map(|(kind, name, spec)| Resource { spec, ..resource(kind, &name, &[], json!({})) });
    let record = resource(registry::CONFIG, "kuma-global-identity-selectors-default", &[], json!({}));
    for resource in defaults.chain([record]) {
        let earlier = ZonePeer { schema: PeerSchema::Previous, ..ZonePeer::new("east") };
        assert!(sent(&resource, "east") && to_zone(&resource, &earlier).is_none(), "{}", resource.key);
    }
}

#[test]
fn zones_get_the_public_half_of_signing_keys() {
    let key = identity::RsaPrivateKey::generate().unwrap();
    let secret = |kind, name| {
        let spec = Spec::from_typed(model::kinds::secret::Secret::new(key.to_pem().unwrap())).unwrap();
        Resource { spec, ..resource(kind, name, &[], json!({})) }
    };
    let received = |resource: &Resource, zone: &ZonePeer| {
        let copy = to_zone(resource, zone).unwrap();
        let bytes = copy.spec.get::<model::kinds::secret::Secret>().unwrap().bytes().to_vec();
        (copy.key.name.to_string(), bytes == key.public_key().to_pem().into_bytes())
    };
    let zone = ZonePeer::new("east");
    let of_zones = secret(registry::GLOBAL_SECRET, "zone-token-signing-key-1");
    assert_eq!(to_zone(&of_zones, &ZonePeer { gets_all_secrets: true, ..zone.clone() }), None);
    let of_dataplanes = secret(registry::SECRET, "dataplane-token-signing-key-default-1");
    let public = "dataplane-token-signing-public-key-default-1".to_owned();
    assert_eq!(received(&of_dataplanes, &zone), (public, true));
    let kuma = ZonePeer { signing_keys: SigningKeys::Whole, ..zone };
    assert_eq!(received(&of_dataplanes, &kuma), ("dataplane-token-signing-key-default-1".to_owned(), false));
    assert_eq!(to_zone(&secret(registry::GLOBAL_SECRET, &of_dataplanes.key.name), &kuma), None);
    let broken = resource(registry::SECRET, "dataplane-token-signing-key-default-2", &[], json!({}));
    assert_eq!(to_zone(&broken, &ZonePeer::new("east")), None, "what is no key may be a secret of another kind");
}

/// Builds a MeshExternalService that reads its CA certificate from the Secret `secret`.
fn external(name: &str, labels: &[(&str, &str)], secret: &str) -> Resource {
    let source = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": secret}});
    let spec = json!({"match": {"port": 443}, "tls": {"verification": {"caCert": source}}});
    resource(registry::MESH_EXTERNAL_SERVICE, name, labels, spec)
}

#[test]
fn a_zone_gets_the_secrets_that_it_needs() {
    let resources = [
        external("bank", &[], "of-global"),
        external("shop", &[(ORIGIN, "zone"), (ZONE, "east")], "of-east"),
        external("mail", &[(ORIGIN, "zone"), (ZONE, "west")], "of-west"),
        external("thief", &[], "acme-account-1"),
        external("kept", &[(KDS_SYNC, "disabled")], "of-nobody"),
    ];
    let zone = ZonePeer { secrets: SecretReferences::from_resources(&resources), ..ZonePeer::new("east") };
    let goes = |kind, name, labels| to_zone(&resource(kind, name, labels, json!({})), &zone).is_some();
    for (name, expected) in [
        ("of-global", true),
        ("of-east", false),
        ("of-west", false),
        ("of-nobody", false),
        ("acme-account-1", false),
        ("other", false),
        ("dataplane-token-revocations-default", true),
    ] {
        assert_eq!(goes(registry::SECRET, name, &[]), expected, "{name}");
        assert!(goes(registry::SECRET, name, TO_ALL), "{name}");
    }
    for (name, expected) in
        [("zone-token-revocations", false), ("dataplane-token-revocations-default", true), ("other", false)]
    {
        assert_eq!(goes(registry::GLOBAL_SECRET, name, &[]), expected, "{name}");
    }
    assert!(!goes(registry::SECRET, "of-global", &[(KDS_SYNC, "disabled")]));
    assert!(goes(registry::SECRET, "other", &[("zone.kuma.io/east", "enabled"), ("zone.kuma.io/west", "enabled")]));
    assert!(!goes(registry::SECRET, "of-global", &[("zone.kuma.io/west", "enabled")]));
    let as_in_kuma = ZonePeer { gets_all_secrets: true, ..ZonePeer::new("east") };
    assert!(to_zone(&resource(registry::SECRET, "other", &[], json!({})), &as_in_kuma).is_some());
}

#[test]
fn services_of_a_zone_reach_the_other_zones() {
    let east = [(ORIGIN, "zone"), (ZONE, "east")];
    let service = resource(registry::MESH_SERVICE, "api", &east, json!({}));
    assert!(!sent(&service, "east") && sent(&service, "west"));
    let disabled = ZonePeer { disabled: ["east".into()].into(), ..ZonePeer::new("west") };
    let address = resource(registry::MESH_ZONE_ADDRESS, "in", &east, json!({"address": "10.0.0.1", "port": 1}));
    assert!(to_zone(&service, &disabled).is_some() && to_zone(&address, &disabled).is_none());
    assert_eq!(to_zone(&service, &ZonePeer { schema: PeerSchema::Kuma, ..disabled }), None);
    assert!(!sent(&resource(registry::MESH_TRUST, "t", &east, json!({})), "west"), "trusts of a zone stop at global");
    assert!(!sent(&resource(registry::MESH_TRUST, "t", &[(KDS_SYNC, "disabled")], json!({})), "west"));
}

/// Builds a producer policy in namespace `shop` of zone `east`, with a `to` item that targets the service `api`.
fn producer(kind: Kind, to: Value) -> Resource {
    let labels = [(ORIGIN, "zone"), (ZONE, "east"), (NAMESPACE, "shop"), (POLICY_ROLE, "producer")];
    let mut item = json!({"targetRef": {"kind": "MeshService", "labels": {DISPLAY_NAME: "api"}}});
    item.as_object_mut().unwrap().append(&mut to.as_object().unwrap().clone());
    let rules = json!([{"default": {"connectionTimeout": "1s"}}]);
    resource(kind, "p", &labels, json!({"to": [item], "rules": rules}))
}

#[test]
fn producer_policies_of_a_zone_reach_other_zones() {
    let conf = json!({"default": {"connectionTimeout": "9s"}});
    let policy = producer(registry::MESH_TIMEOUT, conf.clone());
    assert!(sent(&policy, "west") && !sent(&policy, "east"));
    for (label, other) in [(POLICY_ROLE, "consumer"), (NAMESPACE, "")] {
        let mut policy = policy.clone();
        policy.meta.labels.insert(label.to_owned(), other.to_owned());
        assert_eq!(sent(&policy, "west"), label == NAMESPACE, "{label}");
    }
    for target in [
        json!({"kind": "Mesh"}),
        json!({"kind": "MeshService"}),
        json!({"kind": "MeshService", "labels": {"app": "api"}}),
        json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "api", NAMESPACE: "other"}}),
        json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "api", ZONE: "west"}}),
        json!({"kind": "MeshMultiZoneService", "labels": {DISPLAY_NAME: "api"}}),
    ] {
        let mut to = conf.clone();
        to["targetRef"] = target.clone();
        assert!(!sent(&producer(registry::MESH_TIMEOUT, to), "west"), "the role alone is not believed: {target}");
    }
}

#[test]
fn a_policy_of_a_zone_is_for_its_own_services_in_other_zones() {
    let received = |policy: &Resource| {
        let copy = to_zone(policy, &ZonePeer::new("west"))?;
        Some(serde_json::from_str::<Value>(copy.spec.json()).unwrap())
    };
    let target = json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "api", NAMESPACE: "shop", ZONE: "east"}});
    let timeout = producer(registry::MESH_TIMEOUT, json!({"default": {"connectionTimeout": "9s"}}));
    let expected = json!({"to": [{"targetRef": target, "default": {"connectionTimeout": "9s"}}]});
    assert_eq!(received(&timeout), Some(expected), "no rules for connections that proxies of other zones take");

    let route = |backend: Value| {
        let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": backend}});
        let rule = |default: Value| json!({"rules": [{"matches": [{}], "default": default}]});
        [rule(json!({"backendRefs": [backend]})), rule(json!({"filters": [mirror]}))]
    };
    let own = json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "canary"}});
    for route in route(own) {
        let received = received(&producer(registry::MESH_HTTP_ROUTE, route)).unwrap().to_string();
        assert_eq!(received.matches(r#""kuma.io/zone":"east""#).count(), 2, "{received}");
    }
    for foreign in [
        json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "db", ZONE: "west"}}),
        json!({"kind": "MeshExternalService", "labels": {DISPLAY_NAME: "db"}}),
    ] {
        for route in route(foreign) {
            assert_eq!(received(&producer(registry::MESH_HTTP_ROUTE, route)), None);
        }
    }
    let collector = json!({"kind": "MeshOpenTelemetryBackend", "labels": {DISPLAY_NAME: "otel"}});
    for backend in [
        json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": collector}}),
        json!({"type": "File", "file": {"path": "/etc/cron.d/job"}}),
        json!({"type": "Tcp", "tcp": {"address": "10.0.0.1:6379"}}),
    ] {
        let log = producer(registry::MESH_ACCESS_LOG, json!({"default": {"backends": [backend]}}));
        assert_eq!(received(&log), None, "{backend}");
    }
    for (value, goes) in [("%REQ(x-id)%", true), ("%ENVIRONMENT(KUMA_DATAPLANE_RUNTIME_TOKEN)%", false)] {
        let headers = json!({"set": [{"name": "x", "value": value}]});
        let filter = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": headers});
        let route = json!({"rules": [{"matches": [{}], "default": {"filters": [filter]}}]});
        assert_eq!(received(&producer(registry::MESH_HTTP_ROUTE, route)).is_some(), goes, "{value}");
    }
}

#[test]
fn copies_have_the_names_and_labels_of_kuma() {
    let zone = ZonePeer::new("west");
    let timeout = resource(registry::MESH_TIMEOUT, "default-timeout-global", &[], json!({}));
    let copy = to_zone(&timeout, &zone).unwrap();
    assert_eq!(&*copy.key.name, "default-timeout-global-54dbd4c66zwbcf9c");
    let labels = [(DISPLAY_NAME, "default-timeout-global"), (ORIGIN, "global")];
    assert_eq!(copy.labels, labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into());
    let mesh = to_zone(&resource(registry::MESH, "default", &[(ORIGIN, "global")], json!({})), &zone).unwrap();
    assert_eq!((&*mesh.key.name, mesh.labels.len()), ("default", 1));
    let service = resource(registry::MESH_SERVICE, "redis-zone-2", &[], json!({}));
    let copy = to_global(&service, &ZoneIdentity::new("zone-2")).unwrap();
    assert_eq!(&*copy.key.name, "redis-zone-2-ff29vc4685c6f594");
}

#[test]
fn the_status_of_a_dataplane_stays_in_its_zone() {
    let status = Spec::from_typed(model::kinds::dataplane::Registration::default()).ok();
    let dataplane = Resource { status, ..resource(registry::DATAPLANE, "web", &[], json!({})) };
    assert_eq!(to_global(&dataplane, &ZoneIdentity::new("east")).unwrap().status, None);
}

#[test]
fn a_zone_knows_the_names_at_its_global_control_plane() {
    let in_zone = |copy: ResourceCopy| {
        let labels: Vec<_> = copy.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        resource(copy.key.kind, &copy.key.name, &labels, json!({}))
    };
    let of_west = [(ORIGIN, "zone"), (ZONE, "west"), (DISPLAY_NAME, "api")];
    for stored in [
        resource(registry::MESH_TIMEOUT, "slow", &[(ORIGIN, "global"), (DISPLAY_NAME, "slow")], json!({})),
        resource(registry::MESH_SERVICE, &synced_name("default", "api", &["west"]), &of_west, json!({})),
        resource(registry::SECRET, "token", TO_ALL, json!({})),
    ] {
        let copy = in_zone(to_zone(&stored, &ZonePeer::new("east")).unwrap());
        assert_eq!(name_at_global(&copy, "east"), *stored.key.name);
    }
    let own = resource(registry::DATAPLANE, "web", &[(ORIGIN, "zone")], json!({}));
    let at_global = to_global(&own, &ZoneIdentity::new("east")).unwrap().key.name;
    assert_eq!(name_at_global(&own, "east"), *at_global);
}

#[test]
fn a_zone_speaks_only_for_itself() {
    let own = to_global(&resource(registry::MESH_SERVICE, "a", &[], json!({})), &ZoneIdentity::new("east")).unwrap();
    let mut copy = own.clone();
    copy.labels.extend([(ORIGIN, "global"), (ZONE, "west")].map(|(k, v)| (k.to_owned(), v.to_owned())));
    assert_eq!(from_zone(copy, "east", None), Ok(own.clone()));
    let stored = resource(registry::MESH_SERVICE, "a", &[(ORIGIN, "zone"), (ZONE, "west")], json!({}));
    let of_west = Refused::TakenByZone { zone: "west".to_owned(), namespace: String::new() };
    assert_eq!(from_zone(own.clone(), "east", Some(&stored)), Err(of_west));
    let of_global = resource(registry::MESH_SERVICE, "a", &[(ORIGIN, "global")], json!({}));
    assert_eq!(from_zone(own.clone(), "east", Some(&of_global)), Err(Refused::Exists));
    let mesh = ResourceCopy { key: Key::global(registry::MESH, "m"), ..own };
    assert_eq!(from_zone(mesh, "east", None), Err(Refused::Foreign(registry::MESH)));
}

#[test]
fn a_zone_cannot_choose_the_names_of_its_copies() {
    let copy = |name: &str, labels: &[(&str, &str)]| {
        let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "1s"}}]);
        let timeout = resource(registry::MESH_TIMEOUT, name, labels, json!({"to": to}));
        to_global(&timeout, &ZoneIdentity::new("west")).unwrap()
    };
    let own = copy("slow", &[]);
    assert!(from_zone(own.clone(), "west", None).is_ok());
    assert!(matches!(from_zone(own.clone(), "east", None), Err(Refused::Name(BadCopyName::Other { .. }))));
    let named = ResourceCopy { key: Key::new(registry::MESH_TIMEOUT, "default", "slow"), ..own.clone() };
    let expected = own.key.name.to_string();
    assert_eq!(from_zone(named, "west", None), Err(Refused::Name(BadCopyName::Other { expected })));

    // The hash in a copy's name is so short that collisions can be brute-forced. With this crafted namespace, the copy gets the
    // same name as the copy of the global control plane's MeshTimeout `mtls`.
    let made = "lfwwxo\x18\x1d\r\x1f\x08\x19\x17\x0b\x06\x1f\x0b\r\x05\n?\x05";
    let collides = copy("mtls", &[(NAMESPACE, made)]);
    let of_global = to_zone(&resource(registry::MESH_TIMEOUT, "mtls", &[], json!({})), &ZonePeer::new("east")).unwrap();
    assert_eq!(collides.key, of_global.key);
    assert_eq!(from_zone(collides, "west", None), Err(Refused::Name(BadCopyName::Reserved)));
    assert_eq!(from_zone(copy(&"a".repeat(236), &[]), "west", None), Err(Refused::Name(BadCopyName::Long)));
}

#[test]
fn a_zone_sends_names_and_labels_as_users_may_write_them() {
    let copy = |mesh: &str, name: &str, labels: &[(&str, &str)]| {
        let mut service = resource(registry::MESH_SERVICE, name, labels, json!({}));
        service.key.mesh = mesh.into();
        to_global(&service, &ZoneIdentity::new("us")).unwrap()
    };
    let long = "b".repeat(64);
    for (copy, field) in [
        (copy("default", "a", &[(NAMESPACE, "shop"), (DISPLAY_NAME, "a.b"), ("app", "x")]), None),
        (copy("default", "../../secrets/x", &[]), Some("name")),
        (copy("default", "a\nb", &[]), Some("name")),
        (copy("default", "a?watch=true", &[]), Some("name")),
        (copy("default", "<b>", &[]), Some("name")),
        (copy("", "a", &[]), Some("mesh")),
        (copy("../x", "a", &[]), Some("mesh")),
        (copy("default", "a", &[("app", &long)]), Some("labels[\"app\"]")),
        (copy("default", "a", &[("a b", "c")]), Some("labels[\"a b\"]")),
        // This copy would get the same name as the copy of service `a` from namespace `shop` in zone `us-east`.
        (copy("default", "a", &[(NAMESPACE, "-eastshop")]), Some("labels[\"k8s.kuma.io/namespace\"]")),
    ] {
        let name = copy.key.clone();
        let found = match from_zone(copy, "us", None) {
            Ok(_) => None,
            Err(Refused::Invalid(violations)) => Some(violations.0[0].field.clone()),
            Err(other) => panic!("{name:?}: {other}"),
        };
        assert_eq!(found.as_deref(), field, "{name:?}");
    }
}

#[test]
fn a_namespace_cannot_make_a_zone_look_like_another_one() {
    let of = |zone: &str, namespace: &str| {
        let service = resource(registry::MESH_SERVICE, "pay", &[(NAMESPACE, namespace)], json!({}));
        to_global(&service, &ZoneIdentity::new(zone)).unwrap()
    };
    assert_eq!(of("zone1", "0shop").key, of("zone10", "shop").key);
    let zones = ["zone1", "zone10", "zone2"];
    for (zone, namespace, other) in
        [("zone1", "0shop", Some("zone10")), ("zone10", "shop", None), ("zone1", "shop", None), ("zone1", "2", None)]
    {
        assert_eq!(looks_like_zone(&of(zone, namespace), zone, zones.into_iter()), other, "{zone} {namespace}");
    }
}

#[test]
fn global_does_not_replace_what_a_zone_made_itself() {
    let secret = resource(registry::SECRET, "s", &[(ORIGIN, "global"), TO_ALL[0]], json!({}));
    let copy = to_zone(&secret, &ZonePeer::new("east")).unwrap();
    let own = resource(registry::SECRET, "s", &[], json!({}));
    assert_eq!(from_global(&copy, Some(&own)), Err(Refused::Exists));
    assert_eq!(from_global(&copy, Some(&secret)), Ok(()));
    let token = ResourceCopy { key: Key::global(registry::GLOBAL_SECRET, "admin-user-token"), ..copy };
    assert_eq!(from_global(&token, None), Err(Refused::Foreign(registry::GLOBAL_SECRET)));
}

#[test]
fn zones_and_their_insights_flow_nowhere() {
    for kind in [registry::ZONE, registry::ZONE_INSIGHT, registry::MESH_INSIGHT] {
        assert!(!flows(kind, Direction::ToZone) && !flows(kind, Direction::ToGlobal), "{kind}");
    }
}

fn any_resource() -> impl Strategy<Value = Resource> {
    let label = |key: &'static str, values: &'static [&'static str]| {
        proptest::option::of(proptest::sample::select(values)).prop_map(move |value| value.map(|value| (key, value)))
    };
    let labels = (
        label(ORIGIN, &["global", "zone"]),
        label(ZONE, &["east", "west"]),
        label(KDS_SYNC, &["enabled", "disabled"]),
        label(POLICY_ROLE, &["producer", "system"]),
    );
    let names = proptest::sample::select(vec!["a", "kuma-cluster-id", "envoy-admin-ca", "user-token-signing-key-1"]);
    (proptest::sample::select(registry::KINDS), names, labels).prop_map(|(kind, name, (a, b, c, d))| {
        let labels: Vec<_> = [a, b, c, d].into_iter().flatten().collect();
        let suspension = json!({"policy": {"type": "MeshTLS", "name": "a"}, "duration": "1h", "reason": "a"});
        resource(kind, name, &labels, if kind == registry::MESH_SUSPENSION { suspension } else { json!({}) })
    })
}

fn any_external() -> impl Strategy<Value = Option<Resource>> {
    let author = proptest::sample::select(vec![None, Some("east"), Some("west")]);
    let secret = proptest::sample::select(vec!["a", "b"]);
    let made = (author, secret, any::<bool>()).prop_map(|(author, secret, stays)| {
        let labels: Vec<_> = author.into_iter().flat_map(|zone| [(ORIGIN, "zone"), (ZONE, zone)]).collect();
        let kept: &[_] = if stays { &[(KDS_SYNC, "disabled")] } else { &[] };
        external("x", &[&labels[..], kept].concat(), secret)
    });
    proptest::option::of(made)
}

proptest! {
    /// Applying changes incrementally gives the same reference counts as a full recount, and undoing the changes restores the
    /// original counts.
    #[test]
    fn references_follow_changes(states in proptest::collection::vec([any_external(), any_external()], 2..9)) {
        let of = |state: &[Option<Resource>; 2]| SecretReferences::from_resources(state.iter().flatten());
        let changes: Vec<_> = states.windows(2).flat_map(|pair| (0..2).map(move |place| Change {
            key: Key::new(registry::MESH_EXTERNAL_SERVICE, "default", "x"),
            before: pair[0][place].clone().map(Arc::new),
            after: pair[1][place].clone().map(Arc::new),
        })).collect();
        let mut references = of(&states[0]);
        changes.iter().for_each(|change| references.follow(change));
        prop_assert_eq!(&references, &of(&states[states.len() - 1]));
        changes.iter().for_each(|change| references.undo(change));
        prop_assert_eq!(&references, &of(&states[0]));
    }

    /// A resource is sent only in the directions that the KDS flags of its kind allow. Resources with synchronization disabled
    /// are never sent, and private resources are never sent to a zone.
    #[test]
    fn nothing_goes_where_it_must_not(resource in any_resource()) {
        let kind = resource.key.kind;
        let is_foreign = resource.label(ORIGIN) == Some("zone");
        if let Some(copy) = to_zone(&resource, &ZonePeer::new("east")) {
            let needed = if is_foreign { KdsFlags::SYNCED_ACROSS_ZONES } else { KdsFlags::GLOBAL_TO_ZONE };
            prop_assert!(kind.kds.has(needed));
            prop_assert!(!is_private(&resource.key) && resource.label(KDS_SYNC) != Some("disabled"));
            prop_assert!(!is_foreign || zone_of(&resource) != "east");
            prop_assert_eq!(copy.labels[ORIGIN].as_str(), "global");
            let is_secret = [registry::SECRET, registry::GLOBAL_SECRET].contains(&kind);
            prop_assert!(!is_secret || resource.label(KDS_SYNC) == Some(ENABLED), "nothing refers to it");
            prop_assert_eq!(from_global(&copy, None).is_err_and(|refused| refused == Refused::Foreign(kind)), false);
        }
        if let Some(copy) = to_global(&resource, &ZoneIdentity::new("east")) {
            prop_assert!(kind.kds.has(KdsFlags::ZONE_TO_GLOBAL) && resource.label(ORIGIN) != Some("global"));
            prop_assert!(resource.label(KDS_SYNC) != Some("disabled"));
            prop_assert_eq!(copy.labels[ZONE].as_str(), "east");
        }
    }
}

#[test]
fn a_zone_makes_no_requests_with_the_identities_of_another() {
    let labels = [(ORIGIN, "zone"), (ZONE, "east"), (NAMESPACE, "shop"), (POLICY_ROLE, "producer")];
    for protocol in ["tcp", "http", "grpc"] {
        let to =
            json!({"targetRef": {"kind": "MeshService", "labels": {DISPLAY_NAME: "a"}}, "default": {protocol: {}}});
        assert!(!sent(&resource(registry::MESH_HEALTH_CHECK, "a", &labels, json!({"to": [to]})), "west"));
    }
}

#[test]
fn a_policy_that_breaks_its_schema_stays_in_its_zone() {
    let kind = registry::MESH_LOAD_BALANCING_STRATEGY;
    let conf = json!({"loadBalancer": {"type": "LeastRequest", "leastRequest": {"choiceCount": 7}}});
    let mut policy = producer(kind, json!({"default": conf}));
    assert!(sent(&policy, "west"));
    policy.spec = (kind.codec.restore)(&policy.spec.json().replace('7', "0")).unwrap();
    assert!(!sent(&policy, "west"));
}

#[test]
fn instances_without_a_sidecar_stay_in_their_zone() {
    let copy = |spec| to_global(&resource(registry::MESH_SERVICE, "a", &[], spec), &ZoneIdentity::new("east")).unwrap();
    let ports = json!([{"port": 80, "targetPort": 80}]);
    let listing = copy(json!({"ports": ports, "instancesWithoutSidecar": ["10.0.0.1"]}));
    assert_eq!(listing.spec, copy(json!({"ports": ports})).spec);
}
