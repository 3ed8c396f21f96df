//! What a listener checks before it routes a request.

use std::collections::BTreeSet;

use api_types::RequestVerdict::{Allowed, Denied, Failed, Unknown};
use api_types::{EffectiveValue, GatewayStep, RequestVerdict};
use model::Timestamp;
use model::kinds::mesh_gateway::{ClientValidationMode, GatewayListener};
use model::registry::{MESH_FAULT_INJECTION, MESH_RATE_LIMIT};
use policy::{InboundKey, RuleOrigin};
use xds::generators::gateway::GatewayRefusal;
use xds::view::GatewayEntry;

use super::certificates::check_certificates;
use crate::envoy_config::TerminalFilter;
use crate::explain::generated::Configured;
use crate::explain::matching::{Regexes, SampleRequest};
use crate::explain::values::{collect_for_gateway_hostname, collect_for_inbound};
use crate::permissions::{CallerIdentity, InboundAccess};

pub(in crate::explain) fn build_step(label: &str, verdict: RequestVerdict, message: impl Into<String>) -> GatewayStep {
    GatewayStep { label: label.to_owned(), message: message.into(), verdict, values: Vec::new() }
}

fn identify(listener: &GatewayListener) -> InboundKey {
    InboundKey { address: listener.hostname().into(), port: listener.port.into() }
}

pub(super) fn describe_listener(proxy: &Configured<'_>, listener: &GatewayListener) -> GatewayStep {
    let name = listener.section_name();
    let hostname = listener.hostname();
    let protocol = &listener.protocol;
    let condition = if listener.proxy_protocol { ", only with the PROXY protocol" } else { "" };
    let mut step =
        build_step("Port", Allowed, format!("the listener {name} accepts {protocol} for {hostname}{condition}"));
    for kind in [MESH_RATE_LIMIT, MESH_FAULT_INJECTION] {
        let all = proxy.rules(kind).inbound;
        let rules = all.get(&identify(listener)).into_iter().flat_map(|it| &it.rules);
        step.values.extend(collect_for_inbound(kind, rules.filter(|it| it.matched.is_none())));
    }
    step
}

pub(super) fn check_handshake(
    gateway: &GatewayEntry,
    listener: &GatewayListener,
    host: &str,
    now: Timestamp,
) -> Vec<GatewayStep> {
    let Some(tls) = listener.terminated_tls() else {
        return Vec::from_iter(
            listener.uses_tls().then(|| build_step("TLS", Allowed, "it is passed through to the application")),
        );
    };
    let of_server = check_certificates(gateway, tls, host, now);
    let of_client = tls.client_validation.as_ref().and_then(|validation| {
        let name = validation.ca.name();
        let is_required = matches!(validation.mode, None | Some(ClientValidationMode::Required));
        match gateway.client_cas.get(name)? {
            Err(why) => Some((Failed, format!("the handshake fails: the Secret {name:?} {why}"))),
            Ok(_) => is_required
                .then(|| (Unknown, format!("the client needs a certificate from a CA in the Secret {name:?}"))),
        }
    });
    [of_server].into_iter().chain(of_client).map(|(verdict, message)| build_step("TLS", verdict, message)).collect()
}

/// Whether the gateway refuses the request for its form. `filter` is the connection manager for its host.
pub(super) fn check_form(filter: &TerminalFilter, request: &SampleRequest) -> Option<GatewayStep> {
    let selected = request.without_path_parameters().select(filter, &Regexes::default())?;
    let refusal = selected.iter().find_map(|(route, _)| GatewayRefusal::from_route(route))?;
    Some(build_step("HTTP", Failed, format!("the gateway answers 400: {:?}", refusal.describe())))
}

/// The settings that routes have for all requests to a hostname; `None` if there are none.
pub(super) fn describe_hostname(items: &[RuleOrigin], host: &str) -> Option<GatewayStep> {
    let values =
        Vec::from_iter(items.iter().flat_map(|item| collect_for_gateway_hostname(&item.policy, item.rule_index)));
    let step = build_step("Hostname", Allowed, format!("these settings apply to all requests for {host}"));
    (!values.is_empty()).then_some(GatewayStep { values, ..step })
}

/// Describes the checks that a client must pass, according to the values of a hostname and a rule.
pub(super) fn describe_checks<'a>(values: impl Iterator<Item = &'a EffectiveValue>) -> Option<GatewayStep> {
    let conditions = BTreeSet::from_iter(values.filter_map(|value| match value.field.split('.').next()? {
        "allowedAddresses" => Some("the address of the client must be in allowedAddresses"),
        "deniedAddresses" => Some("the address of the client must not be in deniedAddresses"),
        "basicAuth" => Some("the client needs a password from the Secret in basicAuth"),
        "externalAuth" => Some("the service in externalAuth of the route must allow each request"),
        _ => None,
    }));
    (!conditions.is_empty()).then(|| build_step("Access", Unknown, Vec::from_iter(conditions).join("; ")))
}

/// Tokens and authorization services; `None` if the listener has neither. It removes the token that the gateway does not forward.
pub(super) fn check_access(
    proxy: &Configured<'_>,
    listener: &GatewayListener,
    request: &mut SampleRequest,
) -> Option<GatewayStep> {
    let access = InboundAccess::all(proxy.view(), proxy.entry).remove(&identify(listener))?;
    let arriving = request.to_arriving();
    let decision = access.decide_request(CallerIdentity::default(), Some(&arriving));
    if !decision.allowed {
        return Some(build_step("Access", Denied, decision.to_string()));
    }
    let mut conditions = Vec::new();
    if let Some(issuer) = access.find_issuer(&arriving) {
        conditions.push("the token is accepted if it has a valid signature and has not expired".to_owned());
        if issuer.forward_original_token != Some(true) {
            request.headers.remove("authorization");
            conditions.push("without forwardOriginalToken, the backend does not get it".to_owned());
        }
    }
    conditions.extend(decision.authorizers.iter().map(|rule| format!("the service of {rule} must allow each request")));
    let verdict = if decision.depends_on_request() { Unknown } else { Allowed };
    (!conditions.is_empty()).then(|| build_step("Access", verdict, conditions.join("; ")))
}
