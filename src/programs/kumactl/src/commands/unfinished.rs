//! The exit codes of the commands that wait for a change.

/// Why the wait failed. Scripts distinguish the reasons by the exit code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotEverywhere {
    /// The change was rejected or reverted, or cannot be applied.
    #[error("{0}")]
    Refused(String),
    /// Timeout.
    #[error("{0}")]
    Late(String),
    /// Its rollout needs an operator.
    #[error("{0}")]
    Paused(String),
}

impl NotEverywhere {
    /// The exit code of the process.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Refused(_) => 2,
            Self::Late(_) => 3,
            Self::Paused(_) => 4,
        }
    }
}
