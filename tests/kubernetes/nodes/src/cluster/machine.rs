//! The machine that the node sees: files, a network and kernel settings of its own.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use crate::harness::{CLUSTER_VARIABLE, NODE_ADDRESS, run};

/// Directories that programs of a node write to, wherever they are told to keep their files.
const OWN_DIRECTORIES: [&str; 3] = ["/run", "/var/lib", "/var/log"];

/// Settings of the kernel that the kubelet sets, and the values that it wants. They are those of all machines here, so
/// it is shown files instead.
const KERNEL_SETTINGS: [(&str, &str); 6] = [
    ("vm/overcommit_memory", "1"),
    ("vm/panic_on_oom", "0"),
    ("kernel/panic", "10"),
    ("kernel/panic_on_oops", "1"),
    ("kernel/keys/root_maxkeys", "1000000"),
    ("kernel/keys/root_maxbytes", "25000000"),
];

/// Sets up the namespaces in which this process is. `/proc` is still that of the machine around it.
pub(crate) async fn set_up(directory: &Path) -> Result<()> {
    write_entrance(directory)?;
    run("mount -t proc proc /proc").await?;
    for own in OWN_DIRECTORIES {
        run(&format!("mount -t tmpfs tmpfs {own}")).await?;
    }
    for (name, value) in KERNEL_SETTINGS {
        let file = directory.join("settings").join(name);
        fs::create_dir_all(file.parent().unwrap_or(directory)).context("could not make a directory for settings")?;
        fs::write(&file, value).context("could not write a setting")?;
        run(&format!("mount --bind {} /proc/sys/{name}", file.display())).await?;
    }
    for line in [
        "mount --make-rshared /".to_owned(),
        "ip link set lo up".to_owned(),
        "ip link add node0 type veth peer name node1".to_owned(),
        "ip link set node1 up".to_owned(),
        format!("ip address add {NODE_ADDRESS}/24 dev node0"),
        "ip link set node0 up".to_owned(),
        // Addresses of services have no interface: a route is needed all the same, before they are translated.
        "ip route add default dev node0".to_owned(),
    ] {
        run(&line).await?;
    }
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").context("could not turn forwarding on")
}

/// Writes the script by which users get in from outside: `DIRECTORY/enter COMMAND`.
fn write_entrance(directory: &Path) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    let me = fs::read_link("/proc/self").context("could not find my own process")?;
    let path = directory.join("enter");
    let (me, directory) = (me.display(), directory.display());
    let script = format!(
        "#!/bin/sh\nexport {CLUSTER_VARIABLE}={directory} KUBECONFIG={directory}/kubeconfig PATH={directory}/bin:$PATH\n\
         exec nsenter --target {me} --mount --net --pid --wdns=\"$PWD\" -- \"$@\"\n"
    );
    fs::write(&path, script).context("could not write a script")?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).context("could not make a script executable")
}
