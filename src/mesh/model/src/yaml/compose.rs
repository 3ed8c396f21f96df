//! Builds documents from the events of the parser, within limits on what aliases and merges stand for.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use granit_parser::{Event, Parser, ScalarStyle, Span, StrInput, StructureStyle, Tag};

use super::node::{BadYaml, Content, Node};

/// How many nodes the aliases and merges of a document may stand for.
const COPIES_MAX: usize = 20_000;
/// The same for each byte of the text, because a file or a resource can contain thousands of short documents.
const COPIES_BY_BYTE: usize = 2;
/// This many bytes of a scalar count as another node.
const BYTES_OF_NODE: usize = 32;
/// The longest tag, in bytes, with the prefix that its handle stands for. The standard ones have at most 27.
const TAG_LEN_MAX: usize = 64;
const DEPTH_MAX: usize = 64;
/// The prefix that `!!` stands for.
const STANDARD_TAGS: &str = "tag:yaml.org,2002:";

/// Who wrote a text. Duplicate keys and unknown tags of people are refused.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    Person,
    Program,
}

/// The documents that are not empty.
pub(super) fn compose(text: &str, author: Author) -> Result<Vec<Node>, BadYaml> {
    let mut composer = Composer {
        author,
        parser: start_parser(text),
        lines_before: 0,
        last: Span::default(),
        anchors: HashMap::new(),
        copies_left: 0,
        nodes: 0,
        deepest: 0,
    };
    let mut copies_of_text = text.len().saturating_mul(COPIES_BY_BYTE);
    let mut documents = Vec::new();
    let mut rest = text;
    loop {
        let event = composer.next()?;
        if event == Event::StreamEnd {
            return Ok(documents);
        }
        if !event.is_node() {
            continue;
        }
        let is_json = matches!(
            event,
            Event::MappingStart(StructureStyle::Flow, ..) | Event::SequenceStart(StructureStyle::Flow, ..)
        );
        let allowed = copies_of_text.min(COPIES_MAX);
        composer.copies_left = allowed;
        composer.anchors.clear();
        documents.extend(Some(composer.build(event, 0)?).filter(|document| !document.is_null()));
        copies_of_text -= allowed - composer.copies_left;
        // In a stream of JSON values, the next one follows without `---`.
        if let Some(after) = composer.last.end.byte_offset().and_then(|end| rest.get(end..)).filter(|_| is_json) {
            composer.lines_before += composer.last.end.line() - 1;
            composer.parser = start_parser(after);
            rest = after;
        }
    }
}

/// To report comments, each new parser would search all of its text, and would refuse a long series of them.
fn start_parser(text: &str) -> Parser<'_, StrInput<'_>> {
    Parser::new_from_str_with_options(text, granit_parser::options! { emit_comments: false })
}

struct Composer<'a> {
    author: Author,
    parser: Parser<'a, StrInput<'a>>,
    /// How many lines precede the text of the parser.
    lines_before: usize,
    /// The place of the last event.
    last: Span,
    anchors: HashMap<usize, Anchored>,
    copies_left: usize,
    /// How many nodes were built, with those that aliases stand for.
    nodes: usize,
    /// The greatest depth within the node that is being built.
    deepest: usize,
}

#[derive(Clone)]
struct Anchored {
    content: Content,
    nodes: usize,
    height: usize,
}

impl<'a> Composer<'a> {
    fn next(&mut self) -> Result<Event<'a>, BadYaml> {
        for parsed in self.parser.by_ref() {
            let (event, span) =
                parsed.map_err(|error| BadYaml::new(self.lines_before + error.marker().line(), error.info()))?;
            if !matches!(event, Event::Anchor(..)) {
                self.last = span;
                return Ok(event);
            }
        }
        Ok(Event::StreamEnd)
    }

    fn line(&self) -> usize {
        self.lines_before + self.last.start.line()
    }

    fn refuse<T>(&self, message: impl Into<String>) -> Result<T, BadYaml> {
        Err(BadYaml::new(self.line(), message))
    }

    /// Builds the node that starts with an event, inside of `depth` maps and lists.
    fn build(&mut self, event: Event<'a>, depth: usize) -> Result<Node, BadYaml> {
        let line = self.line();
        let anchor = event.anchor_id();
        let nodes_before = self.nodes;
        let deepest_before = std::mem::replace(&mut self.deepest, depth);
        self.nodes += 1;
        self.reach(depth)?;
        event.tag().map(|tag| self.check_tag(tag)).transpose()?;
        let content = match event {
            Event::Scalar(text, style, _, tag) => {
                self.nodes += text.len() / BYTES_OF_NODE;
                match tag.as_ref().and_then(|tag| tag.suffix_in_namespace(STANDARD_TAGS)).as_deref() {
                    Some("binary") => self.decode_binary(&text)?,
                    Some("int" | "float" | "bool" | "null" | "merge") => Content::Plain(text.into()),
                    None if style == ScalarStyle::Plain => Content::Plain(text.into()),
                    _ => Content::Text(text.into()),
                }
            }
            Event::SequenceStart(..) => self.build_list(depth + 1)?,
            Event::MappingStart(..) => self.build_map(depth + 1)?,
            alias => {
                let Some(anchored) = alias.alias_id().and_then(|id| self.anchors.get(&id)).cloned() else {
                    return self.refuse("expected an alias (*) of an anchor (&) that has ended");
                };
                self.nodes += anchored.nodes;
                self.copy(anchored.nodes)?;
                self.reach(depth + anchored.height)?;
                anchored.content
            }
        };
        if let Some(anchor) = anchor {
            let height = self.deepest - depth;
            self.anchors
                .insert(anchor, Anchored { content: content.clone(), nodes: self.nodes - nodes_before, height });
        }
        self.deepest = self.deepest.max(deepest_before);
        Ok(Node { line, content })
    }

    fn build_list(&mut self, depth: usize) -> Result<Content, BadYaml> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd => return Ok(Content::List(items.into())),
                event => items.push(self.build(event, depth)?),
            }
        }
    }

    fn build_map(&mut self, depth: usize) -> Result<Content, BadYaml> {
        let mut fields = BTreeMap::<Arc<str>, Node>::new();
        let mut merged = Vec::new();
        loop {
            let key = match self.next()? {
                Event::MappingEnd => break,
                event => self.build(event, depth)?,
            };
            let (Content::Plain(name) | Content::Text(name)) = &key.content else {
                let message = "expected a text or a number as the key, got a map or a list: \
                               put a text with {{ in quotes, or give its variables a value";
                return Err(BadYaml::new(key.line, message));
            };
            let event = self.next()?;
            let value = Node { line: key.line, ..self.build(event, depth)? };
            match fields.entry(Arc::clone(name)) {
                _ if &**name == "<<" && matches!(key.content, Content::Plain(_)) => merged.push(value),
                Entry::Occupied(first) if self.author == Author::Person => {
                    let message = format!(
                        "duplicate key \"{name:.100}\", which is in line {} too: remove one; if another resource begins here, put `---` before it",
                        first.get().line
                    );
                    return Err(BadYaml::new(key.line, message));
                }
                entry => drop(entry.insert_entry(value)),
            }
        }
        // A map's own fields win, and then those of earlier maps.
        for source in merged.iter().flat_map(|value| value.items().unwrap_or(std::slice::from_ref(value))) {
            let Some(inherited) = source.fields() else {
                return Err(BadYaml::new(source.line, "expected a map, or a list of maps, to merge (<<)"));
            };
            self.copy(2 * inherited.len())?;
            for (name, value) in inherited {
                fields.entry(Arc::clone(name)).or_insert_with(|| value.clone());
            }
        }
        Ok(Content::Map(fields.into()))
    }

    fn decode_binary(&self, text: &str) -> Result<Content, BadYaml> {
        let bytes = BASE64_STANDARD.decode(String::from_iter(text.split_whitespace())).ok();
        let decoded = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        decoded
            .map_or_else(|| self.refuse("expected a text in base64 after !!binary"), |it| Ok(Content::Text(it.into())))
    }

    fn check_tag(&self, tag: &Tag) -> Result<(), BadYaml> {
        if tag.handle().len() + tag.suffix().len() > TAG_LEN_MAX {
            return self.refuse(format!("expected a tag of at most {TAG_LEN_MAX} bytes"));
        }
        if self.author == Author::Person && tag.suffix_in_namespace(STANDARD_TAGS).is_none() {
            return self.refuse("unknown tag: put a text that starts with ! in quotes");
        }
        Ok(())
    }

    fn copy(&mut self, nodes: usize) -> Result<(), BadYaml> {
        let Some(left) = self.copies_left.checked_sub(nodes) else {
            return self.refuse(format!(
                "aliases (*) and merges (<<) may stand for at most {COPIES_MAX} values in a document, and for \
                 {COPIES_BY_BYTE} for each byte of the text: write the values out"
            ));
        };
        self.copies_left = left;
        Ok(())
    }

    fn reach(&mut self, depth: usize) -> Result<(), BadYaml> {
        self.deepest = self.deepest.max(depth);
        if depth > DEPTH_MAX {
            return self.refuse(format!("expected a depth of at most {DEPTH_MAX} maps and lists"));
        }
        Ok(())
    }
}
