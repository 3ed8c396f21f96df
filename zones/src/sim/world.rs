//! The simulated stores and links, and the edits and faults that happen to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::zone::Zone;
use model::labels::{DISPLAY_NAME, ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE, ZONE as ZONE_LABEL};
use model::registry::{MESH, MESH_EXTERNAL_SERVICE, MESH_SERVICE, MESH_TIMEOUT, MESH_ZONE_ADDRESS, SECRET, ZONE};
use model::{Key, Kind, Labels, Spec};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::json;
use store::{MemoryStore, Revision, Snapshot, State, Store, Txn};

use super::link::OneWay;
use super::model_of_users::{KINDS, Model, Written, seen};
use crate::flow::{ZoneIdentity, ZonePeer};
use crate::link::{DIGEST_INTERVAL, Receiver, Sender};
use crate::zone::forget_global;

const ZONES: [&str; 3] = ["east", "north", "west"];
const STEPS: usize = 400;
const MESH_NAME: &str = "default";

/// A bug that is injected to test that the simulation finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// A message arrives without its resources.
    LosesAMessage,
    /// After a reconnect, the sender skips a revision.
    GoesOnTooLate,
    /// Deletions are not sent.
    ForgetsDeletions,
    /// The connection of a zone's previous leader can still write after the new leader's connection has written.
    LetsTheOldConnectionWrite,
    /// A zone that ran without a global control plane for a while resumes at its old position.
    RemembersTheFormerGlobal,
    /// Secrets stay in a zone that does not need them any more.
    KeepsSecrets,
    /// The global control plane resumes sending from a revision that it lost in a rollback.
    GlobalIgnoresHistory,
    /// A zone resumes sending from a revision that it lost in a rollback.
    ZoneIgnoresHistory,
    /// A digest mismatch does not trigger a resync.
    NeverResyncs,
}

/// The connection of a zone.
struct Connection {
    to_zone: OneWay,
    to_global: OneWay,
}

struct World {
    random: StdRng,
    bug: Option<Bug>,
    global: Arc<dyn Store>,
    zones: Vec<Arc<dyn Store>>,
    connections: Vec<Option<Connection>>,
    /// The connections of previous zone leaders. Messages from these connections still arrive at the global control plane.
    former: Vec<(usize, OneWay)>,
    model: Model,
    /// The last backup of each side, with the model at that time.
    backups: BTreeMap<Option<usize>, (Snapshot, Model)>,
}

/// Runs the simulation for one seed. The error describes the difference between the stores and the model.
pub(super) async fn run(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let store = || -> Arc<dyn Store> { Arc::new(MemoryStore::new()) };
    let mut world = World {
        random: StdRng::seed_from_u64(seed),
        bug,
        global: store(),
        zones: ZONES.iter().map(|_| store()).collect(),
        connections: ZONES.iter().map(|_| None).collect(),
        former: Vec::new(),
        model: Model::default(),
        backups: BTreeMap::new(),
    };
    world.write(None, MESH, MESH_NAME.to_owned()).await;
    for _ in 0..STEPS {
        world.step().await;
    }
    world.heal().await;
    world.compare()?;
    // Most faults lead to a full sync, which would hide bugs in incremental updates. So continue with a phase without faults.
    for _ in 0..STEPS / 10 {
        world.edit(None).await;
        for zone in 0..ZONES.len() {
            world.ship(zone).await;
            world.deliver(zone).await;
        }
    }
    world.heal().await;
    world.compare()?;
    // Roll one control plane back twice. After each rollback, new edits advance its revision past the positions that its peers
    // have stored. So when the peers reconnect, the revision alone does not reveal the rollback.
    let side = world.pick_side();
    world.back_up(side);
    for edits in [5, 15] {
        world.go_back(side);
        for _ in 0..edits {
            world.edit(side).await;
        }
        world.heal().await;
        world.compare()?;
    }
    world.damage_and_repair().await
}

/// Creates a store with the resources of `state`, but without its history, and advances the revision by `skipped`.
fn reopen(state: &State, skipped: u64) -> Arc<dyn Store> {
    let resources = state.iter().map(|resource| (**resource).clone());
    Arc::new(MemoryStore::with_state(State::restore(Revision(state.revision().0 + skipped), resources)))
}

impl World {
    async fn step(&mut self) {
        let zone = self.random.random_range(0..ZONES.len());
        let side = self.pick_side();
        match self.random.random_range(0..104) {
            0..25 => self.edit(None).await,
            25..45 => self.edit(Some(zone)).await,
            45..60 => self.ship(zone).await,
            60..85 => self.deliver(zone).await,
            85..89 => self.connect(zone).await,
            89..91 => self.connections[zone] = None,
            91..93 => self.replace_store(side, reopen(&self.store(side).snapshot(), 0)),
            93..94 => self.lose(zone).await,
            94..96 => self.delete_zone(zone).await,
            96..98 => self.switch(zone).await,
            98..99 => self.be_alone(zone).await,
            99..101 => self.back_up(side),
            101..103 => self.go_back(side),
            _ => self.deliver_former().await,
        }
    }

    /// Delivers the messages that a previous connection still has in transit.
    async fn deliver_former(&mut self) {
        let Some((zone, former)) = self.former.first_mut() else { return };
        if self.bug == Some(Bug::LetsTheOldConnectionWrite) {
            former.forget_who_writes(&self.global, Sender::Zone { name: ZONES[*zone].into() });
        }
        if former.deliver_rest().await.is_err() {
            self.former.remove(0);
        }
    }

    /// Simulates a user who creates, changes or deletes a random resource.
    async fn edit(&mut self, author: Option<usize>) {
        let kinds: &[Kind] = match author {
            Some(_) => &[MESH_SERVICE, MESH_ZONE_ADDRESS, MESH_TIMEOUT, MESH_EXTERNAL_SERVICE],
            None => &[MESH, MESH_TIMEOUT, MESH_EXTERNAL_SERVICE, SECRET],
        };
        let kind = *kinds.choose(&mut self.random).expect("there are kinds");
        let name = format!("n{}", self.random.random_range(0..4));
        if self.random.random_bool(0.3) {
            self.delete(author, kind, name).await;
        } else {
            self.write(author, kind, name).await;
        }
    }

    fn store(&self, author: Option<usize>) -> &Arc<dyn Store> {
        author.map_or(&self.global, |zone| &self.zones[zone])
    }

    async fn write(&mut self, author: Option<usize>, kind: Kind, name: String) {
        let seconds = self.random.random_range(1..1000);
        let spec = if kind == MESH_TIMEOUT {
            json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": format!("{seconds}s")}}]})
        } else if kind == MESH_SERVICE {
            json!({"selector": {"dataplaneLabels": {"matchLabels": {"v": seconds.to_string()}}}})
        } else if kind == MESH_ZONE_ADDRESS {
            json!({"address": "192.0.2.1", "port": seconds})
        } else if kind == SECRET {
            json!({"data": format!("{seconds:04}")})
        } else if kind == MESH_EXTERNAL_SERVICE {
            // Most external services refer to nonexistent Secrets, so that some of the existing Secrets stay unreferenced.
            let secret = json!({"kind": "Secret", "name": format!("n{}", seconds % 12)});
            let verification = json!({"caCert": {"type": "Secret", "secretRef": secret}});
            let endpoint = json!({"address": "192.0.2.1", "port": seconds});
            let matched = json!({"type": "HostnameGenerator", "port": 443, "protocol": "tcp"});
            json!({"match": matched, "endpoints": [endpoint], "tls": {"enabled": true, "verification": verification}})
        } else {
            json!({})
        };
        let spec = (kind.codec.decode)(spec).expect("a valid spec");
        let mut labels: Labels = [(DISPLAY_NAME.to_owned(), name.clone())].into();
        let origin = author.map_or("global", |_| "zone");
        labels.insert(ORIGIN.to_owned(), origin.to_owned());
        labels.extend(author.map(|zone| (ZONE_LABEL.to_owned(), ZONES[zone].to_owned())));
        let txn = Txn::new().put(Key::new(kind, MESH_NAME, &name), labels, spec.clone());
        self.store(author).commit(txn).await.expect("no guards");
        self.model.written.insert((author, kind, name), spec.json().to_owned());
    }

    async fn delete(&mut self, author: Option<usize>, kind: Kind, name: String) {
        let txn = Txn::new().delete(Key::new(kind, MESH_NAME, &name));
        self.store(author).commit(txn).await.expect("no guards");
        self.model.written.remove(&(author, kind, name));
    }

    /// The leader of a zone connects. The connection of the previous leader may still have messages in transit.
    async fn connect(&mut self, zone: usize) {
        let name = ZONES[zone];
        let key = Key::global(ZONE, name);
        if self.global.snapshot().get(&key).is_none() {
            self.put_zone(zone, true).await;
        }
        let (skip_down, skip_up) = match self.bug {
            Some(Bug::GoesOnTooLate) => (Some(1), Some(1)),
            Some(Bug::GlobalIgnoresHistory) => (Some(0), None),
            Some(Bug::ZoneIgnoresHistory) => (None, Some(0)),
            _ => (None, None),
        };
        let peer = Receiver::Zone(ZonePeer::new(name));
        let to_zone = OneWay::open(&self.global, &self.zones[zone], peer, Sender::Global { term: 1 }, skip_down).await;
        let identity = Receiver::Global(ZoneIdentity::new(name));
        let sender = Sender::Zone { name: name.into() };
        let to_global = OneWay::open(&self.zones[zone], &self.global, identity, sender, skip_up).await;
        let earlier = self.connections[zone].replace(Connection { to_zone, to_global });
        self.former.extend(earlier.map(|earlier| (zone, earlier.to_global)));
    }

    async fn ship(&mut self, zone: usize) {
        if let Some(connection) = &mut self.connections[zone] {
            connection.to_zone.ship().await;
            connection.to_global.ship().await;
        }
    }

    async fn deliver(&mut self, zone: usize) {
        let bug = self.bug;
        let strikes = self.random.random_bool(0.05);
        let change = move |message: &mut wire::zone_link::Changes| {
            if bug == Some(Bug::LosesAMessage) && strikes {
                message.puts.clear();
            }
            if bug == Some(Bug::ForgetsDeletions) {
                message.deletes.clear();
            }
            if bug == Some(Bug::KeepsSecrets) {
                message.deletes.retain(|deleted| deleted.r#type != SECRET.name);
            }
        };
        let Some(connection) = &mut self.connections[zone] else { return };
        let delivered = async {
            connection.to_zone.deliver(change).await?;
            connection.to_global.deliver(change).await
        };
        if delivered.await.is_err() {
            self.connections[zone] = None;
        }
    }

    /// Picks a random control plane: the index of a zone, or `None` for the global control plane.
    fn pick_side(&mut self) -> Option<usize> {
        self.random.random_bool(0.6).then(|| self.random.random_range(0..ZONES.len()))
    }

    /// Restarts the control plane `side` with the given store, which closes its connections.
    fn replace_store(&mut self, side: Option<usize>, store: Arc<dyn Store>) {
        if let Some(zone) = side {
            self.zones[zone] = store;
            self.forget_connections(zone);
        } else {
            self.global = store;
            (0..ZONES.len()).for_each(|zone| self.forget_connections(zone));
        }
    }

    fn back_up(&mut self, side: Option<usize>) {
        self.backups.insert(side, (self.store(side).snapshot(), self.model.clone()));
    }

    /// Resets `side` to its last backup, by simulating either a disk rollback or a restore. After a disk rollback, the store has
    /// the backup's revision and history. After a restore, the store has no history, and its revision is the backup's revision
    /// plus a fixed offset.
    fn go_back(&mut self, side: Option<usize>) {
        let Some((state, model)) = self.backups.get(&side).cloned() else { return };
        let store: Arc<dyn Store> = match self.random.random_bool(0.5) {
            true => Arc::new(MemoryStore::with_state((*state).clone())),
            false => reopen(&state, 1 << 24),
        };
        self.replace_store(side, store);
        self.model.go_back(side, model);
    }

    /// A zone loses its disks, and with them the resources that its users wrote.
    async fn lose(&mut self, zone: usize) {
        self.zones[zone] = Arc::new(MemoryStore::new());
        self.model.written.retain(|(author, _, _): &Written, _| *author != Some(zone));
        self.forget_connections(zone);
    }

    /// Runs a zone without a global control plane for a while, during which a user changes one of the received copies.
    async fn be_alone(&mut self, zone: usize) {
        self.forget_connections(zone);
        let store = Arc::clone(&self.zones[zone]);
        if self.bug != Some(Bug::RemembersTheFormerGlobal) {
            let term = store.leadership().borrow().term;
            forget_global(&*store, term).await;
        }
        self.damage(Some(zone)).await;
    }

    /// Deletes, changes or adds a copy directly in the store, without changing the stored position.
    async fn damage(&mut self, side: Option<usize>) {
        let state = self.store(side).snapshot();
        let origin = side.map_or(ORIGIN_ZONE, |_| ORIGIN_GLOBAL);
        let of_kinds = KINDS.into_iter().flat_map(|kind| state.list_kind(kind));
        let copies: Vec<_> = of_kinds.filter(|resource| resource.label(ORIGIN) == Some(origin)).collect();
        let Some(copy) = copies.choose(&mut self.random) else { return };
        let key = copy.key.clone();
        let mut labels = copy.meta.labels.clone();
        labels.insert(DISPLAY_NAME.to_owned(), "damaged".to_owned());
        let txn = match self.random.random_range(0..3) {
            0 => Txn::new().delete(key),
            1 => Txn::new().put(key, labels, copy.spec.clone()),
            _ => Txn::new().put(Key { name: "damaged".into(), ..key }, labels, copy.spec.clone()),
        };
        self.store(side).commit(txn).await.expect("no guards");
    }

    /// Damages a copy, and checks that the copy is repaired at the next connection or after the digest interval.
    async fn damage_and_repair(&mut self) -> Result<(), String> {
        if self.request_resyncs() > 0 {
            return Err("the digests of equal copies differ".to_owned());
        }
        let side = self.pick_side();
        self.damage(side).await;
        if self.random.random_bool(0.5) {
            self.heal().await;
        } else {
            tokio::time::sleep(DIGEST_INTERVAL).await;
            self.drain().await;
        }
        if self.bug != Some(Bug::NeverResyncs) {
            self.request_resyncs();
        }
        self.drain().await;
        self.compare()
    }

    fn request_resyncs(&self) -> u64 {
        self.connections.iter().flatten().map(|it| it.to_zone.request_resyncs() + it.to_global.request_resyncs()).sum()
    }

    fn forget_connections(&mut self, zone: usize) {
        self.connections[zone] = None;
        self.former.clear();
    }

    /// Deletes the Zone resource, as an operator would. The resource is recreated when the zone next connects.
    async fn delete_zone(&mut self, zone: usize) {
        let txn = Txn::new().delete(Key::global(ZONE, ZONES[zone]));
        self.global.commit(txn).await.expect("no guards");
        self.model.disabled.remove(&zone);
    }

    async fn switch(&mut self, zone: usize) {
        let is_enabled = self.random.random_bool(0.5);
        self.put_zone(zone, is_enabled).await;
        if is_enabled {
            self.model.disabled.remove(&zone);
        } else {
            self.model.disabled.insert(zone);
        }
    }

    async fn put_zone(&mut self, zone: usize, is_enabled: bool) {
        let spec = Spec::from_typed(Zone { enabled: Some(is_enabled) }).expect("a valid spec");
        let txn = Txn::new().put(Key::global(ZONE, ZONES[zone]), Labels::new(), spec);
        self.global.commit(txn).await.expect("no guards");
    }

    /// Connects all zones, and delivers all pending messages.
    async fn heal(&mut self) {
        for zone in 0..ZONES.len() {
            self.connect(zone).await;
        }
        self.drain().await;
    }

    async fn drain(&mut self) {
        loop {
            let mut moved = false;
            for zone in 0..ZONES.len() {
                let Some(connection) = &mut self.connections[zone] else { continue };
                let up = connection.to_global.drain().await.expect("the newest connection writes");
                let down = connection.to_zone.drain().await.expect("the newest connection writes");
                moved |= up || down;
            }
            if !moved {
                break;
            }
        }
        while !self.former.is_empty() {
            self.deliver_former().await;
            drop(self.former.pop());
        }
    }

    fn compare(&self) -> Result<(), String> {
        let sides =
            std::iter::once((None, &self.global)).chain(self.zones.iter().enumerate().map(|(i, s)| (Some(i), s)));
        for (side, store) in sides {
            let expected =
                side.map_or_else(|| self.model.expected_in_global(), |zone| self.model.expected_in_zone(zone));
            let found = seen(&store.snapshot(), &ZONES, side);
            if found != expected {
                let name = side.map_or("global", |zone| ZONES[zone]);
                let only = |one: &BTreeMap<Written, String>, other: &BTreeMap<Written, String>| {
                    let differs = one.iter().filter(|(written, spec)| other.get(written) != Some(spec));
                    differs.map(|found| format!("  {found:?}\n")).collect::<String>()
                };
                let lacks = only(&expected, &found);
                let has = only(&found, &expected);
                return Err(format!("{name} lacks\n{lacks}{name} has instead\n{has}"));
            }
        }
        Ok(())
    }
}
