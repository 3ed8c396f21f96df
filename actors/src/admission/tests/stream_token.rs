//! Tests when a stream ends because of its token. Tokio's clock is paused, and advances as soon as all tasks are idle.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use tokio::time::{Instant, sleep};

use super::*;
use crate::admission::stream_token::StreamToken;

const HOUR: Duration = Duration::from_hours(1);
const GRACE_PERIOD: Duration = Duration::from_hours(48);

/// Creates a test fixture whose token expires in an hour or, with `is_expired`, expired an hour ago.
async fn world(is_expired: bool) -> World {
    let settings = ActorSettings { expired_token_grace_period: Some(GRACE_PERIOD), ..ActorSettings::default() };
    let age = SignedDuration::from_hours(if is_expired { 2 } else { 0 });
    World::with_token_of(clock::now() - age, settings).await
}

impl World {
    fn stream_token(&self) -> StreamToken {
        StreamToken { id: ProxyId::parse(WEB).unwrap(), token: self.token() }
    }

    /// Runs `events` while a stream is open. Returns why the stream ended and after how long, or `None` if it stayed open.
    async fn end_during(&self, events: impl Future<Output = ()>) -> Option<(String, Duration)> {
        let token = self.stream_token();
        let started = Instant::now();
        tokio::select! {
            biased;
            error = token.end(&self.shared) => Some((error.to_string(), started.elapsed())),
            () = follow_token_secrets(Arc::clone(&self.shared)) => unreachable!("the store does not stop"),
            () = events => None,
        }
    }

    /// Like `end_during`, but runs a single event after one minute. The returned duration is measured from that event.
    async fn end_after(&self, event: impl Future<Output = ()>) -> Option<(String, Duration)> {
        let events = async {
            sleep(Duration::from_secs(60)).await;
            event.await;
            sleep(HOUR / 2).await;
        };
        self.end_during(events).await.map(|(why, after)| (why, after - Duration::from_secs(60)))
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_whose_token_was_revoked_before_it_began_ends_at_once() {
    let world = world(false).await;
    world.revoke().await;
    // No task watches the Secrets here, so the stream must detect the revocation without a change notification.
    let end = world.stream_token().end(&world.shared).now_or_never().unwrap();
    assert_eq!(end.to_string(), "authentication failed: token is revoked");
}

#[tokio::test(start_paused = true)]
async fn who_withdraws_a_token_ends_its_streams_even_after_it_has_expired() {
    for is_expired in [false, true] {
        let world = world(is_expired).await;
        let (why, after) = world.end_after(world.delete(SECRET, SIGNING_KEY)).await.unwrap();
        assert!(why.contains("there is no signing key with KID 1") && after.as_secs() == 10, "{why} after {after:?}");
        world.put_secret(SIGNING_KEY, world.signing_key.as_bytes()).await;
        let other = RsaPrivateKey::generate().unwrap().to_pem().unwrap();
        let (why, after) = world.end_after(world.put_secret(SIGNING_KEY, other.as_bytes())).await.unwrap();
        assert!(why.contains("signature is invalid") && after.is_zero(), "{why} after {after:?}");
        world.put_secret(SIGNING_KEY, world.signing_key.as_bytes()).await;
        let (why, after) = world.end_after(world.revoke()).await.unwrap();
        assert_eq!((&*why, after), ("authentication failed: token is revoked", Duration::ZERO));
    }
}

#[tokio::test(start_paused = true)]
async fn mistakes_with_a_signing_key_do_not_end_the_streams_of_a_mesh() {
    let world = world(false).await;
    let replaced = async {
        world.delete(SECRET, SIGNING_KEY).await;
        sleep(Duration::from_secs(5)).await;
        world.put_secret(SIGNING_KEY, world.signing_key.as_bytes()).await;
    };
    assert_eq!(world.end_after(replaced).await, None);
    assert_eq!(world.end_after(world.put_secret(SIGNING_KEY, b"no key")).await, None);
}

#[tokio::test(start_paused = true)]
async fn streams_outlive_their_expired_token_for_a_while_and_only_those_of_one_proxy_end_together() {
    for (is_expired, valid_for) in [(false, HOUR), (true, Duration::ZERO)] {
        let world = world(is_expired).await;
        let mut ends = Vec::new();
        for stream in 0..20 {
            let id = ProxyId::parse(&format!("{WEB}-{}", stream / 2)).unwrap();
            let started = Instant::now();
            let why = StreamToken { id, token: world.token() }.end(&world.shared).await.to_string();
            assert!(why.contains("token is expired"), "{why}");
            ends.push(started.elapsed());
        }
        assert!(ends.chunks(2).all(|pair| pair[0].abs_diff(pair[1]) < Duration::from_mins(1)), "{ends:?}");
        ends.sort();
        let second = Duration::from_secs(1);
        assert!(ends[0] + second >= valid_for + GRACE_PERIOD / 2, "{ends:?}");
        assert!(ends[19] <= valid_for + GRACE_PERIOD + second, "{ends:?}");
        assert!(ends[19] - ends[0] > HOUR, "{ends:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_grace_period_streams_outlive_their_expired_token_as_with_kuma() {
    let settings = ActorSettings { expired_token_grace_period: None, ..ActorSettings::default() };
    let world = World::with_token_of(clock::now(), settings).await;
    assert_eq!(world.end_during(sleep(HOUR * 24 * 365)).await, None);
}

/// A fake Kubernetes API server that is unavailable for the first TokenReview, and returns the given result for all later ones.
#[derive(Debug)]
struct Cluster(Result<ReviewedAccount, ReviewError>, AtomicBool);

#[async_trait::async_trait]
impl TokenReviewer for Cluster {
    async fn review(&self, _: &str, _: Timestamp) -> Result<ReviewedAccount, ReviewError> {
        if self.1.swap(true, Ordering::Relaxed) { self.0.clone() } else { Err(ReviewError::Unavailable(String::new())) }
    }
}

#[tokio::test(start_paused = true)]
async fn the_stream_of_a_pod_ends_when_the_cluster_refuses_its_token() {
    let account = ReviewedAccount { namespace: "shop".to_owned(), name: "web".to_owned(), pod: None };
    for (answer, ends) in [
        (Ok(account), false),
        (Err(ReviewError::Unavailable(String::new())), false),
        (Err(ReviewError::Refused(String::new())), true),
    ] {
        let authentication = Authentication::ServiceAccount(Arc::new(Cluster(answer, AtomicBool::new(false))));
        let world =
            World::with_token_of(clock::now(), ActorSettings { authentication, ..ActorSettings::default() }).await;
        assert_eq!(world.end_during(sleep(Duration::from_mins(17))).await.is_some(), ends);
    }
}
