//! What routes do with paths, ports, weights and sessions.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::application::Application;
use crate::services::{Services, service};

/// A header of an answer.
pub(crate) fn header<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    answer.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// Which application an answer is from.
fn backend_in(answer: &str) -> Result<String> {
    let (_, body) = answer.split_once("\r\n\r\n").context("no body")?;
    Ok(body.split(':').next().unwrap_or_default().to_owned())
}

fn rule(prefix: &str, default: Value) -> Value {
    json!({"matches": [{"path": {"type": "PathPrefix", "value": prefix}}], "default": default})
}

#[tokio::test]
async fn smoke_paths_ports_and_weights_are_taken_at_their_word() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let port = mesh.proxies[0].inbound_port();
    let with_filter = |filter: Value| json!({"filters": [filter]});
    let without_prefix = with_filter(json!({"type": "URLRewrite", "urlRewrite": {
        "path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": ""}}}));
    let to_https = with_filter(json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}));
    let mut closed = service("app");
    (closed["port"], closed["weight"]) = (json!(port), json!(0));
    let rules =
        [rule("/api", without_prefix), rule("/secure", to_https), rule("/closed", json!({"backendRefs": [closed]}))];
    mesh.apply("MeshHTTPRoute", "r", json!({"to": [{"targetRef": service("app"), "rules": rules}]})).await?;

    for (asked, seen) in [("/api", "/"), ("/api/", "/"), ("/api/v1?a=b", "/v1?a=b")] {
        let answer = mesh.ask("GET", asked, "").await?;
        assert!(answer.ends_with(&format!("GET {seen} HTTP/1.1")), "{asked}: {answer}");
    }
    let unmatched = mesh.ask("GET", "/apis", "").await?;
    assert!(unmatched.starts_with("HTTP/1.1 404 "), "{unmatched}");
    // The client asks for `app:8080`.
    let answer = mesh.ask("GET", "/secure/a?b=c", "").await?;
    assert_eq!(header(&answer, "location"), Some("https://app/secure/a?b=c"), "{answer}");
    let answer = mesh.ask("GET", "/closed", "").await?;
    assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
    Ok(())
}

#[tokio::test]
async fn headers_do_not_show_the_variables_of_the_agent() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    // Cargo sets the second one for this test, and so for the agents that it starts.
    let headers = [("x-path", "%ENVIRONMENT(PATH)%"), ("x-agent", "%ENVIRONMENT(CARGO_MANIFEST_DIR)%")];
    let set = headers.map(|(name, value)| json!({"name": name, "value": value}));
    let filter = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": set}});
    let rules = [rule("/", json!({"filters": [filter]}))];
    mesh.apply("MeshHTTPRoute", "r", json!({"to": [{"targetRef": service("app"), "rules": rules}]})).await?;

    let answer = mesh.ask("GET", "/", "").await?;
    assert_eq!(header(&answer, "x-path"), std::env::var("PATH").ok().as_deref(), "{answer}");
    assert_eq!(header(&answer, "x-agent"), Some("-"), "{answer}");
    Ok(())
}

#[tokio::test]
async fn a_session_stays_with_its_backend_when_traffic_is_split() -> Result<()> {
    let blue = Application::start("blue", None).await?;
    let green = Application::start("green", None).await?;
    let mesh = Services::start(&[("blue", &blue), ("green", &green)]).await?;
    let backend = |at: usize, name: &str| {
        let mut backend = service(name);
        backend["port"] = json!(mesh.proxies[at].inbound_port());
        backend
    };
    let split = json!({"backendRefs": [backend(0, "blue"), backend(1, "green")]});
    mesh.apply("MeshHTTPRoute", "r", json!({"to": [{"targetRef": service("blue"), "rules": [rule("/", split)]}]}))
        .await?;
    let sticky = json!({"loadBalancer": {"type": "RingHash"}, "hashPolicies": [
        {"type": "Header", "header": {"name": "x-user"}, "terminal": true},
        {"type": "Cookie", "cookie": {"name": "session", "ttl": "1h", "path": "/"}}]});
    mesh.apply("MeshLoadBalancingStrategy", "s", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": sticky}]}))
        .await?;

    let backend_of = async |headers: &str| -> Result<String> { backend_in(&mesh.ask("GET", "/", headers).await?) };
    let mut used = BTreeSet::new();
    for user in 0..10 {
        let headers = format!("x-user: {user}\r\n");
        let first = backend_of(&headers).await?;
        for _ in 0..5 {
            assert_eq!(backend_of(&headers).await?, first, "user {user}");
        }
        used.insert(first);
    }
    assert_eq!(used.len(), 2);

    // A client without cookies gets them with the first answer, and stays where that came from.
    for _ in 0..10 {
        let answer = mesh.ask("GET", "/", "").await?;
        let cookies = answer.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        let headers = format!("cookie: {}\r\n", cookies.collect::<Vec<_>>().join("; "));
        let first = backend_in(&answer)?;
        for _ in 0..3 {
            assert_eq!(backend_of(&headers).await?, first, "{headers}");
        }
    }
    Ok(())
}
