//! `kumactl install mtls` in a mesh that has traffic.

use fleet::resources::{identity, orders_in};
use fleet::{Fleet, until};

use super::assert_refused;
use crate::applications::connections::{assert_lossless, start_load};

#[test]
fn one_command_turns_on_mtls_and_breaks_no_call() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "");
    fleet.server("cp", "server");
    let client = fleet.client("cp", "client", &[orders_in("default")]);
    start_load(&client, "new=127.0.0.1:20001 kept=127.0.0.1:20001");
    assert_refused(&cp, "kumactl install mtls --mesh defualt", "did you mean");
    assert_refused(&cp, "kumactl install mtls", "add --allow-all");
    assert!(cp.sh("kumactl install mtls --dry-run").contains("MeshIdentity"));
    assert_eq!(cp.api("/meshes/default/meshidentities")["total"], 0);

    let output = cp.sh("kumactl install mtls --allow-all 2>&1");
    assert!(output.contains("mTLS is on") && !output.contains("no effect"), "{output}");
    assert_ne!(cp.run("curl -f server.example:8080").code, 0, "plaintext is refused");
    until("calls are encrypted", || {
        client.admin("/stats?filter=orders.*ssl.handshake").lines().any(|it| !it.ends_with(": 0"))
    });
    assert_lossless(&client);
    assert!(cp.sh("kumactl install mtls --allow-all").contains("Unchanged"));

    cp.sh("kumactl delete meshtrafficpermission allow-all --wait");
    assert!(client.call(20001).is_err());

    cp.apply(&[identity("identity")]);
    assert_refused(&cp, "kumactl install mtls", "already has the MeshIdentity");
}

#[test]
fn in_a_new_mesh_the_command_replaces_the_defaults_and_breaks_no_call() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, &format!("{}=false", sandbox::PLAINTEXT_MESHES));
    fleet.server("cp", "server");
    let client = fleet.client("cp", "client", &[orders_in("default")]);
    assert_ne!(cp.run("curl -f server.example:8080").code, 0, "plaintext is refused");
    start_load(&client, "new=127.0.0.1:20001 kept=127.0.0.1:20001");
    assert_refused(&cp, "kumactl install mtls", "add --allow-all");
    cp.sh("kumactl install mtls --allow-all");
    assert_lossless(&client);

    cp.sh("kumactl delete meshtrafficpermission allow-all --wait");
    assert!(client.call(20001).is_err());
}

#[test]
fn it_refuses_to_cut_off_a_client_without_a_proxy() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "");
    fleet.server("cp", "server");
    until("the server answers", || cp.run("curl -f server.example:8080").code == 0);
    until("the call is reported", || cp.api("/meshes/default/_observed-permissions")["withoutIdentity"][0].is_object());
    assert_refused(&cp, "kumactl install mtls --allow-all", &format!("{} last called orders", cp.ip()));
    cp.sh("kumactl install mtls --force");
}
