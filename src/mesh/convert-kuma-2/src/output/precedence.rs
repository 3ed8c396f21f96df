//! Finds policies that are correct alone, but together give another result than before.
//!
//! All selectors of proxies become the kind Dataplane, so the name now decides where the more specific policy won.

use std::cmp::Reverse;

use model::registry;
use serde_json::Value;

use super::draft::Draft;
use super::job::ResourceJob;
use crate::difference::ConversionDifference;
use crate::input::fields::{decode, items, leaves};
use crate::input::selectors::{OldRank, OldRef, OldRefKind, ProxyTarget};
use crate::input::source::OldResource;

/// One configuration in a new policy.
struct Entry<'a> {
    job: usize,
    old: &'a OldResource,
    draft: &'a Draft,
    top: (OldRefKind, ProxyTarget),
    to: Option<(OldRefKind, ProxyTarget)>,
    /// The item of `to` or `rules`, or else the spec.
    item: &'a Value,
}

enum Difference {
    /// The other policy now wins.
    Reversed,
    /// The other policy was replaced; now its patches or routes apply as well.
    Added,
    /// The other policy was replaced; now it provides the fields that the winner does not set.
    Inherited,
}

pub(crate) fn check(jobs: &mut [ResourceJob<'_>]) {
    let entries = entries(jobs);
    let mut found = Vec::new();
    for winner in &entries {
        for loser in entries.iter().filter(|loser| winner.won_over(loser)) {
            found.extend(winner.difference(loser).map(|difference| (winner.job, loser.old.to_string(), difference)));
        }
    }
    for (job, other, difference) in found {
        let (reason, remedy) = match difference {
            Difference::Reversed => (
                format!("it took precedence over {other}, which now wins"),
                "select proxies as narrowly as that policy, and give this one a name that sorts first",
            ),
            Difference::Added => {
                (format!("it replaced {other}, but now both apply"), "change the selectors so that they do not overlap")
            }
            Difference::Inherited => {
                jobs[job].warn("", format!("now inherits the fields that it does not set from {other}"));
                continue;
            }
        };
        jobs[job].step(|job| job.acceptance.require(ConversionDifference::PolicyPrecedence, "", reason, remedy));
    }
}

fn entries<'a>(jobs: &'a [ResourceJob<'_>]) -> Vec<Entry<'a>> {
    let reference = |value: &Value| {
        let reference: OldRef = decode("", value).unwrap_or_default();
        (reference.kind, ProxyTarget { labels: reference.labels, section: reference.section_name })
    };
    let mut entries = Vec::new();
    for (job, ResourceJob { old, drafts, .. }) in jobs.iter().enumerate().filter(|(_, job)| job.refusal.is_none()) {
        for draft in
            drafts.iter().filter(|draft| draft.kind.is_policy && draft.kind != registry::MESH_TRAFFIC_PERMISSION)
        {
            let spec = &draft.spec;
            let entry = |item, to| Entry { job, old, draft, top: reference(&spec["targetRef"]), to, item };
            entries.extend(items(&spec["to"]).iter().map(|item| entry(item, Some(reference(&item["targetRef"])))));
            entries.extend(items(&spec["rules"]).iter().map(|item| entry(item, None)));
            entries.extend(spec.get("default").map(|_| entry(spec, None)));
        }
    }
    entries
}

impl Entry<'_> {
    fn destination_rank(&self) -> Option<(OldRefKind, bool)> {
        self.to.as_ref().map(|(kind, target)| (*kind, target.section.is_some()))
    }

    fn old_order(&self) -> (OldRank, Option<(OldRefKind, bool)>, Reverse<&str>) {
        let (rank, name) = self.draft.old_rank.with_name(self.old);
        (rank, self.destination_rank().filter(|_| matches!(rank, OldRank::Reference { .. })), name)
    }

    fn new_order(&self) -> impl Ord {
        let policy = (self.top.0, self.top.1.section.is_some(), self.old.origin_rank(), self.old.is_namespaced);
        (policy, self.destination_rank(), Reverse(self.draft.name.as_str()))
    }

    /// Whether both can apply to the same traffic, and this one had precedence.
    fn won_over(&self, other: &Self) -> bool {
        let share_traffic = || match (&self.to, &other.to) {
            (Some((OldRefKind::Mesh, _)), Some(_)) | (Some(_), Some((OldRefKind::Mesh, _))) => true,
            (Some(a), Some(b)) => a.0 == b.0 && a.1.intersection(&b.1).is_some(),
            (None, None) => self.item["matches"] == other.item["matches"],
            _ => false,
        };
        // The routes of gateways are not merged.
        let is_route = registry::ROUTES.contains(&self.draft.kind);
        let [is_for_gateway, is_other_for_gateway] = [self, other].map(|it| it.top.0 == OldRefKind::MeshGateway);
        self.draft.kind == other.draft.kind
            && is_for_gateway == is_other_for_gateway
            && !(is_for_gateway && is_route)
            && self.job != other.job
            && self.old_order() > other.old_order()
            && !(self.old.is_namespaced && other.old.is_namespaced && self.old.namespace != other.old.namespace)
            && share_traffic()
            && self.top.1.intersection(&other.top.1).is_some()
    }

    fn difference(&self, loser: &Self) -> Option<Difference> {
        let [own, other] =
            [self, loser].map(|entry| leaves("", entry.item.get("rules").unwrap_or(&entry.item["default"])));
        let own_value = |path: &String| own.iter().find(|(own, _)| own == path).map(|(_, value)| value);
        let was_replaced = [self, loser].iter().all(|entry| matches!(entry.draft.old_rank, OldRank::Tags { .. }));
        let disagree = other.iter().any(|(path, value)| own_value(path).is_some_and(|own| own != value));
        if was_replaced && (self.draft.kind == registry::MESH_PROXY_PATCH || items(&loser.item["rules"]).len() > 1) {
            Some(Difference::Added)
        } else if disagree && self.new_order() < loser.new_order() {
            Some(Difference::Reversed)
        } else {
            (was_replaced && other.iter().any(|(path, _)| own_value(path).is_none())).then_some(Difference::Inherited)
        }
    }
}
