//! `install control-plane`: the Helm chart of `deploy/charts/kuma` as manifests, without Helm.

mod files;
mod flags;
mod functions;
mod manifests;
mod templates;
#[cfg(test)]
mod tests;
mod values;

pub(crate) use flags::{ControlPlaneFlags, CrdFlags};
pub(crate) use manifests::{install_crds, objections, print_control_plane};
