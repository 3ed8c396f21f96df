//! Follows `docs/operate/upgrade.md` from the previous release to this one and back, under traffic.
//!
//! `PREVIOUS_BIN` names the directory with `kuma-cp`, `kuma-dp` and `kumactl` of that release.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use fleet::resources::{orders_in, resource, to_mesh};
use fleet::{CommandOutput, Fleet, FleetMachine, until};
use serde_json::json;
use test_support::{WAIT_TIMEOUT, poll_blocking};

use super::connections::{
    HeldConnection, LONG_LIVED, list_inbounds, start_holder, start_load, start_servers, stop_load,
};
use super::servers::create_fleet;
use crate::machines::{join, share_programs, token};

const GLOBAL: [&str; 3] = ["global", "global2", "global3"];
const ZONES: [&str; 4] = ["east", "west", "west2", "west3"];
/// Pairs of which one can serve all calls.
const SERVERS: [&str; 4] = ["server", "server2", "ingress", "ingress2"];
/// Each caller, and where it sends POSTs. `client` is in `east`, and all other proxies are in `west`.
const CALLERS: [(&str, &str); 2] = [("client", "orders.svc.west.mesh.local:8002"), ("neighbor", "127.0.0.1:20001")];

/// What a step may interrupt, according to the manual.
#[derive(Clone, Copy, PartialEq)]
enum Interrupts {
    Nothing,
    OpenConnections,
    /// Also the calls of this caller.
    CallsOf(&'static str),
}

#[test]
fn an_upgrade_and_its_rollback_lose_only_what_the_manual_names() {
    let Some(previous) = std::env::var_os("PREVIOUS_BIN").map(PathBuf::from) else {
        return test_support::skip_optional("PREVIOUS_BIN does not name the programs of the previous release");
    };
    let Some(fleet) = create_fleet() else { return };
    let current = PathBuf::from(fleet.router().sh("dirname $(readlink bin/kuma-cp)"));
    let mut mesh = UpgradedMesh::start(&fleet, &previous);
    let global = fleet.machine("global");
    for name in ["global", "west"] {
        fleet.machine(name).sh("kumactl backup create backup.bin");
    }
    let reads = json!({"method": "GET", "spiffeID": {"type": "Exact", "value": "spiffe://default.east.mesh.local/workload/client"}});
    global.write(
        "new.yaml",
        &resource("MeshTrafficPermission", "reads", json!({"rules": [{"default": {"allow": [reads]}}]})).to_string(),
    );

    mesh.replace(&GLOBAL[..1], &current, Interrupts::OpenConnections);
    let refused = global.run("kumactl apply -f new.yaml");
    assert!(refused.code == 1 && refused.text.contains("upgrade all replicas first"), "{}", refused.text);
    mesh.replace(&GLOBAL[1..], &current, Interrupts::OpenConnections);
    let refused = global.run("kumactl apply --wait -f new.yaml");
    assert!(refused.code != 0 && refused.text.contains("upgrade it"), "{}", refused.text);
    global.sh("kumactl delete meshtrafficpermission reads");
    mesh.replace(&ZONES, &current, Interrupts::OpenConnections);
    assert!(global.run("kumactl check").text.contains("OutdatedProxy"));
    let server = fleet.machine("server");
    let refused = server.run(&format!("{}/kuma-dp reload --pid {}", current.display(), server.pid("dp")));
    assert!(refused.code == 1 && refused.text.contains("restart") && server.is_ready(), "{}", refused.text);
    mesh.replace(&SERVERS, &current, Interrupts::OpenConnections);
    for (name, _) in CALLERS {
        mesh.replace(&[name], &current, Interrupts::CallsOf(name));
    }
    assert!(!global.sh("kumactl check").contains("Outdated"));
    mesh.observe("a new feature and a reload", Interrupts::Nothing, |_| {
        global.sh("kumactl apply --wait -f new.yaml; kumactl delete meshtrafficpermission reads");
        server.sh(&format!("kuma-dp reload --pid {}", server.pid("dp")));
    });

    for (name, _) in CALLERS {
        mesh.replace(&[name], &previous, Interrupts::CallsOf(name));
    }
    mesh.replace(&SERVERS, &previous, Interrupts::OpenConnections);
    mesh.replace(&ZONES[..1], &previous, Interrupts::OpenConnections);
    // This is how a control plane returns that has stored a new kind.
    for group in [&ZONES[1..], &GLOBAL] {
        mesh.observe(&format!("restore of {group:?}"), Interrupts::OpenConnections, |mesh| {
            restore(&fleet, group, &previous);
            mesh.check_propagation(group[0]);
        });
    }
    global.sh("kumactl check");
    assert!(mesh.faults.is_empty(), "{}", mesh.faults.join("\n"));
}

struct UpgradedMesh<'a> {
    fleet: &'a Fleet,
    client: Rc<FleetMachine>,
    /// Makes each write differ from the previous one.
    steps: u32,
    /// The test goes on after a fault, so that one run names all.
    faults: Vec<String>,
}

impl<'a> UpgradedMesh<'a> {
    fn start(fleet: &'a Fleet, programs: &Path) -> Self {
        for name in [&GLOBAL[..], &ZONES, &SERVERS, &CALLERS.map(|(name, _)| name)].concat() {
            install(&fleet.machine(name), programs);
        }
        // Release 0.1.0 ends a stream after 15 seconds by default.
        let unlimited = json!({"http": {"requestTimeout": "0s"}});
        fleet.global(3, "").apply(&[to_mesh("MeshTimeout", "a-streams", unlimited)]);
        let (east, west) = (fleet.machine("east"), fleet.zone("west", 3, ""));
        east.start("cp", &fleet.machine("global").sh("kumactl generate join-token --zone east"));
        east.wait_for_control_plane();
        for name in ["server", "server2"] {
            start_servers(&fleet.machine(name));
            fleet.server_with("west", name, &list_inbounds());
        }
        let mut web = orders_in("west");
        web["port"] = json!(8002);
        fleet.client("west", "neighbor", &[web]);
        let client = fleet.machine("client");
        share_programs(&client);
        for (name, token, flags) in [
            ("ingress", token(&west, "--zone-ingress"), ""),
            ("ingress2", token(&west, "--zone-ingress --replica"), ""),
            ("client", token(&east, "--workload client"), "--transparent-proxy --binary-path /run/envoy"),
        ] {
            join(&fleet.machine(name), &token, flags);
            fleet.machine(name).sh("ln -s lib/kuma-dp/work work");
        }
        start_holder(&client);
        Self { fleet, client, steps: 0, faults: Vec::new() }
    }

    /// Restarts these machines with other programs, one at a time.
    fn replace(&mut self, names: &[&str], programs: &Path, interrupts: Interrupts) {
        self.observe(&format!("{names:?} with {}", programs.display()), interrupts, |mesh| {
            for name in names {
                restart(&mesh.fleet.machine(name), programs);
                mesh.check_propagation(name);
            }
        });
    }

    /// Runs a step under traffic, and prints what it has interrupted.
    fn observe(&mut self, step: &str, interrupts: Interrupts, run: impl FnOnce(&mut Self)) {
        let connections = LONG_LIVED.map(|target| HeldConnection::open(&self.client, target, "open"));
        for (name, address) in CALLERS {
            start_load(&self.fleet.machine(name), &format!("new={address}/sleep/0.1 kept={address}/sleep/0.1"));
        }
        run(self);
        for proxy in SERVERS.into_iter().chain(CALLERS.map(|(name, _)| name)).map(|name| self.fleet.machine(name)) {
            let is_drained =
                || proxy.admin("/stats?filter=listener_manager.*draining").lines().all(|it| it.ends_with(": 0"));
            until("the previous listeners are closed", is_drained);
        }
        let closed = Vec::from_iter(
            LONG_LIVED.iter().zip(connections).filter(|(_, it)| it.send() != "open").map(|(name, _)| name),
        );
        println!("{step}: closed {closed:?}");
        if !closed.is_empty() && interrupts == Interrupts::Nothing {
            self.faults.push(format!("{step}: closed {closed:?}"));
        }
        for (name, _) in CALLERS {
            let calls = stop_load(&self.fleet.machine(name));
            print!("{calls}");
            if calls.contains("failed") && interrupts != Interrupts::CallsOf(name) {
                self.faults.push(format!("{step}: {} POSTs of {name} failed", calls.matches("failed").count()));
            }
        }
    }

    /// A write through any replica reaches the proxies of both zones, and `kumactl check` passes everywhere.
    fn check_propagation(&mut self, step: &str) {
        self.steps += 1;
        let timeout = format!("5.{:02}1s", self.steps);
        let global = self.fleet.machine(GLOBAL[self.steps as usize % GLOBAL.len()]);
        global.apply(&[to_mesh("MeshTimeout", "a-step", json!({"connectionTimeout": timeout}))]);
        for (name, _) in CALLERS {
            until("the write arrives", || self.fleet.machine(name).admin("/config_dump").contains(&timeout));
        }
        for name in GLOBAL.into_iter().chain(ZONES) {
            let check = || self.fleet.machine(name).run("kumactl check");
            // Between releases, both builds have the same version number. An older ingress replica is then an error.
            let has_passed = |output: &CommandOutput| {
                let errors = Vec::from_iter(output.stdout.lines().filter(|line| line.starts_with("error")));
                output.code == 0 || matches!(errors[..], [only] if only.contains("ReplicaDegraded"))
            };
            poll_blocking(&format!("kumactl check passes on {name} after {step}"), WAIT_TIMEOUT, check, has_passed)
                .expect("the mesh is healthy");
        }
    }
}

fn install(machine: &FleetMachine, programs: &Path) {
    machine.sh(&format!(
        "for name in kuma-cp kuma-dp kumactl; do
            if [ -f /run/$name ]; then mount --bind {0}/$name /run/$name; else ln -sf {0}/$name bin; fi
        done",
        programs.display()
    ));
}

fn restart(machine: &FleetMachine, programs: &Path) {
    let daemon = if machine.is_running("cp") { "cp" } else { "dp" };
    println!("{}", machine.sh("echo $(date +%T) $HOSTNAME"));
    machine.stop(daemon);
    install(machine, programs);
    machine.start_again(daemon);
    if daemon == "cp" {
        machine.wait_for_control_plane();
    } else {
        until("the proxy is ready", || machine.is_ready());
    }
}

/// Restores the backup on the first replica, and adds the others with empty data directories.
fn restore(fleet: &Fleet, group: &[&str], programs: &Path) {
    let replicas = Vec::from_iter(group.iter().map(|name| fleet.machine(name)));
    let settings = replicas[0].sh(&format!("grep -z ^KUMA_ /proc/{}/environ | xargs -0", replicas[0].pid("cp")));
    for replica in &replicas {
        replica.stop("cp");
        install(replica, programs);
        replica.sh("mv .kuma/store newer");
    }
    replicas[0].sh(&format!(
        "mkdir -m 700 .kuma/store; cp newer/cluster.keys .kuma/store; {settings} kuma-cp restore backup.bin"
    ));
    for replica in &replicas[1..] {
        replica.export("KUMA_STORE_RAFT_JOIN_TOKEN_FILE", &format!("../{}/.kuma/store/join-token", group[0]));
    }
    for replica in &replicas {
        replica.start_again("cp");
        replica.wait_for_control_plane();
    }
    until("all replicas vote", || sandbox::voters(&replicas[0].api("/raft")) == group.len());
}
