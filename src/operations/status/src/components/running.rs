//! The part of the control plane that serves proxies.

use std::sync::Arc;

use actors::{ConnectedProxy, LiveStream, ProxyId};
use api_types::PropagationStatus;
use call_stats::TrafficTable;
use futures::future::BoxFuture;
use model::{Fault, Key};
use store::Revision;
use xds::MeshView;

use super::reports;
use crate::questions::filter::StatusFilter;

/// The part of the control plane that serves proxies.
pub trait RunningControlPlane: Send + Sync + 'static {
    /// The current view of a mesh and its revision; `None` for an unknown mesh.
    fn view(&self, mesh: &str) -> Option<(Arc<MeshView>, Revision)>;

    /// Which connected proxies some revisions affect, and which of them run these. The revisions are in ascending order. Without
    /// any: which proxies run the newest configuration.
    fn propagation(&self, revisions: &[Revision]) -> PropagationStatus;

    /// Waits until every connected proxy that these revisions affect has answered, or one has rejected one of them.
    fn settled<'a>(&'a self, revisions: &'a [Revision]) -> BoxFuture<'a, ()>;

    /// The connected proxies, with what could not be applied to them.
    fn proxies(&self, filter: Option<&StatusFilter>) -> Vec<ConnectedProxy>;

    /// The number of connected proxies.
    fn proxy_count(&self) -> usize;

    /// The proxies that have an open stream.
    fn list_streams(&self) -> Vec<ProxyId>;

    /// The proxies whose streams have just ended, and that may be connecting to another replica.
    fn list_reconnecting(&self) -> Vec<ProxyId>;

    /// The stream of a proxy, if it is connected.
    fn find_stream(&self, id: &ProxyId) -> Option<LiveStream>;

    /// The resources that are not in effect, whichever proxies are connected.
    fn unapplied(&self) -> Vec<Fault>;

    /// At least the items of [`Self::unapplied`] that concern these resources of a mesh.
    fn list_unapplied_for(&self, mesh: &str, keys: &[Key]) -> Vec<Fault>;

    /// The calls that the connected proxies have reported.
    fn traffic(&self) -> Arc<TrafficTable>;
}

impl RunningControlPlane for actors::ControlPlane {
    fn view(&self, mesh: &str) -> Option<(Arc<MeshView>, Revision)> {
        actors::ControlPlane::view(self, mesh)
    }

    fn propagation(&self, revisions: &[Revision]) -> PropagationStatus {
        let has_any = !revisions.is_empty();
        reports::describe_propagation(if has_any { Self::propagation(self, revisions) } else { self.standing() })
    }

    fn settled<'a>(&'a self, revisions: &'a [Revision]) -> BoxFuture<'a, ()> {
        Box::pin(Self::settled(self, Some(revisions).filter(|all| !all.is_empty())))
    }

    fn proxies(&self, filter: Option<&StatusFilter>) -> Vec<ConnectedProxy> {
        filter.map_or_else(|| actors::ControlPlane::proxies(self), |it| self.find_proxies(&it.mesh, &it.proxies))
    }

    fn proxy_count(&self) -> usize {
        actors::ControlPlane::proxy_count(self)
    }

    fn list_streams(&self) -> Vec<ProxyId> {
        actors::ControlPlane::list_streams(self)
    }

    fn list_reconnecting(&self) -> Vec<ProxyId> {
        actors::ControlPlane::list_reconnecting(self)
    }

    fn find_stream(&self, id: &ProxyId) -> Option<LiveStream> {
        actors::ControlPlane::find_stream(self, id)
    }

    fn unapplied(&self) -> Vec<Fault> {
        actors::ControlPlane::unapplied(self)
    }

    fn list_unapplied_for(&self, mesh: &str, keys: &[Key]) -> Vec<Fault> {
        actors::ControlPlane::list_unapplied_for(self, mesh, keys)
    }

    fn traffic(&self) -> Arc<TrafficTable> {
        actors::ControlPlane::traffic(self)
    }
}
