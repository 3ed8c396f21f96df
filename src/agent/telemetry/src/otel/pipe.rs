//! Runs a server for each collector, on the socket that Envoy sends to. Servers come and go with the plan.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use generation::{Generation, Phase};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use machine::files;
use machine::grpc::unframe;
use tokio::net::UnixStream;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::channel::{Channel, Outlets, RETRY_TIME};
use super::config::{Backend, SharedPlan, Signal};
use super::export::export;
use super::grpc::{self, Body, Code, Failure};
use crate::metrics::Scraper;

/// The longest message that is passed on, in bytes.
const MESSAGE_LEN_MAX: usize = 16 * 1024 * 1024;
/// Pause after a connection could not be accepted: there may be too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long servers may take to end.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves the collectors of the plan, and sends them metrics, until `stop`.
pub(crate) async fn run(
    plan: SharedPlan,
    scraper: Arc<Scraper>,
    outlets: Outlets,
    stop: CancellationToken,
) -> Result<()> {
    let mut news = plan.subscribe();
    let mut running: BTreeMap<String, (Backend, CancellationToken)> = BTreeMap::new();
    let mut direct: BTreeMap<(String, Duration), CancellationToken> = BTreeMap::new();
    let mut metrics = scraper.subscribe();
    let mut tasks = JoinSet::new();
    loop {
        let wanted = Arc::clone(&news.borrow_and_update());
        for (_, (backend, stop)) in running.extract_if(.., |_, (backend, _)| !wanted.backends.contains(backend)) {
            stop.cancel();
            remove_socket(&backend);
        }
        for backend in &wanted.backends {
            if running.contains_key(&backend.name) {
                continue;
            }
            let own = stop.child_token();
            running.insert(backend.name.clone(), (backend.clone(), own.clone()));
            let served =
                serve_backend(backend.clone(), Arc::clone(&scraper), Channel::to(backend, &outlets), own, stop.clone());
            tasks.spawn(background::named("otel-backend", served));
        }
        let exports = metrics.borrow_and_update().exports();
        direct.retain(|target, stop| keep_if(exports.contains(target), stop));
        for (socket, interval) in exports {
            direct.entry((socket.clone(), interval)).or_insert_with(|| {
                let own = stop.child_token();
                let scraper = Arc::clone(&scraper);
                let ended = own.clone();
                let exit = stop.clone();
                let channel = Channel::to_socket(&socket, &outlets);
                tasks.spawn(background::named("otel-export", async move {
                    export(&scraper, &channel, interval, &ended, &exit).await
                }));
                own
            });
        }
        tokio::select! {
            changed = news.changed() => changed.context("updates of the OpenTelemetry configuration have stopped")?,
            changed = metrics.changed() => changed.context("updates of the metrics configuration have stopped")?,
            () = stop.cancelled() => break,
        }
    }
    let ended = async { while tasks.join_next().await.is_some() {} };
    // A server that does not end in time is cut off with the process.
    drop(tokio::time::timeout(END_TIMEOUT, ended).await);
    running.values().for_each(|(backend, _)| remove_socket(backend));
    Ok(())
}

/// A server does not do this itself, because the next one may have the path by then.
fn remove_socket(backend: &Backend) {
    // After a reload, the path has the socket of the successor.
    if Generation::current().phase() == Phase::Serving {
        std::fs::remove_file(&backend.socket_path).ok();
    }
}

fn keep_if(wanted: bool, stop: &CancellationToken) -> bool {
    if !wanted {
        stop.cancel();
    }
    wanted
}

/// Serves one collector, and sends it metrics when it wants them.
async fn serve_backend(
    backend: Backend,
    scraper: Arc<Scraper>,
    channel: Channel,
    stop: CancellationToken,
    exit: CancellationToken,
) {
    let channel = Arc::new(channel);
    let metrics = async {
        if let Some(interval) = backend.metrics_interval() {
            export(&scraper, &channel, interval, &stop, &exit).await;
        }
    };
    let served = async {
        if let Err(error) = serve(&backend, &channel, &stop).await {
            tracing::error!(
                backend = backend.name,
                error = format!("{error:#}"),
                "stopped forwarding telemetry to the OpenTelemetry collector"
            );
        }
    };
    tokio::join!(metrics, served);
}

async fn serve(backend: &Backend, channel: &Arc<Channel>, stop: &CancellationToken) -> Result<()> {
    let listener = files::listen(Path::new(&backend.socket_path))?;
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        let Ok((stream, _)) = accepted else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        tokio::spawn(serve_connection(stream, Arc::clone(channel), stop.clone()));
    }
    Ok(())
}

async fn serve_connection(stream: UnixStream, channel: Arc<Channel>, stop: CancellationToken) {
    let service = service_fn(move |request| {
        let channel = Arc::clone(&channel);
        async move { Ok::<_, Infallible>(answer(request, channel).await) }
    });
    let connection = http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service);
    if let Some(Err(error)) = stop.run_until_cancelled(connection).await {
        tracing::debug!(%error, "a telemetry connection from Envoy has ended");
    }
}

async fn answer(request: Request<Incoming>, channel: Arc<Channel>) -> Response<Body> {
    pass_on(request, channel).await.map_or_else(|failure| grpc::failed(&failure), |()| grpc::done())
}

/// Envoy repeats nothing, and may not wait for the result. So a message is delivered in a task of its own.
async fn pass_on(request: Request<Incoming>, channel: Arc<Channel>) -> Result<(), Failure> {
    let method = request.uri().path();
    let signal = Signal::ALL.into_iter().find(|signal| signal.method() == method);
    let signal = signal.ok_or_else(|| Failure::new(Code::Unimplemented, format!("unknown method {method}")))?;
    let body = server::http::read_body(request.into_body(), MESSAGE_LEN_MAX).await.map_err(Failure::unavailable);
    let message = body.and_then(|body| Ok(unframe(&body)?)).inspect_err(|it| channel.report_loss(signal, it))?;
    let delivery = async move { channel.deliver(signal, message, RETRY_TIME).await };
    tokio::spawn(delivery).await.map_err(Failure::unavailable)?
}
