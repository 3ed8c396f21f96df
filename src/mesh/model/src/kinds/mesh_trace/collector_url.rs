//! The URL of a collector of traces.

use crate::kinds::rules::{PORT, is_port, is_url, split_port};

/// An absolute URL with `http` or `https`, taken apart. A user in it and what follows a `#` are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollectorUrl {
    /// Whether the scheme is `https`.
    pub is_tls: bool,
    /// Host and port as written.
    pub authority: String,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The stated port, else the usual one of the scheme.
    pub port: u16,
    /// Path and query; may be empty.
    pub path: String,
}

impl CollectorUrl {
    /// Takes a URL apart.
    ///
    /// # Errors
    /// When no request can be sent there; the text says what the URL must be.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if !is_url(text) {
            return Err("must be a valid url");
        }
        let (is_tls, rest) = match text.split_once("://") {
            Some(("http", rest)) => (false, rest),
            Some(("https", rest)) => (true, rest),
            Some(_) | None => return Err("must begin with http:// or https://"),
        };
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let authority = authority.rsplit_once('@').map_or(authority, |(_, authority)| authority);
        let (host, port) = split_port(authority).ok_or("must be a valid url")?;
        let port = match port {
            None if is_tls => 443,
            None => 80,
            Some(port) => port.parse().ok().filter(|port| is_port(i64::from(*port))).ok_or(PORT)?,
        };
        Ok(Self { is_tls, authority: authority.to_owned(), host: host.to_owned(), port, path: path.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_accepted_can_be_reached() {
        for (url, expected) in [
            ("http://zipkin", Ok((false, "zipkin", "zipkin", 80, ""))),
            ("https://z.obs/api/v2/spans", Ok((true, "z.obs", "z.obs", 443, "/api/v2/spans"))),
            ("http://u:p@z.obs:9411/a?b=c#d", Ok((false, "z.obs:9411", "z.obs", 9411, "/a?b=c"))),
            ("http://[fd00::1]:9411?x=/y", Ok((false, "[fd00::1]:9411", "fd00::1", 9411, "?x=/y"))),
            ("http://[fd00::1]", Ok((false, "[fd00::1]", "fd00::1", 80, ""))),
            ("zipkin.obs:9411/api/v2/spans", Err("must begin with http:// or https://")),
            ("tcp://zipkin.obs:9411", Err("must begin with http:// or https://")),
            ("http://zipkin:0", Err(PORT)),
            ("http://zipkin:70000/a", Err(PORT)),
            ("http://", Err("must be a valid url")),
            ("http://a b", Err("must be a valid url")),
        ] {
            let parsed = CollectorUrl::parse(url);
            let parts = parsed.as_ref().map(|url| (url.is_tls, &*url.authority, &*url.host, url.port, &*url.path));
            assert_eq!(parts, expected.as_ref().copied(), "{url}");
        }
    }
}
