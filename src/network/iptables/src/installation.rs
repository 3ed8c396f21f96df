//! Puts the rules in place, in the network namespace of the calling thread.

use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use model::kinds::duration::GoDuration;
use transparent_proxy::{FamilyMode, TproxySettings};

use crate::exclusions::{BadExclusion, Family};
use crate::machine::{can_have_ipv6, has_routed_ipv6, loopback, name_servers};
use crate::programs::{Programs, ProgramsError, ProgramsOfFamilies};
use crate::removal::{remove, replace};
use crate::rules::{DeclaredTraffic, Machine, rules, rules_for_declared};

/// The rules of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineRules {
    /// The rules for IPv4, in the format of `iptables-restore`.
    pub v4: String,
    /// The rules for IPv6, unless only IPv4 is redirected.
    pub v6: Option<String>,
    /// Whether rules for IPv6 have been installed before. A failure then does not mean that the kernel lacks support for them.
    pub has_redirected_ipv6: bool,
}

impl MachineRules {
    /// Computes the rules. `uid` is the user of the proxy. `programs` tell whether Docker has rules of its own. `warn` is
    /// told what does not work as it is set.
    ///
    /// # Errors
    /// If an exclusion or a network is invalid.
    pub fn new(
        config: &TproxySettings,
        uid: &str,
        programs: Option<&ProgramsOfFamilies>,
        warn: &dyn Fn(&str),
    ) -> Result<Self, BadExclusion> {
        let resolv_conf = std::fs::read_to_string(&config.redirect.dns.resolv_config_path).unwrap_or_default();
        let has_docker_output =
            programs.is_some_and(|(v4, _)| v4.rules().is_ok_and(|rules| rules.contains(":DOCKER_OUTPUT")));
        Self::with_servers(config, uid, &name_servers(&resolv_conf), has_docker_output, None, warn)
    }

    /// The same for these name servers, and only for the `declared` traffic if that is given. `has_docker_output` says whether
    /// Docker has its own chain for DNS.
    ///
    /// # Errors
    /// If an exclusion or a network is invalid.
    pub fn with_servers(
        config: &TproxySettings,
        uid: &str,
        servers: &[IpAddr],
        has_docker_output: bool,
        declared: Option<&DeclaredTraffic>,
        warn: &dyn Fn(&str),
    ) -> Result<Self, BadExclusion> {
        let dns = &config.redirect.dns;
        let list_servers = |family| -> Vec<String> {
            servers.iter().filter(|ip| ip.is_ipv4() == (family == Family::V4)).map(ToString::to_string).collect()
        };
        let of_family = |family| {
            let dns_servers = list_servers(family);
            let has_docker_output = has_docker_output && family == Family::V4;
            let machine = Machine { uid: uid.to_owned(), loopback: loopback(), dns_servers, has_docker_output };
            match declared {
                Some(traffic) => Ok(rules_for_declared(config, &machine, family, traffic)),
                None => rules(config, &machine, family),
            }
        };
        let is_dualstack = config.ip_family_mode == FamilyMode::Dualstack;
        let lacks_servers = |family| list_servers(family).is_empty();
        if dns.enabled && !dns.capture_all && lacks_servers(Family::V4) && (!is_dualstack || lacks_servers(Family::V6))
        {
            warn("resolv.conf has no name server that can be redirected, so the names of the mesh do not resolve");
        }
        let v6 = is_dualstack.then(|| of_family(Family::V6)).transpose()?;
        Ok(Self { v4: of_family(Family::V4)?, v6, has_redirected_ipv6: false })
    }

    /// Replaces our former rules with these, and returns their number. Many kernels have no IPv6: on those only IPv4 is
    /// redirected.
    ///
    /// # Errors
    /// If iptables fails, also after retries. For IPv6 that is only a warning, unless it has worked before, or the machine
    /// has a routed address.
    pub fn apply(
        &self,
        (v4, v6): &ProgramsOfFamilies,
        config: &TproxySettings,
        warn: &dyn Fn(&str),
    ) -> Result<usize, ProgramsError> {
        let count =
            |rules: &str| rules.lines().filter(|line| line.starts_with("-A ") || line.starts_with("-I ")).count();
        apply(v4, &self.v4, config, warn)?;
        let Some(rules) = self.v6.as_ref().filter(|_| can_have_ipv6()) else {
            if let Some(Err(error)) = v6.as_ref().map(|v6| remove(v6, (config.wait, config.wait_interval))) {
                warn(&format!("former rules for IPv6 could not be removed: {error}"));
            }
            return Ok(count(&self.v4));
        };
        let programs = v6.as_ref().ok_or(ProgramsError::Missing);
        if let Err(error) = programs.and_then(|programs| apply(programs, rules, config, warn)) {
            if self.has_redirected_ipv6 || has_routed_ipv6() {
                return Err(ProgramsError::OpenIpv6(Box::new(error)));
            }
            warn(&format!("IPv6 traffic is not redirected: {error}"));
            return Ok(count(&self.v4));
        }
        // The proxy connects to its workload from `::6`, so the machine needs this address.
        if !change_passthrough_address("replace") {
            warn("the address ::6 could not be added to the loopback interface");
        }
        Ok(count(&self.v4) + count(rules))
    }
}

/// Removes the address that [`MachineRules::apply`] has added to the loopback interface, if it exists.
pub fn remove_passthrough_address() {
    change_passthrough_address("delete");
}

fn change_passthrough_address(action: &str) -> bool {
    let mut command = Command::new("ip");
    command.args(["-6", "address", action, "::6/128", "dev", &loopback()]).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Retries, because other programs may hold the lock.
fn apply(programs: &Programs, rules: &str, config: &TproxySettings, warn: &dyn Fn(&str)) -> Result<(), ProgramsError> {
    let pause = &config.retry.sleep_between_retries;
    let pause: Duration = pause.trim_matches('"').parse::<GoDuration>().map(GoDuration::to_std).unwrap_or_default();
    let lock = (config.wait, config.wait_interval);
    let mut left = config.retry.max_retries;
    loop {
        match replace(programs, rules, lock) {
            Err(error) if left > 0 => {
                warn(&format!("{error}; trying again"));
                left -= 1;
                std::thread::sleep(pause);
            }
            outcome => return outcome,
        }
    }
}
