//! An upper bound for the number of states in the DFA of an expression.
//!
//! RE2 builds the DFA while it matches, and keeps it. A state is the set of *positions* (characters and classes of the expression)
//! that can have read the last byte. If only one can at a time, there are as many states as positions. Otherwise each position can
//! double their number: `.*a.{20}` has two million.
//!
//! The bound is computed from the syntax, in constant time for each operator. To build the DFA instead would take long, and would not
//! show what RE2 builds after it has rewritten the expression.

use super::byte_set::ByteSet;

/// What is known about a part of an expression. Numbers saturate, and sets may be larger than the true ones.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dfa {
    /// With the start state, and without the one in which nothing can match any more.
    pub(super) states: u32,
    /// Those of the states that occur only before its first match.
    pub(super) states_before_match: u32,
    /// Those of the states that are in a literal prefix, so that only one input leads to each.
    states_in_prefix: u32,
    /// By how much it multiplies the states of what precedes it, if it can begin at several places of the input.
    factor: u32,
    positions: u32,
    /// The places where it can repeat or skip something without reading a byte.
    pub(super) branches: u32,
    /// The bytes that a match can begin with, end with, and contain.
    first: ByteSet,
    last: ByteSet,
    all: ByteSet,
    /// The bytes with which it can go on after a match.
    after_match: ByteSet,
    matches_empty: bool,
    pub(super) has_assertions: bool,
    literals: Literals,
}

/// Whether a part is literal text: `ab` is one, and `ab|cd` are several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Literals {
    One,
    Several,
    No,
}

impl Default for Dfa {
    /// The empty expression.
    fn default() -> Self {
        Self { literals: Literals::One, has_assertions: false, ..Self::ASSERTION }
    }
}

impl Dfa {
    /// `^`, `\b` and the like.
    pub(super) const ASSERTION: Self = Self {
        states: 1,
        states_before_match: 0,
        states_in_prefix: 0,
        factor: 1,
        positions: 0,
        branches: 0,
        first: ByteSet::NONE,
        last: ByteSet::NONE,
        all: ByteSet::NONE,
        after_match: ByteSet::NONE,
        matches_empty: true,
        has_assertions: true,
        literals: Literals::No,
    };

    /// Any one of these bytes.
    pub(super) fn class(bytes: ByteSet) -> Self {
        let counted = Self { states: 2, states_before_match: 1, factor: 2, positions: 1, ..Self::ASSERTION };
        Self { first: bytes, last: bytes, all: bytes, matches_empty: false, has_assertions: false, ..counted }
    }

    /// One byte, or one of several that no part of the expression tells apart.
    pub(super) fn literal(bytes: ByteSet) -> Self {
        Self { states_in_prefix: 1, literals: Literals::One, ..Self::class(bytes) }
    }

    /// `{least,most}`, which includes `?`, `*` and `+`.
    pub(super) fn repeated(self, least: u32, most: Option<u32>) -> Self {
        let copies = most.unwrap_or(least).max(1);
        let positions = self.positions.saturating_mul(copies);
        let subsets = 2u32.saturating_pow(positions);
        let in_a_row = |copies: u32| (self.states - 1).saturating_mul(copies).saturating_add(1);
        let is_unambiguous = most == Some(1) || !self.matches_empty && !self.after_match.overlaps(self.first);
        let (states, states_before_match, after_match) = if is_unambiguous {
            let further = self.first.only_if(most != Some(least));
            let required = least.checked_sub(1).filter(|_| !self.matches_empty);
            (in_a_row(copies), required.map_or(0, in_a_row), self.after_match | further)
        } else {
            (subsets, 0, self.all)
        };
        Self {
            states,
            states_before_match,
            states_in_prefix: 0,
            factor: if most.is_some() { self.factor.saturating_pow(copies) } else { subsets },
            positions,
            branches: if self.branches == 0 && !self.matches_empty {
                u32::from(most != Some(least))
            } else {
                self.branches.saturating_add(1).saturating_mul(copies)
            },
            after_match,
            matches_empty: self.matches_empty || least == 0,
            literals: Literals::No,
            ..self
        }
    }

    /// Concatenation.
    fn then(self, next: Self) -> Self {
        let (states, states_before_match, after_match) = if self.after_match.overlaps(next.first) {
            // If each new beginning of `next` ends the former one, it is in one of its own states.
            let factor = if self.last.overlaps(next.all) { next.factor } else { next.factor.min(next.states) };
            let multiplied = (self.states - self.states_before_match).saturating_add(1).saturating_mul(factor) - 1;
            (multiplied.saturating_add(self.states_before_match), self.states_before_match, self.all | next.all)
        } else if next.matches_empty {
            (self.states.saturating_add(next.states - 1), self.states_before_match, self.after_match | next.after_match)
        } else {
            let add = |states: u32| self.states.saturating_add(states.saturating_sub(1));
            (add(next.states), add(next.states_before_match), next.after_match)
        };
        let further_prefix = if self.literals == Literals::One { next.states_in_prefix } else { 0 };
        let literals = if self.literals.max(next.literals) == Literals::One { Literals::One } else { Literals::No };
        Self {
            states,
            states_before_match,
            states_in_prefix: self.states_in_prefix.saturating_add(further_prefix),
            factor: self.factor_with(&next, literals),
            positions: self.positions.saturating_add(next.positions),
            branches: self.branches.saturating_add(next.branches),
            first: self.first | next.first.only_if(self.matches_empty),
            last: next.last | self.last.only_if(next.matches_empty),
            all: self.all | next.all,
            after_match,
            matches_empty: self.matches_empty && next.matches_empty,
            has_assertions: self.has_assertions || next.has_assertions,
            literals,
        }
    }

    /// Alternation.
    fn or(self, other: Self) -> Self {
        let (first, all) = (self.first | other.first, self.all | other.all);
        let matches_empty = self.matches_empty || other.matches_empty;
        let states_in_prefix = self.states_in_prefix.saturating_add(other.states_in_prefix);
        let (states, after_match) = if self.first.overlaps(other.first) {
            let beyond_prefix = |part: &Self| part.states - part.states_in_prefix;
            (beyond_prefix(&self).saturating_mul(beyond_prefix(&other)).saturating_add(states_in_prefix), all)
        } else {
            let after_match = self.after_match | other.after_match | first.only_if(matches_empty);
            (self.states.saturating_add(other.states - 1), after_match)
        };
        let literals = self.literals.max(other.literals).max(Literals::Several);
        Self {
            states,
            states_before_match: 0,
            states_in_prefix,
            factor: self.factor_with(&other, literals),
            positions: self.positions.saturating_add(other.positions),
            branches: self.branches.saturating_add(other.branches).saturating_add(matches_empty.into()),
            first,
            last: self.last | other.last,
            all,
            after_match,
            matches_empty,
            has_assertions: self.has_assertions || other.has_assertions,
            literals,
        }
    }

    /// The factor of two parts together. In literal texts the longest partial match determines all shorter ones, as in Aho-Corasick.
    fn factor_with(&self, other: &Self, together: Literals) -> u32 {
        match together {
            Literals::One | Literals::Several => self.positions.saturating_add(other.positions).saturating_add(1),
            Literals::No => self.factor.saturating_mul(other.factor),
        }
    }
}

/// Joins the parts of a group from left to right.
#[derive(Debug, Default)]
pub(super) struct DfaBuilder {
    /// What stands before the last `|`.
    alternatives: Option<Dfa>,
    /// What stands after it, and before `text`.
    sequence: Dfa,
    /// The literals at the end. Together they have a smaller factor than one by one.
    text: Dfa,
}

impl DfaBuilder {
    pub(super) fn push(&mut self, part: Dfa) {
        if part.literals == Literals::One {
            self.text = self.text.then(part);
        } else {
            self.sequence = self.sequence.then(std::mem::take(&mut self.text)).then(part);
        }
    }

    pub(super) fn begin_alternative(&mut self) {
        *self = Self { alternatives: Some(self.build()), ..Self::default() };
    }

    pub(super) fn build(&self) -> Dfa {
        let last = self.sequence.then(self.text);
        self.alternatives.map_or(last, |former| former.or(last))
    }
}

#[cfg(test)]
mod tests;
