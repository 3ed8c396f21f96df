//! An IP address or a range of them, as lists of clients and of trusted proxies name it.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::violation::Violations;

/// Reads `10.0.0.1`, `10.0.0.0/8` or their IPv6 forms. The bits after the prefix are cleared.
pub fn parse(text: &str) -> Option<IpNet> {
    text.parse::<IpAddr>().map(IpNet::from).or_else(|_| text.parse::<IpNet>()).ok().map(|range| range.trunc())
}

/// Whether an address is in one of these ranges.
pub fn contains(ranges: &[String], address: IpAddr) -> bool {
    ranges.iter().filter_map(|text| parse(text)).any(|range| range.contains(&address.to_canonical()))
}

pub(crate) fn check(violations: &mut Violations, path: &str, ranges: &[String]) {
    for (index, text) in ranges.iter().enumerate() {
        let field = format!("{path}[{index}]");
        match parse(text) {
            None => violations.add(field, "must be one IP address, or one range such as 192.0.2.0/24"),
            // Proxies see these clients with their IPv4 address, so the entry would never match.
            Some(range) if range.addr().to_canonical() != range.addr() => {
                violations.add(field, format!("must be written as IPv4: {}", range.addr().to_canonical()));
            }
            Some(_) => {}
        }
    }
}
