//! The parts that all servers of this project share: HTTP serving, TLS certificates, and protection from overload.
//!
//! - `http` runs HTTP servers, with and without TLS.
//! - `limits` bounds the connections, calls, message rates and log lines that clients can cause, especially anonymous ones.
//! - `tls_files` loads a server's certificate from files, and reloads it when they change.
//! - `measure` records the metrics of HTTP and gRPC requests.
//! - `interfaces` lists the network interfaces of this machine, and `socket_table` its sockets.

pub mod http;
pub mod interfaces;
pub mod limits;
pub mod measure;
pub mod socket_table;
pub mod tls_files;
