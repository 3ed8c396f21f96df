//! Limits for what patches add. A few operations that copy a part into itself would fill any memory, and a deep message
//! would overflow the stack.

use std::cell::Cell;

use serde_json::Value;

use super::error::PatchError;

/// Maximum number of levels in a patched message.
pub(super) const DEPTH_MAX: usize = 48;

/// How much all patches may add to a proxy, and how much more for each of its clusters and listeners, in bytes of memory
/// for the JSON.
const ADDED_LEN_MAX: usize = 4 << 20;
const ADDED_LEN_MAX_BY_RESOURCE: usize = 64 << 10;

/// The messages that patches change may be so many times larger together. Each is converted to JSON and back.
const CONVERTED_FACTOR: usize = 16;

/// At most this many modifications may change messages of any size. The owners of services make these large with their routes, and
/// must not switch off the patches of the operator that way.
const FREE_PATCHES: usize = 16;

/// The values of a policy must fit into the budget for so many clusters and listeners.
pub(super) const USUAL_RESOURCES: usize = 64;

/// How much one `copy` may add.
const COPIED_LEN_MAX: usize = 256 << 10;

/// About the memory of a JSON value, and of an object, without their content.
const VALUE_LEN: usize = 32;
const OBJECT_LEN: usize = 512;

/// How much patches may add to so many clusters and listeners together, in bytes.
pub(crate) fn added_len_max(resources: usize) -> usize {
    ADDED_LEN_MAX + resources * ADDED_LEN_MAX_BY_RESOURCE
}

/// What patches may still do for one part of a configuration, in bytes.
#[derive(Debug)]
pub(super) struct Budget {
    limit: usize,
    to_add: Cell<usize>,
    to_convert: Cell<usize>,
    /// How many modifications with the operation `Patch` have begun.
    patches: Cell<usize>,
}

impl Budget {
    /// The budget of a part with so many clusters and listeners.
    pub(super) fn for_resources(resources: usize) -> Self {
        let to_add = added_len_max(resources);
        Self {
            limit: to_add,
            to_add: Cell::new(to_add),
            to_convert: Cell::new(CONVERTED_FACTOR * to_add),
            patches: Cell::new(0),
        }
    }

    /// Whether no further modification is applied.
    pub(super) fn is_spent(&self) -> bool {
        self.to_add.get() == 0
    }

    /// Counts a modification that changes messages; `false` if no further one is applied.
    pub(super) fn begin_patch(&self) -> bool {
        self.patches.set(self.patches.get() + 1);
        self.to_convert.get() > 0
    }

    /// Counts a message that is changed.
    pub(super) fn convert(&self, message: &Value) -> Result<(), PatchError> {
        if self.patches.get() <= FREE_PATCHES {
            return Ok(());
        }
        spend(&self.to_convert, len(message), PatchError::ChangesTooMuch)
    }

    /// What has been added so far.
    pub(super) fn added(&self) -> usize {
        self.limit - self.to_add.get()
    }

    /// Counts a value whose length is known.
    pub(super) fn add_len(&self, len: usize) -> Result<(), PatchError> {
        spend(&self.to_add, len, PatchError::AddsTooMuch)
    }

    /// Counts a value that is put at a JSON pointer.
    pub(super) fn add(&self, path: &str, value: &Value) -> Result<(), PatchError> {
        if levels(path) + depth(value) > DEPTH_MAX {
            return Err(PatchError::TooDeep { levels_max: DEPTH_MAX });
        }
        spend(&self.to_add, levels(path) * OBJECT_LEN + path.len() + len(value), PatchError::AddsTooMuch)
    }

    /// The same for a copy of a part of the message.
    pub(super) fn add_copy(&self, path: &str, value: &Value) -> Result<(), PatchError> {
        if len(value) > COPIED_LEN_MAX {
            return Err(PatchError::CopyTooLarge { kib_max: COPIED_LEN_MAX >> 10 });
        }
        self.add(path, value)
    }
}

fn spend(left: &Cell<usize>, len: usize, excess: PatchError) -> Result<(), PatchError> {
    left.set(left.get().saturating_sub(len));
    match left.get() {
        0 => Err(excess),
        _ => Ok(()),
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
