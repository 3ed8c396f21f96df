//! Transactions, written object by object.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kubernetes_client::{API_BACKOFF, ApiError, KubernetesApi};
use model::registry::{DATAPLANE, MESH_ROLLOUT};
use model::{Change, Key, Resource};
use serde_json::{Value, json};
use store::{ChangeBatch, CommitError, Committed, Guard, Leadership, Observation, Op, Txn};
use tokio::sync::watch;

use crate::location::{Locations, ObjectId, ObjectNameError};
use crate::mirror::{Mirror, PlanError, Writing};
use crate::object::StoredObject;
use crate::{document, policy_status};

/// How often a transaction is tried while others write the same objects.
const ATTEMPTS_MAX: usize = 20;
/// How long a write waits for an API server that has too much to do.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Writes one transaction.
pub(crate) struct Writer<'a> {
    pub(crate) api: &'a KubernetesApi,
    pub(crate) mirror: &'a Mirror,
    pub(crate) locations: &'a Locations,
    pub(crate) leadership: &'a watch::Receiver<Leadership>,
}

/// What became of an object.
enum Outcome {
    /// It is there, in this state.
    Stored(Box<StoredObject>),
    /// It is gone.
    Gone,
    /// It was as it should be, and nothing was sent.
    Unchanged,
}

/// Why an object was not written.
enum WriteError {
    /// Somebody else has written it: it has to be read again.
    Conflict,
    /// There is no such object, or not its namespace; with the words of the API server.
    NotFound(String),
    /// The transaction ends here.
    Commit(CommitError),
}

impl Writer<'_> {
    /// Writes a transaction, as soon as no other one of this process writes the objects that it names.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        let mut writing = self.mirror.writing();
        let plan = loop {
            let released = self.mirror.released();
            match writing.plan(&txn, self.leadership.borrow().term) {
                Ok(plan) => break plan,
                Err(PlanError::Guard(failure)) => return Err(failure.into()),
                Err(PlanError::Busy) => {}
            }
            released.await;
        };
        let mut written = Vec::new();
        let result = self.write(txn, plan, &mut writing, &mut written).await;
        let batch = writing.end((result.is_ok() || !written.is_empty()).then_some(written));
        result?;
        let batch = batch.ok_or(CommitError::Unknown)?;
        Ok(Committed { revision: batch.revision, batch })
    }

    async fn write(
        &self,
        mut left: Txn,
        mut plan: Arc<ChangeBatch>,
        writing: &mut Writing<'_>,
        written: &mut Vec<Observation>,
    ) -> Result<(), CommitError> {
        let mut done = BTreeSet::new();
        for _ in 0..ATTEMPTS_MAX {
            self.check(&plan)?;
            match self.write_all(&plan, &left, written, &mut done).await {
                Ok(()) => return Ok(()),
                Err(WriteError::Conflict) => left = without(left, &done),
                Err(WriteError::NotFound(why)) => return Err(CommitError::Refused(why)),
                Err(WriteError::Commit(error)) => return Err(error),
            }
            plan = match writing.plan(&left, self.leadership.borrow().term) {
                Ok(plan) => plan,
                // It has objects already, so two transactions could wait for each other.
                Err(PlanError::Busy) => break,
                Err(PlanError::Guard(failure)) => {
                    if !done.is_empty() {
                        tracing::info!(%failure, written = done.len(), "another client changed an object at the same time: only a part of the transaction was written");
                    }
                    return Err(failure.into());
                }
            };
        }
        Err(CommitError::Unavailable("others keep writing the same objects".to_owned()))
    }

    /// Refuses what Kubernetes cannot store, before anything is written.
    fn check(&self, plan: &ChangeBatch) -> Result<(), CommitError> {
        for change in &plan.changes {
            let refused = |why: &dyn std::fmt::Display| CommitError::Refused(format!("{}: {why}", change.key));
            self.locations.split(&ObjectId::from_key(&change.key)).map_err(|error| refused(&error))?;
            let Some(after) = &change.after else { continue };
            if after.status.is_some() && !change.key.kind.has_status && change.key.kind != DATAPLANE {
                return Err(refused(&"objects of this kind have no status on Kubernetes"));
            }
            let is_free = |namesake: &Key| plan.changes.iter().any(|c| c.key == *namesake && c.after.is_none());
            if let Some(namesake) = self.mirror.namesake(&change.key).filter(|namesake| !is_free(namesake)) {
                return Err(refused(&format!("mesh {:?} has one of this name", namesake.mesh)));
            }
        }
        Ok(())
    }

    async fn write_all(
        &self,
        plan: &ChangeBatch,
        txn: &Txn,
        written: &mut Vec<Observation>,
        done: &mut BTreeSet<Key>,
    ) -> Result<(), WriteError> {
        for change in in_order(plan, txn) {
            let id = ObjectId::from_key(&change.key);
            let result = match (&change.before, &change.after) {
                (None, Some(after)) => self.create(&id, after).await,
                (Some(before), Some(after)) => self.update(&id, before, after).await,
                (_, None) => self.delete(&id).await,
            };
            match result {
                Ok(outcome) => {
                    written.extend(match outcome {
                        Outcome::Stored(object) => self.mirror.answered(&id, Some(*object)),
                        Outcome::Gone => self.mirror.answered(&id, None),
                        Outcome::Unchanged => {
                            let resource = change.before.as_deref().cloned();
                            vec![Observation { key: change.key.clone(), resource }]
                        }
                    });
                    done.insert(change.key.clone());
                }
                Err(WriteError::Conflict) => {
                    let news = self.read_again(&id).await?;
                    self.mirror.refresh(news);
                    return Err(WriteError::Conflict);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn create(&self, id: &ObjectId, resource: &Resource) -> Result<Outcome, WriteError> {
        let (_, name) = self.locations.split(id)?;
        let object = document::new_object(resource, &name, self.owner(resource));
        let directory = self.locations.directory(id)?;
        let stored = self.with_retries(|| self.api.create(&directory, &object)).await?;
        if resource.status.is_some() {
            self.write_status(id, resource, stored).await
        } else {
            Ok(Outcome::Stored(stored))
        }
    }

    /// Writes the status of a policy or rollout through the subresource, if the API server has therefore ignored it in the `stored` object.
    async fn write_status(
        &self,
        id: &ObjectId,
        resource: &Resource,
        stored: Box<StoredObject>,
    ) -> Result<Outcome, WriteError> {
        let path = format!("{}/status", self.locations.path(id)?);
        // Without a version, because a conflict would fail a transaction whose object is already written.
        if id.kind == MESH_ROLLOUT
            && let Some(status) = policy_status::with_rollout_status(&stored.status, document::status(resource))
        {
            let patch = json!([{"op": "add", "path": "/status", "value": status}]);
            self.with_retries(|| self.api.patch(&path, &patch)).await.map(Outcome::Stored)
        } else if id.kind.is_policy
            && let Some(status) = policy_status::with_resource(&stored.status, &document::status(resource))
        {
            let patch = json!({"status": status});
            self.with_retries(|| self.api.merge(&path, &patch)).await.map(Outcome::Stored)
        } else {
            Ok(Outcome::Stored(stored))
        }
    }

    /// The field managers of an object, with the time of a write that is made in their name.
    async fn read_managers(&self, path: &str) -> Option<Value> {
        let mut object: Value = self.api.get(path).await.ok()?;
        let mut managers = object.pointer_mut("/metadata/managedFields")?.take();
        for manager in managers.as_array_mut()?.iter_mut().filter(|it| it["operation"] == "Apply") {
            manager["time"] = clock::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string().into();
        }
        Some(managers)
    }

    /// Gives the fields that were just written back to their managers, whose next server-side apply would otherwise conflict.
    async fn restore_managers(
        &self,
        path: &str,
        stored: Box<StoredObject>,
        managers: Option<Value>,
    ) -> Box<StoredObject> {
        let Some(managers) = managers else { return stored };
        let patch =
            json!({"metadata": {"resourceVersion": stored.metadata.resource_version, "managedFields": managers}});
        self.api.merge(path, &patch).await.unwrap_or_else(|error| {
            tracing::warn!(path, %error, "could not restore the field managers: the next server-side apply needs --force-conflicts");
            stored
        })
    }

    async fn update(&self, id: &ObjectId, before: &Resource, after: &Resource) -> Result<Outcome, WriteError> {
        let path = self.locations.path(id)?;
        let known = self.mirror.object(id).ok_or(WriteError::Conflict)?;
        let mut operations = document::changes(before, after, known.has_annotations, self.owner(after));
        if operations.is_empty() {
            return Ok(Outcome::Unchanged);
        }
        // Fails when somebody else has written it since.
        let version = known.version.to_string();
        operations.insert(0, json!({"op": "replace", "path": "/metadata/resourceVersion", "value": version}));
        let operations = Value::from(operations);
        let takes_fields = known.is_applied && id.kind.is_policy && before.spec != after.spec;
        let managers = if takes_fields { self.read_managers(&path).await } else { None };
        let stored = match self.with_retries(|| self.api.patch(&path, &operations)).await {
            Err(WriteError::NotFound(_)) => return Err(WriteError::Conflict),
            answer => self.restore_managers(&path, answer?, managers).await,
        };
        if before.status == after.status {
            Ok(Outcome::Stored(stored))
        } else {
            self.write_status(id, after, stored).await
        }
    }

    /// Deletes an object. It stays when somebody has to clean up first.
    async fn delete(&self, id: &ObjectId) -> Result<Outcome, WriteError> {
        let path = self.locations.path(id)?;
        let Some(known) = self.mirror.object(id) else { return Ok(Outcome::Gone) };
        let preconditions = json!({"uid": known.uid, "resourceVersion": known.version.to_string()});
        let answer = match self.with_retries(|| self.api.delete(&path, preconditions.clone())).await {
            Err(WriteError::NotFound(_)) => return Ok(Outcome::Gone),
            answer => answer?,
        };
        let stays = answer["metadata"]["finalizers"].as_array().is_some_and(|finalizers| !finalizers.is_empty());
        let object = serde_json::from_value(answer).ok().filter(|_| stays);
        Ok(object.map_or(Outcome::Gone, |object| Outcome::Stored(Box::new(object))))
    }

    async fn read_again(&self, id: &ObjectId) -> Result<Vec<Observation>, WriteError> {
        let path = self.locations.path(id)?;
        let object = match self.with_retries(|| self.api.get(&path)).await {
            Err(WriteError::NotFound(_)) => None,
            answer => Some(answer?),
        };
        if object.as_ref().is_some_and(|object: &StoredObject| !object.is_resource(id.kind)) {
            let why = format!("{path} exists and is no {}", id.kind);
            return Err(WriteError::Commit(CommitError::Refused(why)));
        }
        Ok(self.mirror.reread(id, object))
    }

    /// What an object has to say of the owner of its resource.
    fn owner(&self, resource: &Resource) -> Option<Value> {
        let id = ObjectId::from_key(resource.meta.owner.as_ref()?);
        let known = self.mirror.object(&id)?;
        let (_, name) = self.locations.split(&id).ok()?;
        Some(document::owner_reference(id.kind, &name, &known.uid))
    }

    /// Repeats a request while the API server has too much to do.
    async fn with_retries<T, F>(&self, request: impl Fn() -> F) -> Result<T, WriteError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let mut backoff = API_BACKOFF;
        loop {
            let error = match request().await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            // A 500 is also the answer to some objects, such as one that is too large for etcd. Only these are refused.
            let code = error.status().map_or(0, |status| status.code);
            if matches!(code, 408 | 502 | 504) || code == 500 && self.api.is_failing().await {
                return Err(ApiError::NoAnswer(error.to_string()).into());
            }
            let pause = backoff.next_pause_after(error.retry_after());
            if !error.is_overload() || tokio::time::Instant::now() + pause > deadline {
                return Err(error.into());
            }
            tokio::time::sleep(pause).await;
        }
    }
}

impl From<ObjectNameError> for WriteError {
    fn from(error: ObjectNameError) -> Self {
        Self::Commit(CommitError::Refused(error.to_string()))
    }
}

impl From<ApiError> for WriteError {
    fn from(error: ApiError) -> Self {
        match error {
            ApiError::NotSent(_) | ApiError::Untrusted(_) => Self::Commit(CommitError::Unavailable(error.to_string())),
            ApiError::NoAnswer(why) => {
                tracing::warn!(why, "it is unknown whether an object was written");
                Self::Commit(CommitError::Unknown)
            }
            ApiError::Refused(_) if error.is_overload() => Self::Commit(CommitError::Unavailable(error.to_string())),
            ApiError::Refused(status) if status.is_conflict() || status.is_already_exists() => Self::Conflict,
            ApiError::Refused(status) if status.is_not_found() => Self::NotFound(status.message),
            ApiError::Refused(status) => Self::Commit(CommitError::Refused(status.message)),
        }
    }
}

/// The changes in the order of their operations, but owners before what they own. What goes with its owner comes last.
/// Resources of one name in two meshes are one object, so the former one is deleted before the new one is created.
fn in_order<'a>(plan: &'a ChangeBatch, txn: &Txn) -> Vec<&'a Change> {
    let by_key: BTreeMap<&Key, &Change> = plan.changes.iter().map(|change| (&change.key, change)).collect();
    let mut left: BTreeSet<&Key> = by_key.keys().copied().collect();
    let deletions = plan.changes.iter().filter(|change| change.after.is_none());
    let deleted: BTreeMap<_, _> = deletions.map(|change| ((change.key.kind, &change.key.name), &change.key)).collect();
    let mut ordered = Vec::new();
    for key in txn.ops.iter().map(Op::key).chain(plan.changes.iter().map(|change| &change.key)) {
        let owner = |key: &Key| by_key.get(key)?.after.as_ref()?.meta.owner.as_ref();
        let with_owners = std::iter::successors(Some(key), |key| owner(key).filter(|owner| left.contains(owner)));
        // An owner of itself, over others, was refused; the limit is for what others wrote.
        let chain: Vec<_> = with_owners.take(by_key.len()).collect();
        let chain = chain.into_iter().rev().flat_map(|key| [deleted.get(&(key.kind, &key.name)).copied(), Some(key)]);
        ordered.extend(chain.flatten().filter(|key| left.remove(key)).filter_map(|key| by_key.get(key)));
    }
    ordered
}

/// What is left of a transaction when some of its resources are written.
fn without(txn: Txn, done: &BTreeSet<Key>) -> Txn {
    let is_left = |guard: &Guard| guard.key().is_none_or(|key| !done.contains(key));
    Txn {
        guards: txn.guards.into_iter().filter(is_left).collect(),
        ops: txn.ops.into_iter().filter(|op| !done.contains(op.key())).collect(),
        author: txn.author,
    }
}
