//! The part of the control plane that serves proxies.

use std::pin::Pin;
use std::sync::Arc;

use actors::{ConnectedProxy, LiveStream, ProxyId};
use api_types::PropagationStatus;
use call_stats::TrafficTable;
use model::{Fault, Key};
use store::Revision;
use xds::MeshView;

use super::reports;
use crate::questions::filter::StatusFilter;

/// The part of the control plane that serves proxies.
pub trait RunningControlPlane: Send + Sync + 'static {
    /// The current view of a mesh and its revision; `None` for an unknown mesh.
    fn view(&self, mesh: &str) -> Option<(Arc<MeshView>, Revision)>;

    /// Which connected proxies a revision affects, and which of them run it. Without a revision: which proxies
    /// run the newest configuration.
    fn propagation(&self, revision: Option<Revision>) -> PropagationStatus;

    /// Waits until every connected proxy that a revision affects has answered, or one has rejected it.
    fn settled(&self, revision: Option<Revision>) -> Pin<Box<dyn Future<Output = ()> + Send>>;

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

    fn propagation(&self, revision: Option<Revision>) -> PropagationStatus {
        match revision {
            Some(revision) => reports::describe_propagation(actors::ControlPlane::propagation(self, revision)),
            None => reports::describe_propagation(self.standing()),
        }
    }

    fn settled(&self, revision: Option<Revision>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let control_plane = self.clone();
        Box::pin(async move { actors::ControlPlane::settled(&control_plane, revision).await })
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
