//! A merged policy configuration, as JSON and as the type of its policy.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use serde::de::DeserializeOwned;
use serde_json::Value;

/// A configuration that does not match the type of its policy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfError(String);

/// The result of a merge. It is decoded only once, for all proxies. A text instead of an object says why there is none.
#[derive(Debug, Default)]
pub struct Conf {
    value: Value,
    typed: OnceLock<Arc<dyn Any + Send + Sync>>,
    memory: OnceLock<usize>,
    digest: OnceLock<u128>,
}

impl Conf {
    pub fn new(value: Value) -> Self {
        Self { value, ..Self::default() }
    }

    /// The JSON, as the inspect API returns it.
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// A hash of the JSON. Only the first call computes it.
    pub fn digest(&self, compute: impl FnOnce(&Value) -> u128) -> u128 {
        *self.digest.get_or_init(|| compute(&self.value))
    }

    /// About its bytes.
    pub(crate) fn memory(&self) -> usize {
        *self.memory.get_or_init(|| memory_of(&self.value))
    }

    /// Whether no field is set.
    pub fn is_empty(&self) -> bool {
        match &self.value {
            Value::Null => true,
            Value::Object(fields) => fields.is_empty(),
            Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => false,
        }
    }

    /// The configuration as type `T`.
    ///
    /// # Errors
    /// If the JSON does not match `T`.
    pub fn typed<T: DeserializeOwned + Send + Sync + 'static>(&self) -> Result<Arc<T>, ConfError> {
        if let Some(typed) = self.typed.get().and_then(|typed| Arc::clone(typed).downcast().ok()) {
            return Ok(typed);
        }
        let why = |error| match &self.value {
            Value::String(reason) => ConfError(reason.clone()),
            _ => ConfError(format!("cannot read the merged conf: {error}")),
        };
        let typed: Arc<T> = Arc::new(T::deserialize(&self.value).map_err(why)?);
        // Another thread may have stored the same value first.
        drop(self.typed.set(Arc::clone(&typed) as Arc<dyn Any + Send + Sync>));
        Ok(typed)
    }
}

impl PartialEq for Conf {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

/// About the memory of a configuration, in bytes. The seven bytes `{"":0},` need hundreds.
fn memory_of(conf: &Value) -> usize {
    /// The smallest node of a map.
    const OBJECT_BYTES: usize = 640;
    size_of::<Value>()
        + match conf {
            Value::Object(fields) => {
                OBJECT_BYTES + fields.iter().map(|(key, field)| key.len() + memory_of(field)).sum::<usize>()
            }
            Value::Array(items) => items.iter().map(memory_of).sum(),
            Value::String(text) => text.len(),
            Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        }
}
