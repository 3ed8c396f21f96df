//! Modifications of clusters, listeners and virtual hosts. Each function returns whether anything matched or was added.

use model::kinds::mesh_proxy_patch::{ClusterMod, FilterMatch, ListenerMod, ModOperation, VirtualHostMod};

use super::error::PatchError;
use super::patch::Change;
use super::{is, listener_matches};
use crate::envoy::cluster::Cluster;
use crate::envoy::listener::Listener;
use crate::envoy::route::VirtualHost;
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, ListenerResource, Origin, ResourceSet, route_config_mut};

/// Whether an added resource with this name belongs to the set.
type NameFilter<'a> = &'a dyn Fn(&str) -> bool;

pub(super) fn modify_clusters(
    conf: &ClusterMod,
    takes: NameFilter<'_>,
    set: &mut ResourceSet,
    change: Change<'_>,
) -> Result<bool, PatchError> {
    let matched = conf.matched.as_ref();
    let matches = |cluster: &ClusterResource| {
        is(matched.and_then(|m| m.origin.as_deref()), cluster.origin.as_str())
            && is(matched.and_then(|m| m.name.as_deref()), cluster.name())
    };
    let found = conf.operation == ModOperation::Add || set.clusters.values().any(matches);
    match &conf.operation {
        ModOperation::Add => {
            if takes(change.name::<Cluster>()?) {
                set.add_cluster(ClusterResource::new(Origin::ProxyTemplateModifications, change.read()?));
            }
        }
        ModOperation::Remove => set.clusters.retain(|_, cluster| !matches(cluster)),
        ModOperation::Patch => {
            let names: Vec<_> = set.clusters.values().filter(|c| matches(c)).map(|c| c.name().to_owned()).collect();
            for name in names {
                let Some(cluster) = set.clusters.get(&name).cloned() else { continue };
                let origin = cluster.origin;
                let destination = cluster.destination.clone();
                let protocol = cluster.protocol;
                let patched = change.apply(&cluster.pack())?;
                set.clusters.remove(&name);
                set.add_cluster(ClusterResource::unpack(origin, destination, protocol, patched));
            }
        }
        other => return Err(PatchError::Unsupported(other.clone())),
    }
    Ok(found)
}

pub(super) fn modify_listeners(
    conf: &ListenerMod,
    takes: NameFilter<'_>,
    set: &mut ResourceSet,
    change: Change<'_>,
) -> Result<bool, PatchError> {
    let wanted = conf.matched.as_ref().map(|m| FilterMatch {
        origin: m.origin.clone(),
        name: None,
        listener_name: m.name.clone(),
        listener_tags: m.tags.clone(),
    });
    let matches = |listener: &ListenerResource| listener_matches(wanted.as_ref(), listener);
    let found = conf.operation == ModOperation::Add || set.listeners.values().any(matches);
    match &conf.operation {
        ModOperation::Add => {
            if takes(change.name::<Listener>()?) {
                set.add_listener(ListenerResource::unpack(
                    Origin::MeshProxyPatch,
                    None,
                    Protocol::default(),
                    change.read()?,
                ));
            }
        }
        ModOperation::Remove => set.listeners.retain(|_, listener| !matches(listener)),
        ModOperation::Patch => {
            let names: Vec<_> = set.listeners.values().filter(|l| matches(l)).map(|l| l.name().to_owned()).collect();
            for name in names {
                let Some(listener) = set.listeners.get(&name).cloned() else { continue };
                let origin = listener.origin;
                let destination = listener.destination.clone();
                let protocol = listener.protocol;
                let patched = change.apply(&listener.pack())?;
                set.listeners.remove(&name);
                set.add_listener(ListenerResource::unpack(origin, destination, protocol, patched));
            }
        }
        other => return Err(PatchError::Unsupported(other.clone())),
    }
    Ok(found)
}

pub(super) fn modify_virtual_hosts(
    conf: &VirtualHostMod,
    set: &mut ResourceSet,
    change: Change<'_>,
) -> Result<bool, PatchError> {
    let matched = &conf.matched;
    let matches = |host: &VirtualHost| is(matched.name.as_deref(), &host.name);
    let listeners = set.listeners.values_mut().filter(|l| is(matched.origin.as_deref(), l.origin.as_str()));
    let mut found = false;
    for config in listeners.flat_map(ListenerResource::hcms_mut).filter_map(route_config_mut) {
        if !is(matched.route_configuration_name.as_deref(), &config.name) {
            continue;
        }
        found |= conf.operation == ModOperation::Add || config.virtual_hosts.iter().any(matches);
        match &conf.operation {
            ModOperation::Add => config.virtual_hosts.push(change.read()?),
            ModOperation::Remove => config.virtual_hosts.retain(|host| !matches(host)),
            ModOperation::Patch => {
                for host in config.virtual_hosts.iter_mut().filter(|host| matches(host)) {
                    *host = change.apply(host)?;
                }
            }
            other => return Err(PatchError::Unsupported(other.clone())),
        }
    }
    Ok(found)
}
