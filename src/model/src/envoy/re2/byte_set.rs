//! The bytes that a part of an expression can read.

/// A bit for each character of ASCII. Bit 0 means that the set *may* have NUL or bytes beyond ASCII.
#[derive(Clone, Copy, Debug)]
pub(super) struct ByteSet(u128);

impl ByteSet {
    pub(super) const NONE: Self = Self(0);
    pub(super) const ALL: Self = Self(u128::MAX);

    /// From `low` to `high`, with both.
    pub(super) fn range(low: char, high: char) -> Self {
        let from = |code: u32| u128::MAX.checked_shl(code).unwrap_or(0);
        Self(from(low.into()) & !from(u32::from(high) + 1) | u128::from(!high.is_ascii()))
    }

    pub(super) fn negated(self) -> Self {
        Self(!self.0 | 1)
    }

    /// With each of its letters in both cases.
    pub(super) fn folded(self) -> Self {
        let (upper, distance) = (Self::range('A', 'Z').0, b'a' - b'A');
        Self(self.0 | (self.0 & upper) << distance | (self.0 >> distance) & upper)
    }

    /// The set, or the empty one.
    pub(super) fn only_if(self, condition: bool) -> Self {
        if condition { self } else { Self::NONE }
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

impl std::ops::BitOr for ByteSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}
