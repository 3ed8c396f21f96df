//! Runs the manual's page about gateways as it is written.

use fleet::{Fleet, until};
use sandbox::manual::code_blocks;

use super::{join, share_programs, token};

const PAGE: &str = include_str!("../../../../../docs/tasks/gateway/machines.md");
const NEXT_PAGE: &str = include_str!("../../../../../docs/tasks/gateway/routes.md");

#[test]
fn the_manual_publishes_a_service_on_ports_80_and_443_without_root() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.control_plane("cp", 1, "");
    let [operator, orders, edge] = ["cp", "orders-1", "edge"].map(|name| fleet.machine(name));
    operator.write("identity.json", &sandbox::resources::identity("24h").to_string());
    operator.sh(&format!("kumactl apply -f identity.json; echo {} shop.example.com >>/etc/hosts", edge.ip()));
    operator.sh("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.example.com -out shop.crt -keyout shop.key");
    operator.export("CURL_CA_BUNDLE", "shop.crt");
    let _application = orders.serve("127.0.0.1:8081");
    join(&orders, &token(&operator, "--workload orders"), "--service-port 8081 --protocol http");
    let scripts = code_blocks(PAGE, "sh");
    let transcripts = code_blocks(PAGE, "console");
    let expect = |transcript: &str| {
        let (command, output) = transcript.trim_start_matches("$ ").split_once('\n').unwrap();
        until(transcript, || operator.run(command).text.replace('\n', "") == output.replace('\n', ""));
    };

    operator.sh(&scripts[0]);
    share_programs(&edge);
    let printed = operator.sh(&scripts[1]);
    let report = join(&edge, printed.trim_start_matches("kuma-dp join "), "--user nobody --binary-path /run/envoy");
    assert!(report.contains("\nReady."), "{report}");
    expect(&transcripts[0]);
    // The new Envoy must have the right to bind port 443 too.
    edge.sh(&format!("kuma-dp reload --pid {}", edge.pid("dp")));
    operator.sh(&scripts[2]);
    expect(&transcripts[1]);
    assert!(edge.sh("ss --listening --tcp --extended sport = :443").contains("uid:65534"));
    operator.sh("kumactl check");

    operator.sh(&scripts[0].replace("display-name: orders", "display-name: odrers"));
    let report = join(&fleet.machine("edge-2"), &token(&operator, "--gateway edge"), "");
    assert!(report.contains("Ready, but a route fails"), "{report}");
    operator.sh(&scripts[2]);
    for resources in code_blocks(NEXT_PAGE, "yaml") {
        operator.write("example.yaml", &resources);
        operator.sh("kumactl apply -f example.yaml");
    }
}
