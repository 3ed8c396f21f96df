//! Converts the few DER structures for which the crypto library has no API.

/// Removes one element with this tag from the start: returns its contents, and the rest.
fn take(tag: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&found, rest) = bytes.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (len, rest) = if first < 0x80 {
        (usize::from(first), rest)
    } else {
        let octets = usize::from(first & 0x7f);
        if octets == 0 || octets > 4 {
            return None;
        }
        let (octets, rest) = rest.split_at_checked(octets)?;
        (octets.iter().fold(0, |len, octet| len << 8 | usize::from(*octet)), rest)
    };
    (found == tag).then(|| rest.split_at_checked(len)).flatten()
}

/// The algorithm's own private key inside PKCS#8 (for RSA: PKCS#1).
pub(crate) fn pkcs1_of_pkcs8(pkcs8: &[u8]) -> Option<&[u8]> {
    let (envelope, _) = take(SEQUENCE, pkcs8)?;
    let (_version, envelope) = take(INTEGER, envelope)?;
    let (_algorithm, envelope) = take(SEQUENCE, envelope)?;
    take(OCTET_STRING, envelope).map(|(key, _)| key)
}

/// An elliptic key in SEC 1 (RFC 5915). PKCS#8 names the curve outside of the key, SEC 1 inside.
pub(crate) fn sec1_of_pkcs8(pkcs8: &[u8]) -> Option<Vec<u8>> {
    let (envelope, _) = take(SEQUENCE, pkcs8)?;
    let (_version, envelope) = take(INTEGER, envelope)?;
    let (algorithm, envelope) = take(SEQUENCE, envelope)?;
    let (_type, curve) = take(OBJECT_IDENTIFIER, algorithm)?;
    let (fields, _) = take(SEQUENCE, take(OCTET_STRING, envelope)?.0)?;
    let (_version, from_private) = take(INTEGER, fields)?;
    let (_private, rest) = take(OCTET_STRING, from_private)?;
    let public = take(CURVE, rest).map_or(rest, |(_, public)| public);
    element(SEQUENCE, &[fields.get(..fields.len() - rest.len())?, &element(CURVE, curve)?, public].concat())
}

/// Replaces the issuer of a certificate (RFC 5280, 4.1) and signs it. `issuer` is a whole element.
pub(crate) fn signed_with_issuer(
    certificate: &[u8],
    issuer: &[u8],
    sign: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
) -> Option<Vec<u8>> {
    let (fields, _) = take(SEQUENCE, take(SEQUENCE, certificate)?.0)?;
    let (_version, from_serial) = take(VERSION, fields)?;
    let (_serial, from_algorithm) = take(INTEGER, from_serial)?;
    let (algorithm, from_issuer) = take(SEQUENCE, from_algorithm)?;
    let (_issuer, rest) = take(SEQUENCE, from_issuer)?;
    let fields = element(SEQUENCE, &[fields.get(..fields.len() - from_issuer.len())?, issuer, rest].concat())?;
    // The first byte of a bit string is the number of unused bits.
    let signature = element(BIT_STRING, &[vec![0], sign(&fields)?].concat())?;
    element(SEQUENCE, &[fields, element(SEQUENCE, algorithm)?, signature].concat())
}

/// Encodes one element.
pub(crate) fn element(tag: u8, contents: &[u8]) -> Option<Vec<u8>> {
    let mut encoded = vec![tag];
    let octets: Vec<u8> = contents.len().to_be_bytes().into_iter().skip_while(|octet| *octet == 0).collect();
    if contents.len() >= 0x80 {
        encoded.push(0x80 | u8::try_from(octets.len()).ok()?);
    }
    encoded.extend(octets);
    encoded.extend(contents);
    Some(encoded)
}

/// The field `parameters` of an elliptic key.
const CURVE: u8 = 0xa0;
/// The field `version` of a certificate.
pub(crate) const VERSION: u8 = 0xa0;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OBJECT_IDENTIFIER: u8 = 0x06;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const SEQUENCE: u8 = 0x30;

/// The public half of an RSA key, both in PKCS#1. Modulus and exponent are the first fields of the private key.
pub(crate) fn public_of_pkcs1(private: &[u8]) -> Option<Vec<u8>> {
    let (fields, _) = take(SEQUENCE, private)?;
    let (_version, from_modulus) = take(INTEGER, fields)?;
    let (_modulus, from_exponent) = take(INTEGER, from_modulus)?;
    let (_exponent, rest) = take(INTEGER, from_exponent)?;
    element(SEQUENCE, from_modulus.get(..from_modulus.len() - rest.len())?)
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::encoding::AsDer;
    use aws_lc_rs::signature::{
        ECDSA_P256_SHA256_ASN1_SIGNING, ECDSA_P384_SHA384_ASN1_SIGNING, ECDSA_P521_SHA512_ASN1_SIGNING, EcdsaKeyPair,
    };

    use super::*;

    #[test]
    fn an_elliptic_key_is_encoded_as_the_library_does_it() {
        for curve in [&ECDSA_P256_SHA256_ASN1_SIGNING, &ECDSA_P384_SHA384_ASN1_SIGNING, &ECDSA_P521_SHA512_ASN1_SIGNING]
        {
            let pair = EcdsaKeyPair::generate(curve).unwrap();
            let sec1 = sec1_of_pkcs8(pair.to_pkcs8v1().unwrap().as_ref()).unwrap();
            assert_eq!(sec1, pair.private_key().as_der().unwrap().as_ref());
        }
    }

    #[test]
    fn public_half_is_modulus_and_exponent() {
        let private = [0x30, 0x0c, 0x02, 0x01, 0, 0x02, 0x02, 7, 9, 0x02, 0x01, 3, 0x02, 0x00];
        assert_eq!(public_of_pkcs1(&private), Some(vec![0x30, 7, 0x02, 0x02, 7, 9, 0x02, 0x01, 3]));
        for len in 0..private.len() - 2 {
            assert_eq!(public_of_pkcs1(&private[..len]), None, "{len}");
        }
    }

    #[test]
    fn truncated_input_is_none() {
        let envelope = [0x30, 0x0a, 0x02, 0x01, 0x00, 0x30, 0x00, 0x04, 0x03, 1, 2, 3];
        assert_eq!(pkcs1_of_pkcs8(&envelope), Some(&[1, 2, 3][..]));
        for len in 0..envelope.len() {
            assert_eq!(pkcs1_of_pkcs8(&envelope[..len]), None, "{len}");
        }
    }
}
