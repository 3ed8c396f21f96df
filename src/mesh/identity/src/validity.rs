//! When new certificates and tokens are valid, given that the clock of their issuer may be wrong.

use std::ops::Range;

use jiff::SignedDuration;
use model::Timestamp;

/// Certificates and tokens are valid this long before they are issued, because clocks differ. It does not shorten their lifetime.
pub const BACKDATE: SignedDuration = SignedDuration::from_mins(5);

pub(crate) const TEN_YEARS: SignedDuration = SignedDuration::from_hours(10 * 365 * 24);

/// The start of 2026. A clock that shows an earlier time is wrong.
const EARLIEST_NOW: Timestamp = Timestamp::constant(1_767_225_600, 0);

/// The validity of a credential that is not renewed automatically, such as a CA: from 1970 until ten years from now. It is often
/// created at the first boot of a machine, and must still work after the clock has been corrected.
pub(crate) fn long_lived(now: Timestamp) -> Range<Timestamp> {
    Timestamp::UNIX_EPOCH..now.max(EARLIEST_NOW).checked_add(TEN_YEARS).unwrap_or(Timestamp::MAX)
}
