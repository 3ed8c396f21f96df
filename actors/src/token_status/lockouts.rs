//! Records the proxies and zones that this replica rejects, so that the operator can see which clients are locked out and why.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use identity::token::{JwtError, KeyRing, TokenError, expiry, secret_data, token_id};
use model::kinds::dataplane::Dataplane;
use model::registry::{DATAPLANE, MESH};
use model::{Fault, FaultReason, Key, Spec, Timestamp};
use server::limits::short_reason;
use store::State;
use tokio::time::Instant;

use crate::proxy_id::ProxyId;

/// A client that has not retried for this long is assumed to have stopped. Envoy and Kuma zones wait at most a minute
/// between connection attempts.
const FORGET_AFTER: Duration = Duration::from_secs(70);
/// Two kinds of rejections are normal for a while, and are reported only if the client keeps retrying for this long. A proxy that
/// reconnects from a new address looks like a duplicate until its old connection times out. A machine that leaves revokes its
/// token before it drains its proxy.
const PERSISTENT_AFTER: Duration = Duration::from_secs(40);
/// Maximum number of entries for each rejection reason. The limit is needed because clients can claim any number of names.
/// Further rejections are only logged.
const ENTRIES_MAX: usize = 500;
/// The maximum length of a resource name. Rejections of clients that claim a longer name are not recorded.
const NAME_LEN_MAX: usize = 253;

/// Why a client is rejected, and how far its token can be trusted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Lockout {
    /// This control plane has signed the client's token, so the error message may quote the token's claims.
    #[error("{0}")]
    Authentic(String),
    /// The token is authentic but revoked, so the operator may have locked the client out on purpose.
    #[error("the token is revoked")]
    Revoked,
    /// The client is not authenticated, so the message must not quote anything that the client has sent.
    #[error("{0}")]
    Anonymous(&'static str),
    /// The token is valid, but a proxy at another address is connected under the same name.
    #[error("the machines at {connected} and {other} both use this name")]
    Duplicate { connected: String, other: String },
}

impl Lockout {
    /// Explains why this token is invalid.
    pub fn for_token(state: &State, ring: &KeyRing, token: &str, error: &TokenError) -> Self {
        let is_revoked = || ring.has_revoked(&token_id(token), &|key| secret_data(state.get(key)?));
        match error {
            TokenError::Revoked => Self::Revoked,
            // Validation fails on an expired token before it reads the revocation lists, so check for revocation here.
            TokenError::Unacceptable { cause: JwtError::Expired, .. } if is_revoked() => Self::Revoked,
            TokenError::Unacceptable { cause: JwtError::Expired, .. } => {
                Self::Authentic(format!("the token expired at {:.0}", expiry(token).unwrap_or_default()))
            }
            TokenError::NotYetValid(_) => Self::Authentic(
                "the token is not valid yet: the clock of the control plane, or of the token's issuer, is wrong"
                    .to_owned(),
            ),
            TokenError::Key(_) => Self::Anonymous("the control plane cannot read the signing key of the token"),
            TokenError::Unacceptable { cause: JwtError::Malformed(_), .. } => {
                Self::Anonymous("the token is missing or damaged")
            }
            TokenError::Unacceptable { .. } | TokenError::KeyNotFound(_) => Self::Anonymous(
                "the token is of another type or from another control plane, or its signing key was deleted",
            ),
        }
    }
}

/// Recent rejections, by Dataplane or Zone.
#[derive(Debug, Default)]
pub struct Lockouts(Mutex<Entries>);

type Entries = BTreeMap<FaultReason, BTreeMap<Key, Entry>>;

#[derive(Debug)]
struct Entry {
    since: Timestamp,
    first_attempt: Instant,
    last_attempt: Instant,
    /// Whether it is reported only after [`PERSISTENT_AFTER`].
    may_be_transient: bool,
    cause: String,
}

impl Lockouts {
    /// Records a rejection, to be reported as a warning or an error. An unauthenticated client causes at most a warning,
    /// which is attached to an existing Dataplane, Zone or Mesh. A client with a revoked token causes an error if its
    /// Dataplane or Zone still exists, and otherwise a warning.
    pub fn record(&self, state: &State, key: Key, lockout: &Lockout) {
        let mesh = Key::global(MESH, &key.mesh);
        let (reason, key) = match (lockout, state.get(&key).is_some()) {
            _ if key.name.len().max(key.mesh.len()) > NAME_LEN_MAX => return,
            (Lockout::Duplicate { .. }, _) => (FaultReason::DuplicateProxy, key),
            (Lockout::Revoked, _) if key.kind == MESH => (FaultReason::ClientRefused, key),
            (Lockout::Authentic(_), _) | (Lockout::Revoked, true) => (FaultReason::LockedOut, key),
            (Lockout::Revoked, false) | (Lockout::Anonymous(_), true) => (FaultReason::ClientRefused, key),
            (Lockout::Anonymous(_), false) if state.get(&mesh).is_some() => (FaultReason::ClientRefused, mesh),
            (Lockout::Anonymous(_), false) => return,
        };
        let mut all = self.entries();
        let entries = all.entry(reason).or_default();
        if entries.contains_key(&key) || entries.len() < ENTRIES_MAX {
            let known = entries.get(&key).filter(|entry| entry.last_attempt.elapsed() < FORGET_AFTER);
            let (since, first_attempt) =
                known.map_or((clock::now(), Instant::now()), |it| (it.since, it.first_attempt));
            let has_left =
                *lockout == Lockout::Revoked && key.kind == DATAPLANE && reason == FaultReason::ClientRefused;
            let may_be_transient = has_left || reason == FaultReason::DuplicateProxy;
            let cause = short_reason(lockout);
            entries.insert(key, Entry { since, first_attempt, last_attempt: Instant::now(), may_be_transient, cause });
        }
    }

    /// Records the proxy as a duplicate if another proxy has the same name, has a different address, and is connected to any
    /// replica.
    pub(crate) fn record_duplicate(&self, state: &State, id: &ProxyId, spec: &Spec) {
        let both = [state.spec::<Dataplane>(&id.dataplane()), spec.get()];
        if let [Some(stored), Some(own)] = both.map(|it| Some(&it?.networking.as_ref()?.address))
            && stored != own
            && state.is_proxy_online(&id.dataplane())
        {
            self.record(state, id.dataplane(), &Lockout::Duplicate { connected: stored.clone(), other: own.clone() });
        }
    }

    /// Lists the rejected clients that are still retrying. Clients that are online at some replica are omitted, unless they
    /// were rejected as duplicates. Also removes the entries that have become obsolete.
    pub fn report(&self, is_online: impl Fn(&Key) -> bool) -> Vec<Fault> {
        let mut items = Vec::new();
        for (reason, entries) in &mut *self.entries() {
            let is_duplicate = *reason == FaultReason::DuplicateProxy;
            entries
                .retain(|key, entry| entry.last_attempt.elapsed() < FORGET_AFTER && (is_duplicate || !is_online(key)));
            let certain = entries
                .iter()
                .filter(|(_, it)| !it.may_be_transient || it.last_attempt - it.first_attempt >= PERSISTENT_AFTER);
            items.extend(certain.map(|(key, Entry { since, cause, .. })| {
                let who = if key.kind == MESH { "a proxy of this mesh is " } else { "" };
                Fault::new(key, *reason, format!("{who}refused since {since:.0}: {cause}"))
            }));
        }
        items
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use model::Labels;
    use model::registry::DATAPLANE;
    use store::Txn;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_authentic_token_causes_an_error_and_all_entries_are_bounded() {
        let lockouts = Lockouts::default();
        let mut state = State::new();
        let mesh =
            Txn::new().put(Key::global(MESH, "m"), Labels::new(), Spec::from_typed(serde_json::json!({})).unwrap());
        state.apply(&mesh, Timestamp::default(), 1).unwrap();
        for (mesh, lockout, errors, warnings) in [
            ("unknown", Lockout::Anonymous("no"), 0, 0),
            ("m", Lockout::Anonymous("no"), 0, 1),
            ("m", Lockout::Revoked, 0, ENTRIES_MAX),
            ("m", Lockout::Authentic("no".to_owned()), ENTRIES_MAX, ENTRIES_MAX - 1),
        ] {
            for pause in [Duration::ZERO, PERSISTENT_AFTER] {
                tokio::time::advance(pause).await;
                (0..2000).for_each(|n| lockouts.record(&state, Key::new(DATAPLANE, mesh, &n.to_string()), &lockout));
            }
            let items = lockouts.report(|_| false);
            let count = |is_warning| items.iter().filter(|item| item.reason.is_warning() == is_warning).count();
            assert_eq!((count(false), count(true)), (errors, warnings), "{lockout:?}");
        }
        lockouts.record(&state, Key::new(DATAPLANE, "m", "web"), &Lockout::Anonymous("no"));
        assert_eq!(lockouts.report(|key| key.kind == DATAPLANE).len(), 1);
        tokio::time::advance(FORGET_AFTER).await;
        assert_eq!(lockouts.report(|_| false), []);
    }

    #[tokio::test(start_paused = true)]
    async fn a_duplicate_or_a_machine_that_has_left_is_reported_only_if_it_keeps_trying() {
        let duplicate = Lockout::Duplicate { connected: "10.0.0.1".to_owned(), other: "10.0.0.2".to_owned() };
        for (lockout, is_online) in [(duplicate, true), (Lockout::Revoked, false)] {
            let lockouts = Lockouts::default();
            for (pause_s, reported) in [(0, 0), (30, 0), (3600, 0), (40, 1)] {
                tokio::time::advance(Duration::from_secs(pause_s)).await;
                lockouts.record(&State::new(), Key::new(DATAPLANE, "m", "web"), &lockout);
                assert_eq!(lockouts.report(|_| is_online).len(), reported, "{lockout} {pause_s}");
            }
        }
    }
}
