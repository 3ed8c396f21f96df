//! A stolen machine is cut off with the commands of the manual.

use std::rc::Rc;

use fleet::{CallKind, Fleet, FleetMachine, seconds, until};
use sandbox::manual::code_blocks;
use tokio::time::Instant;

use super::{join, token};

const PAGE: &str = include_str!("../../../../../docs/security/stolen-machine.md");

/// Writes `stolen.pem` as a thief would: with the key and the certificate in the proxy's cache.
const COPY_KEY: &str = r#"
import gzip, re, ssl
cache = gzip.open("lib/kuma-dp/work/kuma-xds-cache/config.gz").read()
blocks = [block.decode() for block in re.findall(rb"-----BEGIN [A-Z ]+-----[^-]*-----END [A-Z ]+-----", cache)]
keys = [block for block in blocks if "PRIVATE" in block]
for certificate in (block for block in blocks if block not in keys and b"/workload/" in ssl.PEM_cert_to_DER_cert(block)):
    for key in keys:
        open("stolen.pem", "w").write(f"{certificate}\n{key}\n")
        try: ssl.create_default_context().load_cert_chain("stolen.pem")
        except ssl.SSLError: continue
        exit(0)
exit(1)
"#;

fn find_command(text: &str) -> String {
    code_blocks(PAGE, "sh").into_iter().find(|block| block.contains(text)).expect("the page has the command")
}

/// Starts `orders` in both zones, and two instances of `web` in east that call the one in west. Returns the instance to steal.
fn start_zones(fleet: &Fleet) -> Rc<FleetMachine> {
    fleet.zones(&["east", "west"]);
    fleet.ingress("west", "west-in");
    fleet.server("west", "west-1");
    fleet.server("east", "east-1");
    let token = token(&fleet.machine("east"), "--workload web --uses 2");
    for name in ["web-1", "web-2"] {
        let machine = fleet.machine(name);
        join(&machine, &token, &format!("--name {name} --outbound 20001=orders@west:8080"));
        until("it calls the other zone", || machine.call(20001).is_ok());
    }
    let stolen = fleet.machine("web-1");
    stolen.write("copy_key.py", COPY_KEY);
    until("the copied key opens connections", || {
        stolen.run("python3 copy_key.py").code == 0 && is_accepted(&stolen) == [true; 2]
    });
    stolen
}

/// Whether the copied key can call a server of its own zone, and one of the other.
fn is_accepted(thief: &FleetMachine) -> [bool; 2] {
    ["east-1", "west-1"]
        .map(|server| thief.run(&format!("curl -fskm5 --cert stolen.pem https://{server}.example:8080")).code == 0)
}

#[test]
fn one_command_cuts_off_a_machine_in_all_zones_and_spares_its_sibling() {
    let Some(fleet) = Fleet::new() else { return };
    let stolen = start_zones(&fleet);
    let global = fleet.machine("global");
    let of_sibling = fleet.machine("web-2").traffic(CallKind::Post, 20001);
    let started = Instant::now();
    global.expect_kumactl("revoke machine web-1", 1, "--zone");
    global.expect_kumactl("revoke machine web-1 --zone west", 1, "has not joined this zone");

    let printed = global.sh(&find_command("--zone east"));
    assert!(printed.contains("open no connection."), "{printed}");
    assert_eq!(is_accepted(&stolen), [false; 2]);
    assert!(!stolen.is_running("dp") && stolen.call(20001).is_err(), "{}", stolen.log("dp"));
    of_sibling.assert_lossless("its sibling is revoked", started, started.elapsed() + seconds(3));
}

#[test]
#[ignore = "long"]
fn the_command_names_a_proxy_that_has_not_got_the_revocation_and_fails_none_of_its_calls() {
    let Some(fleet) = Fleet::new() else { return };
    let stolen = start_zones(&fleet);
    let east = fleet.machine("east");
    let of_sibling = fleet.machine("web-2").traffic(CallKind::Post, 20001);
    let started = Instant::now();

    fleet.cut("west-1", "west");
    east.expect_kumactl(
        "revoke machine web-1 --timeout 10s",
        3,
        "global control plane + rotate mesh-ca --mesh default --resume",
    );
    fleet.machine("global").expect_kumactl("rotate mesh-ca --resume --timeout 15s", 3, "proxy west-1 + in zone west");
    fleet.heal();
    east.sh("kumactl rotate mesh-ca --resume --timeout 90s");
    assert_eq!(is_accepted(&stolen), [false; 2]);
    of_sibling.assert_lossless("a server misses the revocation", started, started.elapsed() + seconds(3));
}

#[test]
#[ignore = "long"]
fn a_reloaded_proxy_exits_with_the_code_that_keeps_systemd_from_restarting_it() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east"]);
    let east = fleet.machine("east");
    let machine = fleet.machine("web-1");
    join(&machine, &token(&east, "--workload web"), "--name web-1");
    machine.sh(&format!("kuma-dp reload --pid {}", machine.pid("dp")));
    east.sh("kumactl revoke machine web-1");
    until("the proxy exits", || !machine.is_running("dp"));
    assert_eq!(machine.read_exit_code("dp"), Some(77), "{}", machine.log("dp"));
}
