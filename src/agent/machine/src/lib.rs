//! The machine on which `kuma-dp` runs, as its other crates use it. Users of that machine are not trusted, so files, pipes and
//! sockets are private whatever the umask.
//!
//! - `facts`, `processes` and `programs` examine the machine, and [`capabilities`] passes privileges on to Envoy.
//! - [`files`] and [`WorkDir`] create what other users can neither read nor replace.
//! - [`http`] and [`grpc`] serve the requests to Envoy, to the application and to collectors.

pub mod capabilities;
mod facts;
pub mod files;
pub mod grpc;
pub mod http;
mod processes;
mod programs;
mod work_dir;

pub use facts::{RESOLV_CONF, has_ipv6, is_ipv6, is_own_address, is_pod, socket_path, source_for, system_ca_path};
pub use processes::MachineProcess;
pub use programs::{own_path, run_program};
pub use work_dir::{WorkDir, WorkDirError};
