//! Delays changes that do not fit into an Envoy beside its former resources.
//!
//! Envoy keeps a replaced or removed listener until it is drained, and a former cluster until its successor is ready. So whoever changes
//! his services can exhaust a proxy, although each configuration fits. A change is offered in one of three ways:
//!
//! - as a whole, if it fits;
//! - in steps, if it is too large although little drains;
//! - later, if much drains. Each namespace and zone then still has a small share.
//!
//! Only what owners of services can change waits, see [`may_wait`].

mod changes;
mod partial;
mod shares;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::changes::may_wait;
use self::shares::Shares;
use super::ResourceType::{self, Cluster, Endpoint, Listener};
use super::{ProxyConfig, TypeConfig, VersionedResource};
use crate::session::DeltaResponse;
use crate::view::ViewSettings;

/// The default drain time of `kuma-dp`, and some time for Envoy to apply a change.
const DRAIN_TIME: Duration = Duration::from_secs(35);
/// How long a replaced cluster counts, and how often changes that wait are tried again.
const WARMING_TIME: Duration = Duration::from_secs(5);
/// What is freed within this time is one entry.
const TIME_STEP: Duration = Duration::from_secs(1);

/// Of the memory, for current and former resources together. At 75 % Envoy stops accepting connections.
const RESOURCES_PERCENT: usize = 62;
/// Of the memory: a step does not wait if only so much drains.
const LITTLE_DRAINING_PERCENT: usize = 6;
/// Of the wanted configuration: the least size of a step, so that three are enough.
const STEP_MIN_PERCENT: usize = 40;

/// Decides which configuration one proxy is offered. All sizes are in bytes.
#[derive(Debug)]
pub struct DrainLimit {
    memory: usize,
    /// When former resources are gone, and their size.
    draining: BTreeMap<Instant, usize>,
    offered: Arc<ProxyConfig>,
    /// The revision of the last configuration that was offered as a whole.
    revision: u64,
    /// What was offered at the time of the last response of each type. `None` before the first configuration.
    sent: Option<[(ResourceType, TypeConfig); 2]>,
    shares: Shares,
    wait: Option<Wait>,
}

#[derive(Debug)]
struct Wait {
    wanted: Arc<ProxyConfig>,
    retry_at: Instant,
    /// The next step comes then, whatever has begun to drain meanwhile.
    deadline: Instant,
}

impl DrainLimit {
    /// For a proxy with so much memory.
    pub fn new(memory: usize) -> Self {
        let (draining, offered) = Default::default();
        Self { memory, draining, offered, revision: 0, sent: None, shares: Shares::new(memory), wait: None }
    }

    /// The revision and configuration to offer: the wanted ones, or what need not wait of it, with a former revision.
    pub fn next(
        &mut self,
        revision: u64,
        wanted: Arc<ProxyConfig>,
        settings: &ViewSettings,
        now: Instant,
    ) -> (u64, Arc<ProxyConfig>) {
        self.draining.retain(|end, _| *end > now);
        let next = match self.fitting_part(&wanted, settings, now) {
            Some(part) => Arc::new(part),
            None => {
                (self.revision, self.wait) = (revision, None);
                wanted
            }
        };
        self.sent.get_or_insert_with(|| [Cluster, Listener].map(|ty| (ty, next.of(ty).clone())));
        self.count(removed_bytes(&self.offered, &next), now + DRAIN_TIME);
        self.offered = Arc::clone(&next);
        (self.revision, next)
    }

    /// When to call [`Self::next`] again, if changes wait.
    pub fn retry_at(&self) -> Option<Instant> {
        self.wait.as_ref().map(|wait| wait.retry_at)
    }

    /// Counts what a response replaces. Versions that were offered and never sent take no memory.
    pub fn sent(&mut self, response: &DeltaResponse, now: Instant) {
        let Some((ty, sent)) = self.sent.iter_mut().flatten().find(|(ty, _)| *ty == response.ty) else { return };
        let (ty, former) = (*ty, std::mem::replace(sent, self.offered.of(*ty).clone()));
        if !former.is_same(sent) {
            let bytes = self.replaced_bytes(ty, &former, response.upserts.iter().map(|entry| &entry.resource.name));
            self.count(bytes, now + if ty == Listener { DRAIN_TIME } else { WARMING_TIME });
        }
    }

    /// What fits of a configuration; `None` if all does. Notes when the rest is tried again.
    fn fitting_part(
        &mut self,
        wanted: &Arc<ProxyConfig>,
        settings: &ViewSettings,
        now: Instant,
    ) -> Option<ProxyConfig> {
        let former = Arc::clone(&self.offered);
        let only_endpoints = |of: &ProxyConfig| [Cluster, Listener].iter().all(|&ty| wanted.of(ty).is_same(of.of(ty)));
        if self.wait.as_ref().is_some_and(|wait| now < wait.retry_at && only_endpoints(&wait.wanted)) {
            let postponed = self.shares.take(changes::of_endpoints(&former, wanted, settings), now);
            return Some(postponed.with_new_endpoints(&former, wanted));
        }
        let draining = self.draining_bytes()?;
        let little_drains = draining <= percent(self.memory, LITTLE_DRAINING_PERCENT);
        if little_drains && only_endpoints(&former) {
            return None;
        }
        let free = percent(self.memory, RESOURCES_PERCENT).saturating_sub(former.envoy_bytes() + draining);
        let wanted_bytes = wanted.envoy_bytes();
        if wanted_bytes <= free {
            return None;
        }

        let deadline = self.wait.as_ref().map_or(now + DRAIN_TIME, |wait| wait.deadline);
        let may_step = little_drains || deadline <= now;
        let room = if may_step { free.max(percent(wanted_bytes, STEP_MIN_PERCENT)) } else { free };
        let changes = changes::between(&former, wanted, settings);
        let passthrough = if wanted.closed == former.closed { 0 } else { wanted.closed.envoy_bytes() };
        if changes.iter().map(|change| change.bytes).sum::<usize>() + passthrough <= room {
            return None;
        }
        let mut wait = Wait { wanted: Arc::clone(wanted), retry_at: now + WARMING_TIME, deadline };
        let part = if may_step {
            wait.deadline = now + DRAIN_TIME;
            changes::beyond_step(changes, room).step(&former, wanted)?
        } else {
            let postponed = self.shares.take(changes, now);
            let mut closed = postponed.addresses_to_close(wanted);
            if closed != former.closed
                && let Err(later) = self.shares.change_passthrough(&closed, now)
            {
                (closed, wait.retry_at) = (former.closed.clone(), wait.retry_at.min(later));
            }
            postponed.while_draining(&former, wanted, &closed, settings)?
        };
        self.wait = Some(Wait { retry_at: wait.retry_at.min(wait.deadline), ..wait });
        Some(part)
    }

    /// What drains, and what will when the offered configuration is sent. `None` before the first one, which never waits.
    fn draining_bytes(&self) -> Option<usize> {
        let unsent = |(ty, sent): &(ResourceType, TypeConfig)| {
            let offered = self.offered.of(*ty);
            let names = sent.differences(offered).into_iter().filter(|name| offered.get(name).is_some());
            self.replaced_bytes(*ty, sent, names)
        };
        Some(self.sent.as_ref()?.iter().map(unsent).chain(self.draining.values().copied()).sum())
    }

    /// The size of the `former` resources with these names.
    fn replaced_bytes<'a>(
        &self,
        ty: ResourceType,
        former: &TypeConfig,
        names: impl Iterator<Item = &'a Arc<str>>,
    ) -> usize {
        let endpoints = |name| (ty == Cluster).then(|| self.offered.get(Endpoint, name)).flatten();
        let replaced = names.filter(|name| may_wait(ty, name)).filter_map(|name| former.get(name));
        replaced.map(|entry| entry.resource.envoy_bytes + size(endpoints(&entry.resource.name))).sum()
    }

    fn count(&mut self, bytes: usize, end: Instant) {
        match self.draining.range_mut(..=end).next_back() {
            _ if bytes == 0 => {}
            Some((earlier, sum)) if end < *earlier + TIME_STEP => *sum += bytes,
            _ => drop(self.draining.insert(end, bytes)),
        }
    }
}

fn percent(bytes: usize, percent: usize) -> usize {
    bytes / 100 * percent
}

fn size<'a>(entries: impl IntoIterator<Item = &'a VersionedResource>) -> usize {
    entries.into_iter().map(|entry| entry.resource.envoy_bytes).sum()
}

/// The size of the listeners and clusters that `next` lacks, with their endpoints.
fn removed_bytes(former: &ProxyConfig, next: &ProxyConfig) -> usize {
    let removed = |ty| {
        let mut of_next = next.of(ty).get_in_order();
        former.of(ty).listed_differently(next.of(ty)).into_iter().filter(move |name| of_next(name).is_none())
    };
    let clusters = removed(Cluster).flat_map(|name| [Cluster, Endpoint].map(|ty| former.get(ty, name)));
    size(clusters.chain(removed(Listener).map(|name| former.get(Listener, name))).flatten())
}
