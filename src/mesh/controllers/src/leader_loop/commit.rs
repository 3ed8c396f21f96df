//! Commits the changes of a pass. They can be too many for one transaction, Kubernetes can refuse one object, or its owner
//! can change it all the time. That must not keep back the addresses and identities of other services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use model::labels::{NAMESPACE, ZONE};
use model::registry::{MESH_IDENTITY, MESH_SERVICE, MESH_TRUST, SECRET};
use model::transition::Transition;
use model::{Key, Timestamp};
use server::limits::FairQueue;
use store::{Atomicity, CommitError, GuardFailure, Op, State, Txn};

use crate::vips::last_assigned_key;

/// How many resources are written concurrently when they cannot share a transaction.
const CONCURRENT_WRITES: usize = 8;

/// The time between two attempts to write refused resources.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// After so many conflicts in a row, the other resources are written without the one that keeps changing.
const CONFLICTS_MAX: u32 = 2;

/// Resources whose change was refused. A refusal can take a second, so passes leave them out. After a pause they are tried
/// again, until the first of them is refused. Zones and namespaces take turns.
#[derive(Debug, Default)]
pub(super) struct RefusedResources {
    /// How often each was refused.
    counts: BTreeMap<Key, u32>,
    retry_at: Timestamp,
    /// Whose resource ended the last attempt.
    last_author: Author,
    /// How many passes in a row have had a conflict.
    conflicts: u32,
}

/// The zone and the namespace of a resource.
type Author = [Option<String>; 2];

fn author(state: &State, key: &Key) -> Author {
    let label = |name| Some(state.get(key)?.label(name)?.to_owned());
    let is_local = state.get(key).is_some_and(|resource| resource.is_local());
    // Another zone chooses the namespaces of its resources.
    [label(ZONE), label(NAMESPACE).filter(|_| is_local)]
}

impl RefusedResources {
    /// When they are tried again; `None` if there are none.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        (!self.counts.is_empty()).then_some(self.retry_at)
    }

    /// The resources that a pass at `now` has to handle again.
    pub(super) fn due(&self, now: Timestamp) -> Vec<Key> {
        if now < self.retry_at { Vec::new() } else { self.counts.keys().cloned().collect() }
    }

    /// Commits the changes of a pass that began at `now`: together if the store can, and else resource by resource.
    ///
    /// # Errors
    /// When the pass has to be repeated.
    pub(super) async fn commit_pass<T, F>(
        &mut self,
        txn: Txn,
        state: &State,
        now: Timestamp,
        atomicity: Atomicity,
        mut commit: impl FnMut(Txn) -> F,
    ) -> Result<(), CommitError>
    where
        F: Future<Output = Result<T, CommitError>>,
    {
        let (usual, refused_before) = self.set_apart(txn);
        let is_due = now >= self.retry_at;
        if is_due {
            let changed: BTreeSet<_> = refused_before.ops.iter().map(Op::key).collect();
            self.counts.retain(|key, _| changed.contains(key));
        }
        let is_written = usual.is_empty()
            || atomicity == Atomicity::Transaction && self.commit_together(usual.clone(), &mut commit).await?;
        let written = if is_written { Ok(()) } else { self.commit_parts(usual, state, &mut commit).await };
        // Somebody can cause a conflict in every pass.
        if is_due && matches!(written, Ok(_) | Err(CommitError::Guard(_))) {
            self.retry_at = now.saturating_add(RETRY_PAUSE).unwrap_or(now);
            self.retry(refused_before, state, commit).await?;
        }
        written
    }

    /// Returns whether the changes were written. If not, they have to be written resource by resource.
    async fn commit_together<T, F>(&mut self, txn: Txn, commit: impl FnOnce(Txn) -> F) -> Result<bool, CommitError>
    where
        F: Future<Output = Result<T, CommitError>>,
    {
        let result = commit(txn).await;
        self.conflicts = if let Err(CommitError::Guard(_)) = result { self.conflicts.saturating_add(1) } else { 0 };
        match result {
            Err(conflict @ CommitError::Guard(_)) if self.conflicts <= CONFLICTS_MAX => Err(conflict),
            Err(CommitError::Refused(_) | CommitError::Guard(_)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Of each author, those that were refused least often come first.
    async fn retry<T, F>(
        &mut self,
        txn: Txn,
        state: &State,
        mut commit: impl FnMut(Txn) -> F,
    ) -> Result<(), CommitError>
    where
        F: Future<Output = Result<T, CommitError>>,
    {
        let mut retries: Vec<_> =
            parts(txn).into_iter().filter_map(|(of, part)| Some((of.resource()?, part))).collect();
        retries.sort_by_cached_key(|(key, _)| {
            let author = author(state, key);
            (author <= self.last_author, author, self.counts.get(key).copied())
        });
        for (key, part) in retries {
            match commit(part).await {
                Ok(_) => drop(self.counts.remove(&key)),
                Err(error @ (CommitError::Refused(_) | CommitError::Guard(_))) => {
                    self.last_author = author(state, &key);
                    self.refused(Some(key), &error);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn commit_parts<T, F>(
        &mut self,
        txn: Txn,
        state: &State,
        mut commit: impl FnMut(Txn) -> F,
    ) -> Result<(), CommitError>
    where
        F: Future<Output = Result<T, CommitError>>,
    {
        // The services of a mesh must not rely on identities that were not written.
        let mut conflict = None;
        let mut without_identities = BTreeSet::new();
        let mut resources = Vec::new();
        let mut transitions = Vec::new();
        for (of, part) in parts(txn) {
            match of {
                // After a conflict, the addresses of this pass may be those of deleted services.
                Part::LastAddresses => {
                    if let Some(failure) = self.conflict_of(None, commit(part).await)? {
                        return Err(failure.into());
                    }
                }
                Part::Identities(mesh) => {
                    if let Some(failure) = self.conflict_of(None, commit(part).await)? {
                        conflict = Some(failure);
                        without_identities.insert(mesh);
                    }
                }
                Part::Resource(key) if without_identities.contains(&key.mesh) => {}
                Part::Resource(key) => resources.push((key, part)),
                Part::Transition(mesh) => transitions.push((mesh, part)),
            }
        }
        let mut incomplete = without_identities;
        // Deletions come first: on Kubernetes a name can move to another mesh only when it is free.
        let (deletions, others) =
            resources.into_iter().partition(|(_, part)| matches!(part.ops.last(), Some(Op::Delete(_))));
        for changes in [deletions, others] {
            let mut waiting = in_fair_order(changes, state).into_iter();
            let mut running = FuturesUnordered::new();
            loop {
                for (key, part) in waiting.by_ref().take(CONCURRENT_WRITES - running.len()) {
                    let write = commit(part);
                    running.push(async move { (key, write.await) });
                }
                let Some((key, result)) = running.next().await else { break };
                let failure = self.conflict_of(Some(key.clone()), result)?;
                incomplete.extend((failure.is_some() && key.kind == MESH_SERVICE).then_some(key.mesh));
                conflict = failure.or(conflict);
            }
        }
        for (_, part) in transitions.into_iter().filter(|(mesh, _)| !incomplete.contains(mesh)) {
            conflict = self.conflict_of(None, commit(part).await)?.or(conflict);
        }
        conflict.map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Records a refusal, and returns a conflict. Other errors concern all parts.
    fn conflict_of<T>(
        &mut self,
        key: Option<Key>,
        result: Result<T, CommitError>,
    ) -> Result<Option<GuardFailure>, CommitError> {
        match result {
            Ok(_) => {}
            Err(error @ CommitError::Refused(_)) => self.refused(key, &error),
            Err(CommitError::Guard(failure)) if !matches!(failure, GuardFailure::Term { .. }) => {
                return Ok(Some(failure));
            }
            Err(error) => return Err(error),
        }
        Ok(None)
    }

    fn refused(&mut self, key: Option<Key>, error: &CommitError) {
        let resource = key.as_ref().map(Key::to_string);
        tracing::error!(resource, %error, "a change of the controllers was refused");
        if let Some(key) = key {
            *self.counts.entry(key).or_default() += 1;
        }
    }

    /// The changes of other resources, and those of the refused ones.
    fn set_apart(&self, txn: Txn) -> (Txn, Txn) {
        let mut usual = Txn { author: txn.author, ..Txn::new() };
        let mut refused = Txn::new();
        (refused.ops, usual.ops) = txn.ops.into_iter().partition(|op| self.counts.contains_key(op.key()));
        for guard in txn.guards {
            match guard.key() {
                Some(key) if self.counts.contains_key(key) => refused.guards.push(guard),
                Some(_) => usual.guards.push(guard),
                None => [&mut usual, &mut refused].into_iter().for_each(|txn| txn.guards.push(guard.clone())),
            }
        }
        (usual, refused)
    }
}

/// Orders changes round-robin by zone and namespace.
fn in_fair_order(changes: Vec<(Key, Txn)>, state: &State) -> Vec<(Key, Txn)> {
    let mut queue = FairQueue::default();
    let mut changes = BTreeMap::from_iter(changes.into_iter().enumerate());
    queue.extend(changes.iter().map(|(index, (key, _))| (format!("{:?}", author(state, key)), *index)));
    std::iter::from_fn(|| changes.remove(&queue.pop()?.1)).collect()
}

/// What is written together, in the order of writing.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// The record of the last assigned addresses. It comes first, so that the next leader knows of every address in use.
    LastAddresses,
    /// The identities of a mesh, their keys and their trusts.
    Identities(Arc<str>),
    Resource(Key),
    /// The transition of a mesh. It comes last, so that proxies which acknowledge its step have the services of that step.
    Transition(Arc<str>),
}

impl Part {
    fn resource(self) -> Option<Key> {
        if let Self::Resource(key) = self { Some(key) } else { None }
    }
}

/// A transaction for each part.
fn parts(txn: Txn) -> BTreeMap<Part, Txn> {
    let last_addresses = last_assigned_key();
    let part_of = |key: &Key| match [MESH_IDENTITY, MESH_TRUST, SECRET].contains(&key.kind) {
        true => Part::Identities(Arc::clone(&key.mesh)),
        false if *key == last_addresses => Part::LastAddresses,
        false => {
            Transition::find_any_mesh(key).map_or_else(|| Part::Resource(key.clone()), |it| Part::Transition(it.into()))
        }
    };
    let mut parts: BTreeMap<_, Txn> = BTreeMap::new();
    for op in txn.ops {
        parts.entry(part_of(op.key())).or_default().ops.push(op);
    }
    for guard in txn.guards {
        match guard.key() {
            None => parts.values_mut().for_each(|part| part.guards.push(guard.clone())),
            Some(key) => drop(parts.entry(part_of(key)).and_modify(|part| part.guards.push(guard))),
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use model::registry::{MESH, MESH_SERVICE};

    use super::*;

    fn key(name: &str) -> Key {
        Key::new(MESH_SERVICE, "default", name)
    }

    /// Commits a pass that changes these services. Returns whether it is done, and the names in each attempt.
    async fn pass(refused: &mut RefusedResources, second: i64, names: &[&str], large: &[&str]) -> (bool, Vec<String>) {
        let add = |txn: Txn, name: &&str| txn.require_version(key(name), 1).delete(key(name));
        let txn = names.iter().fold(Txn::new().require_term(7), add);
        let mut state = State::default();
        for name in names {
            let labels = [(ZONE.to_owned(), if *name == "web" { "west" } else { "east" }.to_owned())].into();
            let spec = MESH_SERVICE.codec.admit(serde_json::json!({})).unwrap();
            let mesh = Txn::new().put(
                Key::global(MESH, "default"),
                [].into(),
                MESH.codec.admit(serde_json::json!({})).unwrap(),
            );
            state.apply(&mesh.put(key(name), labels, spec), Timestamp::UNIX_EPOCH, 0).unwrap();
        }
        let mut attempts = Vec::new();
        let commit = |part: Txn| {
            let names: Vec<_> = part.ops.iter().map(|op| &*op.key().name).collect();
            assert_eq!(part, names.iter().fold(Txn::new().require_term(7), add));
            attempts.push(names.join("+"));
            std::future::ready(match names[0] {
                "changing" => Err(CommitError::Guard(GuardFailure::Exists(key("changing")))),
                _ if names.iter().any(|name| large.contains(name)) => Err(CommitError::Refused(String::new())),
                _ => Ok(()),
            })
        };
        let now = Timestamp::from_second(second).unwrap();
        (refused.commit_pass(txn, &state, now, Atomicity::Resource, commit).await.is_ok(), attempts)
    }

    #[tokio::test]
    async fn a_resource_that_cannot_be_written_keeps_no_other_back() {
        let (done, attempts) =
            pass(&mut RefusedResources::default(), 0, &["changing", "large", "web"], &["large"]).await;
        assert!(!done, "the pass is repeated");
        assert_eq!(attempts, ["changing", "web", "large"], "zones alternate");
    }

    #[tokio::test]
    async fn a_refused_transaction_is_written_resource_by_resource() {
        let txn = Txn::new().delete(key("large")).delete(key("web"));
        let mut attempts = Vec::new();
        let commit = |part: Txn| {
            let names: Vec<_> = part.ops.iter().map(|op| &*op.key().name).collect();
            attempts.push(names.join("+"));
            std::future::ready(if names.contains(&"large") { Err(CommitError::Refused(String::new())) } else { Ok(()) })
        };
        let mut refused = RefusedResources::default();
        let state = State::default();
        refused.commit_pass(txn, &state, Timestamp::UNIX_EPOCH, Atomicity::Transaction, commit).await.unwrap();
        assert_eq!(attempts, ["large+web", "large", "web"]);
    }

    #[tokio::test]
    async fn no_address_is_written_while_its_record_is_outdated() {
        let txn = Txn::new().delete(key("web")).delete(last_assigned_key());
        let mut attempts = Vec::new();
        let commit = |part: Txn| {
            attempts.push(part.ops[0].key().clone());
            std::future::ready(Err::<(), _>(CommitError::Guard(GuardFailure::Exists(last_assigned_key()))))
        };
        let mut refused = RefusedResources::default();
        let state = State::default();
        assert!(refused.commit_pass(txn, &state, Timestamp::UNIX_EPOCH, Atomicity::Resource, commit).await.is_err());
        assert_eq!(attempts, [last_assigned_key()]);
    }

    #[tokio::test]
    async fn refused_resources_cost_one_attempt_in_ten_seconds() {
        let refused = &mut RefusedResources::default();
        let all = ["a", "b", "c"];
        assert_eq!(pass(refused, 0, &all, &all).await.1, all);
        assert_eq!(refused.deadline(), Timestamp::from_second(10).ok());
        for (second, names, large, expected) in [
            (9, &["a", "b", "c", "web"][..], &all[..], &["web"][..]),
            (10, &["a", "b", "c", "web"], &all, &["web", "a"]),
            (11, &all, &all, &[]),
            (20, &all, &["a"], &["b", "c", "a"]),
            (21, &["a", "b"], &["a"], &["b"]),
            (30, &["a", "changing"], &["a"], &["changing", "a"]),
            (40, &[], &[], &[]),
        ] {
            assert_eq!(pass(refused, second, names, large).await.1, expected, "second {second}");
        }
        assert_eq!(refused.deadline(), None, "a resource that needs no change is forgotten");
    }

    #[tokio::test]
    async fn refused_resources_of_one_zone_do_not_delay_the_retries_of_another() {
        let refused = &mut RefusedResources::default();
        let all = ["a", "b", "c", "web"];
        pass(refused, 0, &all, &all).await;
        assert_eq!(pass(refused, 10, &all, &all[..3]).await.1, ["a"]);
        assert_eq!(pass(refused, 20, &all, &all[..3]).await.1, ["web", "b"]);
    }

    #[tokio::test]
    async fn an_identity_that_keeps_changing_keeps_back_only_its_mesh() {
        let keys = [(MESH_IDENTITY, "evil"), (MESH_IDENTITY, "shop"), (MESH_SERVICE, "evil"), (MESH_SERVICE, "shop")];
        let txn = keys.into_iter().fold(Txn::new(), |txn, (kind, mesh)| txn.delete(Key::new(kind, mesh, "a")));
        let mut refused = RefusedResources::default();
        let mut written = Vec::new();
        for _ in 0..=CONFLICTS_MAX {
            let commit = |part: Txn| {
                let first = part.ops[0].key().clone();
                let conflicts = (first.kind, &*first.mesh) == (MESH_IDENTITY, "evil");
                written.extend((!conflicts).then(|| (first.kind, first.mesh.to_string())));
                std::future::ready(if conflicts {
                    Err(CommitError::Guard(GuardFailure::Exists(first)))
                } else {
                    Ok(())
                })
            };
            let state = State::default();
            let now = Timestamp::UNIX_EPOCH;
            assert!(refused.commit_pass(txn.clone(), &state, now, Atomicity::Transaction, commit).await.is_err());
        }
        assert_eq!(written, [MESH_IDENTITY, MESH_SERVICE].map(|kind| (kind, "shop".to_owned())));
    }
}
