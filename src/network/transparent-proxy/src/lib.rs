//! The settings of transparent proxying, which redirects the traffic of a workload to its proxy without changes to the
//! workload. `kumactl install transparent-proxy` and the sidecar injector read them as [`TproxySettings`].
//!
//! Flags take precedence over environment variables, environment variables over files, and files over the defaults.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use model::input::{self, Successors};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

/// Prefix of environment variables.
const ENV_PREFIX: &str = "KUMA_TRANSPARENT_PROXY_";

/// The name that the DNS server of each proxy answers, so that anybody can try whether applications reach it.
pub const DNS_PROBE_NAME: &str = "dns-probe.kuma-dp.mesh.local";

/// The address from which a proxy connects to its own workload. The rules do not redirect such connections.
pub const fn proxy_source(is_ipv6: bool) -> IpAddr {
    if is_ipv6 { IpAddr::V6(Ipv6Addr::from_bits(6)) } else { IpAddr::V4(Ipv4Addr::new(127, 0, 0, 6)) }
}

/// Settings that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BadTproxySettings {
    /// A value is not what its key takes.
    #[error("failed to load configuration from provided input")]
    Value(#[source] serde_json::Error),
    /// Rules would have to be kept by firewalld.
    #[error("--store-firewalld is not supported: let firewalld keep away from the chains of KUMA_MESH")]
    Firewalld,
    /// This other setting would keep `preserveSourceAddress` from working, or let a caller forge its address.
    #[error("preserveSourceAddress cannot be combined with {0}: remove one of them")]
    SourceAddressConflict(&'static str),
}

/// Address families to redirect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FamilyMode {
    /// IPv4 and IPv6.
    Dualstack,
    /// IPv4 only.
    Ipv4,
}

/// A text that names no [`FamilyMode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be one of 'dualstack' or 'ipv4'")]
pub struct BadFamilyMode;

/// A list of ports, which may also be written as a string with commas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PortList(pub Vec<u16>);

/// A text that is no port.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("value '{0}' is not a valid port (uint16 in the range [1, 65535])")]
pub struct BadPort(String);

/// All settings. Serialized settings omit what is disabled or empty.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TproxySettings {
    /// Name or UID of the user that runs the proxy, whose own traffic is left alone.
    #[serde(rename = "kumaDPUser", deserialize_with = "text")]
    pub kuma_dp_user: String,
    /// Families whose traffic is redirected.
    pub ip_family_mode: FamilyMode,
    /// What goes where.
    pub redirect: RedirectConfig,
    /// Drop packets that conntrack calls invalid.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub drop_invalid_packets: bool,
    /// Pass inbound connections for addresses of other machines to the proxy, as Kuma does. A neighbour can then call
    /// services with the identity of the proxy.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub accept_routed_traffic: bool,
    /// Accept TCP packets that conntrack calls invalid or takes for replies, as Kuma does. They are not redirected, so a neighbour
    /// can then pass by the proxy.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub trust_conntrack: bool,
    /// The proxy connects to the application from the address of the caller, instead of 127.0.0.6 or ::6. It needs the
    /// capability `NET_RAW` for that.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub preserve_source_address: bool,
    /// Keep connections to excluded inbound ports that began before conntrack was active, such as an SSH session. Set by
    /// `kuma-dp join`.
    #[serde(skip)]
    pub keep_excluded_sessions: bool,
    /// Log lines of iptables.
    #[serde(skip_serializing_if = "LogConfig::is_off")]
    pub log: LogConfig,
    /// Seconds to wait for the lock of iptables.
    #[serde(deserialize_with = "parsed")]
    pub wait: u32,
    /// Microseconds between looks at the lock.
    #[serde(deserialize_with = "parsed")]
    pub wait_interval: u32,
    /// What is done when iptables fails.
    pub retry: RetryConfig,
    /// Not supported.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub store_firewalld: bool,
    /// Programs by name, instead of those that are found.
    #[serde(skip_serializing_if = "is_empty")]
    pub iptables_executables: Value,
    /// Comments of rules.
    #[serde(skip_serializing_if = "CommentsConfig::is_on")]
    pub comments: CommentsConfig,
    /// Tell what is done.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub verbose: bool,
    /// Tell the rules, and change nothing.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub dry_run: bool,
    /// A CNI plugin puts the rules in place.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub cni_mode: bool,
}

/// What is redirected.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RedirectConfig {
    /// Traffic to the workload.
    pub inbound: DirectionConfig,
    /// Traffic of the workload.
    pub outbound: DirectionConfig,
    /// Its questions to name servers.
    pub dns: DnsConfig,
    /// Networks behind interfaces of the machine.
    #[serde(skip_serializing_if = "VnetConfig::is_empty")]
    pub vnet: VnetConfig,
}

/// Settings for inbound or outbound traffic.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DirectionConfig {
    /// Whether it is redirected.
    #[serde(deserialize_with = "parsed")]
    pub enabled: bool,
    /// To which port of the proxy.
    #[serde(deserialize_with = "parsed")]
    pub port: u16,
    /// Only these ports, when there are any.
    #[serde(skip_serializing_if = "PortList::is_empty")]
    pub include_ports: PortList,
    /// Only outbound connections to these addresses, if set. Set by `kuma-dp join`.
    #[serde(skip)]
    pub include_ranges: Option<Vec<ipnet::IpNet>>,
    /// All but these ports.
    #[serde(skip_serializing_if = "PortList::is_empty")]
    pub exclude_ports: PortList,
    /// Ports that users may reach directly, as `[protocols:][ports:]uids`.
    #[serde(rename = "excludePortsForUIDs", skip_serializing_if = "Vec::is_empty")]
    pub exclude_ports_for_uids: Vec<Value>,
    /// Addresses that are left alone.
    #[serde(rename = "excludePortsForIPs", skip_serializing_if = "Vec::is_empty")]
    pub exclude_ports_for_ips: Vec<String>,
    /// Put the rule before others.
    #[serde(deserialize_with = "parsed", skip_serializing_if = "is_false")]
    pub insert_redirect_instead_of_append: bool,
}

/// Redirection of questions to name servers.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DnsConfig {
    /// Whether they are redirected.
    #[serde(deserialize_with = "parsed")]
    pub enabled: bool,
    /// All questions, not only those to the machine's name servers.
    #[serde(deserialize_with = "parsed")]
    pub capture_all: bool,
    /// To which port of the proxy.
    #[serde(deserialize_with = "parsed")]
    pub port: u16,
    /// Leave conntrack zones alone.
    #[serde(deserialize_with = "parsed")]
    pub skip_conntrack_zone_split: bool,
    /// Where the machine's name servers are listed.
    pub resolv_config_path: String,
}

/// Networks behind interfaces of the machine.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct VnetConfig {
    /// Each as `interface:cidr`.
    pub networks: Vec<String>,
}

/// Log lines of iptables.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct LogConfig {
    /// Whether there are any.
    #[serde(deserialize_with = "parsed")]
    pub enabled: bool,
    /// Their level, as syslog counts.
    #[serde(deserialize_with = "parsed")]
    pub level: u16,
}

/// What is done when iptables fails.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RetryConfig {
    /// How often it is tried again.
    #[serde(deserialize_with = "parsed")]
    pub max_retries: u32,
    /// The pause before that, in Go's form.
    #[serde(deserialize_with = "text")]
    pub sleep_between_retries: String,
}

/// Comments of rules.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct CommentsConfig {
    /// Whether there are none.
    #[serde(deserialize_with = "parsed")]
    pub disabled: bool,
}

impl LogConfig {
    fn is_off(&self) -> bool {
        !self.enabled
    }
}

impl CommentsConfig {
    fn is_on(&self) -> bool {
        !self.disabled
    }
}

impl VnetConfig {
    fn is_empty(&self) -> bool {
        self.networks.is_empty()
    }
}

impl PortList {
    /// Whether there is no port.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a port that is not there yet.
    pub fn add(&mut self, port: u16) {
        if port != 0 && !self.0.contains(&port) {
            self.0.push(port);
        }
    }
}

fn is_false(value: &bool) -> bool {
    !value
}

fn is_empty(value: &Value) -> bool {
    value.as_object().is_none_or(serde_json::Map::is_empty)
}

fn direction(port: u16) -> Value {
    json!({"enabled": true, "port": port, "includePorts": [], "excludePorts": [], "excludePortsForUIDs": [],
        "excludePortsForIPs": [], "insertRedirectInsteadOfAppend": false})
}

/// Kuma's defaults.
pub fn defaults() -> Value {
    json!({
        "kumaDPUser": "", "ipFamilyMode": "dualstack",
        "redirect": {
            "inbound": direction(15006), "outbound": direction(15001),
            "dns": {"enabled": false, "captureAll": false, "port": 15053, "skipConntrackZoneSplit": false,
                "resolvConfigPath": "/etc/resolv.conf"},
            "vnet": {"networks": []},
        },
        "acceptRoutedTraffic": false, "trustConntrack": false, "preserveSourceAddress": false,
        "dropInvalidPackets": false, "log": {"enabled": false, "level": 7}, "wait": 5, "waitInterval": 0,
        "retry": {"maxRetries": 4, "sleepBetweenRetries": "2s"}, "storeFirewalld": false,
        "iptablesExecutables": {}, "comments": {"disabled": false}, "verbose": false, "dryRun": false, "cniMode": false,
    })
}

impl TproxySettings {
    /// Parses the merged settings.
    ///
    /// # Errors
    /// The first invalid value, with its key.
    pub fn read(settings: &Value) -> Result<Self, BadTproxySettings> {
        let mut config = Self::deserialize(settings).map_err(BadTproxySettings::Value)?;
        config.redirect.dns.enabled |= config.redirect.dns.capture_all;
        if config.store_firewalld {
            return Err(BadTproxySettings::Firewalld);
        }
        let conflicts = [
            ("acceptRoutedTraffic", config.accept_routed_traffic),
            ("trustConntrack", config.trust_conntrack),
            ("redirect.inbound.enabled: false", !config.redirect.inbound.enabled),
            ("redirect.outbound.enabled: false", !config.redirect.outbound.enabled),
        ];
        match conflicts.into_iter().find(|(_, is_set)| *is_set && config.preserve_source_address) {
            Some((setting, _)) => Err(BadTproxySettings::SourceAddressConflict(setting)),
            None => Ok(config),
        }
    }
}

/// Settings of Kuma 2.x.
const REMOVED: Successors = Successors(&[("ebpf transparentProxy.ebpf*", "traffic is redirected with iptables")]);

/// The keys of a document that are not settings.
pub fn unknown_keys(document: &Value) -> model::Violations {
    input::unknown_keys(document, &defaults(), REMOVED)
}

/// A warning for each `KUMA_TRANSPARENT_PROXY_*` variable in `names` that is not a setting.
pub fn unknown_variables(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut keys = Vec::new();
    collect_keys(&defaults(), "", &mut keys);
    let known: Vec<_> = keys.iter().map(|(key, _)| variable(key)).collect();
    input::unknown_variables(&names.into_iter().filter(|name| name.starts_with(ENV_PREFIX)).collect(), &known, REMOVED)
}

/// Merges one document over another.
pub fn merge(base: &mut Value, over: Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            for (key, value) in over {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (_, Value::Null) => {}
        (base, over) => *base = over,
    }
}

/// Sets the value at a path such as `a.b.c`.
pub fn set(settings: &mut Value, key: &str, value: Value) {
    let document = key.rsplit('.').fold(value, |inner, part| json!({part: inner}));
    merge(settings, document);
}

/// Applies environment variables.
pub fn apply_env(settings: &mut Value, lookup: impl Fn(&str) -> Option<String>) {
    let mut keys = Vec::new();
    collect_keys(&defaults(), "", &mut keys);
    for (key, is_list) in keys {
        let Some(value) = lookup(&variable(&key)) else { continue };
        let value = if is_list && !key.ends_with("Ports") {
            value.split(',').filter(|part| !part.is_empty()).map(Value::from).collect()
        } else {
            Value::from(value)
        };
        set(settings, &key, value);
    }
}

fn collect_keys(value: &Value, path: &str, keys: &mut Vec<(String, bool)>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, field) in fields {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                collect_keys(field, &path, keys);
            }
        }
        other => keys.push((path.to_owned(), other.is_array())),
    }
}

/// `redirect.inbound.excludePortsForIPs` is `…REDIRECT_INBOUND_EXCLUDE_PORTS_FOR_IPS`.
fn variable(key: &str) -> String {
    let key = key.replace("UIDs", "Uids").replace("IPs", "Ips").replace("DPU", "DpU");
    let mut name = ENV_PREFIX.to_owned();
    for c in key.chars() {
        match c {
            '.' => name.push('_'),
            upper if upper.is_ascii_uppercase() => {
                name.push('_');
                name.push(upper);
            }
            lower => name.push(lower.to_ascii_uppercase()),
        }
    }
    name
}

/// A value, or a string that contains it.
fn parsed<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<T, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let value = match &value {
        Value::String(text) => serde_json::from_str(text).unwrap_or(value),
        _ => value,
    };
    T::deserialize(&value).map_err(|_| D::Error::custom(format!("unusable value {value}")))
}

/// A string, or a number that is meant as one.
fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(match Value::deserialize(deserializer)? {
        Value::String(text) => text,
        Value::Null => String::new(),
        other => other.to_string(),
    })
}

impl FromStr for FamilyMode {
    type Err = BadFamilyMode;

    fn from_str(text: &str) -> Result<Self, BadFamilyMode> {
        match text {
            "dualstack" => Ok(Self::Dualstack),
            "ipv4" => Ok(Self::Ipv4),
            _ => Err(BadFamilyMode),
        }
    }
}

impl<'de> Deserialize<'de> for FamilyMode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl FromStr for PortList {
    type Err = BadPort;

    /// Ports with commas between.
    fn from_str(text: &str) -> Result<Self, BadPort> {
        let texts = text.split(',').map(str::trim).filter(|text| !text.is_empty());
        let port =
            |text: &str| text.parse().ok().filter(|port: &u16| *port > 0).ok_or_else(|| BadPort(text.to_owned()));
        Ok(Self(texts.map(port).collect::<Result<_, _>>()?))
    }
}

impl<'de> Deserialize<'de> for PortList {
    /// A list, a number, or numbers with commas between.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = match Value::deserialize(deserializer)? {
            Value::Array(items) => {
                let texts: Vec<_> = items.iter().map(|item| item.to_string().trim_matches('"').to_owned()).collect();
                texts.join(",")
            }
            Value::String(text) => text,
            Value::Null => String::new(),
            other => other.to_string(),
        };
        text.parse().map_err(D::Error::custom)
    }
}
