//! Hides values of Secrets in everything that people see of a proxy's configuration and errors. Values are searched
//! in the whole text, so the field does not matter.
//!
//! Envoy's error messages quote whole messages with their keys, and are cut anywhere. So keys and other data sources are also
//! found by their form.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::envoy::quotes::{REDACTED, without_secrets};
use model::kinds::references::source_fields;
use model::kinds::secret::Secret;
use model::{Kind, Resource, registry};
use serde_json::{Value, json};

/// Minimum length of a line to search for: shorter ones also occur in harmless texts.
const LINE_LEN_MIN: usize = 16;

/// The values to hide.
#[derive(Clone, Default)]
pub struct Redactor {
    /// Whole values in base64, as JSON contains bytes.
    encoded: BTreeSet<String>,
    /// Lines of the values.
    lines: BTreeSet<String>,
}

impl std::fmt::Debug for Redactor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Redactor({} values)", self.encoded.len())
    }
}

impl Redactor {
    /// The kinds whose Secrets are sent to proxies.
    pub const KINDS: [Kind; 3] = [registry::MESH_EXTERNAL_SERVICE, registry::MESH_GATEWAY, registry::MESH_HTTP_ROUTE];

    /// The Secrets that these resources refer to. `secret` returns a Secret by its name.
    pub fn for_resources<'a>(
        resources: impl IntoIterator<Item = &'a Arc<Resource>>,
        secret: impl Fn(&str) -> Option<&'a Arc<Resource>>,
    ) -> Self {
        let mut redactor = Self::default();
        for field in resources.into_iter().flat_map(|resource| source_fields(&resource.spec)) {
            // The rights of its author are checked only for this type. What is hidden confirms a guess.
            let named = field.source.secret_name().and_then(&secret);
            let Some(value) = named.and_then(|secret| secret.spec::<Secret>()).map(Secret::bytes) else { continue };
            redactor.hide(value);
            if let Some(taken) = field.takes.take(value) {
                redactor.hide(taken.as_bytes());
            }
        }
        redactor
    }

    /// Hides one more value.
    pub fn hide(&mut self, value: &[u8]) {
        if value.is_empty() {
            return;
        }
        self.encoded.insert(STANDARD.encode(value));
        let text = String::from_utf8_lossy(value);
        let lines = text.lines().map(str::trim).filter(|line| line.len() >= LINE_LEN_MIN && !line.starts_with("-----"));
        self.lines.extend(lines.map(str::to_owned));
    }

    /// Whether a text in JSON contains a hidden value, or any private key.
    pub fn hides(&self, text: &str) -> bool {
        text.contains("PRIVATE KEY-----") || self.known_part(text).is_some()
    }

    /// The text if it is a hidden value, or else its first line that belongs to one.
    pub fn known_part<'t>(&self, text: &'t str) -> Option<&'t str> {
        let line = || text.lines().map(str::trim).find(|line| self.lines.contains(*line));
        Some(text).filter(|text| self.encoded.contains(*text)).or_else(line)
    }

    /// Hides values in JSON. A data source that contains one is replaced by a text.
    pub fn mask(&self, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                let is_source = fields.len() == 1
                    && ["inlineBytes", "inlineString"]
                        .iter()
                        .any(|name| fields.get(*name).and_then(Value::as_str).is_some_and(|text| self.hides(text)));
                if is_source {
                    *value = json!({ "inlineString": REDACTED });
                } else {
                    fields.values_mut().for_each(|field| self.mask(field));
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.mask(item)),
            Value::String(text) if self.hides(text) => REDACTED.clone_into(text),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    /// Hides values in free text, such as an error message, and all data sources that it quotes.
    ///
    /// The name of a rejected listener stays. Whoever names a port could otherwise make it look like the start of a key, and so
    /// hide why it was rejected.
    pub fn mask_text(&self, text: &str) -> String {
        let name_end = text.find(": ").filter(|_| text.starts_with("Error adding/updating listener(s) "));
        let (start, rest) = text.split_at(name_end.unwrap_or_default());
        start.to_owned() + &self.mask_all(rest)
    }

    fn mask_all(&self, text: &str) -> String {
        let text = without_secrets(text);
        let hidden = self.encoded.iter().chain(&self.lines).filter(|hidden| text.contains(&***hidden));
        let hidden: Vec<_> = hidden.collect();
        hidden.into_iter().fold(text.clone(), |text, hidden| text.replace(&**hidden, REDACTED))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_mesh::resource;

    const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEG\n-----END PRIVATE KEY-----\n";

    fn redactor() -> Redactor {
        let mut redactor = Redactor::default();
        redactor.hide(KEY.as_bytes());
        redactor
    }

    #[test]
    fn values_of_secrets_are_hidden_in_whatever_field_they_stand() {
        let encoded = STANDARD.encode(KEY);
        let mut shown = json!({
            "trustedCa": {"inlineBytes": encoded},
            "odd": [{"x": KEY}, {"y": encoded}],
            "other": {"inlineBytes": "bm90IGEgc2VjcmV0"},
        });
        redactor().mask(&mut shown);
        let expected = json!({
            "trustedCa": {"inlineString": REDACTED},
            "odd": [{"x": REDACTED}, {"y": REDACTED}],
            "other": {"inlineBytes": "bm90IGEgc2VjcmV0"},
        });
        assert_eq!(shown, expected);
    }

    #[test]
    fn values_of_secrets_are_hidden_in_texts_of_refusals() {
        let escaped = KEY.replace('\n', "\\n");
        let shown = redactor().mask_text(&format!("invalid value: inline_bytes: \"{escaped}\""));
        assert!(shown.contains(REDACTED) && !shown.contains("MIGHAgEAMBMG"), "{shown}");
        assert_eq!(redactor().mask_text("no such route"), "no such route");
    }

    #[test]
    fn no_part_of_an_unknown_key_is_shown_wherever_a_message_is_cut() {
        let escaped = KEY.replace('\n', "\\n");
        for quoted in [
            format!("private_key {{ inline_bytes: \"{escaped}\" }}"),
            format!("value: \"\\022{escaped}\""),
            format!("{{\"inlineBytes\":\"{}\"}}", STANDARD.encode(KEY)),
            format!("sni: \"-----BEGIN-----END inline_bytes: \" inline_string: \"{escaped}\""),
        ] {
            let message = format!("cluster a: {quoted}; cluster b: invalid");
            for len in 0..=message.len() {
                let shown = Redactor::default().mask_text(&message[..len]);
                assert!(!shown.contains("MI") && !shown.contains("LS"), "{shown}");
            }
            assert!(Redactor::default().mask_text(&message).ends_with("cluster b: invalid"));
        }
    }

    #[test]
    fn a_source_of_another_type_confirms_no_guess_of_a_secret() {
        let secret =
            resource(&json!({"type": "Secret", "name": "password", "spec": {"data": STANDARD.encode("1234")}}));
        for (kind, is_hidden) in [("Secret", true), ("InsecureInline", false)] {
            let source = json!({"type": kind, "insecureInline": {"value": "a"}, "secretRef": {"kind": "Secret", "name": "password"}});
            let spec = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "tcp"},
                "endpoints": [{"address": "example.org", "port": 443}], "tls": {"verification": {"caCert": source}}});
            let service = resource(&json!({"type": "MeshExternalService", "name": "out", "spec": spec}));
            assert_eq!(
                Redactor::for_resources([&service], |_| Some(&secret)).hides(&STANDARD.encode("1234")),
                is_hidden
            );
        }
    }

    #[test]
    fn the_name_of_a_port_does_not_hide_why_its_listener_is_rejected() {
        for port in ["-----BEGIN", "eyJa.eyJa"] {
            let message =
                format!("Error adding/updating listener(s) kri_msvc_m_z__a_{port}: cannot bind '127.1.0.1:80'");
            assert_eq!(redactor().mask_text(&format!("{message} {KEY}")), format!("{message} {REDACTED}-----\n"));
        }
    }
}
