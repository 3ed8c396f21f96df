//! The lines are those that Envoy 1.40 wrote in these situations, with `;` for a tab.

use proptest::prelude::*;

use crate::FailureCause::*;
use crate::report::sum_endpoints;
use crate::{CallCollector, CallLine, CallTally, ConnectionSample, LookupResult, TargetCalls};

fn add_line(collector: &mut CallCollector, now: u32, text: &str) {
    CallLine::parse(&text.replace(';', "\t")).iter().for_each(|line| collector.add_line(now, line));
}

fn take_total(collector: &mut CallCollector) -> (CallTally, Vec<TargetCalls>) {
    let targets = collector.take_calls(0);
    (CallTally::sum(&Vec::from_iter(targets.iter().map(TargetCalls::read_total))), targets)
}

fn collect(lines: &[String]) -> (CallTally, Vec<TargetCalls>) {
    let mut collector = CallCollector::default();
    lines.iter().for_each(|text| add_line(&mut collector, 0, text));
    take_total(&mut collector)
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
    let peers = sum_endpoints([&endpoints[..]].into_iter());
    let samples = Vec::from_iter(calls.read_samples());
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

#[test]
fn a_client_that_leaves_early_has_cancelled_and_an_incident_does_not_become_usual() {
    let answered =
        |millis| format!("0 a a;10.0.0.1:80;DownstreamEnd;7;-;via_upstream;200;-;{millis};1;GET;;/;+0 {millis}");
    let left = |millis| {
        format!("0 a a;10.0.0.1:80;DownstreamEnd;7;DC;downstream_remote_disconnect;0;-;-;1;GET;;/;+0 {millis}")
    };
    for (what, lines, cancelled, failed) in [
        ("early", [vec![answered(300); 5], vec![left(100)]].concat(), 1, 0.0),
        ("late", [vec![answered(30); 5], vec![left(100)]].concat(), 0, 1.0),
        ("without responses", vec![left(100); 2], 0, 2.0),
        ("slower", [vec![answered(30); 5], vec![left(100)], vec![answered(90); 99], vec![left(100)]].concat(), 0, 2.0),
    ] {
        let (tally, _) = collect(&lines);
        assert_eq!((tally.cancelled, tally.failed(|_| true)), (cancelled, failed), "{what}");
    }
}

#[test]
fn a_response_stalls_if_it_gets_no_further_bytes() {
    for (status, bytes, stalled) in [(200, [5, 5, 5], 4), (200, [5, 6, 7], 0), (101, [5, 5, 5], 0)] {
        let line = |(round, bytes)| {
            format!("1 80 ;;DownstreamPeriodic;7;-;-;{status};-;3;;GET;;/;+{bytes} {round}0000;spiffe://a/web")
        };
        let two_responses = (1..).zip(bytes).map(line).flat_map(|line| [line.clone(), line]);
        assert_eq!(collect(&Vec::from_iter(two_responses)).0.stalled, stalled, "{status} {bytes:?}");
    }
}

#[test]
fn a_connection_stalls_only_if_its_client_waits_for_an_answer() {
    // The bytes of the client and the server, and for how many milliseconds each has been silent.
    for (what, samples, stalled) in [
        ("idle", [(5, 9, 30, 20), (9, 19, 30, 20), (9, 19, 10_030, 10_020), (9, 19, 20_030, 20_020)], 0),
        ("hanging", [(5, 9, 30, 20), (9, 9, 8000, 10_020), (9, 9, 18_000, 20_020), (9, 9, 28_000, 30_020)], 2),
        ("acknowledging", [(5, 9, 20, 30), (9, 19, 20, 30), (9, 19, 10_020, 10_030), (9, 19, 20_020, 20_030)], 0),
        ("only writing", [(5, 0, 20, 9000), (9, 0, 20, 19_000), (9, 0, 10_020, 29_000), (9, 0, 20_020, 39_000)], 0),
    ] {
        let mut collector = CallCollector::default();
        add_line(&mut collector, 0, "0 a a;10.0.0.1:80;TcpUpstreamConnected;7;-;-;0;+0 - 0 127.0.0.1:4000");
        for (client_bytes, server_bytes, client_silence_ms, server_silence_ms) in samples {
            let sample = ConnectionSample {
                client_bytes,
                server_bytes,
                client_silence_ms,
                server_silence_ms,
                has_client_closed: false,
            };
            collector.sample_connections(|client| (client.port() == 4000).then_some(sample));
        }
        add_line(&mut collector, 0, "0 a a;10.0.0.1:80;TcpConnectionEnd;7;-;-;70;+70 - 50 127.0.0.1:4000");
        let (tally, _) = take_total(&mut collector);
        assert_eq!((tally.open_connections, tally.client_bytes, tally.server_bytes), (4, 50, 70), "{what}");
        assert_eq!((tally.stalled, collector.has_open_connections()), (stalled, false), "{what}");
    }
}

#[test]
fn a_connection_that_its_client_has_given_up_is_unanswered_once() {
    let mut collector = CallCollector::default();
    add_line(&mut collector, 0, "0 a a;10.0.0.1:80;TcpUpstreamConnected;7;-;-;0;+0 - 0 127.0.0.1:4000");
    let sample = ConnectionSample { client_bytes: 8, has_client_closed: true, ..ConnectionSample::default() };
    (0..3).for_each(|_| collector.sample_connections(|_| Some(sample)));
    assert_eq!(take_total(&mut collector).0.unanswered, 1);
    add_line(&mut collector, 0, "0 a a;10.0.0.1:80;TcpConnectionEnd;7;-;-;0;+0 - 8 127.0.0.1:4000");
    assert_eq!(take_total(&mut collector).0.unanswered, 0);
}

fn list_routes(requests: impl IntoIterator<Item = (String, u32)>) -> Vec<String> {
    let line =
        |(path, status)| format!("1 80 ;;DownstreamEnd;7;-;via_upstream;{status};-;3;;GET;;{path};+0 3;10.0.0.2");
    let (_, targets) = collect(&Vec::from_iter(requests.into_iter().map(line)));
    targets[0].read_routes().map(|(route, tally)| format!("{route} {}", tally.requests)).collect()
}

#[test]
fn routes_have_no_identifiers_and_no_paths_of_scanners() {
    for (path, status, route) in [
        ("/", 200, "GET / 1"),
        ("/v1beta1/orders/42/items?page=2", 500, "GET /v1beta1/orders/*/items 1"),
        ("/users/ann@example.org", 200, "GET /users/* 1"),
        ("/files/f47ac10b-58cc", 200, "GET /files/* 1"),
        ("/a/b/c/d/e", 200, "GET /a/b/c/d/** 1"),
        ("/wp-admin", 404, "other 1"),
    ] {
        assert_eq!(list_routes([(path.to_owned(), status)]), [route]);
    }
}

#[test]
fn many_names_below_one_path_leave_room_for_other_routes() {
    let users = ('a'..='z').map(|name| format!("/users/{name}/cart"));
    let routes = list_routes(users.chain(["/pay".to_owned()]).map(|path| (path, 200)));
    assert_eq!((routes.len(), &routes[..2]), (18, &["GET /pay 1", "GET /users/*/cart 10"].map(str::to_owned)[..]));
}

#[test]
fn only_an_instance_that_was_reached_before_is_reported_as_unreachable() {
    let mut collector = CallCollector::default();
    add_line(&mut collector, 0, "3  ;192.0.2.1:443;TcpUpstreamConnected;7");
    take_total(&mut collector);
    for (address, attempts) in [("192.0.2.1:443", 1), ("192.0.2.1:22", 0)] {
        collector.add_unreachable(10, address.parse().unwrap());
        assert_eq!(take_total(&mut collector).0.failed_connects, attempts, "{address}");
    }
}

#[test]
fn outside_hosts_that_share_an_address_are_named_as_their_callers_asked() {
    let mut collector = CallCollector::default();
    collector.add_lookup(0, "last.example", &LookupResult::Found(vec![[192, 0, 2, 1].into()]));
    for asked in ["API.example", "api.example:443", "other.example.", "-", "invalid:a_b.example"] {
        add_line(&mut collector, 0, &format!("3 {asked} ;192.0.2.1:443;TcpUpstreamConnected;7"));
    }
    let (_, targets) = take_total(&mut collector);
    let mut counts = Vec::from_iter(targets.iter().map(|it| (&*it.port, it.read_total().connections)));
    counts.sort_unstable();
    assert_eq!(counts, [("api.example", 2), ("last.example", 2), ("other.example", 1)]);
}

#[test]
fn outside_calls_count_by_host_and_so_does_a_name_that_is_gone() {
    let mut collector = CallCollector::default();
    collector.add_lookup(0, "bank.example.search.domain", &LookupResult::NotFound);
    collector.add_lookup(0, "bank.example", &LookupResult::Found(vec![[192, 0, 2, 1].into()]));
    for host in 1..=100 {
        add_line(&mut collector, 0, &format!("3  ;192.0.2.{host}:443;TcpUpstreamConnected;7"));
    }
    collector.add_lookup(0, "bank.example", &LookupResult::NotFound);
    let (total, targets) = take_total(&mut collector);
    let find = |host: &str| targets.iter().find(|it| it.port == host).unwrap().read_total();
    assert_eq!((targets.len(), find("").connections, find("192.0.2.2").connections), (33, 68, 1));
    assert_eq!((total.failed(|_| true), find("bank.example").main_cause(|_| true)), (1.0, Some(NameNotResolved)));
    for (now, calls) in [(10, 1.0), (100, 0.0)] {
        collector.add_lookup(now, "bank.example", &LookupResult::Found(vec![[192, 0, 2, 1].into()]));
        let (total, _) = take_total(&mut collector);
        assert_eq!((total.calls(), total.failed(|_| true)), (calls, 0.0), "after {now} s");
    }
}

#[test]
fn an_inbound_tells_a_bounded_number_of_server_names_apart() {
    let lines =
        Vec::from_iter((0..1000).map(|number| format!("1 80 name-{number};;DownstreamEnd;7;-;via_upstream;200")));
    let (total, targets) = collect(&lines);
    assert_eq!((total.requests, targets.len()), (1000, 257));
    let count =
        |name: &str| targets.iter().find(|it| it.port == "80" && it.backend == name).unwrap().read_total().requests;
    assert_eq!([count("name-0"), count("")], [1, 744]);
}
