//! Monitoring assignments: which proxies a Prometheus server scrapes (`kuma_sd_configs`). This is one
//! method of Kuma's MADS v1 over HTTP.

mod assignments;
mod server;

pub(crate) use server::{Mads, router};
