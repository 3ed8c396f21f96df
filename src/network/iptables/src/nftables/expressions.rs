//! Builds a rule of nftables. Each match loads a value into a register, and compares that.
//!
//! The numbers of attributes and keys are those of `linux/netfilter/nf_tables.h`.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use nix::libc;

use super::netlink::Attributes;
use crate::exclusions::Family;

/// The first register of four bytes. A longer value continues in the next ones.
const REGISTER: u32 = libc::NFT_REG32_00 as u32;
/// The index of the loopback interface, whatever its name.
const LOOPBACK: u32 = 1;
const TCP_PORT_OFFSET: u32 = 2;
const TCP_FLAGS_OFFSET: u32 = 13;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;
const SOCKET_TRANSPARENT: u32 = 0;
const SOCKET_WILDCARD: u32 = 2;
/// The bit `IPS_DST_NAT` in the status of a connection.
const DESTINATION_NAT: u32 = 1 << 5;

/// One of the two addresses of a packet.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Source,
    Destination,
}

/// The name of a set of addresses with ports. The kernel has a set for each address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SocketSet(pub(crate) &'static str);

impl SocketSet {
    pub(super) fn name(self, family: Family) -> String {
        format!("{}_{}", self.0, if family == Family::V4 { "v4" } else { "v6" })
    }
}

/// The matches of a rule. A verdict completes it.
#[derive(Debug, Default)]
pub(crate) struct Expressions(Attributes);

impl Expressions {
    pub(crate) fn match_from_loopback(self) -> Self {
        self.load_meta(libc::NFT_META_IIF).require(&LOOPBACK.to_ne_bytes())
    }

    pub(crate) fn match_to_loopback(self) -> Self {
        self.load_meta(libc::NFT_META_OIF).require(&LOOPBACK.to_ne_bytes())
    }

    pub(crate) fn match_from(self, interface: &str) -> Self {
        self.compare_interface(libc::NFT_CMP_EQ, interface)
    }

    pub(crate) fn match_not_from(self, interface: &str) -> Self {
        self.compare_interface(libc::NFT_CMP_NEQ, interface)
    }

    fn compare_interface(self, operator: i32, interface: &str) -> Self {
        let mut name = interface.as_bytes().to_vec();
        name.resize(libc::IFNAMSIZ, 0);
        self.load_meta(libc::NFT_META_IIFNAME).compare(operator, &name)
    }

    pub(crate) fn match_source(self, address: IpAddr) -> Self {
        self.load_address(Family::from_address(address), End::Source).require(&encode_ip(address))
    }

    pub(crate) fn match_user(self, uid: u32) -> Self {
        self.load_meta(libc::NFT_META_SKUID).require(&uid.to_ne_bytes())
    }

    /// Matches the first packet of a TCP connection. It must come before the matches of ports.
    pub(crate) fn match_syn(self) -> Self {
        let tcp = self.load_meta(libc::NFT_META_L4PROTO).require(&[libc::IPPROTO_TCP as u8]);
        let flags = tcp.load_payload(libc::NFT_PAYLOAD_TRANSPORT_HEADER, TCP_FLAGS_OFFSET, 1, REGISTER);
        flags.mask(&[SYN | ACK]).require(&[SYN])
    }

    pub(crate) fn match_port(self, port: u16) -> Self {
        self.load_port(REGISTER).require(&port.to_be_bytes())
    }

    pub(crate) fn match_destination(self, network: IpNet) -> Self {
        let address = self.load_address(Family::from_address(network.addr()), End::Destination);
        address.mask(&encode_ip(network.netmask())).require(&encode_ip(network.network()))
    }

    /// Matches the addresses and ports in a set, whose keys are from [`encode_socket`].
    pub(crate) fn match_destination_in(self, set: SocketSet, family: Family) -> Self {
        let key = self.load_address(family, End::Destination).load_port(REGISTER + address_len(family) / 4);
        key.add("lookup", |lookup| lookup.add_text(1, &set.name(family)).add_number(2, REGISTER))
    }

    /// The second match is true for each socket, but not for the remains of a connection in `TIME_WAIT`. The kernel would pass a
    /// SYN for those on to the listener of the application.
    pub(crate) fn match_transparent_socket(self) -> Self {
        let transparent = self.load_socket(SOCKET_TRANSPARENT).require(&[1]);
        transparent.load_socket(SOCKET_WILDCARD).compare(libc::NFT_CMP_LTE, &[1])
    }

    /// Matches unless NAT has changed the destination.
    pub(crate) fn match_untranslated(self) -> Self {
        let status = self.add("ct", |ct| ct.add_number(1, REGISTER).add_number(2, libc::NFT_CT_STATUS as u32));
        status.mask(&DESTINATION_NAT.to_ne_bytes()).require(&[0; 4])
    }

    /// Matches the destination port before NAT.
    pub(crate) fn match_original_port(self, port: u16) -> Self {
        let key = libc::NFT_CT_PROTO_DST as u32;
        self.add("ct", |ct| ct.add_number(1, REGISTER).add_number(2, key).add_bytes(3, &[0]))
            .require(&port.to_be_bytes())
    }

    /// Leaves the packet to the other tables.
    pub(crate) fn accept(self) -> Attributes {
        self.finish(libc::NF_ACCEPT)
    }

    pub(crate) fn discard(self) -> Attributes {
        self.finish(libc::NF_DROP)
    }

    /// Sends the connection to this port of the machine.
    pub(crate) fn redirect(self, port: u16) -> Attributes {
        let loaded = self.add("immediate", |it| it.add_number(1, REGISTER).add_data(2, &port.to_be_bytes()));
        loaded.add("redir", |redirect| redirect.add_number(1, REGISTER)).0
    }

    fn finish(self, code: i32) -> Attributes {
        let verdict = Attributes::default().add_nested(2, Attributes::default().add_number(1, code as u32));
        self.add("immediate", |it| it.add_number(1, libc::NFT_REG_VERDICT as u32).add_nested(2, verdict)).0
    }

    fn load_meta(self, key: i32) -> Self {
        self.add("meta", |meta| meta.add_number(1, REGISTER).add_number(2, key as u32))
    }

    fn load_socket(self, key: u32) -> Self {
        self.add("socket", |socket| socket.add_number(1, key).add_number(2, REGISTER))
    }

    fn load_port(self, register: u32) -> Self {
        self.load_payload(libc::NFT_PAYLOAD_TRANSPORT_HEADER, TCP_PORT_OFFSET, 2, register)
    }

    /// Also ends the rule for a packet of the other family.
    fn load_address(self, family: Family, end: End) -> Self {
        let (protocol, source_offset) = match family {
            Family::V4 => (libc::NFPROTO_IPV4, 12),
            Family::V6 => (libc::NFPROTO_IPV6, 8),
        };
        let offset = source_offset + if end == End::Destination { address_len(family) } else { 0 };
        let of_family = self.load_meta(libc::NFT_META_NFPROTO).require(&[protocol as u8]);
        of_family.load_payload(libc::NFT_PAYLOAD_NETWORK_HEADER, offset, address_len(family), REGISTER)
    }

    fn load_payload(self, header: i32, offset: u32, len: u32, register: u32) -> Self {
        self.add("payload", |payload| {
            payload.add_number(1, register).add_number(2, header as u32).add_number(3, offset).add_number(4, len)
        })
    }

    fn mask(self, mask: &[u8]) -> Self {
        self.add("bitwise", |bitwise| {
            let in_place = bitwise.add_number(1, REGISTER).add_number(2, REGISTER).add_number(3, mask.len() as u32);
            in_place.add_data(4, mask).add_data(5, &vec![0; mask.len()])
        })
    }

    fn require(self, value: &[u8]) -> Self {
        self.compare(libc::NFT_CMP_EQ, value)
    }

    fn compare(self, operator: i32, value: &[u8]) -> Self {
        self.add("cmp", |cmp| cmp.add_number(1, REGISTER).add_number(2, operator as u32).add_data(3, value))
    }

    fn add(self, name: &str, fill: impl FnOnce(Attributes) -> Attributes) -> Self {
        Self(self.0.add_element(Attributes::default().add_text(1, name).add_nested(2, fill(Attributes::default()))))
    }
}

/// The key of a destination in a set. The port fills a whole register.
pub(super) fn encode_socket(socket: &SocketAddr) -> Vec<u8> {
    [&encode_ip(socket.ip())[..], &socket.port().to_be_bytes(), &[0; 2]].concat()
}

fn encode_ip(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

fn address_len(family: Family) -> u32 {
    match family {
        Family::V4 => 4,
        Family::V6 => 16,
    }
}
