//! How reports, stop notices and registrations change the health in a Dataplane.

use envoy_types::pb::envoy::config::core::v3::HealthStatus;
use envoy_types::pb::envoy::service::health::v3::ClusterEndpointsHealth;
use model::kinds::dataplane::{Dataplane, Inbound, InboundState, ListenerState, RedirectState};

use super::checks::{RULE_CHECKS, probe_name};
use crate::names::ENVOY_ADMIN;

/// Kuma's former name of the admin cluster. Kuma accepts it in reports too.
const KUMA_ENVOY_ADMIN: &str = "kuma:envoy:admin";

/// The Dataplane after a report; `None` when it has not changed. An inbound is ready when its workload and its proxy are healthy,
/// and its iptables rules are in place. An ignored inbound stays ignored.
pub fn after_report(dataplane: &Dataplane, report: &[ClusterEndpointsHealth]) -> Option<Dataplane> {
    let status = |name: &str| {
        let cluster = report.iter().find(|cluster| cluster.cluster_name == name)?;
        Some(cluster.locality_endpoints_health.first()?.endpoints_health.first()?.health_status())
    };
    let is_healthy = |name: &str| status(name).map(|it| matches!(it, HealthStatus::Healthy | HealthStatus::Unknown));
    let has_passed = |name: &str| status(name).map(|status| status == HealthStatus::Healthy);
    let mut changed = dataplane.clone();
    let rules_state = RULE_CHECKS.iter().find(|(_, name, _)| has_passed(name) == Some(true)).map(|(state, ..)| *state);
    if let Some(state) = rules_state {
        changed.set_redirect_state(state);
    }
    // Callers reach a pending machine in plaintext, so its join must not end before the check of its rules has passed.
    let is_pending = changed.redirection().is_some_and(|it| it.state == Some(RedirectState::Pending));
    let is_proxy_healthy = is_healthy(ENVOY_ADMIN).or_else(|| is_healthy(KUMA_ENVOY_ADMIN)).unwrap_or(true)
        && rules_state != Some(RedirectState::Missing)
        && !is_pending;
    let is_drained = dataplane.drain().is_some();
    for (inbound, before) in list_inbounds(&mut changed).zip(dataplane.inbounds()) {
        if inbound.service_probe.is_some() {
            let was_healthy = if is_drained { before.is_healthy() } else { before.is_ready() };
            set_ready(inbound, is_proxy_healthy && is_healthy(&probe_name(before, None)).unwrap_or(was_healthy));
        }
        for role in &mut inbound.roles {
            role.active = has_passed(&probe_name(before, Some(&role.name))).unwrap_or(role.active);
        }
    }
    changed.set_drain(dataplane.drain().cloned());
    (changed != *dataplane).then_some(changed)
}

/// The Dataplane of a proxy that is about to stop: its inbounds and zone proxy listeners get no new requests. `None`
/// when nothing changes.
pub fn stopping(dataplane: &Dataplane) -> Option<Dataplane> {
    let mut changed = dataplane.clone();
    if let Some(networking) = &mut changed.networking {
        networking.inbound.iter_mut().for_each(|inbound| set_ready(inbound, false));
        networking.listeners.iter_mut().for_each(|listener| listener.state = ListenerState::NotReady);
    }
    (changed != *dataplane).then_some(changed)
}

/// The Dataplane without all that reports, stop notices and maintenance change, so that two versions can be compared.
pub fn without_health(dataplane: &Dataplane) -> Dataplane {
    let mut plain = dataplane.clone();
    plain.set_drain(None);
    plain.set_redirect_state(RedirectState::Installed);
    list_inbounds(&mut plain).flat_map(|inbound| &mut inbound.roles).for_each(|role| role.active = false);
    stopping(&plain).unwrap_or(plain)
}

/// Whether the only difference is that inbounds have passed their health checks.
pub fn only_becomes_ready(before: &Dataplane, after: &Dataplane) -> bool {
    let mut expected = before.clone();
    let pairs = list_inbounds(&mut expected).zip(after.inbounds());
    for (inbound, _) in pairs.filter(|(_, new)| new.service_probe.is_some() && new.is_ready()) {
        set_ready(inbound, true);
    }
    expected == *after
}

/// An inline Dataplane as it is stored. It keeps the stored results of its health checks. A new inbound with a probe is not
/// ready, and a new role not active, until its first successful check.
#[must_use]
pub fn brought(mut dataplane: Dataplane, stored: Option<&Dataplane>) -> Dataplane {
    for inbound in list_inbounds(&mut dataplane) {
        let is_same = |known: &&Inbound| known.port == inbound.port && known.workload_port() == inbound.workload_port();
        let known = stored.and_then(|stored| stored.inbounds().iter().find(is_same));
        for role in &mut inbound.roles {
            role.active = known.is_some_and(|known| known.roles.iter().any(|it| it.active && it.name == role.name));
        }
        match known.filter(|known| known.service_probe.is_some()) {
            _ if inbound.service_probe.is_none() => {}
            Some(known) if inbound.state != InboundState::Ignored => {
                (inbound.state, inbound.health) = (known.state, known.health);
            }
            Some(_) | None => set_ready(inbound, false),
        }
    }
    if let Some(state) = stored.and_then(|stored| stored.redirection()?.state) {
        dataplane.set_redirect_state(state);
    }
    dataplane
}

fn list_inbounds(dataplane: &mut Dataplane) -> impl Iterator<Item = &mut Inbound> {
    dataplane.networking.iter_mut().flat_map(|networking| &mut networking.inbound)
}

fn set_ready(inbound: &mut Inbound, ready: bool) {
    if inbound.state == InboundState::Ignored {
        return;
    }
    inbound.state = if ready { InboundState::Ready } else { InboundState::NotReady };
    inbound.health.get_or_insert_default().ready = ready;
}
