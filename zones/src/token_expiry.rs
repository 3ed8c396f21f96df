//! Reports when a zone token expires, and how to replace it.

use model::{Expiry, Key, registry};

/// Reads the expiry from a zone's token; `None` if the token does not expire.
pub(crate) fn token_expiry(zone: &str, token: &str) -> Option<Expiry> {
    let (issued, expires) = identity::token::validity(token)?;
    let remedy = "run `kumactl generate zone-token` on the global control plane, and write the result to the token file of \
                  each replica of the zone; if the zone has joined, its log says why renewal fails";
    Some(Expiry {
        key: Key::global(registry::ZONE, zone),
        credential: "zone token",
        not_before: None,
        issued,
        expires,
        remedy,
    })
}
