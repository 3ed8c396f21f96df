//! Lists of users in the format of Apache's `htpasswd`. Envoy verifies only the SHA-1 hashes that `htpasswd -s` writes.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const SHA1_PREFIX: &str = "{SHA}";
const SHA1_LEN: usize = 20;

/// Why a list cannot be used. It names no user, because those who read faults may not read Secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum HtpasswdError {
    #[error("does not exist")]
    Missing,
    #[error("can be used only by a route in the system namespace: set basicAuth for the hostname in a route there")]
    OtherNamespace,
    #[error("has no users: create the file with `htpasswd -cs FILE USER`")]
    Empty,
    #[error(
        "has no SHA-1 hash in line {0}, and Envoy verifies no other: set the password with `htpasswd -s FILE USER`"
    )]
    Unsupported(usize),
    #[error("repeats a user in line {0}")]
    Repeated(usize),
}

/// The users in the form that Envoy reads, without comments and empty lines.
///
/// # Errors
/// If any line is invalid, so that no user is dropped in silence.
pub fn read(text: &[u8]) -> Result<String, HtpasswdError> {
    let text = text_files::decode_lossy(text);
    let mut users = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let is_sha1 = |hash: &str| {
            hash.strip_prefix(SHA1_PREFIX)
                .and_then(|it| STANDARD.decode(it).ok())
                .is_some_and(|it| it.len() == SHA1_LEN)
        };
        let is_name = |name: &str| !name.is_empty() && name == name.trim() && !name.contains(char::is_control);
        // A comment may follow the hash.
        let mut fields = line.split(':');
        let entry = fields.next().zip(fields.next()).filter(|(name, hash)| is_name(name) && is_sha1(hash));
        let (name, hash) = entry.ok_or(HtpasswdError::Unsupported(number))?;
        if users.insert(name, hash).is_some() {
            return Err(HtpasswdError::Repeated(number));
        }
    }
    let lines = String::from_iter(users.iter().map(|(name, hash)| format!("{name}:{hash}\n")));
    if lines.is_empty() { Err(HtpasswdError::Empty) } else { Ok(lines) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_completely_or_refused() {
        let ada = "ada:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
        for (text, expected) in [
            (format!("# admins\r\n{ada}:Ada\r\n\r\n"), Ok(format!("{ada}\n"))),
            (format!("{ada}\nbob:$apr1$salt$hash"), Err(HtpasswdError::Unsupported(2))),
            ("bob:{SHA}c2hvcnQ=".to_owned(), Err(HtpasswdError::Unsupported(1))),
            (format!("{ada}\n{ada}"), Err(HtpasswdError::Repeated(2))),
            ("# nobody".to_owned(), Err(HtpasswdError::Empty)),
        ] {
            assert_eq!(read(text.as_bytes()), expected, "{text}");
        }
    }
}
