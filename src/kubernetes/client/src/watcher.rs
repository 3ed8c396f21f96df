//! Watches a collection: a list first, then every change.
//!
//! The watcher of kube-runtime is not used, because one object can stop it. Its list fails as a whole on bytes that are not
//! UTF-8, and after an event that the API server cannot encode it resumes at that same event instead of listing again.

use std::time::Duration;

use background::Backoff;
use futures::stream::BoxStream;
use futures::{AsyncBufRead, AsyncBufReadExt, StreamExt};
use http::Request;
use http::header::ACCEPT_ENCODING;
use kube::core::WatchEvent as RawEvent;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::time::Instant;

use crate::api::KubernetesApi;
use crate::collection::{Collection, ObjectList};
use crate::error::ApiError;
use crate::json_parts::field;
use crate::lenient::Lenient::{self, Read, Unreadable};
use crate::lenient::text_of;
use crate::outage::{Outage, WatchHealth};
use crate::retries::API_BACKOFF;

/// A watch that ends earlier without a change did not work.
const SHORTEST_WATCH: Duration = Duration::from_secs(10);
/// The API server ends each watch within five minutes. An older one is stuck in a proxy, and is opened again.
const LONGEST_WATCH: Duration = Duration::from_secs(330);

/// An object that can be followed.
pub trait Watched: DeserializeOwned + Clone + Send + 'static {
    /// Its resource version.
    fn resource_version(&self) -> &str;

    /// Whether an object with this JSON is read. Others count as deleted.
    fn admits(_json: &str) -> bool {
        true
    }
}

/// A change of a watched collection.
#[derive(Clone, Debug)]
pub enum WatchEvent<T> {
    /// All objects. Earlier objects that are not in the list were deleted.
    Relisted(ObjectList<T>),
    /// An object was created or updated.
    Applied(T),
    /// An object was deleted. This is its last state.
    Deleted(T),
}

/// Watches a collection. After an error it resumes at the last resource version, or lists again if that has expired.
pub struct Watcher<T> {
    api: KubernetesApi,
    collection: Collection,
    phase: Phase<T>,
    backoff: Backoff,
    health: WatchHealth,
    /// The last refusal that was logged.
    refusal: Option<String>,
}

enum Phase<T> {
    /// A list is needed.
    Unknown,
    /// Everything up to this version was told.
    Known(String),
    /// Changes after this version are on their way.
    Following { version: String, events: Events<T>, began: Instant, is_quiet: bool },
}

type Events<T> = BoxStream<'static, Result<RawEvent<Lenient<T>>, serde_json::Error>>;

/// One event for each line. They end with the connection, also within a line.
fn events<T: Watched>(body: impl AsyncBufRead + Unpin + Send + 'static) -> Events<T> {
    let next = async |mut body: Box<dyn AsyncBufRead + Unpin + Send>| {
        let mut line = Vec::new();
        body.read_until(b'\n', &mut line).await.ok()?;
        line.ends_with(b"\n").then(|| (event(&text_of(line)), body))
    };
    futures::stream::unfold(Box::new(body) as Box<_>, next).boxed()
}

fn event<T: Watched>(line: &str) -> Result<RawEvent<Lenient<T>>, serde_json::Error> {
    let object = || Lenient::parse(field(line, "object"), T::admits);
    Ok(match serde_json::from_str(line)? {
        RawEvent::Added(IgnoredAny) => RawEvent::Added(object()),
        RawEvent::Modified(IgnoredAny) => RawEvent::Modified(object()),
        RawEvent::Deleted(IgnoredAny) => RawEvent::Deleted(object()),
        RawEvent::Bookmark(bookmark) => RawEvent::Bookmark(bookmark),
        RawEvent::Error(status) => RawEvent::Error(status),
    })
}

impl<T: Watched> Watcher<T> {
    /// Begins with everything that there is.
    pub fn new(api: KubernetesApi, collection: Collection) -> Self {
        // A long list continues at the page that failed.
        let api = api.retrying(Duration::MAX);
        let health = api.outage.register(&collection.path);
        Self { api, collection, phase: Phase::Unknown, backoff: API_BACKOFF, health, refusal: None }
    }

    /// Begins with the changes after a list that somebody has read.
    pub fn after(api: KubernetesApi, collection: Collection, resource_version: String) -> Self {
        Self { phase: Phase::Known(resource_version), ..Self::new(api, collection) }
    }

    /// Watches a collection that the client may have no right to read. Its failures are not reported as an outage.
    pub fn optional(api: KubernetesApi, collection: Collection) -> Self {
        Self { health: Outage::default().register(&collection.path), ..Self::new(api, collection) }
    }

    /// What becomes known next. Cancel-safe, but a request that was under way is begun again.
    pub async fn next(&mut self) -> WatchEvent<T> {
        loop {
            match self.advance().await {
                Ok(event) => return event,
                Err(error) => self.recover(&error).await,
            }
        }
    }

    /// The same, but `None` if listing or watching is forbidden. The next call starts with a list, without a pause.
    pub async fn next_if_allowed(&mut self) -> Option<WatchEvent<T>> {
        loop {
            match self.advance().await {
                Ok(event) => return Some(event),
                Err(error) if error.status().is_some_and(|status| status.is_forbidden()) => {
                    self.phase = Phase::Unknown;
                    return None;
                }
                Err(error) => self.recover(&error).await,
            }
        }
    }

    async fn advance(&mut self) -> Result<WatchEvent<T>, ApiError> {
        loop {
            match &mut self.phase {
                Phase::Unknown => return self.list().await,
                Phase::Known(version) => {
                    let version = version.clone();
                    self.follow(version).await?;
                }
                Phase::Following { .. } => {
                    if let Some(event) = self.event().await? {
                        return Ok(event);
                    }
                }
            }
        }
    }

    async fn list(&mut self) -> Result<WatchEvent<T>, ApiError> {
        let list = self.api.list_admitted(&self.collection, T::admits).await?;
        self.succeeded();
        self.phase = Phase::Known(list.metadata.resource_version.clone());
        Ok(WatchEvent::Relisted(list))
    }

    async fn follow(&mut self, version: String) -> Result<(), ApiError> {
        // Kubernetes compresses each event by itself, and the client would unpack only the first one.
        let request =
            Request::get(self.collection.watch_path(&version)).header(ACCEPT_ENCODING, "identity").body(Vec::new());
        let request = request.map_err(|error| ApiError::NotSent(error.to_string()))?;
        let events = events(self.api.in_time(Box::pin(self.api.open(request))).await?);
        let events = events.take_until(tokio::time::sleep(LONGEST_WATCH)).boxed();
        self.health.established();
        self.phase = Phase::Following { version, events, began: Instant::now(), is_quiet: true };
        Ok(())
    }

    /// The next event; `None` when it tells nothing, or when the watch has ended.
    async fn event(&mut self) -> Result<Option<WatchEvent<T>>, ApiError> {
        let Phase::Following { version, events, began, is_quiet } = &mut self.phase else { return Ok(None) };
        let event = match events.next().await {
            Some(Ok(event)) => event,
            // The text of the error can quote a Secret.
            Some(Err(_)) => return Err(self.start_over("an event cannot be read")),
            // An API server ends the watch if it cannot encode the next event. Users can store such objects.
            None if *is_quiet && began.elapsed() < SHORTEST_WATCH => {
                return Err(self.start_over("the watch ended at once"));
            }
            None => {
                self.phase = Phase::Known(std::mem::take(version));
                self.health.interrupted(None);
                return Ok(None);
            }
        };
        *is_quiet = false;
        let event = match event {
            RawEvent::Added(Read(object)) | RawEvent::Modified(Read(object)) => WatchEvent::Applied(object),
            RawEvent::Deleted(Read(object)) => WatchEvent::Deleted(object),
            // A list would not have it either.
            RawEvent::Added(Unreadable(stub))
            | RawEvent::Modified(Unreadable(stub))
            | RawEvent::Deleted(Unreadable(stub)) => {
                let Ok(object) = serde_json::from_value(stub) else { return Ok(None) };
                WatchEvent::Deleted(object)
            }
            RawEvent::Bookmark(bookmark) => {
                *version = bookmark.metadata.resource_version;
                self.succeeded();
                return Ok(None);
            }
            RawEvent::Error(status) if status.code == 500 => return Err(self.start_over("the watch failed")),
            RawEvent::Error(status) => return Err(ApiError::Refused(status)),
        };
        if let WatchEvent::Applied(object) | WatchEvent::Deleted(object) = &event {
            object.resource_version().clone_into(version);
        }
        self.succeeded();
        Ok(Some(event))
    }

    /// Goes on with a list, because the same watch would fail at the same event again.
    fn start_over(&mut self, why: &str) -> ApiError {
        tracing::warn!(
            path = self.collection.path,
            why,
            "could not follow a collection, reading all its objects again"
        );
        self.phase = Phase::Unknown;
        ApiError::NoAnswer(why.to_owned())
    }

    fn succeeded(&mut self) {
        self.backoff.reset();
        if self.refusal.take().is_some() {
            tracing::info!(path = self.collection.path, "the API server answers for this collection again");
        }
    }

    /// Decides where to resume after an error, and waits.
    async fn recover(&mut self, error: &ApiError) {
        self.health.interrupted(Some(error));
        let version = match &mut self.phase {
            Phase::Unknown => None,
            Phase::Known(version) | Phase::Following { version, .. } => Some(std::mem::take(version)),
        };
        self.phase = version.filter(|_| !error.is_expired()).map_or(Phase::Unknown, Phase::Known);
        if error.is_expired() {
            tracing::debug!(path = self.collection.path, "the API server forgot old changes, reading all objects");
            return;
        }
        if let ApiError::Refused(status) = error
            && !error.is_transient()
            && self.refusal.as_ref() != Some(&status.message)
        {
            let path = &self.collection.path;
            tracing::warn!(
                path,
                reason = status.message,
                "could not read or watch a collection of the API server, will retry"
            );
            self.refusal = Some(status.message.clone());
        }
        tokio::time::sleep(self.backoff.next_pause_after(error.retry_after())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Watched for String {
        fn resource_version(&self) -> &str {
            self
        }
    }

    #[test]
    fn an_event_with_a_deep_object_is_read() {
        #[derive(Clone, serde::Deserialize)]
        struct Object {
            port: u16,
            #[serde(rename = "spec")]
            _spec: serde_json::Value,
        }
        impl Watched for Object {
            fn resource_version(&self) -> &str {
                ""
            }
        }
        let deep = format!(r#"{{"port": 1, "spec": {}{}}}"#, "[".repeat(9000), "]".repeat(9000));
        let event = event(&format!(r#"{{"type": "ADDED", "object": {deep}}}"#));
        assert!(matches!(event, Ok(RawEvent::Added(Lenient::Read(Object { port: 1, .. })))));
    }

    #[test]
    fn bytes_that_are_not_utf_8_stop_no_watch() {
        let event = |object: &[u8]| [br#"{"type": "ADDED", "object": ""#, object, b"\"}\n"].concat();
        let body = futures::io::Cursor::new([event(b"\xff"), event(b"next"), b"{\"type".to_vec()].concat());
        let added = futures::executor::block_on_stream(events::<String>(body)).map(|event| match event {
            Ok(RawEvent::Added(object)) => object.read(),
            _ => None,
        });
        assert_eq!(added.collect::<Vec<_>>(), [Some("?".to_owned()), Some("next".to_owned())]);
    }

    #[tokio::test]
    async fn no_event_stops_a_collection_from_being_followed() {
        for failing_watch in ["", "no event\n", "{\"type\": \"ERROR\", \"object\": {\"code\": 500}}\n"] {
            let server = tower::service_fn(move |request: Request<kube::client::Body>| async move {
                let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
                let body = if is_watch { failing_watch } else { r#"{"metadata": {}, "items": ["new"]}"# };
                Ok::<_, std::convert::Infallible>(http::Response::new(kube::client::Body::from(
                    body.as_bytes().to_vec(),
                )))
            });
            let api = KubernetesApi::new(kube::Client::new(server, "default"));
            let mut watcher = Watcher::<String>::after(api, Collection::new("/api/v1/pods"), "1".to_owned());
            let event = tokio::time::timeout(Duration::from_secs(30), watcher.next()).await.unwrap();
            assert!(matches!(event, WatchEvent::Relisted(list) if list.items == ["new"]));
        }
    }
}
