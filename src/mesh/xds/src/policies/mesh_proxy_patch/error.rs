//! Why a modification cannot be applied.

use model::kinds::mesh_proxy_patch::ModOperation;
use model::yaml::BadYaml;

use crate::constraints::BrokenConstraint;
use crate::json::JsonError;

/// Users read these in the answer to a write, or as the reason why a MeshProxyPatch is not in effect.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum PatchError {
    #[error("operation {0} is not supported here")]
    Unsupported(ModOperation),
    #[error("value must be defined")]
    MissingValue,
    #[error(transparent)]
    Yaml(#[from] BadYaml),
    #[error(transparent)]
    Json(#[from] JsonError),
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    #[error(transparent)]
    Constraint(#[from] BrokenConstraint),
    #[error("the filter has no typedConfig")]
    NoTypedConfig,
    #[error("could not patch the resource: type URL of dst {target} is different than src {patch}")]
    DifferentType { target: String, patch: String },
    #[error("{field}: {error}")]
    Pointer { field: &'static str, error: PointerError },
    /// A JSON Patch operation failed. This is the message of the library, whose errors cannot be cloned.
    #[error("{0}")]
    Operation(String),
    #[error("the result must not have more than {levels_max} levels")]
    TooDeep { levels_max: usize },
    #[error("a copy must not be larger than {kib_max} KiB")]
    CopyTooLarge { kib_max: usize },
    #[error("the patches of this proxy add too much: this modification and all later ones are left out")]
    AddsTooMuch,
    #[error(
        "the patches of this proxy change too much: this modification and all later ones with the operation Patch are left out"
    )]
    ChangesTooMuch,
}

/// Why `path` or `from` of a JSON Patch operation is refused.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum PointerError {
    #[error("must not lead to keys or certificates: they cannot be copied or moved")]
    LeadsToSecret,
    #[error("must not have more than {levels_max} levels")]
    TooDeep { levels_max: usize },
    #[error("must not be longer than {len_max} bytes")]
    TooLong { len_max: usize },
}
