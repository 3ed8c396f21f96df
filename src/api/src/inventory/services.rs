//! Services of all kinds, with their health.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::checks::{CheckSeverity, codes};
use api_types::{
    ServiceHealth, ServicePortSummary, ServiceSummary, TrafficProblem, UnappliedList, UnappliedStatus, UnreachablePeer,
};
use model::kinds::mesh_service::{DataplaneProxies, MeshServiceStatus, ServiceEndpoints};
use model::labels::ZONE;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE};
use model::{FaultReason, Key, Kri, Resource};
use status::{StatusFilter, has_instances, is_unavailable};
use store::State;
use xds::view::Destination;

use super::call_problems;
use super::page::status_page;
use super::selection;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::json;
use crate::status::routes::{collect, collect_filtered};

pub(super) async fn list(call: Call) -> Answer {
    let state = call.state().await?;
    let mut services = selection::services(&call, &state)?;
    services.retain(|it| call.query.non_empty("name").is_none_or(|name| it.key.name.contains(name)));
    services.sort_by_key(|&it| (model::kri::display_name(it), it.label(ZONE)));
    let (unapplied, problems) = futures::join!(collect(&call, None), call_problems::list(&call, &state));
    let unapplied = unapplied?;
    let facts = ServiceFacts::new(&state, &unapplied, &problems);
    let rows = services.into_iter().map(|it| (facts.health(it).0, it.label(ZONE).unwrap_or_default(), it));
    Ok(json::response(&status_page(&call, rows.collect(), &unapplied.unknown, |it| facts.summary(it))?))
}

pub(super) async fn one(call: Call) -> Answer {
    let state = call.state().await?;
    let service = selection::find(&call, &state, call.param("name"))?;
    let with_members = selection::members(&state, service).into_iter().chain([service]);
    let filter = StatusFilter::new(&service.key.mesh, with_members.map(Arc::as_ref));
    let (unapplied, problems) =
        futures::join!(collect_filtered(&call, None, Some(&filter)), call_problems::list(&call, &state));
    Ok(json::response(&ServiceFacts::new(&state, &unapplied?, &problems).summary(service)))
}

struct ServiceFacts<'a> {
    state: &'a State,
    unreachable: &'a [UnreachablePeer],
    faults: BTreeMap<Key, &'a UnappliedStatus>,
    /// The warnings about instances without a sidecar. They are shown, but leave the status of their service as it is.
    plaintext_warnings: Vec<&'a UnappliedStatus>,
    /// Errors first.
    call_problems: &'a [TrafficProblem],
    /// Whether this zone gets no news of other zones.
    is_disconnected: bool,
}

impl<'a> ServiceFacts<'a> {
    fn new(state: &'a State, list: &'a UnappliedList, call_problems: &'a [TrafficProblem]) -> Self {
        let faults =
            list.items.iter().flat_map(|item| item.origins.iter().filter_map(move |it| Some((it.key()?, item))));
        let is_disconnected = list.items.iter().any(|it| it.reason == FaultReason::ZoneDisconnected);
        let plaintext_warnings =
            list.warnings.iter().filter(|it| it.reason == FaultReason::PlaintextEndpoints).collect();
        Self {
            state,
            unreachable: &list.unknown,
            faults: faults.collect(),
            plaintext_warnings,
            call_problems,
            is_disconnected,
        }
    }

    fn summary(&self, service: &Arc<Resource>) -> ServiceSummary {
        let kri = Kri::from_resource(service);
        let (status, message) = self.health(service);
        let warnings =
            self.plaintext_warnings.iter().filter(|it| it.origins.iter().any(|origin| origin.is(&service.key)));
        let message = warnings.fold(message, |text, warning| format!("{text}; {:.500}", warning.message));
        let (ports, addresses) =
            Destination::read(service).map(|it| (it.ports, [it.hostnames, it.vips].concat())).unwrap_or_default();
        let ports =
            ports.iter().map(|it| ServicePortSummary { port: it.number, protocol: it.protocol.as_str().to_owned() });
        ServiceSummary {
            r#type: kri.kind.name.to_owned(),
            name: service.key.name.to_string(),
            display_name: kri.name.to_string(),
            namespace: kri.namespace.to_string(),
            zone: kri.zone.to_string(),
            kri: kri.to_string(),
            status,
            message,
            ports: ports.collect(),
            addresses,
        }
    }

    fn health(&self, service: &Arc<Resource>) -> (ServiceHealth, String) {
        let (status, message) = if service.key.kind == MESH_EXTERNAL_SERVICE {
            (ServiceHealth::External, "the control plane does not check its endpoints".to_owned())
        } else if service.key.kind == MESH_MULTI_ZONE_SERVICE {
            judge_members(
                &selection::members(self.state, service).into_iter().map(|it| self.health(it).0).collect::<Vec<_>>(),
            )
        } else {
            self.judge_instances(service)
        };
        let (status, message) = match self.find_call_problem(service) {
            Some(problem) if status != ServiceHealth::Unavailable => {
                let is_error = problem.severity == CheckSeverity::Error;
                let own = if is_error { ServiceHealth::Failing } else { ServiceHealth::Degraded };
                (status.min(own), format!("{:.500}; {message}", problem.message))
            }
            _ => (status, message),
        };
        match self.faults.get(&service.key) {
            Some(fault) => (status.min(ServiceHealth::Degraded), format!("{:.500}; {message}", fault.message)),
            None => (status, message),
        }
    }

    /// A service that denies a caller on purpose works as it should.
    fn find_call_problem(&self, service: &Resource) -> Option<&TrafficProblem> {
        let id = Kri::from_resource(service).to_string();
        let mut problems = self.call_problems.iter().filter(|problem| problem.code != codes::CALLS_DENIED.name);
        problems.find(|problem| problem.scope.as_ref().is_some_and(|calls| calls.services.contains(&id)))
    }

    fn judge_instances(&self, service: &Resource) -> (ServiceHealth, String) {
        let own = service.label(ZONE).unwrap_or_default();
        if self.unreachable.iter().any(|it| it.is_cut_off(own)) || self.is_disconnected && !service.is_local() {
            return (ServiceHealth::Unknown, format!("there is no current report from zone {own}"));
        }
        let DataplaneProxies { connected, healthy, total } =
            service.status::<MeshServiceStatus>().map(|it| it.dataplane_proxies).unwrap_or_default();
        let counted = format!("{healthy} of {total} ready, {connected} connected");
        match (is_unavailable(service), total) {
            (true, _) if service.is_local() && !has_instances(service) => {
                (ServiceHealth::Empty, "it has no instances".to_owned())
            }
            (true, 0) => (ServiceHealth::Unavailable, "no instance is ready".to_owned()),
            (true, _) => (ServiceHealth::Unavailable, counted),
            (false, 0) if ServiceEndpoints::from_spec(service).is_some() => {
                (ServiceHealth::Available, "the health of its instances is not checked".to_owned())
            }
            (false, 0) if service.is_local() => (ServiceHealth::Available, "it has ready instances".to_owned()),
            (false, 0) => (ServiceHealth::Available, format!("as last reported by zone {own}")),
            (false, _) if healthy.min(connected) < total => (ServiceHealth::Degraded, counted),
            (false, _) => (ServiceHealth::Available, format!("{healthy} of {total} ready")),
        }
    }
}

fn judge_members(members: &[ServiceHealth]) -> (ServiceHealth, String) {
    use ServiceHealth::{Available, Degraded, Empty, Failing, Unavailable, Unknown};
    let available = members.iter().filter(|it| **it == Available).count();
    let status = match available {
        0 => [Degraded, Failing, Unknown, Unavailable].into_iter().find(|it| members.contains(it)).unwrap_or(Empty),
        all if all == members.len() => Available,
        _ => Degraded,
    };
    (status, format!("{available} of {} MeshServices fully available", members.len()))
}
