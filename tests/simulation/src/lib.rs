//! A whole control plane with simulated proxies, in one thread and in simulated time.
//!
//! The API, the store, the controllers, the actors and the background tasks are the real ones, with default settings. Each proxy is
//! the model of Envoy on a real xDS stream, behind a [`Link`] that can delay, stall or cut it. A call follows the configuration that
//! both proxies have at that moment, and is reported as `kuma-dp` does. Time passes only while everything waits.
//!
//! ```text
//! test --requests--> API --> control plane <--Link--> Proxy --call--> Proxy
//! ```
//!
//! | module | what it contains |
//! |---|---|
//! | `seeds` | runs a scenario once for each seed, and names the seed of a failure |
//! | `world`, `api_client` | the control plane, its proxies and their load; requests to its API |
//! | `link`, `stream` | the network between a proxy and the control plane, and the xDS stream on it |
//! | `sidecar`, `resources` | the configuration of a proxy, and what a call needs of each resource |
//! | `call`, `tls`, `call_log` | the way of a call, its handshake, and the lines that Envoy would log |

mod api_client;
mod call;
mod call_log;
mod link;
mod resources;
mod seeds;
mod sidecar;
mod stream;
mod tls;
mod world;

pub use api_client::ApiClient;
pub use call::{SimulatedCall, SimulatedCallError};
pub use link::Link;
pub use seeds::simulate;
pub use tls::HandshakeError;
pub use world::{CallRecord, SimulatedProxy, SimulatedWorkload, Simulation};
