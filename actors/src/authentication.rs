//! The ways in which proxies authenticate: with a dataplane token, or with the service account of their Pod.

use std::sync::Arc;

use async_trait::async_trait;
use identity::token::{JoinedMember, PublicKeyEntry, token_id};
use model::labels::SERVICE_ACCOUNT;
use model::{Labels, Timestamp};

use crate::proxy_id::ProxyId;

/// How proxies authenticate.
#[derive(Clone, Debug)]
pub enum Authentication {
    /// No authentication: every Dataplane is accepted.
    None,
    /// With a dataplane token.
    Token {
        /// Public keys from the configuration, which are tried before the stored signing keys.
        public_keys: Vec<PublicKeyEntry>,
        /// Whether signing keys stored in the mesh are tried as well.
        use_secrets: bool,
        /// Whether the store is lost when the process ends. This only adds a hint to error messages.
        in_memory: bool,
    },
    /// With the service account token of the proxy's Pod, which the Kubernetes API server verifies. A machine that has joined the
    /// cluster authenticates with the token that it got then.
    ServiceAccount(Arc<dyn TokenReviewer>),
}

impl Authentication {
    /// The method for one token. It depends on unverified claims, which is safe because each method then verifies the token.
    ///
    /// A cluster accepts no other dataplane tokens than those of its members, because others need not name their Dataplane.
    pub(crate) fn choose_for(&self, token: &str) -> &Self {
        static FOR_MEMBERS: Authentication =
            Authentication::Token { public_keys: Vec::new(), use_secrets: true, in_memory: false };
        match self {
            Self::ServiceAccount(_) if JoinedMember::key_of_token(&token_id(token)).is_some() => &FOR_MEMBERS,
            configured => configured,
        }
    }
}

/// The service account that a token belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReviewedAccount {
    /// The namespace of the service account.
    pub namespace: String,
    pub name: String,
    /// The Pod that the token is bound to, if any.
    pub pod: Option<String>,
}

/// Why a TokenReview returned no service account.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReviewError {
    /// The Kubernetes API server does not accept the token.
    #[error("{0}")]
    Refused(String),
    /// The Kubernetes API server is unavailable.
    #[error("{0}")]
    Unavailable(String),
}

/// Asks the Kubernetes API server which service account a token belongs to (TokenReview).
#[async_trait]
pub trait TokenReviewer: std::fmt::Debug + Send + Sync {
    /// Returns the service account of a token. A cached answer may be used only if the API server gave it after `since`.
    async fn review(&self, token: &str, since: Timestamp) -> Result<ReviewedAccount, ReviewError>;
}

impl ReviewedAccount {
    /// Whether the Dataplane represents a Pod of this service account. The name and labels of the Dataplane come from its Pod.
    pub(crate) fn may_be(&self, id: &ProxyId, labels: &Labels) -> bool {
        self.may_name(id) && self.name == labels.get(SERVICE_ACCOUNT).map_or("default", String::as_str)
    }

    /// Whether the name is that of a Pod in the namespace of this service account, and of the token's Pod if it has
    /// one.
    pub(crate) fn may_name(&self, id: &ProxyId) -> bool {
        let Some((pod, namespace)) = id.name.rsplit_once('.') else { return false };
        namespace == self.namespace && self.pod.as_ref().is_none_or(|of_token| of_token == pod)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_for_the_proxies_of_its_account_and_pod() {
        let account = |name: &str, pod: Option<&str>| ReviewedAccount {
            namespace: "shop".to_owned(),
            name: name.to_owned(),
            pod: pod.map(str::to_owned),
        };
        let labels = Labels::from([(SERVICE_ACCOUNT.to_owned(), "web".to_owned())]);
        for (account, name, labels, expected) in [
            (account("web", None), "web-1.shop", &labels, true),
            (account("web", Some("web-1")), "web-1.shop", &labels, true),
            (account("web", Some("web-2")), "web-1.shop", &labels, false),
            (account("web", None), "web-1.bank", &labels, false),
            (account("web", None), "web-1", &labels, false),
            (account("db", None), "web-1.shop", &labels, false),
            (account("default", None), "web-1.shop", &Labels::new(), true),
        ] {
            let id = ProxyId { mesh: "m".into(), name: name.into() };
            assert_eq!(account.may_be(&id, labels), expected, "{account:?} {name}");
        }
    }
}
