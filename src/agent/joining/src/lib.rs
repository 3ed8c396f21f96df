//! `kuma-dp join`, `leave` and `drain`, and the proxy of a machine that has joined.

mod account;
pub(crate) mod agent;
pub(crate) mod drain_command;
pub(crate) mod join_command;
mod kept_flags;
pub(crate) mod leave_command;
mod network;
mod preflight;
mod proxy;
mod report;
mod requests;
pub(crate) mod revocation;
pub(crate) mod rules;
mod service;
mod state;
mod survey;
mod systemd;
