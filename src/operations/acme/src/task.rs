//! The leader's loop. It places one order at a time, because CAs limit their rate.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::mesh_gateway::MeshGatewayStatus;
use model::labels::Site;
use model::registry::{MESH_GATEWAY, ROUTES, SECRET};
use model::{Key, Resource};
use status::PropagationCollector;
use store::{KindFilter, Store};
use tokio::time::{Instant, timeout};

use crate::order::Orders;
use crate::wanted::{WantedCertificate, list_route_hostnames, list_wanted};

/// The system clock can jump, so due times are read again after this time.
const PAUSE_MAX: Duration = Duration::from_mins(1);
const INSTANCE_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The minutes after each failure; the last one repeats. Let's Encrypt allows five failures for a hostname in an hour.
const RETRY_MINUTES: [u64; 4] = [1, 4, 15, 30];

/// The failed orders of a MeshGateway, by the name of their Secret.
type Failures = BTreeMap<String, Failure>;

struct Failure {
    /// See [`WantedCertificate::describe_order`].
    order: String,
    count: usize,
    retry_at: Instant,
    message: String,
}

/// Runs during one term of the leader. Returns when the store stops.
pub async fn run(store: &dyn Store, site: &Site, propagation: &PropagationCollector, term: u64) {
    let orders = Orders { store, site, propagation, term };
    let mut failures = BTreeMap::<Key, Failures>::new();
    loop {
        let state = store.snapshot();
        let own = state.list_kind(MESH_GATEWAY).filter(|it| site.is_origin_of(&it.meta.labels));
        let gateways = Vec::from_iter(own.map(|gateway| (Arc::clone(gateway), list_route_hostnames(gateway, &state))));
        let kinds = KindFilter::Only([MESH_GATEWAY, SECRET].into_iter().chain(ROUTES).collect());
        let mut changes = store.watch(Some(state.revision()), kinds);
        failures.retain(|key, _| state.get(key).is_some());
        drop(state);
        let mut pause = PAUSE_MAX;
        for (gateway, acme_hostnames) in gateways {
            let failed = failures.entry(gateway.key.clone()).or_default();
            let mut current = MeshGatewayStatus { acme_hostnames, ..MeshGatewayStatus::default() };
            let all = list_wanted(&gateway, &current);
            failed.retain(|secret, failure| {
                all.iter().any(|wanted| *wanted.secret.name == **secret && wanted.describe_order() == failure.order)
            });
            update_status(&orders, &gateway, |status| status.acme_hostnames.clone_from(&current.acme_hostnames)).await;
            for wanted in all {
                pause = pause.min(renew_if_due(&orders, &wanted, failed).await);
            }
            current.acme_errors = failed.iter().map(|(secret, it)| (secret.clone(), it.message.clone())).collect();
            // This also removes the challenges, including those that a previous leader has left.
            update_status(&orders, &gateway, |status| *status = current).await;
        }
        if let Ok(None) = timeout(pause, changes.next()).await {
            return;
        }
    }
}

/// Returns the time until it must be called again.
async fn renew_if_due(orders: &Orders<'_>, wanted: &WantedCertificate<'_>, failures: &mut Failures) -> Duration {
    let store = orders.store;
    let secret = &*wanted.secret.name;
    if let Ok(left) = wanted.find_due_time(&store.snapshot()).duration_since(clock::now()).try_into() {
        failures.remove(secret);
        return left;
    }
    if let Some(left) = failures.get(secret).and_then(|it| it.retry_at.checked_duration_since(Instant::now())) {
        return left;
    }
    if !wanted.has_instance(&store.snapshot()) {
        return INSTANCE_POLL_INTERVAL;
    }
    let count = failures.remove(secret).map_or(0, |failure| failure.count);
    match orders.obtain(wanted).await {
        Ok(()) => {
            tracing::info!(secret = %wanted.secret, hostnames = ?wanted.hostnames, "obtained a certificate by ACME")
        }
        Err(error) => {
            let message = error.describe();
            let minutes = RETRY_MINUTES[count.min(RETRY_MINUTES.len() - 1)];
            tracing::warn!(secret = %wanted.secret, error = message, minutes, "could not obtain a certificate by ACME, will retry");
            let retry_at = Instant::now() + Duration::from_mins(minutes);
            failures.insert(
                secret.to_owned(),
                Failure { order: wanted.describe_order(), count: count + 1, retry_at, message },
            );
        }
    }
    PAUSE_MAX
}

async fn update_status(orders: &Orders<'_>, gateway: &Resource, edit: impl FnOnce(&mut MeshGatewayStatus)) {
    if let Err(error) = orders.update_status(&gateway.key, edit).await {
        tracing::warn!(gateway = %gateway.key, error = error.describe(), "could not write the status of a gateway, will retry");
    }
}
