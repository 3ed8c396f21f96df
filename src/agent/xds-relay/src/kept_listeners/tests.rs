//! The listeners and parts that Envoy gets. Names are short here: `db_a` is the port `a` of the Service `db`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use envoy_types::pb::envoy::config::core::v3::socket_address::PortSpecifier;
use envoy_types::pb::envoy::config::core::v3::{self as core, ExtensionConfigSource, TypedExtensionConfig, address};
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, Rds};
use envoy_types::pb::google::protobuf::BoolValue;
use prost::Message;

use super::listeners::{AddressUse, ListenerTable, RETURN_WAIT};
use crate::messages::{
    DiscoveryRequest, DiscoveryResponse, FILTERS, LISTENERS, ResourceId, encode_resource, pack, read_address,
    read_content, unpack,
};

const PREFIX: &str = "kri_msvc_default_east_shop_";

/// The workload has connections to `10.0.0.1` if this is true. Envoy lacks the listener at `10.0.0.9`.
struct Connected(bool);

impl AddressUse for Connected {
    fn is_loaded(&self, address: SocketAddr) -> bool {
        address.ip().to_string() != "10.0.0.9"
    }

    fn is_connected(&self, address: SocketAddr) -> bool {
        self.0 && address.ip().to_string() == "10.0.0.1"
    }
}

/// `NAME@HOST` is a TCP listener at `10.0.0.HOST`, and `NAME@HOST/ROLE` one with another filter.
fn build_listener(text: &str) -> Bytes {
    let (short, rest) = text.split_once('@').unwrap();
    let (host, role) = rest.split_once('/').unwrap_or((rest, "tcp"));
    let name = format!("{PREFIX}{short}");
    let port_specifier = Some(PortSpecifier::PortValue(80));
    let socket = core::SocketAddress { address: format!("10.0.0.{host}"), port_specifier, ..Default::default() };
    let config_type = Some(ConfigType::ConfigDiscovery(ExtensionConfigSource::default()));
    let filters = vec![Filter { name: format!("{name}/{role}"), config_type }];
    let listener = Listener {
        name: name.clone(),
        stat_prefix: name.clone(),
        address: Some(core::Address { address: Some(address::Address::SocketAddress(socket)) }),
        bind_to_port: Some(BoolValue { value: false }),
        filter_chains: vec![FilterChain { filters, ..Default::default() }],
        ..Default::default()
    };
    encode_resource(name, text.to_owned(), &listener)
}

fn lengthen(names: &str) -> Vec<String> {
    names.split_whitespace().map(|name| format!("{PREFIX}{name}")).collect()
}

fn shorten(added: impl IntoIterator<Item = String>, removed: &[String]) -> String {
    let words = removed.iter().map(|name| format!("-{name}")).chain(added);
    Vec::from_iter(words).join(" ").replace(PREFIX, "")
}

fn describe_listeners(response: Bytes) -> String {
    let response = DiscoveryResponse::decode(response).unwrap();
    let describe = |resource: &Bytes| {
        let listener = read_content::<Listener>(resource).unwrap();
        assert_eq!(listener.name, ResourceId::read(resource).name);
        format!("{}@{}", listener.name, read_address(&listener).unwrap().ip()).replace("@10.0.0.", "@")
    };
    shorten(response.resources.iter().map(describe), &response.removed)
}

impl ListenerTable {
    fn start() -> Self {
        let mut table = Self::default();
        table.request(&DiscoveryRequest { type_url: LISTENERS.into(), ..Default::default() });
        table
    }

    fn request(&mut self, request: &DiscoveryRequest) -> DiscoveryRequest {
        DiscoveryRequest::decode(self.translate_request(request.encode_to_vec().into())).unwrap()
    }

    /// Returns what the control plane gets.
    fn subscribe(&mut self, added: &str, removed: &str) -> String {
        let subscribe = lengthen(added);
        let unsubscribe = lengthen(removed);
        let sent =
            self.request(&DiscoveryRequest { type_url: FILTERS.into(), subscribe, unsubscribe, ..Default::default() });
        shorten(sent.subscribe, &sent.unsubscribe)
    }

    /// A word with `-` is a removal. Returns what Envoy gets.
    fn change(&mut self, words: &str) -> String {
        let removed = words.split(' ').filter_map(|word| word.strip_prefix('-')).flat_map(lengthen).collect();
        let resources = words.split(' ').filter(|word| !word.starts_with('-')).map(build_listener).collect();
        let response = DiscoveryResponse {
            type_url: LISTENERS.into(),
            nonce: "1".into(),
            resources,
            removed,
            ..Default::default()
        };
        describe_listeners(self.translate_response(response.encode_to_vec().into(), &Connected(true)))
    }

    /// Sends a connection manager. Returns the names of its copies, each with its routes.
    fn send_filter(&mut self, listener: &str) -> String {
        let name = format!("{PREFIX}{listener}/http");
        let rds = Rds { route_config_name: format!("{PREFIX}{listener}"), ..Default::default() };
        let hcm = HttpConnectionManager { route_specifier: Some(RouteSpecifier::Rds(rds)), ..Default::default() };
        let filter = TypedExtensionConfig { name: name.clone(), typed_config: Some(pack(&hcm)) };
        let resources = vec![encode_resource(name, "1".into(), &filter)];
        let response = DiscoveryResponse { type_url: FILTERS.into(), resources, ..Default::default() };
        let copies =
            DiscoveryResponse::decode(self.translate_response(response.encode_to_vec().into(), &Connected(true)));
        let describe = |resource: &Bytes| {
            let filter = read_content::<TypedExtensionConfig>(resource).unwrap();
            let routes = unpack::<HttpConnectionManager>(&filter.typed_config.unwrap()).unwrap().route_specifier;
            let Some(RouteSpecifier::Rds(rds)) = routes else { panic!("{routes:?}") };
            format!("{}>{}", filter.name, rds.route_config_name)
        };
        shorten(copies.unwrap().resources.iter().map(describe), &[])
    }
}

#[test]
fn envoy_keeps_a_listener_only_for_its_own_service() {
    for (what, changes) in [
        ("a rename and its end", &[("db_a@1", "db_a@1"), ("-db_a db_b@1", ""), ("-db_b db_a@1", "")][..]),
        ("a rename without connections", &[("db_a@2", "db_a@2"), ("-db_a db_b@2", ""), ("-db_b", "-db_a")]),
        ("a rename of a withheld port", &[("db_a@9", "db_a@9"), ("-db_a db_b@9", "-db_a db_b@9")]),
        ("a rename with another protocol", &[("db_a@1", "db_a@1"), ("-db_a db_b@1/http", "db_a@1")]),
        (
            "a later protocol",
            &[
                ("db_a@1", "db_a@1"),
                ("-db_a db_b@1", ""),
                ("db_b@1/http", "db_a@1"),
                ("-db_b web_a@1", "-db_a web_a@1"),
            ],
        ),
        ("another use of the name", &[("db_a@1", "db_a@1"), ("-db_a db_b@1", ""), ("db_a@2", "-db_a db_a@2 db_b@1")]),
        ("an exchange of names", &[("db_a@1 db_b@2", "db_a@1 db_b@2"), ("-db_a -db_b db_a@2 db_b@1", "")]),
        ("a return", &[("db_a@1", "db_a@1"), ("-db_a", ""), ("db_a@1", "")]),
        ("a return elsewhere", &[("db_a@1", "db_a@1"), ("-db_a", ""), ("db_a@2", "db_a_10.0.0.2:80@2")]),
        (
            "a move, an update and a removal",
            &[
                ("db_a@1", "db_a@1"),
                ("db_a@2", "db_a_10.0.0.2:80@2"),
                ("db_a@2/http", "db_a_10.0.0.2:80@2"),
                ("-db_a", "-db_a_10.0.0.2:80"),
            ],
        ),
        ("a move without connections", &[("db_a@2", "db_a@2"), ("db_a@3", "db_a@3"), ("-db_a", "-db_a")]),
        ("another owner of the address", &[("db_a@1", "db_a@1"), ("-db_a", ""), ("web_a@1", "-db_a web_a@1")]),
        (
            "the address of a Pod",
            &[("db-0-87ff74c98_a@1", "db-0-87ff74c98_a@1"), ("-db-0-87ff74c98_a", "-db-0-87ff74c98_a")],
        ),
    ] {
        let mut table = ListenerTable::start();
        for (change, expected) in changes {
            assert_eq!(table.change(change), *expected, "{what}: {change}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_listener_ends_with_its_connections_or_with_its_service() {
    for (change, is_connected, waits, expected) in [
        ("-db_a", true, false, None),
        ("-db_a", true, true, Some("-db_a")),
        ("db_a@2", true, true, None),
        ("-db_a db_b@2", true, true, None),
        ("db_a@2", false, false, Some("-db_a")),
    ] {
        let mut table = ListenerTable::start();
        table.change("db_a@1 web_a@3");
        table.change(change);
        if waits {
            tokio::time::advance(RETURN_WAIT).await;
        }
        assert_eq!(
            table.release_idle(&Connected(is_connected)).map(describe_listeners).as_deref(),
            expected,
            "{change}"
        );
        assert_eq!(table.has_removed(), expected.is_none(), "{change}");
    }
}

#[test]
fn a_renamed_listener_gets_the_parts_of_its_successor_for_as_long_as_it_asks() {
    let mut table = ListenerTable::start();
    table.change("db_a@1/http");
    assert_eq!(table.subscribe("db_a/http", ""), "db_a/http");
    table.change("-db_a db_b@1/http");
    let own = table.own_requests.pop().unwrap();
    assert_eq!(shorten(own.subscribe, &own.unsubscribe), "-db_a/http db_b/http");
    assert_eq!(table.send_filter("db_a"), "");
    assert_eq!(table.send_filter("db_b"), "db_a/http>db_a");

    assert_eq!(table.subscribe("db_b/http", ""), "db_b/http");
    assert_eq!(table.send_filter("db_b"), "db_a/http>db_a db_b/http>db_b");
    assert_eq!(table.subscribe("", "db_a/http"), "");
    assert_eq!(table.subscribe("db_a/http", "db_b/http"), "-db_b/http db_a/http");
}

#[test]
fn a_new_stream_reports_the_names_of_the_control_plane() {
    let versions = |pairs: &[(&str, &str)]| {
        BTreeMap::from_iter(pairs.iter().map(|(name, version)| (format!("{PREFIX}{name}"), (*version).to_owned())))
    };
    let mut table = ListenerTable::start();
    table.change("db_a@2 web_a@1 lost_a@3");
    table.change("-db_a -web_a db_b@2");
    table.open_stream();
    let initial_versions = versions(&[("db_a", "db_a@2"), ("web_a", "web_a@1"), ("lost_a", "older")]);
    let sent = table.request(&DiscoveryRequest { type_url: LISTENERS.into(), initial_versions, ..Default::default() });
    assert_eq!(sent.initial_versions, versions(&[("db_b", "db_b@2"), ("lost_a", "older")]));
    assert_eq!(table.change("-lost_a lost_b@3"), "-lost_a lost_b@3");
}

#[test]
fn a_listener_that_envoy_may_have_rejected_is_updated_at_its_rename() {
    let mut table = ListenerTable::start();
    table.change("db_a@2");
    table.request(&DiscoveryRequest {
        type_url: LISTENERS.into(),
        nonce: "1".into(),
        error: Some(Vec::new()),
        ..Default::default()
    });
    assert_eq!(table.change("-db_a db_b@2"), "db_a@2");
}
