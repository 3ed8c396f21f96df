//! Limits a check to one mesh or service, so that the pipeline of a team does not fail because of other teams.

use std::collections::BTreeSet;

use analysis::explain::ExplainError;
use api_types::NamedResource;
use api_types::checks::Finding;
use model::labels::Site;
use model::registry::{DATAPLANE, MESH};
use store::State;

use crate::traffic::collect::read_directory;
use crate::traffic::report::select_with_root_causes;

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

impl CheckLimit {
    /// `service` is a name as for `kumactl top service`.
    ///
    /// # Errors
    /// If the mesh has no such service.
    pub fn new(site: &Site, state: &State, mesh: &str, service: Option<&str>) -> Result<Self, ExplainError> {
        let find = |name| {
            let directory = read_directory(site, state, mesh);
            let selected = directory.find_services(name)?;
            Ok(ServiceLimit {
                identifiers: directory.add_related(&selected),
                resources: directory.list_resources(&selected),
            })
        };
        Ok(Self { mesh: mesh.to_owned(), service: service.map(find).transpose()? })
    }

    pub(super) fn has_service(&self) -> bool {
        self.service.is_some()
    }

    /// For a service it keeps the calls to and from it with their root causes, and the problems of its instances and whole mesh.
    pub(super) fn apply(&self, findings: &mut Vec<Finding>) {
        findings.retain(|finding| finding.subject.find_mesh() == self.mesh || finding.code.affects_all_meshes);
        let Some(ServiceLimit { identifiers, resources }) = &self.service else { return };
        let calls = findings.iter().filter_map(|finding| finding.evidence.calls.as_deref());
        let is_selected = select_with_root_causes(calls.collect(), |it| it.involves(identifiers));
        let is_instance = |name: &str| resources.iter().any(|it| it.kind == DATAPLANE.name && it.name == name);
        findings.retain(|Finding { code, subject, evidence }| match &evidence.calls {
            Some(calls) => is_selected(calls),
            None => {
                code.affects_all_meshes
                    || is_instance(&subject.dataplane)
                    || subject.origins.iter().any(|origin| origin.kind == MESH.name || resources.contains(origin))
            }
        });
    }
}
