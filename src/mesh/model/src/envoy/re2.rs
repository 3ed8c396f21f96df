//! Whether Envoy can read a regular expression.
//!
//! Envoy reads expressions with RE2 (<https://github.com/google/re2/wiki/Syntax>). The `regex` crate has
//! nearly the same language, but takes some expressions that RE2 refuses (`a**`, `(?x)`, `a{1001}`,
//! `\p{greek}`) and refuses some that RE2 takes (`a{`, `\Qa.b\E`, `\101`), so it cannot decide.
//!
//! Envoy 1.40 reads an expression as Latin-1, byte by byte. RE2's default is UTF-8. An expression must be valid in both.

mod class;
mod cursor;
mod escape;

use std::sync::LazyLock;

use regex::Regex;

use cursor::Cursor;

/// Why RE2 refuses an expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Re2Error {
    /// A part of it has no meaning.
    #[error("{reason}: {part}")]
    Syntax {
        reason: &'static str,
        /// The part that is wrong.
        part: String,
    },
    /// Compiled, it needs more memory than RE2 takes.
    #[error("it is too large")]
    TooLarge,
    /// Its text is too long.
    #[error("it is longer than {LEN_MAX} bytes")]
    TooLong,
    /// Its groups are nested too deeply.
    #[error("it has more than {DEPTH_MAX} nested groups")]
    TooDeep,
}

/// Greatest number of repetitions, also of nested ones taken together.
const REPEAT_MAX: u32 = 1000;
/// Instructions that fit into the 8 MiB that RE2 takes for an expression.
const SIZE_MAX: u64 = 690_000;

/// Maximum length of an expression, in bytes. RE2 itself needs quadratic time for some.
const LEN_MAX: usize = 16 << 10;
/// Limits the memory of the parser. Go has the same limit.
const DEPTH_MAX: usize = 1000;

/// What can be repeated.
#[derive(Clone, Copy, Debug, Default)]
struct Operand {
    /// Its number of instructions, roughly.
    size: u64,
    /// How often its most repeated part is repeated.
    repeats: u32,
}

/// A group that is open, or the whole expression.
#[derive(Debug, Default)]
struct Group {
    /// All alternatives but the last operand of the last one.
    before: Operand,
    /// What an operator would repeat; `None` at the start of an alternative.
    last: Option<Operand>,
    /// Whether the group ignores case.
    folds_case: bool,
}

impl Group {
    fn push(&mut self, size: u64) {
        self.push_operand(Operand { size, repeats: 1 });
    }

    fn push_operand(&mut self, operand: Operand) {
        self.flush();
        self.last = Some(operand);
    }

    fn flush(&mut self) {
        if let Some(last) = self.last.take() {
            self.before.size = self.before.size.saturating_add(last.size);
            self.before.repeats = self.before.repeats.max(last.repeats);
        }
    }
}

/// Checks that RE2, and so Envoy, takes the expression.
///
/// # Errors
/// Why it does not.
pub fn check(expression: &str) -> Result<(), Re2Error> {
    if expression.len() > LEN_MAX {
        return Err(Re2Error::TooLong);
    }
    instructions(expression)?;
    if !expression.is_ascii() {
        instructions(&expression.bytes().map(char::from).collect::<String>())?;
    }
    Ok(())
}

/// About the number of instructions that RE2 makes of the expression.
pub(super) fn instructions(expression: &str) -> Result<u64, Re2Error> {
    Parser { rest: Cursor::new(expression), groups: Vec::new(), open: Group::default() }.parse(expression)
}

struct Parser<'a> {
    rest: Cursor<'a>,
    /// The groups around the innermost open one.
    groups: Vec<Group>,
    open: Group,
}

impl<'a> Parser<'a> {
    fn parse(mut self, expression: &'a str) -> Result<u64, Re2Error> {
        let mut former_operator = None;
        while let Some(next) = self.rest.peek() {
            let start = self.rest;
            let operator = former_operator.take();
            match next {
                '(' => self.open_group()?,
                ')' => self.close_group(expression)?,
                '|' => {
                    self.rest.skip(1);
                    self.open.flush();
                    self.open.before.size += 1;
                }
                '[' => {
                    let size = class::parse(&mut self.rest)?;
                    self.open.push(size);
                }
                '*' | '+' | '?' | '{' => {
                    if self.repeat(operator.unwrap_or(start), operator.is_some())? {
                        former_operator = Some(operator.unwrap_or(start));
                    }
                }
                '\\' => self.escape()?,
                other => {
                    self.rest.skip(other.len_utf8());
                    let size = match other {
                        '.' => 12,
                        _ => escape::size_of(other, self.open.folds_case),
                    };
                    self.open.push(size);
                }
            }
        }
        if !self.groups.is_empty() {
            return Err(syntax("missing )", expression));
        }
        self.open.flush();
        if self.open.before.size > SIZE_MAX { Err(Re2Error::TooLarge) } else { Ok(self.open.before.size) }
    }

    fn escape(&mut self) -> Result<(), Re2Error> {
        if self.rest.skip_text("\\Q") {
            while !self.rest.skip_text("\\E")
                && let Some(literal) = self.rest.next()
            {
                self.open.push(escape::size_of(literal, self.open.folds_case));
            }
            return Ok(());
        }
        let size = if ["\\A", "\\z", "\\b", "\\B", "\\C"].iter().any(|known| self.rest.skip_text(known)) {
            1
        } else if let Some(size) = class::parse_shorthand(&mut self.rest)? {
            size
        } else {
            escape::size_of(escape::parse(&mut self.rest)?, self.open.folds_case)
        };
        self.open.push(size);
        Ok(())
    }

    /// Reads an operator that repeats; `false` when it is a brace that stands for itself. `start` is where
    /// the first of several operators in a row stands.
    fn repeat(&mut self, start: Cursor<'a>, is_repeated: bool) -> Result<bool, Re2Error> {
        let here = self.rest;
        let (least, most) = match self.rest.next() {
            Some('*') => (0, None),
            Some('+') => (1, None),
            Some('?') => (0, Some(1)),
            _ => match repetitions(&mut self.rest) {
                Some(bounds) => bounds,
                None => {
                    self.open.push(1);
                    return Ok(false);
                }
            },
        };
        let operator = here.upto(self.rest);
        if least > REPEAT_MAX || most.is_some_and(|most| most > REPEAT_MAX || most < least) {
            return Err(syntax("invalid repetition size", operator));
        }
        self.rest.skip_text("?");
        if is_repeated {
            return Err(syntax("bad repetition operator", start.upto(self.rest)));
        }
        let Some(repeated) = self.open.last.as_mut() else {
            return Err(syntax("no argument for repetition operator", operator));
        };
        let times = most.unwrap_or(least).max(1);
        repeated.repeats = repeated.repeats.saturating_mul(times);
        if times > 1 && repeated.repeats > REPEAT_MAX {
            return Err(syntax("invalid repetition size", operator));
        }
        repeated.size = repeated.size.saturating_add(1).saturating_mul(times.into());
        Ok(true)
    }

    fn open_group(&mut self) -> Result<(), Re2Error> {
        let start = self.rest;
        self.rest.skip(1);
        let mut inner = Group { folds_case: self.open.folds_case, ..Group::default() };
        if self.rest.skip_text("?") {
            let is_lookbehind = self.rest.starts_with("<=") || self.rest.starts_with("<!");
            if !is_lookbehind && (self.rest.skip_text("P<") || self.rest.skip_text("<")) {
                self.name(start)?;
            } else {
                let (folds_case, opens) = self.flags(start)?;
                if !opens {
                    self.open.folds_case = folds_case;
                    return Ok(());
                }
                inner.folds_case = folds_case;
            }
        }
        if self.groups.len() == DEPTH_MAX {
            return Err(Re2Error::TooDeep);
        }
        self.groups.push(std::mem::replace(&mut self.open, inner));
        Ok(())
    }

    fn name(&mut self, start: Cursor<'a>) -> Result<(), Re2Error> {
        static NAME: LazyLock<Option<Regex>> =
            LazyLock::new(|| Regex::new(r"^[\p{L}\p{Nl}\p{Mn}\p{Mc}\p{Nd}\p{Pc}]+$").ok());
        let Some(name) = self.rest.skip_past('>') else {
            return Err(syntax("invalid named capture group", start.text()));
        };
        if !NAME.as_ref().is_none_or(|valid| valid.is_match(name)) {
            return Err(syntax("invalid named capture group", start.upto(self.rest)));
        }
        Ok(())
    }

    /// Reads `i-s:` or `i-s)`: whether case is ignored from there on, and whether a group opens.
    fn flags(&mut self, start: Cursor<'a>) -> Result<(bool, bool), Re2Error> {
        let mut is_off = false;
        let mut is_empty = false;
        let mut folds_case = self.open.folds_case;
        loop {
            let flag = self.rest.next();
            match flag {
                Some('i') => folds_case = !is_off,
                Some('m' | 's' | 'U') => {}
                Some('-') if !is_off => {
                    (is_off, is_empty) = (true, true);
                    continue;
                }
                Some(':' | ')') if !is_empty => return Ok((folds_case, flag == Some(':'))),
                Some(_) => return Err(syntax("invalid perl operator", start.upto(self.rest))),
                None => return Err(syntax("missing )", start.text())),
            }
            is_empty = false;
        }
    }

    fn close_group(&mut self, expression: &str) -> Result<(), Re2Error> {
        self.rest.skip(1);
        let Some(outer) = self.groups.pop() else { return Err(syntax("unexpected )", expression)) };
        let mut closed = std::mem::replace(&mut self.open, outer);
        closed.flush();
        let Operand { size, repeats } = closed.before;
        self.open.push_operand(Operand { size: size.saturating_add(2), repeats: repeats.max(1) });
        Ok(())
    }
}

/// Reads what follows a brace: `2}`, `2,}` or `2,5}`; `None` when the brace stands for itself.
fn repetitions(rest: &mut Cursor<'_>) -> Option<(u32, Option<u32>)> {
    let mut ahead = *rest;
    let least = ahead.number()?;
    let most = if !ahead.skip_text(",") {
        Some(least)
    } else if ahead.starts_with("}") {
        None
    } else {
        Some(ahead.number()?)
    };
    if !ahead.skip_text("}") {
        return None;
    }
    *rest = ahead;
    Some((least, most))
}

fn syntax(reason: &'static str, part: &str) -> Re2Error {
    /// How many characters of an invalid part are quoted.
    const PART_LEN_MAX: usize = 60;
    Re2Error::Syntax { reason, part: part.chars().take(PART_LEN_MAX).collect() }
}

#[cfg(test)]
mod tests;
