//! The kinds of problems, and how a check declares them.

use model::FaultReason;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Declares a constant for each code, and a list of them for the catalog.
///
/// An entry has the severity, the name, the flags of [`CheckCode`] that are set, the meaning, the remedy, and optionally a page of
/// the manual.
#[macro_export]
macro_rules! declare_codes {
    (
        $(#[$doc:meta])* $visibility:vis const $list:ident;
        $($constant:ident = $severity:ident $name:literal $([$($flag:ident),+])?:
            $meaning:literal, $remedy:literal $(, $details:literal)?;)+
    ) => {
        $(
            #[doc = $meaning]
            $visibility const $constant: $crate::checks::CheckCode = $crate::checks::CheckCode {
                details: concat!($($details)?),
                $($($flag: true,)+)?
                ..$crate::checks::CheckCode::new($name, $crate::checks::CheckSeverity::$severity, $meaning, $remedy)
            };
        )+

        $(#[$doc])*
        $visibility const $list: &[$crate::checks::CheckCode] = &[$($constant),+];
    };
}

/// A kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckCode {
    /// The name never changes, because scripts use it.
    pub name: &'static str,
    pub severity: CheckSeverity,
    /// The problem, for people.
    pub meaning: &'static str,
    pub remedy: &'static str,
    /// A page with more help, relative to `docs`; may be empty.
    pub details: &'static str,
    /// Whether a part of any mesh is unknown or gets no changes, so that the check of one mesh reports the problem too.
    pub affects_all_meshes: bool,
    /// Whether its recorded findings need the right `VIEW_STATS`, like those with a code in [`super::codes::CALLS`].
    pub reveals_calls: bool,
    /// Whether only a check shows the problem, because it is a state that the owner of the mesh has chosen.
    pub is_never_recorded: bool,
}

impl CheckCode {
    /// A code without details and flags.
    pub const fn new(name: &'static str, severity: CheckSeverity, meaning: &'static str, remedy: &'static str) -> Self {
        Self {
            name,
            severity,
            meaning,
            remedy,
            details: "",
            affects_all_meshes: false,
            reveals_calls: false,
            is_never_recorded: false,
        }
    }

    /// The page and anchor of its entry in the manual.
    pub fn link_manual(&self) -> String {
        format!("docs/reference/reasons.md#{}", self.name.to_lowercase())
    }
}

impl From<FaultReason> for CheckCode {
    fn from(reason: FaultReason) -> Self {
        let severity = if reason.is_warning() { CheckSeverity::Warning } else { CheckSeverity::Error };
        Self {
            details: reason.details(),
            reveals_calls: reason == FaultReason::PlaintextCallers,
            ..Self::new(reason.name(), severity, reason.meaning(), reason.remedy())
        }
    }
}

/// An error fails the check. A warning can also occur in a working mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CheckSeverity {
    /// Something does not work, or it is unknown whether it does.
    Error,
    /// Something may be intended, or will fail later.
    Warning,
}

impl CheckSeverity {
    /// The name of the severity in JSON and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}
