//! Which of the scraped metrics are served, and in which form.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use envoy_process::{AdminAddress, AdminClient};
use serde_json::json;
use tokio::net::{TcpListener, UnixListener};
use tokio_util::sync::CancellationToken;

use super::config::Config;
use super::exposition::{number, parse, write};
use super::merge::{add_labels, join_families};
use super::profile::{Selection, Sidecar};
use super::scrape::WORKLOAD_MAX;
use super::{OwnMetrics, Scraper, clusters, hijacker};

const ENVOY: &str = "\
# TYPE envoy_cluster_upstream_rq counter
envoy_cluster_upstream_rq{envoy_cluster_name=\"web\"} 3
envoy_cluster_upstream_rq{envoy_cluster_name=\"system_ads\"} 9

# TYPE envoy_cluster_lb_zone_number_differs gauge
envoy_cluster_lb_zone_number_differs{envoy_cluster_name=\"web\"} 1

# TYPE envoy_cluster_upstream_cx_length_ms histogram
envoy_cluster_upstream_cx_length_ms_bucket{envoy_cluster_name=\"web\",le=\"0.5\"} 0
envoy_cluster_upstream_cx_length_ms_bucket{envoy_cluster_name=\"web\",le=\"+Inf\"} 2
envoy_cluster_upstream_cx_length_ms_sum{envoy_cluster_name=\"web\"} 12.5
envoy_cluster_upstream_cx_length_ms_count{envoy_cluster_name=\"web\"} 2
";

fn names(sidecar: serde_json::Value) -> Vec<String> {
    let sidecar: Sidecar = serde_json::from_value(sidecar).unwrap();
    let families = Selection::from_sidecar(&sidecar).apply(parse(ENVOY).unwrap());
    families.into_iter().map(|family| family.name).collect()
}

#[test]
fn what_is_read_is_written_again() {
    assert_eq!(write(&parse(ENVOY).unwrap()), ENVOY.replace("\n\n", "\n"));
    let odd = "# HELP a Some help.\n# TYPE a gauge\na{x=\"q\\\"b\\\\n\\n\"} 1.5 1700000000000\na NaN\n";
    assert_eq!(write(&parse(odd).unwrap()), odd);
    for (text, message) in [
        ("a", "line 1: expected a value after the name"),
        ("\na{x=\"1} 2", "line 2: expected a closing quote"),
        ("a{} b", "line 1: expected a number"),
        ("# TYPE a thing", "line 1: expected a known type"),
    ] {
        assert_eq!(parse(text).unwrap_err().to_string(), message);
    }
}

#[test]
fn numbers_are_written_as_go_writes_them() {
    let numbers = [
        (0.0, "0"),
        (999_999.0, "999999"),
        (12_656_064.0, "1.2656064e+07"),
        (0.00005, "5e-05"),
        (0.25, "0.25"),
        (f64::NEG_INFINITY, "-Inf"),
    ];
    for (value, text) in numbers {
        assert_eq!(number(value), text);
    }
}

#[test]
fn profiles_select_families_and_exceptions_win() {
    let basic = ["envoy_cluster_upstream_rq", "envoy_cluster_upstream_cx_length_ms"];
    assert_eq!(names(json!({})), basic, "Basic when nothing is said");
    let profiles = |profiles: serde_json::Value| names(json!({"profiles": profiles}));
    assert_eq!(profiles(json!({"appendProfiles": [{"name": "Basic"}, {"name": "All"}]})).len(), 3);
    let none = json!({"appendProfiles": [{"name": "None"}], "include": [{"type": "Contains", "match": "zone"}]});
    assert_eq!(profiles(none), ["envoy_cluster_lb_zone_number_differs"]);
    let regex = json!({"exclude": [{"type": "Regex", "match": "^envoy_cluster_upstream_.*"}],
        "include": [{"type": "Exact", "match": "envoy_cluster_upstream_rq"}]});
    assert_eq!(profiles(regex), ["envoy_cluster_upstream_rq"]);
}

#[test]
fn basic_does_not_tell_of_internal_parts() {
    let families = Selection::from_sidecar(&Sidecar::default()).apply(parse(ENVOY).unwrap());
    assert!(!write(&families).contains("system_ads"));
}

#[test]
fn clones_of_a_cluster_are_one() {
    let mut families = parse(
        "# TYPE envoy_cluster_upstream_rq counter\n\
         envoy_cluster_upstream_rq{envoy_cluster_name=\"web-0382aaf295add2eb\"} 1\n\
         envoy_cluster_upstream_rq{envoy_cluster_name=\"web-fe04929f294bcdea\"} 2\n\
         envoy_cluster_upstream_rq{envoy_cluster_name=\"kuma_envoy_admin\"} 4\n",
    )
    .unwrap();
    clusters::merge(&mut families);
    assert_eq!(
        write(&families),
        "# TYPE envoy_cluster_upstream_rq counter\n\
         envoy_cluster_upstream_rq{envoy_cluster_name=\"web\",kuma_io_mesh_traffic=\"true\"} 3\n\
         envoy_cluster_upstream_rq{envoy_cluster_name=\"kuma_envoy_admin\"} 4\n"
    );
}

#[test]
fn the_metrics_of_applications_pass_unchanged_with_added_labels() {
    let first = "# TYPE s summary
s{quantile=\"0.5\"} 2
s_sum 7
s_count 3
# TYPE o gauge
o{kuma_workload=\"own\"} 1
u 1
";
    let mut scraped = [
        parse(first).unwrap(),
        parse(
            "# TYPE o counter
o 2
",
        )
        .unwrap(),
    ]
    .concat();
    add_labels(&mut scraped, &BTreeMap::from([("kuma.workload".to_owned(), "web".to_owned())]));
    let expected = "# TYPE s summary
s{quantile=\"0.5\",L} 2
s_sum{L} 7
s_count{L} 3
\
        # TYPE o untyped
o{kuma_workload=\"own\"} 1
o{L} 2
# TYPE u untyped
u{L} 1
";
    assert_eq!(write(&join_families(scraped)), expected.replace('L', "kuma_workload=\"web\""));
}

/// Workloads: one that tells its metrics in the older format, one in OpenMetrics alone, and some that tell too much.
async fn target(listener: TcpListener) {
    let open = async |headers: HeaderMap| {
        let accepts = headers.get(ACCEPT).is_some_and(|value| value.to_str().unwrap().contains("openmetrics"));
        let status = if accepts { StatusCode::OK } else { StatusCode::NOT_ACCEPTABLE };
        let media_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        (status, [(CONTENT_TYPE, media_type)], "# TYPE open_requests counter\nopen_requests_total 7\n# EOF\n")
    };
    let app = Router::new()
        .route("/app/metrics", get(async || "# TYPE app_requests counter\napp_requests 5\n"))
        .route("/open", get(open))
        .route("/long", get(async || format!("long 1\n# {}", " ".repeat(WORKLOAD_MAX.bytes))))
        .route("/lines", get(async || "lines 1\n".repeat(WORKLOAD_MAX.lines + 1)))
        .route("/labels", get(async || format!("labels{{{}}} 1\n", "a=\"\",".repeat(WORKLOAD_MAX.labels + 1))));
    axum::serve(listener, app).await.unwrap();
}

#[tokio::test]
async fn envoy_and_workloads_are_told_together() {
    let dir = tempfile::tempdir().unwrap();
    let admin = dir.path().join("admin.sock");
    let asked = tokio::sync::watch::Sender::new(String::new());
    let seen = asked.clone();
    let envoy = Router::new().route(
        "/stats",
        get(async move |uri: axum::http::Uri| {
            seen.send_replace(uri.query().unwrap_or_default().to_owned());
            ENVOY.replace('{', "{listener=\"\",worker=\"\",")
        }),
    );
    let listener = UnixListener::bind(&admin).unwrap();
    tokio::spawn(async move { axum::serve(listener, envoy).await });
    let workload = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = workload.local_addr().unwrap().port();
    tokio::spawn(target(workload));

    let document = json!({"observability": {"metrics": {
        "applications": [{"name": "shop", "path": "app/metrics", "port": port, "address": ""}, {"path": "/none", "port": port},
            {"path": "/open", "port": port}, {"path": "/long", "port": port}, {"path": "/lines", "port": port},
            {"path": "/labels", "port": port}],
        "backends": null, "extraLabels": {"mesh": "default"}}}});
    let config = Config::parse(document.to_string().as_bytes()).unwrap().shared();
    let address = AdminAddress::Socket(admin.display().to_string());
    let client = AdminClient::new(&address, std::time::Duration::from_secs(20)).unwrap();
    let (own, _guard) = OwnMetrics::for_this_thread();
    metrics::counter!("dns_queries_refused_total").increment(3);
    let scraper = Scraper::new(Some(client), "127.0.0.9", false, config).unwrap();
    let scraper = Arc::new(scraper.with_own(own));

    let socket = dir.path().join("hijacker.sock");
    let stop = CancellationToken::new();
    std::fs::write(&socket, "left behind").unwrap();
    let serving = tokio::spawn({
        let socket = socket.clone();
        let stop = stop.clone();
        async move { hijacker::serve(scraper, &socket, stop).await }
    });
    let http = machine::http::client_builder().unix_socket(socket.as_path()).build().unwrap();
    let scrape = async || Ok(http.get("http://localhost/meshmetric").send().await?);
    let answer = test_support::until("the socket answers", scrape, |_| true).await.unwrap();
    assert!(answer.headers()["content-type"].to_str().unwrap().starts_with("text/plain; version=0.0.4"));
    let text = answer.text().await.unwrap();
    for line in [
        "app_requests{kuma_application=\"shop\",mesh=\"default\"} 5
"
        .to_owned(),
        format!(
            "open_requests_total{{kuma_application=\":{port}/open\",mesh=\"default\"}} 7
"
        ),
        "kuma_dp_application_up{kuma_application=\"shop\",mesh=\"default\"} 1
"
        .to_owned(),
        format!(
            "kuma_dp_application_up{{kuma_application=\":{port}/long\",mesh=\"default\"}} 0
"
        ),
    ] {
        assert!(text.contains(&line), "{line}: {text}");
    }
    assert!(text.contains("envoy_cluster_upstream_rq{envoy_cluster_name=\"web\""), "{text}");
    for left_out in ["system_ads", "long{", "lines{", "labels{", "listener=", "worker="] {
        assert!(!text.contains(left_out), "{left_out}: {text}");
    }
    assert!(text.contains("kuma_dp_dns_queries_refused_total{mesh=\"default\"} 3\n"), "{text}");
    assert_eq!(*asked.borrow(), "format=prometheus&text_readouts=&usedonly=");

    let all = http.get("http://localhost/?filter=x").send().await.unwrap().text().await.unwrap();
    assert!(all.contains("kuma_io_mesh_traffic=\"true\""), "{all}");
    assert_eq!(*asked.borrow(), "filter=x&format=prometheus&text_readouts=");
    stop.cancel();
    serving.await.unwrap().unwrap();
}
