//! Makes Envoy write a line for each call, from which `kuma-dp` builds its reports. It follows the patches, so none removes it.

use call_stats::{CallSide, CallerField, GATEWAY_PORT_PREFIX, LOG_PATH, LogFormat, OTHER_PORTS, PENDING_INTERVAL_S};
use envoy_types::pb::envoy::data::accesslog::v3::AccessLogType;
use envoy_types::pb::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use envoy_types::pb::envoy::extensions::access_loggers::file::v3::file_access_log::AccessLogFormat;

use crate::bootstrap::{Feature, ProxyMetadata};
use crate::envoy::accesslog::access_log_filter::FilterSpecifier;
use crate::envoy::accesslog::{AccessLog, AccessLogFilter, AndFilter, LogTypeFilter, access_log};
use crate::envoy::core::substitution_format_string::Format;
use crate::envoy::core::{DataSource, SubstitutionFormatString, data_source};
use crate::envoy::hcm::http_filter::ConfigType;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter};
use crate::envoy::http::ext_authz::v3::ExtAuthz;
use crate::envoy::http::router::v3::Router;
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::tcp_proxy::tcp_proxy::ClusterSpecifier;
use crate::envoy::{pack, seconds, unpack};
use crate::generators::envoy_builders::ensure_tls_inspector;
use crate::generators::gateway::FAILURE_NAMESPACE;
use crate::names::{NO_DESTINATION_INBOUND, PASSTHROUGH_INBOUND, PASSTHROUGH_OUTBOUND};
use crate::policies::failover::marked_failures::has_response_flag;
use crate::resource_set::{FilterStage, ListenerResource, Origin, ResourceSet};

/// Stands for the port that a connection has called.
const LOCAL_PORT: &str = "%DOWNSTREAM_LOCAL_PORT%";
/// Stands for the outside host that a caller has asked for. Many hosts can share one address.
const SERVER_NAME: &str = "%REQUESTED_SERVER_NAME%";

/// A zone ingress logs nothing: it cannot read the calls, and their callers report how they fare through it.
pub(super) fn add_loggers(set: &mut ResourceSet, metadata: &ProxyMetadata, has_declared_ports_only: bool) {
    for listener in set.listeners.values_mut() {
        if has_declared_ports_only && listener.name().starts_with(PASSTHROUGH_INBOUND) {
            log_other_addresses(listener);
            continue;
        }
        let (side, port) = match (listener.origin, &listener.destination, listener.address()) {
            (Origin::Outbound, Some(destination), _) => (CallSide::Outbound, destination.to_string()),
            (Origin::Inbound, _, Some((_, port))) => (CallSide::Inbound, port.to_string()),
            (Origin::Egress, ..) => (CallSide::Egress, String::new()),
            // Its TCP proxies come from outbounds, and have their loggers.
            (Origin::Gateway, _, Some((_, port))) => {
                let port = format!("{GATEWAY_PORT_PREFIX}{port}");
                listener.hcms_mut().for_each(|hcm| log_requests(hcm, CallSide::Outbound, &port, None));
                continue;
            }
            (Origin::DirectAccess, ..) => (CallSide::Passthrough, String::new()),
            _ if listener.name().starts_with(PASSTHROUGH_OUTBOUND) && metadata.has(Feature::LossReports) => {
                (CallSide::Passthrough, SERVER_NAME.to_owned())
            }
            _ if listener.name().starts_with(PASSTHROUGH_OUTBOUND) => (CallSide::Passthrough, String::new()),
            _ if listener.name().starts_with(PASSTHROUGH_INBOUND) => (CallSide::Inbound, OTHER_PORTS.to_owned()),
            _ => continue,
        };
        if side == CallSide::Passthrough {
            let filter = Some(has_response_flag(&["NR"]));
            listener
                .listener
                .access_log
                .push(AccessLog { filter, ..build_logger(LogFormat::Unmatched, side, &port, None) });
        }
        // A TCP proxy logs a failed handshake itself, but an HTTP connection manager logs only requests.
        let is_strict =
            listener.origin == Origin::Inbound && listener.chains.iter().all(|chain| chain.terminates_tls());
        if is_strict && listener.hcms_mut().next().is_some() {
            listener.listener.access_log.push(build_logger(LogFormat::Handshake, side, &port, None));
        }
        // Only a permissive port passes a silent client on.
        let is_permissive = side == CallSide::Inbound && listener.listener.continue_on_listener_filters_timeout;
        if is_permissive && !listener.protocol.is_http() && metadata.has(Feature::LossReports) {
            let logger = build_logger(LogFormat::EarlyClose, side, LOCAL_PORT, Some(CallerField::Address));
            listener.listener.access_log.push(logger);
        }
        let logs_server_name = listener.origin == Origin::Inbound && metadata.has(Feature::LossReports);
        if logs_server_name && is_strict {
            ensure_tls_inspector(&mut listener.listener.listener_filters);
        }
        let with_tls = if logs_server_name { CallerField::SpiffeIdWithServerName } else { CallerField::SpiffeId };
        for chain in listener.chains.iter_mut().filter(|chain| port != OTHER_PORTS || chain.terminates_tls()) {
            let caller = if chain.terminates_tls() { with_tls } else { CallerField::Address };
            let caller = matches!(side, CallSide::Inbound | CallSide::Egress).then_some(caller);
            let port = if side == CallSide::Egress { &chain.chain.name.clone() } else { &port };
            if let Some(hcm) = chain.hcm_mut() {
                log_requests(hcm, side, port, caller);
            } else if let Some(proxy) = chain.tcp_proxy_mut() {
                log_connections(proxy, side, port, caller);
            }
        }
    }
}

/// With declared ports, the inbound passthrough gets only the calls to these ports at other addresses of the machine, such as a
/// floating one. They count as calls to the inbound.
fn log_other_addresses(passthrough: &mut ListenerResource) {
    let closed = Some(ClusterSpecifier::Cluster(NO_DESTINATION_INBOUND.to_owned()));
    for proxy in passthrough.chains.iter_mut().filter_map(|chain| chain.tcp_proxy_mut()) {
        if proxy.cluster_specifier == closed {
            proxy.access_log.push(build_logger(LogFormat::Refused, CallSide::Inbound, LOCAL_PORT, None));
        } else {
            log_connections(proxy, CallSide::Inbound, LOCAL_PORT, Some(CallerField::Address));
        }
    }
}

#[allow(deprecated, reason = "Envoy rejects the options beside the fields that they replace, which a patch may set")]
fn log_requests(hcm: &mut HttpConnectionManager, side: CallSide, port: &str, caller: Option<CallerField>) {
    if hcm.access_log_flush_interval.is_none() && !hcm.flush_access_log_on_new_request {
        hcm.access_log_options.get_or_insert_default().access_log_flush_interval.get_or_insert_with(|| {
            exclude(&mut hcm.access_log, AccessLogType::DownstreamPeriodic);
            seconds(PENDING_INTERVAL_S.into())
        });
    }
    let format = if hcm.http_filters.iter().any(fails_open) { LogFormat::FailOpenRequest } else { LogFormat::Request };
    hcm.access_log.push(build_logger(format, side, port, caller));
    if matches!(side, CallSide::Outbound | CallSide::Egress)
        && let Some(ConfigType::TypedConfig(config)) =
            hcm.http_filters.last_mut().and_then(|it| it.config_type.as_mut())
        && let Some(mut router) = unpack::<Router>(config)
    {
        let filter = Some(has_response_flag(&["UF"]));
        router.upstream_log.push(AccessLog { filter, ..build_logger(LogFormat::FailedConnect, side, port, None) });
        *config = pack(&router);
    }
}

#[allow(deprecated, reason = "Envoy rejects the options beside the fields that they replace, which a patch may set")]
fn log_connections(proxy: &mut TcpProxy, side: CallSide, port: &str, caller: Option<CallerField>) {
    let options = proxy.access_log_options.get_or_insert_default();
    options.access_log_flush_interval = proxy.access_log_flush_interval.take().or(options.access_log_flush_interval);
    if !std::mem::take(&mut proxy.flush_access_log_on_connected) && !options.flush_access_log_on_connected {
        exclude(&mut proxy.access_log, AccessLogType::TcpUpstreamConnected);
    }
    options.flush_access_log_on_connected = true;
    proxy.access_log.push(build_logger(LogFormat::Connection, side, port, caller));
}

fn fails_open(filter: &HttpFilter) -> bool {
    let Some(ConfigType::TypedConfig(config)) = &filter.config_type else { return false };
    FilterStage::from_filter(filter) == Some(FilterStage::Authorization)
        && unpack::<ExtAuthz>(config).is_some_and(|it| it.failure_mode_allow)
}

/// Adds loggers to a proxy that [`add_loggers`] may have changed.
pub(super) fn add_user_loggers(proxy: &mut TcpProxy, mut loggers: Vec<AccessLog>) {
    exclude(&mut loggers, AccessLogType::TcpUpstreamConnected);
    proxy.access_log.extend(loggers);
}

/// Envoy passes an event to all loggers. Those of users must not get one that was turned on for the reports.
fn exclude(loggers: &mut [AccessLog], event: AccessLogType) {
    let wrap = |specifier| AccessLogFilter { filter_specifier: Some(specifier) };
    for logger in loggers {
        let others = wrap(FilterSpecifier::LogTypeFilter(LogTypeFilter { types: vec![event.into()], exclude: true }));
        logger.filter = Some(match logger.filter.take() {
            Some(own) => wrap(FilterSpecifier::AndFilter(AndFilter { filters: vec![others, own] })),
            None => others,
        });
    }
}

fn build_logger(format: LogFormat, side: CallSide, port: &str, caller: Option<CallerField>) -> AccessLog {
    let text = if port.starts_with(GATEWAY_PORT_PREFIX) {
        format.render(side, port, caller).replace("%RESP(", &format!("%DYNAMIC_METADATA({FAILURE_NAMESPACE}:"))
    } else if port == SERVER_NAME && format == LogFormat::Request {
        format.render(side, "%REQ(:AUTHORITY):260%", caller)
    } else if port == LOCAL_PORT || port == SERVER_NAME {
        format.render(side, port, caller)
    } else {
        format.render(side, &port.replace('%', "%%"), caller)
    };
    let specifier = Some(data_source::Specifier::InlineString(text));
    let format = Some(Format::TextFormatSource(DataSource { specifier, ..Default::default() }));
    let access_log_format = Some(AccessLogFormat::LogFormat(SubstitutionFormatString { format, ..Default::default() }));
    let file = FileAccessLog { path: LOG_PATH.to_owned(), access_log_format };
    AccessLog {
        name: "calls".to_owned(),
        filter: None,
        config_type: Some(access_log::ConfigType::TypedConfig(pack(&file))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::json::to_json;

    #[test]
    fn the_logs_of_users_get_no_further_lines() {
        let own = || vec![AccessLog { filter: Some(has_response_flag(&["UF"])), ..AccessLog::default() }];
        let mut hcm = HttpConnectionManager { access_log: own(), ..Default::default() };
        let mut proxy = TcpProxy { access_log: own(), ..Default::default() };
        log_requests(&mut hcm, CallSide::Inbound, "80", None);
        log_connections(&mut proxy, CallSide::Inbound, "80", None);
        for (loggers, event) in [(hcm.access_log, "DownstreamPeriodic"), (proxy.access_log, "TcpUpstreamConnected")] {
            let both = json!([{"logTypeFilter": {"types": [event], "exclude": true}}, {"responseFlagFilter": {"flags": ["UF"]}}]);
            assert_eq!(
                (&to_json(&loggers[0]).unwrap()["filter"]["andFilter"]["filters"], &loggers[1].filter),
                (&both, &None)
            );
        }
    }
}
