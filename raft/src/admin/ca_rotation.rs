//! Replaces the certificate authority (CA) of the replicas while the group keeps running.
//!
//! The leader guides all replicas through the same three steps, see [`crate::security::trust`]. A step starts only after
//! every replica has confirmed the previous step, so all replicas trust every certificate in use, even after a crash. If a
//! rotation is interrupted, the next rotation request resumes it from the state that the replicas report. The old CA stays
//! trusted until the last step.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use crate::RaftStore;
use crate::format::raft_types::ReplicaId;
use crate::rpc::client::CallError;
use crate::rpc::gossip::ReplicaReport;
use crate::rpc::message::{Reply, Request};
use crate::security::trust::{CaStatus, GenerationsExhausted, Pki, generation_after};
use crate::security::trust_state::{CaRotationStep, CaStepError};

/// How long one replica may take for a step, including a new connection from another continent.
const STEP_MAX: Duration = Duration::from_secs(4);

/// How long to wait for the membership lock, which is held during other changes to the Raft group.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The kind of a [`CaRotationStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    TrustNew,
    UseNew,
    DropOld,
}

const ALL_STAGES: [Stage; 3] = [Stage::TrustNew, Stage::UseNew, Stage::DropOld];

/// Why a rotation did not start or finish. The error message is shown to the operator.
#[derive(Debug, thiserror::Error)]
enum RotationError {
    #[error("replica {id} does not answer, bring it back or remove it: {source}; nothing was changed")]
    Unreachable { id: ReplicaId, source: CallError },
    #[error(
        "replica {id} uses a different certificate authority: remove it and let it join again with an empty directory; \
         nothing was changed"
    )]
    ForeignCa { id: ReplicaId },
    #[error("could not create a certificate authority: {0}")]
    CreateCa(#[from] rcgen::Error),
    #[error(transparent)]
    JoinSecret(#[from] GenerationsExhausted),
    #[error(
        "{} ({source}). Bring that replica back or remove it, then run the same command again to finish",
        describe_missed(*.stage, *.id)
    )]
    Missed { stage: Stage, id: ReplicaId, source: StepFailure },
}

/// How a step failed, on the leader or on another replica.
#[derive(Debug, thiserror::Error)]
enum StepFailure {
    #[error(transparent)]
    Leader(CaStepError),
    #[error(transparent)]
    Call(CallError),
    /// The text of the other replica's [`CaStepError`].
    #[error("{0}")]
    Refused(String),
    #[error("{0:?}")]
    UnexpectedReply(Box<Reply>),
}

impl RaftStore {
    /// Starts or resumes a rotation. Runs on the leader.
    pub(crate) async fn rotate_ca_as_leader(&self) -> Reply {
        let Some(pki) = self.credentials().pki() else {
            return Reply::Refused(
                "this replica has no replica listener, so it has no certificate to rotate".to_owned(),
            );
        };
        // No replica may join during the rotation, because the new replica would miss a step.
        let Ok(_guard) = tokio::time::timeout(LOCK_TIMEOUT, self.membership_lock().lock()).await else {
            return Reply::Refused(
                "another change of the group is in progress; nothing was changed, try again".to_owned(),
            );
        };
        let Some(term) = self.leading_term().await else { return Reply::NotLeader(None) };
        self.rotate_ca_in_term(pki, term).await.unwrap_or_else(|error| Reply::Refused(error.to_string()))
    }

    /// Makes all replicas take the remaining steps, one step after the other.
    async fn rotate_ca_in_term(&self, pki: &Pki, term: u64) -> Result<Reply, RotationError> {
        let others = self.collect_reports().await?;
        let stages = remaining_stages(&pki.trust(), &others)?;
        let (authority, trust) = pki.trust_step()?;
        let generations = others.values().map(|(_, report)| report.join_secret);
        let generation = generation_after(generations.fold(pki.generation(), u64::max))?;
        for stage in stages {
            let step = match stage {
                Stage::TrustNew => trust.clone(),
                Stage::UseNew => CaRotationStep::UseNew { authority, generation },
                Stage::DropOld => pki.drop_old_step(),
            };
            // If the leadership has changed, the caller retries and the new leader resumes the rotation.
            if self.leading_term().await != Some(term) {
                return Ok(Reply::NotLeader(None));
            }
            let missed = |id, source| RotationError::Missed { stage: *stage, id, source };
            let missed_by_leader = |error| missed(self.id(), StepFailure::Leader(error));
            // The leader performs `DropOld` after the other replicas, and every other step before them.
            if *stage != Stage::DropOld {
                self.take_ca_step(term, step.clone()).await.map_err(missed_by_leader)?;
            }
            let request = Request::CaRotation { term, step: step.clone() };
            let taken = join_all(others.iter().map(|(id, (address, _))| {
                let request = &request;
                async move {
                    match self.group().call_replica(*id, address, request, STEP_MAX).await {
                        Ok(Reply::Done) => Ok(()),
                        Ok(Reply::Refused(why)) => Err(missed(*id, StepFailure::Refused(why))),
                        Ok(other) => Err(missed(*id, StepFailure::UnexpectedReply(Box::new(other)))),
                        Err(error) => Err(missed(*id, StepFailure::Call(error))),
                    }
                }
            }));
            taken.await.into_iter().collect::<Result<(), _>>()?;
            if *stage == Stage::DropOld {
                self.take_ca_step(term, step).await.map_err(missed_by_leader)?;
            }
        }
        tracing::info!("certificate authority of the replicas was rotated");
        Ok(Reply::Done)
    }

    /// Returns the current term if a majority confirms that this replica is still the leader.
    async fn leading_term(&self) -> Option<u64> {
        let term = self.raft().metrics().borrow().current_term;
        let confirmed = tokio::time::timeout(STEP_MAX, self.raft().get_read_log_id()).await;
        let same = self.raft().metrics().borrow().current_term == term;
        (same && matches!(confirmed, Ok(Ok(_)))).then_some(term)
    }

    /// Collects the status reports of all other replicas. Fails if any replica does not answer.
    async fn collect_reports(&self) -> Result<BTreeMap<ReplicaId, (String, ReplicaReport)>, RotationError> {
        let others = self.group().others().into_iter();
        let asked = others.map(|(id, address)| async move {
            match self.exchange_reports(id, &address).await {
                Ok(report) => Ok((id, (address, report))),
                Err(source) => Err(RotationError::Unreachable { id, source }),
            }
        });
        join_all(asked).await.into_iter().collect()
    }

    async fn take_ca_step(&self, term: u64, step: CaRotationStep) -> Result<(), CaStepError> {
        let certificates = self.certificates().cloned().ok_or(CaStepError::NoListener)?;
        let store = self.clone();
        // A step generates keys and does blocking disk I/O, so run it on a blocking thread.
        tokio::task::spawn_blocking(move || certificates.take_step(&store, term, &step)).await?
    }

    /// Performs a CA rotation step that the leader has requested.
    pub(crate) async fn answer_ca_step(&self, term: u64, step: CaRotationStep) -> Reply {
        match self.take_ca_step(term, step).await {
            Ok(()) => Reply::Done,
            Err(error) => Reply::Refused(error.to_string()),
        }
    }
}

/// Determines which rotation steps remain, from the CA status of this replica and the reports of the other replicas.
fn remaining_stages(
    own: &CaStatus,
    others: &BTreeMap<ReplicaId, (String, ReplicaReport)>,
) -> Result<&'static [Stage], RotationError> {
    let known =
        |shown: &String| *shown == own.shown || Some(shown) == own.next.as_ref() || Some(shown) == own.former.as_ref();
    let mut all_use_same_ca = true;
    let mut is_unfinished = own.former.is_some();
    for (id, (_, report)) in others {
        let trust = &report.trust;
        if !known(&trust.shown) {
            return Err(RotationError::ForeignCa { id: *id });
        }
        all_use_same_ca &= trust.shown == own.shown;
        is_unfinished |= trust.former.is_some();
    }
    // Only the last step remains if all replicas use the new CA, and some still trust the old one.
    let only_last_step_remains = own.next.is_none() && all_use_same_ca && is_unfinished;
    Ok(if only_last_step_remains { &ALL_STAGES[2..] } else { &ALL_STAGES })
}

/// Describes the state of the Raft group after replica `id` has failed to confirm a rotation step.
fn describe_missed(stage: Stage, id: ReplicaId) -> String {
    match stage {
        Stage::TrustNew => {
            format!("the old certificate authority stays in use: replica {id} did not store the new one")
        }
        Stage::UseNew => format!(
            "the new and the old certificate authority are both in use: replica {id} did not switch to the new one"
        ),
        Stage::DropOld => {
            format!("the new certificate authority is in use, but replica {id} still trusts the old one too")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trust(shown: &str, next: &str, former: &str) -> CaStatus {
        let some = |name: &str| (!name.is_empty()).then(|| name.to_owned());
        CaStatus { shown: shown.to_owned(), next: some(next), former: some(former) }
    }

    #[test]
    fn an_interrupted_ca_rotation_continues_where_it_stopped() {
        let plain = trust("a", "", "");
        let trusting = trust("a", "b", "");
        let showing = trust("b", "", "a");
        let done = trust("b", "", "");
        let to_do = |own: &CaStatus, others: [&CaStatus; 2]| {
            let of = |trust: &CaStatus| ReplicaReport { trust: trust.clone(), ..ReplicaReport::default() };
            let others = (1..).zip(others).map(|(id, trust)| (id, (String::new(), of(trust)))).collect();
            remaining_stages(own, &others)
        };
        for (own, others, left) in [
            (&plain, [&plain, &plain], 3),
            (&plain, [&plain, &trusting], 3),
            (&trusting, [&plain, &trusting], 3),
            (&trusting, [&trusting, &showing], 3),
            (&showing, [&trusting, &showing], 3),
            (&showing, [&showing, &showing], 1),
            (&showing, [&done, &showing], 1),
            (&done, [&done, &showing], 1),
            (&done, [&done, &done], 3),
        ] {
            assert_eq!(to_do(own, others).unwrap(), &ALL_STAGES[3 - left..], "{own:?} {others:?}");
        }
        let untrusted = trust("c", "", "");
        assert!(to_do(&trusting, [&trusting, &untrusted]).unwrap_err().to_string().contains("replica 2"));
    }
}
