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

#[derive(Debug, thiserror::Error)]
#[error("expected at most {INTERMEDIATES_MAX} intermediate certificates of {INTERMEDIATE_BYTES_MAX} bytes together")]
struct ChainTooLong;

/// Refuses a chain that could take long to verify.
pub(crate) fn check_length(intermediates: &[CertificateDer<'_>]) -> Result<(), Error> {
    let bytes: usize = intermediates.iter().map(|certificate| certificate.len()).sum();
    if intermediates.len() > INTERMEDIATES_MAX || bytes > INTERMEDIATE_BYTES_MAX {
        return Err(CertificateError::Other(OtherError(Arc::new(ChainTooLong))).into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use rustls::pki_types::UnixTime;
    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::client_tls::server_verifier;
    use crate::client_verifier::{client_verifier, optional_client_verifier};
    use crate::x509::{CertificateSubject, generate_authority};

    #[test]
    fn no_verifier_searches_a_long_chain() {
        let authority = generate_authority(CertificateSubject::ENVOY_ADMIN, Timestamp::now()).unwrap().certificate_pem;
        let own = CertificateDer::from_pem_slice(authority.as_bytes()).unwrap();
        let large = CertificateDer::from(vec![0; INTERMEDIATE_BYTES_MAX + 1]);
        let (name, now) = ("localhost".try_into().unwrap(), UnixTime::now());
        for (chain, is_long) in [(vec![own.clone(); 4], false), (vec![own.clone(); 5], true), (vec![large], true)] {
            for error in [
                client_verifier(&authority).unwrap().verify_client_cert(&own, &chain, now).err(),
                optional_client_verifier(&authority).unwrap().verify_client_cert(&own, &chain, now).err(),
                server_verifier(&authority).unwrap().verify_server_cert(&own, &chain, &name, &[], now).err(),
            ] {
                let is_refused_for_length = matches!(&error,
                    Some(Error::InvalidCertificate(CertificateError::Other(other))) if other.0.is::<ChainTooLong>());
                assert_eq!(is_refused_for_length, is_long, "{error:?}");
            }
        }
    }
}
