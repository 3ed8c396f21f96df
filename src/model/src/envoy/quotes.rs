//! Keys and tokens in the texts that Envoy writes: its error messages and its log.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

/// What is shown instead of a secret.
pub const REDACTED: &str = "[redacted]";

/// PEM blocks, the values of data sources in the text form of protobuf or in JSON, and JSON Web Tokens. Envoy cuts its
/// messages anywhere, so each may lack its end.
static FORMS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    let forms = [
        r"(?s)-----BEGIN.*?(?:-----END[A-Z ]*|$)",
        r#"(?s)inline_?(?:[Bb]ytes|[Ss]tring)"?: *"(?:\\.|[^"\\])*"?"#,
        r"eyJ[A-Za-z0-9_-]+\.eyJ[A-Za-z0-9_.-]*",
    ];
    forms.into_iter().filter_map(|form| Regex::new(form).ok()).collect()
});

/// Whether a text quotes something that may be secret.
pub fn has_secret(text: &str) -> bool {
    FORMS.iter().any(|form| form.is_match(text))
}

/// The text with [`REDACTED`] instead of these quotes.
pub fn without_secrets(text: &str) -> Cow<'_, str> {
    let forms = FORMS.iter().filter(|form| form.is_match(text));
    forms.fold(Cow::Borrowed(text), |text, form| Cow::Owned(form.replace_all(&text, REDACTED).into_owned()))
}
