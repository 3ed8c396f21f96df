//! Machines that join a control plane with `kuma-dp join`.

use std::rc::Rc;

use crate::machine::FleetMachine;
use crate::network::Fleet;
use crate::resources::{allow_all, identity};
use crate::wait::until;

/// Starts the control plane `cp`, with mTLS and a permission for all calls.
pub fn standalone(fleet: &Fleet) -> Rc<FleetMachine> {
    let control_plane = fleet.control_plane("cp", 1, "");
    control_plane.apply(&[identity("identity"), allow_all()]);
    control_plane
}

/// Returns a join token. `flags` are those of `kumactl generate join-token`.
pub fn token(control_plane: &FleetMachine, flags: &str) -> String {
    let printed = control_plane.sh(&format!("kumactl generate join-token {flags}"));
    printed.split_whitespace().find(|word| word.starts_with("kumajoin1.")).expect("a token is printed").to_owned()
}

/// Puts `kuma-dp` and `envoy` into `/run`: the user of a transparent proxy cannot enter the directory of the test.
pub fn share_programs(machine: &FleetMachine) {
    machine.sh("for name in kuma-dp envoy; do touch /run/$name; mount --bind bin/$name /run/$name; ln -sf /run/$name bin; done");
    // `userdel` sees the processes of all machines, so the user needs a UID that no other test has.
    machine.sh(r"printf 'SYS_UID_MIN %d\nSYS_UID_MAX %d\n' $((1000000 + $$)) $((1000001 + $$)) >>/etc/login.defs");
}

/// Joins in the foreground, and returns the output once the proxy is ready.
#[track_caller]
pub fn join(machine: &FleetMachine, token: &str, flags: &str) -> String {
    machine.write("dp.log", "");
    machine.start("dp", &format!("kuma-dp join {token} {flags}"));
    until("the proxy is ready", || {
        assert!(machine.is_running("dp"), "{}", machine.log("dp"));
        machine.log("dp").contains("\nReady")
    });
    machine.log("dp")
}
