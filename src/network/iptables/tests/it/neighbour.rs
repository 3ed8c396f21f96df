//! Who answers when a neighbour sends raw packets. Needs root and iptables, and is skipped without them.

use std::net::{Ipv4Addr, Shutdown, TcpListener, UdpSocket};
use std::process::Command;
use std::time::Duration;

use iptables::{MachineRules, find};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Uid, setfsuid};
use serde_json::{Value, json};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use transparent_proxy::{TproxySettings, defaults, merge};

const MACHINE: Ipv4Addr = Ipv4Addr::new(10, 88, 0, 1);
const NEIGHBOUR: Ipv4Addr = Ipv4Addr::new(10, 88, 0, 2);
/// The virtual address of a service that the machine may call.
const SERVICE: Ipv4Addr = Ipv4Addr::new(241, 0, 0, 1);
const PROXY_USER: u32 = 5678;
const APPLICATION_PORT: u16 = 8080;
/// The neighbour's port in an attack.
const ATTACK_PORT: u16 = 20000;
/// A TCP option with a signature that nobody expects. TCP drops the packet without an answer, after conntrack has seen it.
const SIGNATURE: &[u8; 20] = b"\x01\x01\x13\x120123456789abcdef";

/// Who listens. The number is the time to live of its packets, by which they are told apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Listener {
    Application = 70,
    Proxy = 80,
    Neighbour = 90,
}

impl Listener {
    fn listen(self, port: u16) -> TcpListener {
        // The rules know the owner of a socket by this ID, which each thread has for itself.
        let former = setfsuid(Uid::from_raw(if self == Self::Proxy { PROXY_USER } else { 0 }));
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).unwrap();
        setfsuid(former);
        listener.set_ttl(self as u32).unwrap();
        listener
    }
}

/// A raw TCP socket. `UdpSocket` has the calls for single packets.
struct Host {
    address: Ipv4Addr,
    peer: Ipv4Addr,
    socket: UdpSocket,
    listeners: Vec<TcpListener>,
}

/// A SYN.
#[derive(Clone, Copy)]
struct Syn {
    from_port: u16,
    to: (Ipv4Addr, u16),
    sequence: u32,
    options: &'static [u8],
    data: &'static [u8],
}

const CALL: Syn =
    Syn { from_port: ATTACK_PORT, to: (MACHINE, APPLICATION_PORT), sequence: 1000, options: &[], data: &[] };

impl Host {
    /// Opens the sockets in the network namespace of the calling thread.
    fn new(address: Ipv4Addr, peer: Ipv4Addr, ports: &[(Listener, u16)]) -> Self {
        let socket = Socket::new(Domain::IPV4, Type::from(nix::libc::SOCK_RAW), Some(Protocol::TCP)).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        Self {
            address,
            peer,
            socket: socket.into(),
            listeners: ports.iter().map(|&(who, port)| who.listen(port)).collect(),
        }
    }

    fn send(&self, Syn { from_port, to, sequence, options, data }: Syn) {
        let header_words = u8::try_from(5 + options.len() / 4).unwrap();
        let ports = [from_port, to.1].map(u16::to_be_bytes);
        let rest = [header_words << 4, 0x02, 0xff, 0xff, 0, 0, 0, 0];
        let mut segment = [ports.as_flattened(), &sequence.to_be_bytes(), &[0; 4], &rest, options, data].concat();
        let len = u16::try_from(segment.len()).unwrap().to_be_bytes();
        let summed = [&self.address.octets()[..], &to.0.octets(), &[0, 6], &len, &segment].concat();
        let sum: u32 = summed.chunks(2).map(|pair| u32::from(u16::from_be_bytes([pair[0], pair[1]]))).sum();
        let checksum = !u16::try_from(sum % 0xffff).unwrap();
        segment[16..18].copy_from_slice(&checksum.to_be_bytes());
        // A rule that drops the packet makes this fail.
        drop(self.socket.send_to(&segment, (to.0, 0)));
    }

    /// Who accepts a SYN. An ordinary one follows it, and the answer to that shows that no other will come.
    fn accepted_by(&self, syn: Syn) -> Option<Listener> {
        let last = Syn { from_port: syn.from_port + 1, to: (self.peer, APPLICATION_PORT), ..CALL };
        self.send(syn);
        self.send(last);
        let mut packet = [0; 1500];
        let mut accepted = None;
        loop {
            self.socket.recv(&mut packet).expect("an answer to an ordinary SYN");
            let ttl = packet[8];
            let port = u16::from_be_bytes([packet[22], packet[23]]);
            let flags = packet[33];
            if port == last.from_port {
                return accepted;
            }
            if port == syn.from_port && flags == 0x12 {
                accepted = [Listener::Application, Listener::Proxy, Listener::Neighbour]
                    .into_iter()
                    .find(|by| *by as u8 == ttl);
            }
        }
    }
}

/// A machine with a transparent proxy, and its neighbour.
struct Network {
    machine: Host,
    neighbour: Host,
    settings: Value,
}

impl Network {
    /// Moves the calling thread into the namespace of a new machine. `None` if this kernel or user cannot do that.
    fn new(settings: Value) -> Option<Self> {
        unshare(CloneFlags::CLONE_NEWNET).ok()?;
        let machine = nix::unistd::gettid();
        let neighbour = std::thread::spawn(move || {
            unshare(CloneFlags::CLONE_NEWNET).ok()?;
            ip(&format!("link add eth0 type veth peer name eth0 netns {machine}"))?;
            set_address(NEIGHBOUR)?;
            ip(&format!("route add {SERVICE} via {MACHINE}"))?;
            Some(Host::new(NEIGHBOUR, MACHINE, &[(Listener::Neighbour, APPLICATION_PORT)]))
        });
        let neighbour = neighbour.join().unwrap()?;
        set_address(MACHINE)?;
        let ports = [(Listener::Application, APPLICATION_PORT), (Listener::Proxy, 15006), (Listener::Proxy, 15001)];
        let network = Self { machine: Host::new(MACHINE, NEIGHBOUR, &ports), neighbour, settings };
        network.install(json!({}))?;
        let ordinary = network.neighbour.accepted_by(Syn { from_port: 30000, ..CALL });
        assert_eq!(ordinary, Some(Listener::Proxy));
        Some(network)
    }

    /// Installs the rules, with further settings. The test runs as the user of an application.
    fn install(&self, further: Value) -> Option<()> {
        let mut settings = defaults();
        for over in [json!({"ipFamilyMode": "ipv4", "retry": {"maxRetries": 0}}), self.settings.clone(), further] {
            merge(&mut settings, over);
        }
        let settings = TproxySettings::read(&settings).unwrap();
        let programs = find(&Value::Null).ok()?;
        let rules = MachineRules::new(&settings, &PROXY_USER.to_string(), Some(&programs), &|_| {}).unwrap();
        rules.apply(&programs, &settings, &|_| {}).ok().map(drop)
    }
}

fn ip(arguments: &str) -> Option<()> {
    Command::new("ip").args(arguments.split(' ')).status().ok()?.success().then_some(())
}

fn set_address(address: Ipv4Addr) -> Option<()> {
    ip(&format!("address add {address}/24 dev eth0"))?;
    ip("link set lo up")?;
    ip("link set eth0 up")
}

/// Shows that an attack reaches `victim` with Kuma's rules, and nobody with ours.
fn refused(victim: Listener, attack: fn(&mut Network) -> Option<Listener>) {
    let run =
        |settings| std::thread::spawn(move || Network::new(settings).map(|mut it| attack(&mut it))).join().unwrap();
    let Some(with_kumas) = run(json!({"trustConntrack": true, "acceptRoutedTraffic": true})) else {
        return test_support::skip("needs root, network namespaces and iptables");
    };
    assert_eq!(with_kumas, Some(victim), "with Kuma's rules");
    assert_eq!(run(json!({})).expect("our rules can be installed"), None);
}

#[test]
fn a_route_leads_no_neighbour_to_an_outbound() {
    refused(Listener::Proxy, |network| network.neighbour.accepted_by(Syn { to: (SERVICE, 80), ..CALL }));
}

#[test]
fn a_syn_that_conntrack_finds_invalid_reaches_no_application() {
    refused(Listener::Application, |network| {
        network.neighbour.send(Syn { options: SIGNATURE, ..CALL });
        network.neighbour.accepted_by(Syn { sequence: CALL.sequence + (1 << 31) - 10, data: &[0; 40], ..CALL })
    });
}

#[test]
fn a_syn_that_conntrack_takes_for_a_reply_reaches_no_application() {
    refused(Listener::Application, |network| {
        network.install(json!({"redirect": {"outbound": {"excludePorts": [ATTACK_PORT]}}})).unwrap();
        let to = (NEIGHBOUR, ATTACK_PORT);
        network.machine.send(Syn { from_port: APPLICATION_PORT, to, options: SIGNATURE, ..CALL });
        network.neighbour.accepted_by(CALL)
    });
}

#[test]
fn a_syn_that_conntrack_knows_already_reaches_no_application() {
    refused(Listener::Application, |network| {
        network.install(json!({"redirect": {"inbound": {"excludePorts": [APPLICATION_PORT]}}})).unwrap();
        network.neighbour.send(Syn { options: SIGNATURE, ..CALL });
        network.install(json!({})).unwrap();
        network.neighbour.accepted_by(CALL)
    });
}

#[test]
fn a_call_that_conntrack_knows_already_reaches_no_neighbour() {
    refused(Listener::Neighbour, |network| {
        let call = Syn { to: (NEIGHBOUR, APPLICATION_PORT), ..CALL };
        // This leaves an entry behind, as a connection of the proxy does.
        network.install(json!({"redirect": {"outbound": {"excludePorts": [APPLICATION_PORT]}}})).unwrap();
        network.machine.send(Syn { options: SIGNATURE, ..call });
        assert_eq!(
            network.machine.accepted_by(call),
            Some(Listener::Neighbour),
            "an excluded port takes a repeated SYN"
        );
        let call = Syn { from_port: 25000, ..call };
        network.machine.send(Syn { options: SIGNATURE, ..call });
        network.install(json!({})).unwrap();
        network.machine.accepted_by(call)
    });
}

/// Closes the ports of the proxy, and lets an application take one of them.
fn take_port(network: &mut Network, port: u16) {
    // To drop them is not enough: a program that another test is starting has copies for a moment.
    for listener in network.machine.listeners.drain(1..) {
        SockRef::from(&listener).shutdown(Shutdown::Both).unwrap();
    }
    network.machine.listeners.push(Listener::Application.listen(port));
}

#[test]
fn another_user_at_the_inbound_port_gets_no_connection_without_syn_cookies() {
    refused(Listener::Application, |network| {
        take_port(network, 15006);
        network.install(json!({"redirect": {"inbound": {"excludePorts": [APPLICATION_PORT]}}})).unwrap();
        network.neighbour.accepted_by(Syn { to: (MACHINE, 80), ..CALL })
    });
}

#[test]
fn another_user_at_the_outbound_port_gets_no_connection() {
    fn call(network: &mut Network, syn_cookies: &str) -> Option<Listener> {
        take_port(network, 15001);
        std::fs::write("/proc/sys/net/ipv4/tcp_syncookies", syn_cookies).unwrap();
        network.install(json!({"redirect": {"outbound": {"excludePorts": [APPLICATION_PORT]}}})).unwrap();
        network.machine.accepted_by(Syn { to: (NEIGHBOUR, 80), ..CALL })
    }
    refused(Listener::Application, |network| call(network, "0"));
    // As when he keeps his queue of connections full.
    refused(Listener::Application, |network| call(network, "2"));
}

#[test]
fn a_neighbour_does_not_fill_the_queue_of_the_outbound_port() {
    refused(Listener::Proxy, |network| {
        network.install(json!({"redirect": {"inbound": {"enabled": false}}})).unwrap();
        network.neighbour.accepted_by(Syn { to: (MACHINE, 15001), ..CALL })
    });
}
