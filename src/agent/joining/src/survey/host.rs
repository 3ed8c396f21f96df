//! Looks for what transparent proxying could disturb: other servers, containers, the firewall and other proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use iptables::{KernelRules, RuleGuard};
use machine::{MachineProcess, run_program};
use nix::unistd::User;
use server::interfaces::host_addresses;
use server::socket_table::{SocketEntry, list_listeners};

use crate::output::{join_all, line};
use crate::proxy::JoinedProxy;
use crate::rules::containers::find_option;
use crate::rules::inputs::find_programs;
use crate::rules::{check_kernel, watcher};
use crate::service::LocalDataplane;

/// Other meshes, by the start of the names of their chains.
const OTHER_MESHES: [(&str, &str); 3] = [(":ISTIO_", "Istio"), (":CONSUL_", "Consul"), (":PROXY_INIT_", "Linkerd")];
/// Programs that route the traffic of containers or virtual machines, in the same form.
const ROUTERS: [(&str, &str); 5] = [
    (":DOCKER ", "Docker"),
    (":NETAVARK", "Podman"),
    (":CNI-", "CNI"),
    (":LIBVIRT_", "libvirt"),
    (":KUBE-", "Kubernetes"),
];

/// The state of a machine before `join` changes it.
pub(crate) struct HostSurvey {
    pub(crate) rules: KernelRules,
    pub(crate) listeners: Vec<SocketEntry>,
}

impl HostSurvey {
    /// # Errors
    /// If iptables does not work, or the kernel does not list its sockets.
    pub(crate) fn read() -> Result<Self> {
        Ok(Self {
            rules: KernelRules::read(&find_programs()?)?,
            listeners: list_listeners().context("--transparent-proxy needs the kernel module tcp_diag")?,
        })
    }

    pub(crate) fn has_docker(&self) -> bool {
        self.find_routers().contains(&"Docker")
    }

    /// Refuses a join that would break something on the machine. `previous` is the proxy that it replaces.
    pub(crate) fn check(
        &self,
        proxy: &JoinedProxy,
        dataplane: &LocalDataplane,
        previous: Option<&JoinedProxy>,
    ) -> Result<()> {
        let previous_mode = previous.filter(|previous| previous.flags.transparent_proxy).map(|previous| previous.mode);
        ensure!(
            previous_mode.is_some() || self.rules.own.is_empty(),
            "--transparent-proxy: the traffic of this machine is already redirected to another proxy; remove that with \
             `kuma-dp leave` or `kumactl uninstall transparent-proxy`"
        );
        if let Some((_, mesh)) = OTHER_MESHES.iter().find(|(chain, _)| self.rules.others.contains(chain)) {
            bail!(
                "--transparent-proxy: {mesh} already redirects the traffic of this machine; remove its iptables rules first"
            );
        }
        if !proxy.redirects_declared() {
            let router = self.find_routers().first().copied().filter(|_| previous_mode != Some(proxy.mode));
            return router.map_or(Ok(()), |router| {
                bail!("--redirect-all would cut off the network of {router} on this machine: use --redirect-mesh-only")
            });
        }
        check_kernel()?;
        // The application would accept the cookies of Envoy, because `TPROXY` changes no address.
        ensure!(
            read_setting("tcp_syncookies") != "2",
            "--transparent-proxy does not work while the kernel always sends SYN cookies: set net.ipv4.tcp_syncookies=1"
        );
        for (_, application) in dataplane.list_inbounds() {
            let port = application.port().to_string();
            let forwards = |rule: &&str| {
                find_option(rule, "--dport") == Some(&port)
                    && matches!(find_option(rule, "-j"), Some("DNAT" | "REDIRECT"))
            };
            let is_served = self.listeners.iter().any(|listener| listener.accepts(application));
            if let Some(rule) = self.rules.others.lines().find(forwards).filter(|_| !is_served) {
                bail!(
                    "nothing listens on {application}, and the rule `{rule}` forwards that port. Declare the port on which the \
                     application listens, or publish the port of a container on 127.0.0.1 too"
                );
            }
            let mut on_port = self.listeners.iter().filter(|listener| listener.local.port() == application.port());
            if let Some(other) = on_port.next().filter(|_| !is_served) {
                bail!(
                    "the application listens on {}, but not on {application}, so the proxy could not reach it. Let it listen on \
                     all addresses, or choose its address with --address",
                    other.local
                );
            }
        }
        Ok(())
    }

    /// Prints what the join means for the machine.
    pub(crate) fn print(&self, proxy: &JoinedProxy, dataplane: &LocalDataplane, user: Option<&User>) {
        println!("Checked this machine.");
        let declared = dataplane.list_declared_ports();
        let servers = self.list_other_servers(proxy, &declared, user);
        line(
            "Other servers",
            &match (servers.is_empty(), proxy.redirects_declared()) {
                (true, _) => "none".to_owned(),
                (false, true) => format!("{} stay as they are, without mTLS", servers.join(", ")),
                (false, false) => {
                    format!("{} become UNREACHABLE with strict mTLS; see --exclude-inbound-ports", servers.join(", "))
                }
            },
        );
        line(
            "Firewall",
            &match (self.find_firewall(), proxy.redirects_declared()) {
                (None, _) => "none found".to_owned(),
                (Some(firewall), true) => format!("{firewall}; its rules for incoming connections apply as before"),
                (Some(firewall), false) => {
                    format!("{firewall}; it sees all calls at port 15006, so that port must be open")
                }
            },
        );
        let routers = self.find_routers();
        if !routers.is_empty() {
            let effect = if proxy.redirects_declared() {
                "keep their network"
            } else {
                "have NO network; see --redirect-mesh-only"
            };
            line("Containers", &format!("those of {} {effect}", routers.join(" and ")));
        } else if !proxy.redirects_declared() && read_setting("ip_forward") == "1" {
            line("Routing", "this machine forwards packets; routed TCP connections will be REFUSED");
        }
        let is_closed =
            |application: &SocketAddr| !self.listeners.iter().any(|listener| listener.accepts(*application));
        for application in dataplane.list_inbounds().map(|(_, application)| application).filter(is_closed) {
            line("Application", &format!("NOTHING listens on port {} at the moment", application.port()));
        }
        let is_called =
            |ip: IpAddr| declared.iter().any(|port| self.listeners.iter().any(|it| it.accepts((ip, *port).into())));
        let others =
            host_addresses().into_iter().filter(|ip| *ip != proxy.address && !ip.is_loopback() && is_called(*ip));
        if let Some(others) = Some(join_all(others)).filter(|others| !others.is_empty()) {
            line(
                "Addresses",
                &format!("only calls to {} get mTLS; strict mTLS refuses all calls to {others}", proxy.address),
            );
        }
        if !declared.is_empty() && !proxy.flags.preserve_source_address {
            line(
                "Callers",
                "appear to the application as 127.0.0.6; if it checks addresses, add --preserve-source-address",
            );
        }
        let clients = BTreeSet::from_iter(watcher::list_direct_clients(&declared, user, false));
        if !clients.is_empty() && self.rules.own.is_empty() {
            let effect = "with strict mTLS, their new connections are refused until they have joined too";
            line("Clients", &format!("connected from {}; {effect}", join_all(&clients)));
        }
    }

    fn find_routers(&self) -> Vec<&'static str> {
        ROUTERS.iter().filter(|(chain, _)| self.rules.others.contains(chain)).map(|(_, name)| *name).collect()
    }

    fn find_firewall(&self) -> Option<&'static str> {
        let rules = &self.rules.others;
        let has_input_rules = rules.contains(":INPUT DROP") || rules.lines().any(|line| line.starts_with("-A INPUT "));
        let chains = run_program(Command::new("nft").args(["list", "chains"])).unwrap_or_default();
        // The chains of iptables are in nftables too, with these names.
        let is_other = |chain: &&str| !chain.starts_with("INPUT ") && !chain.starts_with(RuleGuard::CHAIN_PREFIX);
        let has_nft_input = chains.split("chain ").filter(is_other).any(|chain| chain.contains("hook input"));
        [
            ("ufw", rules.contains("-A ufw-")),
            ("firewalld", Path::new("/run/firewalld").exists() && (has_nft_input || has_input_rules)),
            ("nftables", has_nft_input),
            ("iptables", has_input_rules),
        ]
        .into_iter()
        .find_map(|(name, is_found)| is_found.then_some(name))
    }

    /// The ports that other machines can reach and that are neither declared nor excluded, each with its program.
    fn list_other_servers(&self, proxy: &JoinedProxy, declared: &BTreeSet<u16>, user: Option<&User>) -> Vec<String> {
        let known = declared | &proxy.list_excluded_ports();
        let is_other = |it: &&SocketEntry| {
            !it.local.ip().is_loopback()
                && !known.contains(&it.local.port())
                && user.is_none_or(|user| it.uid != user.uid.as_raw())
        };
        let ports: BTreeMap<_, _> =
            self.listeners.iter().filter(is_other).map(|it| (it.inode, it.local.port())).collect();
        let mut servers: BTreeMap<_, _> = ports.values().map(|port| (*port, port.to_string())).collect();
        for process in MachineProcess::list().filter(|_| !ports.is_empty()) {
            for port in process.list_sockets().filter_map(|(_, inode)| ports.get(&inode)) {
                servers.insert(*port, format!("{port} ({})", process.read_program()));
            }
        }
        servers.into_values().collect()
    }
}

/// The value of a setting below `net.ipv4`; empty if it cannot be read.
fn read_setting(name: &str) -> String {
    std::fs::read_to_string(format!("/proc/sys/net/ipv4/{name}")).unwrap_or_default().trim().to_owned()
}

/// Refuses a user that an application has too, because the rules do not redirect the calls of the proxy's user.
///
/// # Errors
/// If a process in this network namespace runs as `user`.
pub(crate) fn check_user_is_unused(user: &User) -> Result<()> {
    let is_neighbor = |process: &MachineProcess| process.runs_as(user.uid.as_raw()) && process.shares_network();
    let Some(process) = MachineProcess::list().find(is_neighbor) else { return Ok(()) };
    bail!(
        "--user: {} (process {}) runs as {} too, so its calls would bypass the proxy; leave the flag out, or name another user",
        process.read_program(),
        process.id,
        user.name
    )
}
