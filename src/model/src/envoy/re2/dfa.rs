//! How far an expression can grow while it is used. RE2 builds the states of a DFA as its inputs need them, and keeps them. A short
//! expression such as `.*a.{20}` has millions.

use std::collections::HashMap;

use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};

use super::translate;

/// RE2 drops the states of an expression at a third of its 8 MiB. The rest is for the allocator.
const DFA_BYTES_MAX: usize = 4 << 20;
/// No further states are explored beyond this size.
const EXPLORED_BYTES_MAX: usize = 1 << 20;

/// A state of RE2 has a pointer for each class of bytes, and the numbers of its instructions.
const TRANSITION_BYTES: usize = 8;
const INSTRUCTION_BYTES: usize = 4;
/// So many visits of instructions count as a byte. Thus limits of memory also limit the time that this estimate takes.
const VISITS_PER_BYTE: usize = 16;

/// About the bytes of all states that RE2 can build to match whole texts against a valid expression. It is 4 MiB if
/// there are too many to count them.
pub fn dfa_bytes(expression: &str) -> usize {
    lazy_dfa(expression).and_then(|dfa| explore(&dfa)).unwrap_or(DFA_BYTES_MAX)
}

fn lazy_dfa(expression: &str) -> Option<DFA> {
    let nfa = thompson::Config::new().utf8(false).which_captures(WhichCaptures::None);
    DFA::builder()
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .thompson(nfa.nfa_size_limit(Some(EXPLORED_BYTES_MAX)))
        .configure(DFA::config().match_kind(MatchKind::All).minimum_cache_clear_count(Some(0)))
        .build(&translate::for_bytes(expression)?)
        .ok()
}

fn explore(dfa: &DFA) -> Option<usize> {
    let classes = dfa.byte_classes();
    let inputs: Vec<_> = classes.representatives(..).filter_map(|unit| unit.as_u8()).collect();
    // What the cache needs for each state: a row of its table, and two references.
    let fixed_bytes = (size_of::<u32>() << classes.stride2()) + 2 * size_of::<&[u8]>();
    let mut cache = dfa.create_cache();
    let first = dfa.start_state(&mut cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
    let mut unexplored = vec![(first, dfa.get_nfa().states().len())];
    let mut instructions: HashMap<_, _> = unexplored.iter().copied().collect();
    let (mut bytes, mut visits) = (0, 0);
    while let Some((state, of_state)) = unexplored.pop() {
        bytes += classes.alphabet_len() * TRANSITION_BYTES + of_state * INSTRUCTION_BYTES;
        for input in &inputs {
            let before = cache.memory_usage();
            let next = dfa.next_state(&mut cache, state, *input).ok()?;
            let of_next = instructions.entry(next).or_insert_with(|| {
                // The rest is at least a byte for each instruction, and a dozen that stand for the head of a state in RE2.
                let count = cache.memory_usage().saturating_sub(before + fixed_bytes);
                unexplored.push((next, count));
                count
            });
            visits += of_state + *of_next;
        }
        bytes = bytes.max(visits / VISITS_PER_BYTE);
        if bytes > EXPLORED_BYTES_MAX {
            return None;
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn usual_expressions_stay_small() {
        for expression in [
            "^/v[0-9]+/(users|orders)/[^/]+$",
            ".*/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/.*",
            r"(?i).*\b(android|iphone|ipad)\b.*",
            "(?:.*; ?)?session-backend=0123456789abcdef(?:;.*)?",
            r".*\.(png|jpe?g|gif|css|js)",
            r"/café/\pL+/{id}",
        ] {
            assert!(dfa_bytes(expression) < 80 << 10, "{expression}: {}", dfa_bytes(expression));
        }
    }

    #[test]
    fn expressions_that_grow_count_with_all_that_re2_allows() {
        for expression in
            ["[ -~]*[0-7][ -~]{20}!", r".*\b.{20}", ".*[a&&b].{20}", r"\C*\pL\C{20}", r"(?i)[\xe0\xe1]*\xc0.{20}"]
        {
            assert_eq!(dfa_bytes(expression), DFA_BYTES_MAX, "{expression}");
        }
        assert!((512 * 64..DFA_BYTES_MAX).contains(&dfa_bytes(".*a.{8}")), "it has 512 states");
    }

    proptest! {
        #[test]
        fn every_text_has_a_size(expression in r"[\\\[\](){}?*|^:<>,.PpQEi2aé-]{0,12}") {
            prop_assert!(dfa_bytes(&expression) <= DFA_BYTES_MAX);
        }
    }
}
