//! The global control plane answers for all zones and their replicas.

use fleet::resources::orders_in;
use fleet::{CallKind, Fleet, until};
use serde_json::json;

use super::observe::{Fault, Switch, await_findings, await_green};

#[test]
#[ignore = "long"]
fn the_instance_or_the_ingress_of_another_zone_is_named_and_gaps_are_admitted() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east"]);
    let switch = Switch::default();
    fleet.zone("west", 3, "");
    fleet.ingress("west", "ingress");
    switch.serve(&fleet.machine("orders-1"), 9000, Fault::Errors(1));
    fleet.server_with(
        "west",
        "orders-1",
        &[json!({"port": 8080, "serviceAddress": "127.0.0.1", "servicePort": 9000, "protocol": "http"})],
    );
    let _load = fleet.client("east", "client", &[orders_in("west")]).traffic(CallKind::Get, 20001);
    await_green(&global);

    switch.set(true);
    await_findings(
        &global,
        vec!["ApplicationErrors + from client@east to orders@west:8080 + instance orders-1@west".to_owned()],
    );
    for replica in ["west", "west2", "west3"] {
        await_findings(
            &fleet.machine(replica),
            vec!["ApplicationErrors + to orders:8080 at instance orders-1".to_owned()],
        );
    }
    switch.set(false);
    await_green(&global);

    fleet.cut("client", "ingress");
    await_findings(
        &global,
        vec![format!("CannotConnect + the ingress {}:10001 of zone west", fleet.machine("ingress").ip())],
    );
    fleet.heal();

    fleet.machine("west3").kill("cp");
    await_findings(&global, vec![format!("TrafficUnknown + replica {} + of zone west", fleet.machine("west3").ip())]);
    fleet.machine("east").kill("cp");
    await_findings(&global, vec!["TrafficUnknown + The calls of zone east are missing".to_owned()]);
    fleet.machine("east").start_again("cp");
    until("top admits the restart", || {
        global.run("kumactl top services --window 5m").text.contains("of zone east started or stopped")
    });
}
