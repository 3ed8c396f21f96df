//! `kuma-cp import`: fills the store from Kuma's API, its database or an export, before the first start.

mod command;
mod database;
mod export_file;
mod kuma_api;

pub(crate) use command::run;
