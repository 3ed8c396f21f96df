//! Limits a check to one mesh or service, so that the pipeline of a team does not fail because of other teams.

use std::collections::BTreeSet;

use analysis::explain::ExplainError;
use api_types::checks::{CheckCode, CheckReport, codes};
use api_types::{CheckItem, NamedResource, ProblemScope};
use model::registry::{DATAPLANE, MESH};
use store::State;

use crate::inspector::Inspector;

/// With these codes, a part of any mesh is unknown or gets no changes.
const INCOMPLETE: [CheckCode; 5] =
    [codes::NO_LEADER, codes::REPLICA_UNREACHABLE, codes::ZONE_OFFLINE, codes::NOT_CHECKED, codes::TRAFFIC_UNKNOWN];

/// The part of a check that somebody wants to know.
pub struct CheckLimit {
    mesh: String,
    service: Option<ServiceLimit>,
}

struct ServiceLimit {
    identifiers: BTreeSet<String>,
    /// The services and their instances.
    resources: BTreeSet<NamedResource>,
}

impl Inspector {
    /// `service` is a name as for `kumactl top service`.
    ///
    /// # Errors
    /// If the mesh has no such service.
    pub fn limit_check(&self, state: &State, mesh: &str, service: Option<&str>) -> Result<CheckLimit, ExplainError> {
        let find = |name| {
            let directory = self.read_directory(state, mesh);
            let selected = directory.find_services(name)?;
            Ok(ServiceLimit {
                identifiers: directory.add_related(&selected),
                resources: directory.list_resources(&selected),
            })
        };
        Ok(CheckLimit { mesh: mesh.to_owned(), service: service.map(find).transpose()? })
    }
}

impl CheckLimit {
    /// For a service it keeps the calls to and from it with their root causes, and the problems of its instances and whole mesh.
    pub fn apply(&self, report: &mut CheckReport<CheckItem>) {
        let is_incomplete = |code: &str| INCOMPLETE.iter().any(|it| it.name == code);
        report.retain(|code, item| item.find_mesh() == self.mesh || is_incomplete(code));
        let Some(ServiceLimit { identifiers, resources }) = &self.service else { return };
        let calls = report.findings.iter().flat_map(|finding| &finding.items).filter_map(|item| item.calls.as_ref());
        let is_selected = select_with_root_causes(calls.map(|it| &**it).collect(), |it| it.involves(identifiers));
        let is_instance = |name: &str| resources.iter().any(|it| it.kind == DATAPLANE.name && it.name == name);
        report.retain(|code, item| match &item.calls {
            Some(calls) => is_selected(calls),
            None => {
                is_incomplete(code)
                    || is_instance(&item.dataplane)
                    || item.origins.iter().any(|origin| origin.kind == MESH.name || resources.contains(origin))
            }
        });
        // These rates are those of the whole mesh.
        report.traffic = None;
    }
}

/// A filter for the problems that `is_meant` accepts, and for their root causes among `all`.
pub(crate) fn select_with_root_causes<F>(
    all: Vec<&ProblemScope>,
    is_meant: F,
) -> impl Fn(&ProblemScope) -> bool + use<F>
where
    F: Fn(&ProblemScope) -> bool,
{
    let roots = BTreeSet::from_iter(
        all.into_iter().filter(|calls| is_meant(calls)).filter_map(|calls| calls.root_cause.clone()),
    );
    move |calls| is_meant(calls) || roots.contains(&calls.port.service)
}
