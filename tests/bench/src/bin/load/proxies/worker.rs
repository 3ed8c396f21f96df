//! The main loop of a worker process. It ends with its standard input.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::future::{LocalBoxFuture, ready};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt, TryFutureExt};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tokio_util::task::AbortOnDropHandle;

use super::board::Board;
use super::goal::TrackedGoal;
use super::messages::{Launch, Order, Reply, Role, Setup};
use super::proxy::Proxy;
use super::stream::Dialer;
use super::wire::Decoder;
use crate::mesh::{Mesh, address, pod_name};

struct Worker<'a> {
    mesh: Mesh,
    board: &'a Arc<Board>,
    dialer: Arc<Dialer>,
    decoder: Arc<Decoder>,
    proxies: BTreeMap<usize, AbortOnDropHandle<()>>,
}

pub(crate) async fn serve() -> Result<()> {
    let mut lines = BufReader::with_capacity(64 << 10, stdin()).lines();
    let Setup { mesh, behavior, index } = serde_json::from_str(&lines.next_line().await?.context("no setup")?)?;
    let board = &Arc::default();
    let dialer = Arc::new(Dialer::new(index, behavior)?);
    let mut worker = Worker { mesh, board, dialer, decoder: Arc::new(Decoder::new(mesh)), proxies: BTreeMap::new() };
    let mut waiting = FuturesUnordered::new();
    loop {
        tokio::select! {
            line = lines.next_line() => {
                let Some(line) = line? else { return Ok(()) };
                let (id, order): (u64, Order) = serde_json::from_str(&line)?;
                waiting.push(worker.execute(order).map(move |result| (id, result)));
            }
            Some((id, result)) = waiting.next() => {
                let reply: Reply = board.check().and(result).map_err(|error| format!("{error:#}"));
                println!("{}", json!((id, reply)));
            }
        }
    }
}

impl<'a> Worker<'a> {
    fn execute(&mut self, order: Order) -> LocalBoxFuture<'a, Result<Value>> {
        let board = self.board;
        let mut reply = Ok(Value::Null);
        match order {
            Order::SetPorts(ports) => self.dialer.set_ports(ports),
            Order::SetBusy(is_busy) => _ = board.is_busy.send_replace(is_busy),
            Order::Start(launches) => launches.into_iter().for_each(|launch| self.start(launch)),
            Order::Stop(pod) => _ = self.proxies.remove(&pod),
            Order::Track(goal) => {
                if let Some(goal) = TrackedGoal::new(self.mesh, goal, |pod| self.proxies.contains_key(pod)) {
                    return board.track(goal).map_ok(|time| json!(time)).boxed_local();
                }
            }
            Order::AwaitConfigured(pod) => return board.until_configured(pod).map_ok(|time| json!(time)).boxed_local(),
            Order::ReadProgress => reply = Ok(json!(*board.progress())),
            Order::TakeTraffic => reply = Ok(json!(board.take_traffic())),
            Order::CheckSamples => reply = self.check_samples(),
        }
        ready(reply).boxed_local()
    }

    fn start(&mut self, Launch { pod, role, token }: Launch) {
        let board = if role == Role::Unmeasured { Arc::default() } else { Arc::clone(self.board) };
        let proxy = Proxy::new(self.mesh, pod, role, board, Arc::clone(&self.decoder));
        self.proxies.insert(pod, AbortOnDropHandle::new(tokio::spawn(proxy.run(Arc::clone(&self.dialer), token))));
    }

    fn check_samples(&self) -> Result<Value> {
        let samples = self.board.samples();
        for (pod, sample) in samples.iter() {
            sample.check(self.mesh, *pod, &address(*pod)).context(pod_name(*pod))?;
        }
        Ok(samples.values().map(|sample| sample.0.values().map(Vec::len).sum::<usize>()).collect())
    }
}
