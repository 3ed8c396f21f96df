//! Join tokens, the machines and zones that have joined with them, and the revocation of all tokens.

mod addresses;
pub(crate) mod generate;
mod members;
mod records;
mod redeem;
pub(crate) mod revoke;

pub use members::router;
pub use records::{collect_expired, is_of_joining};
