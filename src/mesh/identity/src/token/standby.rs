//! During a reload a proxy has several Envoys. One represents it, and the others get their configuration on standby streams.
//! A random key proves that they belong to the same `kuma-dp run`. They need a dataplane token too.

/// The header with the key, which makes an xDS stream a standby stream.
pub const STANDBY_HEADER: &str = "kuma-standby-key";

/// The variable with which `kuma-dp` passes the key to the replica of an ingress.
pub const STANDBY_KEY_VARIABLE: &str = "KUMA_STANDBY_KEY";

/// The entry of a proxy's `dynamicMetadata` with the [`short_hash`](super::short_hash) of its key. Everybody can read that.
pub const STANDBY_KEY_HASH: &str = "standbyKeyHash";

/// The header with the dataplane token. A standby stream has its own, so that a control plane which does not know such streams
/// refuses it. Otherwise a draining Envoy could take the place of the serving one there.
pub const fn token_header(is_standby: bool) -> &'static str {
    if is_standby { "kuma-standby-authorization" } else { "authorization" }
}
