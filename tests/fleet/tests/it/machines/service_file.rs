//! A file describes the ports, labels and probes of a machine, and a reload reads it again.

use fleet::{CallKind, Fleet, seconds, until};
use tokio::time::Instant;

use super::{TRANSPARENT, assert_prints, assert_refused, join, share_programs, standalone, token};

const PATH: &str = "/etc/dataplane.yaml";
const DATAPLANE: &str = "labels:
  version: v1
networking:
  inbound:
    - port: 8081
      protocol: http
      serviceProbe:
        interval: 1s
        exec: {command: [test, '!', -e, /run/sick]}
";
const SECOND_PORT: &str = "    - {port: 8082, protocol: http, serviceProbe: {http: {port: 8081, path: /health}}}\n";

#[test]
fn a_reload_applies_a_valid_file_and_keeps_the_previous_one_otherwise() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [vm, client, stranger] = ["vm", "client", "stranger"].map(|name| fleet.machine(name));
    let write_file = |text: &str| {
        vm.write("dataplane.yaml", text);
        vm.sh(&format!("install -m 644 dataplane.yaml {PATH}"));
    };
    vm.serve("0.0.0.0:8081");
    vm.serve("0.0.0.0:8082");
    write_file(DATAPLANE);
    share_programs(&vm);
    join(&vm, &token(&cp, "--workload web --label version"), &format!("{TRANSPARENT} --dataplane-file {PATH}"));
    join(&client, &token(&cp, "--workload client"), "--outbound 20001=web:8081 --outbound 20002=web:8082");
    let is_second_port_open = || stranger.run("curl -sfm2 vm.example:8082").code == 0;
    assert!(is_second_port_open());
    assert!(!cp.sh("kumactl get dataplane vm.example -o yaml").contains("/run/sick"), "commands stay on the machine");

    let traffic = client.traffic(CallKind::Post, 20001);
    let start = Instant::now();
    for (invalid, error) in [
        (DATAPLANE.replace("protocol", "protocl"), ":6: networking.inbound[0].protocl"),
        (DATAPLANE.replace("8081", "80810"), ":5: networking.inbound[0].port"),
        (DATAPLANE.replace("version", "team"), ":2: labels[\"team\"]: the join token does not allow"),
        (DATAPLANE.replace("1s", "[1s"), ":9: illegal placement"),
        (String::new(), "networking: must be defined"),
    ] {
        write_file(&invalid);
        assert_refused(&vm, "kuma-dp reload", error);
    }
    write_file(&(DATAPLANE.replace("v1", "v2") + SECOND_PORT));
    vm.sh("kuma-dp reload");
    until("the new port is in the mesh", || client.call(20002).is_ok() && !is_second_port_open());
    assert_eq!(cp.api("/meshes/default/dataplanes/vm.example")["labels"]["version"], "v2");
    traffic.assert_lossless("the file changes", start, start.elapsed() + seconds(1));
    drop(traffic);

    // A typo must not take the instance down at its next boot.
    write_file("networking: {inbund: []}");
    vm.kill("dp");
    vm.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    until("the previous file is used", || vm.is_ready() && client.call(20002).is_ok());
    assert!(!is_second_port_open());

    write_file(DATAPLANE);
    vm.sh("kuma-dp reload");
    until("the removed port is open again", is_second_port_open);
    vm.sh("touch /run/sick");
    until("the instance gets no calls", || client.call(20001).is_err());
    assert_prints(&vm, "cat dp.log", &["the probe of the application fails"]);
    vm.sh("rm /run/sick");
    until("the instance gets calls again", || client.call(20001).is_ok());
}
