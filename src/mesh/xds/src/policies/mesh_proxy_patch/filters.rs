//! Modifications of network filters and HTTP filters. Each function returns whether anything matched.

use model::kinds::mesh_proxy_patch::{FilterMod, ModOperation};

use super::error::PatchError;
use super::patch::{Change, ConfiguredFilter};
use super::{is, listener_matches};
use crate::envoy::hcm::HttpFilter;
use crate::envoy::listener::Filter;
use crate::resource_set::{ListenerResource, NetworkFilter, ResourceSet};

/// Modifies the network filters of all matching listeners.
pub(super) fn modify_network(conf: &FilterMod, set: &mut ResourceSet, change: Change<'_>) -> Result<bool, PatchError> {
    let mut found = false;
    for listener in matching(conf, set) {
        for chain in &mut listener.chains {
            let mut filters: Vec<Filter> =
                std::mem::take(&mut chain.filters).into_iter().map(NetworkFilter::pack).collect();
            let outcome = modify(conf, change, &mut filters, |filter| &filter.name);
            chain.filters = filters.into_iter().map(NetworkFilter::unpack).collect();
            found |= outcome?;
        }
    }
    Ok(found)
}

/// Modifies the HTTP filters of all matching listeners.
pub(super) fn modify_http(conf: &FilterMod, set: &mut ResourceSet, change: Change<'_>) -> Result<bool, PatchError> {
    let mut found = false;
    for listener in matching(conf, set) {
        for hcm in listener.hcms_mut() {
            found |= modify(conf, change, &mut hcm.http_filters, |filter: &HttpFilter| &filter.name)?;
        }
    }
    Ok(found)
}

fn matching<'a>(conf: &'a FilterMod, set: &'a mut ResourceSet) -> impl Iterator<Item = &'a mut ListenerResource> {
    set.listeners.values_mut().filter(|listener| listener_matches(conf.matched.as_ref(), listener))
}

fn modify<T>(
    conf: &FilterMod,
    change: Change<'_>,
    filters: &mut Vec<T>,
    name_of: fn(&T) -> &String,
) -> Result<bool, PatchError>
where
    T: ConfiguredFilter,
{
    let name = conf.matched.as_ref().and_then(|matched| matched.name.as_deref());
    let matches = |filter: &T| is(name, name_of(filter));
    let position = |filters: &[T]| filters.iter().position(&matches);
    let found = matches!(conf.operation, ModOperation::AddFirst | ModOperation::AddLast) || position(filters).is_some();
    match &conf.operation {
        ModOperation::AddFirst => filters.insert(0, change.read()?),
        ModOperation::AddLast => filters.push(change.read()?),
        ModOperation::AddBefore => {
            if let Some(at) = position(filters) {
                filters.insert(at, change.read()?);
            }
        }
        ModOperation::AddAfter => {
            if let Some(at) = position(filters) {
                filters.insert(at + 1, change.read()?);
            }
        }
        ModOperation::Remove => filters.retain(|filter| !matches(filter)),
        ModOperation::Patch => {
            for filter in filters.iter_mut().filter(|filter| matches(filter)) {
                *filter = change.apply_to_config(filter)?;
            }
        }
        other @ (ModOperation::Add | ModOperation::Unknown(_)) => return Err(PatchError::Unsupported(other.clone())),
    }
    Ok(found)
}
