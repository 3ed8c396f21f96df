//! Checks the token in the headers, before anything is read from the stream. Whether the token belongs to the proxy can
//! only be checked later, with the first request.

use identity::token::claimed_mesh;
use model::Timestamp;
use model::registry::MESH;
use server::limits::{OpenCall, OpenCalls};

use crate::authentication::{Authentication, ReviewedAccount};
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};

/// Maximum number of meshes whose signing keys are tried to verify a token that names no mesh.
const MESHES_TRIED: usize = 8;

const NOT_A_MEMBER: &str = "a zone on Kubernetes accepts a machine only if it has joined: run `kumactl generate join-token`, and \
    then `kuma-dp join`";

/// Counts a stream against the stream limit of the proxy `mesh/name`, until the returned guard is dropped. Each token has its
/// own count. Otherwise an attacker could use up the limit with a stolen token, and lock the proxy out even after the proxy
/// gets a new token.
pub(crate) fn count_stream(streams: &OpenCalls, proxy: &str, token_id: &str) -> Result<OpenCall, AdmissionError> {
    streams.open(&format!("{proxy} {token_id}")).ok_or(AdmissionError::Duplicate)
}

/// The token in the headers of a stream.
#[derive(Debug)]
pub(crate) enum HeaderToken {
    /// The token is valid for some Dataplane, or proxies need no token.
    Valid {
        /// Counts the stream against the token's stream limit, see [`require_token_of_mesh`].
        _call: Option<OpenCall>,
    },
    /// The token belongs to this Kubernetes service account.
    Account(ReviewedAccount),
    /// The token is invalid. The client is told the reason only after it has sent its first request. A reduced size limit
    /// applies to that request.
    Invalid,
}

impl HeaderToken {
    /// Checks the token. A service account token needs a TokenReview by Kubernetes, which can take a while.
    ///
    /// # Errors
    /// Kubernetes does not accept the token, or the proxy has too many streams.
    pub(crate) async fn check(shared: &SharedContext, token: &PresentedToken) -> Result<Self, AdmissionError> {
        if let Authentication::ServiceAccount(reviewer) = token.authentication(&shared.settings) {
            if claimed_mesh(&token.text).is_some_and(|mesh| !mesh.is_empty()) {
                return Err(AdmissionError::Authentication(NOT_A_MEMBER.to_owned()));
            }
            return Ok(Self::Account(reviewer.review(&token.text, Timestamp::MIN).await?));
        }
        match find_mesh(shared, token) {
            Some(mesh) => require_token_of_mesh(shared, token, &mesh).map(|call| Self::Valid { _call: call }),
            None if matches!(shared.settings.authentication, Authentication::None) => Ok(Self::Valid { _call: None }),
            None => Ok(Self::Invalid),
        }
    }

    pub(super) fn account(&self) -> Option<&ReviewedAccount> {
        if let Self::Account(account) = self { Some(account) } else { None }
    }
}

/// The mesh in which a token is valid.
fn find_mesh(shared: &SharedContext, token: &PresentedToken) -> Option<String> {
    let claimed = claimed_mesh(&token.text)?;
    let state = shared.store.snapshot();
    let is_valid = |mesh: &String| token.claims(&shared.settings, &state, mesh).is_ok();
    if claimed.is_empty() {
        state.list_kind(MESH).take(MESHES_TRIED).map(|mesh| mesh.key.name.to_string()).find(is_valid)
    } else {
        Some(claimed).filter(is_valid)
    }
}

/// Calls [`require_token_of_mesh`] with the mesh in which the token is valid, or else with the mesh that the token claims.
pub(crate) fn require_token(
    shared: &SharedContext,
    token: &PresentedToken,
) -> Result<Option<OpenCall>, AdmissionError> {
    let mesh = find_mesh(shared, token).or_else(|| claimed_mesh(&token.text));
    require_token_of_mesh(shared, token, &mesh.unwrap_or_default())
}

/// Rejects a client without a valid dataplane token of this mesh. Service account tokens are rejected too.
///
/// A token that names a Dataplane belongs to a single proxy, and may have only a few open streams. The current stream counts
/// against that limit until the returned guard is dropped.
pub(super) fn require_token_of_mesh(
    shared: &SharedContext,
    token: &PresentedToken,
    mesh: &str,
) -> Result<Option<OpenCall>, AdmissionError> {
    let settings = &shared.settings;
    if let Authentication::ServiceAccount(_) = token.authentication(settings) {
        return Err(AdmissionError::Authentication("a dataplane token is required".to_owned()));
    }
    let claims = token.claims(settings, &shared.store.snapshot(), mesh);
    let claims = claims.map_err(|error| AdmissionError::Authentication(error.to_string()))?;
    let named = claims.filter(|claims| !claims.name.is_empty());
    let proxy = named.map(|claims| format!("{mesh}/{}", claims.name));
    proxy.map(|proxy| count_stream(&shared.streams_by_token, &proxy, &token.id())).transpose()
}
