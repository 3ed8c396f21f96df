//! Answers of this zone to its global control plane.

use std::sync::Arc;
use std::time::Duration;

use api::control_plane::AdminRequest;
use api::{ApiState, zone_answers};
use futures::FutureExt;
use futures::future::BoxFuture;
use model::Resource;
use store::Revision;
use zones::flow::name_at_global;
use zones::zone::{AdminPage, ConfigQuestion, ZoneAnswers, ZoneFacts};

/// Timeout of one wait for proxies that have not answered. After it the wait is repeated.
const SETTLED_WAIT: Duration = Duration::from_secs(25);

/// Answers with the information that the API has.
pub(crate) struct ApiAnswers {
    pub(crate) api: Arc<ApiState>,
    /// The name of this zone.
    pub(crate) zone: Arc<str>,
}

impl ApiAnswers {
    fn name_at_global(&self) -> impl Fn(&Resource) -> String + Send + Sync + use<> {
        let zone = Arc::clone(&self.zone);
        move |resource| name_at_global(resource, &zone)
    }
}

impl ZoneAnswers for ApiAnswers {
    fn admin(&self, mesh: &str, dataplane: &str, page: AdminPage) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let (api, mesh, dataplane) = (Arc::clone(&self.api), mesh.to_owned(), dataplane.to_owned());
        let request = match page {
            AdminPage::ConfigDump(dump) => AdminRequest::ConfigDump { include_eds: dump.include_eds },
            AdminPage::Stats(stats) => AdminRequest::Stats { json: stats.json, used_only: stats.used_only },
            AdminPage::Clusters(clusters) => AdminRequest::Clusters { json: clusters.json },
        };
        async move { zone_answers::admin(&api, &mesh, &dataplane, request).await }.boxed()
    }

    fn config(&self, question: ConfigQuestion) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let api = Arc::clone(&self.api);
        let ConfigQuestion { mesh, dataplane, shadow, diff } = question;
        async move { zone_answers::config(&api, &mesh, &dataplane, shadow, diff).await }.boxed()
    }

    fn query(&self, query: String) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let (api, name_at_global) = (Arc::clone(&self.api), self.name_at_global());
        async move { api::zone_query::answer(&api, &query, &name_at_global).await }.boxed()
    }

    fn faults(&self) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let (api, name_at_global) = (Arc::clone(&self.api), self.name_at_global());
        async move { zone_answers::faults(&api, &name_at_global).await }.boxed()
    }

    fn propagation(&self, revision: Option<Revision>, wait_ms: u64) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let (api, name_at_global) = (Arc::clone(&self.api), self.name_at_global());
        let wait = Duration::from_millis(wait_ms);
        async move { zone_answers::propagation(&api, revision, wait, &name_at_global).await }.boxed()
    }

    fn settled(&self) -> BoxFuture<'static, ()> {
        let api = Arc::clone(&self.api);
        async move { while !zone_answers::is_settled(&api, SETTLED_WAIT).await {} }.boxed()
    }

    fn facts(&self) -> ZoneFacts {
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let (replicas, proxies) = zone_answers::facts(&self.api);
        ZoneFacts { replicas: count(replicas), proxies: count(proxies) }
    }
}
