//! Generates the configuration of the affected proxies before and after changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::{BrokenCalls, ClosedConnections, Excerpt, MeshEffect};
use model::kinds::mesh_identity::MeshIdentity;
use model::kinds::references::source_fields;
use model::registry::{DATAPLANE, MESH_EXTERNAL_SERVICE, MESH_IDENTITY};
use model::{Change, Unapplied};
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
    pub unapplied: Vec<(Unapplied, Option<String>)>,
    /// The trust domains that lose a CA.
    pub distrusted: Vec<String>,
    /// The mesh with the changes.
    pub after: MeshView,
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
    metadata: impl Fn(&str) -> Arc<ProxyMetadata>,
    is_online: impl Fn(&str) -> bool,
) -> Result<MeshComparison, JsonError> {
    let (after, touched) = before.fold(changes);
    let views = [before, &after];
    let all: BTreeSet<&str> = views.into_iter().flat_map(MeshView::dataplanes).map(|entry| &**entry.name()).collect();
    let names: Vec<_> = all.iter().copied().filter(|name| touched.contains(name)).collect();
    let held = || changes.iter().map(|change| &change.key).filter(|key| MeshView::holds(before.mesh(), key));
    let is_of_services = held().all(|key| key.kind == DATAPLANE || key.kind.is_destination);
    let written: BTreeSet<_> = held().filter(|key| key.kind == DATAPLANE).map(|key| &*key.name).collect();
    let is_only_caller = |name: &str| is_of_services && !written.contains(name);
    let proxy = |name: &&str| {
        let cache = if is_only_caller(name) { ProxyCache::without_own_parts() } else { ProxyCache::default() };
        ComparedProxy::new(ProxyInputs::new(name, metadata(name)), cache)
    };
    let mut proxies: Vec<_> = names.iter().map(proxy).collect();
    let changes_identities = held().any(|key| key.kind == MESH_IDENTITY);
    // One view after the other: a shared part is dropped with its last user.
    for (side, view) in views.into_iter().enumerate() {
        for proxy in &mut proxies {
            if side == 0 || changes_identities || written.contains(&*proxy.inputs.dataplane) {
                proxy.identify(view);
            }
            proxy.generate(side, view);
        }
    }
    let secrets = views.map(secrets_of);
    let mut differences = Differences::new(&secrets);
    for (number, proxy) in proxies.iter().enumerate() {
        proxy.compare(number, views, &mut differences)?;
    }
    let (changed_proxies, groups) = differences.finish(&names);
    let [denied_calls, allowed_calls] = permissions::compare(views, changes, &touched);
    let (broken_calls, unchecked_calls) = compare_calls(views, changes, &touched, &proxies, &metadata, &secrets);
    let running = proxies.iter().filter(|proxy| proxy.has_changed_listeners() && is_online(&proxy.inputs.dataplane));
    let closed_connections = list_closed_connections(views, running);
    let mut unapplied = new_problems(views, changes, &proxies);
    for (item, _) in &mut unapplied {
        item.message = secrets[1].mask_text(&item.message);
    }
    let distrusted = before.trusted_cas().iter().filter(|(domain, old)| {
        after.trusted_cas().get(*domain).is_none_or(|new| old.iter().any(|ca| !new.contains(ca)))
    });
    Ok(MeshComparison {
        effect: MeshEffect {
            total_proxies: all.len(),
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
    })
}

/// The broken calls, and those whose outcome is unknown. `proxies` are the touched ones.
fn compare_calls(
    views @ [before, after]: [&MeshView; 2],
    changes: &[Change],
    touched: &Touched,
    proxies: &[ComparedProxy],
    metadata: &dyn Fn(&str) -> Arc<ProxyMetadata>,
    secrets: &[Redactor],
) -> (Excerpt<BrokenCalls>, Vec<String>) {
    if !affected_calls::may_change_outcomes(changes) {
        return Default::default();
    }
    let servers = affected_calls::find_changed_servers(after, changes, touched);
    let users = after.users_of(&servers);
    let untouched =
        after.dataplanes().map(|it| it.name()).filter(|name| users.contains(name) && !touched.contains(name));
    let untouched = untouched.map(|name| {
        let mut proxy = ComparedProxy::new(ProxyInputs::new(name, metadata(name)), ProxyCache::without_own_parts());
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
    let mut comparison = CallComparison::new(before, facts, &servers);
    for class in affected_calls::classify_callers(views, callers) {
        comparison.add_class(&class);
    }
    comparison.add_foreign_callers();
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
) -> Vec<(Unapplied, Option<String>)> {
    let changed: BTreeSet<_> = changes.iter().map(|change| &change.key).collect();
    let mut of_mesh = after.unapplied();
    if of_mesh.iter().any(|item| !changed.contains(&item.key)) {
        let known = before.unapplied();
        of_mesh.retain(|item| changed.contains(&item.key) || known.binary_search(item).is_err());
    }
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
