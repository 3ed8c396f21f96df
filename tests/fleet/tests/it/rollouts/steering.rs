//! One zone with three replicas: approvals, restarts, crashes, rejections and direct writes.

use fleet::resources::{allow_all, identity, orders_in};
use fleet::{CallKind, Fleet, until};

use super::application::{await_reports, expect, lua_patch, read_status, roll_out, start_server, timeout};

#[test]
fn an_operator_steers_a_rollout_and_sees_which_version_a_proxy_runs() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = &fleet.control_plane("cp", 3, "");
    cp.apply(&[identity("identity"), allow_all(), timeout("30s")]);
    start_server(&fleet, "cp", "orders-1");
    fleet.machine("client-2").export("KUMA_DATAPLANE_DRAIN_TIME", "1s");
    let clients = ["client-1", "client-2"].map(|name| fleet.client("cp", name, &[orders_in("default")]));
    let await_timeouts = |expected: [&str; 2]| {
        for (client, value) in clients.iter().zip(expected) {
            until(value, || client.admin("/config_dump").contains(&format!("\"timeout\": \"{value}\"")));
        }
    };
    await_timeouts(["30s", "30s"]);

    roll_out(cp, &timeout("31s"), "--pause 1s", 4, "there is no evidence");
    expect(cp, "rollout abort", 0, "is aborted");
    expect(cp, "rollout status", 2, "a user aborted it");
    await_timeouts(["30s", "30s"]);
    roll_out(
        cp,
        &timeout("32s"),
        "1,all --pause 1s --without-traffic continue --wait",
        0,
        "There is no evidence for MeshTimeout",
    );
    roll_out(cp, &lua_patch("no Lua"), "", 2, "stage 1 failed + rejected the change");
    expect(cp, "wait -f policy.json", 2, "has not written its policies");

    let (busy, _load) = (&clients[1], [(); 3].map(|()| clients[1].traffic(CallKind::Post, 20001)));
    await_reports(cp);
    let changes = cp.api("/meshes/default/_traffic/orders?history=true")["changes"].to_string();
    assert!(changes.contains("MeshTimeout a-timeout reached stage 1 of the now reverted rollout"), "{changes}");
    roll_out(cp, &timeout("33s"), "1:manual --pause 1s", 4, "waiting for approval + In effect on: client-2");
    busy.stop("dp");
    busy.start_again("dp");
    await_timeouts(["32s", "33s"]);
    expect(cp, "explain dataplane client-2", 0, "33s + client-2 runs the policies of rollout");
    expect(cp, "explain dataplane client-1", 0, "32s + client-1 does not yet run");
    expect(cp, "wait -f policy.json", 4, "waiting for approval");
    expect(cp, "check", 0, "RolloutPaused + RolloutInProgress + in effect on client-2");
    expect(cp, "rollout promote", 0, "is promoted");
    expect(cp, "wait -f policy.json", 0, "has reached");
    await_timeouts(["33s", "33s"]);
    expect(cp, "history meshtimeout --size 1 -o wide", 0, "mesh-system:admin + by rollout a-timeout-");
    expect(cp, "rollout status", 0, "Author: mesh-system:admin + requestTimeout changed from 32s to 33s");
    expect(cp, "rollout undo", 0, "is completed + changed from 33s to 32s");
    await_timeouts(["32s", "32s"]);
    expect(cp, "rollout undo", 0, "changed from 32s to 33s");

    roll_out(cp, &timeout("34s"), "--detach", 0, "has started");
    await_timeouts(["33s", "34s"]);
    cp.apply(&[timeout("35s")]);
    await_timeouts(["35s", "35s"]);
    expect(cp, "rollout status", 2, "is superseded");

    expect(cp, "delete meshtimeout a-timeout --stages --detach", 0, "will be deleted");
    until("the proxy has accepted it", || read_status(cp)["stages"][0]["acceptTime"].is_string());
    busy.kill("dp");
    busy.start_again("dp");
    expect(cp, "rollout status --timeout 30s", 2, "proxy client-2 crashed");
    await_timeouts(["35s", "35s"]);
    expect(cp, "rollout list", 0, "Reverted + Superseded + Completed + Aborted");

    cp.sh("mkdir -p shop/team && cp policy.json shop/team && echo 'type: Typo' >shop/typo.yaml");
    expect(cp, "apply -f shop --set shop --prune", 1, "add -R");
    expect(cp, "apply -Rf shop --set shop --prune", 1, r#""shop/typo.yaml" resource[0]"#);
    cp.sh("rm shop/typo.yaml");
    expect(cp, "apply -Rf shop --set shop --prune", 0, "a-timeout + Updated");
}
