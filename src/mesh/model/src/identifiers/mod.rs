//! The formats that name resources and identify callers: Kuma's identifiers (KRI), addresses, DNS names, TLS server names, SPIFFE IDs,
//! JSON Web Tokens, and versions.

pub mod address;
pub mod instances;
pub mod jwt;
pub mod kri;
pub mod names;
pub mod sni;
pub mod spiffe;
pub mod version;
