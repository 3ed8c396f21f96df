//! The audit log: one line for each request that may change something or that reads secrets, whatever its result.
//!
//! The layer that authenticates requests writes it, so that no route can forget it. It never has a body or a token.

use std::net::IpAddr;

use axum::extract::Request;
use axum::response::Response;
use http::{Extensions, Method, StatusCode};
use identity::User;
use logging::AUDIT_LOG;
use model::Key;
use model::registry::KINDS;
use server::http::Connection;
use server::limits::short_reason;

use crate::response::errors::Problem;

/// Reads that return secrets, besides those of Secrets themselves.
const SECRET_READS: [&str; 2] = ["/raft/backup", "/raft/join-token"];

/// What a handler adds to the line of its request.
#[derive(Clone)]
struct Detail(String);

/// Adds to the audit log what the path does not say. It must not be secret.
pub(crate) fn with_detail(mut response: Response, detail: String) -> Response {
    response.extensions_mut().insert(Detail(model::shortened(detail)));
    response
}

/// One of several writes of a request. Each gets the line that its own request would have.
#[derive(Clone)]
pub(crate) struct AuditedWrite {
    pub(crate) resource: String,
    pub(crate) action: &'static str,
    pub(crate) problem: Option<Problem>,
}

/// The address of the connection of a request. Headers are not asked, because clients choose them.
pub(crate) fn client_address(request: &Extensions) -> Option<IpAddr> {
    request.get::<Connection>().map(|connection| connection.peer.ip().to_canonical())
}

/// The line of one request. It is written when it is dropped, so a client cannot avoid it by disconnecting.
pub(crate) struct AuditLine {
    method: Method,
    path: String,
    key: Option<Key>,
    address: Option<IpAddr>,
    user: User,
    /// The ID of the user token.
    token: Option<String>,
    status: Option<StatusCode>,
    revision: Option<u64>,
    detail: Option<String>,
    writes: Vec<AuditedWrite>,
}

impl AuditLine {
    /// `None` if the request is not audited. `path` is without the base path, and `author` is the user with the ID of their token,
    /// or `None` for an invalid credential.
    pub(crate) fn begin(request: &Request, path: &str, author: Option<(&User, Option<&str>)>) -> Option<Self> {
        let method = request.method();
        let key = key_in(path);
        let reads_secrets = SECRET_READS.contains(&path) || key.as_ref().is_some_and(|key| key.kind.admin_only);
        // A sign-in writes its own line, because only its result names the user.
        let changes_nothing =
            method.is_safe() || ["/preview", "/propagation"].contains(&path) || path.starts_with("/oidc/");
        (reads_secrets || !changes_nothing).then(|| Self {
            method: method.clone(),
            path: short_reason(&path),
            key,
            address: client_address(request.extensions()),
            user: author.map_or_else(User::anonymous, |(user, _)| user.clone()),
            token: author.and_then(|(_, token)| token).map(|id| short_reason(&id)),
            status: None,
            revision: None,
            detail: None,
            writes: Vec::new(),
        })
    }

    /// Writes the line, if there is one, and passes the response on.
    pub(crate) fn finish(line: Option<Self>, mut response: Response) -> Response {
        let Some(mut line) = line else { return response };
        line.status = Some(response.status());
        line.revision = response.headers().get("kuma-revision").and_then(|value| value.to_str().ok()?.parse().ok());
        let extensions = response.extensions_mut();
        line.writes = extensions.remove().unwrap_or_default();
        line.detail = extensions.remove().map(|Detail(text)| text).or_else(|| extensions.get().map(reason));
        response
    }

    fn action(&self) -> &'static str {
        match (&self.method, &self.key) {
            (method, _) if method.is_safe() => "read",
            (&Method::DELETE, Some(_)) => "delete",
            (_, Some(_)) if self.status == Some(StatusCode::CREATED) => "create",
            (_, Some(_)) if self.status == Some(StatusCode::OK) => "update",
            (_, Some(_)) => "write",
            (_, None) if self.path == "/apply" => "write",
            (_, None) if ["/tokens/revoke", "/users/revoke"].contains(&&*self.path) => "revoke",
            (_, None) if self.path.starts_with("/tokens/") => "issue",
            (_, None) => "administer",
        }
    }

    fn log(&self, action: &str, resource: &str, detail: Option<&str>) {
        let status = self.status.map(|status| status.as_u16());
        let result = match status {
            None | Some(504) => "unknown",
            Some(..400) => "success",
            Some(400..500) => "refused",
            Some(500..) => "failed",
        };
        // The log limits the lines that have no author, and counts those that it drops.
        let is_accountable = !self.user.is_anonymous() || self.status.is_some_and(|status| status.is_success());
        tracing::info!(
            target: AUDIT_LOG,
            author = is_accountable.then_some(self.user.name.as_str()),
            token = self.token.as_deref(),
            address = self.address.map(tracing::field::display),
            action,
            resource,
            result,
            status,
            revision = self.revision,
            detail,
            "request"
        );
    }
}

impl Drop for AuditLine {
    fn drop(&mut self) {
        for AuditedWrite { resource, action, problem } in &self.writes {
            self.log(
                action,
                &short_reason(resource),
                problem.as_ref().map(reason).as_deref().or(self.detail.as_deref()),
            );
        }
        if self.writes.is_empty() {
            self.log(
                self.action(),
                &self.key.as_ref().map_or_else(|| self.path.clone(), short_reason),
                self.detail.as_deref(),
            );
        }
    }
}

/// The resource in a path. Its name is empty for a list.
fn key_in(path: &str) -> Option<Key> {
    let segments: Vec<_> = path.split('/').filter(|segment| !segment.is_empty()).take(5).collect();
    let (mesh, kind, name) = match segments[..] {
        ["meshes", mesh, kind, name] => (mesh, kind, name),
        ["meshes", mesh, kind] => (mesh, kind, ""),
        [kind, name] => ("", kind, name),
        [kind] => ("", kind, ""),
        _ => return None,
    };
    KINDS.iter().find(|known| [known.path, known.alt_path].contains(&kind)).map(|kind| Key::new(*kind, mesh, name))
}

/// Why a request was refused. The messages about an invalid body can quote it, so only the fields are named.
fn reason(problem: &Problem) -> String {
    let fields: Vec<_> = problem.violations.iter().map(|violation| violation.field.as_str()).collect();
    short_reason(&match problem.status {
        400 if fields.is_empty() => problem.title.clone(),
        400 => format!("invalid fields: {}", fields.join(", ")),
        _ => problem.detail.clone(),
    })
}
