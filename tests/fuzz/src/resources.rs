//! Bodies of requests to the API, and names in them.

use model::document::Submission;
use model::registry::KINDS;
use model::{Document, Kind, Kri, yaml};

/// A resource of any kind as the API takes it. The first byte tells the kind, the rest is YAML or JSON.
pub(crate) fn submit(data: &[u8]) {
    let Some((kind, text)) = data.split_first() else { return };
    let Ok(text) = std::str::from_utf8(text) else { return };
    let kind = KINDS[usize::from(*kind) % KINDS.len()];
    check(Submission::read_json(kind, text).ok(), kind);
    let Ok(document) = yaml::read(text) else { return };
    let written = yaml::to_string(&document);
    assert_eq!(yaml::read(&written).ok().as_ref(), Some(&document), "what is written is read again: {written}");
    check(Submission::read(kind, document).ok(), kind);
}

/// What the API does with a document that has the right shape.
fn check(submission: Option<Submission>, kind: Kind) {
    let Some(Submission { mesh, name, labels, spec, .. }) = submission else { return };
    let violations = xds::validate_resource(kind, &Document { mesh: &mesh, name: &name, labels: &labels, spec: &spec });
    // The answer is made of them.
    let _ = violations.into_result().map_err(|violations| violations.to_string());
}

pub(crate) fn documents() -> Vec<Vec<u8>> {
    let documents = [
        ("Mesh", "{type: Mesh, name: default, meshServices: {mode: Exclusive}}"),
        (
            "Dataplane",
            "type: Dataplane\nmesh: default\nname: web\nlabels: {app: web}\nnetworking:\n  address: 10.0.0.1\n  \
             inbound: [{port: 8080, servicePort: 8081, protocol: http, name: main}]\n",
        ),
        (
            "MeshTimeout",
            r#"{"type":"MeshTimeout","mesh":"default","name":"t","spec":{"targetRef":{"kind":"Mesh"},"to":[{"targetRef":
            {"kind":"MeshService","name":"web"},"default":{"connectionTimeout":"1.5s","http":{"requestTimeout":"0s"}}}]}}"#,
        ),
        (
            "MeshHTTPRoute",
            "type: MeshHTTPRoute\nmesh: default\nname: r\nspec:\n  to:\n  - targetRef: {kind: MeshService, name: web}\n    \
             rules:\n    - matches: [{path: {type: RegularExpression, value: '/a+(b|c)*'}}]\n      default: \
             {backendRefs: [{kind: MeshService, name: web, weight: 1}]}\n",
        ),
        ("MeshTrafficPermission", "type: MeshTrafficPermission\nmesh: default\nname: p\nspec: &a\n  rules: [*b]\n"),
    ];
    let kind = |name: &str| KINDS.iter().position(|kind| kind.name == name).and_then(|at| u8::try_from(at).ok());
    documents.iter().map(|(name, text)| [&[kind(name).unwrap_or_default()], text.as_bytes()].concat()).collect()
}

/// An identifier of a resource, and the server name that is made of it.
pub(crate) fn names(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let Some(kri) = Kri::parse(text) else { return };
    assert_eq!(kri.to_string(), text);
    if let Ok(sni) = model::sni::server_name(&kri) {
        assert!(sni.len() <= 253 && sni.split('.').all(|label| (1..=63).contains(&label.len())), "{sni}");
    }
}

pub(crate) fn identifiers() -> Vec<Vec<u8>> {
    ["kri_msvc_default_zone-1_ns_web_http", "kri_extsvc_default___example_443", "kri_m___ _default_"]
        .map(|text| text.as_bytes().to_vec())
        .into()
}
