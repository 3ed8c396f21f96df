//! Limits for what patches add. A few operations that copy a part into itself would fill any memory, and a deep message
//! would overflow the stack.

use std::cell::Cell;

use serde_json::Value;

/// Maximum number of levels in a patched message.
pub(super) const DEPTH_MAX: usize = 48;

/// How much all patches may add to one proxy, in bytes of memory for the JSON.
const ADDED_LEN_MAX: usize = 64 << 20;

/// The same for one `copy`.
const COPIED_LEN_MAX: usize = 256 << 10;

/// About the memory of a JSON value, and of an object, without their content.
const VALUE_LEN: usize = 32;
const OBJECT_LEN: usize = 512;

/// What patches have added to one proxy so far.
#[derive(Debug, Default)]
pub(super) struct Budget(Cell<usize>);

impl Budget {
    /// Counts a value that is put at a JSON pointer.
    pub(super) fn add(&self, path: &str, value: &Value) -> Result<(), String> {
        if levels(path) + depth(value) > DEPTH_MAX {
            return Err(format!("the result must not have more than {DEPTH_MAX} levels"));
        }
        self.0.set(self.0.get().saturating_add(levels(path) * OBJECT_LEN + path.len() + len(value)));
        if self.0.get() > ADDED_LEN_MAX {
            return Err(format!("patches must not add more than {} MiB to a proxy", ADDED_LEN_MAX >> 20));
        }
        Ok(())
    }

    /// The same for a copy of a part of the message.
    pub(super) fn add_copy(&self, path: &str, value: &Value) -> Result<(), String> {
        if len(value) > COPIED_LEN_MAX {
            return Err(format!("a copy must not be larger than {} KiB", COPIED_LEN_MAX >> 10));
        }
        self.add(path, value)
    }
}

/// The number of parts of a JSON pointer.
pub(super) fn levels(path: &str) -> usize {
    path.matches('/').count()
}

fn depth(value: &Value) -> usize {
    let deepest = match value {
        Value::Object(fields) => fields.values().map(depth).max(),
        Value::Array(items) => items.iter().map(depth).max(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    };
    deepest.map_or(0, |deepest| deepest + 1)
}

fn len(value: &Value) -> usize {
    match value {
        Value::Object(fields) => OBJECT_LEN + fields.iter().map(|(name, field)| name.len() + len(field)).sum::<usize>(),
        Value::Array(items) => VALUE_LEN + items.iter().map(len).sum::<usize>(),
        Value::String(text) => VALUE_LEN + text.len(),
        Value::Null | Value::Bool(_) | Value::Number(_) => VALUE_LEN,
    }
}
