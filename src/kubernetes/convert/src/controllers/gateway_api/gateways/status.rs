//! The status of a Gateway and of its ListenerSets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::Labels;

use super::super::conditions::{Conditions, ReferenceError, StatusCondition};
use super::super::route_objects::{GATEWAY_GROUP, HttpRouteView};
use super::infrastructure::{DeploymentView, find_outage, list_addresses};
use super::listeners::{GatewayLayout, Listener, ListenerParent};
use super::mesh_gateway::{ConvertedGateway, ListenerErrors};
use super::objects::{GatewayView, GatewayViewStatus, ListenerStatus, StatusAddress, SupportedKind};
use crate::objects::ServiceView;

/// The limit of the CRD.
const ADDRESSES_MAX: usize = 16;

/// What became of a [`ConvertedGateway`].
#[derive(Default)]
pub struct GatewayObservations<'a> {
    /// Why some of its objects are not stored.
    pub write_error: Option<String>,
    pub service: Option<&'a ServiceView>,
    pub deployment: Option<&'a DeploymentView>,
    /// For each parent of the layout, the routes that refer to its name, with the labels of their namespaces.
    pub routes: Vec<Vec<(&'a HttpRouteView, &'a Labels)>>,
}

/// The status that a Gateway or ListenerSet should have.
pub struct GatewayStatusUpdate<'a> {
    pub object: &'a GatewayView,
    /// `None` if it has that already.
    pub status: Option<GatewayViewStatus>,
    /// The most specific reason why it does not work as written.
    pub error: Option<String>,
}

impl ConvertedGateway {
    /// One update for each parent of the layout. `now` is the time in RFC 3339 format.
    pub fn report<'a>(
        &self,
        layout: &'a GatewayLayout,
        seen: &GatewayObservations<'_>,
        now: &str,
    ) -> Vec<GatewayStatusUpdate<'a>> {
        let addresses = seen.service.map(list_addresses).unwrap_or_default();
        let invalid = self.refusal.as_ref().map(|why| ReferenceError::new("Invalid", &why.message));
        let not_stored = seen.write_error.as_ref().map(|why| ReferenceError::new("NoResources", why));
        let outage = invalid.or(not_stored).or_else(|| find_outage(&layout.gateway, &addresses, seen.deployment));
        let pending = outage.as_ref().map(|_| ReferenceError::new("Pending", "the Gateway is not programmed"));
        let mut updates = Vec::new();
        for (index, ((object, parent), errors)) in layout.parents.iter().zip(&self.listeners).enumerate() {
            let new = Conditions { previous: &object.status.conditions, generation: object.metadata.generation, now };
            let (mut status, error) = if index == 0 {
                (
                    self.describe_gateway(layout, &new, &addresses, outage.as_ref()),
                    outage.as_ref().or(self.unresolved.as_ref()),
                )
            } else {
                (self.describe_set(parent, errors, &new, pending.as_ref()), parent.listeners.as_ref().err())
            };
            status.conditions = new.complete(status.conditions);
            let counts = count_routes(parent, seen.routes.get(index).map_or(&[], Vec::as_slice));
            let listeners = || parent.listeners.iter().flatten().zip(errors);
            status.listeners = listeners()
                .map(|(it, errors)| describe_listener(it, errors, &counts, &object.status, &new, pending.as_ref()))
                .collect();
            let of_listener = listeners().find_map(|(it, errors)| {
                Some(format!(
                    "listener {}: {}",
                    it.spec.name,
                    errors.unresolved.as_ref().or(errors.closed.as_ref())?.message
                ))
            });
            let error = of_listener.or(error.map(|it| it.message.clone()));
            updates.push(GatewayStatusUpdate { object, status: (status != object.status).then_some(status), error });
        }
        updates
    }

    fn describe_gateway(
        &self,
        layout: &GatewayLayout,
        new: &Conditions<'_>,
        addresses: &[&str],
        outage: Option<&ReferenceError>,
    ) -> GatewayViewStatus {
        let own = &self.listeners[0];
        let closed = (!self.listeners.iter().any(|it| is_any_open(it)))
            .then(|| ReferenceError::new("Invalid", "no listener is valid"));
        let of_listeners = own
            .iter()
            .find_map(|it| Some(ReferenceError::new("ListenersNotResolved", &it.unresolved.as_ref()?.message)));
        let mut conditions = vec![
            build_accepted(new, self.refusal.as_ref(), own),
            new.true_unless("Programmed", outage.or(closed.as_ref())),
            new.true_unless("ResolvedRefs", self.unresolved.as_ref().or(of_listeners.as_ref())),
        ];
        let all = layout.parents.iter().flat_map(|(_, parent)| parent.listeners.iter().flatten());
        if all
            .filter_map(|it| layout.gateway.spec.tls.frontend.find_validation(it.spec.port))
            .any(|it| it.is_insecure())
        {
            let message = "clients without a valid certificate are accepted";
            conditions.push(new.build("InsecureFrontendValidationMode", true, "ConfigurationChanged", message));
        }
        let addresses = addresses.iter().take(ADDRESSES_MAX).map(|address| {
            let kind = if address.parse::<IpAddr>().is_ok() { "IPAddress" } else { "Hostname" };
            StatusAddress { kind: kind.to_owned(), value: (*address).to_owned() }
        });
        let sets = self.listeners.iter().skip(1).filter(|it| self.refusal.is_none() && is_any_open(it)).count();
        GatewayViewStatus {
            conditions,
            listeners: Vec::new(),
            addresses: Some(addresses.collect()),
            attached_listener_sets: Some(sets),
        }
    }

    fn describe_set(
        &self,
        set: &ListenerParent,
        errors: &[ListenerErrors],
        new: &Conditions<'_>,
        pending: Option<&ReferenceError>,
    ) -> GatewayViewStatus {
        let refusal = match &set.listeners {
            Err(error) => Some(error.clone()),
            Ok(_) if !is_any_open(errors) => Some(ReferenceError::new("ListenersNotValid", "no listener is valid")),
            Ok(_) => {
                self.refusal.as_ref().map(|_| ReferenceError::new("ParentNotAccepted", "the Gateway is not accepted"))
            }
        };
        let programmed = new.true_unless("Programmed", refusal.as_ref().or(pending));
        GatewayViewStatus {
            conditions: vec![build_accepted(new, refusal.as_ref(), errors), programmed],
            ..GatewayViewStatus::default()
        }
    }
}

fn is_any_open(listeners: &[ListenerErrors]) -> bool {
    listeners.iter().any(|it| it.closed.is_none())
}

fn build_accepted(
    new: &Conditions<'_>,
    refusal: Option<&ReferenceError>,
    listeners: &[ListenerErrors],
) -> StatusCondition {
    if refusal.is_none() && listeners.iter().any(|it| it.refusal.is_some()) {
        return new.build("Accepted", true, "ListenersNotValid", "some listeners are not valid");
    }
    new.true_unless("Accepted", refusal)
}

/// The number of accepted routes, by the name of the listener.
fn count_routes<'a>(parent: &'a ListenerParent, routes: &[(&HttpRouteView, &Labels)]) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for (route, labels) in routes {
        let references =
            route.accepting_parents().into_iter().filter(|it| parent.is_named(it, &route.metadata.namespace));
        let listeners = references.flat_map(|it| parent.select_listeners(route, &it, labels).unwrap_or_default());
        for name in BTreeSet::from_iter(listeners.map(|it| &*it.spec.name)) {
            *counts.entry(name).or_default() += 1;
        }
    }
    counts
}

fn describe_listener(
    listener: &Listener,
    errors: &ListenerErrors,
    counts: &BTreeMap<&str, usize>,
    stored: &GatewayViewStatus,
    of_parent: &Conditions<'_>,
    pending: Option<&ReferenceError>,
) -> ListenerStatus {
    let name = &*listener.spec.name;
    let previous = stored.listeners.iter().find(|it| it.name == name).map_or(&[][..], |it| &it.conditions);
    let new = Conditions { previous, ..*of_parent };
    let mut conditions = vec![
        new.true_unless("Accepted", errors.refusal.as_ref()),
        new.true_unless("Programmed", errors.closed.as_ref().or(pending)),
        new.true_unless("ResolvedRefs", errors.unresolved.as_ref()),
    ];
    let conflict = errors.refusal.as_ref().filter(|it| matches!(it.reason, "HostnameConflict" | "ProtocolConflict"));
    conditions.extend(conflict.map(|it| new.build("Conflicted", true, it.reason, &it.message)));
    let kinds = listener
        .list_kinds()
        .map(|kind| SupportedKind { group: GATEWAY_GROUP.to_owned(), kind: kind.name().to_owned() });
    let attached_routes = counts.get(name).copied().unwrap_or_default();
    ListenerStatus {
        name: name.to_owned(),
        supported_kinds: kinds.collect(),
        attached_routes,
        conditions: new.complete(conditions),
    }
}
