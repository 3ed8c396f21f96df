//! The machines that the nodes see: files, a network and kernel settings of their own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use sandbox::Process;

use crate::harness::{CLUSTER_VARIABLE, NODE_FILES, NODES, Node, run};

/// Directories that programs of a node write to, wherever they are told to keep their files.
const OWN_DIRECTORIES: &str = "/run /var/lib /var/log";

/// On each node, a link to one directory that all Pods may write. It stands in for persistent volumes.
const SHARED_FILES: &str = "/var/lib/shared";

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

/// Sets up the namespaces of this process for the first node, and new ones for the second. Those last as long as the returned
/// processes. `/proc` is still that of the machine around it.
pub(super) async fn set_up(directory: &Path) -> Result<Vec<Process>> {
    write_entrance(directory)?;
    run("mount -t proc proc /proc").await?;
    for (name, value) in KERNEL_SETTINGS {
        let file = directory.join("settings").join(name);
        fs::create_dir_all(file.parent().unwrap_or(directory)).context("could not make a directory for settings")?;
        fs::write(&file, value).context("could not write a setting")?;
        run(&format!("mount --bind {} /proc/sys/{name}", file.display())).await?;
    }
    run(&format!("mount --mkdir -t tmpfs tmpfs {}/shared", directory.display())).await?;

    let arguments = ["--mount", "--net", "sh", "-c", "echo started; exec sleep infinity"];
    let log = directory.join("unshare.log");
    let mut holder = Process::start("unshare", Path::new("unshare"), &arguments, &[], log.clone())?;
    let has_started = async || fs::read_to_string(&log).is_ok_and(|text| text.contains("started"));
    holder.wait_until("it has its namespaces", Duration::from_secs(60), has_started).await?;
    let pid = holder.id().context("unshare has ended")?;
    run(&format!("ip link add eth0 type veth peer name eth0 netns {pid}")).await?;

    let [first, second] = &NODES;
    // The addresses of Services need a route before they are translated. Cases connect other networks to the first node.
    let routes = [format!("{} via {}", second.pod_cidr, second.address), "default dev eth0".to_owned()];
    set_up_node(first, directory, std::process::id(), &routes).await?;
    set_up_node(second, directory, pid, &[format!("default via {}", first.address)]).await?;
    Ok(vec![holder])
}

/// Sets up the namespaces of the process `pid`.
async fn set_up_node(node: &Node, cluster: &Path, pid: u32, routes: &[String]) -> Result<()> {
    let directory = node.directory(cluster);
    fs::create_dir(&directory).context("could not make a directory")?;
    write_script(&node.entrance(cluster), &format!("exec nsenter --target {pid} --mount --net -- \"$@\""))?;
    let routes: String = routes.iter().map(|route| format!("ip route add {route}\n")).collect();
    let script = format!(
        "for own in {OWN_DIRECTORIES}; do mount -t tmpfs tmpfs $own; done
         mount --make-rshared /
         ln -s {} {NODE_FILES}
         ln -s {}/shared {SHARED_FILES}
         echo 1 > /proc/sys/net/ipv4/ip_forward
         ip link set lo up
         ip link set eth0 up
         ip address add {}/24 dev eth0
         {routes}",
        directory.display(),
        cluster.display(),
        node.address
    );
    node.sh(cluster, &script).await.map(drop)
}

/// Writes the script by which users get in from outside: `DIRECTORY/enter COMMAND`.
fn write_entrance(directory: &Path) -> Result<()> {
    let me = fs::read_link("/proc/self").context("could not find my own process")?;
    let path = directory.join("enter");
    let me = me.display();
    let directory = directory.display();
    let script = format!(
        "export {CLUSTER_VARIABLE}={directory} KUBECONFIG={directory}/kubeconfig PATH={directory}/bin:$PATH\n\
         exec nsenter --target {me} --mount --net --pid --wdns=\"$PWD\" -- \"$@\""
    );
    write_script(&path, &script)
}

fn write_script(path: &Path, script: &str) -> Result<()> {
    fs::write(path, format!("#!/bin/sh\n{script}\n")).context("could not write a script")?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).context("could not make a script executable")
}
