//! A proxy says that it is ready only when callers get its instance, and still starts without its application.

use fleet::{Fleet, until};

use super::{SERVER, TRANSPARENT, join, share_programs, standalone, token};

#[test]
#[ignore = "long"]
fn a_ready_proxy_is_in_service_unless_its_application_is_missing() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let join_token = token(&cp, "--workload orders");
    let is_in_service =
        || cp.api("/meshes/default/dataplanes/vm.example")["networking"]["inbound"][0]["health"]["ready"] == true;
    assert!(join(&vm, &join_token, SERVER).contains("Ready, but it gets no calls"));
    assert!(vm.sh("curl -s 127.0.0.1:9902/in-service").starts_with("the application does not listen"));

    vm.stop("dp");
    vm.serve("127.0.0.1:8081");
    assert!(join(&vm, &join_token, SERVER).contains("\nReady.") && is_in_service());

    vm.stop("dp");
    assert!(!is_in_service());
    vm.start_again("dp");
    println!("ready after {:?}", until("the proxy is ready", || vm.is_ready()));
    assert!(is_in_service());
    vm.sh("curl -f 127.0.0.1:9902/in-service");
}

#[test]
#[ignore = "long"]
fn join_says_that_names_do_not_resolve_if_applications_ask_no_name_server() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    vm.sh("sed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf");
    share_programs(&vm);
    let report = join(&vm, &token(&cp, "--workload web"), TRANSPARENT);
    assert!(report.contains("Ready, but names of the mesh do not resolve"), "{report}");
}
