//! What callers and servers can make the Envoy of somebody else do.

use std::sync::Arc;

use anyhow::Result;
use identity::client_tls::{Trust, client_config};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose, SanType};
use rustls::{ClientConfig, RootCertStore};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Sandbox, Upstream};
use serde_json::json;
use test_support::poll;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::application::Application;
use crate::services::{Services, service};
use crate::world::SOON;

#[tokio::test]
async fn headers_of_a_caller_repeat_no_request_and_name_no_statistics() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let delay = json!({"http": [{"delay": {"value": "1ms", "percentage": 100}}]});
    mesh.apply("MeshFaultInjection", "delay", json!({"rules": [{"default": delay}]})).await?;
    let headers = "x-forwarded-for: 127.0.0.1\r\nx-envoy-upstream-alt-stat-name: chosen\r\n\
                   x-envoy-downstream-service-cluster: chosen\r\nx-envoy-retry-on: 5xx\r\nx-envoy-max-retries: 3\r\n";
    mesh.ask("POST", "/status/500", headers).await?;
    assert_eq!(application.count("POST "), 1);
    for proxy in [&mesh.client, &mesh.proxies[0]] {
        assert_eq!(proxy.admin("/stats?filter=chosen").await?, "");
    }
    Ok(())
}

#[tokio::test]
async fn a_caller_names_no_other_identity_in_any_spelling() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let header = |spelling: usize| {
        let [a, b, c] = [1, 4, 16].map(|place| ['-', '_', '.', '~'][spelling / place % 4]);
        format!("X{a}forwarded{b}client{c}cert: URI=spiffe://forged\r\n")
    };
    mesh.ask("GET", "/", &((0..64).map(header).collect::<String>() + "own_header: kept\r\n")).await?;
    let seen = application.last_request();
    assert!(seen.contains("/workload/client") && seen.contains("own_header") && !seen.contains("forged"), "{seen}");
    assert_malformed_ids_are_denied(&mesh).await
}

/// Asserts that the first service answers only a certificate with exactly one well-formed ID, of a CA that signs anything.
async fn assert_malformed_ids_are_denied(mesh: &Services) -> Result<()> {
    const OWN: &str = "spiffe://default.default.mesh.local/workload/A_b-1.c";
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "hostile");
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let bundle = json!({"type": "Pem", "pem": {"value": ca.pem()}});
    mesh.apply("MeshTrust", "hostile", json!({"trustDomain": "default.default.mesh.local", "caBundles": [bundle]}))
        .await?;
    let is_answered = async |suffixes: &[&str]| {
        let mut params = CertificateParams::default();
        let key = KeyPair::generate()?;
        params.key_usages.push(KeyUsagePurpose::DigitalSignature);
        for suffix in suffixes {
            params.subject_alt_names.push(SanType::URI(format!("{OWN}{suffix}").try_into()?));
        }
        let certificate = params.signed_by(&key, &ca)?.pem();
        let key = key.serialize_pem();
        let tls = client_config(&Trust::InsecureSkipVerify, Some((&certificate, &key)))?;
        let stream = TcpStream::connect(("127.0.0.1", mesh.proxies[0].inbound_port())).await?;
        let mut stream = TlsConnector::from(Arc::new(tls)).connect("app".try_into()?, stream).await?;
        let mut status = [0; 12];
        let sent = stream.write_all(b"GET / HTTP/1.1\r\nhost: app\r\n\r\n").await;
        let read = timeout(SOON, stream.read_exact(&mut status)).await?;
        anyhow::Ok(sent.and(read).is_ok() && status.ends_with(b"200"))
    };
    test_support::until("a well-formed ID is allowed", async || is_answered(&[""]).await, |it| *it).await?;
    for suffixes in [&[";URI=spiffe://east/a"][..], &[",By=a"], &["/../a"], &["/"], &["%2F"], &["\0"], &["", "2"]] {
        assert!(!is_answered(suffixes).await?, "{suffixes:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_server_names_few_statistics_of_its_callers() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    // The application does not speak gRPC. A patch adds the filter of such services, and a route adds the status.
    let value = "{name: envoy.filters.http.grpc_stats, typedConfig: \
                 {'@type': type.googleapis.com/envoy.extensions.filters.http.grpc_stats.v3.FilterConfig}}";
    let add = json!({"httpFilter": {"operation": "AddFirst", "match": {"origin": "outbound"}, "value": value}});
    mesh.apply("MeshProxyPatch", "grpc", json!({"default": {"appendModifications": [add]}})).await?;
    let set = json!({"set": [{"name": "grpc-status", "value": "%REQ(wanted)%"}]});
    let filters = json!([{"type": "ResponseHeaderModifier", "responseHeaderModifier": set}]);
    let rule = json!({"matches": [{"method": "POST"}], "default": {"filters": filters}});
    mesh.apply("MeshHTTPRoute", "status", json!({"to": [{"targetRef": service("app"), "rules": [rule]}]})).await?;
    for (status, is_counted) in [("0", true), ("14", true), ("odd", false), ("100001", false)] {
        let answer =
            mesh.ask("POST", "/a.B/C", &format!("content-type: application/grpc\r\nwanted: {status}\r\n")).await?;
        assert!(answer.contains(&format!("grpc-status: {status}\r\n")), "{answer}");
        let counters = mesh.client.admin("/stats?filter=kri_.*grpc").await?;
        assert_eq!(counters.contains(&format!(".grpc.{status}: 1")), is_counted, "{status}: {counters}");
    }
    Ok(())
}

#[tokio::test]
async fn only_permitted_clients_are_connected_to_a_tcp_workload() -> Result<()> {
    let application = Application::start("app", None).await?;
    let feed = TcpListener::bind("127.0.0.1:0").await?;
    let mesh =
        Services::with_protocol("tcp", &[("app", application.port()), ("feed", feed.local_addr()?.port())]).await?;
    let connect = |port| TcpStream::connect(("127.0.0.1", port));
    let deny = async |workload: &str| {
        let id = json!({"type": "Exact", "value": format!("spiffe://default.default.mesh.local/workload/{workload}")});
        mesh.apply("MeshTrafficPermission", "deny", json!({"rules": [{"default": {"deny": [{"spiffeID": id}]}}]})).await
    };
    deny("client").await?;
    // An anonymous client at the inbound, and a denied client. Both are silent until they are disconnected.
    for port in [mesh.proxies[1].inbound_port(), mesh.port(1)?] {
        let mut silent = connect(port).await?;
        tokio::select! {
            _ = feed.accept() => anyhow::bail!("the workload was connected to"),
            read = timeout(SOON, silent.read_u8()) => assert!(read?.is_err()),
        }
    }
    deny("client-2").await?;
    // The server speaks first.
    let mut client = connect(mesh.port(1)?).await?;
    timeout(SOON, feed.accept()).await??.0.write_u8(7).await?;
    assert_eq!(client.read_u8().await?, 7);
    // The client has finished before the workload is connected to.
    for len in [0, 1, 40_000] {
        connect(mesh.port(1)?).await?.write_all(&vec![1; len]).await?;
        let received = async { feed.accept().await?.0.read_to_end(&mut Vec::new()).await };
        assert_eq!(timeout(SOON, received).await??, len);
    }
    assert_malformed_ids_are_denied(&mesh).await
}

#[tokio::test]
async fn an_address_that_leads_back_to_a_zone_ingress_keeps_no_connections() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let limit = vec![("KUMA_DATAPLANE_RUNTIME_MAX_CONNECTIONS", "100".to_owned())];
    let mut ingress = Proxy::launch_ingress(&mesh.sandbox, &mesh.control_plane, "default", "in", limit).await?;
    ingress.ready().await?;
    // The control plane leaves out the addresses that it knows. A patch stands for one behind NAT.
    let address = json!({"socketAddress": {"address": "127.0.0.1", "portValue": ingress.inbound_port()}});
    let endpoints =
        json!({"clusterName": "loop", "endpoints": [{"lbEndpoints": [{"endpoint": {"address": address}}]}]});
    let patches = json!([
        {"op": "replace", "path": "/type", "value": "STATIC"},
        {"op": "remove", "path": "/edsClusterConfig"},
        {"op": "add", "path": "/loadAssignment", "value": endpoints},
    ]);
    let patch = json!({"cluster": {"operation": "Patch", "match": {"origin": "ingress"}, "jsonPatches": patches}});
    mesh.apply("MeshProxyPatch", "loop", json!({"default": {"appendModifications": [patch]}})).await?;

    let mut tls = ClientConfig::builder().with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    tls.alpn_protocols = vec![b"kuma".to_vec()];
    let mut caller = TcpStream::connect(("127.0.0.1", ingress.inbound_port())).await?;
    let server_name = "sni.msvc.default.default.app.main".try_into()?;
    assert!(timeout(SOON, TlsConnector::from(Arc::new(tls)).connect(server_name, &mut caller)).await?.is_err());
    // The caller has not closed its connection.
    let counters = ingress.admin("/stats?filter=^listener.self_zoneingress").await?;
    assert!(counters.contains("global_cx_overflow: 1\n"), "{counters}");
    let active = async || ingress.admin("/stats?filter=^listener.self_zoneingress[^.]*.downstream_cx_active").await;
    poll("the ingress closes the connection", SOON, active, |stat| stat.ends_with(": 0\n")).await.map(drop)
}

#[tokio::test]
async fn a_cluster_without_tls_sends_no_request_to_an_endpoint_of_another_zone() -> Result<()> {
    let application = Application::start("app", None).await?;
    let sandbox = Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let mut service = sandbox::resources::multi_zone_service("app", 80);
    service["spec"]["ports"][0]["name"] = sandbox::INBOUND.into();
    control_plane.apply(&service).await?;
    let settings = ProxySettings::service("default", "app", "app", application.port());
    let server = Proxy::start(&sandbox, &control_plane, &settings).await?;
    let to_all = Upstream { kind: "MeshMultiZoneService", name: "app".to_owned(), port: 80 };
    let settings = ProxySettings::client("default", "client", "client", vec![to_all]);
    let client = Proxy::start(&sandbox, &control_plane, &settings).await?;
    client.call_until(SOON, |status, _| status == 200).await?;

    // Envoy has such endpoints only while the next cluster warms. A patch stands for that time.
    let of_renamed_zone = json!({"kuma.io/zone": "former", "kuma.io/mesh": "default"});
    for (tags, expected) in [(json!({"kuma.io/zone": "west"}), 503), (of_renamed_zone, 200)] {
        let address = json!({"socketAddress": {"address": "127.0.0.1", "portValue": server.inbound_port()}});
        let metadata = json!({"filterMetadata": {"envoy.transport_socket_match": tags}});
        let endpoint = json!({"endpoint": {"address": address}, "metadata": metadata});
        let endpoints = json!({"clusterName": "app", "endpoints": [{"lbEndpoints": [endpoint]}]});
        let patches = json!([
            {"op": "replace", "path": "/type", "value": "STATIC"},
            {"op": "remove", "path": "/edsClusterConfig"},
            {"op": "add", "path": "/loadAssignment", "value": endpoints},
        ]);
        let patch = json!({"cluster": {"operation": "Patch", "match": {"origin": "outbound"}, "jsonPatches": patches}});
        let spec = json!({"default": {"appendModifications": [patch]}});
        control_plane
            .apply(&json!({"type": "MeshProxyPatch", "mesh": "default", "name": "zone", "spec": spec}))
            .await?;
        client.call_until(SOON, |status, _| status == expected).await?;
    }
    Ok(())
}
