//! The page "Bring an existing fleet into the mesh", with etcd, PostgreSQL and nginx. They call each other by their host names,
//! check the addresses of their callers, and keep their configuration.

use fleet::resources::resource;
use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

use super::firewalls::Firewall::{self, Iptables, Nftables, Ufw};
use super::firewalls::create_fleet;
use super::{
    TRANSPARENT, assert_prints, build_mesh_tls, join, share_programs, standalone, token, wait_for_output,
    wait_for_watcher_exit,
};

const ETCD: &str = "name=$(hostname -s)
    exec etcd --name $name --data-dir /run/etcd --unsafe-no-fsync --election-timeout 3000 \
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$name.example:2379 \
        --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$name.example:2380 \
        --initial-cluster etcd1=http://etcd1.example:2380,etcd2=http://etcd2.example:2380,etcd3=http://etcd3.example:2380";

const POSTGRES: &str = "cd /run; as='setpriv --reuid daemon --regid nogroup --clear-groups'
    PATH=$(dirname $(realpath $(command -v postgres))):$PATH
    if [ ! -e data ]; then
        install -d -o daemon -m 700 data
        if [ $(hostname -s) = db1 ]; then
            $as initdb --no-sync -U postgres -D data
            for from in 127.0.0.1/32 10.77.0.0/16; do echo host all,replication all $from trust; done >data/pg_hba.conf
        else
            $as pg_basebackup --no-sync -c fast -R -h db1.example -U postgres -D data
        fi
    fi
    exec $as postgres -D data -h 0.0.0.0 -k '' -c fsync=off";

/// Passes requests on to the HTTP interface of etcd.
const NGINX: &str = "echo 'daemon off; user daemon; pid /run/nginx.pid; events {}
    http {
        access_log off; client_body_temp_path /run/body; proxy_temp_path /run/proxy;
        fastcgi_temp_path /run/fastcgi; uwsgi_temp_path /run/uwsgi; scgi_temp_path /run/scgi;
        upstream etcd { server etcd1.example:2379; server etcd2.example:2379; server etcd3.example:2379; }
        server { listen 80; allow 10.77.0.0/16; deny all; location / { proxy_pass http://etcd; } }
    }' >/run/nginx.conf
    exec nginx -e stderr -c /run/nginx.conf";

const ETCD_FLAGS: &str = "--service-port 2379 --service-port 2380";
const DB_FLAGS: &str = "--service-port 5432 --preserve-source-address --probe 'exec:pg_isready -h 127.0.0.1 -U postgres' \
                        --role 'primary=exec:psql -h 127.0.0.1 -U postgres -d target_session_attrs=primary -c SELECT'";
const WEB_FLAGS: &str = "--service-port 80/http --preserve-source-address";

/// A server of the fleet.
struct Host {
    name: &'static str,
    script: &'static str,
    firewall: Firewall,
    ports: &'static str,
    flags: &'static str,
}

const HOSTS: [Host; 6] = [
    Host { name: "etcd1", script: ETCD, firewall: Nftables, ports: "2379,2380", flags: ETCD_FLAGS },
    Host { name: "db1", script: POSTGRES, firewall: Ufw, ports: "5432", flags: DB_FLAGS },
    Host { name: "etcd2", script: ETCD, firewall: Ufw, ports: "2379,2380", flags: ETCD_FLAGS },
    Host { name: "db2", script: POSTGRES, firewall: Nftables, ports: "5432", flags: DB_FLAGS },
    Host { name: "etcd3", script: ETCD, firewall: Iptables, ports: "2379,2380", flags: ETCD_FLAGS },
    Host { name: "web", script: NGINX, firewall: Ufw, ports: "80", flags: WEB_FLAGS },
];

/// The calls of the application, by the names of their daemons. A write to etcd needs its quorum.
const CALLS: [(&str, &str); 3] = [
    (
        "etcd",
        "etcdctl --endpoints etcd1.example:2379,etcd2.example:2379,etcd3.example:2379 --command-timeout 20s put a b",
    ),
    (
        "db",
        "psql -h db1.example,db2.example -U postgres -d target_session_attrs=primary -c 'INSERT INTO calls VALUES (1)'",
    ),
    ("web", r#"curl -sSfm20 web.example/v3/kv/put -d '{"key": "YQ==", "value": "Yg=="}'"#),
];

/// Repeats a call, and prints one line for each result.
const CLIENT: &str = r#"while :; do output=$(bash $1.sh 2>&1) && echo ok || echo failed: $output; sleep 0.3; done"#;
const QUERY: &str = "psql -At -h 127.0.0.1 -U postgres -c";

fn start_server(fleet: &Fleet, host: &Host) {
    let machine = fleet.machine(host.name);
    machine.start("server", "bash -e server.sh");
    until("the server listens", || {
        assert!(machine.is_running("server"), "{}", machine.log("server"));
        host.ports.split(',').all(|port| !machine.sh(&format!("ss -Hltn sport = :{port}")).is_empty())
    });
}

/// Stops the server like systemd would: PostgreSQL takes SIGTERM as a request to wait for its clients.
fn stop_server(machine: &FleetMachine) {
    machine.sh(&format!("kill -INT {}", machine.pid("server")));
    until("the server has stopped", || !machine.is_running("server"));
}

/// Waits until each member of etcd commits, the replica replays new writes, and each call of the application succeeds again.
#[track_caller]
fn wait_until_healthy(fleet: &Fleet) {
    for member in ["etcd1", "etcd2", "etcd3"].map(|name| fleet.machine(name)) {
        until("the member has a quorum", || member.run("etcdctl endpoint health").code == 0);
    }
    let count_rows =
        |name| fleet.machine(name).run(&format!("{QUERY} 'SELECT count(*) FROM calls'")).stdout.parse::<u32>().ok();
    let written = count_rows("db1");
    until("the replica follows", || count_rows("db2") > written);
    let app = fleet.machine("app");
    for (name, _) in CALLS {
        let seen = app.log(name).len();
        until(&format!("a call to {name} succeeds"), || app.log(name)[seen..].contains("ok"));
    }
}

fn list_failures(app: &FleetMachine, name: &str) -> Vec<String> {
    app.log(name).lines().filter(|line| *line != "ok").map(str::to_owned).collect()
}

/// Starts the servers behind their firewalls, and the application.
fn start_fleet(fleet: &Fleet) {
    let machines = HOSTS.each_ref().map(|host| fleet.machine(host.name));
    for (host, machine) in HOSTS.iter().zip(&machines) {
        host.firewall.enable(machine, host.ports);
        machine.write("server.sh", host.script);
        start_server(fleet, host);
        if host.name == "db1" {
            until("the table exists", || machine.run(&format!("{QUERY} 'CREATE TABLE calls (id int)'")).code == 0);
        }
    }
    let app = fleet.machine("app");
    app.write("client.sh", CLIENT);
    for (name, call) in CALLS {
        app.write(&format!("{name}.sh"), call);
        until("the first call succeeds", || app.run(call).code == 0);
        app.start(name, &format!("bash client.sh {name}"));
    }
}

/// Restarts the server, the firewall and the proxy, as a reboot does.
fn restart(fleet: &Fleet, host: &Host) {
    let machine = fleet.machine(host.name);
    stop_server(&machine);
    machine.stop("dp");
    wait_for_watcher_exit(&machine);
    machine.sh("nft flush ruleset");
    host.firewall.reload(&machine);
    machine.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    until("the rules are installed", || machine.sh("iptables-save").contains("KUMA"));
    start_server(fleet, host);
}

#[test]
fn a_running_fleet_joins_one_machine_at_a_time_and_ends_with_strict_mtls() {
    let Some(fleet) = create_fleet("etcd nginx postgres") else { return };
    let cp = standalone(&fleet);
    let app = fleet.machine("app");
    let stranger = fleet.machine("stranger");
    cp.apply(&[build_mesh_tls("Permissive")]);
    start_fleet(&fleet);
    for (name, flags) in HOSTS.iter().map(|host| (host.name, host.flags)).chain([("app", "")]) {
        let machine = fleet.machine(name);
        let workload = name.trim_end_matches(char::is_numeric);
        if name == "app" {
            assert_prints(&cp, "kumactl check", &["PlaintextCallers", &app.ip().to_string()]);
        }
        share_programs(&machine);
        let report = join(&machine, &token(&cp, &format!("--workload {workload}")), &format!("{TRANSPARENT} {flags}"));
        assert!(report.contains("\nReady."), "{report}");
        wait_until_healthy(&fleet);
    }
    assert_prints(&cp, "kumactl check", &["RedirectionBypassed", "db1.example"]);
    cp.apply(&[build_mesh_tls("Strict")]);
    until("strangers are refused", || CALLS[1..].iter().all(|(_, call)| stranger.run(call).code != 0));
    wait_until_healthy(&fleet);
    assert_eq!(CALLS.map(|(name, _)| list_failures(&app, name)), [[""; 0]; 3]);
    assert_prints(&cp, "kumactl top service db", &["app default db:5432"]);

    for host in &HOSTS {
        restart(&fleet, host);
        wait_until_healthy(&fleet);
    }
    // Without the mesh too, a restart fails the write that the member has in progress. Only the client's own timeout means that
    // a connection has hung.
    let failures = list_failures(&app, "etcd");
    assert!(failures.len() <= 3 && !failures.concat().contains("code = DeadlineExceeded"), "{failures:#?}");
    wait_for_output(&cp, "kumactl check", "has nothing to report", |check| {
        check.code == 0 && !check.text.contains("Redirection") && !check.text.contains("Plaintext")
    });

    promote_replica(&fleet);
    assert!(CALLS[1..].iter().all(|(_, call)| stranger.run(call).code != 0));
    for url in ["etcd1.example:2379", "etcd2.example:2380", "etcd3.example:2379"] {
        assert_eq!(app.run(&format!("curl -sfm5 {url}/version")).code, 0, "{url}");
        assert_ne!(stranger.run(&format!("curl -sfm5 {url}/version")).code, 0, "{url}");
    }

    // After the first failure, the kernel refuses these calls, so Envoy does not see them.
    fleet.cut("app", "web");
    assert_prints(&cp, "kumactl check", &["error CannotConnect", "of the calls from app to web:80 fail"]);
}

/// Both the service of the role and the application's list of hosts lead to the new primary.
fn promote_replica(fleet: &Fleet) {
    let [cp, app, db1, db2] = ["cp", "app", "db1", "db2"].map(|name| fleet.machine(name));
    let selector = json!({"dataplaneLabels": {"matchLabels": {"kuma.io/workload": "db"}}});
    let ports = json!([{"port": 5432, "targetPort": "primary"}]);
    cp.apply(&[resource("MeshService", "db-primary", json!({"selector": selector, "ports": ports}))]);
    let ask_address =
        |host: &str| app.run(&format!("psql -At -h {host} -U postgres -c 'SELECT inet_server_addr()'")).stdout;
    let is_primary =
        |db: &FleetMachine| (0..6).all(|_| ask_address("db-primary.svc.mesh.local") == db.ip().to_string());
    until("the service leads to the primary", || is_primary(&db1));
    assert_eq!(ask_address("db2.example.instance.mesh.local"), db2.ip().to_string());

    stop_server(&db1);
    db2.sh(&format!("{QUERY} 'SELECT pg_promote()'"));
    until("the service leads to the new primary", || is_primary(&db2));
    let seen = app.log("db").len();
    until("the application writes again", || app.log("db")[seen..].contains("ok\nok\nok"));
}
