//! Gets the intermediate CAs of a zone from Vault or OpenBao. It runs on the leader, and only hands each new CA to the staged rotation
//! of `controllers`. Nothing else depends on Vault, so proxies get certificates while it is sealed.
//!
//! | module | purpose |
//! |---|---|
//! | `task` | the leader's loop over all MeshIdentities that use Vault |
//! | `renewer` | keeps the Vault token and the CA of one MeshIdentity valid |
//! | `access` | reads the address and the credentials |
//! | `wanted` | decides whether a CA has to be replaced, and checks what Vault has signed |
//! | `api` | the client for the HTTP API of Vault and OpenBao |
//! | `error` | failures and their remedies |

mod access;
pub mod api;
mod error;
mod renewer;
mod task;
mod wanted;

pub use task::{VaultHealth, run};
