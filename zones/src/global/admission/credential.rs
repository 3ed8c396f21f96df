//! What a zone has shown to prove its name, and for how long that counts.

use std::sync::Arc;
use std::time::Duration;

use identity::token::{self, KeyRing, Validator, ZoneClaims, secret_data};
use jiff::Timestamp;
use limits::{AuthenticatedStream, Budget, OpenCall};
use model::registry::GLOBAL_SECRET;
use store::{KindFilter, State, Store};
use tonic::Status;

use super::authentication::ZoneRefused;

/// The scope of tokens with which control planes of zones connect.
const CONTROL_PLANE: &str = "cp";
/// A timer does not notice when the machine's clock is set, so the token is looked at again after this time.
const TIMER_MAX: Duration = Duration::from_secs(3600);

/// The zone that made a call, and its token if it sent one. The call counts as open until all clones are dropped.
#[derive(Clone, Debug)]
pub(crate) struct ZoneCredential {
    pub(crate) zone: String,
    pub(crate) token: Option<String>,
    /// For the work that the zone causes.
    pub(crate) budget: Budget,
    pub(crate) call: Arc<OpenCall>,
    /// Keeps the connection of the call authenticated.
    pub(crate) _stream: Option<Arc<AuthenticatedStream>>,
}

impl ZoneCredential {
    /// Waits while the zone has opened too many calls lately. Each of them writes its ZoneInsight.
    pub(crate) async fn throttle(&self) {
        const CALL_COST: Duration = Duration::from_millis(200);
        self.budget.spend(CALL_COST).await;
    }

    /// Checks the token again, when this replica has caught up with its group. One that lags behind would let in a revoked token, and
    /// send a zone older resources than it has.
    pub(crate) async fn confirm(&self, store: &dyn Store) -> Result<(), Status> {
        let state = store.caught_up().await.map_err(|error| Status::unavailable(error.to_string()))?;
        check(&self.zone, self.token.as_deref(), &state, Timestamp::now()).map_err(Status::from)
    }

    /// Waits until the token is no longer valid, and says why: it expired, it was revoked, or its key was deleted.
    /// Without a token this never ends.
    pub(crate) async fn end(&self, store: &dyn Store) -> ZoneRefused {
        let expiry = self.token.as_deref().and_then(token::expiry);
        let mut secrets = store.watch(Some(store.snapshot().revision()), KindFilter::Only(vec![GLOBAL_SECRET]));
        loop {
            let now = Timestamp::now();
            if let Err(refused) = check(&self.zone, self.token.as_deref(), &store.snapshot(), now) {
                return refused;
            }
            let left = expiry.map(|expiry| Duration::try_from(expiry.duration_since(now)).unwrap_or_default());
            tokio::select! {
                () = tokio::time::sleep(left.unwrap_or(TIMER_MAX).min(TIMER_MAX)) => {}
                changed = secrets.next() => if changed.is_none() {
                    // The store has stopped, and with it everything else.
                    std::future::pending::<()>().await;
                }
            }
        }
    }
}

/// Whether a token is valid, for this zone, and for its control plane.
pub(crate) fn check(zone: &str, token: Option<&str>, state: &State, now: Timestamp) -> Result<(), ZoneRefused> {
    let Some(token) = token else { return Ok(()) };
    let name = || zone.to_owned();
    let validator = Validator { ring: KeyRing::Zone, public_keys: &[], use_secrets: true, in_memory: false };
    let secret = |key: &model::Key| state.get(key).and_then(|secret| secret_data(secret));
    let claims = validator.validate::<ZoneClaims>(token, &secret, now);
    let claims = claims.map_err(|cause| ZoneRefused::BadToken { zone: name(), cause })?;
    if claims.zone != zone {
        return Err(ZoneRefused::TokenOfOther { zone: name(), of: claims.zone });
    }
    // Tokens without a scope are for everything. `kumactl` makes no others.
    let scopes = claims.scope.unwrap_or_default();
    if !scopes.is_empty() && !scopes.iter().any(|scope| scope == CONTROL_PLANE) {
        return Err(ZoneRefused::OtherScope { zone: name(), scopes: scopes.join(", ") });
    }
    Ok(())
}
