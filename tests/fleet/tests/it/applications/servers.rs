//! Servers that can be called directly and through sidecars, and the comparison of both.

use std::rc::Rc;

use fleet::{Fleet, FleetMachine, seconds, until, within};

use crate::machines::{join, share_programs, standalone, token};

pub(super) const SERVER: &str = include_str!("../../../applications/server.py");
const CLIENT: &str = include_str!("../../../applications/client.py");

/// The database `template1` is only for clients at 127.0.0.1.
pub(super) const POSTGRES: &str = "cd /run; install -d -o nobody data
    as='setpriv --reuid nobody --regid nogroup --clear-groups'
    $as initdb --no-sync -U postgres -D data
    printf 'host template1 all 127.0.0.1/32 trust\\nhost postgres all 0.0.0.0/0 trust\\n' >data/pg_hba.conf
    exec $as postgres -D data -p 7001 -h 0.0.0.0 -k /run/data";

/// Each server: its machine and service, its protocol, and its script. All listen on port 7001.
const SERVERS: [(&str, &str, &str); 4] = [
    ("web", "http", "exec python3 server.py http"),
    ("rpc", "grpc", "exec python3 server.py grpc"),
    ("db", "tcp", POSTGRES),
    ("cache", "tcp", "exec redis-server --port 7001 --protected-mode no --save ''"),
];

/// A name, a Bash script, and its expected output. `$web`, `$rpc`, `$db` and `$cache` are the `host:port` of the servers.
pub(super) type Case = (&'static str, &'static str, &'static str);

/// The servers, and two clients: `direct` has no sidecar, and `meshed` has a transparent one.
pub(super) struct Applications {
    pub(super) fleet: Fleet,
    pub(super) meshed: Rc<FleetMachine>,
    direct: Rc<FleetMachine>,
}

impl Applications {
    /// Returns `None`, and reports the test as skipped, if a program is missing.
    pub(super) fn start() -> Option<Self> {
        let fleet = create_fleet()?;
        let cp = standalone(&fleet);
        for (name, _, script) in SERVERS {
            fleet.machine(name).write("server.py", SERVER);
            fleet.machine(name).write("server.sh", script);
            fleet.machine(name).start("server", "bash -e server.sh");
        }
        for (name, protocol, _) in SERVERS {
            wait_for_server(&fleet.machine(name));
            let flags = format!("--service-port 7001 --port 8080 --protocol {protocol} --allow-direct-access");
            join(&fleet.machine(name), &token(&cp, &format!("--workload {name}")), &flags);
        }
        let direct = fleet.machine("direct");
        let meshed = fleet.machine("meshed");
        share_programs(&meshed);
        join(&meshed, &token(&cp, "--workload client"), "--transparent-proxy --binary-path /run/envoy");
        for (client, address) in [(&direct, "example:7001"), (&meshed, "svc.mesh.local:8080")] {
            client.write("client.py", CLIENT);
            client.write("addresses", &SERVERS.map(|(name, ..)| format!("{name}={name}.{address}\n")).concat());
        }
        let all_answer = ". addresses; curl -sf $web/sleep/0; python3 client.py grpc_stream $rpc 1
            psql postgres://postgres@$db -c ''; redis-cli -u redis://$cache ping | grep PONG";
        until("all servers answer", || meshed.run(all_answer).code == 0);
        Some(Self { fleet, meshed, direct })
    }

    /// Runs all cases on both clients at the same time, and calls `meanwhile` once the cases that print `open` have done so.
    pub(super) fn compare(&self, cases: &[Case], meanwhile: impl FnOnce()) {
        let runs =
            || [&self.direct, &self.meshed].into_iter().flat_map(|client| cases.iter().map(move |case| (client, case)));
        for (client, (name, script, _)) in runs() {
            client.write(&format!("{name}.sh"), &format!(". addresses\n{script}"));
            client.start(name, &format!("bash -o pipefail {name}.sh"));
        }
        for (client, (name, ..)) in runs().filter(|(_, (.., expected))| expected.starts_with("open")) {
            until(name, || client.log(name).starts_with("open") || !client.is_running(name));
        }
        meanwhile();
        let mut differences = String::new();
        for (client, (name, _, expected)) in runs() {
            within(seconds(180), &format!("{name} ends on {}", client.name()), || !client.is_running(name));
            let output = client.log(name).split_whitespace().collect::<Vec<_>>().join(" ");
            if output != *expected {
                differences += &format!("{name} on {}: expected {expected:?}, got {output:?}\n", client.name());
            }
        }
        assert!(differences.is_empty(), "{differences}");
    }
}

/// Like [`Fleet::new`], but also requires the programs of these tests.
pub(super) fn create_fleet() -> Option<Fleet> {
    let fleet = Fleet::new()?;
    if fleet.router().run("python3 -c 'import aiohttp, grpc'; type curl postgres redis-server").code != 0 {
        test_support::skip("needs PostgreSQL, Redis, curl, and Debian's python3-aiohttp and python3-grpcio");
        return None;
    }
    Some(fleet)
}

fn wait_for_server(machine: &FleetMachine) {
    until("the server listens", || {
        assert!(machine.is_running("server"), "{}", machine.log("server"));
        !machine.sh("ss -Hltn sport = :7001").is_empty()
    });
}
