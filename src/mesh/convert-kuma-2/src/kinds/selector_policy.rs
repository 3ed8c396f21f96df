//! Writes the policies that replace one with `sources` and `destinations`, or with `selectors`.

use model::Kind;
use serde::Deserialize;
use serde_json::{Value, json};

use super::destinations;
use crate::input::callers::{CallerSet, RuleEffect};
use crate::input::fields::decode;
use crate::input::selectors::{Configured, ConnectionPolicy, OldRank, ProxyTarget, TagSelector};
use crate::input::tags::PROTOCOL;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProxyPolicy {
    selectors: Vec<TagSelector>,
    #[serde(rename = "conf")]
    _conf: Option<Value>,
}

/// Adds a policy with this `default` for each item of `selectors`.
pub(super) fn add_for_proxies(job: &mut ResourceJob<'_>, kind: Kind, conf: &Value) -> Result<()> {
    let policy: ProxyPolicy = decode("", &job.old.spec)?;
    if policy.selectors.is_empty() {
        return refuse("selectors", "must have an item");
    }
    for (i, selector) in policy.selectors.iter().enumerate() {
        let target =
            ProxyTarget::from_tags(job.inventory, &format!("selectors[{i}]"), &selector.tags, Configured::WholeProxy)?;
        let spec = json!({"targetRef": target.reference(), "default": conf});
        job.add_successor(kind, spec).old_rank = OldRank::from_tags(job.old, &[selector]);
    }
    Ok(())
}

/// Adds a policy with `to` for each pair of a source and a destination.
pub(super) fn add_for_clients(job: &mut ResourceJob<'_>, kind: Kind, conf: &Value) -> Result<()> {
    let policy = ConnectionPolicy::read(job.old)?;
    (0..policy.destinations.len())
        .try_for_each(|index| add_for_destination(job, kind, &policy, index, json!({"default": conf})))
}

/// Adds a policy for each source, with `item` in `to` for the destination at `index`.
pub(super) fn add_for_destination(
    job: &mut ResourceJob<'_>,
    kind: Kind,
    policy: &ConnectionPolicy,
    index: usize,
    mut item: Value,
) -> Result<()> {
    let destination = &policy.destinations[index];
    item["targetRef"] = destinations::target(job.inventory, &format!("destinations[{index}]"), &destination.tags)?;
    for (i, source) in policy.sources.iter().enumerate() {
        let target =
            ProxyTarget::from_tags(job.inventory, &format!("sources[{i}]"), &source.tags, Configured::WholeProxy)?;
        let spec = json!({"targetRef": target.reference(), "to": [item]});
        job.add_successor(kind, spec).old_rank = OldRank::from_tags(job.old, &[source, destination]);
    }
    Ok(())
}

/// Adds a policy with `rules` for each destination.
pub(super) fn add_for_inbounds(job: &mut ResourceJob<'_>, kind: Kind, conf: &Value) -> Result<()> {
    let policy = ConnectionPolicy::read(job.old)?;
    let mut callers = Vec::new();
    for (i, source) in policy.sources.iter().enumerate() {
        let field = format!("sources[{i}]");
        callers.extend(job.read_callers(&field, RuleEffect::Other).read_tags(&source.tags)?);
    }
    let rule = json!({"matches": matches(job, "sources", &callers)?, "default": conf});
    for (i, destination) in policy.destinations.iter().enumerate() {
        // A FaultInjection had to select by the protocol. The new policies apply to HTTP inbounds only.
        let mut tags = destination.tags.clone();
        if tags.remove(PROTOCOL).is_some() {
            job.warn("destinations", "the protocol tag is left out: the policy applies to HTTP, HTTP/2 and gRPC");
        }
        let target = ProxyTarget::from_tags(job.inventory, &format!("destinations[{i}]"), &tags, Configured::Inbounds)?;
        let spec = json!({"targetRef": target.reference(), "rules": [rule]});
        job.add_successor(kind, spec).old_rank = OldRank::from_tags(job.old, &[&policy.sources[0]]);
    }
    Ok(())
}

/// The `matches` of a rule; null for all clients.
pub(super) fn matches(job: &ResourceJob<'_>, field: &str, callers: &[CallerSet]) -> Result<Value> {
    if callers.contains(&CallerSet::all(job.inventory)) {
        Ok(Value::Null)
    } else if job.inventory.has_mtls() == Some(true) {
        Ok(callers.iter().map(CallerSet::matcher).collect())
    } else {
        refuse(
            field,
            "clients are now known only by their certificates: add a Mesh with mtls to the input, or write rules with SPIFFE IDs",
        )
    }
}
