//! Runs "Set up" of `docs/start/zones.md` as it is written.

use fleet::{Fleet, FleetMachine, seconds, until, within};

const MANUAL: &str = include_str!("../../../../docs/start/zones.md");

#[track_caller]
fn assert_check_fails(global: &FleetMachine, reason: &str) {
    until(reason, || {
        let check = global.run("kumactl check");
        check.code == 1 && check.text.contains(reason)
    });
}

#[test]
fn the_manual_leads_from_nothing_to_a_call_between_two_zones_and_check_notices_its_end() {
    let Some(fleet) = Fleet::new() else { return };
    let section = MANUAL.split("\n## ").find(|section| section.starts_with("Set up")).unwrap();
    let scripts: Vec<_> = section.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect();
    let global = fleet.machine("global");
    global.start("cp", scripts[0]);
    global.wait_for_control_plane();
    global.sh(scripts[1]);
    let application = fleet.machine("orders").serve("127.0.0.1:8081");

    for row in section.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<_> = row.split('`').skip(1).step_by(2).collect();
        let [name, issuer, generate, join] = cells[..] else { panic!("unexpected row: {row}") };
        let printed = fleet.machine(issuer).sh(generate);
        let (program, flags) = join.trim_start_matches("sudo ").split_once("TOKEN").unwrap();
        assert!(printed.starts_with(program), "{printed}");
        let machine = fleet.machine(name);
        if program.starts_with("kuma-cp") {
            machine.start("cp", &printed);
            machine.wait_for_control_plane();
        } else {
            machine.start("dp", &format!("{printed}{flags}"));
            until("the proxy is ready", || machine.log("dp").contains("\nReady."));
        }
    }

    let client = fleet.machine("client");
    within(seconds(5), "orders answers", || client.call(20001).as_deref() == Ok("orders"));
    global.sh("kumactl check");

    application.abort();
    assert_check_fails(&global, "no ready instance");
    let join = fleet.machine("west").sh("kumactl generate join-token --workload orders");
    fleet.machine("typo").start("dp", &format!("{join} --service-port 8081"));
    assert_check_fails(&global, "--protocol of kuma-dp join");
    fleet.machine("ingress").kill("dp");
    until("its address is withdrawn", || global.api("/meshes/default/meshzoneaddresses")["total"] == 0);
    assert_check_fails(&global, "NoZoneIngress");
}
