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
    /// A setting has a value of the wrong type. The URL of a receiver is a secret, and is not repeated.
    pub fn kind(path: &str, expected: &'static str, got: &Value) -> Self {
        let is_secret = path.to_ascii_lowercase().starts_with("notifications");
        let got = if is_secret { "another type of value".to_owned() } else { got.to_string() };
        Self::Kind { path: path.to_owned(), expected, got }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_of_a_receiver_is_not_repeated() {
        let error = SettingsError::kind("notifications.slackUrls", "a list", &"https://hooks.example/secret".into());
        assert!(!error.to_string().contains("secret"), "{error}");
    }
}
