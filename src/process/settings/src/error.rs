//! Why settings cannot be used.

use serde_json::Value;

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file does not exist or cannot be read.
    #[error("could not read the configuration file '{0}': check that it exists, and that this user may read it")]
    NoFile(String),
    /// The file is not YAML, or its settings cannot be used.
    #[error("parsing configuration from file '{file}' failed: {cause}")]
    File {
        /// Its path.
        file: String,
        /// What is wrong.
        cause: String,
    },
    /// A setting has a value of the wrong type.
    #[error("{path}: expected {expected}, got {got}")]
    Kind {
        /// The setting.
        path: String,
        /// What it takes.
        expected: &'static str,
        /// What it was given, as JSON.
        got: String,
    },
    /// The value of an environment variable cannot be converted.
    #[error("the environment variable {variable} must have the type {to}, but is '{text}'")]
    Environment {
        /// The variable.
        variable: String,
        /// Its value.
        text: String,
        /// The expected type.
        to: &'static str,
    },
    /// Values that break a rule or contradict each other.
    #[error("configuration validation failed: {0}")]
    Invalid(String),
}

impl SettingsError {
    /// A setting has a value of the wrong type.
    pub fn kind(path: &str, expected: &'static str, got: &Value) -> Self {
        Self::Kind { path: path.to_owned(), expected, got: got.to_string() }
    }
}
