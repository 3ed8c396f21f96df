//! Why a control plane was not reached. Equal causes have equal texts, so that a client can log each once.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::{fmt, io};

use rustls::{AlertDescription, CertificateError};

/// Why one address failed. Causes that the operator must fix sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum ConnectFailure {
    /// No trusted CA has signed the certificate.
    #[error("its certificate is not trusted")]
    UnknownCa,
    /// The certificate is for other hosts, which the text lists.
    #[error("{0}")]
    WrongName(String),
    /// The certificate "has expired" or "is not valid yet".
    #[error("its certificate {0}, or the clock of this machine is wrong")]
    Validity(&'static str),
    /// The server speaks plain text.
    #[error("it does not speak TLS")]
    NotTls,
    /// The server has refused the application protocol (ALPN).
    #[error("this port serves another protocol")]
    WrongProtocol,
    /// DNS has no address.
    #[error("the name does not resolve")]
    Lookup,
    /// The innermost cause of any other error.
    #[error("{0}")]
    Other(String),
    /// The server is silent.
    #[error("timed out")]
    Timeout,
}

impl ConnectFailure {
    /// Finds the cause in a chain of errors.
    pub fn from_error(error: &(dyn Error + 'static)) -> Self {
        if let Some(tls) = error.downcast_ref() {
            return Self::from_tls(tls);
        }
        if error.downcast_ref().is_some_and(reqwest::Error::is_timeout) {
            return Self::Timeout;
        }
        // The source of an I/O error skips the error that it wraps.
        match error.downcast_ref().and_then(io::Error::get_ref) {
            Some(wrapped) => Self::from_error(wrapped),
            None => error.source().map_or_else(|| Self::Other(error.to_string()), Self::from_error),
        }
    }

    fn from_tls(error: &rustls::Error) -> Self {
        use CertificateError as E;
        match error {
            rustls::Error::InvalidCertificate(cause) => match cause {
                E::NotValidForName | E::NotValidForNameContext { .. } => Self::WrongName(cause.to_string()),
                E::Expired | E::ExpiredContext { .. } => Self::Validity("has expired"),
                E::NotValidYet | E::NotValidYetContext { .. } => Self::Validity("is not valid yet"),
                _ => Self::UnknownCa,
            },
            rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol) => Self::WrongProtocol,
            rustls::Error::InvalidMessage(_) => Self::NotTls,
            other => Self::Other(other.to_string()),
        }
    }

    /// What to do, as a sentence. The arguments name the client's settings for the address and for the CA file.
    pub fn remedy(&self, address: &str, ca_file: &str) -> String {
        match self {
            Self::UnknownCa => format!("Put the CA of the control plane (its kuma-cp.crt) in the file of {ca_file}"),
            Self::WrongName(_) => {
                format!("Use one of its names in {address}, or add the name with `kumactl raft names --add NAME`")
            }
            Self::Validity(_) => "Set the clock, or renew the certificate of the control plane".to_owned(),
            Self::NotTls | Self::WrongProtocol => format!("Check the scheme and the port in {address}"),
            Self::Lookup => format!("Check {address} and DNS"),
            Self::Other(_) | Self::Timeout => format!("Check {address}, and that the control plane runs"),
        }
    }
}

/// No address has answered. It has the addresses for each cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
pub struct Unreachable(BTreeMap<ConnectFailure, BTreeSet<String>>);

impl Unreachable {
    pub(crate) fn add(&mut self, address: impl ToString, cause: ConnectFailure) {
        self.0.entry(cause).or_default().insert(address.to_string());
    }

    /// The cause that says the most.
    pub fn cause(&self) -> &ConnectFailure {
        self.0.keys().next().unwrap_or(&ConnectFailure::Lookup)
    }
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let causes = self.0.iter().map(|(cause, at)| format!("{}: {cause}", Vec::from_iter(at.clone()).join(", ")));
        f.write_str(&causes.collect::<Vec<_>>().join("; "))
    }
}

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The request was not sent.
    #[error("could not reach the control plane at {0}")]
    Unreachable(Unreachable),
    /// The request may have been applied.
    #[error("the control plane at {address} did not answer: {cause}")]
    Interrupted {
        /// The replica that it was sent to.
        address: String,
        /// Why it failed.
        cause: ConnectFailure,
    },
}

impl SendError {
    /// The cause that says the most.
    pub fn cause(&self) -> &ConnectFailure {
        match self {
            Self::Unreachable(all) => all.cause(),
            Self::Interrupted { cause, .. } => cause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_certificate_error_is_found_and_named_first() {
        let tls = rustls::Error::InvalidCertificate(CertificateError::NotValidYet);
        let mut all = Unreachable::default();
        all.add("b", ConnectFailure::Timeout);
        all.add("a", ConnectFailure::Timeout);
        all.add("c", ConnectFailure::from_error(&io::Error::other(io::Error::other(tls))));
        let expected = "c: its certificate is not valid yet, or the clock of this machine is wrong; a, b: timed out";
        assert_eq!(all.to_string(), expected);
    }
}
