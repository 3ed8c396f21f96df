//! A control plane without sockets and threads of its own, which can therefore run in simulated time.

use std::sync::{Arc, OnceLock};

use actors::ControlPlane;
use anyhow::Result;

use crate::defaults::Keys;
use crate::replica::store;
use crate::server::client_limits::{SharedLimits, raise_descriptors};
use crate::server::context::ServerContext;
use crate::tasks::{self, TaskInputs};
use crate::{services, settings};

/// The services that `kuma-cp run` puts behind its ports.
#[derive(Debug)]
pub struct InProcessControlPlane {
    pub api: axum::Router,
    pub proxies: ControlPlane,
}

/// Starts a standalone zone with default settings, the memory store and all background tasks. They run until the current runtime
/// ends, which must be a [`tokio::runtime::LocalRuntime`].
///
/// # Errors
/// If a part cannot start.
pub async fn start_in_process() -> Result<InProcessControlPlane> {
    let loaded = settings::load(None, &|name| (name == "KUMA_STORE_TYPE").then(|| "memory".to_owned()))?;
    let limits = SharedLimits::new(loaded.settings.client_limits, raise_descriptors());
    let open = Box::pin(store::open(Arc::new(loaded.settings), &limits, &OnceLock::new())).await?;
    let mut context = ServerContext::new("in-process".to_owned(), limits, None);
    let proxies =
        ControlPlane::start_local(Arc::clone(&open.store), open.settings.proxies(&context.instance_id, None)?);
    let (local_token, _) = api::LocalToken::generate(None);
    let services = services::connect(&open, Some(&proxies), &mut context, local_token)?;
    let api = Arc::clone(&services.api);
    let default_resources = context.readiness.register("default resources");
    let inputs = TaskInputs {
        services,
        proxies: Some(proxies.clone()),
        mover: None,
        readiness: Arc::new(std::mem::take(&mut context.readiness)),
        default_resources,
        keys: Keys::default(),
        admitted_writes: None,
    };
    tasks::start(&open, context, inputs)?;
    Ok(InProcessControlPlane { api: api::router(api), proxies })
}
