//! Recording, replaying, writing and refusing a cache.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use control_plane_client::bootstrap::Bootstrap;
use control_plane_client::{ControlPlaneAccess, CredentialSources};
use identity::x509::{CertificateSubject, generate_authority};
use model::Timestamp;
use prost::Message;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::ConfigRecorder;
use super::file::{CacheContent, CacheFile, FORMAT_VERSION, Section, TypeResources};
use super::origin::{CacheManifest, CacheOrigin, OriginSource};
use super::recorder::{RecordedChange, SaveUrgency};
use super::replay::CacheReplay;
use super::writer::CacheWriter;
use crate::messages::{
    CLUSTERS, DiscoveryRequest, DiscoveryResponse, ENDPOINTS, Fields, LISTENERS, ResourceId, SECRETS,
};

/// `a1` is version 1 of the resource `a`.
fn resource(id: &str) -> Bytes {
    let (name, version) = id.split_at(id.len() - 1);
    ResourceId { name: name.to_owned(), version: version.to_owned() }.encode_to_vec().into()
}

fn ids(resources: &[Bytes]) -> String {
    resources.iter().map(|it| ResourceId::read(it)).flat_map(|it| [it.name, it.version]).collect()
}

/// Records steps of the form `VERB TYPE NAME...`, and describes the change after the last. The cache does not know the type `F`.
fn record(recorder: &mut ConfigRecorder, steps: &str) -> String {
    let mut change = None;
    for step in steps.split(", ") {
        let words: Vec<_> = step.split(' ').map(str::to_owned).collect();
        let known = [("L", LISTENERS), ("C", CLUSTERS), ("E", ENDPOINTS)].into_iter().find(|it| it.0 == words[1]);
        let type_url = known.map_or("F", |it| it.1).to_owned();
        let names = words[2..].to_vec();
        let mut request = DiscoveryRequest { type_url: type_url.clone(), ..Default::default() };
        let mut response = DiscoveryResponse { type_url, nonce: "1".to_owned(), ..Default::default() };
        match &*words[0] {
            "subscribe" => request.subscribe = names,
            "unsubscribe" => request.unsubscribe = names,
            "has" => request.initial_versions = names.iter().map(|id| (id[..1].into(), id[1..].into())).collect(),
            "send" => response.resources = names.iter().map(|id| resource(id)).collect(),
            "remove" => response.removed = names,
            verb => (request.nonce, request.error) = ("1".to_owned(), (verb == "nack").then(Vec::new)),
        }
        match &*words[0] {
            "send" | "remove" => recorder.record_response(response),
            "end" => recorder.end_stream(),
            _ => recorder.record_request(&request),
        }
        change = recorder.take_change();
    }
    match change {
        None => "unchanged".to_owned(),
        Some(RecordedChange::Partial(what)) => format!("waits for {what}"),
        Some(RecordedChange::Complete(sections, urgency)) => {
            let types = || sections.iter().flat_map(|section| &section.content.types);
            let accepted: String = types().map(|it| ids(&it.accepted)).collect();
            format!("{urgency:?} {accepted}+{}", types().map(|it| ids(&it.unconfirmed)).collect::<String>())
        }
    }
}

#[test]
fn only_a_complete_configuration_is_saved() {
    for (steps, expected) in [
        ("send F f2", "unchanged"),
        ("send F f2, ack F", "Immediate f2c1l1+"),
        ("send F x1, ack F", "Immediate f1c1l1+"),
        ("send L l2, subscribe F g, ack L", "waits for \"g\""),
        ("send L l2, subscribe F g, ack L, send F g1, unsubscribe F f, ack F", "Immediate g1c1l2+"),
        ("send L l2, subscribe F g, ack L, remove F g, ack F", "Immediate f1c1l2+"),
        ("send F self_pod_addresses_071, ack F", "Deferred f1c1l1+"),
        ("remove L l, ack L", "Immediate f1c1+"),
        ("subscribe E e, send E e1, ack E", "Deferred f1c1e1l1+"),
        ("send C d1, subscribe E d, send F f2, ack F", "Immediate f2c1l1+d1"),
        ("send L l2 m1, nack L", "Immediate f1c1l1+l2m1"),
        ("send L l2 m1, nack L, send L l2, ack L", "Immediate f1c1l2+m1"),
        ("end stream", "unchanged"),
        ("send L l2, end stream", "waits for the rest of a change"),
        ("send L l2, end stream, has L l2, subscribe F g, send F g1, ack F", "Immediate g1c1l2+"),
        ("end stream, subscribe F f, has L l1, send L, ack L", "Deferred f1c1l1+"),
    ] {
        let recorder = &mut ConfigRecorder::default();
        assert_eq!(record(recorder, "subscribe C, send C c1, ack C, subscribe L, send L l1"), "unchanged");
        assert_eq!(record(recorder, "subscribe F f, ack L, send F f1, ack F"), "Immediate f1c1l1+");
        assert_eq!(record(recorder, steps), expected, "{steps}");
    }
}

fn resources() -> TypeResources {
    let accepted = vec![resource("a1"), resource("b1")];
    TypeResources { type_url: "F".to_owned(), accepted, unconfirmed: vec![resource("b2")] }
}

#[test]
fn every_subscription_is_answered_once() {
    for (type_url, names, expected) in
        [("F", "", "a1b1- b2-"), ("F", "a", "a1-"), ("F", "bx", "b1-x b2-"), ("other", "", "-"), ("other", "x", "-x")]
    {
        let mut replay = CacheReplay::new(vec![resources()]);
        let subscribe = names.chars().map(String::from).collect();
        let request = DiscoveryRequest { type_url: type_url.to_owned(), subscribe, ..Default::default() };
        let describe = |it: &DiscoveryResponse| format!("{}-{}", ids(&it.resources), it.removed.concat());
        assert_eq!(replay.answer(&request).iter().map(describe).collect::<Vec<_>>().join(" "), expected);
        assert!(replay.answer(&DiscoveryRequest { subscribe: Vec::new(), ..request }).is_empty());
    }
}

fn bootstrap() -> Bootstrap {
    Bootstrap { value: json!({}), dataplane_address: String::new(), server: Default::default() }
}

fn origin(name: &str, hosts: &str, ca_cert: &str) -> CacheOrigin {
    let addresses = hosts.split(',').map(|host| (host.to_owned(), 5678)).collect();
    CacheOrigin { settings: [("proxy".to_owned(), json!(name))].into(), addresses, ca_cert: ca_cert.to_owned() }
}

fn manifest(origin: CacheOrigin) -> Vec<u8> {
    serde_json::to_vec(&CacheManifest { origin, bootstrap: bootstrap() }).unwrap()
}

#[test]
fn a_foreign_or_expired_cache_is_refused() {
    let now = clock::now();
    // Only the first has a SPIFFE ID.
    let [ca, other] = [CertificateSubject::TrustDomain("a"), CertificateSubject::ENVOY_ADMIN]
        .map(|subject| generate_authority(subject, now).unwrap().certificate_pem);
    let within = |second| Fields { second, ..Fields::default() }.encode_to_vec();
    for (own, certificate, now, expected) in [
        (origin("web", "cp2,cp3", &format!("{other}{ca}")), &ca, now, "usable"),
        (origin("db", "cp", &ca), &ca, now, "another proxy"),
        (origin("web", "cp3", &ca), &ca, now, "another control plane"),
        (origin("web", "cp", &other), &ca, now, "another control plane"),
        (origin("web", "cp", &ca), &ca, Timestamp::MAX, "its certificate expired"),
        (origin("web", "cp", &ca), &other, Timestamp::MAX, "usable"),
    ] {
        let chain = Fields { first: within(certificate.clone().into_bytes()), ..Fields::default() };
        let accepted = vec![within(within(within(chain.encode_to_vec()))).into()];
        let types = vec![TypeResources { type_url: SECRETS.to_owned(), accepted, unconfirmed: Vec::new() }];
        let content = CacheContent { types, manifest: manifest(origin("web", "cp,cp2", &ca)), version: FORMAT_VERSION };
        let checked = own.check(&content, now);
        let outcome = checked.map_or_else(|why| why.to_string(), |_| "usable".to_owned());
        assert!(outcome.contains(expected), "{expected}: {outcome}");
    }
}

#[test]
fn no_truncation_or_changed_byte_gives_another_configuration() {
    let directory = tempfile::tempdir().unwrap();
    let own = origin("web", "cp", "");
    let file = CacheFile::new(directory.path());
    file.write(&[Arc::new(Section::new(resources()))], manifest(own.clone())).unwrap();
    let whole = std::fs::read(file.path()).unwrap();
    let load = |bytes: &[u8]| {
        std::fs::remove_file(file.path()).and_then(|()| std::fs::write(file.path(), bytes)).unwrap();
        file.read().ok()?.filter(|content| own.check(content, Timestamp::MIN).is_ok()).map(|it| it.encode_to_vec())
    };
    let original = load(&whole).unwrap();
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        assert!(load(&whole[..at]).is_none() && load(&changed).is_none_or(|loaded| loaded == original), "{at}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_does_not_outlive_a_partial_change() {
    let directory = tempfile::tempdir().unwrap();
    let control_plane = ControlPlaneAccess::default();
    let credentials = CredentialSources::new(&control_plane, None);
    let origin = OriginSource { settings: [].into(), control_plane, credentials };
    let path = CacheFile::new(directory.path()).path();
    let (writer, mut updates) = CacheWriter::new(CacheFile::new(directory.path()), origin, bootstrap());
    tokio::spawn(writer.run(CancellationToken::new()));
    for _ in 0..2 {
        updates.save(RecordedChange::Complete(Vec::new(), SaveUrgency::Immediate)).await;
        updates.save(RecordedChange::Partial(String::new())).await;
        assert!(path.exists());
        tokio::time::advance(Duration::from_secs(5)).await;
        test_support::eventually("the file is deleted", async || !path.exists()).await.unwrap();
    }
}

/// A cache in a new work directory, with these bytes.
fn place_file(bytes: &[u8]) -> (tempfile::TempDir, CacheFile) {
    let directory = tempfile::tempdir().unwrap();
    let file = CacheFile::new(directory.path());
    private_files::create_dir(file.path().parent().unwrap()).unwrap();
    std::fs::write(file.path(), bytes).unwrap();
    (directory, file)
}

#[test]
fn the_cache_of_release_0_3_is_replayed() {
    let (_directory, file) = place_file(include_bytes!("../../tests/releases/0.3.0/config.gz"));
    let content = file.read().unwrap().unwrap();
    let CacheManifest { origin, .. } = serde_json::from_slice(&content.manifest).unwrap();
    let (bootstrap, expiry) = origin.check(&content, Timestamp::MIN).unwrap();
    assert_eq!(bootstrap.value["node"]["id"], "default.web-1");
    assert_eq!(bootstrap.dataplane_address, "198.51.100.1");
    assert!(expiry.is_some());
    let request = DiscoveryRequest { type_url: LISTENERS.to_owned(), ..Default::default() };
    let listeners = ids(&CacheReplay::new(content.types).answer(&request)[0].resources);
    assert!(listeners.contains("self_inbound_dp_8081"), "{listeners}");
}

#[test]
fn a_cache_of_a_newer_format_is_named_and_kept() {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    // Field 1 has another type, and the version is 2.
    encoder.write_all(&[1 << 3, 7, 3 << 3, 2]).unwrap();
    let newer = encoder.finish().unwrap();
    let own = origin("web", "cp", "");
    for deletes_first in [false, true] {
        let (_directory, file) = place_file(&newer);
        let why = own.check(&file.read().unwrap().unwrap(), Timestamp::MIN).unwrap_err().to_string();
        assert!(why.contains("written by a newer kuma-dp, in format 2"), "{why}");
        assert_eq!(std::fs::read(file.path()).unwrap(), newer);
        if deletes_first {
            file.delete().unwrap();
        }
        for _ in 0..2 {
            file.write(&[], manifest(own.clone())).unwrap();
        }
        assert_eq!(file.read().unwrap().unwrap().version, FORMAT_VERSION);
        assert_eq!(std::fs::read(file.path().with_file_name("config.newer.gz")).unwrap(), newer);
    }
}
