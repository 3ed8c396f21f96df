//! Runs the pages of `docs/start` for machines, and that about teams, as they are written.

use fleet::{Fleet, FleetMachine, seconds, until, within};
use sandbox::manual;

const ONE_MACHINE: &str = include_str!("../../../../docs/start/machines.md");
const TEAMS: &str = include_str!("../../../../docs/security/teams.md");
const ZONES: &str = include_str!("../../../../docs/start/zones.md");

/// Runs `page.sh` as a user who can reach only a new `/tmp` with the programs, wherever the project was built.
const AS_NOBODY: &str = "mkdir -p /run/tmp/bin && chmod 1777 /run/tmp && cp page.sh /run/tmp
    for program in bin/*; do touch /run/tmp/$program; mount --bind $program /run/tmp/$program; done
    unshare --mount sh -ec 'mount --rbind /run/tmp /tmp; cd /tmp; export TMPDIR=/tmp PATH=/tmp/bin:/usr/bin:/bin
        setpriv --reuid 65534 --regid 65534 --clear-groups bash page.sh'";

#[test]
fn a_user_without_root_gets_mtls_and_a_canary_and_cleans_up() {
    let Some(fleet) = Fleet::new() else { return };
    let laptop = fleet.machine("laptop");
    laptop.export(sandbox::PLAINTEXT_MESHES, "false");
    laptop.write("page.sh", &manual::script(ONE_MACHINE));
    let output = laptop.sh(AS_NOBODY);
    assert_eq!(manual::missing_output(ONE_MACHINE, &output), None, "{output}");
    let count = |version| output.lines().find_map(|line| line.trim().strip_suffix(version)?.parse::<u32>().ok());
    let stable = count(" v1").unwrap();
    let canary = count(" v2").unwrap();
    assert!(stable + canary == 100 && canary < stable, "{output}");
    assert_eq!(laptop.sh("ss --no-header --listening --tcp; ls -A /run/tmp"), "bin\npage.sh");
}

#[test]
#[ignore = "long"]
fn teams_get_their_roles_and_other_local_users_nothing() {
    let Some(fleet) = Fleet::new() else { return };
    let machine = fleet.machine("shared");
    machine.start("cp", "kuma-cp run");
    machine.wait_for_control_plane();
    machine.write("page.sh", &manual::script(TEAMS));
    let output = machine.sh("bash page.sh 2>&1");
    assert_eq!(manual::missing_output(TEAMS, &output), None, "{output}");
    assert!(machine.sh("setpriv --reuid 65534 curl -s 127.0.0.1:5681/meshes").contains("not signed in"));
    assert!(machine.sh("ss --no-header --listening --tcp --numeric sport = :5681").contains("127.0.0.1:5681"));
}

#[track_caller]
fn assert_check_fails(global: &FleetMachine, reason: &str) {
    until(reason, || {
        let check = global.run("kumactl check");
        check.code == 1 && check.text.contains(reason)
    });
}

#[test]
#[ignore = "long"]
fn the_manual_leads_from_nothing_to_a_call_between_two_zones_and_check_notices_its_end() {
    let Some(fleet) = Fleet::new() else { return };
    let scripts = manual::code_blocks(ZONES, "sh");
    let global = fleet.machine("global");
    global.export(sandbox::PLAINTEXT_MESHES, "false");
    global.start("cp", &scripts[0]);
    global.wait_for_control_plane();
    global.sh(&scripts[1]);
    let application = fleet.machine("orders").serve("127.0.0.1:8081");

    for row in ZONES.lines().filter(|line| line.starts_with("| `")) {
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
    let output = global.sh(&scripts[3]);
    assert_eq!(manual::missing_output(ZONES, &output), None, "{output}");

    application.abort();
    assert_check_fails(&global, "no ready instance");
    let join = fleet.machine("west").sh("kumactl generate join-token --workload orders");
    fleet.machine("typo").start("dp", &format!("{join} --service-port 8081"));
    assert_check_fails(&global, "--protocol of kuma-dp join");
    fleet.machine("ingress").kill("dp");
    until("its address is withdrawn", || global.api("/meshes/default/meshzoneaddresses")["total"] == 0);
    assert_check_fails(&global, "NoZoneIngress");
}
