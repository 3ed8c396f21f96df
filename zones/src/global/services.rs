//! All gRPC services for zones.

use std::sync::Arc;

use actors::Arbiters;
use store::Store;
use tokio_util::sync::CancellationToken;
use tonic::service::interceptor::InterceptedService;
use tonic::service::{Interceptor, Routes};

use super::connected_zones::ConnectedZones;
use super::context::GlobalContext;
use super::insight::GlobalInstances;
use super::settings::GlobalSettings;
use super::until_revoked::UntilRevoked;
use super::{kds_admin_service, kds_sync_service, link_service};

/// Builds the gRPC services for zones: the link protocol for zones that run this project's control plane, and KDS for zones
/// that run Kuma.
///
/// Connected zones are registered in `connected`, and `instances` finds the other instances that serve zones. The zone actors
/// run on `arbiters` until `draining` is cancelled. Must be called on a tokio runtime.
pub fn services(
    store: Arc<dyn Store>,
    settings: GlobalSettings,
    connected: ConnectedZones,
    instances: Arc<dyn GlobalInstances>,
    arbiters: Arbiters,
    draining: CancellationToken,
) -> Routes {
    all_services(&GlobalContext::new(store, settings, connected, instances, arbiters, draining))
}

pub(crate) fn all_services(context: &Arc<GlobalContext>) -> Routes {
    kds_services(context).add_service(admitted(context, link_service::service(Arc::clone(context))))
}

/// Builds the KDS services, for zones that run Kuma.
pub(crate) fn kds_services(context: &Arc<GlobalContext>) -> Routes {
    Routes::new(admitted(context, kds_sync_service::service(Arc::clone(context))))
        .add_service(admitted(context, kds_admin_service::service(Arc::clone(context))))
}

/// Wraps a service so that only authenticated zones reach it.
fn admitted<S>(
    context: &Arc<GlobalContext>,
    service: S,
) -> InterceptedService<UntilRevoked<S>, impl Interceptor + Clone + use<S>> {
    let context = Arc::clone(context);
    InterceptedService::new(UntilRevoked(service, Arc::clone(&context)), move |call| context.admit(call))
}
