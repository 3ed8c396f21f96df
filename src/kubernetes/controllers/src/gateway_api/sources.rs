//! The Secrets and ConfigMaps that Gateways and BackendTLSPolicies name. They are polled, because a watch would need the right to
//! list all Secrets of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt};
use kubernetes_client::{ApiError, KubernetesApi};
use kubernetes_convert::controllers::gateway_api::gateways::{
    SourceContent, SourceContents, SourceError, SourceObject,
};

use super::queue::{Subject, SubjectQueue};

/// How often each object is read, if there are few.
const INTERVAL: Duration = Duration::from_secs(5);
/// The shortest pause between two requests.
const PAUSE_MIN: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct SourceCache {
    pub(super) contents: SourceContents,
    users: BTreeMap<Subject, BTreeSet<SourceObject>>,
    /// Valid objects that were unusable at the last read. That counts only when it repeats: they may be being recreated.
    doubted: BTreeSet<SourceObject>,
    /// Reads each object once more.
    round: Option<BoxStream<'static, (SourceObject, SourceContent)>>,
}

impl SourceCache {
    /// Replaces the sources of `user`, and reads the new ones. Returns whether there were any.
    pub(super) async fn load(
        &mut self,
        api: &KubernetesApi,
        user: Subject,
        sources: BTreeSet<SourceObject>,
    ) -> Result<bool, ApiError> {
        let known = self.contents.len();
        for source in &sources {
            if !self.contents.contains_key(source) {
                self.contents.insert(source.clone(), read(api, source).await?);
            }
        }
        self.users.remove(&user);
        self.users.extend((!sources.is_empty()).then_some((user, sources)));
        Ok(self.contents.len() > known)
    }

    /// Waits until an object has changed, and queues its users. Cancel-safe.
    pub(super) async fn wait_for_change(&mut self, api: &KubernetesApi, queue: &mut SubjectQueue) {
        while !self.contents.is_empty() {
            let round =
                self.round.get_or_insert_with(|| read_all(api.clone(), self.contents.keys().cloned().collect()));
            let Some((source, content)) = round.next().await else {
                let used = BTreeSet::from_iter(self.users.values().flatten());
                self.contents.retain(|source, _| used.contains(source));
                self.doubted.retain(|source| used.contains(source));
                self.round = None;
                continue;
            };
            let is_valid = |it: &SourceContent| matches!(it, SourceContent::Valid(_));
            if !self.doubted.remove(&source) && !is_valid(&content) && self.contents.get(&source).is_some_and(is_valid)
            {
                self.doubted.insert(source);
            } else if self.contents.insert(source.clone(), content.clone()) != Some(content) {
                return queue.extend(
                    self.users.iter().filter(|(_, used)| used.contains(&source)).map(|(user, _)| user.clone()),
                );
            }
        }
        std::future::pending().await
    }
}

fn read_all(api: KubernetesApi, sources: Vec<SourceObject>) -> BoxStream<'static, (SourceObject, SourceContent)> {
    let pause = INTERVAL.div_f32(sources.len() as f32).max(PAUSE_MIN);
    let read_one = move |source: SourceObject| {
        // The retries also cover the refusals of an API server that is starting.
        let api = api.retrying(Duration::from_secs(60));
        async move {
            tokio::time::sleep(pause).await;
            read(&api, &source).await.ok().map(|content| (source, content))
        }
    };
    stream::iter(sources).filter_map(read_one).boxed()
}

async fn read(api: &KubernetesApi, source: &SourceObject) -> Result<SourceContent, ApiError> {
    match api.find(&source.path()).await {
        Err(error) if error.status().is_some_and(|it| it.is_forbidden()) => {
            Ok(SourceContent::Unusable(SourceError::Forbidden))
        }
        found => Ok(found?.map_or(SourceContent::Missing, |object| source.parse(&object))),
    }
}
