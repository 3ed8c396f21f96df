//! The difference between two JSON documents as JSON Patch operations (RFC 6902), in Kuma's form: a
//! changed value is removed and added, and inserting an element moves the following ones. A removed value
//! is tested first, so that the operations can be undone.
//!
//! Lists are compared by their longest common subsequence. Between common elements, objects and lists at
//! the same position are compared recursively.

use serde::Serialize;
use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OpKind {
    /// Tests that the value is this one.
    Test,
    /// Removes the value.
    Remove,
    /// Adds the value.
    Add,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DiffOp {
    pub op: OpKind,
    /// JSON pointer (RFC 6901).
    pub path: String,
    /// The removed or added value.
    pub value: Value,
}

/// Each operation repeats the keys above its value. Paths have so many bytes together, and each counts a hundred more.
const PATH_BYTES_MAX: usize = 16 << 20;
/// Lists are searched for common elements if the product of their lengths is at most this, without their equal ends.
const COMPARISONS_MAX: usize = 250_000;

/// The operations that turn `from` into `to`, in the order in which they must be applied. If they would need too much memory, the
/// whole document is replaced.
pub fn diff(from: &Value, to: &Value) -> Vec<DiffOp> {
    diff_at(&[], Some(from), Some(to))
}

/// As [`diff`], for the part of two documents that stands below these keys. `None` if a document has no such part.
pub fn diff_at(keys: &[&str], from: Option<&Value>, to: Option<&Value>) -> Vec<DiffOp> {
    let path: String = keys.iter().flat_map(|key| ["/".to_owned(), escaped(key)]).collect();
    let (from, to) = match (from, to) {
        (Some(from), Some(to)) => (from, to),
        (Some(from), None) => return vec![op(OpKind::Test, &path, from), op(OpKind::Remove, &path, from)],
        (None, to) => return to.iter().map(|to| op(OpKind::Add, &path, to)).collect(),
    };
    let mut ops = Ops { list: Vec::new(), room: PATH_BYTES_MAX };
    match compare(&path, from, to, &mut ops) {
        Some(()) => ops.list,
        None => vec![op(OpKind::Test, &path, from), op(OpKind::Add, &path, to)],
    }
}

/// The operations so far. Its methods return `None` when there is no room for a path.
struct Ops {
    list: Vec<DiffOp>,
    /// How many more bytes paths may have.
    room: usize,
}

impl Ops {
    fn count(&mut self, path: &str) -> Option<()> {
        self.room = self.room.checked_sub(path.len() + 100)?;
        Some(())
    }

    fn push(&mut self, kind: OpKind, path: &str, value: &Value) -> Option<()> {
        self.count(path)?;
        self.list.push(op(kind, path, value));
        Some(())
    }

    /// Removes a value from the path at which it stands.
    fn remove(&mut self, path: &str, value: &Value) -> Option<()> {
        self.push(OpKind::Test, path, value)?;
        self.push(OpKind::Remove, path, value)
    }
}

fn op(op: OpKind, path: &str, value: &Value) -> DiffOp {
    DiffOp { op, path: path.to_owned(), value: value.clone() }
}

fn compare(path: &str, from: &Value, to: &Value, ops: &mut Ops) -> Option<()> {
    ops.count(path)?;
    match (from, to) {
        _ if from == to => Some(()),
        (Value::Object(from), Value::Object(to)) => {
            for (key, value) in from.iter().filter(|(key, value)| to.get(*key) != Some(value)) {
                let path = format!("{path}/{}", escaped(key));
                match to.get(key) {
                    Some(other) => compare(&path, value, other, ops)?,
                    None => ops.remove(&path, value)?,
                }
            }
            let mut added = to.iter().filter(|(key, _)| !from.contains_key(*key));
            added.try_for_each(|(key, value)| ops.push(OpKind::Add, &format!("{path}/{}", escaped(key)), value))
        }
        (Value::Array(from), Value::Array(to)) => compare_lists(path, from, to, ops),
        (from, to) => {
            ops.remove(path, from)?;
            ops.push(OpKind::Add, path, to)
        }
    }
}

/// Escapes a key for a JSON pointer.
fn escaped(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

fn is_same_container(a: &Value, b: &Value) -> bool {
    matches!((a, b), (Value::Object(_), Value::Object(_)) | (Value::Array(_), Value::Array(_)))
}

/// A range of a list that was replaced.
#[derive(Default)]
struct Stretch<'a> {
    at: usize,
    removed: Vec<&'a Value>,
    added: Vec<&'a Value>,
}

impl Stretch<'_> {
    /// Finishes the current range; the next one starts at `at`.
    fn flush(&mut self, path: &str, at: usize, ops: &mut Ops) -> Option<()> {
        let begin = std::mem::replace(&mut self.at, at);
        if self.removed.is_empty() && self.added.is_empty() {
            return Some(());
        }
        let place = format!("{path}/{begin}");
        self.removed.drain(..).try_for_each(|value| ops.remove(&place, value))?;
        // Each addition moves the previous ones back by one.
        self.added.drain(..).rev().try_for_each(|value| ops.push(OpKind::Add, &place, value))
    }
}

fn compare_lists(path: &str, from: &[Value], to: &[Value], ops: &mut Ops) -> Option<()> {
    let common = common_elements(from, to);
    let mut common = common.into_iter().peekable();
    let mut i = 0;
    let mut j = 0;
    let mut stretch = Stretch::default();
    while i < from.len() || j < to.len() {
        let (a, b) = common.peek().copied().unwrap_or((from.len(), to.len()));
        if i == a && j == b {
            common.next();
            (i, j) = (i + 1, j + 1);
            stretch.flush(path, j, ops)?;
        } else if i == a {
            stretch.added.push(&to[j]);
            j += 1;
        } else if j == b {
            stretch.removed.push(&from[i]);
            i += 1;
        } else if is_same_container(&from[i], &to[j]) {
            stretch.flush(path, j, ops)?;
            compare(&format!("{path}/{j}"), &from[i], &to[j], ops)?;
            (i, j) = (i + 1, j + 1);
            stretch.at = j;
        } else {
            stretch.removed.push(&from[i]);
            stretch.added.push(&to[j]);
            (i, j) = (i + 1, j + 1);
        }
    }
    stretch.flush(path, j, ops)
}

/// Positions of common elements in both lists: as many as possible, unless the lists differ in long parts.
fn common_elements(from: &[Value], to: &[Value]) -> Vec<(usize, usize)> {
    let is_short = |from: &[Value], to: &[Value]| from.len().saturating_mul(to.len()) <= COMPARISONS_MAX;
    if is_short(from, to) {
        return common_subsequence(from, to);
    }
    let start = from.iter().zip(to).take_while(|(a, b)| a == b).count();
    let end = from[start..].iter().rev().zip(to[start..].iter().rev()).take_while(|(a, b)| a == b).count();
    let old = &from[start..from.len() - end];
    let new = &to[start..to.len() - end];
    let middle = if is_short(old, new) { common_subsequence(old, new) } else { Vec::new() };
    let middle = middle.into_iter().map(|(i, j)| (start + i, start + j));
    (0..start).zip(0..).chain(middle).chain((from.len() - end..from.len()).zip(to.len() - end..)).collect()
}

/// Positions of a longest common subsequence in both lists.
fn common_subsequence(from: &[Value], to: &[Value]) -> Vec<(usize, usize)> {
    let mut lengths = vec![vec![0_usize; to.len() + 1]; from.len() + 1];
    for i in (0..from.len()).rev() {
        for j in (0..to.len()).rev() {
            lengths[i][j] =
                if from[i] == to[j] { lengths[i + 1][j + 1] + 1 } else { lengths[i + 1][j].max(lengths[i][j + 1]) };
        }
    }
    let mut i = 0;
    let mut j = 0;
    let mut places = Vec::new();
    while i < from.len() && j < to.len() {
        if from[i] == to[j] {
            places.push((i, j));
            (i, j) = (i + 1, j + 1);
        } else if lengths[i + 1][j] >= lengths[i][j + 1] {
            i += 1;
        } else {
            j += 1;
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn lines(from: &Value, to: &Value) -> Vec<String> {
        diff(from, to).iter().map(|op| format!("{:?} {} {}", op.op, op.path, op.value)).collect()
    }

    #[test]
    fn fields_are_added_removed_and_changed() {
        let ops = lines(&json!({"a": 1, "b/c": 2, "d": {"e": [1]}}), &json!({"a": 3, "d": {"e": [1], "f": 4}}));
        assert_eq!(ops, ["Test /a 1", "Remove /a 1", "Add /a 3", "Test /b~1c 2", "Remove /b~1c 2", "Add /d/f 4"]);
    }

    #[test]
    fn elements_that_are_put_into_a_list_leave_the_others_alone() {
        assert_eq!(
            lines(&json!([{"r": 1}]), &json!([{"x": 1}, {"y": 2}, {"r": 1}])),
            [r#"Add /0 {"y":2}"#, r#"Add /0 {"x":1}"#,]
        );
        assert_eq!(lines(&json!([1, 2]), &json!([1, 2, 3])), ["Add /2 3"]);
        assert_eq!(lines(&json!([1, 2, 3]), &json!([3])), ["Test /0 1", "Remove /0 1", "Test /0 2", "Remove /0 2"]);
    }

    #[test]
    fn containers_at_one_place_are_compared_in_depth() {
        assert_eq!(
            lines(&json!([{"t": 0, "u": 1}]), &json!([{"t": 2, "u": 1}])),
            ["Test /0/t 0", "Remove /0/t 0", "Add /0/t 2"]
        );
    }

    #[test]
    fn long_lists_and_long_keys_need_little_memory() {
        let list = |items: std::ops::Range<u32>| items.collect::<Value>();
        assert_eq!(lines(&list(0..100_000), &list(0..100_001)), ["Add /100000 100000"]);
        assert_eq!(lines(&list(1..100_000), &list(0..100_000)), ["Add /0 0"]);
        let under_key = |items| json!({"k".repeat(1 << 20): list(items)});
        assert_eq!(diff(&under_key(0..50_000), &under_key(50_000..100_000)).len(), 2);
    }

    fn document() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![any::<bool>().prop_map(Value::from), (0..4_u8).prop_map(Value::from)];
        leaf.prop_recursive(3, 24, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map("[a-c/~]", inner, 0..4).prop_map(|map| map.into_iter().collect()),
            ]
        })
    }

    proptest! {
        #[test]
        fn applying_the_difference_gives_the_other_document(from in document(), to in document()) {
            // A value at the root cannot be removed, so the documents must differ below it.
            let from = json!({"root": from});
            let to = json!({"root": to});
            let ops: Vec<Value> = diff(&from, &to)
                .iter()
                .map(|op| json!({"op": op.op, "path": op.path, "value": op.value}))
                .collect();
            let patch: json_patch::Patch = serde_json::from_value(Value::from(ops)).expect("a patch");
            let mut patched = from;
            json_patch::patch(&mut patched, &patch).expect("applies");
            prop_assert_eq!(patched, to);
        }
    }
}
