//! Filters of a route: header changes, redirects, rewrites and mirrors.

use std::mem::take;

use model::kinds::mesh_http_route::{
    Filter, FilterType, HeaderKeyValue, HeaderModifier, HttpBackendRef, HttpRouteRuleConf, PathRewrite,
    PathRewriteType, RequestMirror, RequestRedirect, UrlRewrite,
};

use super::matches::Twin;
use super::redirect_port;
use crate::envoy::core::header_value_option::HeaderAppendAction;
use crate::envoy::core::{HeaderValueOption, RuntimeFractionalPercent};
use crate::envoy::matcher::{RegexMatchAndSubstitute, RegexMatcher};
use crate::envoy::route::redirect_action::{PathRewriteSpecifier, RedirectResponseCode, SchemeRewriteSpecifier};
use crate::envoy::route::route::Action;
use crate::envoy::route::route_action::{ClusterSpecifier, HostRewriteSpecifier, RequestMirrorPolicy};
use crate::envoy::route::weighted_cluster::{ClusterWeight, cluster_weight};
use crate::envoy::route::{RedirectAction, Route, RouteAction};
use crate::envoy::types::{FractionalPercent, fractional_percent::DenominatorType};
use crate::generators::envoy_builders::header_option;

/// A filter with its backend resolved.
#[derive(Clone, Debug)]
pub(super) enum RouteFilter<'a> {
    /// Changes headers of requests.
    RequestHeaders(&'a HeaderModifier),
    /// Changes headers of responses.
    ResponseHeaders(&'a HeaderModifier),
    /// Answers with a redirect.
    Redirect(&'a RequestRedirect),
    /// Rewrites host and path for the destination.
    Rewrite(&'a UrlRewrite),
    /// Mirrors requests to this cluster.
    Mirror(&'a RequestMirror, String),
}

impl<'a> RouteFilter<'a> {
    /// Reads a filter. `mirror` returns the cluster of a backend. `None` for filters without effect:
    /// unknown types, missing settings, or a backend that does not exist.
    pub(super) fn resolve(
        filter: &'a Filter,
        mirror: impl FnOnce(&'a RequestMirror) -> Option<String>,
    ) -> Option<Self> {
        match &filter.kind {
            FilterType::RequestHeaderModifier => filter.request_header_modifier.as_ref().map(Self::RequestHeaders),
            FilterType::ResponseHeaderModifier => filter.response_header_modifier.as_ref().map(Self::ResponseHeaders),
            FilterType::RequestRedirect => filter.request_redirect.as_ref().map(Self::Redirect),
            FilterType::UrlRewrite => filter.url_rewrite.as_ref().map(Self::Rewrite),
            FilterType::RequestMirror => {
                let conf = filter.request_mirror.as_ref()?;
                Some(Self::Mirror(conf, mirror(conf)?))
            }
            FilterType::Unknown(_) => None,
        }
    }

    /// Applies a filter to a route. Filters that do not fit the action, such as a mirror on a redirect,
    /// are ignored.
    pub(super) fn apply(&self, route: &mut Route, twin: Twin) {
        match self {
            Self::RequestHeaders(modifier) => {
                if let (Some(host), Some(action)) = (host_of(modifier), route_action(route)) {
                    action.host_rewrite_specifier = Some(HostRewriteSpecifier::HostRewriteLiteral(host.to_owned()));
                }
                drop_removed(&mut route.request_headers_to_add, modifier.remove.as_deref().unwrap_or_default());
                route.request_headers_to_add.extend(added(modifier));
                route.request_headers_to_remove.extend(modifier.remove.iter().flatten().cloned());
            }
            Self::ResponseHeaders(modifier) => {
                drop_removed(&mut route.response_headers_to_add, modifier.remove.as_deref().unwrap_or_default());
                route.response_headers_to_add.extend(added(modifier));
                route.response_headers_to_remove.extend(modifier.remove.iter().flatten().cloned());
            }
            Self::Redirect(redirect) => {
                route.action = Some(Action::Redirect(redirect_action(redirect, twin)));
                redirect_port::take_out(route, redirect);
            }
            Self::Rewrite(rewrite) => {
                if let Some(action) = route_action(route) {
                    apply_rewrite(action, rewrite, twin);
                }
            }
            Self::Mirror(mirror, cluster) => {
                if let (Some(action), Some(policy)) = (route_action(route), mirror_policy(mirror, cluster)) {
                    action.request_mirror_policies.push(policy);
                }
            }
        }
    }
}

/// A weighted cluster that has only the header changes of a backend.
pub(super) fn backend_headers(backend: &HttpBackendRef) -> ClusterWeight {
    let none = HeaderModifier::default();
    let request = backend.request_header_modifier.as_ref().unwrap_or(&none);
    let response = backend.response_header_modifier.as_ref().unwrap_or(&none);
    ClusterWeight {
        host_rewrite_specifier: host_of(request)
            .map(|host| cluster_weight::HostRewriteSpecifier::HostRewriteLiteral(host.to_owned())),
        request_headers_to_add: added(request).collect(),
        request_headers_to_remove: request.remove.clone().unwrap_or_default(),
        response_headers_to_add: added(response).collect(),
        response_headers_to_remove: response.remove.clone().unwrap_or_default(),
        ..Default::default()
    }
}

/// Puts the header changes of a route before those of each backend. Envoy would apply them last, and undo those of a backend.
pub(super) fn move_headers_to_backends(route: &mut Route) {
    let Some(Action::Route(action)) = &mut route.action else { return };
    let Some(ClusterSpecifier::WeightedClusters(weighted)) = &mut action.cluster_specifier else { return };
    let host =
        action.host_rewrite_specifier.take_if(|host| matches!(host, HostRewriteSpecifier::HostRewriteLiteral(_)));
    let request = (take(&mut route.request_headers_to_add), take(&mut route.request_headers_to_remove));
    let response = (take(&mut route.response_headers_to_add), take(&mut route.response_headers_to_remove));
    for backend in &mut weighted.clusters {
        if let Some(HostRewriteSpecifier::HostRewriteLiteral(host)) = host.clone() {
            backend
                .host_rewrite_specifier
                .get_or_insert(cluster_weight::HostRewriteSpecifier::HostRewriteLiteral(host));
        }
        for ((added, removed), add, remove) in [
            (&request, &mut backend.request_headers_to_add, &mut backend.request_headers_to_remove),
            (&response, &mut backend.response_headers_to_add, &mut backend.response_headers_to_remove),
        ] {
            let own = std::mem::replace(add, added.clone());
            drop_removed(add, remove);
            add.extend(own);
            remove.extend_from_slice(removed);
        }
    }
}

/// Drops the headers that a later filter removes. Envoy removes headers before it adds any.
fn drop_removed(added: &mut Vec<HeaderValueOption>, removed: &[String]) {
    let is_removed = |key: &str| removed.iter().any(|name| name.eq_ignore_ascii_case(key));
    added.retain(|option| !option.header.as_ref().is_some_and(|header| is_removed(&header.key)));
}

fn route_action(route: &mut Route) -> Option<&mut RouteAction> {
    match &mut route.action {
        Some(Action::Route(action)) => Some(action),
        Some(_) | None => None,
    }
}

/// The host that a modifier sets. Envoy does not treat it as a header: it decides where the request goes.
fn host_of(modifier: &HeaderModifier) -> Option<&str> {
    modifier.set.iter().flatten().find(|header| header.is_host()).map(|header| header.value.as_str())
}

/// The values that a rule may give the header `Host`.
pub(crate) fn list_written_hosts(rule: &HttpRouteRuleConf) -> impl Iterator<Item = &str> {
    let filters = || rule.filters.iter().flatten();
    let of_backends = rule.backend_refs.iter().flatten().flat_map(|backend| &backend.request_header_modifier);
    let modifiers = filters().flat_map(|filter| &filter.request_header_modifier).chain(of_backends);
    modifiers.filter_map(host_of).chain(filters().filter_map(|filter| filter.url_rewrite.as_ref()?.hostname.as_deref()))
}

fn added(modifier: &HeaderModifier) -> impl Iterator<Item = HeaderValueOption> {
    let option =
        |header: &HeaderKeyValue, action: HeaderAppendAction| header_option(&header.name, &header.value, action);
    let set = modifier
        .set
        .iter()
        .flatten()
        .filter(|header| !header.is_host())
        .map(move |h| option(h, HeaderAppendAction::OverwriteIfExistsOrAdd));
    let add = modifier.add.iter().flatten().map(move |h| option(h, HeaderAppendAction::AppendIfExistsOrAdd));
    set.chain(add)
}

enum PathChange {
    Prefix(String),
    Full(RegexMatchAndSubstitute),
}

/// Replaces whole path segments of a prefix: `/v1/x` becomes `/v2/x`, however many slashes the replacement begins and
/// ends with. An empty replacement removes the prefix. A rewrite without a value has no effect.
fn path_change(rewrite: &PathRewrite, twin: Twin) -> Option<PathChange> {
    let full = |path: &str| {
        PathChange::Full(RegexMatchAndSubstitute {
            pattern: Some(RegexMatcher { regex: ".*".to_owned(), ..Default::default() }),
            // A backslash refers to a group of the expression. Two backslashes stand for one.
            substitution: path.replace('\\', r"\\"),
        })
    };
    match &rewrite.kind {
        PathRewriteType::ReplaceFullPath => rewrite.replace_full_path.as_deref().map(full),
        PathRewriteType::ReplacePrefixMatch => {
            let prefix = format!("/{}", rewrite.replace_prefix_match.as_deref()?.trim_start_matches('/'));
            match twin {
                Twin::Whole => Some(full(&prefix)),
                Twin::Below => Some(PathChange::Prefix(format!("{}/", prefix.trim_end_matches('/')))),
                Twin::None => None,
            }
        }
        PathRewriteType::ReplaceRegexMatch => {
            let (regex, substitution) = rewrite.replace_regex_match.as_ref()?.to_re2();
            let pattern = Some(RegexMatcher { regex, ..Default::default() });
            Some(PathChange::Full(RegexMatchAndSubstitute { pattern, substitution }))
        }
        PathRewriteType::Unknown(_) => None,
    }
}

fn redirect_action(redirect: &RequestRedirect, twin: Twin) -> RedirectAction {
    let code = match redirect.status_code {
        Some(301) => RedirectResponseCode::MovedPermanently,
        Some(303) => RedirectResponseCode::SeeOther,
        Some(307) => RedirectResponseCode::TemporaryRedirect,
        Some(308) => RedirectResponseCode::PermanentRedirect,
        Some(_) | None => RedirectResponseCode::Found,
    };
    let path = redirect.path.as_ref().and_then(|path| path_change(path, twin)).map(|change| match change {
        PathChange::Prefix(prefix) => PathRewriteSpecifier::PrefixRewrite(prefix),
        PathChange::Full(regex) => PathRewriteSpecifier::RegexRewrite(regex),
    });
    RedirectAction {
        host_redirect: redirect.hostname.clone().unwrap_or_default(),
        port_redirect: redirect_port::port(redirect),
        scheme_rewrite_specifier: redirect.scheme.clone().map(SchemeRewriteSpecifier::SchemeRedirect),
        response_code: code.into(),
        path_rewrite_specifier: path,
        ..Default::default()
    }
}

fn apply_rewrite(action: &mut RouteAction, rewrite: &UrlRewrite, twin: Twin) {
    if let Some(hostname) = &rewrite.hostname {
        action.host_rewrite_specifier = Some(HostRewriteSpecifier::HostRewriteLiteral(hostname.clone()));
    }
    // Envoy takes only one of the two, so a later filter replaces an earlier one.
    (action.prefix_rewrite, action.regex_rewrite) = match rewrite.path.as_ref().and_then(|path| path_change(path, twin))
    {
        Some(PathChange::Prefix(prefix)) => (prefix, None),
        Some(PathChange::Full(regex)) => (String::new(), Some(regex)),
        None => return,
    };
}

/// An invalid percentage mirrors nothing, because mirroring everything could overload the destination.
fn mirror_policy(mirror: &RequestMirror, cluster: &str) -> Option<RequestMirrorPolicy> {
    let fraction = match &mirror.percentage {
        None => None,
        Some(percentage) => Some(percent_of(percentage.as_decimal()?)),
    };
    Some(RequestMirrorPolicy {
        cluster: cluster.to_owned(),
        runtime_fraction: fraction
            .map(|fraction| RuntimeFractionalPercent { default_value: Some(fraction), ..Default::default() }),
        ..Default::default()
    })
}

/// A percentage in the largest unit that represents its first four decimals exactly.
fn percent_of(percent: f64) -> FractionalPercent {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to 0..=1000000")]
    let millionths = (percent * 10_000.0).round().clamp(0.0, 1_000_000.0) as u32;
    fractional(millionths)
}

/// The share `part / whole` (`whole` > 0), rounded to millionths.
pub(super) fn share(part: u32, whole: u32) -> FractionalPercent {
    let part = u64::from(part);
    let whole = u64::from(whole.max(1));
    let millionths = (part * 1_000_000 + whole / 2) / whole;
    fractional(u32::try_from(millionths).unwrap_or(1_000_000))
}

fn fractional(millionths: u32) -> FractionalPercent {
    let (numerator, denominator) = match millionths {
        m if m % 10_000 == 0 => (m / 10_000, DenominatorType::Hundred),
        m if m % 100 == 0 => (m / 100, DenominatorType::TenThousand),
        m => (m, DenominatorType::Million),
    };
    FractionalPercent { numerator, denominator: denominator.into() }
}
