//! A proxy verifies who owns the socket of its SPIRE agent.

use fleet::resources::resource;
use fleet::{Fleet, until};
use serde_json::json;

use super::{SERVER, token};

/// Stands for the agent. It listens as the user with the given ID, and prints the first bytes of each connection.
const AGENT: &str = r#"
import os, socket, sys
os.setuid(int(sys.argv[1]))
server = socket.socket(socket.AF_UNIX)
server.bind("/run/shared/api.sock")
server.listen()
while True: print(server.accept()[0].recv(14), flush=True)
"#;

#[test]
#[ignore = "long"]
fn envoy_talks_only_to_an_agent_of_a_trusted_user() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "KUMA_RUNTIME_UNIVERSAL_SPIRE_SOCKET_PATH=/run/shared/api.sock");
    let vm = fleet.machine("vm");
    let spec = json!({"selector": {"dataplane": {}}, "provider": {"type": "Spire", "spire": {}}});
    cp.apply(&[resource("MeshIdentity", "spire", spec)]);
    vm.sh("mkdir -m 1777 /run/shared; useradd --non-unique --uid 60001 spire");
    vm.write("agent.py", AGENT);
    vm.start("other", "python3 agent.py 60002");
    vm.start("dp", &format!("kuma-dp join {} {SERVER}", token(&cp, "--workload web")));
    until("the proxy has connected", || !vm.log("other").is_empty());
    assert!(vm.log("other").lines().all(|line| line == "b''"), "{}", vm.log("other"));
    until("the log names the owner", || vm.log("dp").contains("the socket belongs to user 60002"));

    vm.kill("other");
    vm.sh("rm /run/shared/api.sock");
    vm.start("agent", "python3 agent.py 60001");
    until("Envoy reaches the agent", || vm.log("agent").contains("PRI * HTTP/2.0"));
}
