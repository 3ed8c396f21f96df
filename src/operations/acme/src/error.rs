//! Why an order fails.

use std::error::Error;

use identity::client_tls::ClientTlsError;
use identity::gateway_certificate::GatewayCertificateError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum OrderError {
    #[error("the Secret exists, and is not from ACME for this gateway: name a new one first in tls.certificates")]
    ForeignSecret,
    #[error("spec.conf.acme.caCertificates cannot be used")]
    Trust(#[from] ClientTlsError),
    #[error(transparent)]
    Client(#[from] reqwest::Error),
    #[error(transparent)]
    Protocol(#[from] instant_acme::Error),
    #[error("the CA offers no valid challenge of the type HTTP-01")]
    NoChallenge,
    #[error("the CA could not verify the hostname")]
    Unverified(#[source] Option<Box<instant_acme::Problem>>),
    #[error("the response of the CA")]
    Certificate(#[from] GatewayCertificateError),
    #[error(
        "the new certificate lacks a hostname, or is due for renewal already: check the clock of the control plane"
    )]
    Unusable,
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("could not store the result")]
    Store(#[from] store::CommitError),
}

impl OrderError {
    /// The message with all its causes.
    pub(crate) fn describe(&self) -> String {
        let causes = std::iter::successors(Some(self as &dyn Error), |error| (*error).source());
        model::shortened(Vec::from_iter(causes.map(ToString::to_string)).join(": "))
    }
}
