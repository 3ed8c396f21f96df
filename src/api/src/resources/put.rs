//! Creates and replaces a resource, in these steps: decode, authorize, validate, warn and commit.

mod content;
mod request;
mod transaction;
mod validation;
mod warnings;

use std::sync::Arc;

use http::StatusCode;
use model::document::Submission;
use model::{Key, Kind, Meta, Resource, Timestamp, registry};
use store::{Op, Snapshot};

use self::content::Content;
use self::request::PutRequest;
pub(crate) use self::validation::check_rollout;
pub(crate) use self::warnings::policy_warnings;
use super::write::{self, Checked};
use super::{admission, mesh_defaults};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::write_result::{self, with_revision};

/// `PUT` of a resource.
pub(crate) async fn put(call: Call, kind: Kind) -> Answer {
    if !call.param("mesh").is_empty() {
        call.mesh(&call.api.store.snapshot())?;
    }
    let key = Key::new(kind, call.param("mesh"), call.param("name"));
    // The client can make this take long, so it comes before all that is decided by the state.
    let body = admission::admit(&call, kind).await?;
    let check = async |state: Snapshot| {
        let mut checked = checked(&call, &key, &body, state.clone()).await?;
        if let Some(Op::Put(put)) = checked.txn.ops.iter().find(|op| *op.key() == key) {
            let meta = Meta { labels: put.labels.clone(), ..Meta::new(Timestamp::UNIX_EPOCH) };
            let written = Arc::new(Resource { key: key.clone(), meta, spec: put.spec.clone(), status: None });
            checked.warnings.extend(policy_warnings(&call, [&state; 2])(&written));
        }
        Ok(checked)
    };
    let (written, revision) = write::commit(&call, &key, check).await?;
    let mut response = write_result::done(&written.warnings);
    *response.status_mut() = if written.existed { StatusCode::OK } else { StatusCode::CREATED };
    Ok(with_revision(response, revision))
}

/// Checks a body against a state, and makes its transaction.
pub(crate) async fn checked(call: &Call, key: &Key, body: &Submission, state: Snapshot) -> Result<Checked, Problem> {
    call.check_write(&state, key, Some(&body.spec))?;
    let request = PutRequest::new(call, key, body, &state)?;
    validation::check_body(&request)?;
    let content = Content::complete(&request)?;
    validation::check_content(&request, &content)?;
    let warnings = warnings::list(&request, &content);
    let spec = content.spec.clone();
    let txn = transaction::build(&request, content)?;
    let checked = Checked { txn, title: request.title(), warnings, existed: request.stored.is_some() };
    if key.kind != registry::MESH {
        return Ok(checked);
    }
    mesh_defaults::add(call, key, (body, &spec), &state, checked).await
}
