//! Decides which converted resources could allow more calls without a refused one.

use std::collections::{BTreeMap, BTreeSet};

use model::{Labels, registry};
use serde_json::Value;

use super::job::ResourceJob;
use crate::input::fields::{decode, items};
use crate::input::gateways::KnownGateway;
use crate::input::selectors::{Configured, OldRef, ProxyTarget, TagSelector};
use crate::input::tags::are_compatible;
use crate::report::WithheldPart;

/// Kinds, without the prefix `Mesh`, that restrict only the calls that a proxy receives.
const INBOUND_KINDS: [&str; 6] = ["FaultInjection", "OPA", "OPAPolicy", "RateLimit", "TLS", "TrafficPermission"];

/// The parts of one mesh to withhold, each with the refused resources that it depends on.
pub(crate) fn decide(jobs: &[ResourceJob<'_>]) -> BTreeMap<WithheldPart, BTreeSet<String>> {
    let mut withheld = BTreeMap::<_, BTreeSet<_>>::new();
    for refused in jobs.iter().filter(|job| job.refusal.is_some()) {
        for part in find_dependents(jobs, refused) {
            withheld.entry(part).or_default().insert(refused.old.to_string());
        }
    }
    withheld
}

fn find_dependents(jobs: &[ResourceJob<'_>], refused: &ResourceJob<'_>) -> Vec<WithheldPart> {
    let old = refused.old;
    // If the input has several versions of the resource, any of them can be the one that applied.
    let is_version = |job: &&ResourceJob<'_>| job.old.name == old.name && job.old.to_string() == old.to_string();
    let is_clear = old.malformed.is_none() && jobs.iter().filter(is_version).count() == 1;
    let converted = jobs.iter().filter(|job| job.refusal.is_none());
    let gateways = converted.clone().filter(|job| job.old.kind == "MeshGateway");
    let allows = || find_allows(converted.clone(), read_targets(refused).filter(|_| is_clear));
    let dependents = if old.is_for_builtin_gateway() && old.kind != "MeshGateway" {
        let own = Vec::from_iter(refused.inventory.gateways.iter().filter(|it| is_clear && belongs_to(refused, it)));
        gateways.filter(|job| own.is_empty() || own.iter().any(|it| it.old == job.old)).collect()
    } else if !old.may_restrict_access() {
        // A policy for the whole mesh can be a route of all gateways.
        gateways.filter(|_| items(&old.spec["targetRef"]["proxyTypes"]).iter().any(|it| it == "Gateway")).collect()
    } else if old.is_permission_by_tags() {
        allows()
    } else if INBOUND_KINDS.contains(&old.kind.trim_start_matches("Mesh"))
        && refused.inventory.has_mtls() == Some(true)
        && !jobs.iter().any(is_permissive)
    {
        // With strict mTLS, only a permission or a gateway admits a call.
        gateways.chain(allows()).collect()
    } else {
        return vec![WithheldPart::Mesh(old.mesh.clone())];
    };
    dependents.iter().map(|job| WithheldPart::Resource(job.old.to_string())).collect()
}

/// The permissions that can allow calls to proxies with one of these sets of labels; `None` stands for all proxies.
fn find_allows<'a>(
    jobs: impl Iterator<Item = &'a ResourceJob<'a>>,
    targets: Option<Vec<Labels>>,
) -> Vec<&'a ResourceJob<'a>> {
    let has_list = |job: &ResourceJob<'_>, name: &str| {
        list_confs(job, registry::MESH_TRAFFIC_PERMISSION).any(|conf| conf.get(name).is_some())
    };
    let all = Vec::from_iter(jobs.filter(|job| has_list(job, "allow") || has_list(job, "allowWithShadowDeny")));
    let Some(targets) = targets else { return all };
    let overlaps = |job: &&ResourceJob<'_>| {
        job.drafts.iter().any(|draft| {
            let labels: Labels = decode("", &draft.spec["targetRef"]["labels"]).unwrap_or_default();
            targets.iter().any(|target| are_compatible(target, &labels))
        })
    };
    let overlapping = Vec::from_iter(all.iter().copied().filter(overlaps));
    // The other allows can depend on a deny that is withheld with these.
    if overlapping.iter().any(|job| has_list(job, "deny")) { all } else { overlapping }
}

/// The labels of the proxies whose inbounds a policy selected; `None` if they are not known.
fn read_targets(&ResourceJob { old, inventory, .. }: &ResourceJob<'_>) -> Option<Vec<Labels>> {
    if old.kind.starts_with("Mesh") {
        let top = OldRef::read(old, "", &old.spec["targetRef"]).ok()?;
        return Some(vec![ProxyTarget::from_reference(inventory, old, &top, Configured::WholeProxy).ok()?.labels]);
    }
    let selectors: Vec<TagSelector> = decode("", old.spec.get("destinations").or(old.spec.get("selectors"))?).ok()?;
    let targets = selectors.iter().map(|it| ProxyTarget::from_tags(inventory, "", &it.tags, Configured::WholeProxy));
    targets.map(|target| Some(target.ok()?.labels)).collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
}

/// Whether a resource is an instance, a policy or a route of the gateway.
fn belongs_to(&ResourceJob { old, .. }: &ResourceJob<'_>, gateway: &KnownGateway<'_>) -> bool {
    let selectors: Vec<TagSelector> = decode("", &old.spec["selectors"]).unwrap_or_default();
    let selectors = Vec::from_iter(selectors.into_iter().map(|it| it.tags));
    gateway.instances.contains(&old)
        || old.spec["targetRef"]["name"] == gateway.old.display_name()
        || !gateway.list_targets(&selectors, |_| true).is_empty()
}

fn is_permissive(job: &ResourceJob<'_>) -> bool {
    list_confs(job, registry::MESH_TLS).any(|conf| conf["mode"] == "Permissive")
}

fn list_confs<'a>(job: &'a ResourceJob<'_>, kind: model::Kind) -> impl Iterator<Item = &'a Value> {
    let drafts = job.drafts.iter().filter(move |draft| draft.kind == kind);
    drafts.flat_map(|draft| items(&draft.spec["rules"])).map(|rule| &rule["default"])
}
