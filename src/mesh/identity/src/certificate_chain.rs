//! A limit for the certificate chains of TLS peers.
//!
//! webpki tries up to 200,000 paths through a chain, and parses all its certificates at each step. One chain of 30 KB keeps a
//! thread busy for minutes, and no timeout ends that.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error, OtherError};

/// With so many there are at most 65 paths.
const INTERMEDIATES_MAX: usize = 4;
const INTERMEDIATE_BYTES_MAX: usize = 16 << 10;

/// Why a chain is not verified.
#[derive(Debug, thiserror::Error)]
#[error("expected at most {INTERMEDIATES_MAX} intermediate certificates of {INTERMEDIATE_BYTES_MAX} bytes together")]
pub struct ChainTooLong;

impl ChainTooLong {
    /// Whether a verifier has failed for this reason.
    pub fn is_cause_of(error: &Error) -> bool {
        matches!(error, Error::InvalidCertificate(CertificateError::Other(other)) if other.0.is::<Self>())
    }
}

/// Every verifier of certificates calls this first.
///
/// # Errors
/// [`ChainTooLong`], if the chain could take long to verify.
pub fn check_chain_length(intermediates: &[CertificateDer<'_>]) -> Result<(), Error> {
    let bytes: usize = intermediates.iter().map(|certificate| certificate.len()).sum();
    if intermediates.len() > INTERMEDIATES_MAX || bytes > INTERMEDIATE_BYTES_MAX {
        return Err(CertificateError::Other(OtherError(Arc::new(ChainTooLong))).into());
    }
    Ok(())
}
