//! Refuses texts that the reader would need much time or memory for. It has no limits for these:
//!
//! - It copies a node once for each merge (`<<`) around it: 60 merges around a map of 250 KB took 20 seconds and 1.7 GB.
//! - It does the same for each key around a node, before it finds that JSON has no such keys.
//! - It keeps a node once for each anchor around it, also if no alias follows.
//! - It copies a tag for each alias of its node: 119 KB of text took 1.4 GB.

use std::collections::HashMap;

use serde_saphyr::granit_parser::{Event, Parser, ScanError};

/// The longest tag, in bytes, with the prefix that its handle stands for. The standard ones have at most 27.
const TAG_LEN_MAX: usize = 64;
/// The reader refuses deeper texts too.
const DEPTH_MAX: usize = 128;
/// This many bytes of a scalar count as another node.
const BYTES_OF_NODE: usize = 256;

/// Why a text is not given to the reader.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refused {
    #[error(transparent)]
    Malformed(#[from] ScanError),
    #[error("expected merges (<<) of at most {0} nodes, together with their aliases")]
    Merges(usize),
    #[error("expected anchors (&) of at most {0} nodes, together with the aliases in them")]
    Anchors(usize),
    #[error("expected a tag of at most {TAG_LEN_MAX} bytes at line {0}")]
    Tag(usize),
    #[error("expected a text or a number as the key at line {0}, got a map or a list")]
    Key(usize),
    #[error("expected a depth of at most {DEPTH_MAX} maps and lists at line {0}")]
    Depth(usize),
}

/// A node with everything in it.
#[derive(Clone, Copy, Default)]
struct Node {
    nodes: usize,
    /// How many nodes the merges in it copy.
    copies: usize,
    is_scalar: bool,
    /// Whether it is the text `<<`, or has its tag.
    is_merge_key: bool,
}

/// A map or list that has not ended.
struct Open {
    node: Node,
    anchor: usize,
    next: Next,
}

/// What the next node of a map or list is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Item,
    Key,
    Value,
    /// The value of `<<`.
    Merged,
}

/// Checks a text whose merges may copy `copies_max` nodes. Its anchors may have as many.
pub(super) fn check(text: &str, copies_max: usize) -> Result<(), Refused> {
    let mut open = Vec::<Open>::new();
    let mut anchors = HashMap::new();
    let mut copies = 0_usize;
    let mut anchored = 0_usize;
    for event in Parser::new_from_str(text) {
        let (event, span) = event?;
        let line = span.start.line();
        if event.tag().is_some_and(|tag| tag.handle().len() + tag.suffix().len() > TAG_LEN_MAX) {
            return Err(Refused::Tag(line));
        }
        let (node, anchor) = match event {
            Event::Scalar(text, _, anchor, tag) => {
                let is_merge_key = text == "<<" || tag.is_some_and(|tag| tag.suffix().ends_with("merge"));
                let nodes = 1 + text.len() / BYTES_OF_NODE;
                (Node { nodes, copies: 0, is_scalar: true, is_merge_key }, anchor)
            }
            Event::Alias(anchor) => {
                let node: Node = anchors.get(&anchor).copied().unwrap_or_default();
                copies = copies.saturating_add(node.copies);
                (node, 0)
            }
            Event::MappingStart(_, anchor, _) | Event::SequenceStart(_, anchor, _) => {
                if open.len() == DEPTH_MAX {
                    return Err(Refused::Depth(line));
                }
                let next = if matches!(event, Event::MappingStart(..)) { Next::Key } else { Next::Item };
                open.push(Open { node: Node { nodes: 1, ..Node::default() }, anchor, next });
                continue;
            }
            Event::MappingEnd | Event::SequenceEnd => match open.pop() {
                Some(ended) => (ended.node, ended.anchor),
                None => continue,
            },
            _ => continue,
        };
        // 0 stands for no anchor.
        if anchor != 0 {
            anchors.insert(anchor, node);
            anchored = anchored.saturating_add(node.nodes);
        }
        if let Some(parent) = open.last_mut() {
            let merged = if parent.next == Next::Merged { node.nodes } else { 0 };
            parent.next = match parent.next {
                Next::Item => Next::Item,
                Next::Key if !node.is_scalar => return Err(Refused::Key(line)),
                Next::Key if node.is_merge_key => Next::Merged,
                Next::Key => Next::Value,
                Next::Value | Next::Merged => Next::Key,
            };
            copies = copies.saturating_add(merged);
            parent.node.nodes = parent.node.nodes.saturating_add(node.nodes);
            parent.node.copies = parent.node.copies.saturating_add(node.copies).saturating_add(merged);
        }
        if copies > copies_max {
            return Err(Refused::Merges(copies_max));
        }
        if anchored > copies_max {
            return Err(Refused::Anchors(copies_max));
        }
    }
    Ok(())
}
