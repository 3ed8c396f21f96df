//! What clients without a user token get.

use api::{Connection, LocalToken, Settings};
use axum::body::Body;

use super::bearer_of_john;
use crate::server::Server;

const LOCAL: [u8; 4] = [127, 0, 0, 1];

#[tokio::test]
async fn a_local_user_needs_to_be_trusted_or_have_the_local_token() {
    let (token, text) = LocalToken::generate(None);
    let server = Server::with(Settings { local_token: Some(token), ..Settings::default() });
    let own = format!("Bearer {text}");
    let john = bearer_of_john(&server).await;
    let previous = format!("Bearer {}", LocalToken::generate(None).1);
    for (peer, is_owner_trusted, authorization, status) in [
        (LOCAL, true, "", 200),
        (LOCAL, false, "", 403),
        (LOCAL, false, &own, 200),
        (LOCAL, false, &previous, 401),
        ([10, 1, 2, 3], false, &own, 401),
        (LOCAL, true, &john, 403),
        (LOCAL, true, "Bearer x.y.z", 401),
    ] {
        let request =
            http::Request::get("/global-secrets").header("host", "localhost").header("authorization", authorization);
        let request = request.extension(Connection { peer: (peer, 40000).into(), tls: false, is_owner_trusted });
        let answer = server.raw(request.body(Body::empty()).unwrap()).await;
        assert_eq!(answer.status, status, "{peer:?} {is_owner_trusted} {authorization:.14}");
    }
}

#[tokio::test]
async fn the_loopback_port_serves_only_its_own_names() {
    let server = Server::with(Settings { root_url: "https://mesh.example/api".to_owned(), ..Settings::default() });
    for (host, status) in
        [("localhost:5681", 200), ("[::1]:1", 200), ("mesh.example:443", 200), ("page.example:5681", 421)]
    {
        for request in ["GET /", "GET /gui/"] {
            assert_eq!(server.send(LOCAL, request, None, &[("host", host)]).await.status, status, "{host} {request}");
        }
    }
}

#[tokio::test]
async fn open_reads_show_no_previous_versions() {
    let server = Server::with_open_reads();
    server.mesh("default").await;
    server.dataplane("default", "web").await;
    assert_eq!(server.remote("GET /meshes/default/dataplanes", None, &[]).await.status, 200);
    assert_eq!(server.remote("GET /meshes/default/dataplanes?watch=true&from=1", None, &[]).await.status, 410);
}
