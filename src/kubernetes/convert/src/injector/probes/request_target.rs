//! What the kubelet makes of `httpGet.path`: it parses it as a URL with Go's rules, or else escapes all of it.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

/// What Go escapes in a path.
#[rustfmt::skip]
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'$').remove(b'&').remove(b'+')
    .remove(b',').remove(b'/').remove(b':').remove(b';').remove(b'=').remove(b'@');

/// The path and query that the kubelet sends. It sends the result unchanged, also behind a prefix.
pub(super) fn normalize(text: &str) -> String {
    let target = parse(text).unwrap_or_else(|| percent_encode(text.as_bytes(), ESCAPED).to_string());
    if target.starts_with('/') { target } else { format!("/{target}") }
}

fn parse(text: &str) -> Option<String> {
    let (url, fragment) = text.split_once('#').unwrap_or((text, ""));
    let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    let is_escape =
        |rest: &str| rest.get(..2).is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let mut escapes = [path, fragment].into_iter().flat_map(|part| part.split('%').skip(1));
    if url.contains(|c: char| c.is_ascii_control()) || !escapes.all(is_escape) {
        return None;
    }
    // A scheme and a host are replaced.
    let path = match path.split_once("//") {
        Some((scheme, rest))
            if scheme.is_empty() && !rest.starts_with('/') || scheme.ends_with(':') && !scheme.contains('/') =>
        {
            rest.find('/').map_or("", |start| &rest[start..])
        }
        _ => path,
    };
    // The HTTP server of the sidecar refuses these.
    let query = query.replace('"', "%22").replace('<', "%3C").replace('>', "%3E");
    if path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@!'()*[]%".contains(&byte)) {
        return Some(format!("{path}{query}"));
    }
    Some(format!("{}{query}", percent_encode(&percent_decode_str(path).collect::<Vec<_>>(), ESCAPED)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_read_as_by_the_kubelet() {
        for (path, sent) in [
            ("", "/"),
            ("health?a=%2F+b#c", "/health?a=%2F+b"),
            ("/a%2Fb//../c", "/a%2Fb//../c"),
            ("/a%2Fb c", "/a/b%20c"),
            ("/100%?a#b", "/100%25%3Fa%23b"),
            ("//host/health", "/health"),
            ("http://localhost:8080/health", "/health"),
            ("/a\tb\n", "/a%09b%0A"),
        ] {
            assert_eq!(normalize(path), sent, "{path}");
            assert_eq!(normalize(&format!("/80{sent}")), format!("/80{sent}"));
        }
    }
}
