//! The program `install-cni`: puts the plugin on its node, and keeps it there.

mod files;
mod network_config;
mod node;
mod run;
mod settings;

pub use run::main;
