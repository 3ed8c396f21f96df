//! The result of every check.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::registry::{self, MESH};
use model::{Kind, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::code::CheckCode;
use crate::{NamedResource, ProblemDetail, ProblemScope, TrafficProblem, UnappliedStatus};

/// A problem that exists now. Its code has the severity and the remedy.
#[derive(Clone, Debug)]
pub struct Finding {
    pub code: CheckCode,
    pub subject: FindingSubject,
    pub evidence: FindingEvidence,
}

/// The place of a problem. All fields are empty for the control plane that responds.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct FindingSubject {
    /// The zone; only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The mesh of the resources.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// The proxy on which the resources are not in effect.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dataplane: String,
    /// The resources; empty for a problem of a control plane.
    pub origins: Vec<NamedResource>,
}

/// The facts that a check has seen.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct FindingEvidence {
    /// The problem, for people.
    pub message: String,
    /// For calls that fail or are slow: where, an example, the policy, and what changed before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<ProblemDetail>,
    /// When it began, in RFC 3339; absent if that is unknown.
    #[schemars(with = "Option<String>")]
    pub since: Option<Timestamp>,
    /// The calls that have the problem.
    #[serde(skip)]
    pub calls: Option<Arc<ProblemScope>>,
}

impl Finding {
    /// A problem of the control plane that responds.
    pub fn new(code: CheckCode, message: impl Into<String>) -> Self {
        let evidence = FindingEvidence { message: message.into(), ..FindingEvidence::default() };
        Self { code, subject: FindingSubject::default(), evidence }
    }

    /// A problem of calls, with the code that it names. Calls to other addresses than services are a problem of their Mesh.
    pub fn from_calls(code: CheckCode, problem: TrafficProblem) -> Self {
        let TrafficProblem { service, message, details, since, scope, .. } = problem;
        let mesh = scope.as_ref().map_or("", |scope| &scope.port.mesh);
        let evidence = FindingEvidence { message, details, since: Some(since), calls: scope.clone() };
        let finding = Self { code, subject: FindingSubject::default(), evidence };
        match registry::by_name(&service.kind) {
            Some(kind) => finding.about(kind, mesh, &service.name),
            None => finding.about(MESH, "", mesh).in_mesh(mesh),
        }
    }

    /// Names the zone that has the problem.
    #[must_use]
    pub fn in_zone(mut self, zone: &str) -> Self {
        zone.clone_into(&mut self.subject.zone);
        self
    }

    /// Names the mesh that has the problem.
    #[must_use]
    pub fn in_mesh(mut self, mesh: &str) -> Self {
        mesh.clone_into(&mut self.subject.mesh);
        self
    }

    /// Names the resource that has the problem.
    #[must_use]
    pub fn about(mut self, kind: Kind, mesh: &str, name: &str) -> Self {
        let origin = NamedResource { kind: kind.name.to_owned(), mesh: mesh.to_owned(), name: name.to_owned() };
        self.subject.origins = vec![origin];
        self.in_mesh(mesh)
    }

    /// Sets the start of the problem, if it is known.
    #[must_use]
    pub fn since(mut self, start: Option<Timestamp>) -> Self {
        self.evidence.since = start;
        self
    }

    /// Puts errors first, and findings with the same code together. Apart from that, the order stays.
    pub fn sort_by_code(findings: &mut [Self]) {
        let mut first_positions = BTreeMap::new();
        for (position, finding) in findings.iter().enumerate() {
            first_positions.entry(finding.code.name).or_insert(position);
        }
        findings.sort_by_key(|finding| (finding.code.severity, first_positions.get(finding.code.name)));
    }
}

/// The meaning of the code is the message.
impl From<CheckCode> for Finding {
    fn from(code: CheckCode) -> Self {
        Self::new(code, code.meaning)
    }
}

impl From<UnappliedStatus> for Finding {
    fn from(UnappliedStatus { zone, mesh, dataplane, reason, origins, message, since, .. }: UnappliedStatus) -> Self {
        let subject = FindingSubject { zone, mesh, dataplane, origins };
        Self { subject, ..Self::new(reason.into(), message).since(since) }
    }
}

impl FindingSubject {
    /// The mesh of the resources, or the Mesh that is itself the resource; empty for a problem of a control plane.
    pub fn find_mesh(&self) -> &str {
        let mesh = self.origins.iter().find(|origin| origin.kind == MESH.name);
        mesh.filter(|_| self.mesh.is_empty()).map_or(&self.mesh, |origin| &origin.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::codes::{CALLS_SLOW, NO_INSTANCE, NO_ROUTE};

    #[test]
    fn errors_come_first_and_codes_keep_the_order_of_their_first_findings() {
        let unsorted = [(CALLS_SLOW, "a"), (NO_ROUTE, "b"), (NO_INSTANCE, "c"), (NO_ROUTE, "d")];
        let mut findings = unsorted.map(|(code, message)| Finding::new(code, message));
        Finding::sort_by_code(&mut findings);
        assert_eq!(findings.map(|finding| finding.evidence.message), ["b", "d", "c", "a"]);
    }
}
