//! How things are named: Kuma's identifiers (KRI), addresses, DNS names, TLS server names, SPIFFE IDs, versions.

pub mod address;
pub mod kri;
pub mod names;
pub mod sni;
pub mod spiffe;
pub mod version;
