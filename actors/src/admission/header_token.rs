//! What the token of a stream is worth before anything is read from the stream. Whose stream it is can only be checked
//! with the first request.

use identity::token::claimed_mesh;
use limits::{OpenCall, OpenCalls};
use model::Timestamp;
use model::registry::MESH;

use super::authenticate::Authentication;
use super::error::AdmissionError;
use super::presented_token::PresentedToken;
use super::service_account::ReviewedAccount;
use crate::context::SharedContext;

/// Maximum number of meshes whose keys are tried for a token without a mesh.
const MESHES_TRIED: usize = 8;

/// A stream that counts for the token of a proxy, until this is dropped.
#[derive(Debug)]
pub(crate) struct CountedStream {
    /// As `mesh/name`. All tokens of a proxy share its budget.
    proxy: String,
    _call: OpenCall,
}

impl CountedStream {
    /// Counts a stream of a verified token. Each token counts by itself: the streams of a revoked one stay open while their
    /// responses are not read, and must not keep its successor out.
    pub(crate) fn open(streams: &OpenCalls, proxy: String, token_id: &str) -> Result<Self, AdmissionError> {
        let call = streams.open(&format!("{proxy} {token_id}")).ok_or(AdmissionError::Duplicate)?;
        Ok(Self { proxy, _call: call })
    }

    pub(crate) fn proxy(&self) -> &str {
        &self.proxy
    }
}

/// The token in the headers of a stream.
#[derive(Debug)]
pub(crate) enum HeaderToken {
    /// A valid token of some Dataplane, or proxies need none.
    Valid {
        /// Counts the stream, see [`require_token_of_mesh`].
        call: Option<CountedStream>,
    },
    /// A token of this service account.
    Account(ReviewedAccount),
    /// Not valid. The client is told the reason after its first request, which must be small.
    Invalid,
}

impl HeaderToken {
    /// Checks the token. The cluster is asked about tokens of service accounts, which can take a while.
    ///
    /// # Errors
    /// When the cluster does not accept the token, or its proxy has too many streams.
    pub(crate) async fn check(shared: &SharedContext, token: &PresentedToken) -> Result<Self, AdmissionError> {
        if let Authentication::ServiceAccount(reviewer) = &shared.settings.authentication {
            let account = reviewer.review(&token.text, Timestamp::MIN).await;
            return account.map(Self::Account).map_err(|why| AdmissionError::Authentication(why.to_string()));
        }
        match mesh_of(shared, token) {
            Some(mesh) => require_token_of_mesh(shared, token, &mesh).map(|call| Self::Valid { call }),
            None if matches!(shared.settings.authentication, Authentication::None) => Ok(Self::Valid { call: None }),
            None => Ok(Self::Invalid),
        }
    }

    /// The proxy that the token is bound to, as `mesh/name`.
    pub(crate) fn proxy(&self) -> Option<&str> {
        if let Self::Valid { call } = self { call.as_ref().map(CountedStream::proxy) } else { None }
    }

    pub(super) fn account(&self) -> Option<&ReviewedAccount> {
        if let Self::Account(account) = self { Some(account) } else { None }
    }
}

/// The mesh in which a token is valid.
fn mesh_of(shared: &SharedContext, token: &PresentedToken) -> Option<String> {
    let claimed = claimed_mesh(&token.text)?;
    let state = shared.store.snapshot();
    let is_valid = |mesh: &String| token.claims(&shared.settings, &state, mesh).is_ok();
    if claimed.is_empty() {
        state.of_kind(MESH).take(MESHES_TRIED).map(|mesh| mesh.key.name.to_string()).find(is_valid)
    } else {
        Some(claimed).filter(is_valid)
    }
}

/// The same as [`require_token_of_mesh`], for any mesh.
pub(crate) fn require_token(
    shared: &SharedContext,
    token: &PresentedToken,
) -> Result<Option<CountedStream>, AdmissionError> {
    let mesh = mesh_of(shared, token).or_else(|| claimed_mesh(&token.text));
    require_token_of_mesh(shared, token, &mesh.unwrap_or_default())
}

/// Refuses a client without a valid dataplane token of this mesh. Tokens of service accounts are none.
///
/// A token with a name is for one proxy, and may have only a few streams. This one counts until the result is dropped.
pub(super) fn require_token_of_mesh(
    shared: &SharedContext,
    token: &PresentedToken,
    mesh: &str,
) -> Result<Option<CountedStream>, AdmissionError> {
    let settings = &shared.settings;
    if let Authentication::ServiceAccount(_) = settings.authentication {
        return Err(AdmissionError::Authentication("a dataplane token is required".to_owned()));
    }
    let claims = token.claims(settings, &shared.store.snapshot(), mesh);
    let claims = claims.map_err(|error| AdmissionError::Authentication(error.to_string()))?;
    let named = claims.filter(|claims| !claims.name.is_empty());
    let proxy = named.map(|claims| format!("{mesh}/{}", claims.name));
    proxy.map(|proxy| CountedStream::open(&shared.streams_by_token, proxy, &token.id())).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_of_a_proxy_share_its_budget_but_not_its_streams() {
        let streams = OpenCalls::at_most(1);
        let open = |token| CountedStream::open(&streams, "default/web".to_owned(), token).ok();
        let tokens = ["old", "new"].map(|token| HeaderToken::Valid { call: open(token) });
        assert_eq!(tokens.each_ref().map(HeaderToken::proxy), [Some("default/web"); 2]);
        assert!(open("old").is_none());
    }
}
