//! The typed key of a setting, and the types that settings have.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use model::kinds::duration::GoDuration;
use serde_json::Value;

/// The key of a setting whose value is a `T`. It is displayed as its path.
#[derive(Debug)]
pub struct Setting<T: ?Sized> {
    pub(crate) entry: &'static Entry,
    value: PhantomData<fn(&T)>,
}

impl<T: ?Sized> Setting<T> {
    pub(crate) const fn new(entry: &'static Entry) -> Self {
        Self { entry, value: PhantomData }
    }

    /// The path in the configuration file, such as `store.raft.nonVoting`.
    pub const fn path(self) -> &'static str {
        self.entry.path
    }
}

impl<T: ?Sized> Clone for Setting<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T: ?Sized> Copy for Setting<T> {}

impl<T: ?Sized> fmt::Display for Setting<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.path())
    }
}

/// A list of strings; `a,b` in a variable.
pub type Strings = Vec<String>;
/// Pairs of strings; `k:v,k:v` in a variable.
pub type StringMap = BTreeMap<String, String>;
/// Structures, as they are in the file. They have no variable.
pub type Structs = [Value];

/// A type that settings can have.
///
/// A number or duration outside the range of its type reads as the nearest value. Only validation can see that, because
/// [`load`](crate::load) refuses it.
pub trait SettingValue {
    /// The value, which may borrow from the tree.
    type Output<'a>;

    /// Converts the JSON that the tree holds for a setting of this type.
    fn read(json: &Value) -> Self::Output<'_>;
}

impl SettingValue for str {
    type Output<'a> = &'a str;

    fn read(json: &Value) -> &str {
        json.as_str().unwrap_or_default()
    }
}

impl SettingValue for bool {
    type Output<'a> = Self;

    fn read(json: &Value) -> Self::Output<'_> {
        json.as_bool().unwrap_or_default()
    }
}

impl SettingValue for Duration {
    type Output<'a> = Self;

    fn read(json: &Value) -> Self::Output<'_> {
        read_go_duration(json).to_std()
    }
}

impl SettingValue for Strings {
    type Output<'a> = Self;

    fn read(json: &Value) -> Self::Output<'_> {
        json.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
    }
}

impl SettingValue for Structs {
    type Output<'a> = &'a [Value];

    fn read(json: &Value) -> &[Value] {
        json.as_array().map_or(&[], Vec::as_slice)
    }
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl SettingValue for $integer {
            type Output<'a> = Self;

            fn read(json: &Value) -> Self::Output<'_> {
                json.as_u64().unwrap_or(0).try_into().unwrap_or(Self::MAX)
            }
        }
    )*};
}

integers!(u16, u32, u64, usize);

fn read_go_duration(json: &Value) -> GoDuration {
    json.as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// The type of a setting, with its default.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Holds {
    Text(&'static str),
    Flag(bool),
    /// An integer from 0 to `max`.
    Number {
        default: u64,
        max: u64,
    },
    /// A duration in Go's format.
    Time(&'static str),
    List(&'static [&'static str]),
    Map(&'static [(&'static str, &'static str)]),
    /// The default is JSON.
    Structs(&'static str),
}

/// A row of the table of settings.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The path in the configuration file.
    pub(crate) path: &'static str,
    /// The environment variable without `KUMA_`; empty if there is none.
    pub(crate) env: &'static str,
    pub(crate) holds: Holds,
    /// Markdown for the manual, which a test generates. It is empty only if the setting has no effect.
    #[cfg(test)]
    pub(crate) description: &'static str,
}

impl Entry {
    /// The message for a value that is outside the range of the type; `None` for other values.
    pub(crate) fn check_range(&self, json: &Value) -> Option<String> {
        let expected = match self.holds {
            Holds::Number { max, .. } if json.as_u64().is_some_and(|number| number <= max) => return None,
            Holds::Number { max: 0xffff, .. } => "a port".to_owned(),
            Holds::Number { max: u64::MAX, .. } => "0 or more".to_owned(),
            Holds::Number { max, .. } => format!("a number from 0 to {max}"),
            Holds::Time(_) if read_go_duration(json).is_negative() => "0s or more".to_owned(),
            Holds::Time(_) | Holds::Text(_) | Holds::Flag(_) | Holds::List(_) | Holds::Map(_) | Holds::Structs(_) => {
                return None;
            }
        };
        Some(format!("{}: expected {expected}, got {json}", self.path))
    }
}
