//! What proxies must acknowledge until a change has arrived. Changes are recognized by content, so they may overlap.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;

use envoy_model::Type;
use memchr::memmem::Finder;

use super::wire::Received;
use crate::mesh::{Mesh, service_of};

/// What a goal is about.
#[derive(Debug)]
pub(crate) enum Subject {
    /// A resource whose name contains this text.
    Named(String),
    /// The resources of all services that the proxy reaches.
    AllServices,
    /// Any response, even an empty one.
    Response,
}

/// An expected update, and which proxies still lack it.
pub(crate) struct Goal {
    mesh: Mesh,
    ty: Type,
    subject: Subject,
    /// Bytes that only the updated resources contain.
    marker: Finder<'static>,
    /// The number of resources that each Pod has yet to acknowledge.
    missing: Vec<AtomicUsize>,
    waiting_pods: AtomicUsize,
    pub(super) reached_at: OnceLock<Instant>,
}

impl Goal {
    /// A goal for the Pods that `concerns` selects, which must be at least one.
    pub(crate) fn new(mesh: Mesh, ty: Type, subject: Subject, concerns: impl Fn(usize) -> bool) -> Self {
        let count = if matches!(subject, Subject::AllServices) { mesh.reachable() } else { 1 };
        let missing = (0..mesh.pods).map(|pod| AtomicUsize::new(if concerns(pod) { count } else { 0 })).collect();
        let waiting_pods = (0..mesh.pods).filter(|pod| concerns(*pod)).count().into();
        Self { mesh, ty, subject, marker: Finder::new(b""), missing, waiting_pods, reached_at: OnceLock::new() }
    }

    /// Counts only resources that contain these bytes.
    pub(crate) fn containing(self, marker: &[u8]) -> Self {
        Self { marker: Finder::new(marker).into_owned(), ..self }
    }

    /// How many of the resources that a Pod waits for are in a response.
    pub(super) fn matches(&self, pod: usize, received: &Received) -> usize {
        // The routes stand for a split listener: they have its permissions, and are the last part that it needs.
        let ty = if received.response.ty == Type::Route { Type::Listener } else { received.response.ty };
        if ty != self.ty || self.missing.get(pod).is_none_or(|count| count.load(SeqCst) == 0) {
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
            Subject::Response => 1,
        }
    }

    /// Records the ACK of matching resources. Returns whether it was the last one.
    pub(super) fn acknowledge(&self, pod: usize, count: usize) -> bool {
        // Only the task of this Pod writes its counter.
        let missing = self.missing[pod].load(SeqCst);
        self.missing[pod].store(missing.saturating_sub(count), SeqCst);
        (1..=count).contains(&missing)
            && self.waiting_pods.fetch_sub(1, SeqCst) == 1
            && self.reached_at.set(Instant::now()).is_ok()
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (pods, marker) = (self.waiting_pods.load(SeqCst), self.marker.needle().escape_ascii());
        write!(f, "{pods} proxies lack the {:?} {:?} with \"{marker}\"", self.ty, self.subject)
    }
}
