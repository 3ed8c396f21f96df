//! What is left of an expression.

/// A place in an expression.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor<'a> {
    rest: &'a str,
    /// How many bytes are left at the last `:]` of the expression.
    last_posix_end: Option<usize>,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(rest: &'a str) -> Self {
        Self { rest, last_posix_end: rest.rfind(":]").map(|at| rest.len() - at) }
    }

    /// What stands before the next `:]`. Without one nothing is searched, or each `[:` would read all the rest.
    pub(super) fn before_posix_end(self) -> Option<&'a str> {
        self.last_posix_end.filter(|left| *left <= self.rest.len())?;
        Some(self.rest.split_once(":]")?.0)
    }

    /// All that is left.
    pub(super) fn text(self) -> &'a str {
        self.rest
    }

    /// What stands between here and a later place.
    pub(super) fn upto(self, later: Cursor<'a>) -> &'a str {
        &self.rest[..self.rest.len() - later.rest.len()]
    }

    pub(super) fn peek(self) -> Option<char> {
        self.rest.chars().next()
    }

    pub(super) fn next(&mut self) -> Option<char> {
        let next = self.peek()?;
        self.skip(next.len_utf8());
        Some(next)
    }

    /// Goes on by so many bytes.
    pub(super) fn skip(&mut self, len: usize) {
        self.rest = &self.rest[len..];
    }

    pub(super) fn starts_with(self, text: &str) -> bool {
        self.rest.starts_with(text)
    }

    /// Skips the text if it stands here.
    pub(super) fn skip_text(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Skips the next such character; what stands before it.
    pub(super) fn skip_past(&mut self, end: char) -> Option<&'a str> {
        let (before, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(before)
    }

    /// Reads a number without leading zeros.
    pub(super) fn number(&mut self) -> Option<u32> {
        /// Longer ones are no numbers to RE2.
        const DIGITS_MAX: usize = 9;
        let len = self.rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(self.rest.len());
        let digits = &self.rest[..len];
        if len > DIGITS_MAX || (len > 1 && digits.starts_with('0')) {
            return None;
        }
        let number = digits.parse().ok()?;
        self.skip(len);
        Some(number)
    }
}
