//! The result of a conversion.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use model::Violation;
use serde_json::Value;

use crate::difference::ConversionDifference;

/// Converted documents, and all that the user must know about them.
#[derive(Debug, Default)]
pub struct Conversion {
    /// Valid documents, in the order in which to apply them. Incomplete if there are refusals.
    pub documents: Vec<Value>,
    /// What was not converted.
    pub refusals: Vec<ConversionNotice>,
    /// What was converted, but behaves differently or needs another step.
    pub warnings: Vec<ConversionNotice>,
    /// Where the result has the differences that the user has accepted.
    pub accepted: BTreeMap<ConversionDifference, Vec<ConversionNotice>>,
    /// What is left out of `documents`, with the refused resources without which it could allow more calls.
    pub withheld: BTreeMap<WithheldPart, BTreeSet<String>>,
    /// How many documents of each kind need no conversion: generated resources, and objects that are not Kuma's.
    pub skipped: BTreeMap<String, usize>,
}

/// A part of the input that depends on a refused resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WithheldPart {
    /// All resources of the mesh with this name.
    Mesh(String),
    /// One resource, named as in a [`ConversionNotice`].
    Resource(String),
}

impl fmt::Display for WithheldPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mesh(name) => write!(f, "the mesh {name}"),
            Self::Resource(resource) => f.write_str(resource),
        }
    }
}

/// A refusal, a warning or an accepted difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversionNotice {
    /// The kind and the name, such as `TrafficRoute default/canary`.
    pub resource: String,
    /// The path of the field; empty for the whole resource.
    pub field: String,
    /// The reason and the advice.
    pub message: String,
}

impl ConversionNotice {
    pub(crate) fn new(resource: impl fmt::Display, Violation { field, message }: Violation) -> Self {
        Self { resource: resource.to_string(), field, message }
    }
}

impl fmt::Display for ConversionNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.field.is_empty() { "" } else { ": " };
        write!(f, "{}: {}{separator}{}", self.resource, self.field, self.message)
    }
}

/// A converted part, or the reason for its refusal.
pub(crate) type Result<T> = std::result::Result<T, Violation>;

pub(crate) fn violation(field: &str, message: impl fmt::Display) -> Violation {
    Violation { field: field.to_owned(), message: message.to_string() }
}

pub(crate) fn refuse<T>(field: &str, message: impl fmt::Display) -> Result<T> {
    Err(violation(field, message))
}

/// The differences that the user accepts, and where one resource has them.
pub(crate) struct Acceptance<'a> {
    accepted: &'a [ConversionDifference],
    pub(crate) used: Vec<(ConversionDifference, Violation)>,
}

impl<'a> Acceptance<'a> {
    pub(crate) fn new(accepted: &'a [ConversionDifference]) -> Self {
        Self { accepted, used: Vec::new() }
    }

    /// Records a difference if it is accepted. Otherwise refuses it with the remedy and the flag.
    pub(crate) fn require(
        &mut self,
        difference: ConversionDifference,
        field: &str,
        reason: impl fmt::Display,
        remedy: &str,
    ) -> Result<()> {
        if !self.accepted.contains(&difference) {
            let name = difference.name();
            let effect = difference.effect();
            return refuse(field, format!("{reason}: {remedy}. With --accept {name}, {effect}"));
        }
        let used = (difference, violation(field, reason));
        if !self.used.contains(&used) {
            self.used.push(used);
        }
        Ok(())
    }
}
