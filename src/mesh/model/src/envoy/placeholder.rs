//! The text that is reserved for the placeholders which shared listeners have for the values of single proxies.
//!
//! With it in a route, the owner of a service could make the listeners of its callers a hundred times as large as that route.

/// The start of each placeholder, in JSON.
const PREFIX: &str = r"\u0000kuma-proxy-value";

/// A spec contains the start of a placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("remove the reserved text {PREFIX}")]
pub struct ReservedText;

/// Checks the canonical JSON of a spec.
///
/// # Errors
/// If it contains the reserved text.
pub fn check(json: &str) -> Result<(), ReservedText> {
    if json.contains(PREFIX) { Err(ReservedText) } else { Ok(()) }
}
