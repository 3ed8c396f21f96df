//! Masks secrets in a configuration dump: the proxy's token and all values that come from Secrets. The dump is
//! read as a stream, because a proxy may send one of any size.

use std::collections::BTreeSet;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use model::envoy::quotes::{REDACTED, has_secret};
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use xds::Redactor;

/// The dump without the proxy's token and without values of Secrets, wherever they occur.
pub(crate) fn redacted(dump: &[u8], secrets: &Redactor) -> Result<Vec<u8>, serde_json::Error> {
    let hidden = hidden_in(dump, secrets)?;
    if hidden.is_empty() {
        return Ok(dump.to_vec());
    }
    let values: Vec<_> = hidden.iter().map(|value| escaped(value)).collect();
    if values.iter().map(String::len).sum::<usize>() > HIDDEN_LEN_MAX {
        return Err(serde_json::Error::custom(format_args!("it has more than {HIDDEN_LEN_MAX} bytes of secrets")));
    }
    if values.len() > HIDDEN_MAX {
        return Err(serde_json::Error::custom(format_args!("it has more than {HIDDEN_MAX} different secrets")));
    }
    // The proxy chooses the values. The faster automatons need up to a kilobyte for each of their bytes.
    let search = AhoCorasick::builder()
        .kind(Some(AhoCorasickKind::NoncontiguousNFA))
        .dense_depth(0)
        .prefilter(false)
        .build(values.iter().map(|value| middle(value.as_bytes())))
        .map_err(serde_json::Error::custom)?;
    let shown = mask_strings(dump, |text| search.is_match(text));
    // A value with unusual escapes would not be found by a search for its text.
    if hidden_in(&shown, secrets)?.iter().any(|value| value != REDACTED) {
        return Err(serde_json::Error::custom("a secret in the dump could not be masked"));
    }
    Ok(shown)
}

/// The part of a secret that is searched for. To build an automaton of long values can take quadratic time, and the
/// beginnings and ends of all certificates are alike.
fn middle(value: &[u8]) -> &[u8] {
    const SEARCHED_LEN: usize = 32;
    let margin = value.len().saturating_sub(SEARCHED_LEN) / 2;
    &value[margin..value.len() - margin]
}

/// Replaces whole strings of valid JSON. To replace only the secrets in them would take quadratic time for some values.
fn mask_strings(json: &[u8], is_secret: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut is_escaped = false;
    let parts = json.split(|byte| {
        let is_quote = *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_quote
    });
    let mut shown = Vec::with_capacity(json.len() + 1);
    for (index, part) in parts.enumerate() {
        let is_string = index % 2 == 1;
        shown.extend_from_slice(if is_string && is_secret(part) { REDACTED.as_bytes() } else { part });
        shown.push(b'"');
    }
    shown.pop();
    shown
}

/// Maximum size of all different secrets in a dump, in bytes: some hundred keys with their certificates.
const HIDDEN_LEN_MAX: usize = 2 << 20;
/// Maximum number of different secrets in a dump.
const HIDDEN_MAX: usize = 1024;

/// No credential is shorter. A mask is never longer than the value that it replaces, so a dump does not grow.
const CREDENTIAL_LEN_MIN: usize = REDACTED.len();

/// A text as it appears between quotes in JSON.
fn escaped(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted.trim_start_matches('"').trim_end_matches('"').to_owned()
}

fn hidden_in(json: &[u8], secrets: &Redactor) -> Result<BTreeSet<String>, serde_json::Error> {
    let mut found = BTreeSet::new();
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    Walk { secrets, found: &mut found, is_in_labels: false }.deserialize(&mut deserializer)?;
    deserializer.end()?;
    Ok(found)
}

/// Visits all strings of a document. Returns the string if the value is one.
struct Walk<'a> {
    secrets: &'a Redactor,
    found: &'a mut BTreeSet<String>,
    /// In the metadata of an endpoint, another proxy chooses the names of the fields. They have no meaning there.
    is_in_labels: bool,
}

impl Walk<'_> {
    fn deeper(&mut self) -> Walk<'_> {
        Walk { secrets: self.secrets, found: self.found, is_in_labels: self.is_in_labels }
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = Option<String>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = Option<String>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JSON")
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        if self.secrets.hides(text) {
            self.found.insert(text.to_owned());
        }
        Ok(Some(text.to_owned()))
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self::Value, A::Error> {
        while items.next_element_seed(self.deeper())?.is_some() {}
        Ok(None)
    }

    /// The credential in a bootstrap is the value of the header `authorization`. The `details` of a rejected resource are Envoy's
    /// error message.
    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self::Value, A::Error> {
        let (mut is_credential, mut header) = (false, None);
        while let Some(name) = fields.next_key::<String>()? {
            let is_in_labels = self.is_in_labels || name == "filter_metadata";
            let text = fields.next_value_seed(Walk { is_in_labels, ..self.deeper() })?;
            match &*name {
                _ if is_in_labels => {}
                "key" => is_credential = text.is_some_and(|text| text.eq_ignore_ascii_case("authorization")),
                "value" => header = text,
                "details" => self.found.extend(text.filter(|message| has_secret(message))),
                _ => {}
            }
        }
        self.found.extend(header.filter(|text| is_credential && text.len() >= CREDENTIAL_LEN_MIN));
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_of_a_proxy_is_not_shown() {
        let dump = br#"{"configs":[{"bootstrap":{"initial_metadata":[{"value":"eyJhbGciOi.eyJ","key":"authorization"}]}},{"x":"eyJhbGciOi.eyJ"}]}"#;
        let shown = String::from_utf8(redacted(dump, &Redactor::default()).unwrap()).unwrap();
        assert!(!shown.contains("eyJhbGciOi.eyJ") && shown.matches(REDACTED).count() == 2, "{shown}");
        assert!(redacted(b"no json", &Redactor::default()).is_err());
    }

    #[test]
    fn labels_of_an_endpoint_hide_nothing() {
        let labels = serde_json::json!({"key": "authorization", "value": "mesh.local", "details": "inline_bytes: \"a"});
        let dump =
            serde_json::json!({"id": "spiffe://mesh.local", "filter_metadata": {"envoy.lb": labels}}).to_string();
        assert_eq!(redacted(dump.as_bytes(), &Redactor::default()).unwrap(), dump.as_bytes());
    }

    #[test]
    fn values_of_secrets_are_not_shown_in_a_dump() {
        let mut secrets = Redactor::default();
        secrets.hide(b"-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIU\n-----END CERTIFICATE-----\n");
        let dump = br#"{"clusters":[{"trusted_ca":{"inline_bytes":"LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJzekNDQVZtZ0F3SUJBZ0lVCi0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K"},
            "odd":"-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIU\n-----END CERTIFICATE-----\n","n":[1,-1,0.5,true,null]}]}"#;
        let shown = String::from_utf8(redacted(dump, &secrets).unwrap()).unwrap();
        assert!(!shown.contains("MII") && !shown.contains("LS0t"), "{shown}");
        assert_eq!(shown.matches(REDACTED).count(), 2, "{shown}");
    }

    #[test]
    fn keys_in_the_error_messages_of_a_dump_are_not_shown() {
        for (details, is_shown) in [
            ("private_key { inline_bytes: \"-----BEGIN EC PRIVATE KEY-----\\nMHcCAQEE", false),
            ("{\"inline_bytes\":\"LS0tLS1CRUdJTiBF", false),
            ("cannot bind '10.0.0.1:80'", true),
        ] {
            let dump = |details| serde_json::json!({"error_state": {"details": details}}).to_string().into_bytes();
            let expected = dump(if is_shown { details } else { REDACTED });
            assert_eq!(redacted(&dump(details), &Redactor::default()).unwrap(), expected, "{details}");
        }
    }

    #[test]
    fn a_dump_that_is_full_of_credentials_is_refused() {
        let dump = serde_json::json!({"key": "authorization", "value": "a".repeat(HIDDEN_LEN_MAX + 1)}).to_string();
        let error = redacted(dump.as_bytes(), &Redactor::default()).unwrap_err();
        assert!(error.to_string().contains("bytes of secrets"), "{error}");
        let header = |n| serde_json::json!({"key": "authorization", "value": format!("credential {n}")});
        let many = (0..=HIDDEN_MAX).map(header).collect::<serde_json::Value>().to_string();
        assert!(redacted(many.as_bytes(), &Redactor::default()).is_err());
    }

    #[test]
    fn credentials_that_begin_alike_are_masked_in_one_pass() {
        let dump = |[short, long, text]: [&str; 3]| {
            let header = |value| serde_json::json!({"key": "authorization", "value": value});
            serde_json::json!(["quote \" and backslash \\", header(short), header(long), text]).to_string().into_bytes()
        };
        let run = "a".repeat(1_000_000);
        let shown = redacted(&dump([&run[..10], &format!("{run}b"), &run]), &Redactor::default()).unwrap();
        assert_eq!(shown, dump([REDACTED; 3]));
    }
}
