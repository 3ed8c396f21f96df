//! Transparent proxying of a joined machine. The rules are installed before each start of the proxy, and stay while it is
//! stopped: without them, anyone could reach the application.

use std::collections::BTreeSet;
use std::io::Write;

use anyhow::{Context, Result, ensure};
use ipnet::IpNet;
use iptables::{MachineRules, ProgramsOfFamilies, name_servers};
use nix::unistd::User;
use serde::{Deserialize, Serialize};
use transparent_proxy::{PortList, TproxySettings};

use super::account::act_as;
use super::proxy::JoinedProxy;
use super::ssh;
use super::state::{StateDir, read_json};
use crate::machine::RESOLV_CONF;
use crate::machine::private_files::write_public;

/// What the rules depend on and can change while the proxy runs.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RuleInputs {
    name_servers: BTreeSet<String>,
    /// The redirected destinations; `None` for all.
    pub(super) ranges: Option<Vec<IpNet>>,
}

impl RuleInputs {
    /// The current values.
    pub(super) async fn read(state: &StateDir, proxy: &JoinedProxy, user: &User) -> Result<Self> {
        let ranges = match proxy.flags.redirect_mesh_only {
            true => Some(act_as(Some(user), async { state.virtual_ranges().read() }).await?),
            false => None,
        };
        let resolv_conf = std::fs::read_to_string(RESOLV_CONF).unwrap_or_default();
        Ok(Self { name_servers: name_servers(&resolv_conf).iter().map(ToString::to_string).collect(), ranges })
    }

    /// The values in the installed rules.
    pub(super) fn installed(state: &StateDir) -> Result<Option<Self>> {
        read_json(&state.rule_inputs_file())
    }
}

/// Checks that iptables works, and that no other proxy gets the traffic.
pub(super) fn check() -> Result<()> {
    let (_, (v4, _)) = defaults()?;
    ensure!(
        !iptables::is_own(&v4.rules()?),
        "--transparent-proxy: the traffic of this machine is already redirected to another proxy; remove that with \
         `kuma-dp leave` or `kumactl uninstall transparent-proxy`"
    );
    Ok(())
}

/// Installs or replaces the rules.
pub(super) fn install(state: &StateDir, proxy: &JoinedProxy, user: &User, inputs: &RuleInputs) -> Result<()> {
    let (mut settings, programs) = defaults()?;
    let (flags, redirect) = (&proxy.flags, &mut settings.redirect);
    let excluded = flags.exclude_inbound_ports.iter().map(|port| port.get());
    for port in (&proxy.ssh_ports | &ssh::ports()).into_iter().chain(excluded) {
        redirect.inbound.exclude_ports.add(port);
    }
    redirect.outbound.exclude_ports = PortList(flags.exclude_outbound_ports.iter().map(|port| port.get()).collect());
    redirect.outbound.include_ranges.clone_from(&inputs.ranges);
    redirect.dns.enabled = true;
    // `resolv.conf` may have changed again, and the rules must have the servers that are recorded below.
    let resolv_conf = tempfile::NamedTempFile::new_in(state.path())?;
    inputs.name_servers.iter().try_for_each(|server| writeln!(resolv_conf.as_file(), "nameserver {server}"))?;
    redirect.dns.resolv_config_path = resolv_conf.path().display().to_string();
    settings.keep_excluded_sessions = true;
    settings.preserve_source_address = flags.preserve_source_address;
    let warn = |warning: &str| tracing::warn!("{warning}");
    let rules = MachineRules::new(&settings, &user.uid.to_string(), Some(&programs), &warn)?;
    rules.apply(&programs, &settings, &warn).context("could not install the rules for transparent proxying")?;
    write_public(&state.rule_inputs_file(), &serde_json::to_vec(inputs)?)
}

/// Removes the rules.
pub(super) fn remove() -> Result<()> {
    let (settings, (v4, v6)) = defaults()?;
    for programs in [Some(v4), v6].into_iter().flatten() {
        iptables::remove(&programs, (settings.wait, settings.wait_interval))?;
    }
    Ok(())
}

fn defaults() -> Result<(TproxySettings, ProgramsOfFamilies)> {
    let settings = TproxySettings::read(&transparent_proxy::defaults())?;
    let programs = iptables::find(&settings.iptables_executables).context("--transparent-proxy needs iptables")?;
    Ok((settings, programs))
}
