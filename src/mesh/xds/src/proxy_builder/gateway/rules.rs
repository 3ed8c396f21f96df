//! Applies the settings of a hostname or a rule, with the Secrets and the authorization services that they name.

use std::collections::HashMap;
use std::sync::Arc;

use model::kinds::mesh_gateway::ADDRESS_HEADERS;
use model::kinds::mesh_http_route::{GatewaySettings, HttpRouteRule, HttpRouteRuleConf, MeshHttpRoute, RouteMatch};
use model::{Fault, FaultReason};
use policy::Policy;

use super::routes::{RouteBuilder, RuleOutbounds};
use crate::envoy::route::{Route, VirtualHost};
use crate::generators::authorization::{build_failing_filter, build_filters, list_protected_headers};
use crate::generators::envoy_builders::protected_headers::ProtectedHeaders;
use crate::generators::gateway::{GatewayFilters, HostRule, ROUTED_ADDRESS_HEADER};
use crate::protocol::Protocol;
use crate::proxy_builder::own_calls::add_authorizer_cluster;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::ListenerResource;
use crate::view::MeshView;

impl RouteBuilder<'_> {
    /// A check that cannot be made refuses all requests. Adds the cluster of the authorization service to `all`.
    pub(super) fn build_filters(&self, settings: &GatewaySettings, all: &mut RuleOutbounds<'_>) -> GatewayFilters {
        let Self { proxy, policy, .. } = *self;
        let mut filters = GatewayFilters::new(settings);
        let mut fail = |filters: &mut GatewayFilters, reason, message: String| {
            all.unapplied.push(Fault::new(&policy.resource.key, reason, message));
            filters.checks.push(build_failing_filter());
        };
        match settings.basic_auth.as_ref().map(|secret| (secret.name(), proxy.view.read_users(policy, secret))) {
            Some((_, Ok(users))) => filters.require_password(users),
            Some((name, Err(why))) => {
                fail(
                    &mut filters,
                    FaultReason::MissingSecret,
                    format!("basicAuth: requests fail: the Secret {name:?} {why}"),
                );
            }
            None => {}
        }
        let Some(conf) = &settings.external_auth else { return filters };
        filters.protected_headers.extend(list_protected_headers(conf).map(str::to_owned));
        match proxy.view.resolve_authorizer(&policy.kri.namespace, conf) {
            Ok(authorizer) => {
                add_authorizer_cluster(proxy, &authorizer, &mut all.set);
                filters.checks.extend(build_filters(&[(Arc::new(conf.clone()), authorizer.name_cluster())], false));
            }
            Err(why) => {
                fail(&mut filters, FaultReason::NoAuthorizationService, format!("externalAuth: requests fail: {why}"));
            }
        }
        filters
    }

    /// `listener` has the routes of the rule.
    pub(super) fn add_rule_filters(
        &self,
        rule: &HttpRouteRuleConf,
        listener: &mut ListenerResource,
        all: &mut RuleOutbounds<'_>,
    ) {
        let mut filters = self.build_filters(&rule.gateway, all);
        // The limit of the hostname would end long streams of a client.
        if listener.protocol == Protocol::Grpc {
            filters.max_body_bytes.get_or_insert(0);
        }
        let mut filter_configs = HashMap::new();
        filters.add_to("route", &mut filter_configs);
        protect_changed_headers(rule).add_to_routes(&mut filter_configs);
        listener.routes_mut().for_each(|route| route.typed_per_filter_config.extend(filter_configs.clone()));
    }
}

/// A hash of the users in the Secrets of a route.
pub(super) fn hash_users(view: &MeshView, policy: &Policy) -> InputsHash {
    let settings = policy.resource.spec().into_iter().flat_map(MeshHttpRoute::list_gateway_settings);
    digest(Vec::from_iter(settings.flat_map(|it| &it.basic_auth).map(|secret| view.read_users(policy, secret).ok())))
}

/// Servers in the style of CGI would read a client's `x_tenant` as the `x-tenant` that the rule sets or removes.
fn protect_changed_headers(rule: &HttpRouteRuleConf) -> ProtectedHeaders {
    let of_filters = rule.filters.iter().flatten().flat_map(|filter| &filter.request_header_modifier);
    let of_backends = rule.backend_refs.iter().flatten().flat_map(|backend| &backend.request_header_modifier);
    let names = of_filters.chain(of_backends).flat_map(|modifier| {
        modifier.set.iter().flatten().map(|header| &header.name).chain(modifier.remove.iter().flatten())
    });
    names.fold(ProtectedHeaders::default(), |all, name| all.with_other_spellings_of_any(name))
}

/// Makes a match of `x-real-ip` or `x-forwarded-for` compare the verified address, instead of what the client has sent.
pub(super) fn match_verified_address(route: &mut Route) {
    let headers = route.r#match.iter_mut().flat_map(|matched| &mut matched.headers);
    for header in headers.filter(|header| ADDRESS_HEADERS.iter().any(|name| header.name.eq_ignore_ascii_case(name))) {
        ROUTED_ADDRESS_HEADER.clone_into(&mut header.name);
    }
}

/// Describes each match of a rule. `hosts` has the routes of each one.
pub(super) fn describe_matches(rule: &HttpRouteRule, hosts: impl Iterator<Item = VirtualHost>) -> Vec<HostRule> {
    let conf = &rule.default;
    let access = conf.describe_access().map(digest);
    let reads_address = GatewayFilters::new(&conf.gateway).reads_address();
    let describe = |(matched, host): (&RouteMatch, VirtualHost)| HostRule {
        matched: matched.clone(),
        routes: host.routes,
        access,
        reads_address,
        is_authorized: conf.gateway.external_auth.is_some(),
        path_change: conf.list_path_changes().last().map(|change| change.kind.clone()),
    };
    rule.matches.iter().zip(hosts).map(describe).collect()
}
