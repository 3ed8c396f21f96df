//! Reads the certificates and CAs that objects refer to. Proxies get them from copies, which are Secrets of the mesh.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::data_source::NamedSecret;

use super::super::conditions::ReferenceError;
use super::super::route_objects::ReferenceGrantView;
use super::names::name_uniquely;
use super::objects::{GatewayView, ObjectRef};
use super::sources::{SourceContents, SourceForm, SourceObject};

/// Starts the name of the copy of a key from another namespace, which must not outlast its ReferenceGrant.
pub const GRANTED_COPY_PREFIX: &str = "granted-";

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
    pub sources: &'a SourceContents,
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
    pub(super) used: BTreeSet<SourceObject>,
}

impl SecretCopies<'_> {
    /// `reason` is that for an invalid certificate.
    pub(super) fn copy_key_pair(
        &mut self,
        from: &GatewayView,
        reference: &ObjectRef,
        reason: &'static str,
    ) -> (NamedSecret, Option<ReferenceError>) {
        let Some(source) = SourceObject::new(SourceForm::KeyPair, reference, &from.metadata.namespace) else {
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

    /// The CAs of the clients on a port. A CA may have been removed on purpose, so the previous ones are kept only if
    /// the control plane has lost the right to read one.
    pub(super) fn copy_cas(
        &mut self,
        from: &GatewayView,
        port: u16,
        references: &[ObjectRef],
    ) -> (NamedSecret, Option<ReferenceError>) {
        let mut is_forbidden = false;
        let (pem, error) = join_cas(references.iter().map(|reference| {
            let source = SourceObject::for_ca(reference, &from.metadata.namespace, "InvalidCACertificateKind")?;
            self.authorize(from, &source)?;
            is_forbidden |= source.is_forbidden(self.facts.sources);
            source.look_up(self.facts.sources, "InvalidCACertificateRef")
        }));
        let secret = self.name(from, "gateway-client-ca", &port.to_string());
        let pem = self.facts.stored.get(secret.name()).filter(|_| is_forbidden).cloned().or(pem);
        self.copies.extend(pem.map(|pem| (secret.name().to_owned(), pem)));
        (secret, error)
    }

    pub(super) fn has(&self, secret: &NamedSecret) -> bool {
        self.copies.contains_key(secret.name())
    }

    fn authorize(&mut self, from: &GatewayView, source: &SourceObject) -> Result<(), ReferenceError> {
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
