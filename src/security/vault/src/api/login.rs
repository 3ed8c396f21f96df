//! The auth methods.

use serde_json::{Value, json};

/// An auth method with its credentials. `mount` is its path below `auth/`. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, PartialEq, Eq)]
pub enum VaultLogin {
    /// A Vault Agent adds its token to requests.
    Agent,
    Token(String),
    AppRole {
        mount: String,
        role_id: String,
        secret_id: String,
    },
    Kubernetes {
        mount: String,
        role: String,
        jwt: String,
    },
    /// The client certificate of the TLS configuration.
    Certificate {
        mount: String,
    },
}

impl VaultLogin {
    /// The path and body of the request for a token; `None` if there is nothing to request.
    pub(crate) fn request(&self) -> Option<(String, Value)> {
        let (mount, body) = match self {
            Self::Agent | Self::Token(_) => return None,
            Self::AppRole { mount, role_id, secret_id } => (mount, json!({"role_id": role_id, "secret_id": secret_id})),
            Self::Kubernetes { mount, role, jwt } => (mount, json!({"role": role, "jwt": jwt})),
            Self::Certificate { mount } => (mount, json!({})),
        };
        Some((format!("auth/{}/login", mount.trim_end_matches('/')), body))
    }

    pub(crate) fn credential(&self) -> Option<&str> {
        match self {
            Self::Token(it) | Self::AppRole { secret_id: it, .. } | Self::Kubernetes { jwt: it, .. } => Some(it),
            Self::Agent | Self::Certificate { .. } => None,
        }
    }
}
