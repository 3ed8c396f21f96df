//! Bundles of trusted certificates in a MeshTrust.

use pem_blocks::Block;

/// The first certificate of a PEM text, in DER.
pub fn first_certificate(pem: &str) -> Option<Vec<u8>> {
    pem_blocks::split(pem).find(Block::is_certificate)?.decode().ok()
}

/// Adds a CA to the bundles of a MeshTrust, unless one of them starts with the same certificate. Returns
/// whether it was added. The others are kept: certificates that were signed before must stay trusted.
pub fn append_to_bundle(bundles: &mut Vec<String>, authority_pem: &str) -> bool {
    let authority = first_certificate(authority_pem);
    if authority.is_some() && bundles.iter().any(|bundle| first_certificate(bundle) == authority) {
        return false;
    }
    bundles.push(authority_pem.to_owned());
    true
}
