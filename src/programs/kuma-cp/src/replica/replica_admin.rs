//! The Raft group as the status service and the API use it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api_types::{
    DiskSpace, GroupStatus, Latency, ReplicaHealth, ReplicaRole, ReplicaStatus, ReplicaVitals, RestoreSummary,
    VitalsAnswer,
};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use model::kinds::dataplane::Registration;
use model::labels::Site;
use model::transition::{LostProxies, Transition};
use model::{Key, Resource, registry};
use raft::{
    AppReply, BackupError, ChangeError, MemberReport, OpenError, Percentiles, RaftStore, RestoreError, Role, Status,
};
use serde_json::Value;
use status::{Group, GroupChange, GroupError, NoAnswer, PeerReplica, ReplicaPeers, ReplicaReply, StatusService};
use store::{CommitError, State, Store};
use zones::link::Position;

use crate::replica::gossip_payload::GossipPayload;
use crate::replica::group_settings;
use crate::settings::{GroupSettings, Settings};

/// How long a leader that is shutting down tries to transfer the leadership.
const TRANSFER_MAX: Duration = Duration::from_secs(3);

/// The replica, and a directory for temporary files.
pub(crate) struct RaftGroup {
    pub(crate) replica: RaftStore,
    pub(crate) data_dir: PathBuf,
    pub(crate) settings: Arc<Settings>,
}

impl RaftGroup {
    /// A unique path for a temporary file.
    fn file(&self, what: &str) -> PathBuf {
        self.data_dir.join(format!("{what}-{}", uuid::Uuid::new_v4().simple()))
    }
}

impl ReplicaPeers for RaftGroup {
    fn ask(&self, question: &Value, timeout: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>> {
        let reply = |AppReply { id, address, answer }| ReplicaReply {
            id,
            address,
            answer: answer.map_err(|error| NoAnswer::Offline(error.to_string())),
        };
        self.replica.ask_others(question, timeout).into_iter().map(|sent| sent.map(reply).boxed()).collect()
    }

    fn members(&self) -> Vec<PeerReplica> {
        let GroupStatus { id: own, replicas, .. } = to_group_status(&self.replica.status());
        replicas.into_iter().map(|it| PeerReplica { id: it.id, address: it.address, is_own: it.id == own }).collect()
    }
}

impl Group for RaftGroup {
    fn status(&self) -> GroupStatus {
        let settings = GroupSettings::read(&self.replica.snapshot()).unwrap_or_default().0;
        let problem = self.replica.problem().map(|problem| problem.to_string());
        GroupStatus { settings, problem, ..to_group_status(&self.replica.status()) }
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        self.replica.disk_space().map(|(available_bytes, size_bytes)| DiskSpace { available_bytes, size_bytes })
    }

    fn join_token(&self) -> Option<String> {
        self.replica.join_token()
    }

    fn change(&self, change: GroupChange) -> BoxFuture<'static, Result<(), GroupError>> {
        let replica = self.replica.clone();
        Box::pin(async move {
            let made = match change {
                GroupChange::Promote(id) => replica.promote(id).await,
                GroupChange::Remove(id) => replica.remove(id).await,
                GroupChange::TransferLeadership(id) => replica.transfer_leadership(id).await,
                GroupChange::RotateKey => replica.rotate_key().await,
                GroupChange::RotateJoinToken => replica.rotate_join_token().await,
                GroupChange::RotateCa => replica.rotate_ca().await,
            };
            made.map_err(|error| match error {
                ChangeError::Refused(why) => GroupError::Refused(why),
                ChangeError::NoLeader { .. } | ChangeError::Unknown(_) => GroupError::Unavailable(error.to_string()),
            })
        })
    }

    fn set(&self, changes: BTreeMap<String, String>, author: String) -> BoxFuture<'static, Result<(), GroupError>> {
        let replica = self.replica.clone();
        let settings = Arc::clone(&self.settings);
        Box::pin(async move { group_settings::change(&replica, &settings.tree, &changes, &author).await })
    }

    fn vitals(&self) -> BoxFuture<'static, Vec<ReplicaVitals>> {
        let replica = self.replica.clone();
        Box::pin(async move {
            let status = to_group_status(&replica.status());
            replica.member_reports().await.into_iter().map(|member| to_vitals(member, &status)).collect()
        })
    }

    fn restore(
        &self,
        backup: Bytes,
        with_secrets: bool,
        author: String,
    ) -> BoxFuture<'static, Result<RestoreSummary, GroupError>> {
        let replica = self.replica.clone();
        let path = self.file("restore");
        let site = self.settings.site();
        Box::pin(async move {
            let failed = |error: std::io::Error| GroupError::Failed(error.to_string());
            tokio::fs::write(&path, &backup).await.map_err(failed)?;
            let restored = replica
                .restore_online(
                    &path,
                    is_kept_on_restore,
                    |it, backup| belongs_to_others(it, backup, &site),
                    with_secrets,
                    &author,
                )
                .await;
            tokio::fs::remove_file(&path).await.map_err(failed)?;
            let raft::Restored { revision, created, updated, deleted, kept_secrets, changed_authorities } =
                restored.map_err(|error| to_group_error(error, &path))?;
            let kept_secrets = kept_secrets.iter().map(Key::to_string).collect();
            Ok(RestoreSummary { revision: revision.0, created, updated, deleted, kept_secrets, changed_authorities })
        })
    }

    fn backup(&self) -> BoxFuture<'static, Result<tokio::fs::File, GroupError>> {
        let replica = self.replica.clone();
        let path = self.file("backup");
        Box::pin(async move {
            write_backup(&replica, path).await.map_err(|error| match error {
                BackupError::Unconfirmed(why) => GroupError::Unavailable(why.to_string()),
                BackupError::Unwritten(why) => GroupError::Failed(why.to_string()),
            })
        })
    }
}

/// Answers messages of other control planes.
pub(crate) fn respond(replica: &RaftStore, status: Arc<StatusService>) {
    replica.respond(Arc::new(move |question| {
        let status = Arc::clone(&status);
        Box::pin(async move { status.answer_replica(&question).await })
    }));
}

/// Makes another voter the leader before this replica stops, so that no write has to wait for an election.
pub(crate) async fn transfer_leadership(replica: &RaftStore) {
    let status = replica.status();
    if status.role != Role::Leader {
        return;
    }
    let mut others: Vec<_> = status.members.iter().filter(|member| member.voter && member.id != status.id).collect();
    others.sort_by_key(|member| std::cmp::Reverse(member.replicated));
    let try_all = async {
        for other in others {
            match replica.transfer_leadership(other.id).await {
                Ok(()) => return tracing::info!(to = other.id, "transferred the leadership"),
                Err(error) => tracing::warn!(to = other.id, %error, "could not transfer the leadership"),
            }
        }
    };
    if tokio::time::timeout(TRANSFER_MAX, try_all).await.is_err() {
        tracing::warn!("no replica took over the leadership in time, the others will elect a leader");
    }
}

/// Writes a backup and returns it as an open file that is already deleted.
async fn write_backup(replica: &RaftStore, path: PathBuf) -> Result<tokio::fs::File, BackupError> {
    replica.backup(&path).await?;
    let file = tokio::fs::File::open(&path).await?;
    tokio::fs::remove_file(&path).await?;
    Ok(file)
}

/// Dataplanes and insights describe running proxies, so a restore does not change them, unless their mesh
/// is deleted. Nor does it change the settings of the group.
fn is_kept_on_restore(key: &Key, backup: &State) -> bool {
    if *key == GroupSettings::RECORD.key() {
        return true;
    }
    let is_of_proxies = key.kind == registry::DATAPLANE || key.kind.name.ends_with("Insight");
    is_of_proxies && (key.mesh.is_empty() || backup.get(&Key::global(registry::MESH, &key.mesh)).is_some())
}

/// Whether a restore keeps the current version of a resource, or its absence: mostly, because proxies or other control planes
/// have caused it.
fn belongs_to_others(resource: &Resource, backup: &State, site: &Site) -> bool {
    // Clients trust the current CA, so a restore treats it as theirs.
    if status::control_plane_ca::is_key(&resource.key) {
        return true;
    }
    // A restore must not resume a rollout that has been reverted, nor release a policy that the backup holds back.
    if resource.key.kind == registry::MESH_ROLLOUT {
        return !backup.list_held().any(|(_, held)| held.rollout.as_ref() == Some(&resource.key));
    }
    // A restore must not hide what was done since the backup.
    if model::kinds::config::is_history(&resource.key) {
        return true;
    }
    // Old records would make used join tokens and revoked members valid again.
    if join_server::belongs_to_joining(&resource.key) || model::kinds::secret::is_internal(&resource.key) {
        return true;
    }
    // A restore must not let a revoked user in again, nor forget the tokens that were issued since the backup.
    if join_server::issued::is_revoked_user_key(&resource.key)
        || join_server::issued::is_token_record_key(&resource.key)
    {
        return true;
    }
    // A restore must not make the addresses of deleted services free again.
    if resource.key == controllers::vips::last_assigned_key() {
        return true;
    }
    // These records describe the running proxies, which reach the restored resources step by step.
    if Transition::find_any_mesh(&resource.key).or_else(|| LostProxies::find_mesh(&resource.key)).is_some() {
        return true;
    }
    // The instances of the backup may be gone, and the services of newer ones must keep their addresses.
    let is_generated = |resource: &Resource| resource.label(model::labels::MANAGED_BY).is_some();
    if resource.status().is_some_and(Registration::is_by_proxy)
        || resource.key.kind == registry::DATAPLANE_INSIGHT
        || resource.key == store::ReconnectPeriod::key()
        || is_generated(resource) && backup.get(&resource.key).is_none_or(|old| is_generated(old))
    {
        return true;
    }
    let is_new_zone = resource.key.kind == registry::ZONE && backup.get(&resource.key).is_none();
    let has_others = !matches!(site, Site::Zone { federated: false, .. });
    let is_of_link = resource.key.kind == registry::ZONE_INSIGHT || Position::is_key(&resource.key);
    has_others && (!site.is_origin_of(&resource.meta.labels) || is_of_link || is_new_zone)
}

fn to_group_error(error: RestoreError, file: &Path) -> GroupError {
    match error {
        RestoreError::Unreadable(OpenError::KeyLost { .. }) => GroupError::Refused(
            "this control plane lacks the key of the backup: if it is the right backup, restore it into an empty data \
             directory with `kuma-cp restore`"
                .to_owned(),
        ),
        RestoreError::Unreadable(why) => {
            let why = match why {
                OpenError::Corrupted { detail, .. } | OpenError::Newer { detail, .. } => detail,
                other => other.to_string(),
            };
            // The client does not know the temporary file.
            GroupError::Refused(why.replace(&*file.display().to_string(), "the backup"))
        }
        RestoreError::Uncommitted(CommitError::Refused(why)) => GroupError::Refused(format!(
            "the difference is too large for one transaction ({why}): restore offline with `kuma-cp restore`"
        )),
        RestoreError::Uncommitted(CommitError::Guard(why)) => {
            GroupError::Unavailable(format!("nothing was restored, because other clients kept writing: {why}"))
        }
        other => GroupError::Unavailable(other.to_string()),
    }
}

fn to_vitals(member: MemberReport, status: &GroupStatus) -> ReplicaVitals {
    let role = status
        .replicas
        .iter()
        .find(|replica| replica.id == member.id)
        .map_or(ReplicaRole::Unknown, |replica| replica.role);
    let identity = ReplicaVitals { id: member.id, address: member.address, role, ..ReplicaVitals::default() };
    match member.report {
        Err(error) => ReplicaVitals { unreachable: Some(error.to_string()), ..identity },
        Ok(report) => {
            let payload = GossipPayload::read(&report.note);
            let answer = VitalsAnswer {
                version: payload.version,
                problem: report
                    .problem
                    .or_else(|| report.leader.is_none().then(|| ReplicaHealth::NO_LEADER.to_owned())),
                term: report.term,
                revision: report.revision,
                applied_index: report.applied_index,
                commit: to_latency(report.commit),
                fsync: to_latency(report.fsync),
                proxies: payload.proxies.map(|proxies| proxies as u64),
                propagation: payload.propagation,
                is_between_authorities: report.trust.is_rotating(),
            };
            ReplicaVitals { answer: Some(answer), ..identity }
        }
    }
}

fn to_group_status(status: &Status) -> GroupStatus {
    let replicas = status.members.iter().map(|member| ReplicaStatus {
        id: member.id,
        address: member.address.clone(),
        role: match (status.leader == Some(member.id), member.voter) {
            (true, _) => ReplicaRole::Leader,
            (false, true) => ReplicaRole::Voter,
            (false, false) if member.is_non_voting() => ReplicaRole::NonVoting,
            (false, false) => ReplicaRole::Learner,
        },
        replicated_index: member.replicated.or((member.id == status.id).then_some(status.last_log_index)),
    });
    GroupStatus {
        id: status.id,
        role: match status.role {
            Role::Leader => ReplicaRole::Leader,
            Role::Voter => ReplicaRole::Voter,
            Role::Candidate => ReplicaRole::Candidate,
            Role::Learner => ReplicaRole::Learner,
            Role::Stopped => ReplicaRole::Stopped,
        },
        term: status.term,
        leader: status.leader,
        problem: None,
        revision: status.revision.0,
        applied_index: status.applied_index,
        last_log_index: status.last_log_index,
        snapshot_index: status.snapshot_index,
        commit: to_latency(status.commit),
        fsync: to_latency(status.fsync),
        replicas: replicas.collect(),
        settings: BTreeMap::new(),
    }
}

fn to_latency(percentiles: Percentiles) -> Latency {
    Latency::new(percentiles.p50, percentiles.p99)
}
