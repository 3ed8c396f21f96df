//! The sidecar injector: a Pod as it should be created.

mod container_patch;
mod decision;
mod environment;
mod error;
mod init_container;
mod inject;
mod network_setup;
mod options;
mod probes;
mod reachable_backends;
mod settings;
mod sidecar;
#[cfg(test)]
mod tests;
mod traffic;

pub use container_patch::{ContainerPatchSpec, JsonPatchBlock};
pub(crate) use decision::SIDECAR;
pub use decision::SkipReason;
pub use error::InjectionError;
pub use inject::{Injection, InjectionFacts, inject};
pub use network_setup::{BadPodNetwork, NetworkSetup, network_setup};
pub use settings::{
    BuiltinDnsSettings, ContainerResources, InitContainerSettings, InjectionExceptions, InjectorSettings,
    ProbeSettings, ProxyDefaults, Quantity, ResourceAmounts, SidecarSettings, SidecarTrafficSettings, SpireSettings,
    ValidationContainerSettings, has_native_sidecars,
};
