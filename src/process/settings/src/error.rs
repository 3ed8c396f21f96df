//! Why settings cannot be used.

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file does not exist or cannot be read.
    #[error("could not read the configuration file '{file}': {cause}")]
    Unreadable { file: String, cause: std::io::Error },
    /// The file is not YAML, or its settings cannot be used.
    #[error("parsing configuration from file '{file}' failed: {cause}")]
    File {
        /// Its path.
        file: String,
        /// What is wrong.
        cause: String,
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
