//! The leader's loop. It places one order at a time, because CAs limit their rate.

use std::collections::BTreeMap;
use std::time::Duration;

use model::registry::{MESH_GATEWAY, SECRET};
use model::{Key, Resource, Spec, Timestamp};
use status::StatusService;
use store::KindFilter;
use tokio::time::{Instant, timeout};

use crate::order::Orders;
use crate::wanted::{WantedCertificate, list_wanted};

/// The system clock can jump, so due times are read again after this time.
const PAUSE_MAX: Duration = Duration::from_mins(1);
const INSTANCE_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The minutes after each failure; the last one repeats. Let's Encrypt allows five failures for a hostname in an hour.
const RETRY_MINUTES: [u64; 4] = [1, 4, 15, 30];

/// The failed orders for one version of a MeshGateway.
struct Failures {
    spec: Spec,
    by_secret: BTreeMap<String, Failure>,
}

struct Failure {
    count: usize,
    retry_at: Instant,
    message: String,
}

/// Runs during one term of the leader. Returns when the store stops.
pub async fn run(status: &StatusService, term: u64) {
    let (orders, mut failures) = (Orders { status, term }, BTreeMap::<Key, Failures>::new());
    loop {
        let state = status.store.snapshot();
        let gateways = Vec::from_iter(
            state.list_kind(MESH_GATEWAY).filter(|it| status.site.is_origin_of(&it.meta.labels)).cloned(),
        );
        let mut changes = status.store.watch(Some(state.revision()), KindFilter::Only(vec![MESH_GATEWAY, SECRET]));
        failures.retain(|key, failed| state.get(key).is_some_and(|gateway| gateway.spec == failed.spec));
        drop(state);
        let mut pause = PAUSE_MAX;
        for gateway in gateways {
            let none = || Failures { spec: gateway.spec.clone(), by_secret: BTreeMap::new() };
            let failed = failures.entry(gateway.key.clone()).or_insert_with(none);
            for wanted in list_wanted(&gateway) {
                pause = pause.min(renew_if_due(&orders, &wanted, failed).await);
            }
            report(&orders, &gateway, failed).await;
        }
        if let Ok(None) = timeout(pause, changes.next()).await {
            return;
        }
    }
}

/// Returns the time until it must be called again.
async fn renew_if_due(orders: &Orders<'_>, wanted: &WantedCertificate<'_>, failures: &mut Failures) -> Duration {
    let (store, secret) = (&orders.status.store, &*wanted.secret.name);
    if let Ok(left) = wanted.find_due_time(&store.snapshot()).duration_since(Timestamp::now()).try_into() {
        failures.by_secret.remove(secret);
        return left;
    }
    if let Some(left) = failures.by_secret.get(secret).and_then(|it| it.retry_at.checked_duration_since(Instant::now()))
    {
        return left;
    }
    if !wanted.has_instance(&store.snapshot()) {
        return INSTANCE_POLL_INTERVAL;
    }
    let count = failures.by_secret.remove(secret).map_or(0, |failure| failure.count);
    match orders.obtain(wanted).await {
        Ok(()) => {
            tracing::info!(secret = %wanted.secret, hostnames = ?wanted.hostnames, "obtained a certificate by ACME")
        }
        Err(error) => {
            let (message, minutes) = (error.describe(), RETRY_MINUTES[count.min(RETRY_MINUTES.len() - 1)]);
            tracing::warn!(secret = %wanted.secret, error = message, minutes, "could not obtain a certificate by ACME, will retry");
            let retry_at = Instant::now() + Duration::from_mins(minutes);
            failures.by_secret.insert(secret.to_owned(), Failure { count: count + 1, retry_at, message });
        }
    }
    PAUSE_MAX
}

/// Also removes the challenges, including those that a previous leader has left.
async fn report(orders: &Orders<'_>, gateway: &Resource, failures: &Failures) {
    let errors = failures.by_secret.iter().map(|(secret, it)| (secret.clone(), it.message.clone())).collect();
    let written = orders
        .update_status(&gateway.key, |status| (status.acme_errors, status.acme_challenges) = (errors, BTreeMap::new()));
    if let Err(error) = written.await {
        tracing::warn!(gateway = %gateway.key, error = error.describe(), "could not write the status of a gateway, will retry");
    }
}
