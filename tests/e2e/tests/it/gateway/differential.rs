//! The same application behind nginx and behind a gateway without policies. `curl` and Chromium must see no difference.

use std::convert::Infallible;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::DefaultBodyLimit;
use axum::response::{AppendHeaders, Html, Redirect};
use axum::routing::{get, post};
use futures::StreamExt;
use http::{HeaderMap, Method, Uri};
use sandbox::{Process, free_ports};
use serde_json::json;
use test_support::has_program;
use tokio::sync::mpsc;

use super::browsers::{BROWSER_TIMEOUT, start, start_chromium};
use super::edge::{TestCa, curl, forward, https, route, rule, start_gateway};
use crate::application::start_router;
use crate::services::Services;
use crate::world::SOON;

/// With the settings of ingress-nginx that matter here, but with underscores in the names of headers.
const NGINX_CONF: &str = "daemon off; master_process off; pid nginx.pid; events {} http {
    access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path cgi; uwsgi_temp_path cgi; scgi_temp_path cgi;
    client_max_body_size 0; large_client_header_buffers 4 64k; underscores_in_headers on;
    proxy_http_version 1.1; proxy_buffering off; proxy_buffer_size 32k; proxy_buffers 4 32k;
    proxy_set_header Host $http_host; proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Real-IP $remote_addr;
    server {
        listen 127.0.0.1:LISTEN_PORT ssl http2; ssl_certificate shop.pem; ssl_certificate_key shop.pem;
        location / { proxy_pass http://127.0.0.1:APPLICATION_PORT; }
    }
}";

/// The arguments of `curl` after the start of the URL.
const REQUESTS: [&str; 17] = [
    "/api/v4/projects/team%2Fshop",
    "/api/queues/%2F/jobs -X DELETE",
    "/resize/300/https://cdn.test/a.png",
    r"/dav/a\;b/c.txt -X PROPFIND",
    r"/cart\;jsessionid=1",
    "/a/../b/./c",
    "/a%5Cb/%7Ec/caf%C3%A9/a+b%20c",
    "/a[1]?q={x}%7C[y] --globoff",
    "//",
    "/ -H trace_id:1",
    "/ -H x-request-id:mine",
    "/ -H x-forwarded-proto:http -H x-real-ip:192.0.2.1",
    "/ -H @cookies",
    "/ --data-binary @8mb",
    "/ -X PURGE",
    "/set-cookies",
    "/redirect",
];
const COMPARED_HEADERS: [&str; 5] = ["trace_id", "x-forwarded-proto", "x-real-ip", "content-type", "cookie"];

const PAGE: &str = "<script type=module>
const call = (path, options) => fetch(path, options).then(async it => `${it.status} ${await it.text()}`, error => `${error}`);
const results = [performance.getEntriesByType('navigation')[0].nextHopProtocol];
for (const path of ['/projects/a%2Fb', '/img/https://cdn.test/a.png', '/a;b/c', '/é ü|[]?q=é', '/redirect']) results.push(await call(path));
results.push(await call('/', {headers: {trace_id: '1'}}));
results.push(await call('/', {method: 'PUT', body: new Blob([new Uint8Array(8e6)])}));
await call('/set-cookies');
results.push(await call('/'));
results.push(await new Promise(resolve => {
    const events = new EventSource('/events');
    events.onmessage = events.onerror = event => { events.close(); resolve(`event ${event.data}`); };
}));
fetch('/result', {method: 'POST', body: results.join('\\n')});
</script>";

async fn describe(method: Method, uri: Uri, headers: HeaderMap, body: Bytes) -> String {
    let values = COMPARED_HEADERS.map(|name| {
        let values = Vec::from_iter(headers.get_all(name).iter().map(|value| value.to_str().unwrap_or_default()));
        let text = values.join("; ");
        format!("{text:.20}({})", text.len())
    });
    let has_own_id = headers.get("x-request-id").is_some_and(|id| id == "mine");
    format!("seen: {method} {uri} {values:?} {has_own_id} {} bytes\n", body.len())
}

fn build_application(results: mpsc::UnboundedSender<String>) -> Router {
    let cookies = ["a", "b", "c", "d"].map(|name| ("set-cookie", format!("{name}={}", "x".repeat(4000))));
    // The stream never ends, so a proxy that buffers it passes no event.
    let events = async || {
        let first = futures::stream::iter([Ok::<_, Infallible>("data: first\n\n")]);
        ([("content-type", "text/event-stream")], Body::from_stream(first.chain(futures::stream::pending())))
    };
    Router::new()
        .route("/page", get(Html(PAGE)))
        .route("/set-cookies", get(AppendHeaders(cookies)))
        .route("/redirect", get(Redirect::to("/a%2Fb")))
        .route("/events", get(events))
        .route("/result", post(async move |result: String| results.send(result).unwrap_or_default()))
        .fallback(describe)
        .layer(DefaultBodyLimit::disable())
}

async fn start_nginx(mesh: &Services, port: u16, application: u16) -> Result<Process> {
    let conf =
        NGINX_CONF.replace("LISTEN_PORT", &port.to_string()).replace("APPLICATION_PORT", &application.to_string());
    std::fs::write(mesh.sandbox.dir().join("nginx.conf"), conf)?;
    let directory = mesh.sandbox.dir().display().to_string();
    let mut nginx = start(&mesh.sandbox, "nginx", &["-e", "stderr", "-p", &directory, "-c", "nginx.conf"])?;
    nginx
        .wait_until("listening", SOON, async || tokio::net::TcpStream::connect(("127.0.0.1", port)).await.is_ok())
        .await?;
    Ok(nginx)
}

/// The status, the headers that a client acts on, and what the application has seen.
fn summarize(output: &str) -> Vec<String> {
    let lines = output.lines().filter_map(|line| {
        let line = line.trim_end().to_lowercase();
        let status = line.strip_prefix("< http/").and_then(|rest| rest.split(' ').nth(1)).filter(|it| *it != "100");
        let header = ["< set-cookie:", "< location:"].iter().any(|name| line.starts_with(name)).then_some(&*line);
        status.or(header).or(line.find("seen: ").map(|at| &line[at..])).map(str::to_owned)
    });
    lines.collect()
}

#[tokio::test]
async fn curl_and_chromium_get_the_same_as_from_nginx() -> Result<()> {
    if !["nginx", "chromium"].into_iter().all(has_program) {
        return Ok(());
    }
    let (sender, mut results) = mpsc::unbounded_channel();
    let application = start_router(build_application(sender)).await?;
    let mut mesh = Services::with_protocol("http", &[("app", application)]).await?;
    let ports @ [of_nginx, of_gateway] = free_ports()?;
    TestCa::new(&mesh.sandbox)?.store(&mesh, "shop", "shop.test").await?;
    start_gateway(&mut mesh, &json!([https(of_gateway, "shop.test", &["shop"])])).await?;
    mesh.apply("MeshHTTPRoute", "shop", route(&[], &[rule("/", forward("app"))])).await?;
    let _nginx = start_nginx(&mesh, of_nginx, application).await?;
    let directory = mesh.sandbox.dir();
    std::fs::write(directory.join("8mb"), vec![0; 8_000_000])?;
    std::fs::write(directory.join("cookies"), format!("cookie: a={}", "x".repeat(30_000)))?;

    for (rest, version) in REQUESTS.iter().flat_map(|rest| [(rest, "--http1.1"), (rest, "--http2")]) {
        let mut answers = Vec::new();
        for port in ports {
            answers.push(summarize(&curl(&mesh.sandbox, &format!("https://shop.test:{port}{rest} {version}")).await?));
        }
        ensure!(answers[0].len() >= 2 && answers[0] == answers[1], "{rest} {version}: {answers:?}");
    }
    let mut answers = Vec::new();
    for port in ports {
        let mut browser = start_chromium(&mesh.sandbox, &format!("https://shop.test:{port}/page"))?;
        answers
            .extend(tokio::time::timeout(BROWSER_TIMEOUT, results.recv()).await.with_context(|| browser.log_tail())?);
        browser.stop().await?;
    }
    ensure!(answers[0].ends_with("event first") && answers[0].matches("200 seen").count() == 8, "{}", answers[0]);
    assert_eq!(answers[0], answers[1]);
    Ok(())
}
