//! When a token or certificate expires, and when that is reported.

use jiff::SignedDuration;

use super::{Unapplied, UnappliedReason};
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
    /// The start of its lifetime.
    pub issued: Timestamp,
    /// The end of its lifetime.
    pub expires: Timestamp,
    /// How to renew it.
    pub remedy: &'static str,
}

impl Expiry {
    /// A warning in the last quarter of the lifetime, and an error after it. Automatic renewal must happen earlier.
    pub fn report(&self, now: Timestamp) -> Option<Unapplied> {
        let Self { key, credential, issued, expires, remedy } = self;
        let (reason, verb) = match expires.duration_since(now) {
            left if !left.is_positive() => (UnappliedReason::CredentialExpired, "expired"),
            left if left < WARNING_MAX.min(expires.duration_since(*issued) / 4) => {
                (UnappliedReason::CredentialExpiring, "expires")
            }
            _ => return None,
        };
        Some(Unapplied::new(key, reason, format!("the {credential} {verb} at {expires:.0}: {remedy}")))
    }
}

#[cfg(test)]
mod tests {
    use super::UnappliedReason::{CredentialExpired, CredentialExpiring};
    use super::*;

    #[test]
    fn the_warning_depends_on_the_lifetime() {
        let day = |days: i64| Timestamp::from_second(days * 86_400).unwrap();
        for (lifetime, now, expected) in [
            (30, 22, None),
            (30, 23, Some(CredentialExpiring)),
            (30, 30, Some(CredentialExpired)),
            (3650, 3619, None),
            (3650, 3621, Some(CredentialExpiring)),
        ] {
            let key = Key::global(crate::registry::ZONE, "east");
            let expiry = Expiry { key, credential: "token", issued: day(0), expires: day(lifetime), remedy: "" };
            assert_eq!(expiry.report(day(now)).map(|item| item.reason), expected, "day {now} of {lifetime}");
        }
    }
}
