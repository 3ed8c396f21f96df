//! MeshRequestAuthentication: verifies JSON Web Tokens.
//! Touches: the JWT filter and the protected headers of every HTTP filter chain of an inbound, also in plaintext.
//!
//! The keys are part of the filter, so a proxy never calls an issuer. An invalid policy refuses all requests.

pub(super) mod claims;

use std::sync::Arc;

use envoy_types::pb::envoy::config::rbac::v3::rbac::Action as Verdict;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use model::kinds::key_set::{JsonWebKey, JsonWebKeySet};
use model::kinds::mesh_request_authentication::{BEARER, JwtRule, RequestAuthenticationConf, SPACE_DELIMITED_CLAIMS};
use model::registry;

use self::claims::{CLAIMS, has_claim};
use super::tcp_ports::close_named_tcp_ports;
use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::core::{DataSource, data_source::Specifier};
use crate::envoy::http::jwt_authn::v3::jwt_provider::{JwksSourceSpecifier, NormalizePayload};
use crate::envoy::http::jwt_authn::v3::jwt_requirement::RequiresType;
use crate::envoy::http::jwt_authn::v3::requirement_rule::RequirementType;
use crate::envoy::http::jwt_authn::v3::{
    JwtAuthentication, JwtClaimToHeader, JwtHeader, JwtProvider, JwtRequirement, JwtRequirementOrList, RequirementRule,
};
use crate::envoy::http::rbac::v3::Rbac;
use crate::envoy::pack;
use crate::envoy::route::{RouteMatch, route_match::PathSpecifier};
use crate::generators::envoy_builders::predicate::{all_of, any_of, decide, decide_if, first_of};
use crate::generators::envoy_builders::protected_headers::ProtectedHeaders;
use crate::resource_set::{FilterStage, Origin, add_http_filter, route_config_mut};

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_REQUEST_AUTHENTICATION,
    edits: &[(Part::Inbounds, &[Reads::InboundRules])],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    close_named_tcp_ports(edit);
    for listener in edit.set.listeners.values_mut().filter(|listener| listener.origin == Origin::Inbound) {
        let own = listener.address().and_then(|(address, port)| edit.rules.inbound(address, u32::from(port)));
        let Some(own) = own.filter(|own| !own.rules.is_empty()) else { continue };
        let confs = own.rules.iter().map(|rule| edit.unapplied.read(&rule.conf, Some(&rule.origin.policy)));
        let confs = confs.collect::<Option<Vec<_>>>().unwrap_or_default();
        let filter = pack(&build_filter(&confs));
        let audiences = pack(&require_exact_audiences(&confs));
        let headers = confs.iter().flat_map(|conf| &conf.jwt_rules).flat_map(|rule| &rule.output_claim_to_headers);
        let protected = ProtectedHeaders::new(edit.proxy.has_old_envoy).with_names(headers.map(|it| &*it.header));
        for hcm in listener.chains.iter_mut().filter_map(|chain| chain.hcm_mut()) {
            add_http_filter(hcm, FilterStage::Jwt, filter.clone());
            add_http_filter(hcm, FilterStage::Jwt, audiences.clone()).name += ".audiences";
            if let Some(routes) = route_config_mut(hcm) {
                protected.add_to_routes(&mut routes.typed_per_filter_config);
            }
        }
    }
}

/// Without issuers, it refuses all requests.
fn build_filter(confs: &[Arc<RequestAuthenticationConf>]) -> JwtAuthentication {
    let mut providers: Vec<_> = confs.iter().flat_map(|conf| &conf.jwt_rules).map(build_provider).collect();
    let allows_missing = !providers.is_empty() && confs.iter().all(|conf| conf.allow_missing == Some(true));
    if providers.is_empty() {
        providers.push(JwtProvider {
            jwks_source_specifier: Some(build_keys(JsonWebKeySet::default())),
            ..Default::default()
        });
    }
    let require = |what| JwtRequirement { requires_type: Some(what) };
    let by_name = (0..providers.len()).map(|at| RequiresType::ProviderName(at.to_string()));
    let missing = allows_missing.then(|| RequiresType::AllowMissing(Default::default()));
    let requirement = match <[_; 1]>::try_from(Vec::from_iter(by_name.chain(missing).map(require))) {
        Ok([only]) => only,
        Err(requirements) => require(RequiresType::RequiresAny(JwtRequirementOrList { requirements })),
    };
    let rule = RequirementRule {
        r#match: Some(RouteMatch { path_specifier: Some(PathSpecifier::Prefix(String::new())), ..Default::default() }),
        requirement_type: Some(RequirementType::Requires(requirement)),
    };
    let providers = providers.into_iter().enumerate().map(|(at, provider)| (at.to_string(), provider));
    JwtAuthentication { providers: providers.collect(), rules: vec![rule], ..Default::default() }
}

/// Envoy compares audiences without `http://`, `https://` and a final slash, so it would take `orders` for `https://orders`.
fn require_exact_audiences(confs: &[Arc<RequestAuthenticationConf>]) -> Rbac {
    let rules = || confs.iter().flat_map(|conf| &conf.jwt_rules);
    let is_from = |rule: &JwtRule| has_claim(&["iss"], &rule.issuer);
    let accepted = rules().map(|rule| {
        let is_for_us = any_of(rule.audiences.iter().map(|audience| has_claim(&["aud"], audience)).collect());
        decide_if(all_of([is_from(rule)].into_iter().chain(is_for_us).collect()), "audience", Verdict::Allow)
    });
    let refused = any_of(rules().map(is_from).collect()).map(|it| decide_if(it, "audience", Verdict::Deny));
    let on_no_match = Some(Box::new(decide("no-token", Verdict::Allow)));
    let matcher = Matcher { on_no_match, ..first_of(accepted.chain(refused).collect()) };
    Rbac { matcher: Some(matcher), rules_stat_prefix: "audience_".to_owned(), ..Default::default() }
}

fn build_provider(rule: &JwtRule) -> JwtProvider {
    let headers = rule.output_claim_to_headers.iter();
    let headers = headers.map(|it| JwtClaimToHeader {
        header_name: it.header.clone(),
        claim_name: it.claim.clone(),
        ..Default::default()
    });
    JwtProvider {
        issuer: rule.issuer.clone(),
        audiences: rule.audiences.clone(),
        jwks_source_specifier: Some(build_keys(rule.parse_keys())),
        // By default Envoy would also read a token in the query.
        from_headers: vec![JwtHeader { name: "authorization".to_owned(), value_prefix: BEARER.to_owned() }],
        require_expiration: true,
        forward: rule.forward_original_token == Some(true),
        claim_to_headers: headers.collect(),
        payload_in_metadata: CLAIMS.to_owned(),
        normalize_payload_in_metadata: Some(NormalizePayload {
            space_delimited_claims: SPACE_DELIMITED_CLAIMS.map(str::to_owned).into(),
        }),
        ..Default::default()
    }
}

/// Envoy rejects a filter without a readable key, and would then go on without checking tokens. So each set has one more.
fn build_keys(mut set: JsonWebKeySet) -> JwksSourceSpecifier {
    set.keys.push(JsonWebKey::unusable());
    let specifier = Some(Specifier::InlineString(set.to_json()));
    JwksSourceSpecifier::LocalJwks(DataSource { specifier, ..Default::default() })
}
