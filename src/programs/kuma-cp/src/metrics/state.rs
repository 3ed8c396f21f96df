//! Gauges that are read for each scrape, so that none outlives its mesh, its zone or the leadership of this replica.

use std::collections::{BTreeMap, BTreeSet};

use actors::{LiveStream, ProxyId};
use api_types::UnappliedList;
use api_types::checks::CheckSeverity;
use diagnostics::Inspector;
use findings::Ledger;
use metric_catalog::MetricScrape;
use model::kinds::config::CLUSTER_ID_RECORD;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_rollout::RolloutStatus;
use model::kinds::zone::Zone;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, KINDS, MESH, MESH_ROLLOUT, ZONE};
use model::version::VERSION;
use model::{FaultReason, Key};
use status::StatusService;
use store::State;

/// Adds the state of this replica. It also works while the store is unavailable.
pub(crate) fn add(scrape: &mut MetricScrape, Inspector { status, findings, .. }: &Inspector) {
    let state = status.store.snapshot();
    let instance_id = status.instance_id.as_str();
    let cluster_id = state.record(&CLUSTER_ID_RECORD).unwrap_or_default();
    scrape.sample("cp_info", &["Kuma", VERSION, instance_id, cluster_id.as_str()], 1.0);
    scrape.sample("leader", &[], status.store.leadership().borrow().leads.into());
    for kind in KINDS {
        scrape.sample("resources_count", &[kind.name], state.count(*kind) as f64);
    }
    add_proxies(scrape, &state, status);
    add_zones(scrape, &state, status);
    add_group(scrape, status);
    let faults = status.faults.own_faults();
    add_unapplied(scrape, &faults);
    add_expiries(scrape, &faults);
    add_findings(scrape, &findings.ledger.read(&state));
    add_rollouts(scrape, &state);
}

/// Every replica has them, so that their alerts stay while the leader changes. The series without a code make a sum 0, not absent.
fn add_findings(scrape: &mut MetricScrape, ledger: &Ledger) {
    let mut counts =
        BTreeMap::from([CheckSeverity::Error, CheckSeverity::Warning].map(|it| (["", it.name(), "", "", ""], 0.0)));
    for finding in ledger.list_open() {
        let service = finding.service.as_deref().unwrap_or_default();
        let labels = [&finding.code, finding.severity.name(), &finding.mesh, service, finding.name_root_cause()];
        *counts.entry(labels).or_default() += 1.0;
    }
    for (labels, count) in counts {
        scrape.sample("findings", &labels, count);
    }
}

fn add_rollouts(scrape: &mut MetricScrape, state: &State) {
    for rollout in state.list_kind(MESH_ROLLOUT) {
        let Some(status) = rollout.status::<RolloutStatus>().filter(|it| it.phase.has_ended()) else { continue };
        let result = format!("{:?}", status.phase).to_lowercase();
        let labels = [&*rollout.key.mesh, &*rollout.key.name, &result];
        let end_time = status.end_time.unwrap_or(rollout.meta.modification_time);
        scrape.sample("rollout_end_timestamp_seconds", &labels, end_time.as_second() as f64);
    }
}

fn add_proxies(scrape: &mut MetricScrape, state: &State, status: &StatusService) {
    let mut versions = BTreeMap::new();
    for mesh in state.list_kind(MESH).map(|mesh| &*mesh.key.name) {
        let mut online = 0_usize;
        let mut expiries = Vec::new();
        let mut last_issued = None;
        let insights = state.in_mesh(DATAPLANE_INSIGHT, mesh);
        for Key { mesh, name, .. } in
            insights.filter(|it| it.spec().is_some_and(DataplaneInsight::is_online)).map(|it| &it.key)
        {
            online += 1;
            let id = ProxyId { mesh: mesh.clone(), name: name.clone() };
            let stream = status.running.as_ref().and_then(|running| running.find_stream(&id));
            let Some(LiveStream { subscription, mtls, .. }) = stream else { continue };
            let agent = subscription.version.and_then(|version| version.kuma_dp);
            *versions.entry(agent.map(|agent| agent.version).unwrap_or_default()).or_insert(0.0) += 1.0;
            expiries.extend(mtls.as_ref().and_then(|mtls| mtls.certificate_expiration_time));
            let issued = mtls.and_then(|mtls| mtls.last_certificate_regeneration);
            last_issued = last_issued.max(issued.map(|time| time.0.as_second()));
        }
        let offline = state.in_mesh(DATAPLANE, mesh).count().saturating_sub(online);
        scrape.sample("mesh_dataplanes", &[mesh, "online"], online as f64);
        scrape.sample("mesh_dataplanes", &[mesh, "offline"], offline as f64);
        if let Some(first) = expiries.iter().map(|time| time.0.as_second()).min() {
            scrape.sample("xds_cert_expiration_timestamp_seconds", &[mesh], first as f64);
        }
        if let Some(start) = last_issued.map(|issued| issued - identity::BACKDATE.as_secs()) {
            scrape.sample("xds_cert_not_before_timestamp_seconds", &[mesh], start as f64);
        }
    }
    for (version, count) in versions {
        scrape.sample("xds_client_versions", &[&version], count);
    }
}

fn add_zones(scrape: &mut MetricScrape, state: &State, status: &StatusService) {
    let Some(zones) = &status.peers.zones else { return };
    for zone in state.list_kind(ZONE).filter(|zone| zone.spec::<Zone>().is_none_or(Zone::is_enabled)) {
        scrape.sample("kds_zone_active_connections", &[&zone.key.name], 0.0);
    }
    for (zone, vitals) in zones.vitals() {
        scrape.sample("kds_zone_active_connections", &[&zone], 1.0);
        scrape.sample("kds_zone_revisions_behind", &[&zone], vitals.behind as f64);
    }
}

fn add_group(scrape: &mut MetricScrape, status: &StatusService) {
    let Some(group) = status.group.as_ref().map(|group| group.status()) else { return };
    let role = if group.role.is_voter() { "voter" } else { "learner" };
    scrape.sample("raft_has_leader", &[role], group.leader.is_some().into());
    scrape.sample("raft_healthy", &[], group.problem.is_none().into());
    if let Some(disk) = status.group.as_ref().and_then(|group| group.disk_space()) {
        scrape.sample("raft_disk_available_bytes", &[], disk.available_bytes as f64);
        scrape.sample("raft_disk_size_bytes", &[], disk.size_bytes as f64);
    }
    scrape.sample("raft_term", &[], group.term as f64);
    scrape.sample("raft_voters", &[], group.voters() as f64);
    for replica in group.replicas.iter().filter(|replica| group.leader == Some(group.id) && replica.id != group.id) {
        let lag = group.last_log_index.saturating_sub(replica.replicated_index.unwrap_or(0));
        scrape.sample("raft_replica_lag_entries", &[&replica.address], lag as f64);
    }
}

/// A resource counts once for each reason, however many proxies lack it.
fn add_unapplied(scrape: &mut MetricScrape, list: &UnappliedList) {
    for reason in FaultReason::ALL {
        let items = list.items.iter().chain(&list.warnings).filter(|item| item.reason == *reason);
        let resources: BTreeSet<_> = items.map(|item| &item.origins).collect();
        let severity = if reason.is_warning() { "warning" } else { "error" };
        scrape.sample("unapplied_resources", &[reason.name(), severity], resources.len() as f64);
    }
}

fn add_expiries(scrape: &mut MetricScrape, list: &UnappliedList) {
    let mut earliest = BTreeMap::new();
    for group in list.replicas.iter().flat_map(|replica| &replica.credentials) {
        let first = earliest.entry(group.credential.as_str()).or_insert(group.expires);
        *first = group.expires.min(*first);
    }
    for (credential, time) in earliest {
        scrape.sample("credential_expiry_timestamp_seconds", &[credential], time.as_second() as f64);
    }
}
