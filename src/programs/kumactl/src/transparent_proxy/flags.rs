//! The flags, and the settings that they change.

use anyhow::{Context, Result};
use clap::{ArgAction, Args};
use serde_json::Value;

use transparent_proxy::{self as config, FamilyMode, TproxySettings};

/// `install transparent-proxy`.
#[derive(Debug, Args)]
pub(crate) struct InstallFlags {
    /// file with settings in YAML or JSON, or - for standard input; later files take precedence
    #[arg(long, action = ArgAction::Append, value_delimiter = ',')]
    config: Vec<String>,
    /// print the rules without changing anything
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    dry_run: Option<String>,
    /// print each step
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    verbose: Option<String>,
    /// name or UID of the user that runs kuma-dp
    #[arg(long)]
    kuma_dp_user: Option<String>,
    /// address families whose traffic is redirected: dualstack or ipv4
    #[arg(long)]
    ip_family_mode: Option<String>,
    /// redirect inbound traffic to the proxy
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    redirect_inbound: Option<String>,
    /// port to which inbound traffic is redirected
    #[arg(long)]
    redirect_inbound_port: Option<String>,
    /// port to which outbound traffic is redirected
    #[arg(long)]
    redirect_outbound_port: Option<String>,
    /// inbound ports that are not redirected, separated by commas
    #[arg(long)]
    exclude_inbound_ports: Option<String>,
    /// outbound ports that are not redirected, separated by commas
    #[arg(long)]
    exclude_outbound_ports: Option<String>,
    /// outbound ports of users that are not redirected, as [protocols:][ports:]uids
    #[arg(long, action = ArgAction::Append)]
    exclude_outbound_ports_for_uids: Vec<String>,
    /// source addresses whose inbound traffic is not redirected
    #[arg(long, action = ArgAction::Append)]
    exclude_inbound_ips: Vec<String>,
    /// destination addresses whose outbound traffic is not redirected
    #[arg(long, action = ArgAction::Append)]
    exclude_outbound_ips: Vec<String>,
    /// insert the rule for inbound traffic before other rules instead of appending it
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    redirect_inbound_insert_instead_of_append: Option<String>,
    /// insert the rule for outbound traffic before other rules instead of appending it
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    redirect_outbound_insert_instead_of_append: Option<String>,
    /// redirect DNS queries to the name servers of this machine
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    redirect_dns: Option<String>,
    /// redirect all DNS queries
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    redirect_all_dns_traffic: Option<String>,
    /// port of the DNS proxy
    #[arg(long)]
    redirect_dns_port: Option<String>,
    /// do not use separate conntrack zones for DNS connections of kuma-dp and applications
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    skip_dns_conntrack_zone_split: Option<String>,
    /// network behind an interface whose traffic is also redirected, as interface:CIDR
    #[arg(long, action = ArgAction::Append)]
    vnet: Vec<String>,
    /// drop packets in invalid states
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    drop_invalid_packets: Option<String>,
    /// not supported
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", hide = true)]
    store_firewalld: Option<String>,
    /// log packets
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    iptables_logs: Option<String>,
    /// omit comments from the rules; uninstall can then not remove them
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    disable_comments: Option<String>,
    /// iptables programs to use, as name:path, separated by commas
    #[arg(long, value_delimiter = ',')]
    iptables_executables: Vec<String>,
    /// seconds to wait for the lock of legacy iptables
    #[arg(long)]
    wait: Option<String>,
    /// microseconds between attempts to get that lock
    #[arg(long)]
    wait_interval: Option<String>,
    /// how often to retry a failed installation
    #[arg(long)]
    max_retries: Option<String>,
    /// pause between retries
    #[arg(long)]
    sleep_between_retries: Option<String>,
}

/// `uninstall transparent-proxy`.
#[derive(Debug, Args)]
pub(crate) struct UninstallFlags {
    /// print the remaining rules without changing anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// print each step
    #[arg(long)]
    pub(super) verbose: bool,
}

/// `install transparent-proxy-validator`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorFlags {
    /// address families to check: dualstack or ipv4
    #[arg(long, default_value = "dualstack")]
    pub(super) ip_family_mode: String,
    /// port to which inbound traffic is redirected
    #[arg(long, default_value_t = 15006)]
    pub(super) validation_server_port: u16,
    /// file with the settings of transparent proxying, or - for standard input; it replaces the other flags
    #[arg(long, action = ArgAction::Append, value_delimiter = ',')]
    transparent_proxy_config: Vec<String>,
}

impl ValidatorFlags {
    /// The address families to check, and the port to which inbound traffic is redirected.
    ///
    /// # Errors
    /// If a file cannot be read or a value is invalid.
    pub(super) fn settle(&self, read: impl Fn(&str) -> std::io::Result<String>) -> Result<(FamilyMode, u16)> {
        if self.transparent_proxy_config.is_empty() {
            return Ok((self.ip_family_mode.parse()?, self.validation_server_port));
        }
        let mut settings = config::defaults();
        merge_files(&mut settings, &self.transparent_proxy_config, read)?;
        let settings = TproxySettings::read(&settings)?;
        Ok((settings.ip_family_mode, settings.redirect.inbound.port))
    }
}

impl InstallFlags {
    /// Flags with one value, and their settings.
    fn single(&self) -> [(&'static str, &Option<String>); 23] {
        [
            ("dryRun", &self.dry_run),
            ("verbose", &self.verbose),
            ("kumaDPUser", &self.kuma_dp_user),
            ("ipFamilyMode", &self.ip_family_mode),
            ("redirect.inbound.enabled", &self.redirect_inbound),
            ("redirect.inbound.port", &self.redirect_inbound_port),
            ("redirect.outbound.port", &self.redirect_outbound_port),
            ("redirect.inbound.excludePorts", &self.exclude_inbound_ports),
            ("redirect.outbound.excludePorts", &self.exclude_outbound_ports),
            ("redirect.inbound.insertRedirectInsteadOfAppend", &self.redirect_inbound_insert_instead_of_append),
            ("redirect.outbound.insertRedirectInsteadOfAppend", &self.redirect_outbound_insert_instead_of_append),
            ("redirect.dns.enabled", &self.redirect_dns),
            ("redirect.dns.captureAll", &self.redirect_all_dns_traffic),
            ("redirect.dns.port", &self.redirect_dns_port),
            ("redirect.dns.skipConntrackZoneSplit", &self.skip_dns_conntrack_zone_split),
            ("dropInvalidPackets", &self.drop_invalid_packets),
            ("storeFirewalld", &self.store_firewalld),
            ("log.enabled", &self.iptables_logs),
            ("comments.disabled", &self.disable_comments),
            ("wait", &self.wait),
            ("waitInterval", &self.wait_interval),
            ("retry.maxRetries", &self.max_retries),
            ("retry.sleepBetweenRetries", &self.sleep_between_retries),
        ]
    }

    /// Flags with a list, and their settings.
    fn lists(&self) -> [(&'static str, &Vec<String>); 4] {
        [
            ("redirect.outbound.excludePortsForUIDs", &self.exclude_outbound_ports_for_uids),
            ("redirect.inbound.excludePortsForIPs", &self.exclude_inbound_ips),
            ("redirect.outbound.excludePortsForIPs", &self.exclude_outbound_ips),
            ("redirect.vnet.networks", &self.vnet),
        ]
    }

    /// The effective settings. `read` returns the content of a file or of standard input.
    ///
    /// # Errors
    /// If a file cannot be read or a value is invalid.
    pub(super) fn settle(
        &self,
        read: impl Fn(&str) -> std::io::Result<String>,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<TproxySettings> {
        let set = |flag: &Option<String>| flag.as_deref().is_some_and(|value| value == "true");
        if set(&self.redirect_dns) && set(&self.redirect_all_dns_traffic) {
            anyhow::bail!("only one of '--redirect-dns' or '--redirect-all-dns-traffic' should be specified");
        }
        let mut settings = config::defaults();
        merge_files(&mut settings, &self.config, read)?;
        config::apply_env(&mut settings, env);
        for (key, value) in self.single() {
            if let Some(value) = value {
                config::set(&mut settings, key, Value::from(value.as_str()));
            }
        }
        for (key, values) in self.lists().into_iter().filter(|(_, values)| !values.is_empty()) {
            config::set(&mut settings, key, values.iter().map(String::as_str).collect());
        }
        for executable in &self.iptables_executables {
            let (name, path) = executable.split_once(':').context("--iptables-executables: expected name:path")?;
            config::merge(&mut settings["iptablesExecutables"], serde_json::json!({name: path}));
        }
        Ok(TproxySettings::read(&settings)?)
    }
}

/// Merges the settings in files over others; later files take precedence.
fn merge_files(settings: &mut Value, files: &[String], read: impl Fn(&str) -> std::io::Result<String>) -> Result<()> {
    for file in files.iter().filter(|file| !file.is_empty()) {
        let text = read(file).with_context(|| format!("could not read the configuration file '{file}'"))?;
        let describe = || format!("invalid configuration in {file}");
        let document = model::yaml::read_strict(&text).with_context(describe)?;
        config::unknown_keys(&document).into_result().with_context(describe)?;
        config::merge(settings, document);
    }
    Ok(())
}
