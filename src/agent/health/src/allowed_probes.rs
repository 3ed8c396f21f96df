//! Everybody who reaches the probe proxy can ask, without a certificate of the mesh. So only the Pod's own probes are answered,
//! and its lifecycle hooks only with their token.

use std::collections::BTreeMap;

use http::request::Parts;
use http::{HeaderName, HeaderValue, header};

/// Marks a lifecycle hook. Its value is a token from the spec of the Pod.
pub(crate) const HOOK_HEADER: &str = "x-kuma-probes-hook";

/// The names, in lower case, and values of the headers of one probe.
type ProbeHeaders = Vec<(String, String)>;

/// Which probes are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Probes {
    /// All, when the injector did not say which ones the Pod has.
    All,
    /// Those with one of these paths and queries, decoded.
    Of(BTreeMap<Vec<Vec<u8>>, Vec<ProbeHeaders>>),
}

impl Probes {
    /// Reads `KUMA_APPLICATION_PROBES`: `*`, or on each line a path with its query, and its headers after tabs.
    pub(crate) fn read(text: &str) -> Self {
        if text == "*" {
            return Self::All;
        }
        let mut probes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in text.lines() {
            let (path, headers) = line.split_once('\t').unwrap_or((line, ""));
            let headers = headers.split('\t').filter_map(|header| header.split_once(':'));
            let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()));
            probes.entry(decoded(path)).or_default().push(headers.collect());
        }
        Self::Of(probes)
    }

    /// The request with only the headers that the kubelet would send; `None` when the Pod has no such probe.
    pub(crate) fn admit(&self, mut asked: Parts) -> Option<Parts> {
        let Self::Of(probes) = self else { return Some(asked) };
        let token = asked.headers.get(HOOK_HEADER).map(HeaderValue::as_bytes);
        let has_token =
            |own: &&ProbeHeaders| own.iter().find(|own| own.0 == HOOK_HEADER).map(|own| own.1.as_bytes()) == token;
        let own: Vec<_> =
            probes.get(&decoded(asked.uri.path_and_query()?.as_str()))?.iter().filter(has_token).collect();
        let is_sent = |(name, value): &(&HeaderName, &HeaderValue)| {
            let value = String::from_utf8_lossy(value.as_bytes()).replace('\t', " ");
            let version = value.strip_prefix("kube-probe/").or(value.strip_prefix("kube-lifecycle/"));
            *name == header::USER_AGENT
                && version.is_some_and(|version| version.bytes().all(|byte| b"0123456789.+".contains(&byte)))
                || *name == header::ACCEPT && value == "*/*"
                || *name == header::CONNECTION && value == "close"
                || *name == header::ACCEPT_ENCODING && value == "gzip"
                || own.iter().copied().flatten().any(|own| own.0 == name.as_str() && own.1 == value)
        };
        asked.headers =
            asked.headers.iter().filter(is_sent).map(|(name, value)| (name.clone(), value.clone())).collect();
        (!own.is_empty()).then_some(asked)
    }
}

/// The delimiters of a path and its query, and then the parts between them. The kubelet encodes only these parts: an
/// encoded delimiter would ask the workload for something else.
fn decoded(path: &str) -> Vec<Vec<u8>> {
    const DELIMITERS: [char; 6] = ['/', '?', '&', '=', ';', '+'];
    let parts = path.split(DELIMITERS).map(|part| percent_encoding::percent_decode_str(part).collect());
    std::iter::once(path.matches(DELIMITERS).flat_map(str::bytes).collect()).chain(parts).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hook_needs_its_token() {
        let probes = Probes::read("/80/quit\tX-Kuma-Probes-Hook: token");
        for (name, value, is_admitted) in
            [(HOOK_HEADER, "token", true), (HOOK_HEADER, "", false), ("a", "token", false)]
        {
            let request = http::Request::get("/80/quit").header(name, value).body(()).unwrap();
            assert_eq!(probes.admit(request.into_parts().0).is_some(), is_admitted, "{name}: {value}");
        }
    }

    #[test]
    fn a_probe_has_no_headers_of_anonymous_clients() {
        let request = http::Request::get("/80/").header("user-agent", "kube-probe/1.33+").header("x-mine", "1");
        let request = request.header("x-mine", "2").header("x-forwarded-client-cert", "URI=spiffe://a/admin");
        let admitted = Probes::read("/80/\tX-Mine: 1").admit(request.body(()).unwrap().into_parts().0).unwrap();
        assert_eq!(admitted.headers.values().collect::<Vec<_>>(), ["kube-probe/1.33+", "1"]);
    }
}
