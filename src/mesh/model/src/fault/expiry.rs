//! When a token or certificate expires, and when that is reported.

use jiff::SignedDuration;

use super::{Fault, FaultReason};
use crate::{Key, Timestamp};

/// The earliest warning. Without this limit, a token for ten years would warn for more than two.
const WARNING_MAX: SignedDuration = SignedDuration::from_hours(30 * 24);

/// The lifetime of a credential that is in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The resource that depends on it.
    pub key: Key,
    /// Its type, such as "zone token". This is a label of a metric.
    pub credential: &'static str,
    /// When a certificate becomes valid. `None` for a token, which is refused until then.
    pub not_before: Option<Timestamp>,
    /// The start of its lifetime.
    pub issued: Timestamp,
    /// The end of its lifetime.
    pub expires: Timestamp,
    /// How to renew it.
    pub remedy: &'static str,
}

impl Expiry {
    /// A warning in the last quarter of the lifetime, and an error outside of it. Automatic renewal must happen earlier.
    pub fn report(&self, now: Timestamp) -> Option<Fault> {
        let Self { key, credential, not_before, issued, expires, remedy } = self;
        if let Some(start) = not_before.filter(|start| *start > now) {
            let message = format!("the {credential} is not valid before {start:.0}: check the clocks; {remedy}");
            return Some(Fault::new(key, FaultReason::CertificateNotYetValid, message));
        }
        let (reason, verb) = match expires.duration_since(now) {
            left if !left.is_positive() => (FaultReason::CredentialExpired, "expired"),
            left if left < WARNING_MAX.min(expires.duration_since(*issued) / 4) => {
                (FaultReason::CredentialExpiring, "expires")
            }
            _ => return None,
        };
        Some(Fault::new(key, reason, format!("the {credential} {verb} at {expires:.0}: {remedy}")))
    }
}

#[cfg(test)]
mod tests {
    use super::FaultReason::{CertificateNotYetValid, CredentialExpired, CredentialExpiring};
    use super::*;

    #[test]
    fn the_warning_depends_on_the_lifetime() {
        let day = |days: i64| Timestamp::from_second(days * 86_400).unwrap();
        for (lifetime, now, expected) in [
            (30, -1, Some(CertificateNotYetValid)),
            (30, 22, None),
            (30, 23, Some(CredentialExpiring)),
            (30, 30, Some(CredentialExpired)),
            (3650, 3619, None),
            (3650, 3621, Some(CredentialExpiring)),
        ] {
            let key = Key::global(crate::registry::ZONE, "east");
            let expiry = Expiry {
                key,
                credential: "CA",
                not_before: Some(day(0)),
                issued: day(0),
                expires: day(lifetime),
                remedy: "",
            };
            assert_eq!(expiry.report(day(now)).map(|item| item.reason), expected, "day {now} of {lifetime}");
        }
    }
}
