//! The machine that kuma-dp runs on: what it offers, and files that its other users must not read.

pub(crate) mod capabilities;
mod facts;
pub(crate) mod private_files;
pub(crate) mod processes;
mod programs;
mod work_dir;

pub(crate) use facts::{
    RESOLV_CONF, has_ipv6, is_ipv6, is_own_address, is_pod, socket_path, source_for, system_ca_path,
};
pub(crate) use programs::{own_path, run_program};
pub(crate) use work_dir::WorkDir;
