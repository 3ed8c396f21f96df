//! Reports what operators have done to the calls between zones: drains, suspended policies, and rules that end the failover.

use std::sync::Arc;

use model::FaultReason::{CallsDrained, FailoverOff, NoMatch, PolicySuspended};
use model::kinds::mesh_drain::DrainConf;
use model::kinds::mesh_suspension::MeshSuspension;
use model::registry::MESH_SUSPENSION;
use model::{Fault, Resource};
use policy::Policy;
use policy::warnings::{find_lost_failover, find_unknown_zone};

use crate::view::MeshView;

pub(super) fn check(view: &MeshView, policies: &[&Arc<Policy>], found: &mut Vec<Fault>) {
    let in_mesh = |kind| view.list_kind(kind);
    for policy in policies.iter().filter(|policy| !policy.shadow).map(|policy| &policy.resource) {
        let mut report =
            |reason, message: Option<String>| found.extend(message.map(|it| Fault::new(&policy.key, reason, it)));
        report(CallsDrained, DrainConf::from_policy(policy).map(describe_drain));
        report(FailoverOff, find_lost_failover(policy, in_mesh));
        report(NoMatch, find_unknown_zone(policy, Some(&view.settings().zone), in_mesh));
    }
    found.extend(view.list_kind(MESH_SUSPENSION).filter_map(|suspension| describe_suspension(view, suspension)));
}

fn describe_drain(drain: &DrainConf) -> String {
    format!("{}% of the calls to {drain} go to other instances, where there are any", drain.moved_percent())
}

fn describe_suspension(view: &MeshView, suspension: &Resource) -> Option<Fault> {
    let spec = suspension.spec::<MeshSuspension>()?;
    let policy = format!("{} {}", spec.policy.kind, spec.policy.name);
    let end = spec.end_time(suspension.meta.creation_time);
    let message = match view.list_suspended(spec).next() {
        Some(_) => format!("zone {} ignores {policy} until {end:.0}: {}", view.settings().zone, spec.reason),
        None => format!("{policy} no longer exists, so this suspension can be deleted before it ends at {end:.0}"),
    };
    Some(Fault::new(&suspension.key, PolicySuspended, message))
}
