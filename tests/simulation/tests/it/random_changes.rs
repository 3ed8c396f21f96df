//! Random changes while links stall or are cut. A call that the old and the new configuration both permit must succeed, and a denied
//! one must fail once the denial is reported as delivered.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api_types::{ApplyReport, UnappliedList};
use model::FaultReason::{WaitingForProxies, WaitingForTrust};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use simulation::{SimulatedCall, SimulatedProxy, SimulatedWorkload, Simulation, simulate};
use test_support::{poll, short_or_long};
use tokio::time::{Instant, sleep, sleep_until};

use crate::transitions::wait_for_delivery;

const ROUNDS: usize = 4;
const CART_COUNT: usize = 2;
const STALL_MAX: Duration = Duration::from_mins(10);
/// After this time, a change between plaintext and mTLS goes on without late proxies.
const PLAINTEXT_WAIT: Duration = Duration::from_secs(250);

const WEB: SimulatedWorkload = SimulatedWorkload { name: "web", protocol: "http", calls: &["shop", "db", "cart"] };
/// Its MeshService is generated, and its protocol changes.
const CART: SimulatedWorkload = SimulatedWorkload { name: "cart", protocol: "http", calls: &[] };
const SHOP: SimulatedWorkload = SimulatedWorkload { name: "shop", protocol: "http", calls: &["db"] };
const CANARY: SimulatedWorkload = SimulatedWorkload { name: "canary", protocol: "http", calls: &[] };
const DB: SimulatedWorkload = SimulatedWorkload { name: "db", protocol: "tcp", calls: &[] };
/// The only caller whose permission changes.
const AUDIT: SimulatedWorkload = SimulatedWorkload { name: "audit", protocol: "tcp", calls: &["db"] };

/// Each gives other SPIFFE IDs, from a CA of its own.
const IDENTITIES: [&str; 2] = ["blue", "green"];

fn build(kind: &str, name: &str, spec: Value) -> Value {
    json!({"type": kind, "mesh": "default", "name": name, "spec": spec})
}

fn build_identity(name: &str) -> Value {
    let mut spec = model::defaults::security::build_generated_identity();
    spec["spiffeID"] = json!({"path": format!("/{name}/{{{{ .Workload }}}}")});
    build("MeshIdentity", name, spec)
}

fn build_permission(allows_audit: bool) -> Value {
    let callers = ["web", "shop", "audit"].into_iter().filter(|name| allows_audit || *name != "audit");
    let ids = callers.flat_map(|name| IDENTITIES.map(|it| format!("spiffe://default.default.mesh.local/{it}/{name}")));
    let allow = Vec::from_iter(ids.map(|id| json!({"spiffeID": {"type": "Exact", "value": id}})));
    build("MeshTrafficPermission", "callers", json!({"rules": [{"default": {"allow": allow}}]}))
}

fn build_route(backend: &str) -> Value {
    let refer = |name| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}});
    let mut backend = refer(backend);
    backend["port"] = json!(80);
    let rule =
        json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [backend]}});
    build("MeshHTTPRoute", "shop", json!({"to": [{"targetRef": refer("shop"), "rules": [rule]}]}))
}

fn choose_tls(random: &mut StdRng) -> Value {
    let with_cipher = |cipher| json!({"tlsVersion": {"max": "TLS12"}, "tlsCiphers": [cipher]});
    let confs = [
        json!({"mode": "Strict"}),
        json!({"tlsVersion": {"min": "TLS13"}}),
        json!({"tlsVersion": {"min": "TLS12", "max": "TLS12"}}),
        with_cipher("ECDHE-ECDSA-AES128-GCM-SHA256"),
        with_cipher("ECDHE-ECDSA-CHACHA20-POLY1305"),
        with_cipher("ECDHE-RSA-AES128-GCM-SHA256"),
    ];
    build("MeshTLS", "handshake", json!({"rules": [{"default": confs.choose(random)}]}))
}

/// What the resources of the mesh ask for.
struct Operator<'a> {
    simulation: &'a Simulation,
    random: StdRng,
    /// `None` while mTLS is off.
    identity: Option<&'static str>,
    allows_audit: bool,
    /// When mTLS was first turned on or off in this round.
    switched_at: Option<Instant>,
    /// The writes of this round, with their revisions.
    writes: Vec<(u64, Value)>,
    /// What has happened, for the message of a failure.
    log: Vec<String>,
    started: Instant,
}

impl Operator<'_> {
    fn note(&mut self, event: &str) {
        self.log.push(format!("{:7.1} s: {event}", self.started.elapsed().as_secs_f32()));
    }

    async fn write(&mut self, apply: Vec<Value>, delete: Vec<Value>) -> Result<()> {
        let request = json!({"apply": apply, "delete": delete});
        let report: ApplyReport = self.simulation.api.post("/apply", &request).await?;
        self.note(&format!("{:.200}", request.to_string()));
        self.writes.extend(report.revision.map(|revision| (revision, request)));
        Ok(())
    }

    async fn switch_mtls(&mut self) -> Result<()> {
        self.switched_at.get_or_insert_with(Instant::now);
        let mesh = |mode| json!({"type": "Mesh", "name": "default", "mode": mode});
        if let Some(name) = self.identity.take() {
            return self.write(vec![mesh("Plaintext")], vec![build_identity(name)]).await;
        }
        self.identity = IDENTITIES.choose(&mut self.random).copied();
        self.write(self.identity.map(build_identity).into_iter().chain([mesh("Encrypted")]).collect(), Vec::new()).await
    }

    /// Adds the other identity, and deletes the current one without a pause, or after one.
    async fn replace_identity(&mut self, current: &'static str) -> Result<()> {
        self.identity = IDENTITIES.into_iter().find(|name| *name != current);
        self.write(Vec::from_iter(self.identity.map(build_identity)), Vec::new()).await?;
        sleep(Duration::from_millis(self.random.random_range(0..3000))).await;
        self.write(Vec::new(), vec![build_identity(current)]).await
    }

    /// Changes the protocol of some instances or of all, one after the other.
    async fn change_protocol(&mut self, instances: &[SimulatedProxy]) {
        let protocol = if self.random.random_bool(0.6) { "tcp" } else { "http" };
        let count = if self.random.random_bool(0.8) { instances.len() } else { 1 };
        self.note(&format!("{count} instances change to {protocol}"));
        for instance in &instances[..count] {
            instance.set_protocol(protocol).await;
            sleep(Duration::from_millis(self.random.random_range(0..3000))).await;
        }
    }

    async fn change(&mut self, proxies: &[SimulatedProxy]) -> Result<()> {
        match (self.random.random_range(0..7), self.identity) {
            (6, _) => {
                self.change_protocol(&proxies[..CART_COUNT]).await;
                Ok(())
            }
            (0, _) | (1 | 2, None) => self.switch_mtls().await,
            (1, Some(current)) => self.replace_identity(current).await,
            (2, Some(_)) => {
                // A mesh whose new identity has no CA yet cannot start one.
                let started = self.simulation.api.post::<Value>("/meshes/default/_ca-rotation", &json!({})).await;
                self.note(&format!("rotation: {started:?}"));
                Ok(())
            }
            (3, _) => {
                let policy = choose_tls(&mut self.random);
                self.write(vec![policy], Vec::new()).await
            }
            (4, _) => {
                let backend = if self.random.random() { "canary" } else { "shop" };
                self.write(vec![build_route(backend)], Vec::new()).await
            }
            _ => {
                self.allows_audit = !self.allows_audit;
                self.write(vec![build_permission(self.allows_audit)], Vec::new()).await
            }
        }
    }

    /// Stalls one link, cuts one, or stalls all as a stalled control plane does. Returns the end of that.
    fn disturb(&mut self, proxies: &[SimulatedProxy]) -> Instant {
        let duration = STALL_MAX.div_f32(2_f32.powf(self.random.random_range(0.0..8.0)));
        let index = self.random.random_range(0..proxies.len());
        match self.random.random_range(0..4) {
            0 => {
                proxies.iter().for_each(|proxy| proxy.link().stall(duration));
                self.note(&format!("all stall for {duration:?}"));
            }
            1 => {
                proxies[index].link().cut();
                self.note(&format!("proxy {index} is cut off for at least {duration:?}"));
            }
            _ => {
                proxies[index].link().stall(duration);
                self.note(&format!("proxy {index} stalls for {duration:?}"));
            }
        }
        Instant::now() + duration
    }

    /// Waits until all writes are reported as delivered, and checks the denial at that moment.
    async fn check_denial(&self, audit: &SimulatedProxy) -> Result<()> {
        let mut is_everywhere = true;
        for (revision, request) in &self.writes {
            let report = wait_for_delivery(self.simulation, *revision).await.with_context(|| request.to_string())?;
            is_everywhere &= report.impact.offline.is_empty();
        }
        let is_denied = !self.allows_audit && self.identity.is_some() && is_everywhere;
        let has_passed = (0..8).any(|_| audit.call(SimulatedCall::to("db")).is_ok());
        ensure!(!(is_denied && has_passed), "a denied call has passed");
        Ok(())
    }

    async fn play_round(&mut self, proxies: &[SimulatedProxy], audit: &SimulatedProxy) -> Result<()> {
        let mut end = Instant::now();
        for _ in 0..self.random.random_range(1..=3) {
            if self.random.random_bool(0.7) {
                end = end.max(self.disturb(proxies));
            }
            self.change(proxies).await?;
            sleep(Duration::from_millis(self.random.random_range(0..3000))).await;
        }
        let restore = async {
            sleep_until(end).await;
            proxies.iter().for_each(|proxy| proxy.link().restore());
        };
        tokio::join!(self.check_denial(audit), restore).0?;
        sleep(Duration::from_secs(10)).await;
        let read = async || self.simulation.api.get::<UnappliedList>("/faults").await;
        let waits = |faults: &UnappliedList| {
            faults.warnings.iter().any(|it| [WaitingForProxies, WaitingForTrust].contains(&it.reason))
        };
        poll("no step waits", STALL_MAX, read, |faults| !waits(faults)).await?;

        let bound = self.switched_at.take().map(|at| at + PLAINTEXT_WAIT);
        let mut promised = self.simulation.take_calls();
        promised.retain(|call| &*call.caller != "audit-0" && bound.is_none_or(|bound| call.time < bound));
        let failed = promised.iter().find(|call| call.outcome.is_err());
        ensure!(
            !promised.is_empty() && failed.is_none(),
            "at {:?}: {failed:?}",
            failed.map(|it| it.time - self.started)
        );
        ensure!(audit.call(SimulatedCall::to("db")).is_ok() == (self.allows_audit || self.identity.is_none()));
        self.writes.clear();
        Ok(())
    }
}

#[test]
fn no_stall_fails_a_permitted_call_or_lets_a_denied_one_pass() -> Result<()> {
    simulate(short_or_long(3, 30), async |simulation| {
        let mut operator = Operator {
            simulation,
            random: StdRng::seed_from_u64(simulation.seed),
            identity: Some(IDENTITIES[0]),
            allows_audit: true,
            switched_at: None,
            writes: Vec::new(),
            log: Vec::new(),
            started: Instant::now(),
        };
        simulation.api.apply(&[build_permission(true), build_identity(IDENTITIES[0])]).await?;
        let default_identity = build("MeshIdentity", "mesh-identity-all-default", Value::Null);
        simulation.api.post::<Value>("/apply", &json!({"delete": [default_identity]})).await?;
        sleep(Duration::from_secs(5)).await;
        let mut proxies = Vec::new();
        for number in 0..CART_COUNT {
            proxies.push(simulation.start_instance(&format!("cart-{number}"), CART, 80).await?);
        }
        let mut load = Vec::new();
        for (workload, count) in [(DB, 2), (CANARY, 1), (SHOP, 2), (WEB, 2), (AUDIT, 1)] {
            for number in 0..count {
                let proxy = simulation.start_proxy(&format!("{}-{number}", workload.name), workload).await?;
                load.extend(workload.calls.iter().map(|service| proxy.repeat_call(SimulatedCall::to(service), 1)));
                proxies.push(proxy);
            }
        }
        let audit = proxies.last().context("there are proxies")?;
        for _ in 0..ROUNDS {
            let outcome = operator.play_round(&proxies, audit).await;
            outcome.with_context(|| format!("after these events:\n{}", operator.log.join("\n")))?;
        }
        Ok(())
    })
}
