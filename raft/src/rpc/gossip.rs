//! The periodic exchange of status reports between replicas. A report includes the sender's health, the record format
//! that it supports, and the IDs of removed replicas.
//!
//! Every few seconds, each replica calls all other replicas, sends its own report and receives their reports. Reports
//! are JSON, so that replicas of different versions can read each other's reports. The control plane adds a payload,
//! which this crate does not interpret.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::RaftStore;
use crate::format::codec::FORMAT;
use crate::format::raft_types::ReplicaId;
use crate::latency::Percentiles;
use crate::rpc::app_message::AppMessages;
use crate::rpc::client::CallError;
use crate::rpc::message::{Reply, Request};
use crate::rpc::unreachable::UnreachableReplicas;
use crate::security::trust::{CaStatus, Pki};
use crate::status::Role;

/// How often reports are exchanged.
pub(crate) const INTERVAL: Duration = Duration::from_secs(2);

/// The timeout for an exchange of reports. On a new connection, the exchange takes three round trips.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// The report of one replica about itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaReport {
    pub id: ReplicaId,
    /// The `host:port` that the replica advertises. Empty if the replica has no listener.
    pub address: String,
    /// The newest record format that the replica can read.
    pub reads_format: u8,
    /// Whether the replica can read a sealed `cluster.pki`. An existing file is sealed only when all members can, so that
    /// an upgrade can be rolled back until then.
    pub reads_sealed_pki: bool,
    /// The current term, as far as the replica knows.
    pub term: u64,
    /// The leader, as far as the replica knows.
    pub leader: Option<ReplicaId>,
    /// Whether the replica is the leader of this term, but has lost contact with a majority of the voters.
    #[serde(rename = "isCutOff")]
    pub lost_quorum: bool,
    /// The text of the replica's [`RaftStore::problem`].
    pub problem: Option<String>,
    /// The revision of the replica's state.
    pub revision: u64,
    /// Index of the last applied log entry.
    pub applied_index: u64,
    /// The latency from proposing a log entry to applying it. Only the leader measures this latency.
    pub commit: Percentiles,
    /// How long the replica's disk takes to sync the log.
    pub fsync: Percentiles,
    /// The generation of the replica's join secret. The generation increases each time the secret is rotated.
    pub join_secret: u64,
    /// The CAs that the replica uses and trusts; empty if it has no CA.
    pub trust: CaStatus,
    /// The replicas that were removed from the group, as far as the replica knows.
    pub removed: Vec<ReplicaId>,
    /// The payload of the control plane, see [`RaftStore::set_note`].
    pub note: serde_json::Value,
}

/// One member of the group and its report.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberReport {
    /// The ID of the member.
    pub id: ReplicaId,
    /// The `host:port` on which the member serves other replicas.
    pub address: String,
    /// The member's report, or the error of the call that requested the report.
    pub report: Result<ReplicaReport, CallError>,
}

/// The state for exchanging application data between replicas. This data consists of application messages and the
/// control plane's payload in status reports.
#[derive(Debug, Default)]
pub(crate) struct AppExchange {
    note: Mutex<serde_json::Value>,
    pub(crate) app_messages: AppMessages,
}

impl RaftStore {
    /// Sets the payload that this replica sends with its reports.
    pub fn set_note(&self, note: serde_json::Value) {
        *self.app_exchange().note.lock().unwrap_or_else(PoisonError::into_inner) = note;
    }

    /// The report of this replica.
    pub fn report(&self) -> ReplicaReport {
        let status = self.status();
        ReplicaReport {
            id: status.id,
            address: self.address().to_owned(),
            reads_format: FORMAT,
            reads_sealed_pki: true,
            term: status.term,
            leader: status.leader,
            lost_quorum: self.group().contact.borrow().lost_quorum,
            problem: self.problem().map(|problem| problem.to_string()),
            revision: status.revision.0,
            applied_index: status.applied_index,
            commit: status.commit,
            fsync: status.fsync,
            join_secret: self.credentials().pki().map_or(0, |pki| pki.generation()),
            trust: self.credentials().pki().map(Pki::trust).unwrap_or_default(),
            removed: self.removed().all(),
            note: self.app_exchange().note.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }

    /// Returns the reports of all members, including this replica. Waits at most two seconds for each member's answer.
    pub async fn member_reports(&self) -> Vec<MemberReport> {
        futures::future::join_all(
            self.group().members().into_iter().map(|(id, address)| self.member_report(id, address)),
        )
        .await
    }

    pub(crate) async fn member_report(&self, id: ReplicaId, address: String) -> MemberReport {
        let report = if id == self.id() { Ok(self.report()) } else { self.exchange_reports(id, &address).await };
        MemberReport { id, address, report }
    }

    /// Processes another replica's report, and replies with this replica's own report.
    pub(crate) fn answer_report(&self, json: &[u8]) -> Reply {
        if self.status().role == Role::Stopped {
            return Reply::Refused(self.group().stop_reason());
        }
        match serde_json::from_slice::<ReplicaReport>(json) {
            Ok(report) => self.receive_report(&report),
            Err(error) => return Reply::Refused(error.to_string()),
        }
        match serde_json::to_vec(&self.report()) {
            Ok(text) => Reply::Report(text.into()),
            Err(error) => Reply::Refused(error.to_string()),
        }
    }

    /// Exchanges reports with one replica, and records the round-trip time.
    pub(crate) async fn exchange_reports(&self, id: ReplicaId, address: &str) -> Result<ReplicaReport, CallError> {
        let sent = Instant::now();
        let report = self.exchange_reports_at(Some(id), address).await?;
        self.inner().election_timeouts.record_round_trip(id, sent.elapsed(), &self.group().voters());
        Ok(report)
    }

    /// Exchanges reports with the replica at an address. If `target` is `None`, any replica at that address may
    /// respond.
    pub(crate) async fn exchange_reports_at(
        &self,
        target: Option<ReplicaId>,
        address: &str,
    ) -> Result<ReplicaReport, CallError> {
        let unreadable = |e: &dyn std::fmt::Display| CallError::Lost(format!("{address}: {e}"));
        let own = serde_json::to_vec(&self.report()).map_err(|e| unreadable(&e))?;
        match self.group().peers()?.call(target, address, &Request::Report(own.into()), ANSWER_MAX).await? {
            Reply::Report(text) => {
                let report: ReplicaReport = serde_json::from_slice(&text).map_err(|e| unreadable(&e))?;
                self.receive_report(&report);
                Ok(report)
            }
            other => Err(unreadable(&format!("{other:?}"))),
        }
    }

    /// Periodically exchanges reports with all other replicas, until this replica stops.
    pub(crate) async fn gossip(self) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut was_left_behind = false;
        let mut unreachable = UnreachableReplicas::default();
        let mut was_healthy = true;
        let mut pki_sealed_with = None;
        loop {
            ticks.tick().await;
            let problem = self.problem();
            match (std::mem::replace(&mut was_healthy, problem.is_none()), problem) {
                (true, Some(problem)) => tracing::error!(%problem, "this replica is unhealthy"),
                (false, None) => tracing::info!("this replica is healthy again"),
                (true, None) | (false, Some(_)) => {}
            }
            let mut others = self.group().members();
            let mut all_read_sealed_pki = others.remove(&self.id()).is_some();
            let asked = others.iter().map(|(id, address)| {
                let store = self.clone();
                async move {
                    let answer = store.exchange_reports(*id, address).await;
                    if let Ok(report) = &answer {
                        store.share_secret(*id, address, report).await;
                    }
                    (*id, address, answer)
                }
            });
            let mut is_left_behind = !others.is_empty();
            unreachable.retain(|id| others.contains_key(&id));
            for (id, address, answer) in futures::future::join_all(asked).await {
                match &answer {
                    Ok(_) => unreachable.record(id, address, Ok(())),
                    Err(error) => unreachable.record(id, address, Err(error)),
                }
                all_read_sealed_pki &= answer.as_ref().is_ok_and(|report| report.reads_sealed_pki);
                is_left_behind &= matches!(answer, Err(CallError::UnknownCa(_)));
            }
            let active_key = self.credentials().keys().active();
            if all_read_sealed_pki && pki_sealed_with != Some(active_key) {
                match self.credentials().seal_pki() {
                    Ok(()) => pki_sealed_with = Some(active_key),
                    Err(error) => tracing::warn!(%error, "could not encrypt cluster.pki, will retry"),
                }
            }
            if is_left_behind && !was_left_behind {
                let file = self.dir().pki();
                tracing::error!(
                    file = %file.display(),
                    "this replica does not trust the certificate authority of the others: if it was rotated while \
                     this replica was away, copy this file and the key file from another replica and restart"
                );
            }
            was_left_behind = is_left_behind;
        }
    }

    /// Sends the current join secret to a replica whose report shows that it missed a rotation of the secret.
    async fn share_secret(&self, id: ReplicaId, address: &str, report: &ReplicaReport) {
        let Some(pki) = self.credentials().pki() else { return };
        if report.join_secret < pki.generation() {
            let reply = self.group().call_replica(id, address, &Request::secret(pki), ANSWER_MAX).await;
            tracing::info!(replica = id, ?reply, "sent the new join token to a replica that had missed it");
        }
    }
}
