//! How far an expression can grow while it is used. RE2 builds the states of a DFA as its inputs need them, and keeps them. A short
//! expression such as `.*a.{20}` has millions.

use std::collections::HashMap;

use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};

use super::{instructions, translate};

/// Of every expression in Envoy 1.40.
const FIXED_BYTES: usize = 1536;
/// The DFA of an expression that stays small has at most so many times the size of the compiled expression.
const GROWTH_MAX: usize = 2;

/// A state of RE2 has a pointer for each class of bytes, and the numbers of its instructions.
const TRANSITION_BYTES: usize = 8;
const INSTRUCTION_BYTES: usize = 4;

/// A step is the visit of one instruction, and takes a few nanoseconds.
const STEPS_PER_BYTE: usize = 512;
const STEPS_MIN: usize = 1 << 18;
const STEPS_TO_COMPILE: usize = 16;

/// About the bytes that an expression takes in Envoy when it has been used, if it is one that stays small.
pub fn memory(expression: &str) -> usize {
    (1 + GROWTH_MAX) * compiled_bytes(expression)
}

/// RE2 can keep a table with a row for each instruction, and four bytes in it for each class of characters that the expression tells apart.
fn compiled_bytes(expression: &str) -> usize {
    let row = 32 + 4 * (2 * expression.len()).min(256);
    FIXED_BYTES + instructions(expression).map_or(0, |count| count as usize * row)
}

/// Checks the expressions of one document, in a time that is linear in its length.
pub(crate) struct GrowthCheck {
    steps_left: usize,
}

impl GrowthCheck {
    pub(crate) fn new(document_len: usize) -> Self {
        Self { steps_left: STEPS_MIN + document_len * STEPS_PER_BYTE }
    }

    /// Whether an expression is known to stay within its [`memory`], whatever texts are matched against it.
    pub(crate) fn stays_small(&mut self, expression: &str) -> bool {
        self.compile(expression).and_then(|dfa| self.explore(&dfa, GROWTH_MAX * compiled_bytes(expression))).is_some()
    }

    fn spend(&mut self, steps: usize) -> Option<()> {
        self.steps_left = self.steps_left.checked_sub(steps)?;
        Some(())
    }

    fn compile(&mut self, expression: &str) -> Option<DFA> {
        self.spend(instructions(expression).ok()? as usize * STEPS_TO_COMPILE)?;
        DFA::builder()
            .syntax(syntax::Config::new().unicode(false).utf8(false))
            .thompson(thompson::Config::new().utf8(false).which_captures(WhichCaptures::None))
            .configure(DFA::config().match_kind(MatchKind::All).minimum_cache_clear_count(Some(0)))
            .build(&translate::for_bytes(expression)?)
            .ok()
    }

    /// Builds all states; `None` if they need more than so many bytes in RE2, or too much time.
    fn explore(&mut self, dfa: &DFA, mut bytes_left: usize) -> Option<()> {
        let classes = dfa.byte_classes();
        let inputs: Vec<_> = classes.representatives(..).filter_map(|unit| unit.as_u8()).collect();
        // What the cache needs for each state: a row of its table, and two references.
        let fixed_bytes = (size_of::<u32>() << classes.stride2()) + 2 * size_of::<&[u8]>();
        let mut cache = dfa.create_cache();
        let first = dfa.start_state(&mut cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
        let mut unexplored = vec![(first, dfa.get_nfa().states().len())];
        let mut sizes: HashMap<_, _> = unexplored.iter().copied().collect();
        // A state that waits for an assertion such as `\b` can lead through all instructions without showing them.
        let hidden = if dfa.get_nfa().look_set_any().is_empty() { 0 } else { dfa.get_nfa().states().len() / 8 };
        while let Some((state, size)) = unexplored.pop() {
            bytes_left =
                bytes_left.checked_sub(classes.alphabet_len() * TRANSITION_BYTES + size * INSTRUCTION_BYTES)?;
            for input in &inputs {
                let before = cache.memory_usage();
                let next = dfa.next_state(&mut cache, state, *input).ok()?;
                let next_size = sizes.entry(next).or_insert_with(|| {
                    // The rest is at least a byte for each instruction, and a dozen that stand for the head of a state in RE2.
                    let size = cache.memory_usage().saturating_sub(before + fixed_bytes);
                    unexplored.push((next, size));
                    size
                });
                self.spend(size + *next_size + hidden)?;
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stays_small(expression: &str) -> bool {
        GrowthCheck::new(100 + expression.len()).stays_small(expression)
    }

    #[test]
    fn usual_expressions_stay_small() {
        for expression in [
            "",
            "GET|PUT",
            "^/v[0-9]+/(users|orders)/[^/]+$",
            ".*/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/.*",
            r"(?i).*\b(android|iphone|ipad)\b.*",
            "(?i)/admin",
            "^(.*?;)?(user=jason)(;.*)?$",
            r".*\.(png|jpe?g|gif|css|js)",
            "/files/[a-zA-Z0-9_-]{1,255}",
            r"Bearer [\w-]+\.[\w-]+\.[\w-]+",
            r".+@example\.com",
            r"/users/{id}/\d+",
        ] {
            assert!(stays_small(expression), "{expression}");
        }
    }

    #[test]
    fn expressions_that_grow_are_found() {
        for expression in [
            "[ -~]*[0-7][ -~]{20}!",
            ".*a.{10}",
            r".*\b.{20}",
            ".*[a&&b].{20}",
            r"$+\Q\E?.*a.{20}",
            "$+(?s)?.*a.{20}",
            "^é?^.*a.{20}",
            r"[^\x00-\xff].*a.{20}",
            r"(\C?){400}acegik",
        ] {
            assert!(!stays_small(expression), "{expression}");
        }
    }

    #[test]
    fn the_time_for_a_document_follows_its_length() {
        for (expression, is_enough) in [("^/api/v1/orders/[0-9]+/items$", true), ("[a-zA-Z0-9_-]{1,255}", false)] {
            let mut check = GrowthCheck::new(100 * (50 + expression.len()));
            assert_eq!((0..100).all(|_| check.stays_small(expression)), is_enough, "{expression}");
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_the_check_panic(expression in r"[\\\[\](){}?*|^:<>,.PpQEi2aé-]{0,12}") {
            stays_small(&expression);
        }
    }
}
