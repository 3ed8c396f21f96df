//! Finds the containers that serve declared ports, in the rules of Docker.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// The value of an option in a rule of `iptables-save`.
pub(crate) fn find_option<'a>(rule: &'a str, name: &str) -> Option<&'a str> {
    rule.split(' ').skip_while(|word| *word != name).nth(1)
}

/// The socket and the bridge of each container to which Docker publishes one of the ports.
pub(super) fn find_containers(saved: &str, ports: &BTreeSet<u16>) -> BTreeMap<SocketAddr, String> {
    let rules = || saved.lines().filter(|line| line.starts_with("-A DOCKER "));
    let published = rules().filter_map(|rule| {
        find_option(rule, "--dport")?.parse().ok().filter(|port| ports.contains(port))?;
        let socket: SocketAddr = find_option(rule, "--to-destination")?.parse().ok()?;
        let destination = format!("{}/{}", socket.ip(), if socket.is_ipv4() { 32 } else { 128 });
        let mut accepting = rules().filter(|rule| find_option(rule, "-d") == Some(&destination));
        Some((socket, accepting.find_map(|rule| find_option(rule, "-o"))?.to_owned()))
    });
    published.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_containers_behind_declared_ports_are_found() {
        let saved = "-A DOCKER -d 172.17.0.2/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT\n\
                     -A DOCKER -d 172.17.0.3/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 7001 -j ACCEPT\n\
                     -A DOCKER ! -i docker0 -p tcp -m tcp --dport 7001 -j DNAT --to-destination 172.17.0.2:80\n\
                     -A DOCKER ! -i docker0 -p tcp -m tcp --dport 7002 -j DNAT --to-destination 172.17.0.3:7001";
        assert_eq!(
            find_containers(saved, &[7001].into()),
            [(([172, 17, 0, 2], 80).into(), "docker0".to_owned())].into()
        );
    }
}
