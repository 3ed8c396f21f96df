//! Turns the list of decisions into rules.
//!
//! A denial that no later decision overrides stays a deny. The others are subtracted from the earlier allows. Selectors
//! cannot say "all except", so such an allow lists the workloads or clients of the input that remain.

use std::collections::{BTreeMap, BTreeSet};

use model::labels::ZONE;
use model::registry;
use serde_json::{Value, json};

use super::decisions::{self, Decided, Decision};
use crate::input::callers::CallerSet;
use crate::input::inventory::Inventory;
use crate::input::selectors::ProxyTarget;
use crate::input::tags::{KnownProxy, has_all};
use crate::output::job::ResourceJob;
use crate::report::violation;

/// The clients that one decision applies to at one target.
struct Grant {
    /// The end of the policy's name.
    suffix: String,
    target: ProxyTarget,
    callers: BTreeSet<CallerSet>,
}

/// Adds the drafts of all old permissions to their jobs.
pub(crate) fn convert(inventory: &Inventory<'_>, jobs: &mut [ResourceJob<'_>]) {
    let list = decisions::read(&CallerSet::all(inventory), jobs);
    let later_allows = |index: usize| list[index + 1..].iter().filter(|later| later.allows());
    let stays_deny = |(index, one): (usize, &Decision)| {
        one.action == Decided::Deny && later_allows(index).all(|allow| allow.overlap(one).is_none())
    };
    let stays_deny: Vec<_> = list.iter().enumerate().map(stays_deny).collect();
    let mut policies = BTreeMap::<_, BTreeMap<&str, BTreeSet<CallerSet>>>::new();
    for (index, decision) in list.iter().enumerate() {
        let field = match decision.action {
            Decided::Allow => "allow",
            Decided::AllowWithShadowDeny => "allowWithShadowDeny",
            Decided::Deny if stays_deny[index] => "deny",
            Decided::Deny | Decided::Reset => continue,
        };
        let subtracted = (index + 1..list.len()).filter(|&later| {
            let is_allowed_again = |(target, callers)| later_allows(later).any(|allow| allow.covers(&target, callers));
            decision.allows()
                && !list[later].allows()
                && !stays_deny[later]
                && !decision.overlap(&list[later]).is_none_or(is_allowed_again)
        });
        let denials: Vec<_> = subtracted.map(|later| &list[later]).collect();
        for Grant { suffix, target, callers } in subtract(&mut jobs[decision.job], decision, &denials) {
            if !callers.is_empty() {
                policies.entry((decision.job, suffix, target)).or_default().entry(field).or_default().extend(callers);
            }
        }
    }
    for ((job, suffix, target), lists) in policies {
        let job = &mut jobs[job];
        if lists.contains_key("deny") {
            job.warn("", "a deny now wins over every allow, also over more specific ones that you add later");
        }
        let conf: Value = lists
            .iter()
            .map(|(field, sets)| (*field, sets.iter().map(CallerSet::matcher).collect::<Value>()))
            .collect();
        let spec = json!({"targetRef": target.reference(), "rules": [{"default": conf}]});
        job.add(registry::MESH_TRAFFIC_PERMISSION, &format!("{}{suffix}", job.old.name), spec);
    }
    // A permission with an accepted difference can be without drafts although it had an effect.
    let is_exact = |job: &ResourceJob<'_>| job.omitted.is_empty() && job.acceptance.used.is_empty();
    for job in jobs.iter_mut().filter(|job| job.old.is_permission_by_tags() && job.drafts.is_empty() && is_exact(job)) {
        job.warn(
            "",
            "needs no resource: the other permissions include its effect, and calls without an allow are denied",
        );
    }
}

impl Decision {
    fn allows(&self) -> bool {
        matches!(self.action, Decided::Allow | Decided::AllowWithShadowDeny)
    }

    fn covers(&self, target: &ProxyTarget, callers: &CallerSet) -> bool {
        self.callers.covers(callers) && self.target.covers(target)
    }

    /// The calls that both decisions match.
    fn overlap<'a>(&'a self, other: &'a Self) -> Option<(ProxyTarget, &'a CallerSet)> {
        let callers = self.callers.intersection(&other.callers)?;
        Some((self.target.intersection(&other.target)?, callers))
    }
}

/// What remains of a decision without the denials, which all overlap it.
fn subtract(job: &mut ResourceJob<'_>, decision: &Decision, denials: &[&Decision]) -> Vec<Grant> {
    let inventory = job.inventory;
    if denials.iter().any(|denial| denial.covers(&decision.target, &decision.callers)) {
        return Vec::new();
    }
    if !denials.is_empty() {
        if inventory.proxies.is_empty() {
            omit(
                job,
                format!(
                    "other permissions restrict it, so it must list the workloads that remain: {}",
                    inventory.advice()
                ),
            );
            return Vec::new();
        }
        job.warn("", "other permissions restrict it, so it now lists the workloads of the input: future services are not included");
    }
    if denials.iter().all(|denial| denial.target.covers(&decision.target)) {
        let callers = remaining_callers(inventory, &decision.callers, denials);
        return vec![Grant { suffix: String::new(), target: decision.target.clone(), callers }];
    }
    let inbounds =
        inventory.proxies.iter().flat_map(|proxy| proxy.inbounds.iter().map(move |(section, _)| (proxy, section)));
    let inbounds = inbounds.filter(|(proxy, section)| !section.is_empty() && decision.target.selects(proxy, section));
    let mut outcomes = Vec::new();
    let mut targets = BTreeMap::new();
    for (proxy, section) in inbounds {
        let own: Vec<_> = denials.iter().copied().filter(|denial| denial.target.selects(proxy, section)).collect();
        outcomes.push((proxy, section, remaining_callers(inventory, &decision.callers, &own)));
        targets.entry(narrowed(&decision.target, proxy, section, denials)).or_insert(outcomes.len() - 1);
    }
    // Labels such as the zone, or those of a node, are set when a proxy runs. The input may not show who has them.
    let is_unknown = |target: &&ProxyTarget| {
        target.labels.contains_key(ZONE)
            || !inventory.proxies.iter().any(|proxy| has_all(&proxy.labels, &target.labels))
    };
    let unknown: Vec<_> = denials.iter().map(|denial| &denial.target).filter(is_unknown).collect();
    let mut grants = Vec::new();
    for (target, index) in targets {
        let (proxy, _, callers) = &outcomes[index];
        let may_apply =
            |other: &&&ProxyTarget| !has_all(&proxy.labels, &other.labels) && other.intersection(&target).is_some();
        if let Some(ProxyTarget { labels, .. }) = unknown.iter().find(may_apply) {
            omit(
                job,
                format!(
                    "another permission restricts it for {labels:?}, and the input does not show which proxies have these labels: add them, or select by service"
                ),
            );
            continue;
        }
        // A proxy that lacks a label cannot be selected without the proxies that have it.
        if outcomes.iter().any(|(other, section, own)| target.selects(other, section) && own != callers) {
            omit(
                job,
                format!(
                    "it applies to only some proxies of {}, which no label selects: give all of them the tags that permissions use",
                    proxy.workload
                ),
            );
        } else {
            grants.push(Grant { suffix: format!("-{}", proxy.workload), target, callers: callers.clone() });
        }
    }
    grants
}

fn omit(job: &mut ResourceJob<'_>, why: String) {
    job.omitted.push(violation("", why));
    job.omitted.dedup();
}

/// Narrows a target to the workload of a proxy, and to those of its labels and inbounds that denials distinguish.
fn narrowed(target: &ProxyTarget, proxy: &KnownProxy, section: &str, denials: &[&Decision]) -> ProxyTarget {
    let mut target = target.clone();
    target.labels.extend(proxy.selector.clone());
    for denial in denials {
        if denial.target.intersection(&target).is_some() {
            let used = proxy.labels.iter().filter(|(key, _)| denial.target.labels.contains_key(*key));
            target.labels.extend(used.map(|(key, value)| (key.clone(), value.clone())));
            if denial.target.section.is_some() && has_all(&proxy.labels, &denial.target.labels) {
                target.section = Some(section.to_owned());
            }
        }
    }
    target
}

fn remaining_callers(inventory: &Inventory<'_>, callers: &CallerSet, denials: &[&Decision]) -> BTreeSet<CallerSet> {
    let is_denied = |callers: &CallerSet| denials.iter().any(|denial| denial.callers.covers(callers));
    if denials.is_empty() {
        BTreeSet::from([callers.clone()])
    } else if is_denied(callers) {
        BTreeSet::new()
    } else {
        let known = inventory.proxies.iter().map(|proxy| CallerSet::Exact(inventory.spiffe_id(proxy)));
        known.filter(|id| callers.covers(id) && !is_denied(id)).collect()
    }
}
