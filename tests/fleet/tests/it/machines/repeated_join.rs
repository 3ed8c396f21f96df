//! A repeated join changes only what it is told to change.

use fleet::{Fleet, until};

use super::{TRANSPARENT, assert_refused, join, share_programs, standalone, token};

#[test]
#[ignore = "long"]
fn a_join_with_only_a_new_label_keeps_the_application_protected() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    vm.serve("0.0.0.0:8081");
    share_programs(&vm);
    let web = token(&cp, "--workload web --label version");
    let read_dataplane = || cp.api("/meshes/default/dataplanes/vm.example");
    let is_open = || cp.run("curl -sfm2 vm.example:8081").code == 0;
    join(&vm, &web, &format!("{TRANSPARENT} --service-port 8081/http"));

    vm.stop("dp");
    let report = join(&vm, &web, "--label version=v2");
    assert!(report.contains("Keeping --transparent-proxy, --service-port"), "{report}");
    until("the Dataplane has the label", || read_dataplane()["labels"]["version"] == "v2");
    assert_eq!(read_dataplane()["networking"]["inbound"][0]["protocol"], "http");
    assert!(!is_open());

    assert_refused(&vm, &format!("kuma-dp join {web} --service-port 8082"), "the previous join has port 8081");
    assert_refused(&vm, &format!("kuma-dp join {web} --unset transparent-proxy"), "--allow-direct-access");
    vm.stop("dp");
    join(&vm, &web, "--unset service-port");
    until("the port has left the mesh", is_open);
    assert_eq!(read_dataplane()["labels"]["version"], "v2");
}

#[test]
#[ignore = "long"]
fn no_command_uses_or_changes_the_settings_of_a_newer_release() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let web = token(&cp, "--workload web");
    join(&vm, &web, "");
    vm.stop("dp");
    let newer = vm.read("lib/kuma-dp/proxy.json").replace(r#""version": 1"#, r#""version": 2"#);
    vm.write("lib/kuma-dp/proxy.json", &newer);
    for command in [&format!("join {web} --unset all"), "run --state-dir /var/lib/kuma-dp", "leave --force"] {
        assert_refused(&vm, &format!("kuma-dp {command}"), "written by a newer kuma-dp, in format 2");
        assert_eq!(vm.read("lib/kuma-dp/proxy.json"), newer);
    }
}
