//! A request on its way to a handler, and common query parameters.

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderValue;
use identity::User;
use model::{Key, Kind, Resource, registry};
use rbac::Permissions;
use server::http::ConnectionDrain;
use server::limits::{Client, PoolError};
use store::{Atomicity, Snapshot};

use crate::request::auth::Credential;
use crate::response::errors::Problem;
use crate::settings::Settings;
use crate::state::ApiState;

/// A request whose route was found.
#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) api: Arc<ApiState>,
    pub(crate) client: Client,
    /// The address of the connection.
    pub(crate) address: Option<std::net::IpAddr>,
    pub(crate) user: User,
    /// The rights of the user when the request began.
    pub(crate) permissions: Arc<Permissions>,
    pub(crate) credential: Credential,
    /// Tells a stream that the server stops.
    pub(crate) drain: ConnectionDrain,
    /// The path of the route with its parameters in braces.
    pub(crate) template: Arc<str>,
    pub(crate) params: PathParams,
    /// The path as requested.
    pub(crate) path: String,
    pub(crate) query: Query,
    /// `scheme://host` of this server, as the client sees it.
    pub(crate) origin: String,
    pub(crate) body: Bytes,
    pub(crate) if_match: Option<HeaderValue>,
}

impl Call {
    /// A parameter of the path; empty if the route has no such parameter.
    pub(crate) fn param(&self, name: &str) -> &str {
        self.params.get(name)
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.api.settings
    }

    pub(crate) fn rollouts<'a>(&'a self, state: &'a store::State) -> rollouts::RolloutHome<'a> {
        rollouts::RolloutHome {
            state,
            site: &self.settings().site,
            system_namespace: self.api.store.namespace_of_copies(),
        }
    }

    /// Decodes the body. An error names the field.
    pub(crate) fn json_body<T: serde::de::DeserializeOwned>(&self) -> Result<T, Problem> {
        let invalid = |why: String| Problem::bad_request(format_args!("invalid JSON body: {why}"));
        let mut json = serde_json::Deserializer::from_slice(&self.body);
        let body = serde_path_to_error::deserialize(&mut json).map_err(|error| invalid(error.to_string()))?;
        json.end().map(|()| body).map_err(|error| invalid(error.to_string()))
    }

    /// The newest state that this replica has applied. With `consistent=true` it includes every acknowledged
    /// write.
    pub(crate) async fn state(&self) -> Result<Snapshot, Problem> {
        if self.is_consistent() {
            if self.api.store.atomicity() == Atomicity::Resource && !self.user.is_authenticated() {
                return Err(Problem::access_denied(
                    "consistent=true needs a token on Kubernetes, because all objects are read again".to_owned(),
                ));
            }
            let state = self.api.store.consistent().await.map_err(|e| Problem::from_read(&e))?;
            return self.check_credential(&state).map(|()| state);
        }
        Ok(self.api.store.snapshot())
    }

    /// The same for a response with resources of this kind, which can be secrets.
    pub(crate) async fn state_for(&self, kind: Kind) -> Result<Snapshot, Problem> {
        let state = self.state().await?;
        // A consistent read has checked the token already.
        if kind.admin_only && !self.is_consistent() {
            self.confirm_token().await?;
        }
        Ok(state)
    }

    pub(crate) fn is_consistent(&self) -> bool {
        self.query.get("consistent") == Some("true")
    }

    /// The expected revision of the resource: `If-Match` with a value of the header `kuma-revision`.
    pub(crate) fn expected_revision(&self) -> Result<Option<u64>, Problem> {
        let Some(header) = &self.if_match else { return Ok(None) };
        let text = header.to_str().unwrap_or_default().trim();
        let number = text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text);
        let parsed = number.parse().map(Some);
        parsed.map_err(|_| Problem::bad_request("If-Match: expected the revision of the resource, as \"42\""))
    }

    /// Runs the CPU-bound part of a write on a blocking thread.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PoolError> {
        let (pool, key) = self.api.queues.pool(&self.user, &self.client);
        pool.run(&key, work).await
    }

    /// The mesh in the path. The error has this title, and suggests the nearest name.
    pub(crate) fn mesh_or_hint(&self, state: &store::State, title: &str) -> Result<Arc<Resource>, Problem> {
        self.mesh(state).map_err(|_| {
            let mesh = self.param("mesh");
            let readable = state.list_kind(registry::MESH).filter(|it| self.permissions.may_read(it));
            let nearest = model::input::hint(mesh, None, readable.map(|it| &*it.key.name));
            Problem::not_found_because(title, format!("there is no mesh {mesh:?}{nearest}"))
        })
    }

    /// The mesh in the path.
    pub(crate) fn mesh(&self, state: &store::State) -> Result<Arc<Resource>, Problem> {
        let key = Key::global(registry::MESH, self.param("mesh"));
        state.get(&key).cloned().ok_or_else(|| Problem::not_found("Failed to retrieve Mesh"))
    }
}

/// The decoded parameters of a path.
#[derive(Clone)]
pub(crate) struct PathParams(Vec<(String, String)>);

impl PathParams {
    /// The value of a parameter; empty if the route has no such parameter.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }
}

impl<'a> FromIterator<(&'a str, &'a str)> for PathParams {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(pairs: I) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }
}

/// The decoded query parameters, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn parse(raw: Option<&str>) -> Result<Self, Problem> {
        /// Two bytes of a query can become 80 in memory, and many requests can wait.
        const PARAMETERS_MAX: usize = 256;
        let pairs = form_urlencoded::parse(raw.unwrap_or_default().as_bytes()).into_owned();
        let pairs: Vec<_> = pairs.take(PARAMETERS_MAX + 1).collect();
        if pairs.len() > PARAMETERS_MAX {
            return Err(Problem::bad_request(format!("query: expected at most {PARAMETERS_MAX} parameters")));
        }
        Ok(Self(pairs))
    }

    /// The first value of a parameter.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// A parameter such as `10s`.
    pub(crate) fn duration(&self, name: &str) -> Result<Option<std::time::Duration>, Problem> {
        let Some(text) = self.non_empty(name) else { return Ok(None) };
        let parsed = text.parse::<model::kinds::duration::GoDuration>();
        Ok(Some(parsed.map_err(|error| Problem::bad_request(format_args!("{name}: {error}")))?.to_std()))
    }

    /// A parameter that is `true` or `false`; without it, `false`.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, Problem> {
        let value = self.get(name).map_or(Ok(false), str::parse);
        value.map_err(|_| Problem::bad_request(format!("{name}: expected true or false")))
    }

    /// The same, but an empty value counts as absent.
    pub(crate) fn non_empty(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|text| !text.is_empty())
    }

    /// All values of a parameter.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.iter().filter(move |(key, _)| *key == name).map(|(_, value)| value)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, &**value))
    }

    /// The query text for the page that starts at `offset`, sorted by key.
    pub(crate) fn at_offset(&self, offset: &str) -> String {
        let mut pairs: Vec<_> = self.iter().filter(|(key, _)| !["offset", "after"].contains(key)).collect();
        pairs.push(("offset", offset));
        pairs.sort_by_key(|(key, _)| *key);
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_next_query_is_sorted_and_encoded() {
        let query = Query::parse(Some("size=2&filter%5Blabels.a%2Fb%5D=x%20y&offset=1")).unwrap();
        assert_eq!(query.get("filter[labels.a/b]"), Some("x y"));
        assert_eq!(query.at_offset("3"), "filter%5Blabels.a%2Fb%5D=x+y&offset=3&size=2");
    }

    #[test]
    fn a_query_has_few_parameters() {
        assert_eq!([256, 257].map(|count| Query::parse(Some(&"a&".repeat(count))).is_ok()), [true, false]);
    }
}
