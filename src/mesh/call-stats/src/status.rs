//! The status with which an application answers.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The names of gRPC's codes from 1.
const GRPC_NAMES: [&str; 16] = [
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];
const GRPC_UNKNOWN: u16 = 2;

/// An HTTP status from 300, or a gRPC code other than `OK`. There are fewer than 80 values, which bounds the size of a tally.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResponseStatus(u16);

/// Whose fault a status indicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum StatusClass {
    /// 3xx.
    Redirect,
    /// 4xx, and the other gRPC codes.
    ClientError,
    /// 5xx, and the gRPC codes that OpenTelemetry counts as errors of a server.
    ServerError,
}

impl ResponseStatus {
    /// `None` for a success. An HTTP status that is not registered counts as the first of its class, as in RFC 9110.
    pub fn new(http: u64, grpc: u64) -> Option<Self> {
        let code = match (http, grpc) {
            (..300, 0) => return None,
            (..300, 1..=16) => grpc as u16,
            (..300, _) => GRPC_UNKNOWN,
            (300..=308 | 400..=431 | 451 | 499 | 500..=511, _) => http as u16,
            _ => (http.min(500) / 100 * 100) as u16,
        };
        Some(Self(code))
    }

    /// The reverse of [`Self::code`].
    pub(crate) fn from_code(code: u64) -> Option<Self> {
        if code < 100 { Self::new(0, code) } else { Self::new(code, 0) }
    }

    /// The number of the HTTP status or gRPC code.
    pub(crate) fn code(self) -> u64 {
        self.0.into()
    }

    pub fn class(self) -> StatusClass {
        match self.0 {
            2 | 4 | 12..=15 | 500.. => StatusClass::ServerError,
            300..400 => StatusClass::Redirect,
            _ => StatusClass::ClientError,
        }
    }

    /// Whether the server lacks the method, which clients may probe for.
    pub fn is_unimplemented(self) -> bool {
        matches!(self.0, 12 | 501)
    }

    /// Whether it refuses the client, and not one request: its credentials are invalid, or its quota is used up.
    pub fn refuses_client(self) -> bool {
        matches!(self.0, 7 | 8 | 16 | 401 | 403 | 429)
    }
}

impl fmt::Display for ResponseStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match GRPC_NAMES.get(usize::from(self.0) - 1) {
            Some(name) => f.write_str(name),
            None => write!(f, "{}", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::StatusClass::*;
    use super::*;

    #[test]
    fn statuses_have_a_name_and_a_class() {
        for (http, grpc, expected) in [
            (204, 0, None),
            (302, 0, Some(("302", Redirect))),
            (401, 16, Some(("401", ClientError))),
            (477, 0, Some(("400", ClientError))),
            (999, 0, Some(("500", ServerError))),
            (200, 8, Some(("RESOURCE_EXHAUSTED", ClientError))),
            (200, 99, Some(("UNKNOWN", ServerError))),
        ] {
            let found = ResponseStatus::new(http, grpc).map(|it| (it.to_string(), it.class()));
            assert_eq!(found, expected.map(|(name, class)| (name.to_owned(), class)));
        }
    }
}
