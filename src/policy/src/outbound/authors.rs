//! The items of one rule can have several authors: the operator, the owner of the service, and that of the client.
//! Merging them must give the owner of the service no more than his policies have alone.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use model::kinds::target_ref::{RefKind, TargetRef};
use model::labels::{DISPLAY_NAME, NAMESPACE};
use model::producer::{Footprint, TooLarge};
use model::{Key, Kri, registry};
use serde_json::Value;

use super::{Rank, Resolved, SectionEntry};
use crate::inbound::RuleOrigin;
use crate::policy::{Policy, PolicyOrigin};
use crate::set::{PolicySet, ToEntry};

/// An item that names no service is copied for an unknown number of ports. It counts for at least so many.
const UNKNOWN_PORTS: usize = 16;
/// Its bytes count so many times more, so that they stay near what each port of the mesh costs a proxy anyway.
const UNKNOWN_SERVICES: usize = 4;
/// How many items of an author may select by other labels than the name. All destinations are searched for each.
const UNNAMED_MAX: usize = 64;
/// The same for the operator, and how many destinations such items of one author may select together.
const UNNAMED_OF_OPERATOR_MAX: usize = 4096;
const SELECTED_MAX: usize = 1 << 20;

/// Counts these items of each author, and the destinations that they select.
#[derive(Default)]
pub(super) struct UnnamedItems<'a>(BTreeMap<Author<'a>, (usize, usize)>);

impl<'a> UnnamedItems<'a> {
    /// Counts an item, and has it resolved.
    ///
    /// # Errors
    /// If it is one too many.
    pub(super) fn add(
        &mut self,
        policy: &'a Policy,
        target: &TargetRef,
        resolve: impl FnOnce() -> Resolved,
    ) -> Result<Resolved, TooLarge> {
        if target.kind == RefKind::Mesh || target.label(DISPLAY_NAME).is_some() {
            return Ok(resolve());
        }
        let most = if policy.author().is_some() { UNNAMED_MAX } else { UNNAMED_OF_OPERATOR_MAX };
        let (count, selected) = self.0.entry(policy.author()).or_default();
        if *count == most || *selected > SELECTED_MAX {
            return Err(TooLarge::Unnamed(*count));
        }
        let resolved = resolve();
        *count += 1;
        *selected += if let Resolved::Destinations(found, _) = &resolved { found.len() } else { 0 };
        Ok(resolved)
    }
}

/// Removes the items with which their author exceeds his limits for a destination with so many ports. Those with the
/// highest precedence stay.
pub(super) fn limit(items: &mut Vec<(Rank, RuleOrigin)>, ports: usize, left_out: &mut BTreeMap<Key, TooLarge>) {
    let mut used: BTreeMap<_, Footprint> = BTreeMap::new();
    let mut fits = Vec::new();
    for (_, RuleOrigin { policy, rule_index }) in items.iter().rev() {
        let added = policy.footprints.get(*rule_index).map_or(Ok(()), |footprint| {
            let target = &policy.spec.to[*rule_index].target_ref;
            let is_named = ports > 0 && target.label(DISPLAY_NAME).is_some();
            let ports = if target.section().is_some() { 1 } else { ports };
            let (copies, ports) = if is_named { (1, ports) } else { (UNKNOWN_SERVICES, ports.max(UNKNOWN_PORTS)) };
            used.entry(policy.author()).or_default().add(footprint.with_copies(copies), ports)
        });
        left_out.extend(added.err().map(|why| (policy.resource.key.clone(), why)));
        fits.push(added.is_ok());
    }
    items.retain(|_| fits.pop() == Some(true));
}

/// Zone and namespace; `None` for the operator.
type Author<'a> = Option<(&'a str, &'a str)>;

/// The memory for the copies of items in the rules of one proxy. The author who names a destination or a port pays for its rule.
pub(super) struct Copies<'a> {
    set: &'a PolicySet,
    authors: BTreeMap<Author<'a>, Allowance>,
    /// The bytes of the items for the whole mesh, which are in each rule. Only the operator and the namespace of the proxy have such.
    for_mesh: usize,
}

#[derive(Default)]
struct Allowance {
    /// His policies that select only some proxies. Each can make him need all copies once more.
    selectors: usize,
    /// Those of them that select proxies of others, so that he needs no proxy of his own for each.
    selectors_of_others: usize,
    used: usize,
}

impl Allowance {
    /// The bytes that a namespace may use.
    fn of_namespace(&self) -> usize {
        ((32 << 20) / (1 + self.selectors)).max(4 << 20) / (1 + self.selectors_of_others / 8)
    }
}

/// Zones take turns, and so do the namespaces of each. So if an author has no memory left for some destinations, these are of those
/// who have most.
pub(super) fn in_turns<'a, T>(destinations: impl Iterator<Item = (&'a Kri, T)>) -> Vec<T> {
    fn take_turns<'a, T>(items: &mut [(usize, &'a Kri, T)], owner: fn(&'a Kri) -> (&'a str, &'a str)) {
        let mut counts: BTreeMap<_, usize> = BTreeMap::new();
        for (turn, kri, _) in &mut *items {
            *turn = *counts.entry(owner(kri)).and_modify(|count| *count += 1).or_default();
        }
        items.sort_by_key(|(turn, ..)| *turn);
    }
    let mut all: Vec<_> = destinations.map(|(kri, destination)| (0, kri, destination)).collect();
    take_turns(&mut all, |kri| (&kri.zone, &kri.namespace));
    take_turns(&mut all, |kri| (&kri.zone, ""));
    all.into_iter().map(|(.., destination)| destination).collect()
}

impl<'a> Copies<'a> {
    pub(super) fn new(set: &'a PolicySet, for_mesh: &[(Rank, RuleOrigin)]) -> Self {
        let mut authors: BTreeMap<_, Allowance> = BTreeMap::new();
        for policy in set.policies().iter().filter(|policy| policy.spec.target_ref.kind != RefKind::Mesh) {
            let own = authors.entry(policy.author()).or_default();
            own.selectors += 1;
            own.selectors_of_others += usize::from(policy.is_of_producer());
        }
        let for_mesh = for_mesh.iter().map(|(_, item)| item.policy.item_memory[item.rule_index]).sum();
        Self { set, authors, for_mesh }
    }

    /// Those of the items that name a destination whose authors have memory left for it. Each port that an author names gets a
    /// copy of his items that name no port.
    pub(super) fn limit<'e>(
        &mut self,
        entries: &'e [SectionEntry],
        left_out: &mut BTreeMap<Key, TooLarge>,
    ) -> Vec<&'e SectionEntry> {
        /// A rule counts at least so much besides the items of its author.
        const RULE_BYTES: usize = 2 << 10;
        let policy_of = |entry: &ToEntry| &*self.set.policies()[entry.policy as usize];
        // By author: his sections, and the bytes of his items without and with one.
        let mut named: BTreeMap<Author<'a>, (BTreeSet<&str>, [usize; 2])> = BTreeMap::new();
        for (_, section, entry) in entries {
            let (sections, bytes) = named.entry(policy_of(entry).author()).or_default();
            sections.insert(section);
            bytes[usize::from(!section.is_empty())] += policy_of(entry).item_memory[entry.item as usize];
        }
        let mut beyond = BTreeMap::new();
        for (author, (sections, [for_all, for_one])) in named {
            let own = self.authors.entry(author).or_default();
            let most = if author.is_some() { own.of_namespace() } else { 256 << 20 };
            let used = own.used + sections.len() * (RULE_BYTES.max(self.for_mesh) + for_all) + for_one;
            if used <= most { own.used = used } else { _ = beyond.insert(author, most) }
        }
        let is_kept = |(_, _, entry): &&SectionEntry| {
            let most = beyond.get(&policy_of(entry).author());
            left_out.extend(most.map(|most| (policy_of(entry).resource.key.clone(), TooLarge::Copies(*most))));
            most.is_none()
        };
        entries.iter().filter(is_kept).collect()
    }
}

/// The confs of the items as they are merged, lowest precedence first.
pub(super) fn confs(items: &[RuleOrigin]) -> Vec<Cow<'_, Value>> {
    let mut confs: Vec<_> = items.iter().map(|item| Cow::Borrowed(conf_of(item))).collect();
    let has_one_author = items.windows(2).all(|pair| pair[0].policy.author() == pair[1].policy.author());
    if has_one_author || !items.iter().any(|item| item.policy.is_of_producer()) {
        return confs;
    }
    let kind = items[0].policy.kri.kind;
    if kind == registry::MESH_ACCESS_LOG {
        keep_logs(items, &mut confs);
    } else if kind == registry::MESH_HTTP_ROUTE || kind == registry::MESH_TCP_ROUTE {
        separate_routes(items, &mut confs);
    }
    confs
}

pub(super) fn conf_of(item: &RuleOrigin) -> &Value {
    &item.policy.spec.to[item.rule_index].conf
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A producer adds his backends to those of others. He cannot hide calls to his service from their logs.
fn keep_logs(items: &[RuleOrigin], confs: &mut [Cow<'_, Value>]) {
    let mut of_others: &[Value] = &[];
    for (item, conf) in items.iter().zip(confs) {
        let Some(backends) = conf_of(item)["backends"].as_array() else { continue };
        if item.policy.is_of_producer() {
            let added = backends.iter().filter(|backend| !of_others.contains(backend));
            conf.to_mut()["backends"] = of_others.iter().chain(added).cloned().collect();
        } else {
            of_others = backends;
        }
    }
}

/// The backends of a producer stay in his namespace, and his filters change no request that others lead elsewhere.
fn separate_routes(items: &[RuleOrigin], confs: &mut [Cow<'_, Value>]) {
    // By the matches of a rule: the backends that count, and whose they are.
    let mut routed = BTreeMap::new();
    for item in items {
        for rule in list(&conf_of(item)["rules"]).iter().rev() {
            if let Some(backends) = rule["default"]["backendRefs"].as_array() {
                routed.insert(rule["matches"].to_string(), (item.policy.author(), backends));
            }
        }
    }
    for (RuleOrigin { policy, .. }, conf) in items.iter().zip(confs) {
        let Some((_, namespace)) = policy.producer() else { continue };
        if !namespace.is_empty() {
            name_namespace(conf.to_mut(), namespace);
        }
        for rule in conf.to_mut().get_mut("rules").and_then(Value::as_array_mut).into_iter().flatten() {
            let leads_elsewhere = routed.get(&rule["matches"].to_string()).is_some_and(|(author, backends)| {
                *author != policy.author() && !backends.iter().all(|backend| is_own(policy, namespace, backend))
            });
            if leads_elsewhere && let Some(Value::Object(default)) = rule.get_mut("default") {
                default.remove("filters");
            }
        }
    }
}

/// Whether a backend that somebody else has named is a service of this producer. One of another zone can call his
/// namespace as he likes.
fn is_own(producer: &Policy, namespace: &str, backend: &Value) -> bool {
    producer.origin != PolicyOrigin::Global
        && backend["kind"] == "MeshService"
        && backend["labels"][NAMESPACE] == namespace
}

/// Writes the namespace into all backends that have none. After merging, that of another policy would count.
fn name_namespace(value: &mut Value, namespace: &str) {
    if let Some(Value::Object(labels)) = value.get_mut("labels") {
        if labels.contains_key(DISPLAY_NAME) && labels.get(NAMESPACE).is_none_or(|named| named == "") {
            labels.insert(NAMESPACE.to_owned(), namespace.into());
        }
        return;
    }
    match value {
        Value::Object(fields) => fields.values_mut().for_each(|field| name_namespace(field, namespace)),
        Value::Array(items) => items.iter_mut().for_each(|item| name_namespace(item, namespace)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
