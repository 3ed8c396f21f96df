//! Redirects the traffic of this machine to its proxy with iptables: `kumactl install` and `uninstall
//! transparent-proxy`. The crate `iptables` computes the rules and puts them in place.

mod flags;
mod install;
mod machine;
mod node_network;
#[cfg(test)]
mod tests;
mod uninstall;
mod validator;

pub(crate) use flags::{InstallFlags, UninstallFlags, ValidatorFlags};
pub(crate) use install::install;
pub(crate) use uninstall::uninstall;
pub(crate) use validator::validate;
