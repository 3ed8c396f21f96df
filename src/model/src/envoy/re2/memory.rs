//! The memory of an expression in Envoy 1.40, in bytes. The figures are upper bounds, and several times too high for most expressions.

use std::collections::BTreeSet;

use super::{Operand, as_latin_1, parse};

/// RE2 empties a DFA that has a third of its 8 MiB. This includes what Envoy's allocator adds.
pub(super) const DFA_BYTES_MAX: usize = 7 << 19;
/// The DFA of an expression that [`super::check`] refuses counts so much. RE2 takes some of these, such as very deep ones.
const UNKNOWN_BYTES: usize = 1 << 30;

/// What an expression takes before it is used.
pub fn compiled_bytes(expression: &str) -> usize {
    const EMPTY_BYTES: usize = 1536;
    const INSTRUCTION_BYTES: usize = 8;
    // RE2 can keep a table with a row for each instruction, and four bytes in it for each class of bytes that the expression tells apart.
    let row = 32 + 4 * (2 * expression.len()).min(256);
    let bytes =
        |whole: Operand| EMPTY_BYTES + whole.size as usize * row + copied_instructions(&whole) * INSTRUCTION_BYTES;
    parse(&as_latin_1(expression)).map_or(EMPTY_BYTES, bytes)
}

/// What the DFA of an expression can grow to while whole texts are matched.
pub fn dfa_bytes(expression: &str) -> usize {
    /// For the DFA without states, for each instruction in its queues, and for a state without its lists.
    const EMPTY_BYTES: usize = 1024;
    const QUEUE_BYTES: usize = 48;
    const STATE_BYTES: usize = 64;
    let Ok(whole @ Operand { dfa, size, .. }) = parse(&as_latin_1(expression)) else { return UNKNOWN_BYTES };
    // A state has a pointer for each class of bytes, and a list of instructions.
    let named = expression.bytes().collect::<BTreeSet<_>>().len() + expression.matches('\\').count();
    let state = STATE_BYTES + 8 * (2 * named).min(256) + 4 * size as usize;
    // RE2 also notes in a state whether the one before it matched, and for assertions whether it is in a word.
    let states = dfa.states.saturating_add(dfa.states - dfa.states_before_match) as usize;
    let variants = if dfa.has_assertions { 2 } else { 1 };
    let queues = (size as usize + copied_instructions(&whole)) * QUEUE_BYTES;
    (EMPTY_BYTES + queues + states * variants * state).min(DFA_BYTES_MAX)
}

/// When RE2 flattens its program, each branch can get a copy of what follows it.
fn copied_instructions(whole: &Operand) -> usize {
    whole.dfa.branches as usize * whole.size as usize
}
