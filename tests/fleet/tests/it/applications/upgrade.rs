//! Follows `docs/operate/upgrade.md` from the previous release to this one and back, under traffic.
//!
//! `PREVIOUS_BIN` names the directory with `kuma-cp`, `kuma-dp` and `kumactl` of that release.

use std::path::{Path, PathBuf};

use fleet::resources::{orders_in, resource, to_mesh};
use fleet::{CommandOutput, Fleet, FleetMachine, until};
use serde_json::json;
use test_support::{WAIT_TIMEOUT, poll_blocking};

use super::connections::{
    HeldConnection, LONG_LIVED, list_inbounds, route_to_orders, start_holder, start_load, start_servers, stop_load,
};
use super::servers::create_fleet;
use crate::machines::{join, share_programs, token};

const GLOBAL: [&str; 3] = ["global", "global2", "global3"];
const ZONES: [&str; 4] = ["east", "west", "west2", "west3"];
/// In the order of the manual.
const PROXIES: [&str; 7] = ["ingress", "ingress2", "server", "server2", "client", "neighbor", "edge"];
/// Each caller, and where it sends POSTs. `client` is in `east`, `visitor` has no proxy, and all other proxies are in `west`.
const CALLERS: [(&str, &str); 3] =
    [("client", "orders.svc.west.mesh.local:8002"), ("neighbor", "127.0.0.1:20001"), ("visitor", "edge.example:8080")];
const AT_GATEWAY: &str = "websocket/edge.example:8080";

#[test]
#[ignore = "long"]
fn an_upgrade_and_its_rollback_lose_no_request_and_close_no_stream() {
    let Some(previous) = std::env::var_os("PREVIOUS_BIN").map(PathBuf::from) else {
        return test_support::skip_optional("PREVIOUS_BIN does not name the programs of the previous release");
    };
    let Some(fleet) = create_fleet() else { return };
    let current = PathBuf::from(fleet.router().sh("dirname $(readlink bin/kuma-cp)"));
    let mut mesh = UpgradedMesh::start(&fleet, &previous);
    let global = fleet.machine("global");
    // The previous release lacks this field.
    global.write("new.yaml", &json!({"type": "Mesh", "name": "new", "mode": "Encrypted"}).to_string());

    mesh.replace(&GLOBAL[..1], &current);
    global.expect_kumactl("apply -f new.yaml", 1, "ignores the field mode: upgrade all replicas first");
    mesh.replace(&GLOBAL[1..], &current);
    mesh.replace(&ZONES, &current);
    assert!(global.run("kumactl check").text.contains("OutdatedProxy"));
    mesh.replace(&PROXIES, &current);
    until("no proxy is outdated", || !global.sh("kumactl check").contains("Outdated"));
    mesh.observe("a new feature", |_| {
        global.sh("kumactl apply --wait -f new.yaml; kumactl delete mesh new --cascade --wait");
    });

    for names in [&PROXIES[..], &ZONES, &GLOBAL] {
        mesh.replace(names, &previous);
    }
    assert!(mesh.faults.is_empty(), "{}", mesh.faults.join("\n"));
}

struct UpgradedMesh<'a> {
    fleet: &'a Fleet,
    /// Makes each write differ from the previous one.
    steps: u32,
    /// The test goes on after a fault, so that one run names all.
    faults: Vec<String>,
}

impl<'a> UpgradedMesh<'a> {
    fn start(fleet: &'a Fleet, programs: &Path) -> Self {
        share_programs(&fleet.machine("client"));
        for name in [&GLOBAL[..], &ZONES, &PROXIES].concat() {
            install(&fleet.machine(name), programs);
        }
        let listeners = json!([{"name": "http", "port": 8080, "protocol": "HTTP"}]);
        let gateway = resource("MeshGateway", "edge", json!({"conf": {"listeners": listeners}}));
        fleet.global(3, "").apply(&[gateway, route_to_orders()]);
        let east = fleet.machine("east");
        let west = fleet.zone("west", 3, "");
        east.start("cp", &fleet.machine("global").sh("kumactl generate join-token --zone east"));
        east.wait_for_control_plane();
        for name in ["server", "server2"] {
            start_servers(&fleet.machine(name));
            fleet.server_with("west", name, &list_inbounds());
        }
        let mut web = orders_in("west");
        web["port"] = json!(8002);
        fleet.client("west", "neighbor", &[web]);
        for (name, token, flags) in [
            ("ingress", token(&west, "--zone-ingress"), ""),
            ("ingress2", token(&west, "--zone-ingress"), ""),
            ("edge", token(&west, "--gateway edge"), ""),
            ("client", token(&east, "--workload client"), "--transparent-proxy --binary-path /run/envoy"),
        ] {
            join(&fleet.machine(name), &token, flags);
            fleet.machine(name).sh("ln -s lib/kuma-dp/work work");
        }
        ["client", "visitor"].into_iter().for_each(|name| start_holder(&fleet.machine(name)));
        Self { fleet, steps: 0, faults: Vec::new() }
    }

    /// Gives these machines other programs, one at a time.
    fn replace(&mut self, names: &[&str], programs: &Path) {
        self.observe(&format!("{names:?} with {}", programs.display()), |mesh| {
            for name in names {
                switch_release(&mesh.fleet.machine(name), programs);
                mesh.check_propagation(name);
            }
        });
    }

    /// Runs a step under traffic, and records what it has interrupted.
    fn observe(&mut self, step: &str, run: impl FnOnce(&mut Self)) {
        let targets = LONG_LIVED.map(|target| ("client", target)).into_iter().chain([("visitor", AT_GATEWAY)]);
        let connections = Vec::from_iter(
            targets.map(|(caller, target)| (target, HeldConnection::open(&self.fleet.machine(caller), target, "open"))),
        );
        for (name, address) in CALLERS {
            start_load(&self.fleet.machine(name), &format!("new={address}/sleep/0.1 kept={address}/sleep/0.1"));
        }
        run(self);
        for proxy in PROXIES.map(|name| self.fleet.machine(name)) {
            let is_drained =
                || proxy.admin("/stats?filter=listener_manager.*draining").lines().all(|it| it.ends_with(": 0"));
            until("the previous listeners are closed", is_drained);
        }
        let closed = connections.iter().filter(|(_, connection)| connection.send() != "open");
        self.faults.extend(closed.map(|(target, _)| format!("{step}: closed {target}")));
        for (name, _) in CALLERS {
            let calls = stop_load(&self.fleet.machine(name));
            print!("{calls}");
            if calls.contains("failed") {
                self.faults.push(format!("{step}: {} POSTs of {name} failed", calls.matches("failed").count()));
            }
        }
        println!("{step}: faults so far: {:#?}", self.faults);
    }

    /// A write through any replica reaches the proxies of both zones, and `kumactl check` passes everywhere.
    fn check_propagation(&mut self, step: &str) {
        self.steps += 1;
        let timeout = format!("5.{:02}1s", self.steps);
        let global = self.fleet.machine(GLOBAL[self.steps as usize % GLOBAL.len()]);
        global.apply(&[to_mesh("MeshTimeout", "a-step", json!({"connectionTimeout": timeout}))]);
        for name in ["client", "neighbor"] {
            until("the write arrives", || self.fleet.machine(name).admin("/config_dump").contains(&timeout));
        }
        for name in GLOBAL.into_iter().chain(ZONES) {
            let check = || self.fleet.machine(name).run("kumactl check");
            let has_passed = |output: &CommandOutput| output.code == 0;
            poll_blocking(&format!("kumactl check passes on {name} after {step}"), WAIT_TIMEOUT, check, has_passed)
                .expect("the mesh is healthy");
        }
    }
}

/// A reload runs the file that the proxy was started from, so that is replaced as a package would do it.
fn install(machine: &FleetMachine, programs: &Path) {
    machine.sh(&format!(
        "for name in kuma-cp kuma-dp kumactl; do
            if [ -f /run/$name ]; then mount --bind {0}/$name /run/$name; else rm bin/$name; ln {0}/$name bin || cp {0}/$name bin; fi
        done",
        programs.display()
    ));
}

/// Restarts a control plane, or reloads a proxy.
fn switch_release(machine: &FleetMachine, programs: &Path) {
    println!("{}", machine.sh("echo $(date +%T) $HOSTNAME"));
    install(machine, programs);
    if machine.is_running("cp") {
        machine.stop("cp");
        // The first switch is the upgrade, and the second the rollback. The previous release cannot read this file once it is encrypted.
        machine
            .sh("if [ -f cluster.pki ]; then cp -p cluster.pki .kuma/store; elif [ -f .kuma/store/cluster.pki ]; then cp -p .kuma/store/cluster.pki .; fi");
        machine.start_again("cp");
        machine.wait_for_control_plane();
    } else {
        println!("{}", machine.sh(&format!("kuma-dp reload --pid {}", machine.pid("dp"))));
    }
}
