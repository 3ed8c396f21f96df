//! Reads and writes certificates and keys in PEM. Text between the blocks is ignored, and so is a block after `#`.

use pem::{EncodeConfig, LineEnding, Pem};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

/// The label of a certificate.
pub const CERTIFICATE: &str = "CERTIFICATE";
const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

/// Why a text has no certificates or key. It never quotes the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadPem {
    #[error("a PEM block is cut off or damaged: copy it again, from -----BEGIN to -----END")]
    Damaged,
    #[error("there is no private key in PEM, or only one with a password: remove that with `openssl pkey`")]
    NoKey,
}

/// A part of a text, from `-----BEGIN` to the line break after `-----END`.
#[derive(Clone, Copy)]
pub struct Block<'a> {
    /// Such as [`CERTIFICATE`].
    pub label: &'a str,
    pub text: &'a str,
}

impl Block<'_> {
    pub fn is_certificate(&self) -> bool {
        self.label == CERTIFICATE
    }

    pub fn is_private_key(&self) -> bool {
        self.label.ends_with("PRIVATE KEY")
    }

    /// The content, without headers.
    ///
    /// # Errors
    /// If the block has no end, or is not base64.
    pub fn decode(&self) -> Result<Vec<u8>, BadPem> {
        // The library would take all that precedes an empty line for headers.
        let lines = Vec::from_iter(self.text.lines().filter(|line| !line.trim().is_empty() && !line.contains(':')));
        pem::parse(lines.join("\n")).map(Pem::into_contents).or(Err(BadPem::Damaged))
    }
}

/// The blocks of a text. Unlike the library, it also finds one that is cut off, and tells where each is.
pub fn split(text: &str) -> impl Iterator<Item = Block<'_>> {
    let starts = || text.match_indices(BEGIN).map(|(start, _)| start);
    let pieces = starts().zip(starts().skip(1).chain([text.len()]));
    pieces.filter(|(start, _)| !text[..*start].trim_end_matches([' ', '\t']).ends_with('#')).map(|(start, next)| {
        let piece = &text[start..next];
        let label = piece[BEGIN.len()..].split(DASHES).next().unwrap_or_default();
        let rest = piece.split_once(&format!("-----END {label}{DASHES}")).map_or("", |(_, rest)| rest);
        let rest = rest.strip_prefix("\r\n").or(rest.strip_prefix('\n')).unwrap_or(rest);
        Block { label, text: &piece[..piece.len() - rest.len()] }
    })
}

/// The certificates in a file, which may have none.
///
/// # Errors
/// If one is damaged.
pub fn read_certificates(file: impl AsRef<[u8]>) -> Result<Vec<CertificateDer<'static>>, BadPem> {
    let text = text_files::decode_lossy(file.as_ref());
    split(&text).filter(Block::is_certificate).map(|block| block.decode().map(CertificateDer::from)).collect()
}

/// The first private key in a file.
///
/// # Errors
/// If there is none, or it is damaged or encrypted.
pub fn read_private_key(file: impl AsRef<[u8]>) -> Result<PrivateKeyDer<'static>, BadPem> {
    let text = text_files::decode_lossy(file.as_ref());
    let block = split(&text).find(Block::is_private_key).ok_or(BadPem::NoKey)?;
    PrivateKeyDer::try_from(block.decode()?).or(Err(BadPem::NoKey))
}

/// One block, as OpenSSL and Go write it.
pub fn encode(label: &str, content: &[u8]) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    let mut text = pem::encode_config(&Pem::new(label, content), config);
    text.shrink_to_fit();
    text
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn certificates_are_read_as_people_save_them(all in prop::collection::vec(any::<[u8; 32]>(), 1..4)) {
            let blocks = Vec::from_iter(all.iter().map(|der| encode(CERTIFICATE, &der.repeat(3))));
            let clean = blocks.concat();
            let forms = [
                clean.replace('\n', "\r\n").into_bytes(),
                clean.replace('\n', " \n\n    ").into_bytes(),
                format!("\u{feff}{clean}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
                [&b"subject=Z\xfcrich\n"[..], clean.as_bytes()].concat(),
                blocks.iter().map(|block| format!("\u{feff}{}", block.trim_end())).collect::<String>().into_bytes(),
                format!("# {}\n{clean}{}", clean.replace('\n', "\n# "), encode("X509 CRL", b"x")).into_bytes(),
            ];
            let expected = Vec::from_iter(all.iter().map(|der| CertificateDer::from(der.repeat(3))));
            for form in forms {
                prop_assert_eq!(read_certificates(&form), Ok(expected.clone()), "{}", String::from_utf8_lossy(&form));
            }
            prop_assert_eq!(Vec::from_iter(split(&clean).map(|block| block.text)), blocks);
        }

        #[test]
        fn a_certificate_that_is_cut_off_is_refused(len in 27_usize..110) {
            let whole = encode(CERTIFICATE, &[7; 48]);
            for text in [format!("{whole}{}", &whole[..len]), format!("{}\n{whole}", &whole[..len])] {
                prop_assert_eq!(read_certificates(&text), Err(BadPem::Damaged));
            }
        }

        #[test]
        fn any_text_is_split(text in "(-----|BEGIN |END |A|é|#|\n){0,20}") {
            prop_assert!(split(&text).all(|block| block.text.starts_with(BEGIN)));
        }
    }
}
