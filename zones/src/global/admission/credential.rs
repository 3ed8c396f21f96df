//! The credential of an authenticated zone, and the checks that detect when its token stops being valid.

use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use identity::token::{self, JoinedMember, KeyRing, PublicKeyEntry, Validator, ZoneClaims, secret_data};
use jiff::Timestamp;
use model::registry::{CONFIG, GLOBAL_SECRET};
use server::limits::{AuthenticatedStream, OpenCall};
use store::{Event, KindFilter, State, Store, Watch};
use tonic::{Request, Status};

use super::error::ZoneRefused;

/// The maximum interval between two checks of a token. The expiry timer alone is not enough, because timers do not follow
/// changes of the system clock.
const TIMER_MAX: Duration = Duration::from_secs(3600);

/// The keys that validate zone tokens (`multizone.global.kds.auth.zoneToken.validator`).
#[derive(Clone, Debug)]
pub struct ZoneTokenKeys {
    /// The public keys that verify tokens that were signed offline.
    pub public_keys: Arc<[PublicKeyEntry]>,
    /// Whether the stored signing keys are used too.
    pub use_secrets: bool,
}

impl Default for ZoneTokenKeys {
    fn default() -> Self {
        Self { public_keys: Arc::new([]), use_secrets: true }
    }
}

/// The zone that made a gRPC call, and the zone's token, if any. The call counts toward the zone's limit of open calls until
/// all clones of the credential are dropped.
#[derive(Clone, Debug)]
pub(crate) struct ZoneCredential {
    pub(crate) zone: String,
    pub(crate) keys: ZoneTokenKeys,
    pub(crate) token: Option<String>,
    pub(crate) _call: Arc<OpenCall>,
    /// While this guard exists, the server counts the call's connection as authenticated rather than anonymous.
    pub(crate) _stream: Option<Arc<AuthenticatedStream>>,
}

impl ZoneCredential {
    /// Creates a tracing span for a stream of this zone.
    pub(crate) fn span(&self) -> tracing::Span {
        tracing::info_span!(parent: None, "zone_stream", zone = %self.zone)
    }

    /// Applies the message rate limit to a stream from this zone.
    pub(crate) fn rate_limited<S: Stream>(&self, messages: S) -> impl Stream<Item = S::Item> + Unpin + use<S> {
        server::limits::rate_limited(messages, format!("zone {}", self.zone))
    }

    /// Waits until this replica's store has caught up with the latest writes, and then checks the token again. A lagging
    /// replica could accept a revoked token, or send the zone older resources than the zone already has.
    pub(crate) async fn confirm(&self, store: &dyn Store) -> Result<(), Status> {
        let state = store.caught_up().await.map_err(|error| Status::unavailable(error.to_string()))?;
        check(&self.zone, self.token.as_deref(), &self.keys, &state, clock::now()).map_err(Status::from)
    }

    /// Waits until the token expires or is revoked, or until its signing key is removed, and returns the reason. Never returns
    /// for a zone without a token.
    pub(crate) async fn end(&self, store: &dyn Store) -> ZoneRefused {
        let expiry = self.token.as_deref().and_then(token::expiry);
        let mut secrets = store.watch(Some(store.snapshot().revision()), KindFilter::Only(vec![GLOBAL_SECRET, CONFIG]));
        loop {
            let now = clock::now();
            if let Err(refused) = check(&self.zone, self.token.as_deref(), &self.keys, &store.snapshot(), now) {
                return refused;
            }
            let left = expiry.map(|expiry| Duration::try_from(expiry.duration_since(now)).unwrap_or_default());
            tokio::select! {
                () = tokio::time::sleep(left.unwrap_or(TIMER_MAX).min(TIMER_MAX)) => {}
                () = wait_for_token_change(&mut secrets) => {}
            }
        }
    }
}

/// Returns the credential that authentication has attached to a call.
pub(crate) fn caller<T>(call: &Request<T>) -> Result<ZoneCredential, Status> {
    call.extensions()
        .get::<ZoneCredential>()
        .cloned()
        .ok_or_else(|| Status::internal("the call has no authenticated zone"))
}

/// Waits for a store change that may invalidate tokens: a change of a GlobalSecret, or a Config change that revokes a token.
/// Other Config changes are ignored, because they happen on every message from a zone.
async fn wait_for_token_change(events: &mut Watch) {
    while let Some(event) = events.next().await {
        let Event::Batch(batch) = event else { return };
        if batch.changes.iter().any(|change| change.key.kind == GLOBAL_SECRET || JoinedMember::is_revoked_by(change)) {
            return;
        }
    }
    // The store has stopped, so the control plane is shutting down.
    std::future::pending().await
}

/// Checks that a token is valid, was issued for this zone, and has the scope of a control plane. A missing token passes.
pub(crate) fn check(
    zone: &str,
    token: Option<&str>,
    keys: &ZoneTokenKeys,
    state: &State,
    now: Timestamp,
) -> Result<(), ZoneRefused> {
    let Some(token) = token else { return Ok(()) };
    let name = || zone.to_owned();
    let validator = Validator {
        ring: KeyRing::Zone,
        public_keys: &keys.public_keys,
        use_secrets: keys.use_secrets,
        in_memory: false,
    };
    let secret = |key: &model::Key| state.get(key).and_then(|secret| secret_data(secret));
    let claims = validator.validate::<ZoneClaims>(token, &secret, now);
    let claims = claims.map_err(|cause| ZoneRefused::BadToken { zone: name(), cause })?;
    if claims.zone != zone {
        return Err(ZoneRefused::TokenOfOther { zone: name(), of: claims.zone });
    }
    // Some versions of Kuma's `kumactl` create tokens without a scope.
    let scopes = claims.scope.unwrap_or_default();
    if !scopes.is_empty() && !scopes.iter().any(|scope| scope == ZoneClaims::CONTROL_PLANE_SCOPE) {
        return Err(ZoneRefused::OtherScope { zone: name(), scopes: scopes.join(", ") });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use identity::RsaPrivateKey;
    use identity::token::{SigningKey, issue, secret_spec};
    use jiff::SignedDuration;
    use model::{Labels, Spec};
    use server::limits::OpenCalls;
    use store::{CommitError, Committed, Leadership, MemoryStore, ReadError, Revision, Snapshot, Txn};
    use tonic::Code;

    use super::*;

    /// A lagging replica. The local snapshot (`own`) lacks the latest writes of the replicated store (`group`).
    struct Behind {
        own: Snapshot,
        group: MemoryStore,
    }

    #[async_trait::async_trait]
    impl Store for Behind {
        fn snapshot(&self) -> Snapshot {
            self.own.clone()
        }

        async fn consistent(&self) -> Result<Snapshot, ReadError> {
            self.group.consistent().await
        }

        async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
            self.group.commit(txn).await
        }

        fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
            self.group.watch(from, filter)
        }

        fn leadership(&self) -> tokio::sync::watch::Receiver<Leadership> {
            self.group.leadership()
        }
    }

    #[tokio::test]
    async fn only_the_configured_keys_validate_tokens() {
        let key = |id: &str| SigningKey { id: id.to_owned(), key: RsaPrivateKey::generate().unwrap() };
        let stored = key("1");
        let offline = key("offline");
        let store = MemoryStore::new();
        let secret = Spec::from_typed(secret_spec(stored.key.to_pem().unwrap().as_bytes())).unwrap();
        store.commit(Txn::new().put(KeyRing::Zone.secret("1"), Labels::new(), secret)).await.unwrap();
        let public = PublicKeyEntry { key_id: offline.id.clone(), mesh: String::new(), key: offline.key.public_key() };
        let offline_only = ZoneTokenKeys { public_keys: Arc::new([public]), use_secrets: false };
        let claims = ZoneClaims { zone: "east".to_owned(), scope: Some(vec!["cp".to_owned()]) };
        for (keys, expected) in [(ZoneTokenKeys::default(), [true, false]), (offline_only, [false, true])] {
            let is_valid = |key| {
                let token = issue(&claims, SignedDuration::from_hours(1), key, clock::now()).unwrap();
                check("east", Some(&token), &keys, &store.snapshot(), clock::now()).is_ok()
            };
            assert_eq!([&stored, &offline].map(is_valid), expected);
        }
    }

    #[tokio::test]
    async fn a_replica_that_is_behind_lets_no_zone_in_whose_key_is_deleted() {
        let key = SigningKey { id: "1".to_owned(), key: RsaPrivateKey::generate().unwrap() };
        let secret = Spec::from_typed(secret_spec(key.key.to_pem().unwrap().as_bytes())).unwrap();
        let group = MemoryStore::new();
        group.commit(Txn::new().put(KeyRing::Zone.secret("1"), Labels::new(), secret)).await.unwrap();
        let replica = Behind { own: group.snapshot(), group };
        let claims = ZoneClaims { zone: "east".to_owned(), scope: None };
        let credential = ZoneCredential {
            keys: ZoneTokenKeys::default(),
            token: Some(issue(&claims, SignedDuration::from_hours(1), &key, clock::now()).unwrap()),
            zone: claims.zone,
            _call: Arc::new(OpenCalls::at_most(1).open("east").unwrap()),
            _stream: None,
        };
        credential.confirm(&replica).await.unwrap();
        replica.commit(Txn::new().delete(KeyRing::Zone.secret("1"))).await.unwrap();
        assert_eq!(credential.confirm(&replica).await.unwrap_err().code(), Code::Unauthenticated);
    }
}
