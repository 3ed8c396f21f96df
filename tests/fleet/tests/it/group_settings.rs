//! A replica takes the mode from its group.

use fleet::resources::orders_in;
use fleet::{CallKind, Fleet, seconds, until};
use tokio::time::Instant;

#[test]
#[ignore = "long"]
fn replicas_that_raft_add_starts_keep_the_zones_when_they_lead() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.global(1, &format!("KUMA_STORE_RAFT_LISTEN={}:5684", fleet.machine("global").ip()));
    fleet.zone("east", 1, "");
    fleet.zone("west", 1, "");
    fleet.ingress("west", "west-in");
    fleet.server("west", "west-1");
    let traffic = fleet.client("east", "caller", &[orders_in("west")]).traffic(CallKind::Get, 20001);
    let started = Instant::now();

    for name in ["global2", "global3"] {
        let replica = fleet.machine(name);
        let printed = global.sh(&format!("kumactl raft add {}:5684; mv join-token ../{name}", replica.ip()));
        replica.start("cp", &printed[printed.find("KUMA_").unwrap()..]);
        replica.wait_for_control_plane();
    }
    until("all replicas vote", || sandbox::voters(&global.api("/raft")) == 3);
    global.stop("cp");
    global.start_again("cp");
    global.wait_for_control_plane();

    traffic.assert_lossless("a new replica leads", started, started.elapsed() + seconds(10));
    assert_eq!(fleet.machine("global2").api("/zones")["total"], 2);
}
