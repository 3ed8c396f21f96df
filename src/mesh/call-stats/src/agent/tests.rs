//! The lines are those that Envoy 1.40 wrote in these situations, with `;` for a tab.

use proptest::prelude::*;

use crate::FailureCause::*;
use crate::report::sum_endpoints;
use crate::{CallCollector, CallLine, CallTally, TargetCalls};

fn collect(lines: &[String]) -> (CallTally, Vec<TargetCalls>) {
    let mut collector = CallCollector::default();
    for text in lines {
        CallLine::parse(&text.replace(';', "\t")).iter().for_each(|line| collector.add_line(line));
    }
    let targets = collector.finish();
    (CallTally::sum(&Vec::from_iter(targets.iter().map(TargetCalls::read_total))), targets)
}

#[test]
fn each_end_of_a_request_has_its_cause() {
    // The connection, flags, details, status, gRPC status, latency, attempts, method and mark.
    for (side, fields, cause) in [
        (0, "7;-;via_upstream;200;-;3", None),
        (0, "7;-;via_upstream;403;-;3", None),
        (0, "7;-;via_upstream;200;5;3", None),
        (0, "0;-;direct_response;301", None),
        (0, "7;UC;upstream_reset_after_response_started{connection_termination};101;-;3", None),
        (0, "7;DR;http2.remote_reset;200;2;3", None),
        (0, "7;DC;downstream_remote_disconnect;200;-;3", None),
        (1, "7;DI;via_upstream;200;-;900", None),
        (0, "7;URX;via_upstream;503;-;3;6", Some(ApplicationError)),
        (0, "7;UO;via_upstream;503;-;3", Some(ApplicationError)),
        (0, "7;-;via_upstream;200;13;3", Some(ApplicationError)),
        (0, "7;URX;via_upstream;503;-;3;6;GET;unsent", Some(ApplicationDown)),
        (
            1,
            "0;UF;RESET{remote_connection_failure|delayed_connect_error:_Connection_refused};503",
            Some(ApplicationDown),
        ),
        (0, "0;URX,UF;RESET{connection_timeout};200;14", Some(NoConnection)),
        (0, "0;DC;downstream_remote_disconnect;0", Some(NoConnection)),
        (0, "0;UT;response_timeout;504", Some(NoConnection)),
        (0, "7;UT;response_timeout;504", Some(Timeout)),
        (0, "7;SI;stream_idle_timeout;200;-;3", Some(Timeout)),
        (0, "7;DC;downstream_remote_disconnect;0", Some(NoResponse)),
        (0, "7;UC;RESET{connection_termination};503", Some(ConnectionReset)),
        (0, "7;UPE;upstream_reset_after_response_started{protocol_error};200;-;2", Some(ConnectionReset)),
        (0, "7;-;via_upstream;503;-;3;1;GET;proxy,UF RESET{TLS_error:|1:SSL_routines:OPENSSL_internal:X}", Some(Tls)),
        (0, "7;-;via_upstream;403;-;3;1;GET;proxy,-", Some(Denied)),
        (0, "7;-;via_upstream;200;7;3;1;POST;proxy,", Some(Denied)),
        (1, "0;-;rbac_access_denied_matched_policy[none];403", Some(Denied)),
        (1, "0;-;jwt_authn_access_denied{Jwt_is_missing};401", Some(Denied)),
        (0, "7;-;via_upstream;401;-;3;1;GET;proxy,- jwt_authn_access_denied{Jwt_is_missing}", Some(Denied)),
        (3, "0;-;direct_response;503", Some(Blocked)),
        (0, "0;-;direct_response;500", Some(NoRoute)),
        (0, "0;NR;route_not_found;404", Some(NoRoute)),
        (0, "0;UH;no_healthy_upstream;503", Some(NoInstance)),
        (0, "0;UO;RESET{overflow};503", Some(CircuitBreaker)),
        (0, "7;-;via_upstream;429;-;3;1;GET;proxy,- local_rate_limited", Some(RateLimit)),
        (0, "7;-;via_upstream;418;-;3;1;GET;proxy,DI,FI", Some(InjectedFault)),
        (0, "0;DPE;http1.codec_error;400", Some(WrongProtocol)),
        (0, "0;UAEX;ext_authz_error;503", Some(AuthorizationUnavailable)),
        (0, "0;OM;overload;503", Some(ProxyOverloaded)),
        (0, "0;-;lua_response;401", Some(ProxyError)),
    ] {
        let fields = fields.replace("RESET", "upstream_reset_before_response_started");
        let (tally, _) = collect(&[format!("{side} a a;10.0.0.1:80;DownstreamEnd;{fields}")]);
        assert_eq!((tally.requests, tally.main_cause(|_| true)), (1, cause), "{fields}");
    }
}

#[test]
fn a_connection_counts_once_and_a_port_scan_never() {
    for (side, events, connections, cause) in [
        (0, &["TcpUpstreamConnected;7", "TcpConnectionEnd;7;-;-;40"][..], 1, None),
        (0, &["TcpConnectionEnd;0;UF,URX;delayed_connect_error:_Connection_refused;0"], 1, Some(NoConnection)),
        (
            0,
            &["TcpConnectionEnd;0;UF,URX;TLS_error:|1:SSL_routines:SSLV3_ALERT_CERTIFICATE_UNKNOWN;0"],
            1,
            Some(Denied),
        ),
        (1, &["TcpConnectionEnd;0;-;- - - -"], 0, None),
        (1, &["TcpConnectionEnd;0;-;- - - TLS_error:|33554536:system_library:Connection_reset_by_peer"], 0, None),
        (1, &["TcpConnectionEnd;0;-;- - - TLS_error:|1:SSL_routines:verify_cert_failed:_SAN_match"], 1, Some(Denied)),
        (1, &["TcpConnectionEnd;0;-;- - - TLS_error:|1:SSL_routines:OPENSSL_internal:HTTP_REQUEST"], 1, Some(Tls)),
        (1, &["TcpConnectionEnd;0;URX;- local_ratelimit_close_over_limit - -"], 1, Some(RateLimit)),
        (3, &["TcpConnectionEnd;;NR"], 1, Some(Blocked)),
    ] {
        let (tally, _) = collect(&Vec::from_iter(events.iter().map(|event| format!("{side} a a;10.0.0.1:80;{event}"))));
        assert_eq!((tally.connections, tally.main_cause(|_| true)), (connections, cause), "{events:?}");
    }
}

#[test]
fn a_report_stays_small_counts_every_call_and_has_no_query() {
    let line = |host| format!("0 a b;10.0.0.1:{host};DownstreamEnd;7;-;via_upstream;500;-;3;1;GET;-;/pay\u{1b}?card=1");
    let (tally, targets) = collect(&Vec::from_iter((0..5000).map(line)));
    let [calls @ TargetCalls { port, backend, endpoints, .. }] = &targets[..] else { panic!("{targets:?}") };
    let (peers, samples) = (sum_endpoints([&endpoints[..]].into_iter()), Vec::from_iter(calls.read_samples()));
    assert_eq!((tally.requests, peers.len(), samples.len()), (5000, 2000, 2));
    assert_eq!([port, backend, &samples[0].path], ["a", "b", "/pay_"]);
}

proptest! {
    #[test]
    fn any_line_is_at_most_one_call(line in "[0-4é].{0,5};.{0,5};(DownstreamEnd|TcpConnectionEnd|.)(;([0-9]{1,21}|UF|.{0,5})){0,12}") {
        prop_assert!(collect(&[line]).0.calls() <= 1.0);
    }
}

#[test]
fn what_a_gateway_refuses_does_not_count_for_the_backend() {
    for (fields, backend) in [
        ("-;DownstreamEnd;0;-;jwt_authn_access_denied{Jwt_is_missing};401", ""),
        ("-;DownstreamEnd;0;RL;local_rate_limited;429", ""),
        ("-;DownstreamEnd;0;UAEX;ext_authz_error;503", ""),
        ("10.0.0.1:80;DownstreamEnd;7;-;via_upstream;503;-;3;1;GET;proxy,UAEX ext_authz_error", "orders"),
        ("-;DownstreamEnd;0;UH;no_healthy_upstream;503", "orders"),
        ("10.0.0.1:80;DownstreamEnd;7;-;via_upstream;500;-;3", "orders"),
    ] {
        let (_, targets) = collect(&[format!("0 gateway:443 orders;{fields}")]);
        assert_eq!((&*targets[0].port, &*targets[0].backend), ("gateway:443", backend), "{fields}");
    }
}

#[test]
fn an_unchecked_request_is_a_failure_of_the_gateway_and_a_call_of_the_backend() {
    let line = "0 gateway:443 orders;10.0.0.1:80;DownstreamEnd;7;-;via_upstream;200;-;3;1;GET;-;/;true";
    let (_, targets) = collect(&[line.to_owned()]);
    let counts =
        targets.iter().map(|it| (&*it.backend, it.read_total().requests, it.read_total().main_cause(|_| true)));
    assert_eq!(Vec::from_iter(counts), [("", 0, Some(AuthorizationSkipped)), ("orders", 1, None)]);
}
