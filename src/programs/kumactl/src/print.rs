//! `print!`, `println!` and `eprintln!` for texts that others wrote. Proxies and zones name their versions and say what
//! went wrong, and an administrator reads it. On a terminal or in the log of a pipeline, control characters in such a text
//! could change what it shows. So they are printed as `\u001b`, which keeps JSON valid.

use std::borrow::Cow;
use std::fmt::Write as _;

macro_rules! print {
    ($($text:tt)*) => { $crate::print::to_stdout(&format!($($text)*)) };
}

macro_rules! println {
    ($($text:tt)*) => { $crate::print::to_stdout(&(format!($($text)*) + "\n")) };
}

macro_rules! eprintln {
    ($($text:tt)*) => { $crate::print::to_stderr(&format!($($text)*)) };
}

/// A row of a table, from values that can be displayed.
macro_rules! row {
    ($($cell:expr),* $(,)?) => { vec![$($cell.to_string()),*] };
}

pub(crate) fn to_stdout(text: &str) {
    std::print!("{}", visible(text));
}

/// Prints a line.
pub(crate) fn to_stderr(text: &str) {
    std::eprintln!("{}", visible(text));
}

/// The text with control characters made visible, except for line breaks and tabs.
fn visible(text: &str) -> Cow<'_, str> {
    let is_harmful = |c: char| c.is_control() && !matches!(c, '\n' | '\t');
    if !text.contains(is_harmful) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_harmful(c) {
            // Writing to a string cannot fail.
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_shown_and_not_obeyed() {
        assert_eq!(visible("NAME\tä\n"), "NAME\tä\n");
        assert_eq!(visible("1.0\u{1b}]0;x\u{7}\u{9b}2J\r"), r"1.0\u001b]0;x\u0007\u009b2J\u000d");
    }
}
