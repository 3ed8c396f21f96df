//! What is sent again without anybody asking for it.

use anyhow::Result;
use sandbox::free_port;
use serde_json::json;

use crate::application::Application;
use crate::services::Services;

#[tokio::test]
async fn smoke_by_default_no_response_is_retried_and_an_unsent_post_is() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    for method in ["GET", "POST"] {
        let answer = mesh.ask(method, "/status/503", "").await?;
        assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
    }
    assert_eq!(application.count("POST /status/503"), 1);
    assert_eq!(application.count("GET /status/503"), 1);

    // Another instance of the service is gone without having said so.
    let gone = json!({
        "type": "Dataplane",
        "mesh": "default",
        "name": "gone",
        "labels": {"kuma.io/workload": "app"},
        "networking": {
            "address": "127.0.0.1",
            "inbound": [{"port": free_port()?, "servicePort": application.port(), "protocol": "http"}],
        },
    });
    mesh.control_plane().apply(&gone).await?;
    for _ in 0..20 {
        let answer = mesh.ask("POST", "/pay", "").await?;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    }
    assert_eq!(application.count("POST /pay"), 20);
    Ok(())
}
