//! Serves Envoy's subscriptions to the filters and routes of a renamed listener with those of its successor.

use std::collections::{BTreeMap, BTreeSet};

use model::envoy::on_demand::is_service_in_mesh;

use super::shell::{rename, split_part};
use crate::messages::{DiscoveryRequest, DiscoveryResponse, ResourceId};

/// The subscriptions of Envoy, and the names that the control plane has for them.
#[derive(Default)]
pub(super) struct PartNames {
    /// The control plane's name of each renamed listener, by the one in Envoy's subscriptions.
    renames: BTreeMap<String, String>,
    /// Envoy's names for the parts of services, by the types that it has requested on this stream.
    subscribed: BTreeMap<String, BTreeSet<String>>,
}

impl PartNames {
    pub(super) fn open_stream(&mut self) {
        self.subscribed.clear();
    }

    pub(super) fn has_renames(&self) -> bool {
        !self.renames.is_empty()
    }

    pub(super) fn is_renamed(&self, listener: &str) -> bool {
        self.renames.contains_key(listener)
    }

    /// Serves the parts that Envoy names after `listener` with those of `source`. Returns the requests for the control plane.
    pub(super) fn redirect(&mut self, listener: &str, source: &str) -> Vec<DiscoveryRequest> {
        let previous = self.renames.remove(listener).unwrap_or_else(|| listener.to_owned());
        self.renames.extend((listener != source).then(|| (listener.to_owned(), source.to_owned())));
        let mut requests = Vec::new();
        for (type_url, names) in self.subscribed.iter().filter(|_| previous != source) {
            let roles = list_roles(names, listener);
            let subscribe = Vec::from_iter(roles.clone().map(|role| [source, role].concat()));
            let former = roles.map(|role| [&previous, role].concat());
            let unsubscribe = former.filter(|name| self.list_readers(type_url, name).is_empty()).collect();
            if !subscribe.is_empty() {
                requests.push(DiscoveryRequest {
                    type_url: type_url.clone(),
                    subscribe,
                    unsubscribe,
                    ..Default::default()
                });
            }
        }
        requests
    }

    /// Records a request of Envoy for filters or routes, and gives it the names of the control plane.
    pub(super) fn translate_request(&mut self, request: &mut DiscoveryRequest) {
        let names = self.subscribed.entry(request.type_url.clone()).or_default();
        names.extend(request.subscribe.iter().filter(|name| is_service_in_mesh(name)).cloned());
        request.unsubscribe.iter().for_each(|name| _ = names.remove(name));
        if !self.has_renames() {
            return;
        }
        let ended = Vec::from_iter(request.unsubscribe.iter().map(|name| split_part(name).0.to_owned()));
        let translate = |names: &[String]| BTreeSet::from_iter(names.iter().map(|name| self.find_source(name)));
        request.subscribe = translate(&request.subscribe).into_iter().collect();
        let unsubscribe = translate(&request.unsubscribe).into_iter();
        request.unsubscribe =
            unsubscribe.filter(|name| self.list_readers(&request.type_url, name).is_empty()).collect();
        // The copies of a part may have different versions, so the control plane sends it again.
        let is_involved =
            |listener| self.is_renamed(listener) || self.renames.values().any(|source| source == listener);
        let involved =
            Vec::from_iter(request.initial_versions.keys().filter(|it| is_involved(split_part(it).0)).cloned());
        involved.iter().for_each(|name| _ = request.initial_versions.remove(name));
        for listener in ended {
            if self.subscribed.values().all(|names| list_roles(names, &listener).next().is_none()) {
                self.renames.remove(&listener);
            }
        }
    }

    /// Replaces each filter or routes by a copy for each of Envoy's names for them.
    pub(super) fn translate_response(&self, response: &mut DiscoveryResponse) {
        let list_names = |name: String| {
            if is_service_in_mesh(&name) { self.list_readers(&response.type_url, &name) } else { vec![name] }
        };
        let copies = response.resources.iter().flat_map(|resource| {
            list_names(ResourceId::read(resource).name).into_iter().map(|name| rename(resource, &name))
        });
        let resources = copies.collect();
        response.removed = std::mem::take(&mut response.removed).into_iter().flat_map(list_names).collect();
        response.resources = resources;
    }

    fn find_source(&self, part: &str) -> String {
        let (listener, role) = split_part(part);
        [self.renames.get(listener).map_or(listener, String::as_str), role].concat()
    }

    /// Envoy's subscriptions that a part of the control plane serves.
    fn list_readers(&self, type_url: &str, part: &str) -> Vec<String> {
        let (source, role) = split_part(part);
        let renamed = self.renames.iter().filter(|(_, to)| *to == source).map(|(listener, _)| listener.as_str());
        let names =
            renamed.chain((!self.is_renamed(source)).then_some(source)).map(|listener| [listener, role].concat());
        names.filter(|name| self.subscribed.get(type_url).is_some_and(|all| all.contains(name))).collect()
    }
}

/// The ends of the names of a listener's parts.
fn list_roles<'a>(names: &'a BTreeSet<String>, listener: &'a str) -> impl Iterator<Item = &'a str> + Clone {
    let near = names.range(listener.to_owned()..).take_while(move |name| name.starts_with(listener));
    near.map(|name| split_part(name)).filter(move |(of, _)| *of == listener).map(|(_, role)| role)
}
