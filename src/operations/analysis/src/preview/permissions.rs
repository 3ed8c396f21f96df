//! Finds the calls for which the policies of servers decide differently in two views.
//!
//! Each distinct set of rules is checked once for each group of callers that it cannot tell apart. Pairs are in the order before and after.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::{AccessDecision, AccessReason, BrokenCalls, CallChange, Excerpt};
use model::kinds::dataplane::ListenerType;
use model::kinds::matches::{Match, SpiffeIdMatch, SpiffeMatchType};
use model::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry, RequestConditions};
use model::registry::{
    DATAPLANE, KINDS, MESH_EXTERNAL_AUTHORIZATION, MESH_EXTERNAL_SERVICE, MESH_IDENTITY, MESH_TLS,
    MESH_TRAFFIC_PERMISSION,
};
use model::{Change, Kri, sni};
use policy::permissions::PortRole;
use xds::generators::transparent_proxy::NO_SERVICE_PORT;
use xds::view::Details;
use xds::{MeshView, Touched};

use super::wording;
use crate::callers::{WITHOUT_PROXY, is_zone_proxy, matches, named_ids, workload};
use crate::permissions::{CallerIdentity, InboundAccess, identity_of, make_samples};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Caller {
    /// Whether it is not a proxy of this zone.
    pub(super) is_foreign: bool,
    pub(super) name: String,
    pub(super) ids: [Option<String>; 2],
}

impl Caller {
    pub(super) fn without_proxy() -> Self {
        Self { is_foreign: true, name: WITHOUT_PROXY.to_owned(), ids: [None, None] }
    }
}

/// Callers in an order in which those that match the same entries are neighbors.
struct CallerIndex<'a> {
    /// The callers that have one ID in both views, ordered by it.
    stable: Vec<&'a Caller>,
    others: Vec<&'a Caller>,
}

impl<'a> CallerIndex<'a> {
    fn new(callers: &'a BTreeSet<Caller>) -> Self {
        let (mut stable, others): (Vec<_>, _) =
            callers.iter().partition(|it| it.ids[0].is_some() && it.ids[0] == it.ids[1]);
        stable.sort_by_key(|caller| &caller.ids[0]);
        Self { stable, others }
    }

    /// Groups of callers that these matches cannot tell apart.
    fn group<'b>(&self, matches: impl Iterator<Item = &'b Match>) -> Vec<&[&'a Caller]> {
        let mut bounds = BTreeSet::from([0, self.stable.len()]);
        for SpiffeIdMatch { kind, value, .. } in matches.filter_map(|wanted| wanted.spiffe_id.as_ref()) {
            let is_matched = |id: &String| id == value || *kind == SpiffeMatchType::Prefix && id.starts_with(value);
            let start = self.stable.partition_point(|it| it.ids[0].as_ref() < Some(value));
            let count = self.stable[start..].partition_point(|it| it.ids[0].as_ref().is_some_and(is_matched));
            bounds.extend([start, start + count]);
        }
        let ranges = bounds.iter().zip(bounds.iter().skip(1));
        ranges.map(|(start, end)| &self.stable[*start..*end]).chain(self.others.chunks(1)).collect()
    }
}

/// Inbounds that decide alike.
struct Servers {
    access: [InboundAccess; 2],
    server_name: Option<String>,
    names: BTreeSet<String>,
    /// Whether they are listeners of gateways, whose clients have no identity.
    are_gateways: bool,
}

/// A new decision, with examples of its requests unless it is for all of them.
type NewDecision = (AccessDecision, Vec<String>);

const EXAMPLES_MAX: usize = 4;

/// The calls that become denied, and those that become allowed.
pub(super) fn compare(views: [&MeshView; 2], changes: &[Change], touched: &Touched) -> [Excerpt<CallChange>; 2] {
    let (callers, servers) = candidates(views, changes, touched);
    let callers = CallerIndex::new(&callers);
    let mut found = BTreeMap::<_, BTreeSet<String>>::new();
    for servers in servers {
        for (decision, callers) in servers.new_decisions(&callers) {
            found.entry((callers, decision)).or_default().extend(servers.names.iter().cloned());
        }
    }
    let (allowed, denied): (Vec<_>, Vec<_>) = found.into_iter().partition(|((_, (decision, _)), _)| decision.allowed);
    [denied, allowed].map(|list| {
        Excerpt::new(list.into_iter().map(|((callers, (decision, requests)), servers)| CallChange {
            callers: Excerpt::new(callers.into_iter().map(|(_, name)| name.to_owned())),
            servers: Excerpt::new(servers),
            partial: !requests.is_empty() || decision.reason == AccessReason::AllowedInPart,
            message: if requests.is_empty() {
                decision.to_string()
            } else {
                format!("for requests such as {}: {decision}", requests.join(", "))
            },
            decision,
        }))
    })
}

/// Names the cause of denials if a new MeshIdentity ends the default permission, which itself still looks as before.
pub(super) fn explain_end_of_default(views: [&MeshView; 2], denied: &mut [CallChange], broken: &mut [BrokenCalls]) {
    const CAUSE: &str = "; the default permission ends where a MeshIdentity of yours selects a server, and does not return \
                         if you delete that identity, so apply your own permissions first";
    let [before, after] = views.map(|view| {
        let permissions = view.policies().list_kind(MESH_TRAFFIC_PERMISSION).iter();
        Vec::from_iter(permissions.filter_map(|policy| policy.list_excluded()))
    });
    if after.iter().all(|excluded| before.contains(excluded)) {
        return;
    }
    for change in denied.iter_mut().filter(|change| change.decision.reason == AccessReason::NoPermission) {
        broken.iter_mut().filter(|calls| calls.message == change.message).for_each(|calls| calls.message += CAUSE);
        change.message += CAUSE;
    }
}

/// Whether a call is allowed in the first view and denied in the second. They differ by `changes`, which affect `touched`.
pub fn denies_calls(views: [&MeshView; 2], changes: &[Change], touched: &Touched) -> bool {
    let (callers, servers) = candidates(views, changes, touched);
    let callers = CallerIndex::new(&callers);
    servers.iter().any(|servers| servers.new_decisions(&callers).keys().any(|(decision, _)| !decision.allowed))
}

/// The callers and servers between which a decision can change.
fn candidates(views: [&MeshView; 2], changes: &[Change], touched: &Touched) -> (BTreeSet<Caller>, Vec<Servers>) {
    let has = |kind: model::Kind| changes.iter().any(|change| change.key.kind == kind);
    // Identities and policies select a Dataplane by its labels, and by its inbounds and listeners.
    let keeps_access = |name: &str| {
        let [Some(old), Some(new)] = views.map(|view| view.dataplane(name)) else { return true };
        old.labels == new.labels
            && old.spec.inbounds() == new.spec.inbounds()
            && !new.spec.has_listener(ListenerType::ZoneEgress)
    };
    let may_change_ids =
        has(MESH_IDENTITY) || changes.iter().any(|it| it.key.kind == DATAPLANE && !keeps_access(&it.key.name));
    if !may_change_ids && !KINDS.iter().copied().filter(|kind| kind.fails_closed).chain([MESH_TLS]).any(has) {
        return Default::default();
    }
    let callers = callers(views, changes);
    let has_new_id = callers.iter().any(|caller| caller.ids[0] != caller.ids[1]);
    (callers, servers(views, if has_new_id { &Touched::All } else { touched }))
}

impl Servers {
    fn new_decisions<'a>(&self, callers: &CallerIndex<'a>) -> BTreeMap<NewDecision, BTreeSet<(bool, &'a str)>> {
        let mut found = BTreeMap::<_, BTreeSet<_>>::new();
        let entries = || self.access.iter().flat_map(InboundAccess::list_entries);
        let reads_requests = entries().any(|(_, conditions)| conditions.is_some())
            || self.access.iter().any(|access| access.list_authentications().next().is_some());
        let mut compared = BTreeMap::new();
        // Without mTLS on one side, callers with certificates from elsewhere have nothing to compare.
        let has_mtls = self.access.iter().all(|access| access.class().0);
        let is_compared = |caller: &&&Caller| {
            (has_mtls || !caller.is_foreign || caller.ids[0].is_none())
                && (!self.are_gateways || caller.name == WITHOUT_PROXY)
        };
        for group in callers.group(entries().map(|(callers, _)| callers)) {
            let members = group.iter().filter(is_compared);
            let Some(caller) = members.clone().next() else { continue };
            let server_name = self.server_name.as_deref();
            let [old, new] = caller.ids.each_ref().map(|id| CallerIdentity { spiffe_id: id.as_deref(), server_name });
            let decisions = match [self.access[0].accepts(old), self.access[1].accepts(new)] {
                [true, false] | [false, true] => vec![(self.access[1].decide(new), Vec::new())],
                [true, true] if reads_requests => {
                    // Callers that match the same entries get the same decisions.
                    let matched =
                        Vec::from_iter(entries().map(|(callers, _)| [old, new].map(|id| id.matches(callers))));
                    let known = compared.entry((matched, [old, new].map(|id| id.spiffe_id.is_some())));
                    known.or_insert_with(|| self.compare_requests([old, new], entries())).clone()
                }
                [true, true] => self.compare_authorizers(new),
                [false, false] => continue,
            };
            for decision in decisions {
                found.entry(decision).or_default().extend(members.clone().map(|it| (it.is_foreign, it.name.as_str())));
            }
        }
        found
    }

    fn compare_requests<'a>(
        &self,
        caller: [CallerIdentity<'_>; 2],
        entries: impl Iterator<Item = (&'a Match, Option<&'a RequestConditions>)>,
    ) -> Vec<NewDecision> {
        let own = entries.filter(|(callers, _)| caller.iter().any(|id| id.matches(callers) != Some(false)));
        let authentications: Vec<_> = self.access.iter().flat_map(InboundAccess::list_authentications).collect();
        let issuers: Vec<_> = authentications.iter().flat_map(|conf| &conf.jwt_rules).collect();
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for (request, text) in make_samples(&Vec::from_iter(own.filter_map(|(_, conditions)| conditions)), &issuers) {
            let [old, new] = [0, 1].map(|at| self.access[at].decide_request(caller[at], Some(&request)));
            if old.allowed != new.allowed {
                let examples = found.entry(new).or_default();
                examples.extend((examples.len() < EXAMPLES_MAX).then_some(text));
            }
        }
        found.into_iter().chain(self.compare_authorizers(caller[1])).collect()
    }

    /// A new authorization service may deny any request, and a removed one may have.
    fn compare_authorizers(&self, caller: CallerIdentity<'_>) -> Vec<NewDecision> {
        let [before, after] = &self.access;
        let added = after.find_additional_authorizer(before).map(|rule| {
            let reason = AccessReason::Denied;
            let rule = Some(rule.clone());
            let denial = AccessDecision { allowed: false, reason, rule, authorizers: Vec::new() };
            (denial, vec!["those that the authorization service denies".to_owned()])
        });
        let removed = before
            .find_additional_authorizer(after)
            .map(|rule| (after.decide(caller), vec![format!("those that {} {} denies", rule.kind, rule.name)]));
        added.into_iter().chain(removed).collect()
    }
}

/// The workloads of the zone, the services of other zones, the identities in permissions, and clients without a proxy.
/// Some that the changes cannot affect are left out.
pub(super) fn callers(views @ [before, after]: [&MeshView; 2], changes: &[Change]) -> BTreeSet<Caller> {
    let changes_identities = changes.iter().any(|it| it.key.kind == MESH_IDENTITY);
    let written = changes.iter().filter(|it| it.key.kind == DATAPLANE).map(|it| Arc::clone(&it.key.name));
    let changed = if changes_identities { Touched::All } else { Touched::Some(written.collect()) };
    let mut callers = BTreeSet::new();
    let only = list_changed_ids(views, changes);
    for entry in after.sample_workloads(|entry| !changed.contains(entry.name()) && !is_zone_proxy(entry)) {
        let id = identity_of(after, entry);
        if only.as_ref().is_none_or(|only| id.as_ref().is_some_and(|id| only.contains(id))) {
            callers.insert(Caller { is_foreign: false, name: workload(entry), ids: [id.clone(), id] });
        }
    }
    for old in before.list_touched(&changed).into_iter().filter(|entry| !is_zone_proxy(entry)) {
        let Some(new) = after.dataplane(old.name()) else { continue };
        callers.insert(Caller {
            is_foreign: false,
            name: workload(new),
            ids: [identity_of(before, old), identity_of(after, new)],
        });
    }
    let mut others = only.unwrap_or_else(|| list_other_ids(views));
    for id in callers.iter().flat_map(|caller| &caller.ids).flatten() {
        others.remove(id);
    }
    callers.extend(others.into_iter().map(|id| Caller {
        is_foreign: true,
        ids: [Some(id.clone()), Some(id.clone())],
        name: id,
    }));
    callers.insert(Caller::without_proxy());
    callers
}

/// The SPIFFE IDs of the services of other zones, and those in permissions.
fn list_other_ids(views: [&MeshView; 2]) -> BTreeSet<String> {
    let mut ids: BTreeSet<_> = named_ids(views).collect();
    for service in views[1].destinations().filter(|service| !service.is_local) {
        if let Details::Service { spiffe_ids, .. } = &service.details {
            ids.extend(spiffe_ids.iter().cloned());
        }
    }
    ids
}

/// The SPIFFE IDs in the changed permissions; `None` if the changes can affect other callers too.
fn list_changed_ids(views: [&MeshView; 2], changes: &[Change]) -> Option<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for view in views {
        // A server that may not call its authorization service refuses all callers. So does one with an invalid permission.
        if view.policies().for_kind(MESH_EXTERNAL_AUTHORIZATION).is_some() || view.policies().invalid().next().is_some()
        {
            return None;
        }
        for resource in changes.iter().filter_map(|change| view.resource(&change.key)) {
            for wanted in resource.spec::<MeshTrafficPermission>()?.entries().map(PermissionEntry::callers) {
                let id =
                    wanted.spiffe_id.as_ref().filter(|id| id.kind == SpiffeMatchType::Exact && wanted.sni.is_none())?;
                ids.insert(id.value.clone());
            }
        }
    }
    Some(ids)
}

/// The inbounds and egress listeners that these proxies have in both views.
fn servers(views @ [before, after]: [&MeshView; 2], touched: &Touched) -> Vec<Servers> {
    let external = after.destinations().filter(|it| it.key.kind == MESH_EXTERNAL_SERVICE);
    let external: Vec<_> = external.flat_map(|it| it.ports.iter().map(|port| Some(it.port_kri(port)))).collect();
    let by_inbound = services_by_inbound(views);
    let mut classes = BTreeMap::new();
    for old in before.list_touched(touched) {
        let Some(new) = after.dataplane(old.name()) else { continue };
        let former = InboundAccess::all(before, old);
        for (inbound, access) in InboundAccess::all(after, new) {
            let moved = || {
                former
                    .iter()
                    .find(|(key, _)| key.port == inbound.port && new.gateway.is_none())
                    .map(|(_, access)| access)
            };
            let Some(former) = former.get(&inbound).or_else(moved) else { continue };
            let is_egress = new.find_port_role(&inbound) == PortRole::ZoneEgress;
            let services = if is_egress { Some(&external) } else { by_inbound.get(&(&**new.name(), inbound.port)) };
            for service in services.map_or(&[None][..], Vec::as_slice) {
                let server_name = service.as_ref().and_then(|kri| sni::server_name(kri).ok());
                let through =
                    service.as_ref().map(|kri| format!("{} through ", wording::service(kri))).unwrap_or_default();
                let details = service.as_ref().and_then(|kri| after.destination(kri)).map(|it| &it.details);
                let [former, access] = [former, &access].map(|it| it.clone().for_service(details));
                let are_gateways = new.gateway.is_some();
                let class = classes.entry((are_gateways, former.class(), access.class(), server_name.clone()));
                let first = || Servers { access: [former, access], server_name, names: BTreeSet::new(), are_gateways };
                let port =
                    if inbound.port == u32::from(NO_SERVICE_PORT) { "*".to_owned() } else { inbound.port.to_string() };
                class.or_insert_with(first).names.insert(format!("{through}{}:{port}", workload(new)));
            }
        }
    }
    classes.into_values().collect()
}

/// The ports of services, by Dataplane and inbound port; empty unless a permission tells them apart.
fn services_by_inbound(views @ [_, view]: [&MeshView; 2]) -> BTreeMap<(&str, u32), Vec<Option<Kri>>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    if matches(views).flat_map(|wanted| &wanted.sni).any(|name| !sni::is_external(&name.value)) {
        for (service, port) in view.destinations().flat_map(|it| it.ports.iter().map(move |port| (it, port))) {
            for (entry, endpoint) in view.instances_of(service, port) {
                found
                    .entry((&**entry.name(), u32::from(endpoint.port)))
                    .or_default()
                    .push(Some(service.port_kri(port)));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_are_grouped_only_if_no_entry_tells_them_apart() {
        let build = |[old, new]: [&str; 2]| Caller {
            is_foreign: false,
            name: new.to_owned(),
            ids: [old, new].map(|id| Some(id.to_owned())),
        };
        let stable = ["a", "b", "b/1", "b/2", "c", "c2", "d"].map(|id| build([id; 2]));
        let callers = BTreeSet::from_iter(stable.into_iter().chain([build(["a", "new"])]));
        for (entries, expected) in [
            (vec![], "a b b/1 b/2 c c2 d|new"),
            (vec![(SpiffeMatchType::Exact, "c")], "a b b/1 b/2|c|c2 d|new"),
            (vec![(SpiffeMatchType::Prefix, "b/"), (SpiffeMatchType::Prefix, "")], "a b|b/1 b/2|c c2 d|new"),
            (vec![(SpiffeMatchType::Prefix, "b"), (SpiffeMatchType::Exact, "b/1")], "a|b|b/1|b/2|c c2 d|new"),
        ] {
            let to_match = |(kind, id): (_, &str)| Match {
                spiffe_id: Some(SpiffeIdMatch { kind, value: id.to_owned() }),
                sni: None,
            };
            let index = CallerIndex::new(&callers);
            let groups = index.group(Vec::from_iter(entries.into_iter().map(to_match)).iter());
            let names = groups.iter().map(|group| Vec::from_iter(group.iter().map(|it| &*it.name)).join(" "));
            assert_eq!(Vec::from_iter(names).join("|"), expected);
        }
    }
}
