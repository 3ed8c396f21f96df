//! The Secrets and ConfigMaps that Gateways and BackendTLSPolicies refer to.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use identity::gateway_certificate::{GatewayCertificate, GatewayCertificateError, read_certificates};
use serde_json::Value;

use super::super::conditions::ReferenceError;
use super::objects::ObjectRef;

/// What has been read so far.
pub type SourceContents = BTreeMap<SourceObject, SourceContent>;

/// An object with a certificate and its key, with CAs, or with the parameters of a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceObject {
    form: SourceForm,
    pub(super) namespace: String,
    pub(super) name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SourceForm {
    KeyPair,
    CaSecret,
    CaConfigMap,
    Parameters,
}

/// What a [`SourceObject`] contains. It has no `Debug`, because of private keys.
#[derive(Clone, PartialEq, Eq)]
pub enum SourceContent {
    /// PEM, or the `data` of parameters in JSON.
    Valid(String),
    Missing,
    Unusable(SourceError),
}

/// What is wrong with a Secret or ConfigMap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error("may not be read by the control plane: add its namespace to the Helm value gateways.namespaces")]
    Forbidden,
    #[error("has no key {0}")]
    NoKey(&'static str),
    #[error(transparent)]
    Content(#[from] GatewayCertificateError),
}

impl SourceObject {
    pub(super) fn new(form: SourceForm, reference: &ObjectRef, own_namespace: &str) -> Option<Self> {
        let namespace = reference.namespace.as_deref().unwrap_or(own_namespace).to_owned();
        Some(Self { form, namespace, name: reference.name.clone() }).filter(|it| reference.has_core_kind(it.kind()))
    }

    /// `reason` is that for an unsupported kind.
    pub(super) fn for_ca(
        reference: &ObjectRef,
        own_namespace: &str,
        reason: &'static str,
    ) -> Result<Self, ReferenceError> {
        let found = [SourceForm::CaConfigMap, SourceForm::CaSecret]
            .into_iter()
            .find_map(|form| Self::new(form, reference, own_namespace));
        found.ok_or_else(|| {
            ReferenceError::new(reason, format!("the CA {:?} must be a ConfigMap or a Secret", reference.name))
        })
    }

    pub(super) fn kind(&self) -> &'static str {
        match self.form {
            SourceForm::KeyPair | SourceForm::CaSecret => "Secret",
            SourceForm::CaConfigMap | SourceForm::Parameters => "ConfigMap",
        }
    }

    /// Its path in the API.
    pub fn path(&self) -> String {
        format!("/api/v1/namespaces/{}/{}s/{}", self.namespace, self.kind().to_lowercase(), self.name)
    }

    /// Of certificates and CAs, it takes only what Envoy can load.
    pub fn parse(&self, object: &Value) -> SourceContent {
        self.read_data(&object["data"]).map_or_else(SourceContent::Unusable, SourceContent::Valid)
    }

    fn read_data(&self, data: &Value) -> Result<String, SourceError> {
        let read = |key: &'static str| data[key].as_str().ok_or(SourceError::NoKey(key));
        let decode = |key| read(key).map(|text| BASE64_STANDARD.decode(text).unwrap_or_default());
        match self.form {
            SourceForm::KeyPair => {
                let pair = GatewayCertificate::parse(&[decode("tls.crt")?, decode("tls.key")?].join(&b'\n'))?;
                Ok(format!("{}\n{}", pair.chain_pem, pair.key_pem))
            }
            SourceForm::CaSecret => Ok(read_certificates(&decode("ca.crt")?)?),
            SourceForm::CaConfigMap => Ok(read_certificates(read("ca.crt")?.as_bytes())?),
            SourceForm::Parameters => Ok(data.to_string()),
        }
    }

    pub(super) fn is_forbidden(&self, sources: &SourceContents) -> bool {
        sources.get(self) == Some(&SourceContent::Unusable(SourceError::Forbidden))
    }

    pub(super) fn look_up<'a>(
        &self,
        sources: &'a SourceContents,
        reason: &'static str,
    ) -> Result<&'a str, ReferenceError> {
        match sources.get(self) {
            Some(SourceContent::Valid(pem)) => Ok(pem),
            Some(SourceContent::Unusable(why)) => Err(self.describe(reason, why)),
            Some(SourceContent::Missing) | None => Err(self.describe(reason, "does not exist")),
        }
    }

    pub(super) fn describe(&self, reason: &'static str, why: impl std::fmt::Display) -> ReferenceError {
        ReferenceError::new(reason, format!("the {} \"{}/{}\" {why}", self.kind(), self.namespace, self.name))
    }
}
