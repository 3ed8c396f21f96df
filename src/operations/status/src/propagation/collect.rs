//! Whether a write is in effect, on all replicas, or in all zones of a global control plane. Who does not answer is listed, and
//! the result is then never complete.

use std::time::Duration;

use api_types::PropagationTotal;
use model::Key;
use rbac::MeshFilter;
use tokio::time::{Instant, timeout_at};

use super::awaited::Awaited;
use super::joining_endpoints::until_joined;
use super::own::{PropagationCollector, until_revision};
use super::total::conclude;
use super::{replicas, zones};
use crate::error::StatusError;
use crate::faults::gateways::list_unattached_policies;
use crate::questions::filter::StatusFilter;
use crate::questions::timeout::with_timeout;
use crate::visibility::restrict_propagation;
use crate::written;

impl PropagationCollector {
    /// Which proxies run the newest configuration now.
    ///
    /// # Errors
    /// If this process has neither proxies nor zones.
    pub async fn collect_propagation(&self) -> Result<PropagationTotal, StatusError> {
        collect(self, &Awaited::Newest, Duration::ZERO, None).await
    }

    /// Like [`Self::collect_propagation`], but the report may lack the proxies that do not match the filter.
    ///
    /// # Errors
    /// If this process has neither proxies nor zones.
    pub async fn collect_propagation_for(&self, filter: Option<StatusFilter>) -> Result<PropagationTotal, StatusError> {
        collect(self, &Awaited::Newest, Duration::ZERO, filter).await
    }

    /// Which proxies of some meshes run a write. Returns as soon as nothing is pending or something was rejected, and at the latest at the
    /// deadline. After that, replicas and zones have `answer_timeout` to answer.
    ///
    /// # Errors
    /// If this process has neither proxies nor zones, does not get the revision in time, or has lost it.
    pub async fn await_propagation(
        &self,
        mut awaited: Awaited,
        meshes: &MeshFilter,
        deadline: Instant,
        answer_timeout: Option<Duration>,
    ) -> Result<PropagationTotal, StatusError> {
        let has_joined = timeout_at(deadline, until_joined(self, &mut awaited)).await.is_ok();
        if let Some(revision) = awaited.revision()
            && timeout_at(deadline, until_revision(&*self.store, revision)).await.is_err()
        {
            return Err(StatusError::UnknownRevision { revision, newest: self.store.snapshot().revision() });
        }
        if let Awaited::Revision(revision) = awaited
            && self.store.epoch().is_none()
            && !written::is_known(&self.store.snapshot(), revision)
        {
            return Err(StatusError::LostRevision(revision));
        }
        let wait = deadline.saturating_duration_since(Instant::now());
        let timeout = answer_timeout.map(|timeout| timeout.saturating_add(wait));
        let mut total = with_timeout(timeout, collect(self, &awaited, wait, None)).await?;
        total.propagation.folded &= has_joined;
        let (keys, _) = awaited.resolve(&*self.store);
        if awaited != Awaited::Newest {
            with_timeout(answer_timeout, add_gateway_faults(self, &mut total, &keys)).await;
        }
        add_rollouts(&mut total, &self.store.snapshot(), &keys);
        restrict_propagation(&mut total, meshes, &self.store.snapshot());
        total = conclude(total);
        total.complete &= awaited == Awaited::Newest || total.impact.is_applied();
        for proxy in total.propagation.rejected.iter_mut().filter(|it| !keys.is_empty() && !it.origins.is_empty()) {
            proxy.other_cause = !super::impact::names_any(&proxy.origins, &keys);
        }
        Ok(total)
    }
}

/// Adds what no proxy reports about the written resources; without any, about all.
async fn add_gateway_faults(collector: &PropagationCollector, total: &mut PropagationTotal, keys: &[Key]) {
    let state = collector.store.snapshot();
    let denials = &collector.faults.denials;
    let in_zones = denials.collect_denied_routes(&state, keys, &total.unknown).await;
    let unattached =
        list_unattached_policies(&state, &collector.site, |key| keys.is_empty() || keys.binary_search(key).is_ok());
    // `check` names the zones that cannot tell. Waiting for them would never end.
    total.unknown.extend(in_zones.unknown.into_iter().filter(|peer| peer.is_cut_off(peer.zone())));
    total.impact.unapplied.extend(in_zones.items.into_iter().chain(denials.list_denied_routes(&state, keys)));
    total.impact.unapplied.extend(unattached.iter().map(Into::into));
}

async fn collect(
    collector: &PropagationCollector,
    awaited: &Awaited,
    wait: Duration,
    filter: Option<StatusFilter>,
) -> Result<PropagationTotal, StatusError> {
    match (&collector.running, &collector.peers.zones) {
        (Some(running), _) => Ok(replicas::collect(collector, running, awaited, wait, filter).await),
        (None, Some(_)) => Ok(zones::collect(collector, awaited, wait, filter).await),
        (None, None) => Err(StatusError::NoProxies),
    }
}

/// A policy that is held back has not reached the proxies. One that has passed its stages reached them before its revision.
fn add_rollouts(total: &mut PropagationTotal, state: &store::State, keys: &[Key]) {
    let PropagationTotal { propagation, impact, .. } = total;
    for hold in keys.iter().filter_map(|key| state.describe_hold(key)) {
        let is_open = hold.reason.is_warning();
        propagation.folded &= !is_open;
        if is_open { &mut impact.warnings } else { &mut impact.unapplied }.insert((&hold).into());
    }
    if propagation.concerned == 0 && keys.iter().any(|key| state.has_passed_stages(key, None)) {
        (propagation.concerned, propagation.acknowledged) = (impact.online, impact.online);
    }
}
