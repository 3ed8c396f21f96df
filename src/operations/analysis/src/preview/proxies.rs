//! Generates the configuration of the affected proxies before and after changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::{BrokenCalls, ClosedConnections, Excerpt, MeshEffect};
use model::kinds::mesh_identity::MeshIdentity;
use model::kinds::references::source_fields;
use model::registry::{DATAPLANE, MESH_EXTERNAL_SERVICE, MESH_IDENTITY};
use model::{Change, Fault, Kri};
use xds::bootstrap::ProxyMetadata;
use xds::json::JsonError;
use xds::{MeshView, ProxyCache, ProxyConfig, ProxyInputs, Redactor, Touched, WorkloadIdentity, generate};

use super::broken_calls::CallComparison;
use super::differences::Differences;
use super::{affected_calls, connections, permissions};
use crate::explain::MeshFacts;

/// A mesh before and after changes.
#[derive(Debug)]
pub struct MeshComparison {
    /// What changes for its proxies. The lists of broken calls are whole until [`super::rank_by_rate`] shortens them.
    pub effect: MeshEffect,
    /// What is not in effect afterwards: new problems, and all of the changed resources. Each has the first proxy that it occurs on,
    /// if it depends on one.
    pub unapplied: Vec<(Fault, Option<String>)>,
    /// The trust domains that lose a CA.
    pub distrusted: Vec<String>,
    /// The mesh with the changes.
    pub after: MeshView,
    /// The proxies that may accept other callers than before.
    pub servers: Touched,
}

/// The effects that a preview reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreviewDetail {
    Everything,
    /// Only the effects on calls and on open connections, and not which proxies change.
    Traffic,
}

/// One proxy, with each pair in the order before and after.
struct ComparedProxy {
    inputs: ProxyInputs,
    /// Keeps the parts that other proxies share.
    cache: ProxyCache,
    identities: [Option<Arc<WorkloadIdentity>>; 2],
    configs: [Option<Arc<ProxyConfig>>; 2],
}

impl ComparedProxy {
    fn new(inputs: ProxyInputs, cache: ProxyCache) -> Self {
        Self { inputs, cache, identities: [None, None], configs: [None, None] }
    }

    fn identify(&mut self, view: &MeshView) {
        let entry = view.dataplane(&self.inputs.dataplane).filter(|entry| view.gets_certificate(entry));
        match entry.map(|entry| WorkloadIdentity::named(view, entry)) {
            None => self.inputs.identity = None,
            Some(Some(new)) if self.inputs.identity.as_deref() != Some(&new) => {
                self.inputs.identity = Some(Arc::new(new))
            }
            // A proxy also keeps its certificate while its MeshIdentity is not ready.
            Some(_) => {}
        }
    }

    fn generate(&mut self, side: usize, view: &MeshView) {
        self.identities[side].clone_from(&self.inputs.identity);
        self.configs[side] = generate(view, &self.inputs, &mut self.cache);
    }

    fn has_changed_problems(&self) -> bool {
        matches!(&self.configs, [Some(before), Some(after)] if before.unapplied != after.unapplied)
    }

    /// Whether a listener for calls is replaced or removed.
    fn has_changed_listeners(&self) -> bool {
        let [Some(before), Some(after)] = &self.configs else { return false };
        xds::split::list_replaced_listeners([before, after]).next().is_some()
    }

    fn compare<'a>(&'a self, number: usize, views: [&MeshView; 2], all: &mut Differences<'a>) -> Result<(), JsonError> {
        let [Some(before), Some(after)] = &self.configs else {
            all.add(
                number,
                if self.configs[0].is_none() { "Dataplane created" } else { "Dataplane deleted" },
                [None, None],
            );
            return Ok(());
        };
        let ids = self.identities.each_ref().map(|identity| identity.as_ref().map(|it| &it.spiffe_id));
        let [old, new] = views.map(|view| {
            view.identity_of(view.dataplane(&self.inputs.dataplane)?)?.spec::<MeshIdentity>()?.provider.as_ref()
        });
        if ids[0] != ids[1] {
            all.add(number, "SPIFFE ID", ids.map(|id| id.cloned()));
        } else if old != new {
            all.add(number, "certificate settings changed", [None, None]);
        }
        all.add_configs(number, [before, after])
    }
}

/// Compares a mesh with itself after these changes. `metadata` returns the node metadata for the name of a Dataplane.
///
/// # Errors
/// If a generated resource cannot be decoded.
pub fn compare(
    before: &MeshView,
    changes: &[Change],
    detail: PreviewDetail,
    metadata: impl Fn(&str) -> Arc<ProxyMetadata>,
    is_online: impl Fn(&str) -> bool,
) -> Result<MeshComparison, JsonError> {
    let (after, touched) = before.fold(changes);
    let views = [before, &after];
    let servers = affected_calls::find_changed_servers(&after, changes, &touched);
    let needs_configs = detail == PreviewDetail::Everything || affected_calls::may_change_outcomes(changes);
    let proxies =
        if needs_configs { generate_touched(views, changes, &touched, &servers, &metadata) } else { Vec::new() };
    let names: Vec<_> = proxies.iter().map(|proxy| &*proxy.inputs.dataplane).collect();
    let secrets = views.map(secrets_of);
    let mut differences = Differences::new(&secrets);
    for (number, proxy) in proxies.iter().enumerate().filter(|_| detail == PreviewDetail::Everything) {
        proxy.compare(number, views, &mut differences)?;
    }
    let (changed_proxies, groups) = differences.finish(&names);
    let [mut denied_calls, allowed_calls] = permissions::compare(views, changes, &touched);
    let untouched = affected_calls::list_untouched_callers(&after, changes, &touched, &servers, &denied_calls);
    let (mut broken_calls, unchecked_calls) =
        compare_calls(views, changes, &untouched, &servers, &proxies, &metadata, &secrets);
    permissions::explain_end_of_default(views, &mut denied_calls.items, &mut broken_calls.items);
    let running = proxies.iter().filter(|proxy| proxy.has_changed_listeners() && is_online(&proxy.inputs.dataplane));
    let unread = if needs_configs { Vec::new() } else { before.list_touched(&touched) };
    let unread = unread.into_iter().map(|entry| entry.name()).filter(|name| is_online(name)).map(|name| {
        let mut proxy = ComparedProxy::new(ProxyInputs::new(name, metadata(name)), ProxyCache::default());
        proxy.identify(before);
        ComparedProxy { identities: [0, 1].map(|_| proxy.inputs.identity.clone()), ..proxy }
    });
    let closed_connections = list_closed_connections(views, running.chain(&Vec::from_iter(unread)));
    let mut unapplied = new_problems(views, changes, &proxies);
    for (item, _) in &mut unapplied {
        item.message = secrets[1].mask_text(&item.message);
    }
    let distrusted = before.trusted_cas().iter().filter(|(domain, old)| {
        after.trusted_cas().get(*domain).is_none_or(|new| old.iter().any(|ca| !new.contains(ca)))
    });
    Ok(MeshComparison {
        effect: MeshEffect {
            total_proxies: before.count_dataplanes()
                + names.iter().filter(|name| before.dataplane(name).is_none()).count(),
            changed_proxies,
            groups,
            broken_calls,
            unchecked_calls,
            denied_calls,
            denied_callers: Excerpt::default(),
            allowed_calls,
            closed_connections,
        },
        unapplied,
        distrusted: distrusted.map(|(domain, _)| domain.clone()).collect(),
        after,
        // The name of a service is in the SNI that its instances check.
        servers: if changes.iter().any(|change| change.key.kind.is_destination) { Touched::All } else { touched },
    })
}

/// The touched proxies by name, with at least the parts of their configurations that can differ.
fn generate_touched(
    views @ [before, after]: [&MeshView; 2],
    changes: &[Change],
    touched: &Touched,
    servers: &BTreeSet<Kri>,
    metadata: &dyn Fn(&str) -> Arc<ProxyMetadata>,
) -> Vec<ComparedProxy> {
    let held: Vec<_> =
        changes.iter().map(|change| &change.key).filter(|key| MeshView::holds(before.mesh(), key)).collect();
    let keeps_own_parts = held.iter().all(|key| ProxyCache::keeps_own_parts(key.kind));
    let changes_identities = held.iter().any(|key| key.kind == MESH_IDENTITY);
    let written: BTreeSet<_> = held.iter().filter(|key| key.kind == DATAPLANE).map(|key| &*key.name).collect();
    let names: BTreeSet<_> =
        views.into_iter().flat_map(|view| view.list_touched(touched)).map(|it| &**it.name()).collect();
    let generate_all = |ports: Option<&Arc<BTreeSet<Kri>>>| {
        let choose_cache = |name: &str| match ports {
            _ if !keeps_own_parts || written.contains(name) => ProxyCache::default(),
            Some(ports) if before.has_same_scope(after, name) => ProxyCache::for_calls_to(ports),
            _ => ProxyCache::without_own_parts(),
        };
        let mut proxies = Vec::from_iter(
            names.iter().map(|name| ComparedProxy::new(ProxyInputs::new(name, metadata(name)), choose_cache(name))),
        );
        // One view after the other: a shared part is dropped with its last user.
        for (side, view) in views.into_iter().enumerate() {
            for proxy in &mut proxies {
                if side == 0 || changes_identities || written.contains(&*proxy.inputs.dataplane) {
                    proxy.identify(view);
                }
                proxy.generate(side, view);
            }
        }
        proxies
    };
    let narrowed =
        affected_calls::find_changed_ports(views, &held, servers).map(|ports| generate_all(Some(&Arc::new(ports))));
    // Only the other outbounds tell whether a problem is new.
    narrowed.filter(|all| !all.iter().any(ComparedProxy::has_changed_problems)).unwrap_or_else(|| generate_all(None))
}

/// The broken calls, and those whose outcome is unknown. `proxies` are the touched ones.
fn compare_calls(
    views @ [before, after]: [&MeshView; 2],
    changes: &[Change],
    untouched: &[&str],
    servers: &BTreeSet<Kri>,
    proxies: &[ComparedProxy],
    metadata: &dyn Fn(&str) -> Arc<ProxyMetadata>,
    secrets: &[Redactor],
) -> (Excerpt<BrokenCalls>, Vec<String>) {
    if !affected_calls::may_change_outcomes(changes) {
        return Default::default();
    }
    let ports = after.find_ports_leading_to(servers).map(Arc::new);
    let untouched = untouched.iter().map(|name| {
        let cache = ports.as_ref().map_or_else(ProxyCache::without_own_parts, ProxyCache::for_calls_to);
        let mut proxy = ComparedProxy::new(ProxyInputs::new(name, metadata(name)), cache);
        proxy.identify(after);
        proxy.generate(1, after);
        proxy.configs[0] = proxy.configs[1].clone();
        proxy
    });
    let untouched: Vec<_> = untouched.collect();
    let callers = proxies
        .iter()
        .chain(&untouched)
        .filter_map(|it| Some((&*it.inputs.dataplane, [it.configs[0].as_deref()?, it.configs[1].as_deref()?])));
    let facts = MeshFacts { view: after, metadata: &|key| metadata(&key.name), caveats: &|_| Vec::new() };
    let classes = affected_calls::classify_callers(views, callers);
    let mut comparison = CallComparison::new(before, facts, servers, &classes);
    classes.iter().for_each(|class| comparison.add_class(class));
    comparison.add_foreign_callers(changes);
    comparison.finish(secrets)
}

/// Generates the configurations again, in the form in which the proxies are sent them.
fn list_closed_connections<'a>(
    views: [&MeshView; 2],
    proxies: impl Iterator<Item = &'a ComparedProxy>,
) -> Vec<ClosedConnections> {
    let delivered = |proxy: &ComparedProxy| ComparedProxy {
        inputs: ProxyInputs::for_delivery(&proxy.inputs.dataplane, Arc::clone(&proxy.inputs.metadata)),
        cache: ProxyCache::without_own_parts(),
        identities: proxy.identities.clone(),
        configs: [None, None],
    };
    let mut proxies: Vec<_> = proxies.map(delivered).collect();
    for (side, view) in views.into_iter().enumerate() {
        for proxy in &mut proxies {
            proxy.inputs.identity.clone_from(&proxy.identities[side]);
            proxy.generate(side, view);
        }
    }
    let pairs =
        proxies.iter().filter_map(|it| Some((&it.inputs, [it.configs[0].as_deref()?, it.configs[1].as_deref()?])));
    connections::list_closed(&pairs.collect::<Vec<_>>())
}

/// Includes inline values, because a MeshProxyPatch can copy them into any field.
fn secrets_of(view: &MeshView) -> Redactor {
    let mut secrets = view.redactor();
    for field in view.list_kind(MESH_EXTERNAL_SERVICE).flat_map(|service| source_fields(&service.spec)) {
        let Some(inline) = &field.source.insecure_inline else { continue };
        secrets.hide(inline.value.as_bytes());
        secrets.hide(field.takes.take(inline.value.as_bytes()).unwrap_or_default().as_bytes());
    }
    secrets
}

fn new_problems(
    [before, after]: [&MeshView; 2],
    changes: &[Change],
    proxies: &[ComparedProxy],
) -> Vec<(Fault, Option<String>)> {
    let changed: BTreeSet<_> = changes.iter().map(|change| &change.key).collect();
    let of_mesh = after.list_newly_unapplied(before, changes);
    let mut listed: BTreeSet<_> = of_mesh.iter().map(|item| (item.key.clone(), item.reason)).collect();
    let mut found: Vec<_> = of_mesh.into_iter().map(|item| (item, None)).collect();
    for proxy in proxies {
        let [known, all] = proxy.configs.each_ref().map(|config| config.as_ref().map_or(&[][..], |it| &it.unapplied));
        for item in all.iter().filter(|item| changed.contains(&item.key) || !known.contains(item)) {
            if listed.insert((item.key.clone(), item.reason)) {
                found.push((item.clone(), Some(proxy.inputs.dataplane.to_string())));
            }
        }
    }
    found
}
