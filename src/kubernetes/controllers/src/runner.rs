//! Follows the cluster and the store, and does the work that their changes cause, while this control plane leads.

mod port_names;
mod task;
mod watches;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use background::Backoff;
use futures::future::{AbortHandle, OptionFuture, abortable};
use futures::stream::{FuturesUnordered, StreamExt};
use kubernetes_client::{API_BACKOFF, KubernetesApi};
use kubernetes_store::KubernetesStore;
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_service::ServiceEndpoints;
use model::labels::{IS_HEADLESS_SERVICE, WORKLOAD as WORKLOAD_LABEL};
use model::registry::{
    DATAPLANE, MESH, MESH_IDENTITY, MESH_METRIC, MESH_SERVICE, MESH_TLS, MESH_ZONE_ADDRESS, ROUTES, WORKLOAD,
};
use model::{Change as StoredChange, Kind, Labels, Resource};
use server::limits::{FairQueue, Priority};
use store::{Event, KindFilter, Store};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use self::task::{Outcome, TaskContext, measured};
use self::watches::{COLLECTIONS, watches};
use crate::actions::Sidecars;
use crate::events::SentWarnings;
use crate::objects::ClusterNews;
use crate::plan::{Plan, Planner};
use crate::settings::KubernetesControllerSettings;
use crate::view::ClusterView;
use crate::work::{Work, follow_protocol_change, is_generated, source_of};
use crate::{gateway_api, network_definitions, staged_namespaces};

/// At most this many changes of the cluster wait; then the API server waits with others.
const NEWS_MAX: usize = 256;
/// Beyond `concurrency`, tasks can begin up to so many times that number, see [`Running::has_room`].
const OVERFLOW: usize = 4;
/// Longer than any write takes.
const FAR: Duration = Duration::from_secs(3600);

/// Runs the controllers during one term of the leader. Returns when the store is closed.
pub async fn run(
    api: KubernetesApi,
    store: KubernetesStore,
    sidecars: Arc<dyn Sidecars>,
    settings: KubernetesControllerSettings,
) {
    let store = &store;
    let settings = &settings;
    let mut view = ClusterView::new(settings.dataplane.ignored_selector_labels.clone(), settings.cni_pods.clone());
    view.port_names = port_names::decide(store, settings.protocol_from_port_name).await;
    let (work, queue, running, unfinished, later, faults, warnings) = Default::default();
    let context = TaskContext { api: api.clone(), sidecars, instance: settings.instance.clone() };
    tokio::join!(
        Runner { context, store, settings, view, work, queue, running, unfinished, later, faults, warnings }.run(),
        gateway_api::run(&api, store, settings),
        staged_namespaces::run(&api, store, |error| settings.errors.set_staged_namespaces(error)),
        network_definitions::run(&api, settings.has_cni_plugin),
    );
}

/// The kinds that are made of Pods and Services.
const GENERATED: [Kind; 4] = [DATAPLANE, MESH_SERVICE, MESH_ZONE_ADDRESS, WORKLOAD];
/// The kinds that decide on which ports sidecars refuse plaintext.
const DECIDING_MTLS: [Kind; 3] = [MESH_IDENTITY, MESH_METRIC, MESH_TLS];

struct Runner<'a> {
    context: TaskContext,
    store: &'a KubernetesStore,
    settings: &'a KubernetesControllerSettings,
    view: ClusterView,
    /// To be done, and not yet in the queue: it is new, or being done once more.
    work: BTreeSet<Work>,
    queue: FairQueue<Work>,
    /// A task does a part of it now.
    running: Running,
    /// Its next part is in the queue.
    unfinished: BTreeMap<Work, Progress>,
    /// Failed: when it is due again.
    later: BTreeMap<Work, (Instant, Backoff)>,
    /// What users were told of work that cannot be done.
    faults: BTreeMap<Work, String>,
    warnings: SentWarnings,
}

/// The work for which a task runs.
#[derive(Default)]
struct Running(BTreeMap<Work, RunningTask>);

struct RunningTask {
    /// How urgent the work was when the task began.
    priority: Priority,
    progress: Progress,
    abort: AbortHandle,
}

impl Running {
    /// Whether a task may begin. A namespace can make its tasks slow, so they keep back only its own, and no more urgent ones.
    fn has_room(&self, concurrency: usize, namespace: &str, priority: Priority) -> bool {
        let is_ahead = |(work, task): (&Work, &RunningTask)| work.namespace() == namespace && task.priority <= priority;
        self.0.len() < concurrency || self.0.len() < OVERFLOW * concurrency && !self.0.iter().any(is_ahead)
    }
}

/// Work that has begun.
struct Progress {
    /// What is left when the running task has ended.
    rest: Plan,
    /// The outcome of the last part that did not succeed.
    outcome: Outcome,
}

impl Drop for Runner<'_> {
    /// The next leader reports its own errors.
    fn drop(&mut self) {
        self.settings.errors.clear();
        report_queue_len(0);
    }
}

fn report_queue_len(len: usize) {
    metrics::gauge!("workqueue_depth", "name" => "cluster").set(len as f64);
}

impl Runner<'_> {
    async fn run(mut self) {
        let (sender, mut news) = mpsc::channel(NEWS_MAX);
        let watches = watches(self.context.api.clone(), sender);
        tokio::pin!(watches);
        let kinds = GENERATED.into_iter().chain(DECIDING_MTLS).chain(ROUTES).chain([MESH]).collect();
        let mut stored = self.store.watch(None, KindFilter::Only(kinds));
        let mut tasks = FuturesUnordered::new();
        // Nothing is decided before everything is known: what is not there yet would be deleted.
        let mut known = HashSet::new();
        let mut changes = Vec::new();
        let mut events_expire = tokio::time::interval(SentWarnings::INTERVAL);
        loop {
            report_queue_len(self.queue.len());
            let due = self.later.values().map(|(at, _)| *at).min();
            let concurrency = self.settings.concurrency;
            let has_next =
                self.queue.has_next(|namespace, priority| self.running.has_room(concurrency, namespace, priority));
            tokio::select! {
                () = &mut watches => return,
                _ = news.recv_many(&mut changes, NEWS_MAX) => {
                    for change in changes.drain(..) {
                        known.extend(change.is_whole().then(|| discriminant(&change)));
                        if let ClusterNews::Callers(kind, event) = &change {
                            self.settings.errors.set_forbidden(&self.settings.zone, *kind, event.is_none());
                        }
                        self.view.take(change, &mut self.work);
                    }
                }
                event = stored.next() => match event {
                    Some(event) => self.take_stored(&event),
                    None => return,
                },
                Some((work, outcome)) = tasks.next(), if !tasks.is_empty() => self.finish(work, outcome),
                _ = events_expire.tick() => self.work.extend(self.warnings.expire()),
                Some(()) = OptionFuture::from(due.map(sleep_until)) => self.repeat(),
                () = tokio::task::yield_now(), if has_next => {}
            }
            if known.len() == COLLECTIONS {
                self.enqueue();
            }
            // One plan at a time. It can take long, and the changes that arrive meanwhile may be those of other namespaces.
            let Some((work, priority)) =
                self.queue.pop_where(|namespace, priority| self.running.has_room(concurrency, namespace, priority))
            else {
                continue;
            };
            let begun = without_blocking_others(|| self.begin(&work));
            if let Some((task, progress)) = begun {
                let (task, abort) = abortable(measured(work.controller(), self.context.clone().perform(task)));
                self.running.0.insert(work.clone(), RunningTask { priority, progress, abort });
                // Aborted work is planned again.
                tasks.push(async move { (work, task.await.unwrap_or(Outcome::Done)) });
            }
        }
    }

    /// Moves new work into the queue, and moves forward what has become more urgent.
    fn enqueue(&mut self) {
        let addresses = &mut self.view.addresses;
        for work in self.work.extract_if(.., |work| !self.running.0.contains_key(work)) {
            // Its objects have changed, so it is planned again.
            self.unfinished.remove(&work);
            self.queue.add(work.clone(), addresses.priority(&work));
        }
        // What is left has a task, which may wait for a sidecar that does not answer.
        for (work, task) in self.work.iter().filter_map(|work| self.running.0.get_key_value(work)) {
            if addresses.priority(work) < task.priority {
                task.abort.abort();
            }
        }
        for work in addresses.take_reassigned() {
            if self.queue.contains(&work) {
                self.queue.add(work.clone(), addresses.priority(&work));
            }
        }
    }

    /// Decides what has to be done now; `None` when nothing has to wait for the API server.
    fn begin(&mut self, work: &Work) -> Option<(Plan, Progress)> {
        if let Work::Search { namespace } = work {
            self.view.search(namespace, &mut self.work);
            self.enqueue();
            return None;
        }
        let state = self.store.snapshot();
        self.view.members.catch_up(&state);
        let settings = &self.settings.dataplane;
        let zone = self.settings.zone.as_str();
        let allowed_namespaces = &self.settings.allowed_namespaces;
        let planner = Planner { view: &self.view, state: &state, settings, allowed_namespaces, zone };
        if let Some(mut progress) = self.unfinished.remove(work) {
            let part = planner.next_part(&mut progress.rest);
            return Some((part, progress));
        }
        let mut plan = planner.plan(work);
        self.settings.errors.set_sidecar_failure(work, plan.sidecar_failure.as_deref());
        self.settings.errors.set_findings(work, &plan.refusals, &plan.findings);
        self.warnings.keep_new(work, &mut plan.warnings);
        let note = plan.fault.as_ref().map(|fault| fault.note.clone());
        // Users are told once, until it changes.
        let is_told = self.faults.get(work) == note.as_ref();
        match note {
            Some(note) => drop(self.faults.insert(work.clone(), note)),
            None => drop(self.faults.remove(work)),
        }
        if plan.is_empty() && is_told {
            self.report(work);
            self.later.remove(work);
            return None;
        }
        let part = planner.next_part(&mut plan);
        Some((part, Progress { rest: plan, outcome: Outcome::Done }))
    }

    fn report(&self, work: &Work) {
        self.settings.errors.set(work, self.faults.get(work).map(String::as_str));
    }

    fn finish(&mut self, work: Work, outcome: Outcome) {
        let Some(RunningTask { mut progress, .. }) = self.running.0.remove(&work) else { return };
        if !matches!(outcome, Outcome::Done) {
            progress.outcome = outcome;
        }
        // If its objects have changed meanwhile, it is planned again.
        if !progress.rest.is_empty() && !self.work.contains(&work) {
            self.unfinished.insert(work.clone(), progress);
            return self.queue.add(work.clone(), self.view.addresses.priority(&work));
        }
        match progress.outcome {
            Outcome::Done => {
                self.report(&work);
                self.later.remove(&work);
            }
            Outcome::Failed(asked) => {
                self.settings.errors.set(&work, Some("it could not be written; see the events of its Pod or Service"));
                let (_, mut backoff) = self.later.remove(&work).unwrap_or((Instant::now(), API_BACKOFF));
                let at = Instant::now() + backoff.next_pause_after(asked);
                self.later.insert(work, (at, backoff));
            }
        }
    }

    /// Takes up what failed and is due again.
    fn repeat(&mut self) {
        let now = Instant::now();
        for (work, (at, _)) in self.later.iter_mut().filter(|(_, (at, _))| *at <= now) {
            // Until it has failed again, it is not due.
            *at = now + FAR;
            self.work.insert(work.clone());
        }
    }

    fn take_stored(&mut self, event: &Event) {
        match event {
            Event::Snapshot(state) => {
                self.view.everything(&mut self.work);
                self.view.addresses.clear_stored();
                self.view.gateway_backends = Default::default();
                for route in ROUTES.into_iter().flat_map(|kind| state.list_kind(kind)) {
                    self.view.gateway_backends.take(&route.key, None, Some(route));
                }
                for dataplane in state.list_kind(DATAPLANE) {
                    self.view.callers.take_dataplane(&dataplane.key, Some(dataplane));
                }
                // Their Pods and Services may have been deleted while nobody led, and Kubernetes keeps them if it is asked to.
                for stored in
                    GENERATED.into_iter().flat_map(|kind| state.list_kind(kind)).filter(|stored| is_generated(stored))
                {
                    self.view.addresses.take_stored(None, Some(stored));
                    self.work.extend(source_of(stored));
                }
            }
            Event::Batch(batch) => batch.changes.iter().for_each(|change| self.take_change(change)),
        }
    }

    /// Queues the work that the change of a resource causes.
    fn take_change(&mut self, change: &StoredChange) {
        let before = change.before.as_deref();
        let after = change.after.as_deref();
        if change.key.kind == MESH {
            if before.is_none() || after.is_none() {
                self.view.mesh_changed(&change.key.name, &mut self.work);
            }
            return;
        }
        if ROUTES.contains(&change.key.kind) {
            let services = self.view.gateway_backends.take(&change.key, change.before.as_ref(), change.after.as_ref());
            return self.work.extend(services.iter().map(|(namespace, name)| Work::service(namespace, name)));
        }
        if change.key.kind == MESH_TLS {
            // It decides whether a Service without sidecars keeps its MeshService.
            let state = self.store.snapshot();
            let services = state.in_mesh(MESH_SERVICE, &change.key.mesh).filter(|it| is_generated(it));
            let unmeshed = services.filter(|it| ServiceEndpoints::dataplanes_of(it).is_empty());
            self.work.extend(unmeshed.filter_map(|it| source_of(it)));
        }
        if DECIDING_MTLS.contains(&change.key.kind) {
            return self.view.note_called_from_outside(&mut self.work);
        }
        if change.key.kind == DATAPLANE && before.map(mtls_inputs) != after.map(mtls_inputs) {
            self.view.dataplane_changed(change, &mut self.work);
        }
        // A resource can arrive after its Pod or Service has ended.
        self.work.extend(self.view.addresses.take_stored(before, after));
        let Some((_, namespace)) = change.key.name.rsplit_once('.') else {
            let workloads = [before, after].into_iter().filter_map(|machine| machine?.label(WORKLOAD_LABEL));
            return workloads.for_each(|workload| self.view.machines_changed(workload, &mut self.work));
        };
        let workload = |name: &str| Work::Workload { namespace: namespace.to_owned(), name: name.to_owned() };
        if change.key.kind == DATAPLANE {
            let name_of = |resource: &Resource| resource.label(WORKLOAD_LABEL).map(str::to_owned);
            let old = before.and_then(name_of);
            let new = after.and_then(name_of);
            if old != new || before.map(|r| &r.key.mesh) != after.map(|r| &r.key.mesh) {
                self.work.extend([old, new].iter().flatten().map(|name| workload(name)));
            }
        }
        // Plans build on the stored inbounds and endpoints, and the last one may have seen an older version.
        if let Some(after) = after.filter(|it| is_generated(it) && it.label(IS_HEADLESS_SERVICE) != Some("true")) {
            let is_new_dataplane =
                after.key.kind == DATAPLANE && before.is_some_and(|before| before.spec != after.spec);
            if is_new_dataplane
                || before.and_then(ServiceEndpoints::from_service) != ServiceEndpoints::from_service(after)
            {
                self.work.extend(source_of(after));
            }
        }
        if let Some((before, after)) = before.zip(after).filter(|(_, after)| is_generated(after)) {
            self.work.extend(follow_protocol_change(before, after));
        }
        // Somebody deleted what may still be needed.
        self.work.extend(before.filter(|_| after.is_none()).and_then(source_of));
    }
}

/// What decides the identity and the MeshTLS of a Dataplane: its labels, and the numbers and names of its ports.
fn mtls_inputs(dataplane: &Resource) -> (&Labels, Vec<(u32, &str)>) {
    let inbounds = dataplane.spec().map_or(&[][..], Dataplane::inbounds);
    (&dataplane.meta.labels, inbounds.iter().map(|inbound| (inbound.port, inbound.name.as_str())).collect())
}

/// Runs work whose time a namespace can choose. Meanwhile another thread runs the other tasks, which renew the lease and
/// answer the API server.
fn without_blocking_others<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_tasks_of_a_namespace_keep_back_only_its_usual_work() {
        let slow = |name| {
            let progress = Progress { rest: Plan::default(), outcome: Outcome::Done };
            (
                Work::pod("evil", name),
                RunningTask { priority: Priority::Normal, progress, abort: AbortHandle::new_pair().0 },
            )
        };
        let running = Running(["a", "b"].map(slow).into());
        let mut queue = FairQueue::default();
        queue.extend([Work::pod("evil", "c"), Work::pod("shop", "web")]);
        queue.add(Work::service("evil", "gone"), Priority::High);
        let begun =
            std::iter::from_fn(|| queue.pop_where(|namespace, priority| running.has_room(2, namespace, priority)));
        assert_eq!(
            begun.map(|(work, _)| work).collect::<Vec<_>>(),
            [Work::service("evil", "gone"), Work::pod("shop", "web")]
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_long_plan_lets_other_tasks_run() {
        let plan = tokio::spawn(async {
            let (sender, receiver) = std::sync::mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            without_blocking_others(|| receiver.recv_timeout(Duration::from_secs(10)))
        });
        assert_eq!(plan.await.unwrap(), Ok(()));
    }
}
