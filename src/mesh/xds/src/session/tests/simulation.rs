//! Any interleaving of offers, deliveries, refusals, lost interest and reconnects, against a model of Envoy:
//! it ends with the newest configuration or a reported refusal, and nothing waits for a timeout.

use std::collections::{BTreeMap, VecDeque};

use envoy_model::{Content, Envoy, RefusalReason, Request, Response, Type, XdsResource};
use proptest::prelude::*;

use super::*;

/// What is special about a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Quality {
    Good,
    /// Envoy refuses it, and takes the rest of its response.
    Unusable,
    /// Envoy refuses its whole response.
    Malformed,
    /// A cluster whose health checks or name server take long.
    Slow,
}

/// One mesh as a proxy sees it.
#[derive(Clone, Debug)]
struct World {
    /// By number: version, quality, and whether it has endpoints of its own.
    clusters: BTreeMap<u8, (u8, Quality, bool)>,
    endpoints: u8,
    listeners: BTreeMap<u8, (u8, Quality)>,
    /// The port of each listener.
    ports: Vec<u8>,
    secret: u8,
    /// Whether the routes of listeners have their clusters, and their filters the quality.
    is_split: bool,
}

impl World {
    fn config(&self) -> Arc<ProxyConfig> {
        let mut entries = Vec::new();
        for (n, (version, quality, has_endpoints)) in &self.clusters {
            let endpoints = if *has_endpoints { "endpoints" } else { "" };
            let cluster = entry(Cluster, &format!("c{n}"), &format!("v={version} {quality:?} {endpoints} secret=c"));
            if *has_endpoints {
                entries.push(entry(Endpoint, &format!("c{n}"), &format!("v={}", self.endpoints)));
            }
            entries.push(cluster);
        }
        for (n, (version, quality)) in &self.listeners {
            let uses: Vec<String> = self.clusters.keys().filter(|c| *c >= n).map(|c| format!("c{c}")).collect();
            let mut text = format!("v={version} {quality:?} refs={}", uses.join(","));
            let name = if n % 2 == 0 { format!("l{n}") } else { crate::names::inbound(&n.to_string()) };
            if self.is_split {
                let filter = format!("{name}/{}", version / 2);
                entries.push(entry(Route, &name, &format!("refs={}", uses.join(","))));
                entries.push(entry(ExtensionConfig, &filter, &format!("v={version} {quality:?}")));
                text = format!("routes={name} filter={filter}");
            }
            let text = format!("{text} secret=l{}", self.secret % 2);
            entries.push(listener(&name, &text, &self.ports[usize::from(*n)].to_string()));
        }
        for name in ["c", "l0", "l1"] {
            entries.push(entry(Secret, name, &format!("v={}", self.secret)));
        }
        entries.push(entry(Runtime, "grants", &format!("v={}", self.endpoints)));
        with_entries(entries)
    }

    /// Either resources are refused or listeners move: a proxy that refused a response does not tell which of its
    /// listeners it took, and so which addresses they have.
    fn for_proxy(mut self, refuses: bool) -> Self {
        let fix = |quality: &mut Quality| {
            if matches!(quality, Quality::Unusable | Quality::Malformed) {
                *quality = Quality::Good;
            }
        };
        if refuses {
            self.ports.sort_unstable();
        } else {
            self.clusters.values_mut().for_each(|(_, quality, _)| fix(quality));
            self.listeners.values_mut().for_each(|(_, quality)| fix(quality));
        }
        self
    }

    fn has(&self, wanted: impl Fn(Quality) -> bool) -> bool {
        let listeners = self.listeners.values().map(|(_, quality)| *quality);
        self.clusters.values().map(|(_, quality, _)| *quality).chain(listeners).any(wanted)
    }

    fn has_bad(&self) -> bool {
        self.has(|quality| matches!(quality, Quality::Unusable | Quality::Malformed))
    }
}

fn is_bad(text: &str) -> bool {
    text.contains("Unusable") || text.contains("Malformed")
}

/// The resource as Envoy sees it.
fn seen_by_envoy(entry: &VersionedResource, names_culprits: bool) -> XdsResource {
    let text = String::from_utf8_lossy(&entry.resource.body.bytes()).into_owned();
    let words = |key: &str| -> Vec<Arc<str>> {
        let value = text.split(' ').find_map(|word| word.strip_prefix(key));
        value.map_or_else(Vec::new, |list| list.split(',').filter(|name| !name.is_empty()).map(Arc::from).collect())
    };
    let fault = [("Unusable", RefusalReason::Unusable), ("Malformed", RefusalReason::Malformed)];
    let name = Arc::clone(&entry.resource.name);
    let parts = |ty, key| words(key).into_iter().map(move |name| (ty, name));
    let content = Content {
        parts: parts(Type::Route, "routes=").chain(parts(Type::Filter, "filter=")).collect(),
        needs_endpoints: text.contains("endpoints"),
        is_slow: text.contains("Slow"),
        secrets: words("secret="),
        address: words("port=").first().and_then(|port| port.parse().ok()),
        clusters: words("refs="),
        fault: fault.into_iter().find(|(word, _)| text.contains(word)).map(|(_, fault)| fault),
        complaint: if names_culprits { format!("{name} is bad") } else { "is bad".to_owned() },
    };
    XdsResource { name, version: entry.version.0, content: Arc::new(content) }
}

const TYPES: [(ResourceType, Type); 7] = [
    (Cluster, Type::Cluster),
    (Endpoint, Type::Endpoint),
    (Listener, Type::Listener),
    (Secret, Type::Secret),
    (ExtensionConfig, Type::Filter),
    (Route, Type::Route),
    (Runtime, Type::Runtime),
];

fn type_of_envoy(ty: ResourceType) -> Type {
    TYPES.into_iter().find(|(ours, _)| *ours == ty).expect("all are listed").1
}

fn heard_by_session(request: Request) -> DeltaRequest {
    let (ty, _) = TYPES.into_iter().find(|(_, theirs)| *theirs == request.ty).expect("all are listed");
    DeltaRequest {
        ty,
        subscribe: request.subscribe,
        unsubscribe: request.unsubscribe,
        initial_versions: request.initial_versions.into_iter().map(|(n, v)| (n, Some(ContentHash(v)))).collect(),
        nonce: request.nonce.and_then(|nonce| Nonce::parse(&nonce)),
        error: request.error,
    }
}

/// A session and an Envoy, with the wire between them.
struct Net {
    session: Session,
    envoy: Envoy,
    names_culprits: bool,
    to_envoy: VecDeque<DeltaResponse>,
    to_session: VecDeque<DeltaRequest>,
    /// Nothing happened that lets a listener lead nowhere for a while.
    is_undisturbed: bool,
    has_refused: bool,
    /// The hash of endpoints by their version on the wire.
    endpoints: BTreeMap<u64, u64>,
}

impl Net {
    fn new(names_culprits: bool) -> Self {
        let session = Session::new();
        let envoy = Envoy::new().with_runtime("grants");
        let to_envoy = VecDeque::new();
        let to_session = VecDeque::new();
        let mut net = Self {
            session,
            envoy,
            names_culprits,
            to_envoy,
            to_session,
            is_undisturbed: true,
            has_refused: false,
            endpoints: BTreeMap::new(),
        };
        let requests = net.envoy.connect();
        net.hear(requests);
        net
    }

    fn hear(&mut self, requests: Vec<Request>) {
        self.has_refused |= requests.iter().any(|request| request.error.is_some());
        self.is_undisturbed &= !self.has_refused;
        self.to_session.extend(requests.into_iter().map(heard_by_session));
    }

    /// Sends the responses with at most so many clusters or listeners.
    fn send(&mut self, len_max: usize) {
        while let Some(response) = self.session.next_up_to(len_max) {
            if response.ty == Endpoint {
                self.endpoints.extend(response.upserts.iter().map(|entry| (entry.version.0, entry.resource.hash.0)));
            }
            let unread = self.to_envoy.iter().filter(|other| other.ty == response.ty).count();
            let len_max = if response.ty == Cluster { 4 } else { 1 };
            assert!(unread < len_max, "{unread} unread responses of {:?}", response.ty);
            self.to_envoy.push_back(response);
        }
    }

    /// Envoy takes what is good of a response that it refuses, and reports the versions from before on its next
    /// stream: what it runs then cannot be known.
    fn reconnect(&mut self, offer: Option<(u64, Arc<ProxyConfig>)>) {
        if self.has_refused {
            return;
        }
        self.is_undisturbed = false;
        self.session = Session::new();
        self.to_envoy.clear();
        self.to_session.clear();
        let requests = self.envoy.connect();
        self.hear(requests);
        if let Some((revision, config)) = offer {
            self.session.offer(revision, config);
        }
    }

    fn step_envoy(&mut self) -> bool {
        let Some(response) = self.to_envoy.pop_front() else { return false };
        let text = |entry: &VersionedResource| String::from_utf8_lossy(&entry.resource.body.bytes()).into_owned();
        self.has_refused |= response.upserts.iter().any(|entry| is_bad(&text(entry)));
        let response = Response {
            ty: type_of_envoy(response.ty),
            nonce: response.nonce.to_string(),
            resources: response.upserts.iter().map(|entry| seen_by_envoy(entry, self.names_culprits)).collect(),
            removed: response.removals,
        };
        let requests = self.envoy.receive(&response);
        self.hear(requests);
        if self.is_undisturbed {
            assert_eq!(self.envoy.dead_ends(), [], "after {response:?}");
        }
        true
    }

    fn step_session(&mut self) -> bool {
        let Some(request) = self.to_session.pop_front() else { return false };
        self.session.request(&request).expect("within bounds");
        true
    }

    /// Until nobody has anything to say.
    fn drain(&mut self) {
        for _ in 0..3_000 {
            self.send(usize::MAX);
            if self.step_session() | self.step_envoy() {
                continue;
            }
            if !self.session.waits_for_clusters() {
                return;
            }
            assert!(self.envoy.has_slow_clusters(), "only a timeout ends this: {:?} warm", self.envoy.warming());
            self.stop_waiting();
        }
        panic!("the conversation does not end");
    }

    fn stop_waiting(&mut self) {
        self.is_undisturbed = false;
        self.session.stop_waiting();
    }
}

#[derive(Clone, Debug)]
enum Action {
    Offer(World),
    Send(usize),
    EnvoyReceives,
    SessionReceives,
    AskAgain(bool, u8),
    SlowClustersAreReady,
    StopWaiting,
    Reconnect,
}

fn world() -> impl Strategy<Value = World> {
    let quality = || {
        let special = prop_oneof![Just(Quality::Unusable), Just(Quality::Malformed), Just(Quality::Slow)];
        prop_oneof![5 => Just(Quality::Good), 1 => special]
    };
    let clusters = prop::collection::btree_map(0..5u8, (0..3u8, quality(), prop::bool::weighted(0.8)), 0..5);
    let listeners = prop::collection::btree_map(0..4u8, (0..3u8, quality()), 0..4);
    let ports = Just((0..5).collect::<Vec<u8>>()).prop_shuffle();
    let world = |(clusters, endpoints, listeners, ports, secret, is_split)| World {
        clusters,
        endpoints,
        listeners,
        ports,
        secret,
        is_split,
    };
    (clusters, 0..3u8, listeners, ports, 0..4u8, prop::bool::weighted(0.7)).prop_map(world)
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        3 => world().prop_map(Action::Offer),
        5 => Just(Action::Send(usize::MAX)),
        2 => Just(Action::Send(1)),
        6 => Just(Action::EnvoyReceives),
        8 => Just(Action::SessionReceives),
        1 => (any::<bool>(), any::<u8>()).prop_map(|(secret, nth)| Action::AskAgain(secret, nth)),
        1 => Just(Action::SlowClustersAreReady),
        1 => Just(Action::StopWaiting),
        1 => Just(Action::Reconnect),
    ]
}

/// Every refusal blames the revision that brought the refused version.
fn check_blame(net: &Net, history: &[(u64, Arc<ProxyConfig>)]) {
    for rejection in net.session.rejections() {
        let version = |config: &ProxyConfig| Some(config.get(rejection.ty, &rejection.name)?.version);
        let brought = history.iter().rev().take_while(|(_, config)| version(config) == Some(rejection.version)).last();
        let (revision, _) = brought.expect("it was offered");
        assert!(rejection.covers(*revision), "{rejection:?} was brought by {revision}");
    }
}

/// The proxy has all of `config` that it wants and did not refuse.
fn check_has_newest(net: &Net, config: &ProxyConfig, is_due: impl Fn(ResourceType) -> bool) {
    // A refusal of another version stands until the proxy answered what came instead.
    let is_wanted = |r: &&Rejection| config.get(r.ty, &r.name).is_some_and(|entry| entry.version == r.version);
    let rejected = net.session.rejections().filter(is_wanted);
    let rejected: BTreeMap<_, _> = rejected.map(|r| ((r.ty, &*r.name), r.version)).collect();
    for ((ty, name), version) in &rejected {
        let text = config.get(*ty, name).unwrap().resource.body.bytes().clone();
        assert!(is_bad(&String::from_utf8_lossy(&text)), "{ty:?} {name} {version} is held back for nothing");
    }
    for (ty, of_envoy) in TYPES.into_iter().filter(|(ty, _)| is_due(*ty)) {
        let has = net.envoy.has(of_envoy);
        for entry in config.resources(ty).iter() {
            let name = &entry.resource.name;
            let wants = matches!(ty, Cluster | Listener) || net.envoy.wanted(of_envoy).contains(name);
            if wants && !rejected.contains_key(&(ty, &**name)) {
                let has = has.get(name).map(|version| if ty == Endpoint { &net.endpoints[version] } else { version });
                assert_eq!(has, Some(&entry.version.0), "{ty:?} {name}");
            }
        }
    }
}

/// What a proxy must run of `config` at the end: everything but what it refused, and nothing else.
fn check_outcome(net: &Net, config: &ProxyConfig, revision: u64, has_bad: bool) {
    check_has_newest(net, config, |_| true);
    // A listener waits for parts that no longer exist if its successor is rejected.
    let mut warming = net.envoy.warming();
    warming.retain(|name| !net.session.rejections().any(|it| it.ty == Listener && it.name == *name));
    assert_eq!(warming, Vec::<Arc<str>>::new(), "warm for ever");
    if !has_bad {
        assert_eq!(net.session.rejections().count(), 0);
        assert_eq!(net.envoy.dead_ends(), []);
        for (ty, of_envoy) in TYPES {
            let has = net.envoy.has(of_envoy);
            let kept: Vec<_> = has.keys().filter(|name| config.get(ty, name).is_none()).collect();
            assert_eq!(kept, Vec::<&Arc<str>>::new(), "{ty:?} leaks");
        }
    }
    assert_eq!(net.session.answered(), Some(revision), "a refusal is an answer as well");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_interleaving_ends_with_the_newest_configuration_or_a_reported_refusal(
        (refuses, names_culprits) in any::<(bool, bool)>(),
        actions in prop::collection::vec(action(), 1..80),
        last in world(),
    ) {
        let last = last.for_proxy(refuses);
        let mut net = Net::new(names_culprits);
        let mut revision = 0;
        let mut history = Vec::new();
        for action in actions {
            match action {
                Action::Offer(world) => {
                    revision += 1;
                    let config = world.for_proxy(refuses).config();
                    net.session.offer(revision, Arc::clone(&config));
                    history.push((revision, config));
                }
                Action::Send(len_max) => net.send(len_max),
                Action::EnvoyReceives => drop(net.step_envoy()),
                Action::SessionReceives => drop(net.step_session()),
                Action::AskAgain(secret, nth) => {
                    let requests = net.envoy.ask_again(if secret { Type::Secret } else { Type::Endpoint }, nth.into());
                    net.hear(requests);
                }
                Action::SlowClustersAreReady => {
                    let requests = net.envoy.finish_slow_clusters();
                    net.hear(requests);
                }
                Action::StopWaiting => net.stop_waiting(),
                Action::Reconnect => net.reconnect(history.last().cloned()),
            }
        }
        let config = last.config();
        net.session.offer(revision + 1, Arc::clone(&config));
        history.push((revision + 1, Arc::clone(&config)));
        net.drain();
        if !last.has_bad() && net.session.answered().is_some() {
            // Slow clusters keep back only what may lead to them.
            check_has_newest(&net, &config, |ty| !(ty.is_part_of_listeners() && net.envoy.has_slow_clusters()));
        }
        while net.envoy.has_slow_clusters() {
            let requests = net.envoy.finish_slow_clusters();
            net.hear(requests);
            net.drain();
        }
        check_blame(&net, &history);
        check_outcome(&net, &config, revision + 1, last.has_bad());
    }
}
