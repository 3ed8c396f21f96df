//! The bound is compared with DFAs that are built in full.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::super::memory::{DFA_BYTES_MAX, compiled_bytes, dfa_bytes};
use super::super::parse;

#[test]
fn usual_expressions_are_small() {
    for expression in [
        "/api/v[0-9]+/(users|uploads)/[^/]+/orders/?",
        "^/[0-9a-f]{8}-([0-9a-f]{4}-){3}[0-9a-f]{12}$",
        r".*\.(png|jpg|jpeg|svg)",
        "(?i).*(android|iphone).*",
        "^(.*?;)?(user=jason)(;.*)?$",
        "/api/v1/namespaces/.*/pods/.*/log",
        "/api/users/.*|/api/orders/.*|/api/items/.*",
        r"[\w.]{1,64}@example\.com",
        ".*/[0-9a-f]{32}",
        "/café/.*",
    ] {
        assert!(dfa_bytes(expression) < DFA_BYTES_MAX / 6, "{expression}: {}", dfa_bytes(expression));
    }
}

#[test]
fn no_spelling_hides_a_large_dfa() {
    let [optional, letters] = [r"\C?", "a"].map(|part| part.repeat(20));
    for expression in [
        ".*a.{20}",
        &format!(r"\C*[0-7]{optional}!"),
        r"$+\Q\E?.*a.{20}",
        ".*a.*.{20}",
        "[ab]*(a(a|b){20})",
        "(b|a|a[ab]{20})*",
        "(?i)[AB]*a[AB]{20}",
        &format!(".*A(?i){letters}"),
        &format!("(?i).*(?-i:A){letters}"),
        "(?i)[^[:^upper:]]*a.{20}",
        r"[^\x00-\x7f]*é.{20}",
        r"[^\D]*1\pN{20}",
    ] {
        assert_eq!(dfa_bytes(expression), DFA_BYTES_MAX, "{expression}");
    }
}

/// The figures are what RE2 has allocated.
#[test]
fn instructions_that_read_nothing_take_memory_too() {
    assert!(dfa_bytes(r"^($*?()*(()*)?\B*){2,9}\Q\E{2,9}\Q\E{7}(?:){7}$(?:)") >= 669_000);
    assert!(compiled_bytes(r"((?:$*?(?)*\Q\E{2,30}\Q\E{2,30})*)") >= 12_996_048);
}

/// An expression with its Glushkov automaton.
#[derive(Clone, Debug, Default)]
struct Automaton {
    text: String,
    /// For each position, the letters that it reads and the positions that can follow it.
    positions: Vec<(&'static str, Vec<usize>)>,
    first: Vec<usize>,
    last: Vec<usize>,
    matches_empty: bool,
}

impl Automaton {
    fn class(letters: &'static str) -> Self {
        let text = if letters.len() == 1 { letters.to_owned() } else { format!("[{letters}]") };
        Self { text, positions: vec![(letters, vec![])], first: vec![0], last: vec![0], matches_empty: false }
    }

    /// Takes the positions of another one, and returns its first and its last ones.
    fn append(&mut self, other: &Self) -> [Vec<usize>; 2] {
        let offset = self.positions.len();
        let moved = |positions: &[usize]| positions.iter().map(|position| position + offset).collect();
        self.positions.extend(other.positions.iter().map(|(letters, next)| (*letters, moved(next))));
        [moved(&other.first), moved(&other.last)]
    }

    fn go_on_with(&mut self, next: &[usize]) {
        self.last.iter().for_each(|last| self.positions[*last].1.extend(next));
    }

    fn then(mut self, next: Self) -> Self {
        let [first, mut last] = self.append(&next);
        self.go_on_with(&first);
        self.first.extend(first.iter().filter(|_| self.matches_empty));
        last.extend(self.last.iter().filter(|_| next.matches_empty));
        Self { text: self.text + &next.text, last, matches_empty: self.matches_empty && next.matches_empty, ..self }
    }

    fn or(mut self, other: Self) -> Self {
        let [first, last] = self.append(&other);
        self.first.extend(first);
        self.last.extend(last);
        self.matches_empty |= other.matches_empty;
        Self { text: format!("({}|{})", self.text, other.text), ..self }
    }

    fn repeated(mut self, operator: &str) -> Self {
        let text = format!("({}){operator}", self.text);
        match operator {
            "*" | "+" => self.go_on_with(&self.first.clone()),
            "{2}" => self = self.clone().then(self),
            "{1,2}" => self = self.clone().then(self.repeated("?")),
            "{2,}" => self = self.clone().then(self.repeated("+")),
            _ => {}
        }
        Self { text, matches_empty: self.matches_empty || ["?", "*"].contains(&operator), ..self }
    }

    fn count_states(&self) -> usize {
        let (mut states, mut open) = (BTreeSet::new(), vec![self.first.clone()]);
        while let Some(next) = open.pop() {
            for letter in ['a', 'b', 'c'] {
                let state: BTreeSet<_> =
                    next.iter().copied().filter(|at| self.positions[*at].0.contains(letter)).collect();
                if !state.is_empty() && states.insert(state.clone()) {
                    open.push(state.iter().flat_map(|at| self.positions[*at].1.clone()).collect());
                }
            }
        }
        states.len() + 1
    }
}

fn automata() -> impl Strategy<Value = Automaton> {
    let classes = prop::sample::select(vec!["a", "a", "b", "c", "ab", "bc", "abc"]).prop_map(Automaton::class);
    classes.prop_recursive(4, 24, 3, |part| {
        let operators = prop::sample::select(vec!["", "?", "*", "+", "{2}", "{1,2}", "{2,}"]);
        prop_oneof![
            prop::collection::vec(part.clone(), 2..5).prop_map(|all| all.into_iter().reduce(Automaton::then).unwrap()),
            (part.clone(), part.clone()).prop_map(|(one, other)| one.or(other)),
            (part, operators).prop_map(|(part, operator)| part.repeated(operator)),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn no_dfa_has_more_states_than_its_bound(automaton in automata()) {
        let bound = parse(&automaton.text).unwrap().dfa.states as usize;
        prop_assert!(bound > 10_000 || automaton.count_states() <= bound, "{}", automaton.text);
    }
}
