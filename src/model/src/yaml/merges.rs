//! Counts the work for the merges (`<<`) of a text. The reader copies a node once for each merge around it, and has no limit
//! for that: 60 merges around a map of 250 KB took it 20 seconds and 1.7 GB.

use std::collections::HashMap;

use serde_saphyr::granit_parser::{Event, Parser};

/// A node with everything in it.
#[derive(Clone, Copy, Default)]
struct Node {
    nodes: usize,
    /// How many nodes the merges in it copy.
    copies: usize,
    /// Whether it is the text `<<`.
    is_merge_key: bool,
}

/// A map or list that has not ended.
#[derive(Default)]
struct Open {
    node: Node,
    anchor: usize,
    /// Whether its last node was `<<`.
    merges_next: bool,
}

/// Whether the merges of a text copy more than `most` nodes. `None` if the text is malformed.
pub(super) fn copy_more_than(most: usize, text: &str) -> Option<bool> {
    // Only with a tag can the key be written in another way.
    if !text.contains("<<") && !text.contains('!') {
        return Some(false);
    }
    let (mut open, mut anchors, mut copies) = (Vec::<Open>::new(), HashMap::new(), 0_usize);
    for event in Parser::new_from_str(text) {
        let (node, anchor) = match event.ok()?.0 {
            Event::Scalar(text, _, anchor, _) => (Node { nodes: 1, copies: 0, is_merge_key: text == "<<" }, anchor),
            Event::Alias(anchor) => {
                let node: Node = anchors.get(&anchor).copied().unwrap_or_default();
                copies += node.copies;
                (node, 0)
            }
            Event::MappingStart(_, anchor, _) | Event::SequenceStart(_, anchor, _) => {
                open.push(Open { node: Node { nodes: 1, ..Node::default() }, anchor, merges_next: false });
                continue;
            }
            Event::MappingEnd | Event::SequenceEnd => open.pop().map(|ended| (ended.node, ended.anchor))?,
            _ => continue,
        };
        // 0 stands for no anchor.
        anchors.insert(anchor, node);
        if let Some(parent) = open.last_mut() {
            let merged = if std::mem::replace(&mut parent.merges_next, node.is_merge_key) { node.nodes } else { 0 };
            copies = copies.saturating_add(merged);
            parent.node.nodes = parent.node.nodes.saturating_add(node.nodes);
            parent.node.copies = parent.node.copies.saturating_add(node.copies).saturating_add(merged);
        }
        if copies > most {
            return Some(true);
        }
    }
    Some(false)
}
