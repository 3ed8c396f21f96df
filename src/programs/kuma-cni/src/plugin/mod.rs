//! The plugin `kuma-cni`.

mod namespace;
mod pod;
mod protocol;
mod run;

pub use run::main;
