//! The filter between a small control plane and the model of Envoy, with messages that arrive in any order.

mod control_plane;
mod envoy;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use proptest::prelude::*;

use self::control_plane::{ControlPlane, SERVICES, address_of, name_service};
use self::envoy::EncodedEnvoy;
use super::filter::{FilterAction, ServiceFilter};
use super::resources::list_mentions;

#[derive(Clone, Debug)]
enum Event {
    /// Adds a service, or changes its endpoints and filter, and routes it to the second one.
    Write(usize, usize),
    Remove(usize),
    Use(usize),
    Sample(usize),
    Enable(bool),
    Disconnect,
    Reconnect,
    /// Delivers the next message on one of the four links.
    Deliver(usize),
}

fn any_event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (0..SERVICES, 0..SERVICES).prop_map(|(service, backend)| Event::Write(service, backend)),
        2 => (0..SERVICES).prop_map(Event::Remove),
        2 => (0..SERVICES).prop_map(Event::Use),
        1 => (0..SERVICES).prop_map(Event::Sample),
        1 => prop::bool::weighted(0.8).prop_map(Event::Enable),
        1 => Just(Event::Disconnect),
        3 => Just(Event::Reconnect),
        120 => (0..4_usize).prop_map(Event::Deliver),
    ]
}

#[derive(Default)]
struct Simulation {
    control_plane: ControlPlane,
    filter: ServiceFilter,
    envoy: EncodedEnvoy,
    /// From the control plane, to Envoy, from Envoy, and to the control plane.
    links: [VecDeque<Bytes>; 4],
    is_connected: bool,
    used: BTreeSet<SocketAddr>,
    unloaded: BTreeSet<SocketAddr>,
}

impl Simulation {
    fn start() -> Self {
        let mut simulation = Self::default();
        (0..SERVICES / 2).for_each(|service| simulation.control_plane.write(service, service));
        simulation.reopen(true);
        simulation.settle();
        simulation
    }

    fn apply(&mut self, event: &Event) {
        match *event {
            Event::Write(service, backend) => self.control_plane.write(service, backend),
            Event::Remove(service) => self.control_plane.remove(service),
            Event::Sample(service) => self.control_plane.sample = service,
            Event::Enable(is_enabled) => self.control_plane.is_disabled = !is_enabled,
            Event::Use(service) => {
                self.used.insert(address_of(service));
                self.filter.mark_used(&self.used);
            }
            Event::Disconnect => self.reopen(false),
            Event::Reconnect if !self.is_connected => self.reopen(true),
            Event::Reconnect => {}
            Event::Deliver(link) => self.deliver(link),
        }
        self.collect();
    }

    /// As `filter_stream` does, ends the stream only after the running loads.
    fn reopen(&mut self, is_connected: bool) {
        self.is_connected = false;
        self.links[0].clear();
        self.links[3].clear();
        while self.filter.is_loading() {
            self.settle();
            self.filter.stop_waiting();
        }
        self.collect();
        // Envoy applies what it has received, but its answers are lost.
        std::mem::take(&mut self.links[1]).into_iter().for_each(|response| drop(self.envoy.receive(response)));
        self.is_connected = is_connected;
        self.control_plane.forget_stream();
        self.filter.open_stream(&self.used);
        self.links[2] = self.envoy.connect().into();
    }

    fn deliver(&mut self, link: usize) {
        let Some(message) = self.links[link].pop_front() else { return };
        match link {
            0 => self.filter.read_response(message),
            1 => self.links[2].extend(self.envoy.receive(message)),
            2 => self.filter.read_request(message),
            _ => self.control_plane.read_request(message),
        }
    }

    fn collect(&mut self) {
        for action in self.filter.take_actions() {
            match action {
                FilterAction::ToEnvoy(response) => self.links[1].push_back(response),
                FilterAction::ToControlPlane(request) => self.links[3].extend(self.is_connected.then_some(request)),
                FilterAction::Reconnect(why) => panic!("Envoy has rejected a resource: {why}"),
                FilterAction::Forget(addresses) => self.used.retain(|address| !addresses.contains(address)),
            }
        }
        self.links[0].extend(self.control_plane.list_responses());
        if let Some(unloaded) = self.filter.take_unloaded() {
            // A held connection continues now.
            for address in self.unloaded.difference(&unloaded).filter(|it| !self.control_plane.was_removed(**it)) {
                assert!(self.envoy.serves(*address), "{address} is released too early");
            }
            self.unloaded = unloaded;
        }
    }

    fn settle(&mut self) {
        self.collect();
        while let Some(link) = self.links.iter().position(|link| !link.is_empty()) {
            self.deliver(link);
            self.collect();
        }
    }

    /// Checks a settled simulation.
    fn check(&self) {
        assert!(!self.filter.is_loading() && self.control_plane.is_answered());
        for service in self.control_plane.list_services() {
            let address = address_of(service);
            let is_needed = self.used.contains(&address) || self.control_plane.requires(service);
            assert!(!is_needed || !self.unloaded.contains(&address), "{service} is not loaded");
            assert_eq!(self.envoy.serves(address), !self.unloaded.contains(&address), "{service}");
            assert!(self.envoy.serves(address) || self.envoy.holds(address), "{service} takes the passthrough");
        }
        for (kind, name, version) in self.envoy.list_resources() {
            assert_eq!(Some(version), self.control_plane.find_version(kind, &name), "{kind:?} {name}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn any_order_ends_with_the_newest_version_of_each_used_service(events in prop::collection::vec(any_event(), 0..600)) {
        let mut simulation = Simulation::start();
        events.iter().for_each(|event| simulation.apply(event));
        simulation.apply(&Event::Reconnect);
        simulation.settle();
        simulation.check();
        // The remaining services are loaded from what was stored.
        simulation.apply(&Event::Disconnect);
        (0..SERVICES).for_each(|service| simulation.apply(&Event::Use(service)));
        simulation.settle();
        simulation.check();
    }
}

#[test]
fn envoy_gets_only_the_sample_the_used_service_and_its_backend() {
    let mut simulation = Simulation::start();
    for event in [Event::Write(1, 2), Event::Use(1)] {
        simulation.apply(&event);
        simulation.settle();
    }
    let list = |kind| Vec::from_iter(simulation.envoy.model.has(kind).into_keys().filter(|it| it.starts_with("kri_")));
    assert_eq!(list(envoy_model::Type::Listener), [0, 1].map(|service| name_service(service).into()));
    assert_eq!(list(envoy_model::Type::Cluster), [0, 1, 2].map(|service| name_service(service).into()));
}

#[test]
fn a_new_stream_is_sent_nothing_that_the_filter_has() {
    let mut simulation = Simulation::start();
    let before = simulation.control_plane.sent_resources;
    simulation.reopen(true);
    simulation.settle();
    assert_eq!(simulation.control_plane.sent_resources, before);
}

#[test]
fn a_service_that_a_rejected_passthrough_does_not_hold_is_loaded() {
    let mut simulation = Simulation::start();
    simulation.envoy.rejects_passthrough = true;
    simulation.apply(&Event::Write(SERVICES - 1, 0));
    simulation.settle();
    assert!(simulation.envoy.serves(address_of(SERVICES - 1)) && !simulation.envoy.serves(address_of(1)));
}

#[test]
fn names_are_found_in_any_field() {
    let mentions = list_mentions(b"\x0a\x0bkri_msvc_a_1\x12\x20call('kri_mzsvc_b_2') kri_extsvc_c");
    assert_eq!(Vec::from_iter(mentions), ["kri_msvc_a_1", "kri_mzsvc_b_2')"]);
}
