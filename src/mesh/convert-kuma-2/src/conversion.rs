//! Converts all documents, mesh by mesh, and decides which results are safe to return.

use std::collections::{BTreeMap, BTreeSet};

use model::input::{kind_hint, kind_successor};
use model::registry;
use serde_json::Value;

use crate::difference::ConversionDifference;
use crate::input::cluster::ClusterObjects;
use crate::input::inventory::Inventory;
use crate::input::source::{OldResource, is_foreign};
use crate::kinds::{
    dataplane, gateway, mesh, proxy_patch, resilience, services, target_ref_policy, telemetry, traffic_route,
};
use crate::output::draft::unchanged_object;
use crate::output::job::ResourceJob;
use crate::output::{precedence, withholding};
use crate::permissions;
use crate::report::{Conversion, ConversionNotice, Result, WithheldPart, refuse};

/// Converts resources in the universal or the Kubernetes form; each result has the form of its source.
///
/// `documents` should have all resources of their meshes, and on Kubernetes also the Services and workloads.
/// `system_namespace` is that of the control plane.
pub fn convert_resources(documents: &[Value], system_namespace: &str, accepted: &[ConversionDifference]) -> Conversion {
    let (foreign, own): (Vec<_>, Vec<_>) = documents.iter().partition(|document| is_foreign(document));
    let cluster = ClusterObjects::read(&foreign);
    let resources: Vec<_> = own.iter().map(|document| OldResource::read(document, system_namespace)).collect();
    let refusals = cluster.refusals.clone();
    let warnings = cluster.warnings.clone();
    let mut conversion = Conversion { refusals, warnings, ..Conversion::default() };
    let generated = resources.iter().filter(|old| old.is_generated()).map(|old| old.kind.as_str());
    for kind in foreign.iter().map(|object| object["kind"].as_str().unwrap_or("document")).chain(generated) {
        *conversion.skipped.entry(kind.to_owned()).or_default() += 1;
    }
    // An unreadable Pod could share an identity, and a global resource such as a list of revoked tokens concerns all meshes.
    let mut global_causes: BTreeSet<_> = cluster.refusals.iter().map(|notice| notice.resource.clone()).collect();
    for mesh in resources.iter().map(|old| old.mesh.as_str()).collect::<BTreeSet<_>>() {
        let inventory = Inventory::new(mesh, &resources, &cluster);
        let written = resources.iter().filter(|old| old.mesh == mesh && !old.is_generated());
        let mut jobs: Vec<_> = written.map(|old| ResourceJob::new(old, &inventory, accepted)).collect();
        convert_mesh(&inventory, &mut jobs);
        let mut withheld = withholding::decide(&jobs);
        let whole = WithheldPart::Mesh(mesh.to_owned());
        let mut causes = withheld.remove(&whole).unwrap_or_default();
        causes.extend(global_causes.clone());
        if causes.is_empty() {
            let kept = jobs.iter().filter(|job| !withheld.contains_key(&WithheldPart::Resource(job.old.to_string())));
            conversion.documents.extend(documents_of(kept));
            conversion.withheld.append(&mut withheld);
        } else if mesh.is_empty() {
            global_causes = causes;
        } else {
            conversion.withheld.insert(whole, causes);
        }
        for ResourceJob { old, warnings, omitted, refusal, acceptance, .. } in jobs {
            let notice = |violation| ConversionNotice::new(old, violation);
            conversion.warnings.extend(warnings.into_iter().filter(|_| refusal.is_none()).map(notice));
            for (difference, place) in acceptance.used.into_iter().filter(|_| refusal.is_none()) {
                conversion.accepted.entry(difference).or_default().push(notice(place));
            }
            conversion.refusals.extend(refusal.into_iter().chain(omitted).map(notice));
        }
    }
    conversion.documents.sort_by_cached_key(apply_order);
    conversion
}

fn convert_mesh(inventory: &Inventory<'_>, jobs: &mut [ResourceJob<'_>]) {
    let mut specs = BTreeMap::new();
    for job in jobs.iter_mut() {
        let old = job.old;
        if *specs.entry(old.to_string()).or_insert(&old.spec) != &old.spec {
            job.step(|_| refuse("", "the input has several versions of this resource: keep the one that is applied"));
        }
        job.step(convert);
    }
    permissions::convert(inventory, jobs);
    let mut names = BTreeMap::new();
    for job in jobs.iter_mut() {
        job.step(|job| {
            for draft in &job.drafts {
                draft.validate(job.old)?;
                let key = (draft.kind, draft.name.clone(), draft.namespace.clone());
                let (other, spec) = names.entry(key).or_insert_with(|| (job.old, draft.spec.clone()));
                if *spec != draft.spec {
                    return refuse(
                        "",
                        format!("{other} also becomes the {} {}: rename or merge them", draft.kind, draft.name),
                    );
                }
            }
            Ok(())
        });
    }
    precedence::check(jobs);
}

fn convert(job: &mut ResourceJob<'_>) -> Result<()> {
    let old = job.old;
    match old.kind.as_str() {
        _ if old.is_permission_by_tags() => Ok(()),
        "Mesh" => mesh::convert(job),
        "TrafficTrace" => telemetry::traffic_trace(job),
        "TrafficLog" => telemetry::traffic_log(job),
        "Dataplane" => dataplane::convert(job),
        "ZoneIngress" | "ZoneEgress" => dataplane::zone_proxy(job),
        "MeshGateway" => gateway::convert(job),
        "MeshGatewayInstance" => gateway::check_instance(job),
        "MeshGatewayRoute" => gateway::convert_route(job),
        "ExternalService" => services::external_service(job),
        "MeshExternalService" => services::mesh_external_service(job),
        "MeshService" => services::mesh_service(job),
        "TrafficRoute" => traffic_route::convert(job),
        "ProxyTemplate" => proxy_patch::proxy_template(job),
        "Timeout" => resilience::timeout(job),
        "Retry" => resilience::retry(job),
        "CircuitBreaker" => resilience::circuit_breaker(job),
        "HealthCheck" => resilience::health_check(job),
        "RateLimit" => resilience::rate_limit(job),
        "FaultInjection" => resilience::fault_injection(job),
        "MeshOPA" | "OPAPolicy" => refuse(
            "",
            "proxies do not include OPA: run it as a service, and replace this policy with a MeshExternalAuthorization",
        ),
        "Secret" | "GlobalSecret" | "ContainerPatch" if old.is_object => {
            unchanged_object(old).map(|object| job.unchanged = Some(object))
        }
        name => match (registry::by_name(name), kind_successor(name)) {
            (Some(kind), _) if kind.is_policy && gateway::is_only_for_gateways(job, kind) => {
                gateway::convert_policy(job, kind)
            }
            (Some(kind), _) if kind.is_policy => target_ref_policy::convert(job, kind),
            (Some(kind), _) => {
                job.add_successor(kind, old.spec.clone());
                Ok(())
            }
            (None, Some(advice)) => refuse("", format!("this kind cannot be converted: {advice}")),
            (None, None) => refuse(
                "",
                format!("unknown kind{}: replace what it does, then remove it from the input", kind_hint(name)),
            ),
        },
    }
}

/// Several resources can need the same new one, such as the MeshService of a subset. It is returned once.
fn documents_of<'a>(jobs: impl Iterator<Item = &'a ResourceJob<'a>>) -> Vec<Value> {
    let mut seen = BTreeSet::new();
    let mut documents = Vec::new();
    for job in jobs.filter(|job| job.refusal.is_none()) {
        let drafts = job.drafts.iter().filter(|draft| seen.insert((draft.kind, &draft.name, &draft.namespace)));
        documents.extend(drafts.map(|draft| draft.document(job.old)).chain(job.unchanged.clone()));
    }
    documents
}

/// Resources follow those that they refer to. Permissions that allow calls follow all restrictions, in case applying stops
/// halfway. Global Secrets are last, because a new signing key invalidates the token of the user who applies them.
fn apply_order(document: &Value) -> (u8, [String; 4]) {
    let kind = document["kind"].as_str().or(document["type"].as_str()).unwrap_or_default();
    let stage = match kind {
        "Mesh" => 0,
        _ if kind == "GlobalSecret" || document["type"] == "system.kuma.io/global-secret" => 7,
        "Secret" => 1,
        "MeshIdentity" => 2,
        "MeshTrafficPermission" if document["spec"]["rules"][0]["default"]["deny"].is_array() => 5,
        "MeshTrafficPermission" => 6,
        _ if registry::by_name(kind).is_some_and(|kind| kind.is_policy) => 4,
        _ => 3,
    };
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    (stage, [kind.to_owned(), text(&document["mesh"]), text(&document["name"]), text(&document["metadata"]["name"])])
}
