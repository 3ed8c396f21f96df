//! All gRPC services for zones.

use std::sync::Arc;

use actors::Arbiters;
use store::Store;
use tokio_util::sync::CancellationToken;
use tonic::service::interceptor::InterceptedService;
use tonic::service::{Interceptor, Routes};
use tonic::{Request, Status};

use super::admission::{UntilRevoked, ZoneCredential};
use super::connected_zones::ConnectedZones;
use super::context::GlobalContext;
use super::insight::GlobalInstances;
use super::settings::GlobalSettings;
use super::{kds_admin_service, kds_sync_service, link_service};

/// The services for zones: the link for those of this project, KDS for those of Kuma. Zones are noted in `connected`;
/// `instances` are all that serve them. Their actors run on `arbiters` until `draining` is cancelled. Called on a tokio runtime.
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

/// Those for zones of Kuma.
pub(crate) fn kds_services(context: &Arc<GlobalContext>) -> Routes {
    Routes::new(admitted(context, kds_sync_service::service(Arc::clone(context))))
        .add_service(admitted(context, kds_admin_service::service(Arc::clone(context))))
}

/// A service that only admitted zones reach.
fn admitted<S>(
    context: &Arc<GlobalContext>,
    service: S,
) -> InterceptedService<UntilRevoked<S>, impl Interceptor + Clone + use<S>> {
    let context = Arc::clone(context);
    InterceptedService::new(UntilRevoked(service, Arc::clone(&context)), move |call| context.admit(call))
}

/// The zone that makes a call to such a service.
pub(crate) fn caller<T>(call: &Request<T>) -> Result<ZoneCredential, Status> {
    call.extensions().get::<ZoneCredential>().cloned().ok_or_else(|| Status::internal("nobody was admitted"))
}
