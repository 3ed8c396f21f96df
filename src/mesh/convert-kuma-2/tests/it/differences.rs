//! Differences that the user accepts by name.

use convert_kuma_2::{ConversionDifference, convert_resources};
use expect_test::expect_file;

use crate::fixtures::{ALLOW_ALL, build_input, convert, convert_accepting};

const METRICS: &str =
    "type: Mesh, name: default, MTLS, metrics: {enabledBackend: a, backends: [{name: a, type: prometheus}]}";

fn build_example(difference: ConversionDifference) -> String {
    let resources = match difference {
        ConversionDifference::SharedIdentity => {
            "apiVersion: v1, kind: Pod, metadata: {name: a, labels: {app: a}};
            apiVersion: v1, kind: Pod, metadata: {name: b, labels: {app: b}};
            type: TrafficPermission, name: a, destinations: CART,
            sources: [{match: {app: a}}, {match: {kuma.io/service: shop, kuma.io/zone: east}}]"
        }
        ConversionDifference::UnknownClients => {
            "type: TrafficPermission, name: a, destinations: CART,
            sources: [{match: {kuma.io/service: a_b_svc_80}}, {match: {kuma.io/service: shop}}]"
        }
        ConversionDifference::MeshWideMetrics => &format!(
            "{METRICS}; {ALLOW_ALL}; type: TrafficPermission, name: a,
            sources: CART, destinations: [{{match: {{kuma.io/service: dataplane-metrics}}}}]"
        ),
        ConversionDifference::ExternalServiceAccess => {
            "type: ExternalService, name: a, tags: {kuma.io/service: a}, networking: {address: 'a.example:1'};
            type: TrafficPermission, name: a, sources: CART, destinations: [{match: {kuma.io/service: a}}]"
        }
        ConversionDifference::NoConstraints => {
            "type: Mesh, name: default, constraints: {dataplaneProxy: {requirements: [{tags: {a: b}}]}}"
        }
        ConversionDifference::VaultIntermediateCa => {
            "type: Mesh, name: default, mtls: {enabledBackend: a, backends: [{name: a, type: vault,
            dpCert: {rotation: {expiration: 2d}}, conf: {fromCp: {address: 'https://vault.example', agentAddress: '',
            pki: mesh, role: proxy, tls: {caCert: {secret: ca}}, auth: {token: {secret: login}}}}}]}"
        }
        ConversionDifference::PolicyPrecedence => {
            "type: MeshTLS, name: a,
            spec: {targetRef: {kind: MeshSubset, tags: {team: a}}, rules: [{default: {mode: Permissive}}]};
            type: MeshTLS, name: b,
            spec: {targetRef: {kind: MeshService, name: cart}, rules: [{default: {mode: Strict}}]}"
        }
        ConversionDifference::RouteOrder => {
            "type: TrafficRoute, name: a, sources: ALL, destinations: CART, conf: {destination: {kuma.io/service: cart},
            http: [{match: {path: {prefix: /a}}, destination: {kuma.io/service: shop}},
            {match: {path: {prefix: /a/b}}, destination: {kuma.io/service: ledger}}]}"
        }
        ConversionDifference::GatewaysAsSidecars => {
            "apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {kuma.io/gateway: enabled}};
            type: MeshTimeout, name: a,
            spec: {targetRef: {kind: Mesh, proxyTypes: [Sidecar]}, rules: [{default: {idleTimeout: 5s}}]}"
        }
        ConversionDifference::NoPanicThreshold => {
            "type: HealthCheck, name: a, sources: ALL, destinations: CART, conf: {healthyPanicThreshold: 20};
            type: MeshHealthCheck, name: b,
            spec: {to: [{targetRef: {kind: Mesh}, default: {healthyPanicThreshold: 30, tcp: {}}}]}"
        }
        ConversionDifference::NoConnectionLimit => {
            "apiVersion: kuma.io/v1alpha1, kind: MeshGatewayInstance, metadata: {name: a, namespace: b};
            type: MeshGateway, name: a, selectors: ALL,
            conf: {listeners: [{port: 80, protocol: HTTP, resources: {connectionLimit: 9}}]}"
        }
    };
    resources.to_owned()
}

#[test]
fn each_difference_needs_its_own_flag_and_is_reported() {
    let mut lines = Vec::new();
    for difference in ConversionDifference::ALL {
        let input = build_input(&build_example(difference));
        let flag = format!("--accept {}", difference.name());
        let others = Vec::from_iter(ConversionDifference::ALL.into_iter().filter(|it| *it != difference));
        let refusals = convert_resources(&input, "kuma-system", &others).refusals;
        assert!(!refusals.is_empty() && refusals.iter().all(|it| it.message.contains(&flag)), "{flag}: {refusals:?}");
        let conversion = convert_resources(&input, "kuma-system", &[difference.name().parse().expect("a name")]);
        assert_eq!(conversion.refusals, []);
        lines.extend(conversion.accepted[&difference].iter().map(|it| format!("# {flag}: {it}\n")));
        let own = conversion
            .documents
            .iter()
            .filter(|it| it["type"] != "Dataplane" && it["type"] != "Mesh" && it["name"] != "main");
        lines.extend(own.map(|it| format!("- {}\n", model::yaml::to_string(it).trim_end().replace('\n', "\n  "))));
    }
    expect_file!["golden/differences.out.yaml"].assert_eq(&lines.concat());
}

#[test]
fn no_flag_drops_a_deny_or_extends_an_allow_to_all_clients() {
    for item in [
        "targetRef: {kind: MeshService, name: a_b_svc_80}, default: {action: Deny}",
        "targetRef: {kind: MeshSubset, tags: {version: v1}}, default: {action: Allow}",
    ] {
        let input = build_input(&format!("type: MeshTrafficPermission, name: a, spec: {{from: [{{{item}}}]}}"));
        assert_eq!(convert_accepting(&input, &ConversionDifference::ALL).refusals.len(), 1, "{item}");
    }
}

#[test]
fn metrics_need_no_flag_if_all_proxies_or_none_could_read_them() {
    let open = convert(&build_input(&format!("{METRICS}; {ALLOW_ALL}")));
    let metric = open.documents.iter().find(|it| it["type"] == "MeshMetric").expect("a MeshMetric");
    assert_eq!(metric["spec"]["default"]["backends"][0]["prometheus"]["tls"]["mode"], "ActiveMTLSBackend");
    let closed = convert(&build_input(METRICS));
    assert!(closed.documents.iter().all(|it| it["type"] != "MeshMetric"));
    assert!(closed.warnings.iter().any(|it| it.message.contains("--accept mesh-wide-metrics")));
    assert_eq!([open.refusals, closed.refusals].concat(), []);
    let in_one_zone = convert(&build_input(&format!("{METRICS}; {ALLOW_ALL}, labels: {{kuma.io/origin: zone}}")));
    assert_eq!(in_one_zone.refusals.len(), 1);
}

#[test]
fn the_manual_lists_every_difference() {
    let page = include_str!("../../../../../docs/install/from-kuma-2.md");
    let table = page.lines().skip_while(|line| !line.starts_with("| `--accept`")).skip(2);
    let rows = table.take_while(|line| line.starts_with('|')).map(|row| row.replace("**", ""));
    assert_eq!(
        Vec::from_iter(rows),
        ConversionDifference::ALL.map(|it| format!("| `{}` | {} |", it.name(), it.effect()))
    );
}
