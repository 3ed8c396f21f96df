//! Gateways, and the kinds that only they use.
//!
//! 1. `listeners.rs` decides which listeners of a Gateway and its ListenerSets count, and which routes they take.
//! 2. `mesh_gateway.rs` converts them to a MeshGateway, with the Secrets that `certificates.rs` copies.
//! 3. `infrastructure.rs` describes the objects that run it, and `parameters.rs` adds the settings of its author.
//! 4. `status.rs` reports on all of these.

mod annotations;
mod backend_tls;
mod certificates;
mod class;
mod infrastructure;
mod listeners;
mod mesh_gateway;
mod names;
mod objects;
mod parameters;
mod sources;
mod status;

pub(super) use backend_tls::find_tls_policy;
pub use backend_tls::{BackendTlsPolicy, BackendTlsPolicyView};
pub use certificates::{CertificateFacts, GRANTED_COPY_PREFIX};
pub use class::{DEFAULT_CLASS, GatewayClassStatus, GatewayClassView, build_default_class};
pub use infrastructure::{DeploymentView, GatewayPodSettings, InfrastructureKind, is_owned_by_gateway, may_adopt};
pub use listeners::{GatewayLayout, ListenerParent};
pub use mesh_gateway::{ConvertedGateway, convert_gateway};
pub(super) use names::name_uniquely;
pub use names::{name_infrastructure, name_mesh_gateway};
pub use objects::{GatewayView, GatewayViewStatus};
pub use sources::{SourceContent, SourceContents, SourceError, SourceObject};
pub use status::{GatewayObservations, GatewayStatusUpdate};
