//! Finds the line of a field in a YAML text.

use serde_saphyr::granit_parser::{Event, Parser};

/// A mapping or sequence that the parser has entered, with its path.
enum Parent {
    /// With the path of the value that comes next; `None` if a key does.
    Mapping(String, Option<String>),
    /// With the index of the next item.
    Sequence(String, usize),
}

/// The line of a field such as `networking.inbound[0].port` or `labels["app"]`, counted from 1. For a field that the text lacks, it
/// is the line of the nearest parent.
pub(super) fn find_line(text: &str, field: &str) -> usize {
    let field = field.replace("[\"", ".").replace("\"]", "");
    let is_parent =
        |path: &str| field.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
    let mut parents = Vec::new();
    let mut line = 1;
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        if matches!(event, Event::MappingEnd | Event::SequenceEnd) {
            parents.pop();
        }
        if !matches!(event, Event::Scalar(..) | Event::Alias(_) | Event::MappingStart(..) | Event::SequenceStart(..)) {
            continue;
        }
        // A field is at the line of its key, and an item at that of its value.
        let (path, starts_field) = match (parents.last_mut(), &event) {
            (Some(Parent::Mapping(parent, next @ None)), Event::Scalar(key, ..)) => {
                let path = if parent.is_empty() { key.to_string() } else { format!("{parent}.{key}") };
                (next.insert(path).clone(), true)
            }
            (Some(Parent::Mapping(_, next)), _) => (next.take().unwrap_or_default(), false),
            (Some(Parent::Sequence(parent, index)), _) => {
                *index += 1;
                (format!("{parent}[{}]", *index - 1), true)
            }
            (None, _) => (String::new(), false),
        };
        if starts_field && is_parent(&path) {
            line = span.start.line();
        }
        match event {
            Event::MappingStart(..) => parents.push(Parent::Mapping(path, None)),
            Event::SequenceStart(..) => parents.push(Parent::Sequence(path, 0)),
            _ => {}
        }
    }
    line
}
