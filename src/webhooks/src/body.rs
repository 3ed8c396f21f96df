//! Bodies of requests. Nobody authenticates here, so strangers in the cluster get little memory and time.

use std::sync::LazyLock;
use std::time::Duration;

use axum::body::{Body, Bytes};
use http_server::{BodyFault, read_body};
use kubernetes::admission::{AdmissionRequest, Refusal};
use kubernetes::objects::escapes_len;
use limits::{Client, OpenCall, OpenCalls, Share, Shares, SharesByKey, parsed_json_len};
use model::registry::{MESH_METRIC, MESH_PROXY_PATCH};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::OwnedSemaphorePermit;

/// Bodies up to this size, in bytes, are read at once: nearly all of them.
const SMALL_LEN_MAX: usize = 256 << 10;
/// The most bytes of a body: the old and the new object, of which the API server takes 3 MiB each.
const LEN_MAX: usize = 7 << 20;
/// How many larger ones are read from one address at the same time.
const LARGE_AT_ONCE: usize = 2;
/// How long a body may take.
const TIMEOUT: Duration = Duration::from_secs(5);

static LARGE: Shares<LARGE_AT_ONCE> = Shares::for_addresses(3);

/// The memory for the parsed reviews of one address that wait for their answers, in bytes.
static PARSED: Shares<{ PARSED_LEN_MAX as usize }> = Shares::for_addresses(3);
/// The same for slow reviews, and for those that need more than a namespace has. One of them can take all of it.
static PARSED_OF_SLOW: Shares<{ PARSED_LEN_MAX as usize }> = Shares::for_addresses(3);
const PARSED_LEN_MAX: u32 = 16 << 20;
/// What each review counts at least. That limits the questions to the API server to 32 at a time for an address.
const PARSED_LEN_MIN: u32 = 512 << 10;

/// How often the texts of a review are copied while it is answered.
const COPIES: usize = 3;

/// All real reviews come from the few addresses of API servers. So one namespace has only a part of the memory of an address, or
/// one review, and its further ones wait behind its own.
static PARSED_OF_NAMESPACES: SharesByKey<String, { NAMESPACE_LEN_MAX as usize }> = SharesByKey::new();
const NAMESPACE_LEN_MAX: u32 = 4 << 20;
/// How many small and large reviews of a namespace are open at an address. Each has one of its connections.
static OPEN_SMALL: LazyLock<OpenCalls> = LazyLock::new(|| OpenCalls::at_most(64));
static OPEN_LARGE: LazyLock<OpenCalls> = LazyLock::new(|| OpenCalls::at_most(4));

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the review is longer than {LEN_MAX} bytes")]
    TooLong,
    #[error("the review has too many fields and items")]
    TooManyValues,
    #[error("the review did not come within {TIMEOUT:?}")]
    Late,
    #[error("the review is incomplete")]
    Broken,
    #[error("too many objects of this namespace wait for their review, try again later")]
    Busy,
}

/// What is reserved for parsing and answering a review.
pub(crate) struct Reserved {
    _open: OpenCall,
    _of_namespace: Option<OwnedSemaphorePermit>,
    _of_address: Share,
}

/// Reads the body of a request.
pub(crate) async fn read(client: &Client, length: Option<usize>, body: Body) -> Result<(Bytes, Reserved), BodyError> {
    let read = async {
        let body = if length.is_some_and(|length| length <= SMALL_LEN_MAX) {
            // When too many others are read, the oldest of them ends.
            client.first_message(collect(body, SMALL_LEN_MAX)).await.map_err(|_| BodyError::Late)??
        } else {
            let _place = LARGE.take(client, 1).await;
            collect(body, LEN_MAX).await?
        };
        let reserved = reserve(client, &body).await?;
        Ok((body, reserved))
    };
    if length.is_some_and(|length| length > LEN_MAX) {
        return Err(BodyError::TooLong);
    }
    tokio::time::timeout(TIMEOUT, read).await.map_err(|_| BodyError::Late)?
}

async fn collect(body: Body, len_max: usize) -> Result<Bytes, BodyError> {
    read_body(body, len_max).await.map_err(|fault| match fault {
        BodyFault::TooLong(_) => BodyError::TooLong,
        BodyFault::Broken(_) => BodyError::Broken,
    })
}

async fn reserve(client: &Client, body: &[u8]) -> Result<Reserved, BodyError> {
    let parsed_len = Some(parsed_json_len(body)).filter(|len| *len <= PARSED_LEN_MAX as usize);
    let len = parsed_len.ok_or(BodyError::TooManyValues)? + COPIES * body.len();
    let len = u32::try_from(len).unwrap_or(u32::MAX).clamp(PARSED_LEN_MIN, PARSED_LEN_MAX);
    let head = head_of(body);
    let is_slow = head.as_ref().is_none_or(|head| is_slow(body.len(), &head.kind.kind));
    // A namespace has one slow review at a time.
    let len = if is_slow { len.max(NAMESPACE_LEN_MAX) } else { len };
    let sender = format!("{} {:.63}", client.address(), head.unwrap_or_default().namespace);
    let open = if body.len() <= SMALL_LEN_MAX { &OPEN_SMALL } else { &OPEN_LARGE };
    let open = open.open(&sender).ok_or(BodyError::Busy)?;
    let _waiting = client.reserve(body.len());
    // The semaphore is never closed.
    let of_namespace = PARSED_OF_NAMESPACES.of(&sender).acquire_many_owned(len.min(NAMESPACE_LEN_MAX)).await.ok();
    let of_address = if len >= NAMESPACE_LEN_MAX { &PARSED_OF_SLOW } else { &PARSED };
    Ok(Reserved { _open: open, _of_namespace: of_namespace, _of_address: of_address.take(client, len).await })
}

/// Refuses an object that grows beyond half of a review, less what the control plane adds to it. Later reviews could not be read, so
/// nobody could change or delete it.
pub(crate) fn check_room(request: &AdmissionRequest) -> Result<(), Refusal> {
    const OBJECT_LEN_MAX: usize = PARSED_LEN_MAX as usize / 2 - (1 << 20);
    let len = |object: &Value| {
        let text = object.to_string();
        parsed_json_len(text.as_bytes()) + escapes_len(&text)
    };
    let new = len(&request.object);
    if new > OBJECT_LEN_MAX && new > len(&request.old_object) {
        return Err(Refusal::Denied("the object has too many fields and items: divide it into several".to_owned()));
    }
    Ok(())
}

/// Whether a review of this length and kind can take long to check. Others do not wait for such reviews.
pub(crate) fn is_slow(len: usize, kind: &str) -> bool {
    len > SMALL_LEN_MAX || [MESH_PROXY_PATCH.name, MESH_METRIC.name].contains(&kind)
}

/// What is read of a review before it has its memory.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Head {
    namespace: String,
    kind: HeadKind,
}

#[derive(Default, Deserialize)]
struct HeadKind {
    kind: String,
}

fn head_of(body: &[u8]) -> Option<Head> {
    #[derive(Deserialize)]
    struct Review {
        request: Head,
    }
    serde_json::from_slice::<Review>(body).ok().map(|review| review.request)
}

#[cfg(test)]
mod tests {
    use futures::poll;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn reviews_of_one_namespace_keep_no_others_waiting() {
        let review = |namespace, items| json!({"request": {"namespace": namespace, "object": vec![json!({}); items]}});
        let (client, evil) = (Client::default(), review("evil", 20_000).to_string());
        let _answered = reserve(&client, evil.as_bytes()).await.unwrap();
        let mut waiting: Vec<_> = (1..64).map(|_| Box::pin(reserve(&client, evil.as_bytes()))).collect();
        for review in &mut waiting {
            assert!(poll!(review).is_pending());
        }
        assert!(matches!(reserve(&client, evil.as_bytes()).await, Err(BodyError::Busy)));
        let of_shop = review("shop", 10).to_string();
        assert!(poll!(Box::pin(reserve(&client, of_shop.as_bytes()))).is_ready());
        drop((_answered, waiting));
        let longest = json!({"request": {"namespace": "evil", "object": "a".repeat(6 << 20)}}).to_string();
        let _answered = reserve(&client, longest.as_bytes()).await.unwrap();
        assert!(poll!(Box::pin(reserve(&client, of_shop.as_bytes()))).is_ready());
    }

    #[tokio::test]
    async fn slow_reviews_from_many_addresses_keep_no_pod_waiting() {
        let review =
            |namespace: usize, kind| json!({"request": {"namespace": namespace.to_string(), "kind": {"kind": kind}}});
        let gate = limits::Gate::new("test", limits::GateLimits::default());
        let [api_server, strangers @ ..] = [1, 2, 3, 4, 5].map(|last| gate.admit((), [10, 0, 0, last].into()).unwrap());
        let patches: Vec<_> = (0..32).map(|namespace| review(namespace, "MeshProxyPatch").to_string()).collect();
        let mut flood = Vec::new();
        for (stranger, patch) in
            strangers.iter().flat_map(|stranger| patches.iter().map(move |patch| (stranger, patch)))
        {
            let mut waiting = Box::pin(tokio::task::unconstrained(reserve(stranger.client(), patch.as_bytes())));
            flood.push((poll!(&mut waiting), waiting));
        }
        let pod = review(0, "Pod").to_string();
        assert!(poll!(Box::pin(reserve(api_server.client(), pod.as_bytes()))).is_ready());
    }
}
