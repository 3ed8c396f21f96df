//! Asks the API server whose service account token a proxy has.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actors::{ReviewError, ReviewedAccount, TokenReviewer};
use async_trait::async_trait;
use jiff::SignedDuration;
use kubernetes_client::KubernetesApi;
use kubernetes_convert::objects::MetadataView;
use model::Timestamp;
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// At most this many questions are asked at the same time. Anonymous clients can cause them.
const QUESTIONS_MAX: usize = 10;
/// How long a question is repeated. After that the proxy is told to connect again.
const RETRY_LIMIT: Duration = Duration::from_secs(10);
/// How long an answer holds. Proxies that lost their connection come back within this time.
const ANSWER_TTL: SignedDuration = SignedDuration::from_secs(60);
/// At most this many answers are kept.
const ANSWERS_MAX: usize = 10_000;

/// The API server as a judge of tokens. Clones share their answers.
#[derive(Clone, Debug)]
pub(super) struct ClusterReviewer {
    api: KubernetesApi,
    /// A request may open the connection that watches and the lease share. That must not run on a thread of proxies.
    runtime: Handle,
    questions: Arc<Semaphore>,
    /// What was answered, by the hash of the token.
    answers: Arc<Mutex<BTreeMap<[u8; 32], Reviewed>>>,
}

/// An answer of the API server.
#[derive(Clone, Debug)]
struct Reviewed {
    account: ReviewedAccount,
    at: Timestamp,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenReview {
    status: ReviewStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReviewStatus {
    authenticated: bool,
    user: ReviewedUser,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReviewedUser {
    username: String,
    extra: BTreeMap<String, Vec<String>>,
}

impl ReviewedUser {
    fn extra(&self, name: &str) -> Option<&String> {
        self.extra.get(&format!("authentication.kubernetes.io/{name}"))?.first()
    }
}

impl ClusterReviewer {
    pub(super) fn new(api: KubernetesApi) -> Self {
        Self {
            api,
            runtime: Handle::current(),
            questions: Arc::new(Semaphore::new(QUESTIONS_MAX)),
            answers: Arc::default(),
        }
    }

    fn answers(&self) -> MutexGuard<'_, BTreeMap<[u8; 32], Reviewed>> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask(&self, token: &str) -> Result<ReviewedAccount, ReviewError> {
        let away = "could not call Kubernetes API Server to verify dataplane token";
        let api = self.api.retrying(RETRY_LIMIT);
        let question = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": token},
        });
        let answer = api.create::<TokenReview>("/apis/authentication.k8s.io/v1/tokenreviews", &question).await;
        let status = answer.map_err(|error| ReviewError::Unavailable(format!("{away}: {error}")))?.status;
        let refused = || {
            ReviewError::Refused("the Kubernetes API server rejected the service account token of the proxy".to_owned())
        };
        if !status.authenticated {
            return Err(refused());
        }
        let account = account(&status.user);
        let account =
            account.ok_or_else(|| ReviewError::Refused("the token does not belong to a service account".to_owned()))?;
        if let Some(name) = &account.pod {
            // The API server accepts the token of a deleted Pod for some seconds more. By then another Pod can have its name.
            // The Dataplane names that Pod as its owner. The Pod itself can have megabytes.
            let path = format!("/apis/kuma.io/v1alpha1/namespaces/{}/dataplanes/{name}", account.namespace);
            let dataplane = api.find::<MetadataView>(&path).await;
            let dataplane = dataplane.map_err(|error| ReviewError::Unavailable(format!("{away}: {error}")))?;
            let mut owners = dataplane.iter().flat_map(|dataplane| &dataplane.metadata.owner_references);
            if owners.any(|owner| owner.kind == "Pod" && status.user.extra("pod-uid") != Some(&owner.uid)) {
                return Err(refused());
            }
        }
        Ok(account)
    }
}

/// The service account behind a user.
fn account(user: &ReviewedUser) -> Option<ReviewedAccount> {
    let (namespace, name) = user.username.strip_prefix("system:serviceaccount:")?.split_once(':')?;
    Some(ReviewedAccount {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        pod: user.extra("pod-name").cloned(),
    })
}

#[async_trait]
impl TokenReviewer for ClusterReviewer {
    async fn review(&self, token: &str, since: Timestamp) -> Result<ReviewedAccount, ReviewError> {
        let token = token.strip_prefix("Bearer ").unwrap_or(token);
        if token.is_empty() {
            return Err(ReviewError::Refused("the proxy has no service account token".to_owned()));
        }
        let hash: [u8; 32] = Sha256::digest(token).into();
        let now = clock::now();
        let is_fresh = move |answer: &Reviewed| now.duration_since(answer.at).abs() < ANSWER_TTL;
        let known = self.answers().get(&hash).filter(|answer| is_fresh(answer) && answer.at > since).cloned();
        if let Some(known) = known {
            return Ok(known.account);
        }
        let turn = Arc::clone(&self.questions).acquire_owned().await;
        let reviewer = self.clone();
        let token = token.to_owned();
        // In a task: if the stream times out meanwhile, the answer is there when the proxy connects again.
        let review = self.runtime.spawn(async move {
            let _turn = turn;
            let at = clock::now();
            let account = reviewer.ask(&token).await?;
            let mut answers = reviewer.answers();
            if answers.len() >= ANSWERS_MAX {
                answers.retain(|_, answer| is_fresh(answer));
            }
            if answers.len() < ANSWERS_MAX {
                // The Pod of the token was there when it was asked, and perhaps not any more when the answer came.
                answers.insert(hash, Reviewed { account: account.clone(), at });
            }
            Ok(account)
        });
        review.await.unwrap_or_else(|error| Err(ReviewError::Unavailable(error.to_string())))
    }
}

#[cfg(test)]
mod tests {
    use http::Method;
    use serde_json::Value;
    use test_cluster::TestCluster;

    use super::*;

    #[tokio::test]
    async fn the_api_server_says_whose_token_it_is() {
        let Some(cluster) = TestCluster::start_or_skip().await else { return };
        cluster.create_namespace("shop", json!({})).await.unwrap();
        let pod = json!({"metadata": {"name": "web-1"}, "spec": {"containers": [{"name": "web", "image": "web"}]}});
        let pod = cluster.request(Method::POST, "/api/v1/namespaces/shop/pods", &pod).await.unwrap();
        let reviewer =
            ClusterReviewer::new(kubernetes_client::connect(Some(cluster.config().await.unwrap())).await.unwrap());
        let of_pod = json!({"kind": "Pod", "apiVersion": "v1", "name": "web-1", "uid": pod["metadata"]["uid"]});
        for (bound, expected) in [(Value::Null, None), (of_pod, Some("web-1"))] {
            let wish = json!({"spec": {"expirationSeconds": 600, "boundObjectRef": bound}});
            let path = "/api/v1/namespaces/shop/serviceaccounts/default/token";
            let answer = cluster.request(Method::POST, path, &wish).await.unwrap();
            let token = answer["status"]["token"].as_str().unwrap();
            // A proxy that gives up does not cancel its review.
            let known = reviewer.answers().len();
            assert!(futures::FutureExt::now_or_never(reviewer.review(token, Timestamp::MIN)).is_none());
            test_support::eventually("the answer is kept", async || reviewer.answers().len() > known).await.unwrap();
            for form in [token.to_owned(), format!("Bearer {token}")] {
                let account = reviewer.review(&form, Timestamp::MIN).await.unwrap();
                assert_eq!((account.namespace.as_str(), account.name.as_str()), ("shop", "default"));
                assert_eq!(account.pod.as_deref(), expected);
            }
            let forged = format!("{}x", &token[..token.len() - 4]);
            assert!(matches!(reviewer.review(&forged, Timestamp::MIN).await, Err(ReviewError::Refused(_))));
        }
        // Somebody whom the cluster knows, but who is no proxy.
        assert_eq!(
            reviewer.review("admin", Timestamp::MIN).await.unwrap_err().to_string(),
            "the token does not belong to a service account"
        );
        assert!(reviewer.review("", Timestamp::MIN).await.is_err());
    }

    #[tokio::test]
    async fn the_token_of_a_deleted_pod_is_refused_at_once_for_its_successor() {
        let Some(cluster) = TestCluster::start_or_skip().await else { return };
        cluster.create_namespace("shop", json!({})).await.unwrap();
        cluster.install_definitions().await.unwrap();
        let pods = "/api/v1/namespaces/shop/pods";
        let pod = json!({"metadata": {"name": "db-0"}, "spec": {"containers": [{"name": "db", "image": "db"}]}});
        cluster.request(Method::POST, pods, &pod).await.unwrap();
        let wish = json!({"spec": {"boundObjectRef": {"kind": "Pod", "apiVersion": "v1", "name": "db-0"}}});
        let answer =
            cluster.request(Method::POST, "/api/v1/namespaces/shop/serviceaccounts/default/token", &wish).await;
        let token = answer.unwrap()["status"]["token"].as_str().unwrap().to_owned();
        let reviewer =
            ClusterReviewer::new(kubernetes_client::connect(Some(cluster.config().await.unwrap())).await.unwrap());
        reviewer.ask(&token).await.unwrap();
        cluster.request(Method::DELETE, &format!("{pods}/db-0?gracePeriodSeconds=0"), &Value::Null).await.unwrap();
        let successor = cluster.request(Method::POST, pods, &pod).await.unwrap();
        let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "db-0", "uid": successor["metadata"]["uid"]});
        let metadata = json!({"name": "db-0", "ownerReferences": [owner]});
        let dataplane = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Dataplane", "metadata": metadata});
        cluster.request(Method::POST, "/apis/kuma.io/v1alpha1/namespaces/shop/dataplanes", &dataplane).await.unwrap();
        assert!(matches!(reviewer.ask(&token).await, Err(ReviewError::Refused(_))));
    }

    #[test]
    fn users_that_are_no_service_accounts_are_told_apart() {
        let user = |username: &str| ReviewedUser { username: username.to_owned(), ..ReviewedUser::default() };
        assert_eq!(account(&user("admin")), None);
        let found = account(&user("system:serviceaccount:shop:web")).unwrap();
        assert_eq!((found.namespace.as_str(), found.name.as_str(), found.pod), ("shop", "web", None));
    }
}
