//! Responses in JSON. They keep their text, so that `-o json` also prints the fields that this release does not know.

use anyhow::Result;
use api_types::ControlPlaneIndex;
use model::version::RELEASE;
use reqwest::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Answer, Client, UnexpectedResponse};

/// The body of a successful response.
#[derive(Clone, Debug)]
pub(crate) struct Json {
    /// The path of the request, for errors.
    pub(crate) path: String,
    pub(crate) text: String,
}

/// A response does not have the form that this release expects.
#[derive(Debug, thiserror::Error)]
#[error(
    "could not decode the response to {path}: {reason}. The control plane may have another version than this kumactl \
     ({RELEASE}): see `kumactl version`"
)]
pub(crate) struct DecodeError {
    path: String,
    /// The path of the field, and what is wrong with it.
    reason: serde_path_to_error::Error<serde_json::Error>,
}

impl Json {
    /// Decodes the body.
    ///
    /// # Errors
    /// A [`DecodeError`].
    pub(crate) fn decode<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        let decoded = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(&self.text));
        let path = self.path.split('?').next().unwrap_or_default().to_owned();
        decoded.map_err(|reason| DecodeError { path, reason }.into())
    }
}

impl Answer {
    /// The body of a successful response.
    pub(crate) fn json(self) -> Result<Json> {
        Ok(Json { path: self.path.clone(), text: self.success()? })
    }
}

impl Client {
    /// The JSON at a path.
    pub(crate) async fn get_json(&self, path: &str) -> Result<Json> {
        self.send(Method::GET, path, None).await?.json()
    }

    /// The decoded JSON at a path.
    pub(crate) async fn fetch<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.get_json(path).await?.decode()
    }

    /// Posts a value as JSON.
    pub(crate) async fn post(&self, path: &str, body: &impl Serialize) -> Result<Json> {
        self.send(Method::POST, path, Some(serde_json::to_string(body)?)).await?.json()
    }

    /// `GET /`. It is requested only once.
    pub(crate) async fn index(&self) -> Result<&ControlPlaneIndex> {
        self.index.get_or_try_init(|| self.fetch("/")).await
    }

    /// Runs a request to a path that Kuma does not have. `None` if the control plane is Kuma's, or is too old for the path.
    pub(crate) async fn if_supported<T>(&self, request: impl Future<Output = Result<T>>) -> Result<Option<T>> {
        match self.index().await {
            Ok(index) if !index.release.is_empty() => {}
            // `version::check` has warned about an index that is not understood.
            Err(error) if !error.is::<DecodeError>() => return Err(error),
            Ok(_) | Err(_) => return Ok(None),
        }
        match request.await {
            Err(error) if is_unknown_path(&error) => Ok(None),
            response => response.map(Some),
        }
    }
}

/// Whether the control plane does not serve the path at all. For a missing resource it sends an [`super::ApiError`].
pub(crate) fn is_unknown_path(error: &anyhow::Error) -> bool {
    let status = error.downcast_ref::<UnexpectedResponse>().map(|response| response.status);
    matches!(status, Some(StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED))
}

#[cfg(test)]
mod tests {
    use api_types::{UnappliedList, UnappliedStatus};

    use super::*;

    #[test]
    fn a_renamed_field_is_an_error_that_names_it() {
        let list = UnappliedList { total: 1, items: vec![UnappliedStatus::default()], ..UnappliedList::default() };
        let text = serde_json::to_string(&list).unwrap().replace("origins", "causes");
        let error = Json { path: "/faults?mesh=m".to_owned(), text }.decode::<UnappliedList>().unwrap_err();
        crate::testing::check_text("decode_error", &error.to_string().replace(RELEASE, "RELEASE"));
    }
}
