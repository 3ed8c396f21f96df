//! The leader's loop. It works on one order at a time, because CAs limit their rate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::kinds::mesh_gateway::MeshGatewayStatus;
use model::kinds::references::ACME_ORDER_PREFIX;
use model::labels::Site;
use model::registry::{MESH_GATEWAY, ROUTES, SECRET};
use model::{Key, Resource};
use status::PropagationCollector;
use store::{KindFilter, Store, Txn};
use tokio::time::{sleep, timeout};

use crate::error::OrderError;
use crate::order::Orders;
use crate::progress::Progress;
use crate::renewal::RenewalAdvice;
use crate::wanted::{WantedCertificate, list_route_hostnames, list_wanted};

/// The system clock can jump, so due times are read again after this time.
const PAUSE_MAX: Duration = Duration::from_mins(1);
const INSTANCE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The CA's advice on the renewal of each certificate, by its Secret.
type Advice = BTreeMap<Key, RenewalAdvice>;

/// Runs during one term of the leader. Returns when the store stops.
pub async fn run(store: &dyn Store, site: &Site, propagation: &PropagationCollector, term: u64) {
    let orders = Orders { store, site, propagation, term };
    let mut advice = Advice::new();
    loop {
        let state = store.snapshot();
        let own = state.list_kind(MESH_GATEWAY).filter(|it| site.is_origin_of(&it.meta.labels));
        let gateways = Vec::from_iter(own.map(|gateway| (Arc::clone(gateway), list_route_hostnames(gateway, &state))));
        let kinds = KindFilter::Only([MESH_GATEWAY, SECRET].into_iter().chain(ROUTES).collect());
        let mut changes = store.watch(Some(state.revision()), kinds);
        advice.retain(|secret, _| state.get(secret).is_some());
        drop(state);
        let mut pause = PAUSE_MAX;
        let mut unfinished = BTreeSet::new();
        for (gateway, acme_hostnames) in gateways {
            let named = MeshGatewayStatus { acme_hostnames, ..MeshGatewayStatus::default() };
            update_status(&orders, &gateway, |status| status.acme_hostnames.clone_from(&named.acme_hostnames)).await;
            let mut acme_errors = BTreeMap::new();
            for wanted in list_wanted(&gateway, &named) {
                let (left, progress) = renew_if_due(&orders, &wanted, &mut advice).await;
                pause = pause.min(left);
                unfinished.extend(progress.is_some().then(|| wanted.locate_progress()));
                acme_errors.extend(progress.and_then(|it| Some((wanted.secret.name.to_string(), it.error?))));
            }
            // This also removes the challenges, including those that a previous leader has left.
            update_status(&orders, &gateway, |status| *status = MeshGatewayStatus { acme_errors, ..named }).await;
        }
        delete_finished(&orders, &unfinished).await;
        if let Ok(None) = timeout(pause, changes.next()).await {
            return;
        }
    }
}

/// Returns the time until it must be called again, and the progress of a certificate that is due.
async fn renew_if_due(
    orders: &Orders<'_>,
    wanted: &WantedCertificate<'_>,
    advice: &mut Advice,
) -> (Duration, Option<Progress>) {
    let store = orders.store;
    let mut replaces = None;
    let certificate = wanted.find_certificate(&store.snapshot());
    if let Some(certificate) = certificate {
        let current = RenewalAdvice::refresh(advice.remove(&wanted.secret), wanted.issuer, &certificate).await;
        let advised = current.as_ref().and_then(|it| it.renew_at);
        replaces = current.as_ref().filter(|_| advised.is_some()).map(|it| it.certificate.clone());
        advice.extend(current.map(|it| (wanted.secret.clone(), it)));
        let due = advised.unwrap_or_else(|| wanted.choose_renewal_time(&certificate));
        if let Ok(left) = due.duration_since(clock::now()).try_into() {
            return (left, None);
        }
    }
    let mut progress = Progress::read(&store.snapshot(), wanted);
    if let Some(left) = progress.find_pause(clock::now()) {
        return (left, Some(progress));
    }
    if !wanted.has_instance(&store.snapshot()) {
        return (INSTANCE_POLL_INTERVAL, Some(progress));
    }
    match orders.advance(wanted, &mut progress, replaces).await {
        Ok(()) => {
            tracing::info!(secret = %wanted.secret, hostnames = ?wanted.hostnames, "obtained a certificate by ACME");
            return (PAUSE_MAX, None);
        }
        Err(OrderError::Processing) => {}
        Err(error) => {
            tracing::warn!(secret = %wanted.secret, error = error.describe(), "could not obtain a certificate by ACME, will retry");
        }
    }
    let pause = progress.find_pause(clock::now()).unwrap_or_default();
    if let Err(error) = orders.store_progress(wanted, &progress).await {
        tracing::warn!(secret = %wanted.secret, error = error.describe(), "could not store an ACME order");
        // Nothing else would keep the next request from the CA.
        sleep(pause.max(PAUSE_MAX)).await;
    }
    (pause, Some(progress))
}

/// Deletes the stored orders of all certificates that are obtained, or no longer wanted.
async fn delete_finished(orders: &Orders<'_>, unfinished: &BTreeSet<Key>) {
    let state = orders.store.snapshot();
    let stored = state.list_kind(SECRET).filter(|it| it.key.name.starts_with(ACME_ORDER_PREFIX));
    let own = stored.filter(|it| orders.site.is_origin_of(&it.meta.labels) && Progress::is_in(it));
    let finished = Vec::from_iter(own.map(|it| it.key.clone()).filter(|key| !unfinished.contains(key)));
    drop(state);
    for secret in finished {
        if let Err(error) = orders.store.commit(Txn::new().require_term(orders.term).delete(secret.clone())).await {
            tracing::warn!(%secret, %error, "could not delete a finished ACME order, will retry");
        }
    }
}

async fn update_status(orders: &Orders<'_>, gateway: &Resource, edit: impl FnOnce(&mut MeshGatewayStatus)) {
    if let Err(error) = orders.update_status(&gateway.key, edit).await {
        tracing::warn!(gateway = %gateway.key, error = error.describe(), "could not write the status of a gateway, will retry");
    }
}
