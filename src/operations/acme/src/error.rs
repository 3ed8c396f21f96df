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
    #[error("the CA has not issued the certificate yet")]
    Processing,
    #[error("the CA has ended the order")]
    Invalid(#[source] Option<Box<instant_acme::Problem>>),
    #[error("could not create the request for the certificate")]
    Request(#[from] rcgen::Error),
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
    /// Whether only a new order can succeed. After any other error, the CA may still deliver the certificate of this one.
    pub(crate) fn ends_order(&self) -> bool {
        match self {
            Self::Protocol(instant_acme::Error::Api(problem)) => {
                let is_nonce = problem.r#type.as_ref().is_some_and(|kind| kind.ends_with(":badNonce"));
                !is_nonce && problem.status.is_some_and(|status| (400..500).contains(&status) && status != 429)
            }
            Self::NoChallenge | Self::Unverified(_) | Self::Invalid(_) | Self::Request(_) => true,
            Self::Certificate(_) | Self::Unusable => true,
            Self::ForeignSecret | Self::Trust(_) | Self::Client(_) | Self::Protocol(_) | Self::Processing => false,
            Self::Json(_) | Self::Store(_) => false,
        }
    }

    /// The message with all its causes.
    pub(crate) fn describe(&self) -> String {
        let causes = std::iter::successors(Some(self as &dyn Error), |error| (*error).source());
        model::shortened(Vec::from_iter(causes.map(ToString::to_string)).join(": "))
    }
}
