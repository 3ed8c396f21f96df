//! Traffic that is not redirected, by user or address; and additional networks that are.

use std::net::IpAddr;

use ipnet::IpNet;
use transparent_proxy::{DirectionConfig, TproxySettings};

/// A setting by which no rules can be made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadExclusion {
    /// It has too many parts.
    #[error("invalid format for excluding ports by UIDs: '{0}'. Expected format: <protocol:>?<ports:>?<uids>")]
    Format(String),
    /// It would exclude all users.
    #[error("wildcard '*' is not allowed for UIDs")]
    AllUids,
    /// It names several users.
    #[error("invalid UID entry: '{0}'. It should either be a single item or a range")]
    SeveralUids(String),
    /// A user is no number.
    #[error("invalid UID range: {0}")]
    Uids(BadRange),
    /// A port is no number.
    #[error("invalid port range: {0}")]
    Ports(BadRange),
    /// Only TCP and UDP have ports.
    #[error("invalid or unsupported protocol: '{0}'")]
    Protocol(String),
    /// It is no address.
    #[error("invalid exclusion rule: invalid IP address: '{0}'. Expected format: <ip> or <ip>/<prefix>")]
    Address(String),
    /// A network without an interface.
    #[error("invalid virtual network definition: {0}")]
    Network(String),
    /// A network without a block of addresses.
    #[error("invalid CIDR definition for {0}")]
    Cidr(String),
}

/// A text that is neither a number nor a range of numbers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("validation failed for value or range '{0}'")]
pub struct BadRange(String);

/// An address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

impl Family {
    pub(crate) const ALL: [Self; 2] = [Self::V4, Self::V6];

    pub(crate) fn from_address(ip: IpAddr) -> Self {
        if ip.is_ipv4() { Self::V4 } else { Self::V6 }
    }
}

/// Ports to which some users connect directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UidExclusion {
    /// `tcp` or `udp`.
    pub(crate) protocol: &'static str,
    /// In the format of iptables.
    pub(crate) ports: String,
    /// One user, or a range.
    pub(crate) uids: String,
}

/// Parses `[protocols:][ports:]uids`.
///
/// # Errors
/// The part that is invalid.
pub(crate) fn uid_exclusion(text: &str) -> Result<Vec<UidExclusion>, BadExclusion> {
    let parts: Vec<&str> = text.split(':').collect();
    let (protocols, ports, uids) = match parts.as_slice() {
        [uids] => ("", "", *uids),
        [ports, uids] => ("", *ports, *uids),
        [protocols, ports, uids] => (*protocols, *ports, *uids),
        _ => return Err(BadExclusion::Format(text.to_owned())),
    };
    if uids == "*" {
        return Err(BadExclusion::AllUids);
    }
    if uids.contains(',') {
        return Err(BadExclusion::SeveralUids(uids.to_owned()));
    }
    let uids = range::<u32>(uids).map_err(BadExclusion::Uids)?;
    let ports = match ports {
        "" | "*" => "1:65535".to_owned(),
        listed => {
            let ranges = listed.split(',').map(|part| range::<u16>(part).map_err(BadExclusion::Ports));
            ranges.collect::<Result<Vec<_>, _>>()?.join(",")
        }
    };
    let wanted = match protocols {
        "" | "*" => vec!["tcp", "udp"],
        listed => listed.split(',').map(protocol).collect::<Result<Vec<_>, _>>()?,
    };
    let kept = ["tcp", "udp"].into_iter().filter(|protocol| wanted.contains(protocol));
    Ok(kept.map(|protocol| UidExclusion { protocol, ports: ports.clone(), uids: uids.clone() }).collect())
}

fn protocol(text: &str) -> Result<&'static str, BadExclusion> {
    match text {
        "tcp" => Ok("tcp"),
        "udp" => Ok("udp"),
        other => Err(BadExclusion::Protocol(other.to_owned())),
    }
}

/// A number, or a range with a dash, in the format of iptables.
fn range<T: std::str::FromStr + std::fmt::Display>(text: &str) -> Result<String, BadRange> {
    let number = |part: &str| part.trim().parse::<T>().map_err(|_| BadRange(text.to_owned()));
    Ok(match text.split_once('-') {
        Some((from, to)) => format!("{}:{}", number(from)?, number(to)?),
        None => number(text)?.to_string(),
    })
}

/// The excluded users of a direction.
///
/// # Errors
/// The first invalid entry.
pub(crate) fn uid_exclusions(direction: &DirectionConfig) -> Result<Vec<UidExclusion>, BadExclusion> {
    let texts = direction.exclude_ports_for_uids.iter().map(|entry| entry.to_string().trim_matches('"').to_owned());
    let exclusions = texts.map(|text| uid_exclusion(&text)).collect::<Result<Vec<_>, _>>()?;
    Ok(exclusions.into_iter().flatten().collect())
}

/// The excluded addresses of a direction and address family.
///
/// # Errors
/// The first invalid entry.
pub(crate) fn excluded_ips(direction: &DirectionConfig, family: Family) -> Result<Vec<String>, BadExclusion> {
    let texts = direction.exclude_ports_for_ips.iter().flat_map(|entry| entry.split(',')).map(str::trim);
    let mut found = Vec::new();
    for text in texts.filter(|text| !text.is_empty()) {
        let of_network = || text.parse().map(|network: IpNet| network.addr());
        let ip = text.parse().or_else(|_| of_network()).map_err(|_| BadExclusion::Address(text.to_owned()))?;
        if Family::from_address(ip) == family {
            found.push(text.to_owned());
        }
    }
    Ok(found)
}

/// A network behind an interface of this machine whose traffic is also redirected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VirtualNetwork {
    pub(crate) interface: String,
    pub(crate) cidr: String,
}

/// The networks of an address family, by interface.
///
/// # Errors
/// The first invalid entry.
pub(crate) fn virtual_networks(config: &TproxySettings, family: Family) -> Result<Vec<VirtualNetwork>, BadExclusion> {
    let mut found = Vec::new();
    for text in &config.redirect.vnet.networks {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_.-+@".contains(c);
        // Linux allows 15 characters.
        let is_name = |name: &str| (1..=15).contains(&name.len()) && name.chars().all(is_allowed);
        let (interface, cidr) = text
            .split_once(':')
            .filter(|(interface, _)| is_name(interface))
            .ok_or_else(|| BadExclusion::Network(text.clone()))?;
        let network: IpNet = cidr.parse().map_err(|_| BadExclusion::Cidr(text.clone()))?;
        if Family::from_address(network.addr()) == family {
            found.push(VirtualNetwork { interface: interface.to_owned(), cidr: cidr.to_owned() });
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_excluded_with_their_ports() {
        for (text, message) in [
            ("*", "wildcard '*' is not allowed for UIDs"),
            ("1,2,3", "invalid UID entry: '1,2,3'. It should either be a single item or a range"),
            ("http:1:1", "invalid or unsupported protocol: 'http'"),
            ("tcp:1:2:3", "invalid format for excluding ports by UIDs: 'tcp:1:2:3'"),
            ("x:1", "invalid port range: validation failed for value or range 'x'"),
        ] {
            let error = uid_exclusion(text).unwrap_err().to_string();
            assert!(error.starts_with(message), "{text}: {error}");
        }
        let udp = uid_exclusion("udp:53,1-5:7-9").unwrap();
        assert_eq!((udp.len(), &*udp[0].ports, &*udp[0].uids), (1, "53,1:5", "7:9"));
        assert_eq!(uid_exclusion("1000").unwrap().len(), 2, "both protocols");
    }

    /// The CNI plugin takes these texts from Pods, and is root on their node.
    #[test]
    fn no_setting_adds_a_rule_of_its_own() {
        let mut settings = TproxySettings::read(&transparent_proxy::defaults()).unwrap();
        for text in ["10.0.0.1/8 -j ACCEPT", "10.0.0.1/8\nCOMMIT", "10.0.0.1/99"] {
            settings.redirect.outbound.exclude_ports_for_ips = vec![text.to_owned()];
            assert!(excluded_ips(&settings.redirect.outbound, Family::V4).is_err(), "{text:?}");
        }
        for text in
            ["eth0 -j ACCEPT:10.0.0.0/8", "eth0\nCOMMIT:10.0.0.0/8", "eth0:10.0.0.0/8 -j ACCEPT", "a\":10.0.0.0/8"]
        {
            settings.redirect.vnet.networks = vec![text.to_owned()];
            assert!(virtual_networks(&settings, Family::V4).is_err(), "{text:?}");
        }
    }
}
