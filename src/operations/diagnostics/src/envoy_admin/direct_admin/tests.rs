//! Proxies that answer over TLS on loopback addresses. Only tests may connect there.

use identity::x509::{CertificateSubject, generate_authority};
use model::Labels;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use serde_json::{Value, json};
use store::{MemoryStore, Txn};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

const ADDRESS: &str = "127.0.0.2";
const OK: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n";

/// TLS settings of a proxy's admin listener, which requires a client certificate.
fn admin_tls(authority: &CertificatePair, hosts: &[String]) -> ServerConfig {
    let authority = Authority::load(authority).unwrap();
    let pair = issue_for_hosts(&authority, hosts, Purpose::Server, clock::now()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.certificate_pem().as_bytes()).unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build().unwrap();
    let chain = vec![CertificateDer::from_pem_slice(pair.certificate_pem.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(pair.key_pem.as_bytes()).unwrap();
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    builder.with_client_cert_verifier(verifier).with_single_cert(chain, key).unwrap()
}

/// Answers every request with this head and then `length` bytes, or with the requested path.
async fn serve(listener: TcpListener, tls: ServerConfig, head: String, length: usize) {
    let acceptor = TlsAcceptor::from(Arc::new(tls));
    while let Ok((stream, _)) = listener.accept().await {
        let Ok(mut stream) = acceptor.accept(stream).await else { continue };
        let mut request = vec![0; 4096];
        let read = stream.read(&mut request).await.unwrap_or_default();
        let request = String::from_utf8_lossy(&request[..read]).into_owned();
        let path = request.split_whitespace().nth(1).unwrap_or_default().to_owned();
        let body = if length == 0 { path.into_bytes() } else { vec![b'x'; length] };
        // The client closes the connection when it has read enough.
        if stream.write_all(head.as_bytes()).await.is_ok() && stream.write_all(&body).await.is_ok() {
            drop(stream.shutdown().await);
        }
    }
}

async fn put(store: &MemoryStore, key: Key, spec: Value) {
    let spec = key.kind.codec.admit(spec).unwrap();
    store.commit(Txn::new().put(key, Labels::new(), spec)).await.unwrap();
}

fn authority() -> CertificatePair {
    generate_authority(CertificateSubject::ENVOY_ADMIN, clock::now()).unwrap()
}

/// The response of a dataplane's proxy at `address` to a control plane with this CA.
async fn ask(
    authority: &CertificatePair,
    address: &str,
    port: u16,
    is_remote: fn(IpAddr) -> bool,
) -> Result<String, String> {
    let (admin, dataplane) = control_plane(authority, address, port, is_remote).await;
    let answer = admin.ask(&dataplane, AdminRequest::Stats { json: false, used_only: true }).await;
    let answer = answer.map_err(|e| e.to_string())?;
    Ok(String::from_utf8_lossy(answer.as_ref()).into_owned())
}

/// A control plane with this CA, and a dataplane at `address`.
async fn control_plane(
    authority: &CertificatePair,
    address: &str,
    port: u16,
    is_remote: fn(IpAddr) -> bool,
) -> (DirectAdmin, Arc<Resource>) {
    let store = Arc::new(MemoryStore::new());
    put(&store, Key::global(registry::MESH, "default"), json!({})).await;
    let ca = identity::token::secret_spec(authority.to_bundle().as_bytes());
    put(&store, Key::global(registry::GLOBAL_SECRET, ENVOY_ADMIN_CA), ca).await;
    let dataplane = Key::new(registry::DATAPLANE, "default", "dp");
    put(&store, dataplane.clone(), json!({"networking": {"address": address, "admin": {"port": port}}})).await;
    let dataplane = Arc::clone(store.snapshot().get(&dataplane).unwrap());
    (DirectAdmin { is_remote, ..DirectAdmin::new(store, 9901) }, dataplane)
}

/// Starts a proxy with a certificate for these hosts, and returns its port.
async fn proxy(authority: &CertificatePair, hosts: &[String], head: &str, length: usize) -> u16 {
    let listener = TcpListener::bind((ADDRESS, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(serve(listener, admin_tls(authority, hosts), head.to_owned(), length));
    port
}

fn own_hosts() -> [String; 2] {
    [ADDRESS.to_owned(), proxy_host("default", "dp")]
}

#[tokio::test]
async fn a_proxy_is_asked_with_the_control_planes_certificate() {
    let authority = authority();
    let port = proxy(&authority, &own_hosts(), OK, 0).await;
    assert_eq!(ask(&authority, ADDRESS, port, |_| true).await.unwrap(), "/stats?usedonly=");
}

#[tokio::test]
async fn a_proxy_may_end_without_an_answer() {
    let authority = authority();
    for (head, is_ended) in [(OK, true), ("", true), ("HTTP/1.1 404 Not Found\r\nconnection: close\r\n\r\n", false)] {
        let port = proxy(&authority, &own_hosts(), head, 0).await;
        let (admin, dataplane) = control_plane(&authority, ADDRESS, port, |_| true).await;
        assert_eq!(admin.quit(&dataplane).await.is_ok(), is_ended, "{head:?}");
    }
    let (admin, dataplane) = control_plane(&authority, ADDRESS, 1, |_| true).await;
    assert!(admin.quit(&dataplane).await.is_err(), "there is none");
}

#[tokio::test]
async fn only_the_very_proxy_is_believed() {
    let own = authority();
    let of_another_proxy = [ADDRESS.to_owned(), proxy_host("default", "other")];
    let port = proxy(&own, &of_another_proxy, OK, 0).await;
    assert!(ask(&own, ADDRESS, port, |_| true).await.is_err());
    let port = proxy(&authority(), &own_hosts(), OK, 0).await;
    assert!(ask(&own, ADDRESS, port, |_| true).await.is_err());
}

#[tokio::test]
async fn a_proxy_does_not_send_the_control_plane_elsewhere() {
    let authority = authority();
    let elsewhere = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let location = format!("http://{}/global-secrets/admin-user-token", elsewhere.local_addr().unwrap());
    let head = format!("HTTP/1.1 302 Found\r\nlocation: {location}\r\nconnection: close\r\n\r\n");
    let port = proxy(&authority, &own_hosts(), &head, 0).await;
    let error = ask(&authority, ADDRESS, port, |_| true).await.unwrap_err();
    assert!(error.contains("302"), "{error}");
    assert!(futures::FutureExt::now_or_never(elsewhere.accept()).is_none(), "the redirect was followed");
}

#[tokio::test]
async fn an_answer_without_end_is_cut_off() {
    let authority = authority();
    let port = proxy(&authority, &own_hosts(), OK, 40 << 20).await;
    let error = ask(&authority, ADDRESS, port, |_| true).await.unwrap_err();
    assert!(error.contains("larger than 32 MiB"), "{error}");
}

#[tokio::test]
async fn addresses_of_the_control_planes_own_machine_are_not_asked() {
    let authority = authority();
    let port = proxy(&authority, &own_hosts(), OK, 0).await;
    for address in ["127.0.0.1", ADDRESS, "localhost", "::1", "::ffff:127.0.0.2", "0.0.0.0", "::", "169.254.169.254"] {
        let answer = ask(&authority, address, port, is_remote).await;
        assert!(answer.is_err(), "{address}: {answer:?}");
    }
    assert!(is_remote([10, 0, 0, 1].into()) && is_remote("fd00::1".parse().unwrap()));
}

#[tokio::test]
async fn a_proxy_gets_one_request_at_a_time_even_if_clients_disconnect() {
    let authority = authority();
    let listener = TcpListener::bind((ADDRESS, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (admin, dataplane) = control_plane(&authority, ADDRESS, port, |_| true).await;
    let ask = || tokio::spawn(admin.ask(&dataplane, AdminRequest::Clusters { json: false }));
    let first = ask();
    let (unanswered, _) = listener.accept().await.unwrap();
    first.abort();
    assert!(first.await.is_err());
    let second = ask();
    let permit = futures::FutureExt::now_or_never(admin.queue.wait(&dataplane.key.to_string()));
    assert!(permit.is_none(), "the proxy has not answered");
    drop(unanswered);
    tokio::spawn(serve(listener, admin_tls(&authority, &own_hosts()), OK.to_owned(), 0));
    assert_eq!(second.await.unwrap().unwrap(), b"/clusters");
}
