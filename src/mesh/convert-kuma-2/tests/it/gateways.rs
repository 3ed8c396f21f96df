//! Built-in gateways on machines and on Kubernetes.

use convert_kuma_2::{Conversion, convert_resources};
use expect_test::expect_file;

use crate::fixtures::{MESH, convert, dataplanes, yaml};

const UNIVERSAL: &str = include_str!("golden/gateway-universal.in.yaml");
const KUBERNETES: &str = include_str!("golden/gateway-kubernetes.in.yaml");

fn render(mut conversion: Conversion) -> String {
    assert_eq!(conversion.refusals, []);
    conversion.documents.retain(|it| it.to_string().contains("edge"));
    let warnings = conversion.warnings.iter().map(|it| format!("# {it}\n")).filter(|it| it.contains("edge"));
    String::from_iter(warnings) + &model::yaml::to_string_multiple(&conversion.documents)
}

#[test]
fn tags_become_the_names_of_gateways_and_listeners() {
    let conversion = convert(&[yaml(MESH), dataplanes(), yaml(UNIVERSAL)].concat());
    expect_file!["golden/gateway-universal.out.yaml"].assert_eq(&render(conversion));
}

#[test]
fn an_instance_becomes_a_gateway_that_keeps_its_permissions() {
    let conversion = convert_resources(&yaml(KUBERNETES), "kuma-system", &[]);
    expect_file!["golden/gateway-kubernetes.out.yaml"].assert_eq(&render(conversion));
}

#[test]
fn a_gateway_is_withheld_if_it_could_accept_more_than_before() {
    for (input, old, new, reason) in [
        (UNIVERSAL, "tags: {port: secure}}\n  to", "tags: {port: typo}}\n  to", "selects no listener"),
        (UNIVERSAL, "method: GET", "verb: GET", "unknown field"),
        (KUBERNETES, "serviceType", "servicetype", "unknown field"),
    ] {
        let Conversion { documents, refusals, .. } = convert(&[dataplanes(), yaml(&input.replace(old, new))].concat());
        assert!(refusals.iter().any(|it| it.message.contains(reason)), "{new}: {refusals:?}");
        assert!(documents.iter().all(|it| it["type"] != "MeshGateway" && it["kind"] != "Gateway"), "{new}");
    }
}

#[test]
fn a_refused_route_leaves_other_gateways() {
    let other = "{type: MeshGateway, name: other, selectors: [{match: {kuma.io/service: other}}],
        conf: {listeners: [{port: 80, protocol: HTTP}]}}";
    let input = [dataplanes(), yaml(other), yaml(&UNIVERSAL.replace("method: GET", "verb: GET"))].concat();
    let gateways = convert(&input).documents.into_iter().filter(|it| it["type"] == "MeshGateway");
    assert_eq!(Vec::from_iter(gateways.map(|it| it["name"].clone())), ["other"]);
}

#[test]
fn a_refused_route_of_all_gateways_withholds_them() {
    let route = "{type: MeshHTTPRoute, name: all, spec: {targetRef: {kind: Mesh, proxyTypes: [Gateway]}, typo: 1}}";
    let documents = convert(&[dataplanes(), yaml(UNIVERSAL), yaml(route)].concat()).documents;
    assert!(!documents.is_empty() && documents.iter().all(|it| it["type"] != "MeshGateway"));
}
