//! The node id of a proxy: `<mesh>.<name>`.

use std::fmt;
use std::sync::Arc;

use model::Key;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};

/// Identifies a proxy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProxyId {
    pub mesh: Arc<str>,
    pub name: Arc<str>,
}

/// Why a node id is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyIdError {
    #[error("Envoy ID must not be nil")]
    Empty,
    /// The id has no dot.
    #[error("the name should be provided after the dot")]
    NoName,
    /// Nothing follows the dot.
    #[error("name must not be empty")]
    EmptyName,
}

impl ProxyId {
    /// Adds the mesh and name to the current tracing span, which must be the span of the proxy's stream. Call this only after
    /// the control plane has accepted the proxy's connection.
    pub(crate) fn record_in_span(&self) {
        tracing::Span::current().record("mesh", &*self.mesh).record("dataplane", &*self.name);
    }

    /// Splits the id at the first dot. A mesh name never contains a dot, but a Dataplane name may.
    ///
    /// # Errors
    /// If the id is empty, has no dot, or has no name after the dot.
    pub fn parse(node_id: &str) -> Result<Self, ProxyIdError> {
        if node_id.is_empty() {
            return Err(ProxyIdError::Empty);
        }
        let (mesh, name) = node_id.split_once('.').ok_or(ProxyIdError::NoName)?;
        if name.is_empty() {
            return Err(ProxyIdError::EmptyName);
        }
        Ok(Self { mesh: mesh.into(), name: name.into() })
    }

    /// The key of the proxy's Dataplane.
    pub fn dataplane(&self) -> Key {
        Key { kind: DATAPLANE, mesh: Arc::clone(&self.mesh), name: Arc::clone(&self.name) }
    }

    /// The key of the proxy's DataplaneInsight.
    pub fn insight(&self) -> Key {
        Key { kind: DATAPLANE_INSIGHT, mesh: Arc::clone(&self.mesh), name: Arc::clone(&self.name) }
    }
}

impl fmt::Display for ProxyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.mesh, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mesh_ends_at_the_first_dot() {
        let id = ProxyId::parse("default.web-1.apps").unwrap();
        assert_eq!((&*id.mesh, &*id.name), ("default", "web-1.apps"));
        assert_eq!(id.to_string(), "default.web-1.apps");
    }

    #[test]
    fn a_missing_part_is_named() {
        let message = |id: &str| ProxyId::parse(id).unwrap_err().to_string();
        assert_eq!(message(""), "Envoy ID must not be nil");
        assert_eq!(message("default"), "the name should be provided after the dot");
        assert_eq!(message("default."), "name must not be empty");
    }
}
