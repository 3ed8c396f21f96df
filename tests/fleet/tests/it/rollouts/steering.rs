//! One zone with three replicas: approvals, restarts, crashes, rejections and direct writes.

use fleet::resources::{allow_all, identity, orders_in};
use fleet::{CallKind, Fleet, until};

use super::application::{await_reports, lua_patch, read_status, roll_out, start_server, timeout};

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
    cp.expect_kumactl("rollout abort", 0, "is aborted");
    cp.expect_kumactl("rollout status", 2, "a user aborted it");
    await_timeouts(["30s", "30s"]);
    roll_out(
        cp,
        &timeout("32s"),
        "1,all --pause 1s --without-traffic continue --wait",
        0,
        "There is no evidence for MeshTimeout",
    );
    roll_out(cp, &lua_patch("no Lua"), "", 2, "stage 1 failed + rejected the change");
    cp.expect_kumactl("wait -f policy.json", 2, "has not written its policies");

    let busy = &clients[1];
    let _load = [(); 3].map(|()| clients[1].traffic(CallKind::Post, 20001));
    await_reports(cp);
    let changes = cp.api("/meshes/default/_traffic/orders?history=true")["changes"].to_string();
    assert!(changes.contains("MeshTimeout a-timeout reached stage 1 of the now reverted rollout"), "{changes}");
    roll_out(cp, &timeout("33s"), "1:manual --pause 1s", 4, "waiting for approval + In effect on: client-2");
    busy.stop("dp");
    busy.start_again("dp");
    await_timeouts(["32s", "33s"]);
    cp.expect_kumactl("explain dataplane client-2", 0, "33s + client-2 runs the policies of rollout");
    cp.expect_kumactl("explain dataplane client-1", 0, "32s + client-1 does not yet run");
    cp.expect_kumactl("wait -f policy.json", 4, "waiting for approval");
    cp.expect_kumactl("check", 0, "RolloutPaused + RolloutInProgress + in effect on client-2");
    cp.expect_kumactl("rollout promote", 0, "is promoted");
    cp.expect_kumactl("wait -f policy.json", 0, "has reached");
    await_timeouts(["33s", "33s"]);
    cp.expect_kumactl("history meshtimeout --size 1 -o wide", 0, "mesh-system:admin + by rollout a-timeout-");
    cp.expect_kumactl("rollout status", 0, "Author: mesh-system:admin + requestTimeout changed from 32s to 33s");
    cp.expect_kumactl("rollout undo", 0, "is completed + changed from 33s to 32s");
    await_timeouts(["32s", "32s"]);
    cp.expect_kumactl("rollout undo", 0, "changed from 32s to 33s");

    roll_out(cp, &timeout("34s"), "--detach", 0, "has started");
    await_timeouts(["33s", "34s"]);
    cp.apply(&[timeout("35s")]);
    await_timeouts(["35s", "35s"]);
    cp.expect_kumactl("rollout status", 2, "is superseded");

    cp.expect_kumactl("delete meshtimeout a-timeout --stages --detach", 0, "will be deleted");
    until("the proxy has accepted it", || read_status(cp)["stages"][0]["acceptTime"].is_string());
    busy.kill("dp");
    busy.start_again("dp");
    cp.expect_kumactl("rollout status --timeout 30s", 2, "proxy client-2 crashed");
    await_timeouts(["35s", "35s"]);
    cp.expect_kumactl("rollout list", 0, "Reverted + Superseded + Completed + Aborted");

    cp.sh("mkdir -p shop/team && cp policy.json shop/team && echo 'type: Typo' >shop/typo.yaml");
    cp.expect_kumactl("apply -f shop --set shop --prune", 1, "add -R");
    cp.expect_kumactl("apply -Rf shop --set shop --prune", 1, "shop/typo.yaml: line 1: ");
    cp.sh("rm shop/typo.yaml");
    cp.expect_kumactl("apply -Rf shop --set shop --prune", 0, "a-timeout + Updated");
}
