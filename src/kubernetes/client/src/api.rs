//! Requests to the API server.

use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncBufRead, AsyncReadExt, TryStreamExt};
use http::{Method, Request};
use http_body_util::BodyExt;
use kube::Client;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use crate::collection::{Collection, ObjectList, PAGE_SIZE};
use crate::error::{ApiError, classify, refusal, root_cause};
use crate::json_parts::{field, parts};
use crate::lenient::{Lenient, text_of};
use crate::outage::Outage;
use crate::retries::Retries;

/// How long an answer may take. The API server itself gives up after a minute.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The longest answer, in bytes. Kubernetes stores objects of 3 MiB at most, which can be six times as long in JSON.
const ANSWER_LEN_MAX: usize = 32 << 20;

/// A client of the API server. Clones share one connection.
#[derive(Clone)]
pub struct KubernetesApi {
    client: Client,
    pub(crate) outage: Arc<Outage>,
    /// How long a request is repeated after transient errors.
    retry_limit: Duration,
}

impl std::fmt::Debug for KubernetesApi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KubernetesApi")
    }
}

impl KubernetesApi {
    pub(crate) fn new(client: Client) -> Self {
        Self { client, outage: Arc::default(), retry_limit: Duration::ZERO }
    }

    /// A client that repeats each request after transient errors for up to `limit`, and then returns the last error.
    /// `Duration::MAX` never gives up. A write may take effect twice.
    #[must_use]
    pub fn retrying(&self, limit: Duration) -> Self {
        Self { retry_limit: limit, ..self.clone() }
    }

    /// The answer of a starting process to its readiness probe, with the most recent transient error.
    pub fn waiting_message(&self) -> String {
        let error = self.outage.last_error().map(|error| format!(" (last error: {error})"));
        format!("waiting for the Kubernetes API server{}", error.unwrap_or_default())
    }

    /// Describes the watch that has been interrupted longest, unless all watches of this client work.
    pub fn stalled_watch(&self) -> Option<String> {
        self.outage.stalled_watch()
    }

    /// Whether the API server, or its etcd, is failing as a whole.
    pub async fn is_failing(&self) -> bool {
        self.fetch(Method::GET, "/readyz", "", &Value::Null).await.is_err_and(|error| error.is_transient())
    }

    /// Reads the object at a path.
    ///
    /// # Errors
    /// When there is none, or it cannot be read.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        self.send(Method::GET, path, "", &Value::Null).await
    }

    /// Reads the object at a path; `None` when there is none, or when no object can have such a path.
    ///
    /// # Errors
    /// When it is not known whether there is one.
    pub async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, ApiError> {
        if !path.split('/').skip(1).all(crate::is_object_name) {
            return Ok(None);
        }
        match self.get(path).await {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(Some),
        }
    }

    /// Creates an object at the path of its collection, and gives it as it is stored.
    ///
    /// # Errors
    /// When it exists, or is refused.
    pub async fn create<T: DeserializeOwned>(&self, path: &str, object: &Value) -> Result<T, ApiError> {
        self.send(Method::POST, path, "application/json", object).await
    }

    /// Replaces an object, and gives it as it is stored.
    ///
    /// # Errors
    /// When it has another resource version than the new one says, does not exist, or is refused.
    pub async fn replace<T: DeserializeOwned>(&self, path: &str, object: &Value) -> Result<T, ApiError> {
        self.send(Method::PUT, path, "application/json", object).await
    }

    /// Changes an object by the operations of a JSON patch, and gives it as it is stored.
    ///
    /// # Errors
    /// When an operation cannot be done, or the result is refused.
    pub async fn patch<T: DeserializeOwned>(&self, path: &str, operations: &Value) -> Result<T, ApiError> {
        self.send(Method::PATCH, path, "application/json-patch+json", operations).await
    }

    /// Changes the fields of an object that `changes` has; `null` removes one.
    ///
    /// # Errors
    /// When the result is refused.
    pub async fn merge<T: DeserializeOwned>(&self, path: &str, changes: &Value) -> Result<T, ApiError> {
        self.send(Method::PATCH, path, "application/merge-patch+json", changes).await
    }

    /// Creates or updates an object by server-side apply. `manager` takes over the fields that others own.
    ///
    /// # Errors
    /// When the result is refused.
    pub async fn apply(&self, path: &str, manager: &str, object: &Value) -> Result<(), ApiError> {
        let path = format!("{path}?fieldManager={manager}&force=true");
        self.send::<IgnoredAny>(Method::PATCH, &path, "application/apply-patch+yaml", object).await.map(drop)
    }

    /// Deletes an object, if it is still the one that `preconditions` describe (`uid`, `resourceVersion`). What it owns is
    /// deleted later by Kubernetes. The answer is the object when somebody still has to clean up, otherwise a status.
    ///
    /// # Errors
    /// When there is none, or another one.
    pub async fn delete(&self, path: &str, preconditions: Value) -> Result<Value, ApiError> {
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": "Background",
            "preconditions": preconditions,
        });
        self.send(Method::DELETE, path, "application/json", &options).await
    }

    /// Reads a whole collection, as it was at one moment of this call.
    ///
    /// # Errors
    /// When the collection does not exist, or may not be read.
    pub async fn list<T: DeserializeOwned>(&self, collection: &Collection) -> Result<ObjectList<T>, ApiError> {
        self.list_admitted(collection, |_| true).await
    }

    /// The same without the objects whose text `admits` refuses.
    pub(crate) async fn list_admitted<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        admits: fn(&str) -> bool,
    ) -> Result<ObjectList<T>, ApiError> {
        let mut all = ObjectList::default();
        let mut page_size = PAGE_SIZE;
        let mut retries = Retries::new(self.retry_limit);
        loop {
            let path = collection.list_path(&all.metadata.next, page_size);
            let text = match self.fetch(Method::GET, &path, "", &Value::Null).await {
                // The rest of the list is as old as its beginning, and was forgotten in the meantime.
                Err(error) if error.is_expired() && !all.metadata.next.is_empty() => {
                    all = ObjectList::default();
                    continue;
                }
                // Users can store objects that are too large for a whole page.
                Err(ApiError::NoAnswer(_)) if page_size > 1 => {
                    page_size = page_size.div_ceil(16);
                    continue;
                }
                Err(error) => {
                    retries.pause_after(error).await?;
                    continue;
                }
                Ok(page) => page,
            };
            retries = Retries::new(self.retry_limit);
            // Few requests fail if the next objects are as large as these.
            if text.len() < ANSWER_LEN_MAX / 4 {
                page_size = PAGE_SIZE.min(2 * page_size);
            }
            let page: ObjectList<IgnoredAny> =
                serde_json::from_str(&text).map_err(|error| ApiError::NoAnswer(format!("{path}: {error}")))?;
            all.items.extend(parts(field(&text, "items")).filter_map(|item| Lenient::parse(item, admits).read()));
            all.metadata = page.metadata;
            if all.metadata.next.is_empty() {
                return Ok(all);
            }
        }
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        media_type: &'static str,
        body: &Value,
    ) -> Result<T, ApiError> {
        let mut retries = Retries::new(self.retry_limit);
        let text = loop {
            match self.fetch(method.clone(), path, media_type, body).await {
                Ok(text) => break text,
                Err(error) => retries.pause_after(error).await?,
            }
        };
        Lenient::parse(&text, |_| true)
            .read()
            .ok_or_else(|| ApiError::NoAnswer(format!("{path}: the answer cannot be read")))
    }

    /// The text of an answer.
    async fn fetch(
        &self,
        method: Method,
        path: &str,
        media_type: &'static str,
        body: &Value,
    ) -> Result<String, ApiError> {
        let mut request = Request::builder().method(method).uri(path);
        if !media_type.is_empty() {
            request = request.header(http::header::CONTENT_TYPE, media_type);
        }
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let request = request.body(body).map_err(|error| ApiError::NotSent(error.to_string()))?;
        let read = async {
            let mut answer = Vec::new();
            let read = self.open(request).await?.take(ANSWER_LEN_MAX as u64).read_to_end(&mut answer).await;
            read.map(|_| answer).map_err(|error| ApiError::NoAnswer(root_cause(&error)))
        };
        let answer = self.in_time(Box::pin(read)).await?;
        if answer.len() == ANSWER_LEN_MAX {
            return Err(ApiError::NoAnswer(format!("{path}: the answer is too long")));
        }
        Ok(text_of(answer))
    }

    /// Sends a request, and returns the body of a successful answer.
    pub(crate) async fn open(&self, request: Request<Vec<u8>>) -> Result<impl AsyncBufRead + Unpin + use<>, ApiError> {
        let method = request.method().to_string();
        let answer = self.client.send(request.map(Into::into)).await;
        let code = answer.as_ref().map_or_else(|_| "<error>".to_owned(), |answer| answer.status().as_str().to_owned());
        metrics::counter!("rest_client_requests_total", "code" => code, "method" => method).increment(1);
        let (head, body) = answer.map_err(classify)?.into_parts();
        if head.status.as_u16() >= 400 {
            return Err(refusal(&head, &body.collect_bytes().await.unwrap_or_default()));
        }
        Ok(Box::pin(body.into_data_stream().map_err(std::io::Error::other)).into_async_read())
    }

    /// Limits the time of a request, and notes whether the API server answered.
    pub(crate) async fn in_time<T>(&self, request: impl Future<Output = Result<T, ApiError>>) -> Result<T, ApiError> {
        let late = |_| Err(ApiError::NoAnswer(format!("none within {} s", REQUEST_TIMEOUT.as_secs())));
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(late);
        match &answer {
            Err(error) if error.is_transient() => self.outage.failed(error),
            _ => self.outage.answered(),
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use kube::client::Body;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_transient_errors_are_retried_and_not_before_retry_after() {
        for (codes, succeeds, seconds) in [
            (&[429, 500, 504, 200][..], true, 9..11),
            (&[503, 403, 200], true, 6..7),
            (&[403, 200], false, 0..1),
            (&[404, 200], false, 0..1),
            (&[429; 30], false, 40..61),
        ] {
            let mut left = codes.iter();
            let server = tower::service_fn(move |_: Request<Body>| {
                let response = http::Response::builder().status(*left.next().unwrap()).header("retry-after", "3");
                std::future::ready(response.body(Body::from(b"1".to_vec())))
            });
            let api = KubernetesApi::new(Client::new(server, "default")).retrying(Duration::from_secs(60));
            let began = tokio::time::Instant::now();
            assert_eq!(api.get::<u8>("/version").await.is_ok(), succeeds, "{codes:?}");
            assert!(seconds.contains(&began.elapsed().as_secs()), "{codes:?}: {:?}", began.elapsed());
        }
    }

    #[tokio::test]
    async fn large_objects_are_listed_in_small_pages() {
        let server = tower::service_fn(|request: Request<Body>| async move {
            let is_small = request.uri().query() == Some("limit=2");
            let padding = if is_small { String::new() } else { " ".repeat(ANSWER_LEN_MAX) };
            let page = padding + &json!({"metadata": {}, "items": [is_small]}).to_string();
            Ok::<_, std::convert::Infallible>(http::Response::new(Body::from(page.into_bytes())))
        });
        let api = KubernetesApi::new(Client::new(server, "default"));
        assert_eq!(api.list::<bool>(&Collection::new("/api/v1/pods")).await.unwrap().items, [true]);
    }

    #[tokio::test]
    async fn pages_of_large_objects_do_not_grow_until_they_fail() {
        let (sender, limits) = std::sync::mpsc::channel();
        let server = tower::service_fn(move |request: Request<Body>| {
            let query = request.uri().query().unwrap().to_owned();
            let (limit, number) =
                query["limit=".len()..].split_once("&continue=").unwrap_or((&query["limit=".len()..], ""));
            sender.send(limit.parse::<usize>().unwrap()).unwrap();
            let len = if limit == "2" { ANSWER_LEN_MAX / 3 } else { ANSWER_LEN_MAX };
            let next = if number.len() < 2 { format!("{number}1") } else { String::new() };
            let page = " ".repeat(len) + &json!({"metadata": {"continue": next}}).to_string();
            async { Ok::<_, std::convert::Infallible>(http::Response::new(Body::from(page.into_bytes()))) }
        });
        KubernetesApi::new(Client::new(server, "default"))
            .list::<bool>(&Collection::new("/api/v1/pods"))
            .await
            .unwrap();
        assert_eq!(limits.try_iter().collect::<Vec<_>>(), [500, 32, 2, 2, 2]);
    }
}
