//! A server for probes, which records their requests: plain text on port 8080, TLS on 8443, and TLS with HTTP/2 on 8444.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use anyhow::Result;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Redirect, Response};
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::BodyExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The different requests so far.
type Seen = watch::Sender<BTreeSet<String>>;

pub(super) async fn serve(address: IpAddr) -> Result<()> {
    let router = Router::new().fallback(respond).with_state((address.to_string(), Seen::default()));
    let plain = async { Ok(axum::serve(TcpListener::bind((address, 8080)).await?, router).await?) };
    tokio::try_join!(terminate_tls(address, 8443, "http/1.1"), terminate_tls(address, 8444, "h2"), plain).map(drop)
}

async fn terminate_tls(address: IpAddr, port: u16, protocol: &str) -> Result<()> {
    let pair = rcgen::generate_simple_self_signed(["other.example".to_owned()])?;
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(pair.signing_key.serialize_der().into());
    let mut tls =
        rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(vec![pair.cert.der().clone()], key)?;
    tls.alpn_protocols = vec![protocol.into()];
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(tls));
    let listener = TcpListener::bind((address, port)).await?;
    loop {
        let handshake = tls.accept(listener.accept().await?.0);
        tokio::spawn(async move {
            tokio::io::copy_bidirectional(&mut handshake.await?, &mut TcpStream::connect((address, 8080)).await?).await
        });
    }
}

async fn respond(State((address, seen)): State<(String, Seen)>, request: Request) -> Response {
    let uri = request.uri().clone();
    match uri.path() {
        "/seen" => return seen.borrow().iter().cloned().collect::<String>().into_response(),
        "/grpc.health.v1.Health/Check" => return check_health(request).await,
        _ => {}
    }
    let headers: BTreeSet<_> = request.headers().iter().map(|(name, value)| (name.as_str(), value)).collect();
    let line = format!("{uri} {:?} {headers:?}\n", request.version()).replace(&address, "POD");
    seen.send_if_modified(|seen| seen.insert(line));
    let query = uri.query().unwrap_or_default();
    match (uri.path(), query.parse::<usize>()) {
        ("/to", _) => Redirect::to(&query.replace("POD", &address)).into_response(),
        ("/hops", Ok(left @ 1..)) => Redirect::temporary(&format!("hops?{}", left - 1)).into_response(),
        ("/stall-after", Ok(len)) => {
            Body::from_stream(stream::iter([anyhow::Ok(vec![b'a'; len])]).chain(stream::pending())).into_response()
        }
        ("/truncated", _) => {
            let end = stream::once(tokio::task::yield_now()).map(|()| Err::<Vec<u8>, _>("truncated"));
            Body::from_stream(end).into_response()
        }
        _ => super::respond(State(Arc::default()), request).await,
    }
}

/// All services are `SERVING`, except `down`.
async fn check_health(request: Request) -> Response {
    let is_down = to_bytes(request.into_body(), 100).await.unwrap_or_default().ends_with(b"down");
    let trailers: HeaderMap = [(HeaderName::from_static("grpc-status"), HeaderValue::from(0))].into_iter().collect();
    let message = Body::from(vec![0, 0, 0, 0, 2, 8, 1 + u8::from(is_down)]);
    ([("content-type", "application/grpc")], Body::new(message.with_trailers(async { Some(Ok(trailers)) })))
        .into_response()
}
