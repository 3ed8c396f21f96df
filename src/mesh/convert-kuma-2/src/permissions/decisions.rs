//! Reads the permissions of a mesh as one list in which the last match wins.
//!
//! Only the most specific TrafficPermission counted for an inbound, and none if a MeshTrafficPermission selected it. Both
//! rules become a [`Decided::Reset`] before the items that replace others.

use model::Labels;
use model::labels::{EFFECT, NAMESPACE, ORIGIN, ZONE};
use serde::Deserialize;
use serde_json::Value;

use crate::difference::ConversionDifference;
use crate::input::callers::{CallerSet, RuleEffect};
use crate::input::fields::{decode, move_all};
use crate::input::selectors::{Configured, ConnectionPolicy, OldRank, ProxyTarget};
use crate::input::source::OldResource;
use crate::input::tags::{METRICS_SERVICE, SERVICE, one_label};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Decided {
    #[serde(alias = "ALLOW")]
    Allow,
    #[serde(alias = "ALLOW_WITH_SHADOW_DENY")]
    AllowWithShadowDeny,
    #[serde(alias = "DENY")]
    Deny,
    /// Cancels the earlier allows. It never becomes a deny, which would also cancel the allows that users add later.
    #[serde(skip)]
    Reset,
}

#[derive(Debug)]
pub(super) struct Decision {
    /// The index of the resource that it comes from.
    pub(super) job: usize,
    pub(super) target: ProxyTarget,
    pub(super) callers: CallerSet,
    pub(super) action: Decided,
}

/// The items of one policy for one target.
struct Block {
    rank: OldRank,
    target: ProxyTarget,
    items: Vec<(CallerSet, Decided)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Permission {
    #[serde(rename = "targetRef")]
    _target_ref: Option<Value>,
    from: Vec<FromItem>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct FromItem {
    target_ref: Value,
    default: Conf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Conf {
    action: Decided,
}

pub(super) fn read(all: &CallerSet, jobs: &mut [ResourceJob<'_>]) -> Vec<Decision> {
    let mut blocks = Vec::new();
    for (index, job) in jobs.iter_mut().enumerate().filter(|(_, job)| job.old.is_permission_by_tags()) {
        job.step(|job| {
            check_mesh(job)?;
            let own = if job.old.kind == "TrafficPermission" { by_selectors(job)? } else { by_reference(job)? };
            blocks.extend(own.into_iter().map(|block| (block.rank.with_name(job.old), index, block)));
            Ok(())
        });
    }
    blocks.sort_by_key(|(order, ..)| *order);
    let mut decisions = Vec::new();
    let mut merged = Vec::new();
    for (_, job, Block { rank, target, items }) in blocks {
        let decision = |(callers, action)| Decision { job, target: target.clone(), callers, action };
        decisions.push(decision((all.clone(), Decided::Reset)));
        let list = if matches!(rank, OldRank::Tags { .. }) { &mut decisions } else { &mut merged };
        list.extend(items.into_iter().map(decision));
    }
    decisions.append(&mut merged);
    decisions
}

/// Refuses meshes in which it depended on the proxy which permissions applied.
fn check_mesh(job: &mut ResourceJob<'_>) -> Result<()> {
    let old = job.old;
    let permissions = job.inventory.list_kind("MeshTrafficPermission");
    let mut newer = permissions.iter().filter(|other| other.spec.get("rules").is_some());
    if let Some(other) = newer.next().or(job.inventory.list_kind("MeshIdentity").first()) {
        return refuse(
            "",
            format!(
                "had no effect on the proxies that {other} selects: write it with rules and SPIFFE IDs, or remove it"
            ),
        );
    }
    let is_of_zone = |old: &OldResource| old.label(ORIGIN).is_some() && old.origin_rank();
    let is_from_elsewhere = |other: &&&OldResource| {
        !other.origin_rank() || other.label(ZONE).zip(old.label(ZONE)).is_some_and(|(a, b)| a != b)
    };
    let mut others = permissions.iter().chain(job.inventory.list_kind("TrafficPermission"));
    if let Some(other) = others.find(is_from_elsewhere).filter(|_| is_of_zone(old)) {
        return refuse(
            "labels",
            format!(
                "applies to other zones than {other}: move it to the global control plane, and select proxies by {ZONE}"
            ),
        );
    }
    match job.inventory.has_mtls() {
        Some(true) => {}
        Some(false) => job.warn("", "has no effect, as before, because the mesh has no mTLS"),
        None => job.warn("", "the input does not have its Mesh: the result is correct only if the input has all permissions of the mesh, and the Mesh is converted too"),
    }
    Ok(())
}

/// Reports a destination that is not an inbound of a proxy, and returns whether it is one of those.
fn skip_destination(job: &mut ResourceJob<'_>, field: &str, tags: &Labels) -> Result<bool> {
    let Some(tag) = tags.get(SERVICE).filter(|tag| !job.inventory.services.contains_key(*tag)) else {
        return Ok(false);
    };
    if job.inventory.is_external(tag) {
        job.acceptance.require(
            ConversionDifference::ExternalServiceAccess,
            field,
            format!("no longer applies to the external service {tag}"),
            "write a permission for the zone egress that matches its sni",
        )?;
    } else if tag == METRICS_SERVICE {
        job.warn(field, "is left out, because permissions no longer select the metrics port");
    } else {
        return Ok(false);
    }
    Ok(true)
}

fn by_selectors(job: &mut ResourceJob<'_>) -> Result<Vec<Block>> {
    let inventory = job.inventory;
    let policy = ConnectionPolicy::read(job.old)?;
    move_all("conf", policy.conf, &[])?;
    let mut items = Vec::new();
    let mut blocks = Vec::new();
    for (i, source) in policy.sources.iter().enumerate() {
        match job.read_callers(&format!("sources[{i}]"), RuleEffect::Allow).read_tags(&source.tags) {
            Ok(sets) => items.extend(sets.into_iter().map(|set| (set, Decided::Allow))),
            Err(why) => job.omitted.push(why),
        }
    }
    for (i, destination) in policy.destinations.iter().enumerate() {
        let field = format!("destinations[{i}]");
        if skip_destination(job, &field, &destination.tags)? {
            continue;
        }
        let target = ProxyTarget::from_tags(inventory, &field, &destination.tags, Configured::Inbounds)?;
        let is_shared = inventory
            .proxies
            .iter()
            .any(|proxy| proxy.inbounds.iter().filter(|(section, _)| target.selects(proxy, section)).count() > 1);
        if is_shared && target.section.is_some() {
            return refuse(
                &field,
                "several Services use this port, and the permission of only one counted: select the Pods by their labels",
            );
        }
        blocks.push(Block { rank: OldRank::from_tags(job.old, &[destination]), target, items: items.clone() });
    }
    Ok(blocks)
}

fn by_reference(job: &mut ResourceJob<'_>) -> Result<Vec<Block>> {
    let old = job.old;
    let inventory = job.inventory;
    let permission: Permission = decode("spec", &old.spec)?;
    if old.label(EFFECT) == Some("shadow") {
        job.warn("labels", "is left out, because a shadow permission has no effect");
        return Ok(Vec::new());
    }
    if old.is_object && old.namespace.is_none() {
        return refuse("metadata.namespace", "must be set, because it decides which proxies the permission selects");
    }
    let Some(top) = job.top_reference()? else { return Ok(Vec::new()) };
    if skip_destination(job, "spec.targetRef", &top.selected_tags("").unwrap_or_default())? {
        return Ok(Vec::new());
    }
    let target = ProxyTarget::from_reference(inventory, old, &top, Configured::Inbounds)?;
    let scope = old.namespace.as_ref().filter(|_| old.is_namespaced).map(|name| one_label(NAMESPACE, name));
    let Some(target) = target.intersection(&ProxyTarget { labels: scope.unwrap_or_default(), section: None }) else {
        return refuse(
            "metadata.namespace",
            "the permission selects no proxy of its namespace: remove it, or set --system-namespace",
        );
    };
    let mut items = Vec::new();
    for (i, item) in permission.from.iter().enumerate() {
        let field = format!("spec.from[{i}]");
        let effect = if item.default.action == Decided::Deny { RuleEffect::Other } else { RuleEffect::Allow };
        match job.read_callers(&field, effect).read_reference(old, &item.target_ref) {
            Ok(sets) => items.extend(sets.into_iter().map(|set| (set, item.default.action))),
            Err(why) if item.default.action == Decided::Deny => return Err(why),
            Err(why) => job.omitted.push(why),
        }
    }
    Ok(vec![Block { rank: OldRank::from_reference(old, &top), target, items }])
}
