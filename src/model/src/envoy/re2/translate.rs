//! Writes an expression of RE2 in the syntax of the `regex` crate, for bytes. Some texts have different meanings in the two, such as
//! `[a&&b]`, so every literal is written as its code.

use std::fmt::Write as _;

use super::cursor::Cursor;
use super::{escape, repetitions};

/// The same expression, which must be valid. `None` if it has `\Q`, or names characters beyond ASCII, which versions of Envoy read
/// differently.
pub(super) fn for_bytes(expression: &str) -> Option<String> {
    let mut translation = Translation { rest: Cursor::new(expression), text: String::new() };
    while translation.rest.peek().is_some() {
        translation.token()?;
    }
    Some(translation.text)
}

struct Translation<'a> {
    rest: Cursor<'a>,
    text: String,
}

impl Translation<'_> {
    fn token(&mut self) -> Option<()> {
        let mut ahead = self.rest;
        if ahead.skip_text("{") && repetitions(&mut ahead).is_some() {
            self.copy(self.rest.upto(ahead));
        } else if self.rest.skip_text("(?P<") || self.rest.skip_text("(?<") {
            self.rest.skip_past('>')?;
            self.text.push('(');
        } else if self.rest.starts_with("(?") {
            self.copy(self.rest.text().split_inclusive([':', ')']).next()?);
        } else if self.rest.skip_text(r"\C") {
            self.text.push_str("(?s:.)");
        } else if self.copy("[") {
            self.class()?;
        } else if !self.copy_any(&["(", ")", "|", "*", "+", "?", ".", "^", "$", r"\A", r"\z", r"\b", r"\B"])
            && !self.shorthand()
        {
            self.character()?;
        }
        Some(())
    }

    /// Translates what follows an opening bracket.
    fn class(&mut self) -> Option<()> {
        self.copy("^");
        loop {
            let mut ahead = self.rest;
            if ahead.skip_text("[:")
                && let Some(name) = ahead.before_posix_end()
            {
                self.copy(&format!("[:{name}:]"));
            } else if !self.shorthand() {
                self.character()?;
                if !self.rest.starts_with("-]") && self.copy("-") {
                    self.character()?;
                }
            }
            if self.copy("]") {
                return Some(());
            }
        }
    }

    /// Translates a class such as `\d`; `false` when none stands here.
    fn shorthand(&mut self) -> bool {
        if self.rest.skip_text(r"\s") {
            self.text.push_str(r"[\t\n\f\r ]");
        } else if self.rest.skip_text(r"\S") {
            self.text.push_str(r"[^\t\n\f\r ]");
        } else {
            return self.copy_any(&[r"\d", r"\D", r"\w", r"\W"]);
        }
        true
    }

    fn character(&mut self) -> Option<()> {
        let literal = if self.rest.starts_with("\\") { escape::parse(&mut self.rest).ok() } else { self.rest.next() };
        write!(self.text, r"\x{:02x}", u32::from(literal.filter(char::is_ascii)?)).ok()
    }

    /// Copies the text if it stands here.
    fn copy(&mut self, text: &str) -> bool {
        let is_here = self.rest.skip_text(text);
        self.text.extend(is_here.then_some(text));
        is_here
    }

    fn copy_any(&mut self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.copy(text))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_expression_keeps_the_meaning_that_it_has_for_re2() {
        for (expression, matching, other) in [
            ("[a&&b]", "&", "c"),
            ("[[a]]", "[]", "a"),
            ("[]a-][^]]", "-x", "-]"),
            ("[[:digit:]x-z]{2,}?", "1y", "1"),
            ("/{id}a{,2}", "/{id}a{,2}", "/a"),
            (r"a\.+\101\<", "a..A<", "abA<"),
            (r"(?P<n>a)(?i:b)\C\b\w", "aB\nc", "AB\nc"),
            (r"[\s\d]\S", " \x0b", "\x0ba"),
        ] {
            let translated = super::for_bytes(expression).unwrap();
            let regex = regex::bytes::Regex::new(&format!("(?-u)^(?:{translated})$")).unwrap();
            assert_eq!([matching, other].map(|text| regex.is_match(text.as_bytes())), [true, false], "{expression}");
        }
    }
}
