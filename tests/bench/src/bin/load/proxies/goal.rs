//! What proxies must acknowledge until a change has arrived. Changes are recognized by content, so they may overlap.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::SystemTime;

use envoy_model::Type;
use memchr::memmem::Finder;
use serde::{Deserialize, Serialize};

use super::wire::Received;
use crate::mesh::{Mesh, service_of};

/// What a goal is about.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// A resource whose name contains this text.
    Named(String),
    /// The resources of all services that the proxy reaches.
    AllServices,
    /// Any resource, even a listener whose parts have yet to come.
    Any,
}

/// An expected update.
#[derive(Serialize, Deserialize)]
pub(crate) struct Goal {
    /// An index of [`Type::ALL`].
    ty: usize,
    subject: Subject,
    /// Bytes that only the updated resources contain.
    marker: Vec<u8>,
    pods: Vec<usize>,
}

/// A goal, and which proxies of this worker still lack it.
pub(super) struct TrackedGoal {
    mesh: Mesh,
    ty: Type,
    subject: Subject,
    marker: Finder<'static>,
    /// The number of resources that each Pod has yet to acknowledge.
    missing: BTreeMap<usize, AtomicUsize>,
    waiting_pods: AtomicUsize,
    pub(super) reached_at: OnceLock<SystemTime>,
}

impl Goal {
    /// A goal for the Pods that `concerns` selects, of which at least one must have a proxy.
    pub(crate) fn new(mesh: Mesh, ty: Type, subject: Subject, concerns: impl Fn(usize) -> bool) -> Self {
        Self::for_pods(ty, subject, (0..mesh.pods).filter(|pod| concerns(*pod)).collect())
    }

    pub(crate) fn for_pods(ty: Type, subject: Subject, pods: Vec<usize>) -> Self {
        Self { ty: ty as usize, subject, marker: Vec::new(), pods }
    }

    /// Counts only resources that contain these bytes.
    pub(crate) fn containing(self, marker: &[u8]) -> Self {
        Self { marker: marker.to_vec(), ..self }
    }
}

impl TrackedGoal {
    /// `None` if none of the Pods runs here.
    pub(super) fn new(mesh: Mesh, goal: Goal, runs_here: impl Fn(&usize) -> bool) -> Option<Self> {
        let count = if matches!(goal.subject, Subject::AllServices) { mesh.reachable() } else { 1 };
        let missing: BTreeMap<_, _> = goal.pods.into_iter().filter(runs_here).map(|pod| (pod, count.into())).collect();
        (!missing.is_empty()).then(|| Self {
            mesh,
            ty: Type::ALL[goal.ty],
            subject: goal.subject,
            marker: Finder::new(&goal.marker).into_owned(),
            waiting_pods: missing.len().into(),
            missing,
            reached_at: OnceLock::new(),
        })
    }

    /// How many of the resources that a Pod waits for are in a response.
    pub(super) fn matches(&self, pod: usize, received: &Received) -> usize {
        // The routes stand for a split listener: they have its permissions, and are the last part that it needs.
        let ty = if received.response.ty == Type::Route { Type::Listener } else { received.response.ty };
        if ty != self.ty || self.missing.get(&pod).is_none_or(|count| count.load(SeqCst) == 0) {
            return 0;
        }
        let count = |is_subject: &dyn Fn(&str) -> bool| {
            let complete =
                received.resources().zip(&received.response.resources).filter(|(_, it)| it.content.parts.is_empty());
            complete.filter(|((name, body), _)| is_subject(name) && self.marker.find(body).is_some()).count()
        };
        match &self.subject {
            Subject::Named(part) => count(&|name| name.contains(part)),
            Subject::AllServices => count(&|name| service_of(name).is_some_and(|to| self.mesh.reaches(pod, to))),
            Subject::Any => received.resources().filter(|(_, body)| self.marker.find(body).is_some()).count(),
        }
    }

    /// Records the ACK of matching resources. Returns whether it was the last one.
    pub(super) fn acknowledge(&self, pod: usize, count: usize) -> bool {
        // Only the task of this Pod writes its counter.
        let missing = self.missing[&pod].load(SeqCst);
        self.missing[&pod].store(missing.saturating_sub(count), SeqCst);
        (1..=count).contains(&missing)
            && self.waiting_pods.fetch_sub(1, SeqCst) == 1
            && self.reached_at.set(SystemTime::from(clock::now())).is_ok()
    }
}

impl fmt::Display for TrackedGoal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pods = self.waiting_pods.load(SeqCst);
        let marker = self.marker.needle().escape_ascii();
        write!(f, "{pods} proxies lack the {:?} {:?} with \"{marker}\"", self.ty, self.subject)
    }
}
