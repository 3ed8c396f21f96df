//! Writes an expression of RE2 in the syntax of the `regex` crate, for bytes. Some texts have different meanings in the two, such as
//! `[a&&b]`, so every literal is written as its code.

use std::fmt::Write as _;

use regex_syntax::hir::{Class, HirKind};

use super::cursor::Cursor;
use super::{escape, repetitions};

/// The same expression as Envoy reads it, in Latin-1. It must be valid. `None` if it ignores case and has characters beyond ASCII.
pub(super) fn for_bytes(expression: &str) -> Option<String> {
    let latin1: String = expression.bytes().map(char::from).collect();
    let mut translation =
        Translation { rest: Cursor::new(&latin1), text: String::new(), folds_case: false, is_ascii: true };
    while translation.rest.peek().is_some() {
        translation.token()?;
    }
    (translation.is_ascii || !translation.folds_case).then_some(translation.text)
}

struct Translation<'a> {
    rest: Cursor<'a>,
    text: String,
    folds_case: bool,
    is_ascii: bool,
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
            let flags = self.rest.text().split_inclusive([':', ')']).next()?;
            self.folds_case |= flags.contains('i');
            self.copy(flags);
        } else if self.rest.skip_text(r"\Q") {
            while !self.rest.skip_text(r"\E")
                && let Some(literal) = self.rest.next()
            {
                self.literal(literal)?;
            }
        } else if self.rest.skip_text(r"\C") {
            self.text.push_str("(?s:.)");
        } else if self.copy("[") {
            self.class()?;
        } else if !self.copy_any(&["(", ")", "|", "*", "+", "?", ".", "^", "$", r"\A", r"\z", r"\b", r"\B"])
            && !self.shorthand()?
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
            } else if !self.shorthand()? {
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

    /// Translates a class such as `\d` or `\pL`; `false` when none stands here.
    fn shorthand(&mut self) -> Option<bool> {
        if self.rest.skip_text(r"\s") {
            self.text.push_str(r"[\t\n\f\r ]");
        } else if self.rest.skip_text(r"\S") {
            self.text.push_str(r"[^\t\n\f\r ]");
        } else if self.rest.starts_with(r"\p") || self.rest.starts_with(r"\P") {
            self.unicode_group()?;
        } else {
            return Some(self.copy_any(&[r"\d", r"\D", r"\w", r"\W"]));
        }
        Some(true)
    }

    fn unicode_group(&mut self) -> Option<()> {
        let is_negated = self.rest.starts_with(r"\P");
        self.rest.skip(2);
        let name =
            if self.rest.skip_text("{") { self.rest.skip_past('}')?.into() } else { self.rest.next()?.to_string() };
        let sign = if is_negated == name.starts_with('^') { 'p' } else { 'P' };
        let group = regex_syntax::parse(&format!(r"\{sign}{{{}}}", name.trim_start_matches('^'))).ok()?;
        let HirKind::Class(Class::Unicode(class)) = group.kind() else { return None };
        // It begins with an empty class, because most groups have no character in Latin-1.
        self.text.push_str(r"[[^\x00-\xff]");
        for range in class.iter().take_while(|range| range.start() <= '\u{ff}') {
            self.literal(range.start())?;
            self.text.push('-');
            self.literal(range.end().min('\u{ff}'))?;
        }
        self.text.push(']');
        Some(())
    }

    fn character(&mut self) -> Option<()> {
        let literal = if self.rest.starts_with("\\") { escape::parse(&mut self.rest).ok() } else { self.rest.next() };
        self.literal(literal?)
    }

    fn literal(&mut self, literal: char) -> Option<()> {
        self.is_ascii &= literal.is_ascii();
        write!(self.text, r"\x{:02x}", u8::try_from(literal).ok()?).ok()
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
            (r"\Qa.\E+\101\<", "a..A<", "abA<"),
            (r"(?P<n>a)(?i:b)\C\b\w", "aB\nc", "AB\nc"),
            (r"[\s\d]\S", " \x0b", "\x0ba"),
            (r"\pL\P{Greek}[\p{^Lu}]\p{Han}*", "a1b", "a1B"),
            ("é..", "éé", "éa"),
        ] {
            let translated = super::for_bytes(expression).unwrap();
            let regex = regex::bytes::Regex::new(&format!("(?-u)^(?:{translated})$")).unwrap();
            assert_eq!([matching, other].map(|text| regex.is_match(text.as_bytes())), [true, false], "{expression}");
        }
    }
}
