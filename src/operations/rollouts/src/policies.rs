//! The policies of a rollout at the control plane that stores them in the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::mesh_rollout::{
    CREATED_BY_APPLY, MeshRollout, PolicyVersion, RolloutPhase, RolloutPolicy, RolloutStatus, StageSize, StagedPolicy,
    UnstagedPolicy, is_automatic, list_changes, name_rollout,
};
use model::kinds::references::explain_foreign_origin;
use model::kri::display_name;
use model::labels::{self, KDS_SYNC, LabelSubject, Namespace, Site};
use model::registry::{MESH, MESH_ROLLOUT, ZONE};
use model::{Change, Key, Labels, Resource, Spec, Timestamp, Violations};
use store::{Put, State, StatusChange, Txn};

/// Why the write of a rollout cannot be built.
#[derive(Debug, thiserror::Error)]
pub enum RolloutWriteError {
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
    #[error(transparent)]
    Labels(#[from] labels::MixedRoles),
}

/// The control plane at which rollouts were created, in one state.
#[derive(Clone, Copy)]
pub struct RolloutHome<'a> {
    pub state: &'a State,
    pub site: &'a Site,
    /// `None` unless the store is Kubernetes.
    pub system_namespace: Option<&'a str>,
}

impl<'a> RolloutHome<'a> {
    /// Its own rollouts that have not ended.
    pub fn list_open(self) -> impl Iterator<Item = (&'a Arc<Resource>, &'a MeshRollout)> {
        let own = self.state.list_kind(MESH_ROLLOUT).filter(|it| self.site.is_origin_of(&it.meta.labels));
        let open = own.filter(|rollout| !RolloutStatus::from_rollout(rollout).phase.has_ended());
        open.filter_map(|rollout| Some((rollout, rollout.spec()?)))
    }

    /// Those of them that will write this resource. Automatic rollouts write nothing.
    pub fn list_writing(self, key: &Key) -> impl Iterator<Item = &'a Arc<Resource>> {
        let writes = move |rollout: &&Arc<Resource>| {
            let is_same = |it: &RolloutPolicy| it.key(&rollout.key.mesh, self.system_namespace).as_ref() == Some(key);
            rollout.spec::<MeshRollout>().is_some_and(|spec| !spec.abort && spec.policies.iter().any(is_same))
                && self.site.is_origin_of(&rollout.meta.labels)
                && !is_automatic(rollout)
                && !RolloutStatus::from_rollout(rollout).phase.has_ended()
        };
        key.kind.is_policy.then(|| self.state.list_kind(MESH_ROLLOUT)).into_iter().flatten().filter(writes)
    }

    /// Adds the end of their rollouts to a direct write of these resources, even if it changes nothing.
    pub(crate) fn supersede(self, keys: &[Key], mut txn: Txn, now: Timestamp) -> Result<Txn, serde_json::Error> {
        let ended =
            keys.iter().flat_map(|key| self.list_writing(key).map(move |rollout| (&rollout.key, (rollout, key))));
        for (rollout, key) in BTreeMap::from_iter(ended).into_values() {
            let mut status = Arc::unwrap_or_clone(RolloutStatus::from_rollout(rollout));
            status.end(RolloutPhase::Superseded, UnstagedPolicy::Overwritten(key.clone()).to_string(), now);
            txn = txn
                .require_as_in(self.state, rollout.key.clone())
                .put_status(rollout.key.clone(), Spec::from_typed(status)?);
        }
        Ok(txn)
    }

    /// The write of a new rollout that the control plane deletes when it is old. `manager` is the value of `kuma.io/managed-by`.
    ///
    /// # Errors
    /// If it cannot be encoded.
    pub fn build_creation(
        self,
        mesh: &str,
        rollout: MeshRollout,
        manager: &str,
        now: Timestamp,
    ) -> Result<Put, RolloutWriteError> {
        let name = name_rollout(&rollout, now);
        let suffix = self.system_namespace.map(|namespace| format!(".{namespace}")).unwrap_or_default();
        let spec = Spec::from_typed(rollout)?;
        let own = [(labels::MANAGED_BY.to_owned(), manager.to_owned())].into();
        Ok(Put {
            key: Key::new(MESH_ROLLOUT, mesh, &format!("{name}{suffix}")),
            labels: labels::compute(&own, &LabelSubject::new(MESH_ROLLOUT, &spec, mesh, &name), self.site)?,
            spec,
            status: StatusChange::Keep,
            owner: Some(Key::global(MESH, mesh)),
            times: None,
        })
    }

    /// The write with which a zone takes the stage of a `copy` from its global control plane back. `status` says why.
    ///
    /// # Errors
    /// If it cannot be encoded.
    pub fn build_stop(self, copy: &Resource, status: RolloutStatus, now: Timestamp) -> Result<Txn, RolloutWriteError> {
        let stop = MeshRollout { stops: Some(display_name(copy).to_owned()), ..MeshRollout::default() };
        let put = self.build_creation(&copy.key.mesh, stop, CREATED_BY_APPLY, now)?;
        let txn = Txn::new().require_present(copy.key.clone()).require_absent(put.key.clone());
        Ok(txn.put_with(Put { status: StatusChange::Set(Spec::from_typed(status)?), ..put }))
    }

    /// How the policies of a new rollout will be stored, and their changes.
    ///
    /// # Errors
    /// If one of them cannot be written here, or a stage names an unknown zone.
    pub fn resolve(self, mesh: &str, spec: &MeshRollout) -> Result<(Vec<StagedPolicy>, Vec<Change>), Violations> {
        let mut violations = self.check_zones(spec);
        let mut keys = BTreeSet::new();
        let mut policies = Vec::new();
        for (index, policy) in spec.policies.iter().enumerate() {
            let mut own = Violations::new();
            match policy.key(mesh, self.system_namespace) {
                Some(key) if keys.insert(key.clone()) => policies.push(self.resolve_policy(&key, policy, &mut own)),
                Some(_) => own.add("name", "occurs twice: keep one version"),
                None => own.add("type", "is unknown"),
            }
            violations.nest(&format!("spec.policies[{index}]"), own);
        }
        let changes = self.list_changes(mesh, spec, &policies).unwrap_or_else(|why| {
            if violations.is_empty() {
                violations.add("spec.policies", why.to_string());
            }
            Vec::new()
        });
        violations.into_result().map(|()| (policies, changes))
    }

    fn check_zones(self, spec: &MeshRollout) -> Violations {
        let mut violations = Violations::new();
        let all = || self.state.list_kind(ZONE).map(|zone| &*zone.key.name).collect();
        let known: Vec<_> = self.site.zone().map_or_else(all, |own| vec![own]);
        for (index, stage) in spec.strategy.stages.iter().enumerate() {
            if let StageSize::Zone(Some(zone)) = &stage.proxies
                && !known.contains(&zone.as_str())
            {
                let message = format!("there is no zone {zone:?}: use one of {}", known.join(", "));
                violations.add(format!("spec.strategy.stages[{index}].proxies"), message);
            }
        }
        violations
    }

    fn resolve_policy(self, key: &Key, policy: &RolloutPolicy, violations: &mut Violations) -> StagedPolicy {
        let stored = self.state.get(key).map(Arc::as_ref);
        let stored_labels = stored.map(|stored| &stored.meta.labels);
        let mut all = match policy.spec.clone().and_then(|spec| key.kind.codec.admit(spec).ok()) {
            Some(spec) => self.compute_labels(key, policy, &spec).unwrap_or_else(|why| {
                violations.add("spec.to", why.to_string());
                Labels::new()
            }),
            None => stored_labels.cloned().unwrap_or_default(),
        };
        violations.append(labels::check_owned(&policy.labels, &all, stored_labels));
        labels::keep_apply_set(&mut all, stored_labels);
        if let Some(why) = stored.and_then(|stored| explain_foreign_origin(stored, self.site)) {
            violations.add("name", format!("belongs to another control plane, so change it there: {why}"));
        }
        if policy.delete && stored.is_none() {
            violations.add("name", format!("there is no {} {} to delete", key.kind, key.name));
        }
        if policy.namespace.is_some() && self.system_namespace.is_none() {
            violations.add("namespace", "exists only on Kubernetes: remove it, and select proxies with spec.targetRef");
        } else if *self.site == Site::Global
            && policy.namespace.as_deref().is_some_and(|it| Some(it) != self.system_namespace)
        {
            violations.add("namespace", "must be the system namespace on a global control plane: remove it");
        }
        let is_unsent = |labels: &Labels| labels.get(KDS_SYNC).is_some_and(|value| value != labels::ENABLED);
        if *self.site == Site::Global && (is_unsent(&all) || stored_labels.is_some_and(is_unsent)) {
            violations.add("labels", format!("{KDS_SYNC} keeps a version from the zones: apply it without stages"));
        }
        if self.state.find_held(key).is_some() {
            violations
                .add("name", "its stored version is held back: write it directly, because all its changes are staged");
        }
        StagedPolicy::new(key, all, stored)
    }

    fn compute_labels(self, key: &Key, policy: &RolloutPolicy, spec: &Spec) -> Result<Labels, labels::MixedRoles> {
        let mut own = policy.labels.clone();
        own.retain(|label, _| !labels::COMPUTED.contains(&label.as_str()));
        let namespace = self.system_namespace.map(|system| {
            let name = policy.namespace.as_deref().unwrap_or(system);
            Namespace { name, is_system: name == system }
        });
        labels::compute(
            &own,
            &LabelSubject { namespace, ..LabelSubject::new(key.kind, spec, &key.mesh, &policy.name) },
            self.site,
        )
    }

    /// The changes of a rollout. Unlike a zone, it also notices a direct write of labels.
    ///
    /// # Errors
    /// If one of its policies was written since it began, or cannot be read.
    pub fn list_changes(
        self,
        mesh: &str,
        spec: &MeshRollout,
        policies: &[StagedPolicy],
    ) -> Result<Vec<Change>, UnstagedPolicy> {
        if policies.iter().any(|policy| policy.held) {
            return list_changes(mesh, spec.policies.iter().zip(policies), None, |key| self.state.get_in_effect(key));
        }
        let changes = list_changes(mesh, spec.policies.iter().zip(policies), None, |key| self.state.get(key))?;
        for (change, policy) in changes.iter().zip(policies) {
            if change.alters_content() && change.before.as_deref().map(PolicyVersion::from) != policy.previous {
                return Err(UnstagedPolicy::Overwritten(change.key.clone()));
            }
        }
        Ok(changes)
    }
}

/// The write after the last stage. It fails if one of the policies has changed since `state`.
pub fn build_write(state: &State, changes: &[Change]) -> Txn {
    changes.iter().filter(|change| change.alters_content()).fold(Txn::new(), |txn, Change { key, after, .. }| {
        let txn = txn.require_as_in(state, key.clone());
        let mesh = Key::global(MESH, &key.mesh);
        match after {
            Some(after) => txn.put_owned(key.clone(), after.meta.labels.clone(), after.spec.clone(), mesh),
            None => txn.delete(key.clone()),
        }
    })
}

/// Takes back the part of that write which `state` has. Kubernetes stores the policies one by one, and can refuse any.
pub(crate) fn build_undo(state: &State, changes: &[Change]) -> Txn {
    let undone = changes.iter().filter_map(|Change { key, before, after }| {
        let rest = Change { key: key.clone(), before: state.get(key).cloned(), after: after.clone() };
        (!rest.alters_content()).then(|| Change { after: before.clone(), ..rest })
    });
    build_write(state, &Vec::from_iter(undone))
}
