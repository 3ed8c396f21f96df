//! What a resource makes the control plane read for it: files, environment variables and Secrets, and
//! what each field may take out of them.

use std::borrow::Cow;
use std::sync::Arc;

use pem_blocks::Block;
use serde_json::Value;

use crate::descriptor::Kind;
use crate::envoy::quotes::REDACTED;
use crate::identifiers::kri;
use crate::key::Key;
use crate::kinds::data_source::SecureDataSource;
use crate::kinds::htpasswd;
use crate::kinds::mesh_external_service::MeshExternalService;
use crate::kinds::mesh_gateway::MeshGateway;
use crate::kinds::mesh_http_route::MeshHttpRoute;
use crate::kinds::mesh_identity::{MeshIdentity, Provider};
use crate::kinds::mesh_request_authentication::MeshRequestAuthentication;
use crate::labels::{self, CA_ROTATION, GENERATED_AUTHORITY_ONLY, Site};
use crate::registry::{MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_IDENTITY, MESH_TRUST, SECRET};
use crate::resource::{Resource, Spec};

/// What a field takes out of its source. Whatever else stands there stays there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Material {
    /// PEM certificates.
    Certificates,
    /// One PEM private key.
    PrivateKey,
    /// A token or password: one word of printable ASCII characters.
    Token,
    /// Users with their passwords, in the format of `htpasswd -s`.
    Users,
}

/// A field of a resource that the control plane reads a value for.
#[derive(Clone, Copy, Debug)]
pub struct SourceField<'a> {
    /// Its path in the spec.
    pub path: &'static str,
    /// Where the value is.
    pub source: &'a SecureDataSource,
    /// What it takes.
    pub takes: Material,
}

impl Material {
    /// What it is called in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Certificates => "a certificate",
            Self::PrivateKey => "a private key",
            Self::Token => "a token",
            Self::Users => "a list of users",
        }
    }

    /// Takes this material out of a text and encodes it anew; `None` when there is none.
    pub fn take(self, bytes: &[u8]) -> Option<String> {
        let text = text_files::decode_lossy(bytes);
        let blocks = match self {
            Self::Certificates => Vec::from_iter(pem_blocks::split(&text).filter(Block::is_certificate)),
            Self::PrivateKey => Vec::from_iter(pem_blocks::split(&text).find(Block::is_private_key)),
            Self::Users => return htpasswd::read(bytes).ok(),
            Self::Token => {
                let word = text.trim();
                return (!word.is_empty() && word.bytes().all(|byte| byte.is_ascii_graphic())).then(|| word.to_owned());
            }
        };
        let encoded = blocks.iter().map(|block| Some(pem_blocks::encode(block.label, &block.decode().ok()?)));
        encoded.collect::<Option<String>>().filter(|text| !text.is_empty())
    }
}

/// Whether a text has a PEM private key, or a part of one. One file with certificate and key may stand in both fields.
pub fn has_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY")
}

/// A file with certificates as others may get it: if it also has a private key, only its certificates.
/// `None` if it has a key and no certificate.
pub fn without_private_keys(text: &str) -> Option<String> {
    if has_private_key(text) { Material::Certificates.take(text.as_bytes()) } else { Some(text.to_owned()) }
}

/// Every field of a spec that the control plane reads a value for. What reads such a field, and what
/// decides who may write it, both go by this list.
pub fn source_fields(spec: &Spec) -> Vec<SourceField<'_>> {
    use Material::{Certificates, PrivateKey, Token, Users};
    let mut fields = Vec::new();
    let mut add = |path, source, takes| {
        if let Some(source) = source {
            fields.push(SourceField { path, source, takes });
        }
    };
    if let Some(ca) = provider(spec).and_then(|it| it.bundled.as_ref()?.ca.as_ref()) {
        add("spec.provider.bundled.ca.certificate", ca.certificate.as_ref(), Certificates);
        add("spec.provider.bundled.ca.privateKey", ca.private_key.as_ref(), PrivateKey);
    }
    if let Some(server) =
        provider(spec).and_then(|it| it.extension.as_ref()?.config.as_ref()?.connection.server.as_ref())
    {
        macro_rules! path {
            ($field:literal) => {
                concat!("spec.provider.extension.config.connection.server.", $field)
            };
        }
        let auth = &server.auth;
        add(path!("tls.caCert"), server.tls.as_ref().and_then(|it| it.ca_cert.as_ref()), Certificates);
        add(path!("auth.token"), auth.token.as_ref(), Token);
        add(path!("auth.appRole.secretId"), auth.app_role.as_ref().and_then(|it| it.secret_id.as_ref()), Token);
        add(path!("auth.kubernetes.token"), auth.kubernetes.as_ref().and_then(|it| it.token.as_ref()), Token);
        add(path!("auth.tls.clientCert"), auth.tls.as_ref().and_then(|it| it.client_cert.as_ref()), Certificates);
        add(path!("auth.tls.clientKey"), auth.tls.as_ref().and_then(|it| it.client_key.as_ref()), PrivateKey);
    }
    let tls = spec.get::<MeshExternalService>().and_then(|service| service.tls.as_ref());
    if let Some(verification) = tls.and_then(|tls| tls.verification.as_ref()) {
        add("spec.tls.verification.caCert", verification.ca_cert.as_ref(), Certificates);
        add("spec.tls.verification.clientCert", verification.client_cert.as_ref(), Certificates);
        add("spec.tls.verification.clientKey", verification.client_key.as_ref(), PrivateKey);
    }
    if let Some(MeshGateway { conf, .. }) = spec.get() {
        conf.list_certificates().for_each(|secret| add("spec.conf", Some(secret.as_source()), PrivateKey));
        conf.list_client_cas().for_each(|secret| add("spec.conf", Some(secret.as_source()), Certificates));
    }
    let settings = spec.get().into_iter().flat_map(MeshHttpRoute::list_gateway_settings);
    settings.flat_map(|it| &it.basic_auth).for_each(|secret| add("basicAuth", Some(secret.as_source()), Users));
    fields
}

/// The field of a spec that makes the control plane send requests to an address of the author's choice. That needs the same right
/// as reading its files: the requests come from its network, and may carry its service account token or the value of a Secret.
pub fn connection_field(spec: &Spec) -> Option<&'static str> {
    if let Some(policy) = spec.get::<MeshRequestAuthentication>() {
        return policy.remote_issuers().next().map(|_| "an item of jwtRules without jwks");
    }
    if let Some(gateway) = spec.get::<MeshGateway>() {
        return gateway.conf.acme.as_ref().map(|_| "spec.conf.acme");
    }
    provider(spec)?.vault().map(|_| "spec.provider.extension.config.connection")
}

/// The spec of a resource with its inline private keys and tokens redacted; `None` if it has none.
pub fn redact_inline_keys(resource: &Resource) -> Option<Value> {
    let mut keys = source_fields(&resource.spec);
    keys.retain(|field| {
        let inline = field.source.insecure_inline.as_ref();
        inline.is_some_and(|inline| field.takes != Material::Certificates || has_private_key(&inline.value))
    });
    // A MeshTrust that Kuma wrote may have a key after its certificate.
    let is_trust_with_key = resource.key.kind == MESH_TRUST && has_private_key(resource.spec.json());
    if keys.is_empty() && !is_trust_with_key {
        return None;
    }
    let mut spec: Value = serde_json::from_str(resource.spec.json()).unwrap_or_default();
    for field in keys {
        let source = field.path.split('.').skip(1).fold(&mut spec, |parent, name| &mut parent[name]);
        source["insecureInline"]["value"] = REDACTED.into();
    }
    let bundles = spec.get_mut("caBundles").and_then(Value::as_array_mut).into_iter().flatten();
    for pem in bundles.filter_map(|bundle| bundle.pointer_mut("/pem/value")) {
        if pem.as_str().is_some_and(has_private_key) {
            *pem = REDACTED.into();
        }
    }
    Some(spec)
}

/// The kinds whose resources can refer to Secrets.
pub const REFERRING_KINDS: [Kind; 4] = [MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_IDENTITY];

/// The Secrets that the control plane reads for a resource: those that it refers to, and those in which a
/// MeshIdentity may find a stored authority. One may occur twice.
pub fn secrets_read_for(resource: &Resource) -> Vec<Key> {
    if !REFERRING_KINDS.contains(&resource.key.kind) {
        return Vec::new();
    }
    let names = source_fields(&resource.spec).into_iter().filter_map(|field| field.source.secret_name());
    let mut secrets: Vec<_> = names.map(|name| Key::new(SECRET, &resource.key.mesh, name)).collect();
    if let Some(Cow::Owned(gateway)) = MeshGateway::with_route_certificates(resource) {
        secrets.extend(gateway.conf.list_certificates().map(|it| Key::new(SECRET, &resource.key.mesh, it.name())));
    }
    if takes_stored_authority(resource) {
        secrets.extend(authority_secrets(resource));
    }
    secrets
}

/// What the names of the Secrets begin with that the control plane keeps in a mesh for its own use.
const OWN_SECRETS: [&str; 2] = [SIGNING_KEYS, REVOCATIONS];
const SIGNING_KEYS: &str = "dataplane-token-signing-key";
const REVOCATIONS: &str = "dataplane-token-revocations";

/// Whether a Secret of a mesh with this name holds a key that signs dataplane tokens, or a list of revoked ones.
pub fn is_for_tokens(name: &str) -> bool {
    OWN_SECRETS.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a Secret or GlobalSecret with this name lists revoked dataplane tokens.
pub fn is_revocation_list(name: &str) -> bool {
    name.starts_with(REVOCATIONS)
}

/// Why a stored resource can be changed only at another control plane; `None` if it can be changed here. A resource without
/// an origin was created here.
pub fn explain_foreign_origin(stored: &Resource, site: &Site) -> Option<String> {
    let is_copy = matches!(site, Site::Zone { federated: true, .. })
        && stored.label(labels::ORIGIN) == Some(labels::ORIGIN_GLOBAL);
    if is_copy && stored.key.kind.admin_only && is_revocation_list(&stored.key.name) {
        return Some("this list of revoked tokens comes from the global control plane: change it there".to_owned());
    }
    if is_copy && stored.key.kind.is_policy {
        let suspend = format!(
            "kumactl suspend {} {} --reason TEXT",
            stored.key.kind.kumactl_arg,
            crate::kri::display_name(stored)
        );
        return Some(format!(
            "this policy comes from the global control plane: change it there, or let this zone ignore it for a while with `{suspend}`"
        ));
    }
    let violations = labels::check_writable_origin(stored.key.kind, &stored.meta.labels, site);
    violations.0.into_iter().next().map(|violation| violation.message)
}

/// Whether a name begins like these, or like that of the public half of a key. All zones get such Secrets, so the control plane makes no others with such a name.
pub fn is_reserved_for_tokens(name: &str) -> bool {
    name.starts_with("dataplane-token-")
}

/// Whether a Secret of a mesh is the control plane's own: a signing key, a list of revoked tokens, or a
/// part of a certificate authority that it made. No resource may refer to it.
pub fn is_own_secret<'a>(secret: &Resource, identities: impl IntoIterator<Item = &'a Arc<Resource>>) -> bool {
    let is_made_for_identity = secret.meta.owner.as_ref().is_some_and(|owner| owner.kind == MESH_IDENTITY);
    let mut identities = identities.into_iter().filter(|identity| takes_stored_authority(identity));
    is_for_tokens(&secret.key.name)
        || is_made_for_identity
        || is_generated_key(secret)
        || identities.any(|identity| authority_secrets(identity).contains(&secret.key))
}

/// How the names of the Secrets begin that each have the key of an ACME account.
pub const ACME_ACCOUNT_PREFIX: &str = "acme-account-";

/// How the names of the Secrets begin that each have an unfinished ACME order, with the key of its certificate.
pub const ACME_ORDER_PREFIX: &str = "acme-order-";

/// Whether the control plane signs with a Secret because of its name alone: dataplane tokens, or requests to an ACME server.
pub fn is_signing_key_name(key: &Key) -> bool {
    key.kind == SECRET
        && [SIGNING_KEYS, ACME_ACCOUNT_PREFIX, ACME_ORDER_PREFIX].iter().any(|prefix| key.name.starts_with(prefix))
}

/// Whether a Secret has a private key that the control plane has generated for its own use: a signing key, or the key of a CA.
///
/// Other resources do not count, because a user could change them for a moment. A rotation keeps the owner of the Secret that it
/// overwrites, but adds its label.
pub fn is_generated_key(resource: &Resource) -> bool {
    let Resource { key, meta, .. } = resource;
    let is_of_authority = || {
        meta.owner.as_ref().is_some_and(|owner| owner.kind == MESH_IDENTITY) || resource.label(CA_ROTATION).is_some()
    };
    is_signing_key_name(key) || key.kind == SECRET && !key.name.ends_with(CERTIFICATE_SUFFIX) && is_of_authority()
}

/// Whether an administrator has stored a Secret of a mesh, so that nobody else may delete it with its mesh.
pub fn is_stored_secret(secret: &Resource) -> bool {
    let name = &secret.key.name;
    let owner = secret.meta.owner.as_ref();
    is_revocation_list(name) || !is_for_tokens(name) && owner.is_none_or(|owner| owner.kind != MESH_IDENTITY)
}

/// The keys of the Secrets that hold the authority that was made for a MeshIdentity: certificate, key.
pub fn authority_secrets(identity: &Resource) -> [Key; 2] {
    authority_secrets_of(&identity.key.mesh, kri::display_name(identity))
}

/// The same for a MeshIdentity with this display name.
pub fn authority_secrets_of(mesh: &str, display_name: &str) -> [Key; 2] {
    AUTHORITY_SUFFIXES.map(|suffix| Key::new(SECRET, mesh, &format!("{display_name}{suffix}")))
}

/// The display name of a MeshIdentity that would keep a part of its authority in a Secret with this name.
pub fn identity_of_authority_secret(secret: &str) -> Option<&str> {
    AUTHORITY_SUFFIXES.iter().find_map(|suffix| secret.strip_suffix(suffix))
}

const AUTHORITY_SUFFIXES: [&str; 2] = [CERTIFICATE_SUFFIX, "-private-key"];
const CERTIFICATE_SUFFIX: &str = "-root-ca";

/// Whether a spec is that of a MeshIdentity whose authority the control plane makes.
pub fn has_own_authority(spec: &Spec) -> bool {
    provider(spec).is_some_and(Provider::generates_key)
}

/// Whether a MeshIdentity that would generate its authority takes the Secrets of these names, whoever has stored them, as with Kuma.
///
/// The label goes with the identity into backups, exports and zones, where nobody knows its author and other Secrets can have these names.
pub fn takes_stored_authority(identity: &Resource) -> bool {
    has_own_authority(&identity.spec) && identity.label(GENERATED_AUTHORITY_ONLY).is_none()
}

fn provider(spec: &Spec) -> Option<&Provider> {
    spec.get::<MeshIdentity>()?.provider.as_ref()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::meta::Meta;

    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
    const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMAA=\n-----END PRIVATE KEY-----\n";

    fn resource(kind: Kind, name: &str, spec: Value) -> Arc<Resource> {
        let spec = kind.codec.admit(spec).unwrap();
        let meta = Meta::new(Timestamp::UNIX_EPOCH);
        Arc::new(Resource { key: Key::new(kind, "default", name), meta, spec, status: None })
    }

    #[test]
    fn a_field_takes_only_what_it_is_for() {
        let file = format!("join-secret 4711\n{KEY}some text\n{CERTIFICATE}{CERTIFICATE}");
        assert_eq!(Material::Certificates.take(file.as_bytes()).unwrap(), format!("{CERTIFICATE}{CERTIFICATE}"));
        assert_eq!(Material::PrivateKey.take(file.as_bytes()).unwrap(), KEY);
        for (material, text) in
            [(Material::Certificates, KEY), (Material::PrivateKey, CERTIFICATE), (Material::Certificates, "e.y.J")]
        {
            assert_eq!(material.take(text.as_bytes()), None, "{text}");
        }
        assert_eq!(Material::Certificates.take(&[0xff, 0xfe]), None);
    }

    #[test]
    fn a_secret_may_come_from_a_file_of_windows() {
        let users = "ada:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n";
        for (material, clean) in [
            (Material::Certificates, CERTIFICATE),
            (Material::PrivateKey, KEY),
            (Material::Token, "e.y.J"),
            (Material::Users, users),
        ] {
            let saved = format!("\u{feff}{clean}\n").replace('\n', "\r\n");
            for bytes in [saved.encode_utf16().flat_map(u16::to_le_bytes).collect(), saved.into_bytes()] {
                assert_eq!(material.take(&bytes).as_deref(), Some(clean));
            }
        }
    }

    #[test]
    fn secrets_of_the_control_plane_are_known_as_such() {
        let identity = |enabled| {
            let bundled = json!({"autogenerate": {"enabled": enabled}, "insecureAllowSelfSigned": true});
            resource(MESH_IDENTITY, "all", json!({"provider": {"type": "Bundled", "bundled": bundled}}))
        };
        let secret = |name: &str, owner: Option<Key>| {
            let mut secret = (*resource(SECRET, name, json!({"data": "eA=="}))).clone();
            secret.meta.owner = owner;
            secret
        };
        let made = Some(Key::new(MESH_IDENTITY, "default", "former"));
        for (name, owner, autogenerated, is_own) in [
            ("dataplane-token-signing-key-default-1", None, false, true),
            ("dataplane-token-revocations-default", None, false, true),
            ("former-private-key", made, false, true),
            ("all-private-key", None, true, true),
            ("all-private-key", None, false, false),
            ("bank-key", None, true, false),
        ] {
            let identities = [identity(autogenerated)];
            assert_eq!(is_own_secret(&secret(name, owner), &identities), is_own, "{name}");
        }
        let mut rotated = secret("imported-private-key", None);
        rotated.meta.labels.insert(CA_ROTATION.to_owned(), "1".to_owned());
        assert!(is_own_secret(&rotated, []), "a policy must not pass it to a proxy after its identity is deleted");
    }

    #[test]
    fn fields_are_named_with_what_they_take() {
        let source = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "x"}});
        let ca = json!({"certificate": source, "privateKey": source});
        let identity = json!({"provider": {"type": "Bundled", "bundled": {"ca": ca}}});
        let identity = resource(MESH_IDENTITY, "all", identity);
        let fields = source_fields(&identity.spec);
        let fields: Vec<_> = fields.iter().map(|field| (field.path, field.takes)).collect();
        assert_eq!(
            fields,
            [
                ("spec.provider.bundled.ca.certificate", Material::Certificates),
                ("spec.provider.bundled.ca.privateKey", Material::PrivateKey)
            ]
        );
    }

    #[test]
    fn the_secrets_of_a_resource_are_those_that_it_names_and_its_authority() {
        let identity = |bundled: Value| {
            let spec = json!({"provider": {"type": "Bundled", "bundled": bundled}});
            let secrets = secrets_read_for(&resource(MESH_IDENTITY, "all", spec));
            secrets.iter().map(|secret| secret.name.to_string()).collect::<Vec<_>>()
        };
        let source = |name: &str| json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": name}});
        let inline = json!({"type": "InsecureInline", "insecureInline": {"value": "x"}});
        assert_eq!(identity(json!({"ca": {"certificate": source("a"), "privateKey": source("b")}})), ["a", "b"]);
        assert_eq!(identity(json!({"ca": {"certificate": inline, "privateKey": source("b")}})), ["b"]);
        assert_eq!(identity(json!({"autogenerate": {"enabled": true}})), ["all-root-ca", "all-private-key"]);
    }

    #[test]
    fn no_stored_secret_is_read_for_the_identity_of_a_user() {
        let spec = json!({"provider": {"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}}}});
        let mut identity = (*resource(MESH_IDENTITY, "corp", spec)).clone();
        identity.meta.labels.insert(GENERATED_AUTHORITY_ONLY.to_owned(), "false".to_owned());
        assert_eq!(secrets_read_for(&identity), []);
        let stored = resource(SECRET, "corp-private-key", json!({"data": "eA=="}));
        assert!(!is_own_secret(&stored, [&Arc::new(identity)]), "administrators can still refer to it");
    }

    /// Who asks only the kinds in the list must miss nothing.
    #[test]
    fn no_other_kind_has_data_sources() {
        let has_sources = |kind: &&Kind| format!("{:?}", (kind.codec.shape)()).contains("\"secret");
        let kinds: Vec<_> = crate::registry::KINDS.iter().filter(has_sources).copied().collect();
        assert_eq!(kinds, REFERRING_KINDS);
    }
}
