//! Texts with Envoy's command operators (`%REQ(x-id)%`), as access logs and changed headers have them.
//!
//! Envoy refuses a listener with an operator that it does not know, and with a percent sign that begins
//! none; `%%` stands for a percent sign. The operators are those of Envoy 1.40.

use std::sync::LazyLock;

use regex::Regex;

mod operators;

/// An operator: its name, its parameter and its length.
const OPERATOR: &str = r"%([A-Z0-9_]+)(?:\((.*?)\))?(?::([0-9]+))?%";

/// Why Envoy refuses a text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// A percent sign begins no operator.
    #[error("'%' begins no command operator at \"{0}\"; write '%%' for a percent sign")]
    Stray(String),
    /// Envoy has no such operator.
    #[error("unknown command operator %{0}%")]
    Unknown(String),
    /// The operator does not take what it is given.
    #[error("%{operator}%: {why}")]
    Parameter {
        /// Its name.
        operator: String,
        why: &'static str,
    },
}

/// Checks that Envoy takes the text as the value of a header, and that no caller can put a line break into it. Envoy would
/// send that unchecked, and the rest would be read as further headers or as another message.
///
/// # Errors
/// The first violation.
pub fn check(text: &str) -> Result<(), FormatError> {
    substitute(text, |_| None)?;
    let decodes = |(name, parameter): &(&str, &str)| match *name {
        "QUERY_PARAM" => true,
        "QUERY_PARAMS" => *parameter == "DECODED",
        // Its parameter is JSON, in which escapes can spell any name.
        "COALESCE" => parameter.contains("QUERY_PARAM") || parameter.contains('\\'),
        _ => false,
    };
    let Some((operator, _)) = operators_in(text).find(decodes) else { return Ok(()) };
    let why = "a caller could put line breaks into the header, because the query is decoded; use %QUERY_PARAMS(ORIG)%";
    Err(FormatError::Parameter { operator: operator.to_owned(), why })
}

/// The first operator in the value of a header into which a server can put a line break: by a name in its certificate, by
/// its labels, or by a rewritten path.
pub fn operator_with_any_bytes(text: &str) -> Option<&str> {
    operators_in(text).map(|(name, _)| name).find(|name| !operators::makes_one_line(name))
}

/// The names and parameters of the operators in a valid text.
fn operators_in(text: &str) -> impl Iterator<Item = (&str, &str)> {
    static TOKEN: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(&format!("%%|{OPERATOR}")).ok());
    let tokens = TOKEN.iter().flat_map(move |token| token.captures_iter(text));
    tokens.filter_map(|token| Some((token.get(1)?.as_str(), token.get(2).map_or("", |parameter| parameter.as_str()))))
}

/// Replaces the operators for which `value_of` has a value, such as `%KUMA_MESH%`, and checks the others. Only whole
/// operators are replaced, by literal text, so that no value becomes a part of an operator.
///
/// # Errors
/// The first violation.
pub fn substitute<'a>(text: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> Result<String, FormatError> {
    static AT_START: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(&format!("^{OPERATOR}")).ok());
    let Some(operator) = AT_START.as_ref() else { return Ok(literal(text)) };
    if let Some(operator) = unclear_list(text) {
        let why = "the keys of its list may have letters, digits and '_./-'; write other keys with ':' between them";
        return Err(FormatError::Parameter { operator: operator.to_owned(), why });
    }
    let mut rest = text;
    let mut made = String::new();
    while let Some(at) = rest.find('%') {
        made.push_str(&rest[..at]);
        rest = &rest[at..];
        if let Some(after) = rest.strip_prefix("%%") {
            made.push_str("%%");
            rest = after;
            continue;
        }
        let found = operator.captures(rest).filter(|found| {
            let length = found.get(3);
            length.is_none_or(|length| length.as_str().parse::<u64>().is_ok())
        });
        let Some(found) = found else {
            return Err(FormatError::Stray(rest.chars().take(20).collect()));
        };
        if let Some(value) = value_of(&found[0]) {
            made.push_str(&literal(value));
        } else {
            let parameter = found.get(2).map_or("", |parameter| parameter.as_str());
            operators::check(&found[1], parameter, found.get(3).is_some())?;
            made.push_str(&found[0]);
        }
        rest = &rest[found[0].len()..];
    }
    Ok(made + rest)
}

/// The format for which Envoy prints exactly this text.
pub fn literal(text: &str) -> String {
    text.replace('%', "%%")
}

/// An operator with a JSON list that has more than simple keys. In headers, Envoy rewrites `%DYNAMIC_METADATA(["a","b"])%`
/// to `%DYNAMIC_METADATA(a:b)%` before it looks for operators, so JSON's escapes could hide any operator.
fn unclear_list(text: &str) -> Option<&str> {
    static LIST: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let key = r#" *"[A-Za-z0-9_./-]+" *"#;
        Regex::new(&format!(r"((?:UPSTREAM|DYNAMIC)_METADATA)\(\s*\[({key}(?:,{key})*\] *\)%)?")).ok()
    });
    let unclear = LIST.as_ref()?.captures_iter(text).find(|list| list.get(2).is_none())?;
    unclear.get(1).map(|name| name.as_str())
}

/// The first command operator in a text that reads more than the call at hand, such as the environment of the proxy.
/// Of the operators without a parameter, only `%HOSTNAME%` does.
pub fn operator_beyond_call(text: &str) -> Option<&str> {
    if text.contains("%HOSTNAME%") || text.contains("%HOSTNAME(") {
        return Some("HOSTNAME");
    }
    // Two characters are those of an encoded byte in a path.
    static OPENED: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"%([A-Z][A-Z0-9_]{2,})\(").ok());
    let operators = OPENED.as_ref()?.captures_iter(text).filter_map(|found| found.get(1));
    operators.map(|name| name.as_str()).find(|name| !operators::reads_only_call(name)).or_else(|| unclear_list(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_operators_are_taken() {
        for text in [
            "",
            "100%% sure",
            "%START_TIME(%Y-%m-%d)% %REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH):20%",
            "%DURATION%%DURATION%",
            "%DYNAMIC_METADATA(a:b):5% %FILTER_STATE(key:FIELD:x)% %METADATA(ROUTE:a)%",
            "%PATH(NQ:ORIG)% %QUERY_PARAMS(ORIG)% %GRPC_STATUS(NUMBER)% %COMMON_DURATION(a:b:us)%",
        ] {
            assert_eq!(check(text), Ok(()), "{text}");
        }
    }

    #[test]
    fn operators_that_read_more_than_the_call_are_known() {
        for (text, expected) in [
            ("%REQ(x-id)% %START_TIME(%Y)% %KUMA_MESH%", None),
            ("%HOSTNAME%", Some("HOSTNAME")),
            ("/caf%C3%A9(/.*)?", None),
            ("%REQ(x)%%ENVIRONMENT(TOKEN):5%", Some("ENVIRONMENT")),
            ("%COALESCE({\"operators\": [{\"command\": \"ENVIRONMENT\", \"param\": \"TOKEN\"}]})%", Some("COALESCE")),
            (r#"%DYNAMIC_METADATA(["a\u0029%%ENVIRONMENT\u0028HOME"])%"#, Some("DYNAMIC_METADATA")),
            (r#"%UPSTREAM_METADATA(["envoy.lb", "a"])%"#, None),
            ("%CEL(xds.node)%", Some("CEL")),
            ("%FILE_CONTENT(/etc/passwd)%", Some("FILE_CONTENT")),
        ] {
            assert_eq!(operator_beyond_call(text), expected, "{text}");
        }
    }

    #[test]
    fn violations_name_what_is_wrong() {
        for (text, expected) in [
            ("100% sure", "'%' begins no command operator at \"% sure\"; write '%%' for a percent sign"),
            ("%REQ(x)%%", "'%' begins no command operator at \"%\"; write '%%' for a percent sign"),
            ("%REQUEST%", "unknown command operator %REQUEST%"),
            ("%REQ%", "%REQ%: it needs a parameter"),
            ("%DURATION(x)%", "%DURATION%: it takes no parameter"),
            ("%DURATION:5%", "%DURATION%: it takes no length"),
            ("%REQ(a b)%", "%REQ%: its parameter is one header name, or two with '?' between them"),
            ("%GRPC_STATUS(x)%", "%GRPC_STATUS%: its parameter has another form"),
        ] {
            assert_eq!(check(text).map_err(|error| error.to_string()), Err(expected.to_owned()), "{text}");
        }
    }

    #[test]
    fn what_envoy_refuses_in_parameters_is_refused() {
        for text in ["%REQ(:)%", "%START_TIME(%n)%", "%EMIT_TIME(%-3En)%", r#"%%UPSTREAM_METADATA(["\n"])%%"#] {
            assert!(check(text).is_err(), "{text}");
        }
    }

    #[test]
    fn nobody_puts_a_line_break_into_a_header() {
        for (text, is_valid, of_servers) in [
            ("%QUERY_PARAM(q)%", false, Some("QUERY_PARAM")),
            ("%%%DURATION%%QUERY_PARAM(q):9%", false, Some("QUERY_PARAM")),
            ("%QUERY_PARAMS(DECODED)%", false, Some("QUERY_PARAMS")),
            (r#"%COALESCE({"operators": [{"command": "QUERY_PARAM", "param": "q"}]})%"#, false, Some("COALESCE")),
            (r#"%COALESCE({"operators": [{"command": "QUERY\u005fPARAM", "param": "q"}]})%"#, false, Some("COALESCE")),
            ("%%QUERY_PARAM(q)%%", true, None),
            ("%UPSTREAM_PEER_DNS_SAN%", true, Some("UPSTREAM_PEER_DNS_SAN")),
            ("%UPSTREAM_TRANSPORT_FAILURE_REASON%", true, Some("UPSTREAM_TRANSPORT_FAILURE_REASON")),
            ("%UPSTREAM_METADATA(envoy.lb:a)%", true, Some("UPSTREAM_METADATA")),
            ("%REQ(a)% %PATH% %START_TIME(%s)% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%", true, None),
        ] {
            assert_eq!((check(text).is_ok(), operator_with_any_bytes(text)), (is_valid, of_servers), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn values_become_no_part_of_an_operator(
            text in r"(%|%%|%OWN%|%DURA|TION%|%ENVIRON|MENT\(A\)%|%REQ\(|\)%|a){0,6}",
            value in r"(%|a| |TION|\)%){0,2}",
        ) {
            let with = |value| substitute(&text, |operator| (operator == "%OWN%").then_some(value));
            assert_eq!(with("").is_ok(), with(&value).is_ok());
            assert_eq!(check(&with(&value).unwrap_or_default()), Ok(()));
        }
    }
}
