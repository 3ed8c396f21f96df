//! Runs the section of the manual that replaces the operator's own CA of a control plane.

use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use sandbox::manual;
use tokio::time::Instant;

const PAGE: &str = include_str!("../../../../docs/operate/certificates.md");
const OWN_FILES: &str = "KUMA_GENERAL_TLS_CERT_FILE=tls.crt KUMA_GENERAL_TLS_KEY_FILE=tls.key";
const CA_FILE: &str = "/var/lib/kuma-dp/credentials/ca.crt";

/// Creates the files that the page names. Each server certificate has an intermediate CA.
const GENERATE: &str = r#"
    issue() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=$1 -keyout $1.key -out $1.crt $2; }
    for age in old new; do
        issue $age-ca ""
        issue $age-issuer "-CA $age-ca.crt -CAkey $age-ca.key"
        issue $age "-CA $age-issuer.crt -CAkey $age-issuer.key -addext basicConstraints=CA:FALSE
            -addext subjectAltName=DNS:global.example,DNS:east.example"
        cat $age-issuer.crt >>$age.crt
    done
    cat old.crt old-ca.crt >tls.crt; cp old.key tls.key; cp *.crt *.key ../east"#;

fn join(machine: &FleetMachine, command: &str) {
    machine.start("dp", command);
    until("the proxy is ready", || machine.log("dp").contains("\nReady."));
}

#[test]
#[ignore = "long"]
fn joined_machines_and_zones_follow_a_new_ca_of_the_operator_or_are_repaired() {
    let Some(fleet) = Fleet::new() else { return };
    let title = "Replace your own control plane CA";
    let section = PAGE.split("\n## ").find(|section| section.starts_with(title)).expect("the page has the section");
    let [add, switch, check, remove, repair_machine, repair_zone] = &manual::code_blocks(section, "sh")[..] else {
        panic!("the page has other commands")
    };
    let [global, east, west, server, caller, away, late] =
        ["global", "east", "west", "server", "caller", "away", "late"].map(|name| fleet.machine(name));
    global.sh(GENERATE);
    fleet.global(1, OWN_FILES);
    for (zone, variables) in [(&east, OWN_FILES), (&west, "")] {
        let command =
            global.sh(&format!("kumactl generate join-token --zone {} --address global.example", zone.name()));
        zone.start("cp", &format!("{variables} {command}"));
        zone.wait_for_control_plane();
    }
    let token = |workload| east.sh(&format!("kumactl generate join-token --workload {workload}"));
    server.serve("127.0.0.1:8081");
    join(&server, &format!("{} --port 8080 --service-port 8081 --protocol http", token("orders")));
    join(&caller, &format!("{} --outbound 20001=orders:8080", token("client")));
    join(&away, &token("away"));
    let traffic = caller.traffic(CallKind::Post, 20001);
    let start = Instant::now();
    away.kill("dp");
    west.stop("cp");

    let change_cas = |script: &str, count| {
        let renewals = || east.log("cp").matches("renewed the credentials").count();
        let before = renewals();
        global.sh(script);
        east.sh(script);
        let has_cas = |machine: &FleetMachine| machine.sh(&format!("cat {CA_FILE}")).matches("BEGIN").count() == count;
        within(seconds(60), "all have the CAs", || has_cas(&server) && has_cas(&caller) && renewals() > before);
    };
    change_cas(add, 2);
    let with_both_pins = token("late");
    for replica in [&global, &east] {
        replica.sh(switch);
        replica.stop("cp");
        replica.start_again("cp");
        replica.wait_for_control_plane();
    }
    until("check names the zone that is missing", || global.run(check).text.contains("west"));
    change_cas(remove, 1);
    join(&late, &with_both_pins);

    away.write("new-ca.crt", &global.read("new-ca.crt"));
    away.sh(repair_machine);
    away.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    west.start("cp", &global.sh(repair_zone));
    until("all are connected", || away.is_ready() && global.run(check).code == 0);
    traffic.assert_lossless("while the CA is replaced", start, start.elapsed());
}
