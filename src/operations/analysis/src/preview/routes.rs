//! Describes added and removed routes and filter chains as a whole. Compared by position, they would differ in every field.

use std::collections::BTreeSet;

use api_types::FieldChange;
use model::Kri;
use xds::Redactor;
use xds::envoy::hcm::HttpConnectionManager;
use xds::envoy::listener::filter::ConfigType;
use xds::envoy::listener::{Filter, FilterChain, Listener};
use xds::envoy::route::route::Action;
use xds::envoy::route::{Route, VirtualHost};
use xds::envoy::{pack, unpack};
use xds::generators::gateway::GatewayRefusal;
use xds::names::port_of_cluster;

use super::fields::{redact_text, shortened_value};
use super::wording;
use crate::envoy_config::{RouteClusters, virtual_hosts_mut};
use crate::route_match;

/// Removes the filter chains, virtual hosts and routes that only one of two listeners has. Returns each with the name of its setting.
pub(super) fn take_unpaired([old, new]: [&mut Listener; 2], secrets: &[Redactor]) -> Vec<(String, FieldChange)> {
    let mut unpaired = Unpaired { secrets, found: Vec::new() };
    unpaired.take_items([&mut old.filter_chains, &mut new.filter_chains]);
    let by_position = old.filter_chains.iter_mut().zip(&mut new.filter_chains);
    for (old, new) in by_position.chain(old.default_filter_chain.iter_mut().zip(&mut new.default_filter_chain)) {
        for (old, new) in old.filters.iter_mut().zip(&mut new.filters).filter(|(old, new)| old != new) {
            unpaired.take_from_filters([old, new]);
        }
    }
    unpaired.found
}

struct Unpaired<'a> {
    secrets: &'a [Redactor],
    found: Vec<(String, FieldChange)>,
}

impl Unpaired<'_> {
    fn take_from_filters(&mut self, filters: [&mut Filter; 2]) {
        let [Some(ConfigType::TypedConfig(old)), Some(ConfigType::TypedConfig(new))] =
            filters.map(|filter| &mut filter.config_type)
        else {
            return;
        };
        let [Some(mut before), Some(mut after)] = [&*old, &*new].map(unpack::<HttpConnectionManager>) else { return };
        if let [Some(old_hosts), Some(new_hosts)] = [&mut before, &mut after].map(virtual_hosts_mut) {
            self.take_from_hosts([old_hosts, new_hosts]);
            *old = pack(&before);
            *new = pack(&after);
        }
    }

    fn take_from_hosts(&mut self, [old, new]: [&mut Vec<VirtualHost>; 2]) {
        self.take_items([old, new]);
        for (old, new) in old.iter_mut().zip(new) {
            self.take_items([&mut old.routes, &mut new.routes]);
        }
    }

    fn take_items<T: Item>(&mut self, mut lists: [&mut Vec<T>; 2]) {
        // A list that is added or removed as a whole is one changed field.
        if lists[0] == lists[1] || lists.iter().any(|list| list.is_empty()) {
            return;
        }
        lists.iter_mut().for_each(|list| list.retain(T::is_shown));
        let show = |text: &str| redact_text(text, self.secrets);
        let texts = lists.each_ref().map(|list| Vec::from_iter(list.iter().map(|item| item.describe(show))));
        for (side, list) in lists.into_iter().enumerate() {
            let others: BTreeSet<_> = texts[1 - side].iter().collect();
            for (item, text) in std::mem::take(list).into_iter().zip(&texts[side]) {
                if others.contains(text) {
                    list.push(item);
                } else {
                    let [before, after] = [0, 1].map(|at| (at == side).then(|| shortened_value(text.clone())));
                    self.found.push((T::SETTING.to_owned(), FieldChange { field: T::FIELD.to_owned(), before, after }));
                }
            }
        }
    }
}

/// An item of a list in a listener. Two items are paired if they have the same description.
trait Item: PartialEq {
    const SETTING: &'static str;
    /// The name of the list in JSON.
    const FIELD: &'static str;

    /// Each text of the item passes `show`, which hides secrets.
    fn describe(&self, show: impl Fn(&str) -> String) -> String;

    fn is_shown(&self) -> bool {
        true
    }
}

impl Item for Route {
    const SETTING: &'static str = "route";
    const FIELD: &'static str = "routes";

    /// Such as `/v2/* goes to orders:8080`.
    fn describe(&self, show: impl Fn(&str) -> String) -> String {
        let text = self.r#match.as_ref().map_or_else(|| "*".to_owned(), |it| route_match::describe(it, &show));
        if let Some(Action::DirectResponse(response)) = &self.action {
            return format!("{text} gets status {}", response.status);
        }
        let backend = |name: &str| {
            let name = show(name);
            Kri::parse(port_of_cluster(&name)).map_or(name, |kri| wording::service(&kri))
        };
        let backends = match RouteClusters::from_route(self) {
            RouteClusters::Single(name) => vec![backend(name)],
            RouteClusters::Weighted(all) => all
                .iter()
                .map(|it| format!("{} (weight {})", backend(&it.name), it.weight.unwrap_or_default().value))
                .collect(),
            RouteClusters::Unnamed => return format!("{text} is redirected"),
        };
        format!("{text} goes to {}", backends.join(", "))
    }

    /// The refusals of a gateway follow from its other routes, which are shown.
    fn is_shown(&self) -> bool {
        GatewayRefusal::from_route(self).is_none()
    }
}

impl Item for VirtualHost {
    const SETTING: &'static str = "hostname";
    const FIELD: &'static str = "virtualHosts";

    fn describe(&self, show: impl Fn(&str) -> String) -> String {
        Vec::from_iter(self.domains.iter().map(|domain| show(domain))).join(", ")
    }
}

impl Item for FilterChain {
    const SETTING: &'static str = "filter chain";
    const FIELD: &'static str = "filterChains";

    /// Such as `for plaintext`.
    fn describe(&self, show: impl Fn(&str) -> String) -> String {
        let wanted = self.filter_chain_match.clone().unwrap_or_default();
        let protocol = match wanted.transport_protocol.as_str() {
            "" => "all protocols",
            "raw_buffer" => "plaintext",
            _ if wanted.application_protocols.first().is_some_and(|it| it == "kuma") => "mTLS",
            _ => "TLS",
        };
        // A list of several addresses is compared item by item.
        let address = wanted.prefix_ranges.first().filter(|_| wanted.prefix_ranges.len() == 1);
        let hosts = wanted.server_names.iter().chain(address.map(|range| &range.address_prefix));
        let mut text = format!("for {protocol}");
        text.extend(hosts.map(|host| format!(" to {}", show(host))));
        text.extend(wanted.destination_port.map(|port| format!(" on port {}", port.value)));
        text
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn build_listener(routes: &[&Value]) -> Listener {
        let manager = json!({"routeConfig": {"virtualHosts": [{"domains": ["*"], "routes": routes}]}});
        let config = pack(&xds::json::from_json::<HttpConnectionManager>(&manager).unwrap());
        let filters = vec![Filter { config_type: Some(ConfigType::TypedConfig(config)), ..Filter::default() }];
        Listener { filter_chains: vec![FilterChain { filters, ..FilterChain::default() }], ..Listener::default() }
    }

    #[test]
    fn an_added_route_is_described_without_secrets_and_taken_out() {
        const SECRET: &str = "a-password-of-the-service";
        let mut secrets = Redactor::default();
        secrets.hide(SECRET.as_bytes());
        let kept = json!({"match": {"prefix": "/"}, "route": {"cluster": "a"}});
        let weighted = json!({"clusters": [{"name": "a", "weight": 1}, {"name": "b", "weight": 0}]});
        let with_secret = json!({"path": "/a", "headers": [{"name": "key", "stringMatch": {"exact": SECRET}}]});
        for (added, expected) in [
            (json!({"match": {"path": "/a"}, "directResponse": {"status": 500}}), "/a gets status 500"),
            (
                json!({"match": {"prefix": "/a"}, "route": {"weightedClusters": weighted}}),
                "/a* goes to a (weight 1), b (weight 0)",
            ),
            (json!({"match": with_secret, "redirect": {}}), "/a if header key is [redacted] is redirected"),
        ] {
            let mut old = build_listener(&[&kept]);
            let mut new = build_listener(&[&added, &kept]);
            let found = take_unpaired([&mut old, &mut new], std::slice::from_ref(&secrets));
            let change = FieldChange { field: "routes".to_owned(), before: None, after: Some(expected.to_owned()) };
            assert_eq!(found, [("route".to_owned(), change)]);
            assert_eq!(old, new);
        }
    }
}
