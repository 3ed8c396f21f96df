//! Keys and tokens in the texts that Envoy writes: its error messages and its log.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

/// What is shown instead of a secret.
pub const REDACTED: &str = "[redacted]";

/// PEM private keys with escaped line breaks, the same in base64, and JSON Web Tokens. They take only characters that these can
/// have, so whoever chooses a part of a text cannot hide the rest.
static CREDENTIALS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    compiled(&[
        r"-----BEGIN[A-Z ]*PRIVATE KEY-*(?:\\n +|[A-Za-z0-9+/=\\])*",
        r"LS0tLS1CRUdJTi[A-Za-z0-9+/=]*",
        r"eyJ[A-Za-z0-9_-]+\.eyJ[A-Za-z0-9_.-]*",
    ])
});

/// Any PEM block, and the values of data sources in the text form of protobuf or in JSON. Envoy cuts its messages anywhere, so
/// each may lack its end.
static DATA: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    compiled(&[
        r"(?s)-----BEGIN.*?(?:-----END[A-Z ]*|$)",
        r#"(?s)inline_?(?:[Bb]ytes|[Ss]tring)"?: *"(?:\\.|[^"\\])*"?"#,
    ])
});

fn compiled(forms: &[&str]) -> Vec<Regex> {
    forms.iter().filter_map(|form| Regex::new(form).ok()).collect()
}

/// Whether an error message quotes something that may come from a Secret.
pub fn has_secret(message: &str) -> bool {
    DATA.iter().chain(&*CREDENTIALS).any(|form| form.is_match(message))
}

/// The error message with [`REDACTED`] instead of these quotes.
pub fn without_secrets(message: &str) -> String {
    without_credentials(&without(&DATA, message)).into_owned()
}

/// A line of a log with [`REDACTED`] instead of private keys and tokens. It may be that of an access log, with texts of callers.
pub fn without_credentials(line: &str) -> Cow<'_, str> {
    without(&CREDENTIALS, line)
}

fn without<'a>(forms: &[Regex], text: &'a str) -> Cow<'a, str> {
    let found = forms.iter().filter(|form| form.is_match(text));
    found.fold(Cow::Borrowed(text), |text, form| Cow::Owned(form.replace_all(&text, REDACTED).into_owned()))
}
