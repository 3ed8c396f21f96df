//! Defaults, files and environment variables.

use std::collections::BTreeMap;

use settings::keys;
use xds::generators::internal_addresses::InternalAddresses;

use super::*;

fn loaded(yaml: &str, variables: &[(&str, &str)]) -> Result<Loaded, String> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("kuma-cp.yaml");
    std::fs::write(&file, yaml).unwrap();
    let variables: BTreeMap<_, _> = variables.iter().copied().collect();
    load(Some(&file), &|name| variables.get(name).map(|text| (*text).to_owned()))
        .map_err(|e| e.to_string().replace(&file.display().to_string(), "FILE"))
}

#[test]
fn defaults_are_kumas_on_a_durable_store() {
    let Loaded { settings, warnings } = load(None, &|_| None).unwrap();
    assert!(warnings.is_empty());
    assert_eq!(settings.mode, Mode::Zone { name: "default".to_owned(), global_address: None });
    assert!(matches!(settings.store, StoreSettings::Raft { .. }));
    assert_eq!(settings.traffic_thresholds(), call_stats::TrafficThresholds::default());
    assert_eq!(settings.dp_server.listener.port, 5678);
    assert_eq!(settings.dp_server.authentication, "dpToken");
    assert_eq!(settings.api.http.as_ref().map(|l| l.port), Some(5681));
    let dump = settings.tree.masked();
    assert_eq!(dump["bootstrapServer"]["params"]["xdsPort"], 5678);
    assert_eq!(dump["store"]["postgres"]["password"], "*****");
    assert_eq!(dump["apiServer"]["idleTimeout"], "2m0s");
}

#[test]
fn the_environment_wins_over_the_file_and_keys_match_in_any_case() {
    let yaml = "mode: global\nSTORE:\n  Type: memory\napiserver: {http: {port: 1}}\ndpServer: {port: 7777}\n";
    let Loaded { settings, warnings } = loaded(
        yaml,
        &[
            ("KUMA_API_SERVER_HTTP_PORT", "2"),
            ("KUMA_ACCESS_ANONYMOUS", "read"),
            ("KUMA_ACCESS_STATIC_GET_CONFIG_DUMP_GROUPS", "a, b"),
            ("KUMA_DNS_SERVICE_SERVICE_VIP_PORT", "81"),
            ("KUMA_RUNTIME_UNIVERSAL_DATAPLANE_CLEANUP_AGE", "90m"),
        ],
    )
    .unwrap();
    assert!(matches!(&warnings[..], [only] if only.contains("serviceVipPort has no effect")), "{warnings:?}");
    assert_eq!((settings.mode, settings.store), (Mode::Global, StoreSettings::Memory));
    assert_eq!(settings.api.http.map(|l| l.port), Some(2));
    assert_eq!(settings.tree.get(settings::keys::ACCESS_VIEW_CONFIG_DUMP_GROUPS), ["a", "b"]);
    let dump = settings.tree.masked();
    assert_eq!(dump["dnsServer"]["serviceVipPort"], 81);
    assert_eq!(dump["runtime"]["universal"]["dataplaneCleanupAge"], "1h30m0s");
    assert_eq!(dump["bootstrapServer"]["params"]["xdsPort"], 7777);
}

#[test]
fn keys_of_kuma_that_mean_nothing_here_are_ignored() {
    let yaml = "general:
  tlsCertFile:
store:
dnsServer:
  CIDR: 240.0.0.0/4
";
    let Loaded { warnings, .. } = loaded(yaml, &[]).unwrap();
    assert!(matches!(&warnings[..], [only] if only.contains("line 5: dnsServer.CIDR has no effect")), "{warnings:?}");
}

#[test]
fn a_text_stays_as_it_was_written() {
    for text in ["no", "010", "1e3", "1.10", "0x1F", "2024_01"] {
        let Loaded { settings, .. } = loaded(&format!("store: {{postgres: {{dbName: {text}}}}}"), &[]).unwrap();
        assert_eq!(settings.tree.json("store.postgres.dbName"), text);
    }
}

#[test]
fn what_is_ambiguous_is_refused_with_its_line() {
    for (yaml, message) in [
        (
            "store:
  tpye: raft",
            "line 2: store.tpye: unknown field (did you mean \"type\"?)",
        ),
        (
            "apiServer:
  localhostIsAdmin: false",
            "did you mean \"apiServer.authn.localhostIsAdmin\"?",
        ),
        (
            "store: {type: raft}
store: {}",
            "line 2: duplicate key \"store\"",
        ),
        (
            "Store: {type: raft}
store.type: memory",
            "line 2: store.type: is set twice",
        ),
        (
            "store:
  raft:
    dataDir:",
            "line 3: store.raft.dataDir: has no value",
        ),
        ("apiServer: {authn: {localhostIsAdmin: }}", "line 1: apiServer.authn.localhostIsAdmin: has no value"),
        ("dpServer: {port: 0443}", "line 1: dpServer.port: 0443 could be octal: write 443"),
        ("runtime: {universal: {dataplaneCleanupAge: 72}}", "expected a duration with a unit, such as 30s or 1h30m"),
    ] {
        let error = loaded(yaml, &[]).unwrap_err();
        assert!(error.contains(message), "{yaml}: {error}");
    }
    let error = loaded("notifications: {slackUrls: 'https://hooks.example/secret'}", &[]).unwrap_err();
    assert!(error.contains("expected a list") && !error.contains("secret"), "{error}");
}

#[test]
fn what_cannot_be_used_is_refused() {
    for (yaml, variables, message) in [
        (
            "store: {type: postgres, postgres: {tls: {mode: verifyFull}}}",
            vec![],
            "store.postgres.tls.caPath: this tls.mode needs the CA of the server",
        ),
        ("general: {tlsCipherSuites: [TLS_NONE]}", vec![], "general: tlsCipherSuites: unsupported cipher TLS_NONE"),
        ("mode: both", vec![], "mode must be zone or global"),
        ("store: {type: oracle}", vec![], "store: type must be postgres, kubernetes, memory or raft"),
        (
            "environment: kubernetes\nstore: {type: raft}",
            vec![],
            "environment=kubernetes needs store.type=kubernetes, got raft",
        ),
        (
            "mode: global\nenvironment: kubernetes",
            vec![],
            "must run in Universal mode: mode=global cannot be combined with environment=kubernetes",
        ),
        (
            "multizone: {zone: {name: Zone_1}}",
            vec![],
            "multizone.zone: name \"Zone_1\" must be a valid RFC 1035 DNS label",
        ),
        (
            "multizone: {zone: {globalAddress: 'http://x'}}",
            vec![],
            "globalAddress: unsupported scheme \"http\", use grpc or grpcs",
        ),
        (
            "bootstrapServer: {params: {adminAddress: host}}",
            vec![],
            "bootstrapServer: params.adminAddress must be an IP address",
        ),
        (
            "apiServer: {authn: {tokens: {validator: {publicKeys: [{kid: a}]}}}}",
            vec![],
            "apiServer: authn.tokens.validator.publicKeys[0]: key or keyFile is required",
        ),
        (
            "apiServer: {authn: {tokens: {validator: {publicKeys: [{kid: a, key: hello}]}}}}",
            vec![],
            "apiServer.authn.tokens.validator.publicKeys[0]: failed to parse PEM encoded key",
        ),
        ("apiServer: {authn: {type: ldap}}", vec![], "apiServer: authn.type must be tokens, got ldap"),
        ("apiServer: {http: {port: many}}", vec![], "apiServer.http.port: expected a whole number, got \"many\""),
        (
            "",
            vec![("KUMA_API_SERVER_HTTP_PORT", "")],
            "the environment variable KUMA_API_SERVER_HTTP_PORT must have the type int, but is ''",
        ),
        ("", vec![("KUMA_XDS_SERVER_NACK_BACKOFF", "5")], "must have the type time.Duration, but is '5'"),
        ("a: [", vec![], "parsing configuration from file 'FILE' failed: "),
    ] {
        let error = loaded(yaml, &variables).unwrap_err();
        assert!(error.contains(message), "{yaml}: {error}");
    }
    let missing = load(Some(std::path::Path::new("/no/such")), &|_| None).unwrap_err().to_string();
    assert!(missing.starts_with("could not read the configuration file '/no/such': No such file"), "{missing}");
}

#[test]
fn numbers_out_of_range_are_refused_with_kumas_message_if_it_has_one() {
    for (yaml, message) in [
        ("dpServer: {port: 70000}", "dpServer: port must be from 0 to 65535"),
        ("bootstrapServer: {params: {xdsPort: -1}}", "params.xdsPort must be from 0 to 65535"),
        ("clientLimits: {messages: -1}", "clientLimits: messages: expected a positive number"),
        ("store: {raft: {entriesKept: -1}}", "store.raft.entriesKept: expected 0 or more, got -1"),
    ] {
        let error = loaded(yaml, &[]).unwrap_err();
        assert!(error.contains(message), "{yaml}: {error}");
    }
}

#[test]
fn the_defaults_that_tests_use_are_the_shipped_ones() {
    let Loaded { settings, .. } = loaded("{}", &[]).unwrap();
    assert_eq!(settings.view(&xds::ViewSettings::default()), xds::ViewSettings::default());
    let shipped = settings.proxies("kuma-cp", None).unwrap();
    assert_eq!(format!("{shipped:?}"), format!("{:?}", actors::ActorSettings::default()));
}

#[test]
fn internal_addresses_and_the_spire_socket_reach_proxies_and_the_api_alike() {
    let yaml = "{ipam: {trustForwardedFor: true, knownInternalCIDRs: [100.64.0.0/10]},
        runtime: {universal: {spire: {socketPath: /run/spire}}}}";
    let Loaded { settings, .. } = loaded(yaml, &[]).unwrap();
    let view = settings.view(&xds::ViewSettings::default());
    assert_eq!(view.internal_addresses, InternalAddresses::parse(&["100.64.0.0/10"]));
    assert_eq!(view.spire_socket_path, "/run/spire");
    let proxies = settings.proxies("cp", None).unwrap().view;
    assert_eq!(proxies.internal_addresses, view.internal_addresses);
    assert_eq!(proxies.spire_socket_path, view.spire_socket_path);
    assert_eq!((proxies.virtual_ranges.len(), &proxies.virtual_ranges), (3, &view.virtual_ranges));
}

#[test]
fn the_address_of_the_global_control_plane_is_complete() {
    let load = |address: &str| loaded(&format!("multizone: {{zone: {{globalAddress: '{address}'}}}}"), &[]);
    for complete in ["grpcs://global:5685", "grpc://10.0.0.1:5685", "grpcs://[::1]:5685"] {
        assert!(load(complete).is_ok(), "{complete}");
    }
    for incomplete in ["global:5685", "grpcs://global", "grpcs://", "grpcs://a b:1"] {
        let error = load(incomplete).unwrap_err();
        assert!(error.contains("expected grpcs://host:port"), "{error}");
    }
}

#[test]
fn pods_take_discovery_responses_of_any_size() {
    let settings = load(None, &|_| None).unwrap().settings;
    let most = settings.tree.get(keys::BOOTSTRAP_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES);
    assert_eq!(i32::try_from(most), Ok(i32::MAX), "the most that gRPC takes");
}

#[test]
fn credentials_in_settings_are_masked() {
    let mut tree = load(None, &|_| None).unwrap().settings.tree;
    for (path, value) in [
        ("multizone.zone.kds.auth.tokenInline", serde_json::json!("hunter2")),
        ("apiServer.authn.tokens.validator.publicKeys", serde_json::json!([{"Key": "hunter2"}])),
        ("runtime.kubernetes.injector.sidecarContainer.envVars", serde_json::json!({"HEADERS": "hunter2"})),
        ("multizone.zone.globalAddress", "grpcs://john:hunter2@global:5685".into()),
        ("general.tlsKeyFile", "-----BEGIN PRIVATE KEY-----\nhunter2".into()),
    ] {
        tree.set_json(path, value);
    }
    let shown = tree.masked().to_string();
    assert!(
        !shown.contains("hunter2") && shown.contains("grpcs://*****@global:5685") && shown.contains("HEADERS"),
        "{shown}"
    );
}
