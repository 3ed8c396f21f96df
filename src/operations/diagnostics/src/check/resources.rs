//! Checks of the stored resources of meshes. A global control plane has copies of all that they read.

use std::collections::HashMap;
use std::net::IpAddr;

use analysis::observed::has_audit_rules;
use api_types::checks::Finding;
use controllers::identities::coverage::has_identity;
use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::hostname_generator::HostnameGenerator;
use model::kinds::mesh_identity::IdentityRequirement;
use model::labels::{SERVICE_ACCOUNT, WORKLOAD, ZONE};
use model::registry::{DATAPLANE, HOSTNAME_GENERATOR, MESH, MESH_TRAFFIC_PERMISSION};
use model::{FaultReason, Resource};
use rbac::MeshFilter;
use store::State;

use super::proxies::describe_drain;

api_types::declare_codes! {
    pub(super) const CODES;
    IDENTITY_MISSING = Error "IdentityMissing":
        "proxies lack the identity that their mesh requires, so they get no certificate, or use plaintext in a zone that runs Kuma",
        "run `kumactl install mtls`, or let your MeshIdentity select them. To turn off mTLS, give the Mesh `mode: Plaintext`",
        "tasks/mtls.md";
    NO_MTLS = Warning "NoMtls" [is_never_recorded]:
        "proxies have no identity, so their traffic is plaintext",
        "run `kumactl install mtls`, or let your MeshIdentity select them",
        "tasks/mtls.md";
    DUPLICATE_ADDRESS = Warning "DuplicateAddress":
        "instances of different workloads claim the same address and port, so callers of that address accept either of them",
        "correct the --address of the wrong instance, or revoke its machine";
    AUDIT_MODE = Warning "AuditMode":
        "a permission is in audit mode, so it still allows its callers",
        "when `kumactl top services` lists no caller that would be denied, remove `allowWithShadowDeny`",
        "tasks/least-privilege.md";
}

pub(super) fn check_resources(state: &State, meshes: &MeshFilter) -> Vec<Finding> {
    let mut findings = Vec::new();
    for mesh in state.list_kind(MESH).map(|mesh| &*mesh.key.name).filter(|mesh| meshes.contains(mesh)) {
        findings.extend(check_identities(state, mesh));
        findings.extend(state.in_mesh(DATAPLANE, mesh).filter_map(|dataplane| check_drain(dataplane)));
        findings.extend(check_addresses(state.in_mesh(DATAPLANE, mesh).map(|it| &**it)));
        for policy in state.in_mesh(MESH_TRAFFIC_PERMISSION, mesh).filter(|it| has_audit_rules(it)) {
            let message = "it is in audit mode: the callers in allowWithShadowDeny are still allowed";
            findings.push(Finding::new(AUDIT_MODE, message).about(MESH_TRAFFIC_PERMISSION, mesh, &policy.key.name));
        }
    }
    for generator in state.list_kind(HOSTNAME_GENERATOR).filter(|_| matches!(meshes, MeshFilter::All)) {
        let unused = generator.spec().and_then(HostnameGenerator::explain_unused_field);
        let finding = unused.map(|why| Finding::new(FaultReason::UnusedField.into(), why));
        findings.extend(finding.map(|it| it.about(HOSTNAME_GENERATOR, "", &generator.key.name)));
    }
    findings
}

fn check_identities(state: &State, mesh: &str) -> Vec<Finding> {
    let requirement = IdentityRequirement::read(mesh, |key| state.get(key));
    let without_identity = state.in_mesh(DATAPLANE, mesh).filter(|dataplane| !has_identity(state, dataplane));
    let (lost, plaintext): (Vec<_>, Vec<_>) = without_identity.partition(|it| requirement.applies_to(it));
    let findings = [(IDENTITY_MISSING, lost), (NO_MTLS, plaintext)].into_iter().filter_map(|(code, proxies)| {
        let message = format!("{} ({}, such as {:?})", code.meaning, proxies.len(), proxies.first()?.key.name);
        Some(Finding::new(code, message).about(MESH, "", mesh))
    });
    findings.collect()
}

fn check_drain(dataplane: &Resource) -> Option<Finding> {
    let drain = dataplane.spec::<Dataplane>()?.drain()?;
    let message = format!("{} (since {:.0})", describe_drain(drain), drain.since);
    let finding = Finding::new(FaultReason::InstanceDrained.into(), message).since(Some(drain.since));
    Some(finding.about(DATAPLANE, &dataplane.key.mesh, &dataplane.key.name))
}

/// Only serving machines count: the address of a machine that is gone, or of a Pod, may have been given to another one.
fn check_addresses<'a>(dataplanes: impl Iterator<Item = &'a Resource>) -> Vec<Finding> {
    let mut owners = HashMap::new();
    let mut findings = Vec::new();
    for dataplane in
        dataplanes.filter(|it| it.label(SERVICE_ACCOUNT).is_none() && Presence::from_dataplane(it) == Presence::Serving)
    {
        let Some(spec) = dataplane.spec::<Dataplane>() else { continue };
        let Some(ip) = spec.address().parse::<IpAddr>().ok().filter(|ip| !ip.is_loopback()) else { continue };
        for port in spec.inbounds().iter().map(|inbound| inbound.port) {
            let owner = *owners.entry((dataplane.label(ZONE), ip, port)).or_insert(dataplane);
            if owner.label(WORKLOAD) != dataplane.label(WORKLOAD) {
                let message =
                    format!("the instance {} of another workload also claims port {port} of {ip}", owner.key.name);
                findings.push(Finding::new(DUPLICATE_ADDRESS, message).about(
                    DATAPLANE,
                    &dataplane.key.mesh,
                    &dataplane.key.name,
                ));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use model::{Key, Labels, Timestamp};
    use serde_json::json;
    use store::Txn;

    use super::*;
    use crate::check::tests::{build_state, list_codes};

    #[test]
    fn a_proxy_without_an_identity_is_an_error_only_if_its_mesh_requires_one() {
        for (mode, expected) in [("Plaintext", "NoMtls"), ("Encrypted", "IdentityMissing")] {
            let dataplane = json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}});
            let state = build_state([
                (Key::global(MESH, "m"), json!({"mode": mode})),
                (Key::new(DATAPLANE, "m", "web"), dataplane),
            ]);
            assert_eq!(list_codes(check_resources(&state, &MeshFilter::All)), expected);
        }
    }

    #[test]
    fn a_permission_in_audit_mode_is_reported() {
        for (action, expected) in [("allowWithShadowDeny", "AuditMode"), ("allow", "")] {
            let callers = json!([{"spiffeID": {"type": "Prefix", "value": "spiffe://m/"}}]);
            let permission = json!({"rules": [{"default": {action: callers}}]});
            let state = build_state([
                (Key::global(MESH, "m"), json!({})),
                (Key::new(MESH_TRAFFIC_PERMISSION, "m", "all"), permission),
            ]);
            assert_eq!(list_codes(check_resources(&state, &MeshFilter::All)), expected);
        }
    }

    #[test]
    fn only_different_workloads_conflict_at_an_address_and_port() {
        for (workload, port, expected) in [("evil", 80, true), ("web", 80, false), ("evil", 81, false)] {
            let mut txn = Txn::new().put(Key::global(MESH, "m"), Labels::new(), MESH.codec.admit(json!({})).unwrap());
            for (name, workload, port) in [("a", "web", 80), ("b", workload, port)] {
                let spec =
                    DATAPLANE.codec.admit(json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": port}]}}));
                let labels = Labels::from_iter([(WORKLOAD.to_owned(), workload.to_owned())]);
                txn = txn.put(Key::new(DATAPLANE, "m", name), labels, spec.unwrap());
            }
            let mut state = State::new();
            state.apply(&txn, Timestamp::UNIX_EPOCH, 0).unwrap();
            let found = list_codes(check_resources(&state, &MeshFilter::All));
            assert_eq!(found.contains("DuplicateAddress"), expected, "{workload}:{port}");
        }
    }
}
