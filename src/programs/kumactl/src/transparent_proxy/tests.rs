//! Settings and rules.

mod kuma_cases;

use std::collections::BTreeMap;

use clap::Parser;
use iptables::{Family, Machine, name_servers, rules};
use transparent_proxy::{FamilyMode, TproxySettings};

use super::machine::find_user;
use crate::cli::{Cli, Command, InstallCommand};

fn machine(dns_servers: &[&str]) -> Machine {
    Machine {
        uid: "5678".to_owned(),
        loopback: "lo".to_owned(),
        dns_servers: dns_servers.iter().map(|server| (*server).to_owned()).collect(),
        has_docker_output: false,
    }
}

fn settled(line: &str, files: &[(&str, &str)], env: &[(&str, &str)]) -> anyhow::Result<TproxySettings> {
    let words = format!("kumactl install transparent-proxy {line}");
    let Command::Install { command: InstallCommand::TransparentProxy(flags) } =
        Cli::parse_from(words.split_whitespace()).command
    else {
        panic!("another command")
    };
    let files: BTreeMap<_, _> = files.iter().copied().collect();
    let env: BTreeMap<_, _> = env.iter().copied().collect();
    let missing = || std::io::Error::from(std::io::ErrorKind::NotFound);
    flags.settle(
        |file| files.get(file).map(|text| (*text).to_owned()).ok_or_else(missing),
        |name| env.get(name).map(|value| (*value).to_owned()),
    )
}

#[test]
fn flags_win_over_the_environment_and_that_over_files() {
    let file = "redirect:\n  inbound: {port: 1, excludePorts: '4,5'}\n  dns: {port: 2}\n  outbound: {port: 3}\n";
    let env = [
        ("KUMA_TRANSPARENT_PROXY_REDIRECT_DNS_PORT", "20"),
        ("KUMA_TRANSPARENT_PROXY_REDIRECT_OUTBOUND_PORT", "30"),
        ("KUMA_TRANSPARENT_PROXY_REDIRECT_INBOUND_EXCLUDE_PORTS_FOR_IPS", "1.1.1.1,::1"),
        ("KUMA_TRANSPARENT_PROXY_KUMA_DP_USER", "me"),
    ];
    let config = settled("--config a --redirect-outbound-port 300 --redirect-all-dns-traffic", &[("a", file)], &env);
    let config = config.unwrap();
    let redirect = &config.redirect;
    assert_eq!((redirect.inbound.port, redirect.dns.port, redirect.outbound.port), (1, 20, 300));
    assert_eq!(redirect.inbound.exclude_ports.0, [4, 5]);
    assert_eq!(redirect.inbound.exclude_ports_for_ips, ["1.1.1.1", "::1"]);
    assert!(redirect.dns.enabled && redirect.dns.capture_all && redirect.inbound.enabled);
    assert_eq!(config.kuma_dp_user, "me");
    assert!(!settled("--redirect-inbound=false", &[], &[]).unwrap().redirect.inbound.enabled);
}

#[test]
fn unusable_settings_are_told() {
    let lines = [
        "--exclude-inbound-ports 0",
        "--ip-family-mode ipv6",
        "--redirect-dns --redirect-all-dns-traffic",
        "--config nowhere",
    ];
    crate::testing::check_text(
        "transparent_proxy_errors",
        &lines.map(|line| format!("{line}\n  {:#}\n", settled(line, &[], &[]).unwrap_err())).concat(),
    );
}

#[test]
fn rules_without_comments_are_the_bare_ones() {
    let config = settled("--disable-comments --redirect-dns", &[], &[]).unwrap();
    let text = rules(&config, &machine(&["127.0.0.53"]), Family::V4).unwrap();
    let has = |line: &str| assert!(text.lines().any(|seen| seen == line), "{line} in\n{text}");
    has("-A OUTPUT -p tcp -j KUMA_MESH_OUTBOUND");
    has("-I OUTPUT 1 -p udp --dport 53 -m owner --uid-owner 5678 -j RETURN");
    has("-I OUTPUT 2 -d 127.0.0.53 -p udp --dport 53 -j REDIRECT --to-ports 15053");
    has("-A OUTPUT -s 127.0.0.53 -d 127.0.0.1/32 -p udp -j CT --zone 1");
    has("-A KUMA_MESH_OUTBOUND -p tcp -o lo ! -d 127.0.0.1/32 -m owner --uid-owner 5678 -j KUMA_MESH_INBOUND_REDIRECT");
    assert!(!text.contains("comment"));
    let v6 = rules(&config, &machine(&[]), Family::V6).unwrap();
    assert!(v6.contains("::6/128") && !v6.contains("--dport 53"), "{v6}");
}

#[test]
fn a_neighbour_does_not_reach_outbounds_by_a_route() {
    let config = settled("--disable-comments", &[], &[]).unwrap();
    for family in [Family::V4, Family::V6] {
        let text = rules(&config, &machine(&[]), family).unwrap();
        let first = text.lines().find_map(|line| line.strip_prefix("-A KUMA_MESH_INBOUND_REDIRECT "));
        assert_eq!(first, Some("-p tcp -m addrtype ! --dst-type LOCAL -j REDIRECT --to-ports 1"));
    }
}

#[test]
fn packets_for_which_conntrack_and_tcp_disagree_are_dropped() {
    let expected = "\
-I FORWARD 1 -p tcp -m addrtype --dst-type LOCAL -j DROP
-I INPUT 1 -p tcp -m conntrack --ctstate INVALID -j DROP
-I INPUT 2 -p tcp --syn -m conntrack --ctdir REPLY -j DROP
-I INPUT 3 -p tcp --dport 15006 -m conntrack --ctdir REPLY -j DROP
-I INPUT 4 -p tcp --dport 15001 -m conntrack --ctdir REPLY -j DROP
-I INPUT 5 ! -i lo -p tcp ! --syn --dport 1024:65535 -m conntrack --ctstate NEW -j DROP
-I OUTPUT 1 -p tcp --syn -m conntrack --ctstate INVALID -j DROP
-I OUTPUT 2 -p tcp --syn -m conntrack --ctdir REPLY -j DROP
-I OUTPUT 3 -p tcp --sport 15006 -m conntrack --ctstate NEW -j DROP
-I OUTPUT 4 -p tcp --sport 15001 -m conntrack --ctstate NEW -j DROP
-I OUTPUT 5 ! -o lo -p tcp -m owner ! --uid-owner 5678 -m conntrack --ctstate INVALID -j DROP
-I OUTPUT 6 ! -o lo -p tcp --sport 1024:65535 --tcp-flags SYN,RST NONE -m conntrack --ctdir REPLY ! --ctstate DNAT,UNTRACKED,INVALID ! --ctstatus ASSURED -j DROP
";
    for flag in ["", "--drop-invalid-packets", "--redirect-inbound=false"] {
        let config = settled(format!("--disable-comments {flag}").trim(), &[], &[]).unwrap();
        for family in [Family::V4, Family::V6] {
            let text = rules(&config, &machine(&[]), family).unwrap();
            assert!(text.split_once("* mangle\n").unwrap().1.starts_with(expected), "{flag}: {text}");
            assert!(text.starts_with("* raw\n-I PREROUTING 1 ! -i lo -p tcp -m addrtype --src-type LOCAL -j DROP\n"));
            assert_eq!(text.contains("-I POSTROUTING 1 ! -o lo -s ::/96 -p tcp -j DROP"), family == Family::V6);
        }
    }
}

#[test]
fn no_entry_in_conntrack_keeps_a_connection_or_a_query_from_being_redirected() {
    let flags = "--disable-comments --exclude-inbound-ports 22 --exclude-outbound-ports 25 --exclude-outbound-ips 10.1.0.0/16 \
                 --redirect-dns --skip-dns-conntrack-zone-split";
    let text = rules(&settled(flags, &[], &[]).unwrap(), &machine(&["10.0.0.2"]), Family::V4).unwrap();
    let expected = "\
-I OUTPUT 7 -p udp ! --sport 53 --dport 53 -m conntrack --ctdir REPLY -j DROP
-I INPUT 1 ! -i lo -d 127.0.0.0/8 -m conntrack ! --ctstate SNAT -j DROP
-I POSTROUTING 1 ! -o lo -s 127.0.0.0/8 -p tcp -m conntrack --ctdir REPLY -j DROP
-I POSTROUTING 2 ! -o lo -s 127.0.0.6/32 -p tcp -j DROP
-I POSTROUTING 3 ! -o lo -p tcp -m conntrack --ctstate DNAT --ctdir ORIGINAL --ctreplsrcport 1 -j DROP
-I POSTROUTING 4 ! -o lo -p tcp -m conntrack --ctstate DNAT --ctdir ORIGINAL --ctreplsrcport 15006 -j DROP
-I POSTROUTING 5 ! -o lo -p tcp -m conntrack --ctstate DNAT --ctdir ORIGINAL --ctreplsrcport 15001 -j DROP
-N KUMA_MESH_INBOUND
-I INPUT 1 ! -i lo -p tcp --syn -m conntrack ! --ctstate DNAT,UNTRACKED --ctstatus CONFIRMED -j KUMA_MESH_INBOUND
-A KUMA_MESH_INBOUND -p tcp --dport 22 -j RETURN
-A KUMA_MESH_INBOUND -p tcp -j DROP
-N KUMA_MESH_OUTBOUND
-I OUTPUT 1 ! -o lo -p tcp --syn -m conntrack ! --ctstate DNAT,UNTRACKED --ctstatus CONFIRMED -j KUMA_MESH_OUTBOUND
-I OUTPUT 2 -p udp --dport 53 -m conntrack --ctstatus CONFIRMED ! --ctreplsrcport 15053 -j KUMA_MESH_OUTBOUND
-A KUMA_MESH_OUTBOUND -d 10.1.0.0/16 -j RETURN
-A KUMA_MESH_OUTBOUND -m owner --uid-owner 5678 -j RETURN
-A KUMA_MESH_OUTBOUND -p tcp --dport 53 -j RETURN
-A KUMA_MESH_OUTBOUND -d 10.0.0.2 -p udp -j DROP
-A KUMA_MESH_OUTBOUND -p tcp --dport 25 -j RETURN
-A KUMA_MESH_OUTBOUND -p tcp -j DROP
-I OUTPUT 1 -p tcp --sport 15006 -m owner --socket-exists ! --uid-owner 5678 -j DROP
-I OUTPUT 2 -p tcp --sport 15001 -m owner --socket-exists ! --uid-owner 5678 -j DROP
-I OUTPUT 3 -p udp --sport 15053 -m owner --socket-exists ! --uid-owner 5678 -j DROP
-I OUTPUT 4 -p tcp --sport 15001 --tcp-flags SYN,ACK SYN,ACK -m owner ! --uid-owner 5678 -j DROP
-I INPUT 1 ! -i lo -p tcp --dport 15001 -m conntrack ! --ctstate DNAT -j DROP
COMMIT
";
    assert!(text.ends_with(expected), "{text}");
}

#[test]
fn neighbours_and_containers_do_not_reach_loopback() {
    let flags = "--disable-comments --vnet docker0:172.17.0.0/16 --vnet docker0:fd00::/64";
    let config = settled(flags, &[], &[]).unwrap();
    for (family, network) in [(Family::V4, "127.0.0.0/8"), (Family::V6, "::/96")] {
        let text = rules(&config, &machine(&[]), family).unwrap();
        let (_, text) = text.split_once("* nat\n").unwrap();
        for place in ["-A KUMA_MESH_INBOUND ", "-I PREROUTING 1 "] {
            let first = text.lines().find_map(|line| line.strip_prefix(place));
            assert_eq!(first, Some(&*format!("-d {network} -p tcp -j REDIRECT --to-ports 1")), "{text}");
        }
    }
}

#[test]
fn only_virtual_networks_reach_the_dns_server() {
    let config = settled("--disable-comments --redirect-dns --vnet docker0:172.17.0.0/16", &[], &[]).unwrap();
    let text = rules(&config, &machine(&[]), Family::V4).unwrap();
    let place = |rule: &str| text.find(rule).unwrap_or_else(|| panic!("{rule}: {text}"));
    for protocol in ["udp", "tcp"] {
        let closing = place(&format!("-p {protocol} --dport 15053 -j REDIRECT --to-ports 1"));
        assert!(closing < place("-p tcp -j KUMA_MESH_INBOUND\n"), "{text}");
    }
}

#[test]
fn the_machine_is_read() {
    let users = "root:x:0:0::/:/bin/sh\nkuma-dp:x:5678:5678::/:/bin/false\n";
    assert_eq!(find_user(users, "kuma-dp").as_deref(), Some("5678"));
    assert_eq!(find_user(users, "5678").as_deref(), Some("5678"));
    assert_eq!(find_user(users, "nobody"), None);
    let resolv = "search x\nnameserver 10.0.0.2\n nameserver fd00::2 \noptions ndots:5\n";
    assert_eq!(format!("{:?}", name_servers(resolv)), "[10.0.0.2, fd00::2]");
}

/// The flags with which the injector starts it.
#[test]
fn the_validator_takes_the_settings_of_a_pod() {
    let line =
        "kumactl install transparent-proxy-validator --config-file=/tmp/.kumactl --transparent-proxy-config=/a.yaml";
    let Command::Install { command: InstallCommand::TransparentProxyValidator(flags) } =
        Cli::parse_from(line.split_whitespace()).command
    else {
        panic!("another command")
    };
    let text = "ipFamilyMode: ipv4\nredirect: {inbound: {port: 1500}}\n";
    let read =
        |file: &str| if file == "/a.yaml" { Ok(text.to_owned()) } else { Err(std::io::ErrorKind::NotFound.into()) };
    assert_eq!(flags.settle(read).unwrap(), (FamilyMode::Ipv4, 1500));
}
