//! Escaped characters.

use super::cursor::Cursor;
use super::{Re2Error, syntax};

/// Reads an escaped character, which begins with a backslash. Latin-1 has no codes above 255.
pub(super) fn parse(rest: &mut Cursor<'_>) -> Result<char, Re2Error> {
    let start = *rest;
    rest.skip(1);
    let Some(escaped) = rest.next() else { return Err(syntax("trailing \\", "")) };
    let found = match escaped {
        'a' => Some('\x07'),
        'f' => Some('\x0c'),
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'v' => Some('\x0b'),
        'x' => hexadecimal(rest),
        // A single digit would refer to a group.
        '1'..='7' if !rest.peek().is_some_and(|c| c.is_digit(8)) => None,
        '0'..='7' => octal(escaped, rest),
        other => Some(other).filter(|c| c.is_ascii() && !c.is_ascii_alphanumeric()),
    };
    found.ok_or_else(|| syntax("invalid escape sequence", start.upto(*rest)))
}

fn octal(first: char, rest: &mut Cursor<'_>) -> Option<char> {
    let mut code = first.to_digit(8)?;
    for _ in 0..2 {
        let Some(digit) = rest.peek().and_then(|c| c.to_digit(8)) else { break };
        rest.skip(1);
        code = code * 8 + digit;
    }
    u8::try_from(code).ok().map(char::from)
}

/// `7f` or `{7f}`.
fn hexadecimal(rest: &mut Cursor<'_>) -> Option<char> {
    let digits = if rest.skip_text("{") {
        rest.skip_past('}')?
    } else {
        let start = *rest;
        rest.next()?;
        rest.next()?;
        start.upto(*rest)
    };
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    u8::from_str_radix(digits, 16).ok().map(char::from)
}

/// Instructions that a literal takes.
pub(super) fn size_of(literal: char, folds_case: bool) -> u64 {
    let len = literal.len_utf8() as u64;
    match literal {
        // Each has a third form outside of ASCII.
        'k' | 'K' | 's' | 'S' if folds_case => 5,
        _ if folds_case && !literal.is_ascii() => 2 * len,
        _ => len,
    }
}
