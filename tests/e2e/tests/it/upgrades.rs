//! Clients that change the protocol of their connection, and clients of HTTP/1.0.

use anyhow::Result;
use serde_json::json;

use crate::application::{Application, echo, exchange, upgrade};
use crate::services::{Services, service};

#[tokio::test]
async fn smoke_upgrades_pass_both_proxies_and_outlive_the_timeouts_of_requests() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let short = json!({"http": {"requestTimeout": "300ms"}});
    mesh.apply("MeshTimeout", "out", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": short}]})).await?;
    mesh.apply("MeshTimeout", "in", json!({"rules": [{"default": short}]})).await?;
    let rules = ["/chat", "/"]
        .map(|prefix| json!({"matches": [{"path": {"type": "PathPrefix", "value": prefix}}], "default": {}}));
    mesh.apply("MeshHTTPRoute", "chat", json!({"to": [{"targetRef": service("app"), "rules": rules}]})).await?;

    let mut streams = Vec::new();
    for (path, protocol) in [("/", "websocket"), ("/chat", "websocket"), ("/", "spdy/3.1"), ("/chat", "tcp")] {
        let mut stream = upgrade(mesh.port(0)?, path, protocol).await?;
        echo(&mut stream, "hello").await?;
        streams.push(stream);
    }
    for path in ["/never", "/chat/../never"] {
        let answer = mesh.ask("GET", path, "").await?;
        assert!(answer.starts_with("HTTP/1.1 504 "), "{answer}");
    }
    for stream in &mut streams {
        echo(stream, "still there").await?;
    }
    Ok(())
}

#[tokio::test]
async fn offers_that_nobody_insists_on_and_clients_of_http_1_0_are_served() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let offer = "GET / HTTP/1.1\r\nhost: app\r\nconnection: Upgrade, close\r\nupgrade: TLS/1.2\r\n\r\n";
    let answer = exchange(mesh.port(0)?, offer).await?;
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    for old in ["GET /old HTTP/1.0\r\n\r\n", "GET /old HTTP/1.0\r\nhost: app\r\n\r\n"] {
        let answer = exchange(mesh.port(0)?, old).await?;
        assert!(answer.starts_with("HTTP/1.0 200 ") && answer.ends_with("app: GET /old HTTP/1.1"), "{answer}");
    }
    Ok(())
}
