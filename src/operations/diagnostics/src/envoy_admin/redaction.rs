//! Masks secrets in a configuration dump: the proxy's token and all values that come from Secrets. The dump is
//! read as a stream, because a proxy may send one of any size.

use std::collections::BTreeSet;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use model::envoy::quotes::{REDACTED, has_secret};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use xds::Redactor;

/// The dump without the proxy's token and without values of Secrets, wherever they occur.
pub(crate) fn redacted(dump: &[u8], secrets: &Redactor) -> Result<Vec<u8>, serde_json::Error> {
    let Found { mut masked, searched, strings } = secrets_in(dump, secrets)?;
    masked.sort_unstable();
    // The proxy chooses the values. The faster automatons need up to a kilobyte for each of their bytes.
    let search = AhoCorasick::builder()
        .kind(Some(AhoCorasickKind::NoncontiguousNFA))
        .dense_depth(0)
        .prefilter(false)
        .build(searched)
        .map_err(serde_json::Error::custom)?;
    let mut seen = 0;
    let shown = mask_strings(dump, |position, text| {
        seen += 1;
        masked.binary_search(&position).is_ok() || search.is_match(text)
    });
    // Otherwise the positions would be those of other strings, and a secret would be shown.
    if seen == strings { Ok(shown) } else { Err(serde_json::Error::custom("its secrets cannot be located")) }
}

/// The part of a secret that is searched for. To build an automaton of long values can take quadratic time, and the
/// beginnings and ends of all certificates are alike.
fn middle(value: &[u8]) -> &[u8] {
    const SEARCHED_LEN: usize = 32;
    let margin = value.len().saturating_sub(SEARCHED_LEN) / 2;
    &value[margin..value.len() - margin]
}

/// Replaces whole strings of valid JSON. To replace only the secrets in them would take quadratic time for some values.
fn mask_strings(json: &[u8], mut is_secret: impl FnMut(usize, &[u8]) -> bool) -> Vec<u8> {
    let mut is_escaped = false;
    let parts = json.split(|byte| {
        let is_quote = *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_quote
    });
    let mut shown = Vec::with_capacity(json.len() + 1);
    for (index, part) in parts.enumerate() {
        let is_string = index % 2 == 1;
        shown.extend_from_slice(if is_string && is_secret(index / 2, part) { REDACTED.as_bytes() } else { part });
        shown.push(b'"');
    }
    shown.pop();
    shown
}

/// Maximum number of different secrets in a dump.
const HIDDEN_MAX: usize = 1024;

/// No credential is shorter. A mask is never longer than the value that it replaces, so a dump does not grow.
const CREDENTIAL_LEN_MIN: usize = REDACTED.len();

/// A text as it appears between quotes in JSON.
fn escaped(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted.trim_start_matches('"').trim_end_matches('"').to_owned()
}

fn secrets_in(json: &[u8], secrets: &Redactor) -> Result<Found, serde_json::Error> {
    let mut found = Found::default();
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    Walk { secrets, found: &mut found, place: Place::Other }.deserialize(&mut deserializer)?;
    deserializer.end()?;
    Ok(found)
}

#[derive(Default)]
struct Found {
    /// How many strings were read, with the names of fields.
    strings: usize,
    /// The positions of strings that look like secrets. Owners of services can write such strings, so they hide no others.
    masked: Vec<usize>,
    /// Parts of the proxy's credentials and of Secrets, which are masked everywhere.
    searched: BTreeSet<Vec<u8>>,
}

impl Found {
    fn search_for<E: Error>(&mut self, secret: &str) -> Result<(), E> {
        self.searched.insert(middle(escaped(secret).as_bytes()).to_vec());
        if self.searched.len() > HIDDEN_MAX {
            return Err(E::custom(format_args!("it has more than {HIDDEN_MAX} different secrets")));
        }
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// In the metadata of an endpoint, another proxy chooses the names of the fields. They have no meaning there.
    Labels,
    /// The headers of the proxy's own gRPC calls.
    CallHeaders,
    Other,
}

/// Visits all strings of a document. Returns the position and the text if the value is one.
struct Walk<'a> {
    secrets: &'a Redactor,
    found: &'a mut Found,
    place: Place,
}

impl Walk<'_> {
    fn deeper(&mut self) -> Walk<'_> {
        Walk { secrets: self.secrets, found: self.found, place: self.place }
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = Option<(usize, String)>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = Option<(usize, String)>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JSON")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        let position = self.found.strings;
        self.found.strings += 1;
        if self.secrets.hides(text) {
            self.found.masked.push(position);
            self.secrets.known_part(text).map_or(Ok(()), |secret| self.found.search_for(secret))?;
        }
        Ok(Some((position, text.to_owned())))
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
        let mut is_credential = false;
        let mut header = None;
        while let Some(name) = fields.next_key::<String>()? {
            self.found.strings += 1;
            let place = match (self.place, &*name) {
                (Place::Labels, _) | (_, "filter_metadata") => Place::Labels,
                (_, "initial_metadata" | "initialMetadata") => Place::CallHeaders,
                _ => Place::Other,
            };
            let Some((position, text)) = fields.next_value_seed(Walk { place, ..self.deeper() })? else { continue };
            match &*name {
                _ if place == Place::Labels => {}
                "key" => is_credential = text.eq_ignore_ascii_case("authorization"),
                "value" => header = Some((position, text)),
                "details" if has_secret(&text) => self.found.masked.push(position),
                _ => {}
            }
        }
        if let Some((position, text)) = header.filter(|(_, text)| is_credential && text.len() >= CREDENTIAL_LEN_MIN) {
            self.found.masked.push(position);
            if self.place == Place::CallHeaders {
                self.found.search_for::<A::Error>(&text)?;
            }
        }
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
    fn what_the_owner_of_a_service_writes_hides_only_itself() {
        let dump = |shown: fn(String) -> String| {
            let keys: Vec<_> = (0..=HIDDEN_MAX).map(|n| shown(format!("PRIVATE KEY-----{n}"))).collect();
            let header = serde_json::json!({"key": "authorization", "value": shown("kri_msvc_default".to_owned())});
            serde_json::json!([keys, {"header": header, "n": 1}, "kri_msvc_default_shop"]).to_string().into_bytes()
        };
        assert_eq!(redacted(&dump(|text| text), &Redactor::default()).unwrap(), dump(|_| REDACTED.to_owned()));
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
        let header = |n| serde_json::json!({"key": "authorization", "value": format!("credential {n}")});
        let many =
            serde_json::json!({"initial_metadata": (0..=HIDDEN_MAX).map(header).collect::<Vec<_>>()}).to_string();
        assert!(redacted(many.as_bytes(), &Redactor::default()).is_err());
    }

    #[test]
    fn credentials_that_begin_alike_are_masked_in_one_pass() {
        let dump = |[short, long, text]: [&str; 3]| {
            let header = |value| serde_json::json!({"initial_metadata": [{"key": "authorization", "value": value}]});
            serde_json::json!(["quote \" and backslash \\", header(short), header(long), text]).to_string().into_bytes()
        };
        let run = "a".repeat(1_000_000);
        let shown = redacted(&dump([&run[..10], &format!("{run}b"), &run]), &Redactor::default()).unwrap();
        assert_eq!(shown, dump([REDACTED; 3]));
    }
}
