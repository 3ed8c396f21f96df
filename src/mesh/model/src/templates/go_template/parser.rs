//! The parser of Go templates.

use super::{Command, Function, Node, Operand, ParseError, Pipeline};

/// How deep parentheses and `if` may nest.
const DEPTH_MAX: usize = 32;

/// What ended a list of nodes.
#[derive(PartialEq, Eq)]
pub(super) enum End {
    Text,
    Else,
    Close,
}

pub(super) struct Parser<'a> {
    rest: &'a str,
    line: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text, line: 1, depth: 0 }
    }

    pub(super) fn error(&self, reason: impl Into<String>) -> ParseError {
        ParseError { line: self.line, reason: reason.into() }
    }

    fn advance(&mut self, len: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(len);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    fn deeper(&mut self) -> Result<(), ParseError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(self.error("template is nested too deep")) } else { Ok(()) }
    }

    pub(super) fn nodes(&mut self) -> Result<(Vec<Node>, End), ParseError> {
        let mut nodes = Vec::new();
        loop {
            let Some(open) = self.rest.find("{{") else {
                nodes.push(Node::Text(self.advance(self.rest.len()).to_owned()));
                return Ok((nodes, End::Text));
            };
            let mut text = self.advance(open);
            self.advance(2);
            if self.rest.starts_with("- ") {
                self.advance(1);
                text = text.trim_end();
            }
            nodes.push(Node::Text(text.to_owned()));
            self.space();
            if self.rest.starts_with("/*") {
                let end = self.rest.find("*/").ok_or_else(|| self.error("unclosed comment"))?;
                self.advance(end + 2);
                self.close()?;
                continue;
            }
            match self.keyword() {
                Some("end") => {
                    self.close()?;
                    return Ok((nodes, End::Close));
                }
                Some("else") => {
                    self.close()?;
                    return Ok((nodes, End::Else));
                }
                Some("if") => nodes.push(self.branch()?),
                _ => {
                    let pipeline = self.pipeline("command")?;
                    self.close()?;
                    nodes.push(Node::Print(pipeline));
                }
            }
        }
    }

    fn keyword(&mut self) -> Option<&'a str> {
        let word = ["end", "else", "if"].into_iter().find(|word| {
            self.rest
                .strip_prefix(word)
                .is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
        })?;
        Some(self.advance(word.len()))
    }

    fn branch(&mut self) -> Result<Node, ParseError> {
        self.deeper()?;
        let condition = self.pipeline("if")?;
        self.close()?;
        let (then, end) = self.nodes()?;
        let (otherwise, end) = if end == End::Else { self.nodes()? } else { (Vec::new(), end) };
        self.depth -= 1;
        match end {
            End::Close => Ok(Node::If { condition, then, otherwise }),
            End::Else => Err(self.error("expected end; found {{else}}")),
            End::Text => Err(self.error("unexpected EOF")),
        }
    }

    fn space(&mut self) {
        let len = self.rest.len() - self.rest.trim_start().len();
        self.advance(len);
    }

    fn at_close(&self) -> bool {
        self.rest.starts_with("}}") || self.rest.starts_with("-}}")
    }

    fn close(&mut self) -> Result<(), ParseError> {
        self.space();
        if self.rest.starts_with("-}}") {
            self.advance(3);
            self.space();
            return Ok(());
        }
        if !self.rest.starts_with("}}") {
            return Err(self.unexpected("command"));
        }
        self.advance(2);
        Ok(())
    }

    fn unexpected(&self, place: &str) -> ParseError {
        match self.rest.chars().next() {
            None => self.error("unclosed action"),
            Some(c) => self.error(format!("unexpected {:?} in {place}", c.to_string())),
        }
    }

    /// Commands up to the end of the action or of the parenthesis.
    fn pipeline(&mut self, context: &str) -> Result<Pipeline, ParseError> {
        let mut commands = Vec::new();
        loop {
            let mut operands = Vec::new();
            self.space();
            while !self.at_close() && !self.rest.starts_with(['|', ')']) {
                operands.push(self.operand()?);
                let before = self.rest.len();
                self.space();
                let separated = self.rest.len() < before || self.at_close() || self.rest.starts_with(['|', ')']);
                if !separated {
                    return Err(self.unexpected("operand"));
                }
            }
            commands.push(self.command(operands, context, commands.is_empty())?);
            if !self.rest.starts_with('|') {
                return Ok(commands);
            }
            self.advance(1);
        }
    }

    fn command(&self, operands: Vec<Operand>, context: &str, first: bool) -> Result<Command, ParseError> {
        let mut operands = operands.into_iter();
        match (operands.next(), operands.len()) {
            (None, _) => Err(self.error(format!("missing value for {context}"))),
            (Some(Operand::Call(function)), _) => Ok(Command::Call(function, operands.collect())),
            (Some(_), _) if !first => Err(self.error("non executable command in pipeline stage 2")),
            (Some(operand), 0) => Ok(Command::Value(operand)),
            (Some(_), _) => Err(self.error("can't give argument to non-function")),
        }
    }

    fn operand(&mut self) -> Result<Operand, ParseError> {
        let Some(first) = self.rest.chars().next() else { return Err(self.error("unclosed action")) };
        match first {
            '"' => self.quoted(),
            '`' => {
                let end = self.rest[1..].find('`').ok_or_else(|| self.error("unterminated raw quoted string"))?;
                let text = self.advance(end + 2);
                Ok(Operand::Text(text[1..=end].to_owned()))
            }
            '(' => {
                self.deeper()?;
                self.advance(1);
                let nested = self.pipeline("parenthesized pipeline")?;
                if !self.rest.starts_with(')') {
                    return Err(self.error("unclosed left paren"));
                }
                self.advance(1);
                self.depth -= 1;
                Ok(Operand::Nested(nested))
            }
            '.' => {
                self.advance(1);
                let name = self.identifier();
                if name.is_empty() { Err(self.unexpected("operand")) } else { Ok(Operand::Field(name.to_owned())) }
            }
            c if c.is_alphabetic() || c == '_' => {
                let name = self.identifier();
                Function::named(name)
                    .map(Operand::Call)
                    .ok_or_else(|| self.error(format!("function {name:?} not defined")))
            }
            _ => Err(self.unexpected("command")),
        }
    }

    fn identifier(&mut self) -> &'a str {
        let len = self.rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(self.rest.len());
        self.advance(len)
    }

    fn quoted(&mut self) -> Result<Operand, ParseError> {
        let mut text = String::new();
        let mut chars = self.rest.char_indices().skip(1);
        while let Some((at, c)) = chars.next() {
            match c {
                '"' => {
                    self.advance(at + 1);
                    return Ok(Operand::Text(text));
                }
                '\n' => break,
                '\\' => match chars.next() {
                    Some((_, 'n')) => text.push('\n'),
                    Some((_, 't')) => text.push('\t'),
                    Some((_, escaped @ ('"' | '\\'))) => text.push(escaped),
                    _ => return Err(self.error("invalid syntax")),
                },
                _ => text.push(c),
            }
        }
        Err(self.error("unterminated quoted string"))
    }
}
