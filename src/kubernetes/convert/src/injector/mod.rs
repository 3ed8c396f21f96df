//! The sidecar injector: a Pod as it should be created.

mod container_patch;
mod decision;
mod environment;
mod error;
mod init_container;
mod inject;
mod names;
mod network_setup;
mod options;
mod pod_fields;
mod probes;
mod reachable_backends;
mod settings;
mod sidecar;
#[cfg(test)]
mod tests;
mod traffic;

pub use container_patch::{ContainerPatchSpec, JsonPatchBlock};
pub use decision::{SkipReason, skip_warning};
pub use error::{ContainerPatchError, InjectionError, ReachableBackendsError};
pub use inject::{Injection, InjectionFacts, find_skip_reason, inject};
pub use names::INJECTED_CONTAINERS;
pub(crate) use names::{INIT, SIDECAR, VALIDATION};
pub use network_setup::{BadPodNetwork, NetworkSetup, network_setup};
pub use pod_fields::resources::ResourceConstraints;
pub use settings::{
    BuiltinDnsSettings, ContainerResources, InitContainerSettings, InjectionExceptions, InjectorSettings,
    ProbeSettings, ProxyDefaults, ResourceAmounts, SidecarSettings, SidecarTrafficSettings, SpireSettings,
    ValidationContainerSettings, has_native_sidecars,
};
