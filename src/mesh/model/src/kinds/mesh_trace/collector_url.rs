//! The URL of a collector of traces.

use crate::kinds::rules::{PORT, is_port, is_url, split_port};

/// An absolute URL with `http` or `https`. Its user and fragment are ignored.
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

/// Why no request can be sent to a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CollectorUrlError {
    /// The text is not an absolute URL.
    #[error("must be a valid url")]
    Syntax,
    /// The scheme is neither `http` nor `https`.
    #[error("must begin with http:// or https://")]
    Scheme,
    /// The port is not a number from 1 to 65535.
    #[error("{PORT}")]
    Port,
}

impl CollectorUrl {
    /// Splits a URL into its parts.
    ///
    /// # Errors
    /// If no request can be sent to it.
    pub fn parse(text: &str) -> Result<Self, CollectorUrlError> {
        if !is_url(text) {
            return Err(CollectorUrlError::Syntax);
        }
        let (is_tls, rest) = match text.split_once("://") {
            Some(("http", rest)) => (false, rest),
            Some(("https", rest)) => (true, rest),
            Some(_) | None => return Err(CollectorUrlError::Scheme),
        };
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let authority = authority.rsplit_once('@').map_or(authority, |(_, authority)| authority);
        let (host, port) = split_port(authority).ok_or(CollectorUrlError::Syntax)?;
        let port = match port {
            None if is_tls => 443,
            None => 80,
            Some(port) => port.parse().ok().filter(|port| is_port(i64::from(*port))).ok_or(CollectorUrlError::Port)?,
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
            let parsed = CollectorUrl::parse(url).map_err(|error| error.to_string());
            let parts = parsed.as_ref().map(|url| (url.is_tls, &*url.authority, &*url.host, url.port, &*url.path));
            assert_eq!(parts.map_err(String::as_str), expected, "{url}");
        }
    }
}
