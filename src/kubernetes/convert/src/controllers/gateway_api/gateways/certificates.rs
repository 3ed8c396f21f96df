//! Reads the certificates and CAs that objects refer to. Proxies get them from copies, which are Secrets of the mesh.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine};
use identity::gateway_certificate::{GatewayCertificate, GatewayCertificateError, read_certificates};
use model::kinds::data_source::NamedSecret;
use serde_json::Value;

use super::super::conditions::ReferenceError;
use super::super::route_objects::ReferenceGrantView;
use super::names::name_uniquely;
use super::objects::{GatewayView, ObjectRef};

/// Starts the name of the copy of a key from another namespace, which must not outlast its ReferenceGrant.
pub const GRANTED_COPY_PREFIX: &str = "granted-";

/// What has been read so far.
pub type PemSources = BTreeMap<PemSource, PemContent>;

/// An object with a certificate and its key, or with CAs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PemSource {
    form: PemForm,
    namespace: String,
    name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PemForm {
    KeyPair,
    CaSecret,
    CaConfigMap,
}

/// What a [`PemSource`] contains. It has no `Debug`, because of private keys.
#[derive(Clone, PartialEq, Eq)]
pub enum PemContent {
    Valid(String),
    Missing,
    Unusable(PemSourceError),
}

/// What is wrong with a Secret or ConfigMap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemSourceError {
    #[error("may not be read by the control plane")]
    Forbidden,
    #[error("has no key {0}")]
    NoKey(&'static str),
    #[error(transparent)]
    Content(#[from] GatewayCertificateError),
}

impl PemSource {
    fn new(form: PemForm, reference: &ObjectRef, own_namespace: &str) -> Option<Self> {
        let namespace = reference.namespace.as_deref().unwrap_or(own_namespace).to_owned();
        Some(Self { form, namespace, name: reference.name.clone() }).filter(|it| reference.has_core_kind(it.kind()))
    }

    /// `reason` is that for an unsupported kind.
    pub(super) fn for_ca(
        reference: &ObjectRef,
        own_namespace: &str,
        reason: &'static str,
    ) -> Result<Self, ReferenceError> {
        let found = [PemForm::CaConfigMap, PemForm::CaSecret]
            .into_iter()
            .find_map(|form| Self::new(form, reference, own_namespace));
        found.ok_or_else(|| {
            ReferenceError::new(reason, format!("the CA {:?} must be a ConfigMap or a Secret", reference.name))
        })
    }

    fn kind(&self) -> &'static str {
        if self.form == PemForm::CaConfigMap { "ConfigMap" } else { "Secret" }
    }

    /// Its path in the API.
    pub fn path(&self) -> String {
        format!("/api/v1/namespaces/{}/{}s/{}", self.namespace, self.kind().to_lowercase(), self.name)
    }

    /// Takes only what Envoy can load from the object.
    pub fn parse(&self, object: &Value) -> PemContent {
        self.read_pem(&object["data"]).map_or_else(PemContent::Unusable, PemContent::Valid)
    }

    fn read_pem(&self, data: &Value) -> Result<String, PemSourceError> {
        let decode = |text: &str| match self.form {
            PemForm::CaConfigMap => text.into(),
            PemForm::KeyPair | PemForm::CaSecret => BASE64_STANDARD.decode(text).unwrap_or_default(),
        };
        let read = |key: &'static str| data[key].as_str().map(decode).ok_or(PemSourceError::NoKey(key));
        if self.form != PemForm::KeyPair {
            return Ok(read_certificates(&read("ca.crt")?)?);
        }
        let pair = GatewayCertificate::parse(&[read("tls.crt")?, read("tls.key")?].join(&b'\n'))?;
        Ok(format!("{}\n{}", pair.chain_pem, pair.key_pem))
    }

    pub(super) fn look_up<'a>(&self, sources: &'a PemSources, reason: &'static str) -> Result<&'a str, ReferenceError> {
        match sources.get(self) {
            Some(PemContent::Valid(pem)) => Ok(pem),
            Some(PemContent::Unusable(why)) => Err(self.describe(reason, why)),
            Some(PemContent::Missing) | None => Err(self.describe(reason, "does not exist")),
        }
    }

    fn describe(&self, reason: &'static str, why: impl std::fmt::Display) -> ReferenceError {
        ReferenceError::new(reason, format!("the {} \"{}/{}\" {why}", self.kind(), self.namespace, self.name))
    }
}

/// The valid CAs in one text, if there are any, and the first error.
pub(super) fn join_cas<'a>(
    all: impl Iterator<Item = Result<&'a str, ReferenceError>>,
) -> (Option<String>, Option<ReferenceError>) {
    let all = Vec::from_iter(all);
    let valid = Vec::from_iter(all.iter().flatten().copied());
    ((!valid.is_empty()).then(|| valid.join("\n")), all.into_iter().find_map(Result::err))
}

/// What the Secrets of a Gateway are made of.
#[derive(Clone, Copy)]
pub struct CertificateFacts<'a> {
    pub grants: &'a [&'a ReferenceGrantView],
    pub sources: &'a PemSources,
    /// The stored copies in PEM, by name.
    pub stored: &'a BTreeMap<String, String>,
}

/// Collects the Secrets of one MeshGateway. A reference that cannot be used gets the name of a Secret that does not exist.
pub(super) struct SecretCopies<'a> {
    pub(super) facts: CertificateFacts<'a>,
    /// Mesh and name of the MeshGateway.
    pub(super) gateway: [&'a str; 2],
    pub(super) copies: BTreeMap<String, String>,
    /// The objects that it may read, and has looked for.
    pub(super) used: BTreeSet<PemSource>,
}

impl SecretCopies<'_> {
    /// `reason` is that for an invalid certificate.
    pub(super) fn copy_key_pair(
        &mut self,
        from: &GatewayView,
        reference: &ObjectRef,
        reason: &'static str,
    ) -> (NamedSecret, Option<ReferenceError>) {
        let Some(source) = PemSource::new(PemForm::KeyPair, reference, &from.metadata.namespace) else {
            let message = format!("the certificate {:?} must be a Secret", reference.name);
            return (self.name(from, "gateway-invalid", &reference.name), Some(ReferenceError::new(reason, message)));
        };
        let prefix = if source.namespace == from.metadata.namespace { "" } else { GRANTED_COPY_PREFIX };
        let secret = self.name(from, &format!("{prefix}gateway-{}", source.name), &source.path());
        if let Err(error) = self.authorize(from, &source) {
            return (secret, Some(error));
        }
        let (pem, error) = match (source.look_up(self.facts.sources, reason), self.facts.stored.get(secret.name())) {
            (Ok(pem), _) => (Some(pem), None),
            // Also after a deletion, which is the usual way to have a certificate issued again.
            (Err(error), Some(previous)) => {
                let message = format!("{}; its previous certificate stays in use", error.message);
                (Some(previous.as_str()), Some(ReferenceError::new(reason, message)))
            }
            (Err(error), None) => (None, Some(error)),
        };
        self.copies.extend(pem.map(|pem| (secret.name().to_owned(), pem.to_owned())));
        (secret, error)
    }

    /// The CAs of the clients on a port. No previous CA is kept, because it may have been removed on purpose.
    pub(super) fn copy_cas(
        &mut self,
        from: &GatewayView,
        port: u16,
        references: &[ObjectRef],
    ) -> (NamedSecret, Option<ReferenceError>) {
        let (pem, error) = join_cas(references.iter().map(|reference| {
            let source = PemSource::for_ca(reference, &from.metadata.namespace, "InvalidCACertificateKind")?;
            self.authorize(from, &source)?;
            source.look_up(self.facts.sources, "InvalidCACertificateRef")
        }));
        let secret = self.name(from, "gateway-client-ca", &port.to_string());
        self.copies.extend(pem.map(|pem| (secret.name().to_owned(), pem)));
        (secret, error)
    }

    pub(super) fn has(&self, secret: &NamedSecret) -> bool {
        self.copies.contains_key(secret.name())
    }

    fn authorize(&mut self, from: &GatewayView, source: &PemSource) -> Result<(), ReferenceError> {
        let own = &*from.metadata.namespace;
        let permits = |grant: &&ReferenceGrantView| {
            grant.permits((&from.kind, own), ("", source.kind()), (&source.namespace, &source.name))
        };
        if source.namespace != own && !self.facts.grants.iter().any(permits) {
            return Err(source.describe("RefNotPermitted", "needs a ReferenceGrant in its namespace"));
        }
        self.used.insert(source.clone());
        Ok(())
    }

    /// Only those who have the same ReferenceGrants share a copy.
    fn name(&self, from: &GatewayView, readable: &str, id: &str) -> NamedSecret {
        let [mesh, gateway] = self.gateway;
        NamedSecret::new(name_uniquely(readable, &[mesh, gateway, &from.kind, &from.metadata.namespace, id]))
    }
}
