//! Computes the rules of a joined machine from its settings, and from what can change while it runs.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use ipnet::IpNet;
use iptables::{DeclaredTraffic, InstanceCalls, MachineRules, ProgramsOfFamilies, name_servers};
use machine::{RESOLV_CONF, is_own_address};
use nix::unistd::User;
use redirection::{DeclaredPort, RedirectRequest, RulesStatus};
use server::socket_table::SocketEntry;
use transparent_proxy::{PortList, TproxySettings};

use super::containers::find_containers;
use crate::account::act_as;
use crate::proxy::JoinedProxy;
use crate::rules::ssh;
use crate::service::{DataplaneFile, LocalDataplane};
use crate::state::{StateDir, read_json};

/// Exists while the kernel has loaded `br_netfilter`.
const BRIDGE_FILTER: &str = "/proc/sys/net/bridge/bridge-nf-call-iptables";

/// The inputs of the rules that can change while the proxy runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuleInputs {
    pub(super) name_servers: BTreeSet<IpAddr>,
    /// The redirected destinations; `None` for all.
    pub(super) ranges: Option<Vec<IpNet>>,
    /// `None` if all ports are redirected.
    pub(super) declared: Option<DeclaredTraffic>,
    /// Whether the machine is itself a container of Docker.
    has_docker_output: bool,
}

/// The redirection that the proxy has asked for in its work directory.
#[derive(Debug, Default)]
pub(crate) struct ProxyWishes {
    /// The inode and the time of the last change of each file.
    versions: Option<[Option<(u64, i64, i64)>; 2]>,
    ranges: Vec<IpNet>,
    ports: BTreeSet<DeclaredPort>,
    instances: Arc<BTreeSet<SocketAddr>>,
    unreachable: Arc<BTreeSet<SocketAddr>>,
}

impl ProxyWishes {
    /// The wishes of a proxy that has not run yet.
    pub(crate) fn for_dataplane(dataplane: &LocalDataplane) -> Self {
        Self { ports: DeclaredPort::list(&dataplane.spec), ..Self::default() }
    }

    /// Reads the files again if they have changed.
    pub(super) async fn update(&mut self, state: &StateDir, proxy: &JoinedProxy, user: &User) -> Result<()> {
        let files = [state.virtual_ranges().0, state.redirect_request_file()];
        let versions = files.map(|file| file.symlink_metadata().ok().map(|it| (it.ino(), it.ctime(), it.ctime_nsec())));
        if self.versions == Some(versions) {
            return Ok(());
        }
        let read = async {
            let ranges = if proxy.redirects_mesh_only() { state.virtual_ranges().read()? } else { Vec::new() };
            let request: Option<RedirectRequest> = read_json(&state.redirect_request_file())?;
            let described = DataplaneFile::read(proxy).and_then(|file| LocalDataplane::build(proxy, file.as_ref()));
            Ok((ranges, request, described))
        };
        let (ranges, request, described) = act_as(Some(user), read).await?;
        let described = described.map(|dataplane| DeclaredPort::list(&dataplane.spec));
        let RedirectRequest { ports, instances, unreachable } = match request {
            Some(request) if proxy.flags.dataplane_file.is_some() => {
                let installed = RulesStatus::read(&state.rules_status_file()).and_then(|status| status.ports);
                let described = described.unwrap_or_else(|_| std::mem::take(&mut self.ports));
                RedirectRequest {
                    ports: choose_ports(request.ports, described, &installed.unwrap_or_default()),
                    ..request
                }
            }
            request => RedirectRequest { ports: described?, ..request.unwrap_or_default() },
        };
        *self = Self {
            versions: Some(versions),
            ranges,
            ports,
            instances: instances.into(),
            unreachable: unreachable.into(),
        };
        Ok(())
    }

    /// The calls to instances that go to `outbound_port`. With all ports redirected, they need no rules of their own.
    pub(super) fn describe_calls(&self, proxy: &JoinedProxy, user: &User, outbound_port: u16) -> InstanceCalls {
        let select = |all: &Arc<_>| if proxy.redirects_declared() { Arc::clone(all) } else { Arc::default() };
        InstanceCalls {
            instances: select(&self.instances),
            unreachable: select(&self.unreachable),
            excluded_ports: proxy.flags.exclude_outbound_ports.iter().map(|port| port.get()).collect(),
            uid: user.uid.as_raw(),
            outbound_port,
        }
    }
}

/// The proxy decides when a change of its file takes effect, because that needs a reload. It can neither get the ports of other
/// servers, nor give up an installed port that the file still has.
fn choose_ports(
    mut requested: BTreeSet<DeclaredPort>,
    described: BTreeSet<DeclaredPort>,
    installed: &BTreeSet<u16>,
) -> BTreeSet<DeclaredPort> {
    requested.retain(|it| installed.contains(&it.port) || described.iter().any(|own| own.port == it.port));
    let is_dropped =
        |it: &DeclaredPort| installed.contains(&it.port) && requested.iter().all(|own| own.port != it.port);
    &requested | &described.into_iter().filter(is_dropped).collect()
}

impl RuleInputs {
    /// The current values. `other_rules` are those of other programs. `listeners` is `None` while Envoy does not listen: its ports
    /// are then closed, and DNS works without it.
    pub(crate) fn collect(
        proxy: &JoinedProxy,
        wishes: &ProxyWishes,
        other_rules: &str,
        listeners: Option<&[SocketEntry]>,
    ) -> Self {
        let redirects_dns = listeners.is_some() || !proxy.redirects_declared();
        let resolv_conf =
            if redirects_dns { std::fs::read_to_string(RESOLV_CONF).unwrap_or_default() } else { String::new() };
        let declared = proxy.redirects_declared().then(|| {
            let declared = &wishes.ports;
            // A refused connection lets the caller try another instance, which one that Envoy closes does not.
            let is_served = |it: &&DeclaredPort| {
                let accepts =
                    |listeners: &[SocketEntry]| listeners.iter().any(|listener| listener.accepts(it.application));
                listeners.is_some_and(|listeners| accepts(listeners) || !is_own_address(it.application.ip()))
            };
            let ports: BTreeSet<_> = declared.iter().map(|it| it.port).collect();
            let sockets = listeners.into_iter().flatten().map(|listener| listener.local);
            let bound = sockets.filter(|socket| !socket.ip().is_unspecified() && !socket.ip().is_loopback());
            DeclaredTraffic {
                containers: if proxy.has_docker { find_containers(other_rules, &ports) } else { Default::default() },
                bound_ports: bound.map(|socket| socket.port()).filter(|port| ports.contains(port)).collect(),
                ports,
                open_ports: declared.iter().filter(is_served).map(|it| it.port).collect(),
                ranges: wishes.ranges.clone(),
                has_bridge_filter: Path::new(BRIDGE_FILTER).exists(),
            }
        });
        Self {
            name_servers: name_servers(&resolv_conf).into_iter().collect(),
            ranges: proxy.redirects_mesh_only().then(|| wishes.ranges.clone()),
            declared,
            has_docker_output: other_rules.contains(":DOCKER_OUTPUT"),
        }
    }

    /// The traffic that must not bypass the proxy while the rules are deleted. With all ports redirected, it is that to the application.
    pub(super) fn select_guarded(&self, wishes: &ProxyWishes) -> DeclaredTraffic {
        let ports = || wishes.ports.iter().map(|declared| declared.port).collect();
        self.declared.clone().unwrap_or_else(|| DeclaredTraffic { ports: ports(), ..DeclaredTraffic::default() })
    }

    /// The rules, and the settings with which they are installed.
    pub(super) fn build_rules(&self, proxy: &JoinedProxy, uid: &str) -> Result<(MachineRules, TproxySettings)> {
        self.build_with(default_settings()?, proxy, uid)
    }

    /// The IPv4 rules for a reader, without the comments that mark them.
    pub(crate) fn format_rules(&self, proxy: &JoinedProxy, uid: &str) -> Result<String> {
        let mut settings = default_settings()?;
        settings.comments.disabled = true;
        Ok(self.build_with(settings, proxy, uid)?.0.v4)
    }

    fn build_with(
        &self,
        mut settings: TproxySettings,
        proxy: &JoinedProxy,
        uid: &str,
    ) -> Result<(MachineRules, TproxySettings)> {
        let flags = &proxy.flags;
        let redirect = &mut settings.redirect;
        if self.declared.is_none() {
            redirect.inbound.exclude_ports =
                PortList((&proxy.list_excluded_ports() | &ssh::ports()).into_iter().collect());
        }
        redirect.outbound.exclude_ports =
            PortList(flags.exclude_outbound_ports.iter().map(|port| port.get()).collect());
        redirect.outbound.include_ranges.clone_from(&self.ranges);
        redirect.dns.enabled = !self.name_servers.is_empty();
        settings.keep_excluded_sessions = true;
        settings.preserve_source_address = flags.preserve_source_address;
        let servers = Vec::from_iter(self.name_servers.iter().copied());
        let rules = MachineRules::with_servers(
            &settings,
            uid,
            &servers,
            self.has_docker_output,
            self.declared.as_ref(),
            &warn,
        )?;
        Ok((rules, settings))
    }
}

pub(super) fn warn(warning: &str) {
    tracing::warn!("{warning}");
}

pub(super) fn default_settings() -> Result<TproxySettings> {
    Ok(TproxySettings::read(&transparent_proxy::defaults())?)
}

pub(crate) fn find_programs() -> Result<ProgramsOfFamilies> {
    iptables::find(&serde_json::Value::Null).context("--transparent-proxy needs iptables")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proxy_chooses_only_between_the_installed_ports_and_those_of_its_file() {
        let declare = |ports: &[u16]| {
            BTreeSet::from_iter(
                ports.iter().map(|&port| DeclaredPort { port, application: ([127, 0, 0, 1], port).into() }),
            )
        };
        let described = [2, 3];
        let installed = [1, 2].into();
        for (requested, expected) in [(&[1, 2][..], &[1, 2][..]), (&[2, 3], &[2, 3]), (&[2, 22], &[2]), (&[], &[2])] {
            assert_eq!(choose_ports(declare(requested), declare(&described), &installed), declare(expected));
        }
    }
}
