//! `kumactl diff`, and the previews of `apply` and `delete`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use api_types::{PreviewReport, WriteAction, WriteRequest};
use model::document::render;
use model::{Key, Resource};
use serde_json::Value;

use super::{apply, preview_text};
use crate::cli::{DiffFlags, Format};
use crate::client::{ApiError, Client, Json, is_unknown_path};
use crate::output::faults::{format_unreachable, in_zone};
use crate::{key_values, manifests, output};

/// How long a write waits for its preview. It may be urgent.
const WARNING_TIMEOUT: Duration = Duration::from_secs(5);

const UNKNOWN: &str = "Warning: it is not known whether this breaks calls or closes open connections";

/// The writes would change something. As in `kubectl diff`, that is exit code 1, and errors have code 2.
#[derive(Debug, thiserror::Error)]
#[error("there are differences")]
pub(crate) struct HasDifferences;

/// Shows what applying and deleting the resources in files would change.
///
/// # Errors
/// [`HasDifferences`]; another error if a write would be refused or a zone does not answer.
pub(crate) async fn run(flags: &DiffFlags, client: &Client) -> Result<()> {
    let variables = key_values::parse(&flags.vars)?;
    let mut inputs = [None, None];
    for (input, source) in inputs.iter_mut().zip([&flags.file, &flags.delete]) {
        if let Some(source) = source {
            *input = Some(manifests::read_tree(source, flags.directory.subdirectories()).await?);
        }
    }
    let request = |convert: &(dyn Fn(&[manifests::SourceFile]) -> Result<Vec<Value>> + Sync)| {
        let [apply, delete] = inputs.each_ref().map(|input| input.as_deref().map(convert).transpose());
        anyhow::Ok(WriteRequest {
            apply: apply?.unwrap_or_default(),
            delete: delete?.unwrap_or_default(),
            set: flags.directory.to_set(),
            cascade: flags.cascade,
            ..WriteRequest::default()
        })
    };
    // Only a control plane on Kubernetes takes objects. For others they are converted, as `apply` does.
    let objects = request(&|files| as_written(files, &variables, flags.namespace.as_deref()))?;
    let has_objects = objects.apply.iter().chain(&objects.delete).any(|it| it.get("kind").is_some());
    let response = if has_objects { Some(preview(&objects, client).await) } else { None };
    let is_not_implemented =
        |error: &anyhow::Error| error.downcast_ref::<ApiError>().is_some_and(|it| it.status == 501);
    let body = if let Some(response) = response.filter(|it| !it.as_ref().is_err_and(is_not_implemented)) {
        response?
    } else {
        ensure!(flags.namespace.is_none(), "--namespace needs Kubernetes manifests and a control plane on Kubernetes");
        preview(&request(&|files| Ok(documents(&apply::parse(files, &variables)?)?))?, client).await?
    };
    let report = show(&body, flags.output)?;
    let is_same = report.resources.iter().all(|it| it.action == WriteAction::Unchanged) && report.derived.total == 0;
    if is_same && report.complete { Ok(()) } else { Err(HasDifferences.into()) }
}

/// The request for deleting this resource.
pub(super) fn request_delete(key: &Key) -> Result<WriteRequest> {
    Ok(WriteRequest {
        delete: vec![serde_json::to_value(api_types::NamedResource::from(key))?],
        ..WriteRequest::default()
    })
}

/// Shows what the writes would change.
pub(super) async fn dry_run(request: &WriteRequest, client: &Client) -> Result<()> {
    show(&preview(request, client).await?, Format::Table).map(drop)
}

/// Says which calls the writes break, and which open connections they close. It never prevents them.
pub(super) async fn warn_of_disruption(request: &WriteRequest, client: &Client) {
    let report = async { client.post("/preview?proxies=false", request).await?.decode::<PreviewReport>() };
    match tokio::time::timeout(WARNING_TIMEOUT, report).await {
        Ok(Ok(report)) => print_warnings(&report),
        // Kuma has no previews, and the write itself reports other errors.
        Ok(Err(_)) => {}
        Err(_) => eprintln!("{UNKNOWN}: the preview takes more than {WARNING_TIMEOUT:?}; `kumactl diff` waits for it"),
    }
}

pub(super) fn print_warnings(PreviewReport { effects, unknown, .. }: &PreviewReport) {
    effects.meshes.iter().flat_map(preview_text::warning_lines).for_each(|line| eprintln!("{line}"));
    for peer in unknown {
        eprintln!("{UNKNOWN}{}, which does not answer", in_zone(peer.zone()));
    }
}

pub(super) fn documents(resources: &[Resource]) -> serde_json::Result<Vec<Value>> {
    resources.iter().map(|resource| serde_json::from_str::<Value>(&render(resource))).collect()
}

/// The documents as `kubectl` would send them.
fn as_written(
    files: &[manifests::SourceFile],
    variables: &BTreeMap<String, String>,
    namespace: Option<&str>,
) -> Result<Vec<Value>> {
    let mut objects = manifests::list_documents(files, variables)?;
    for object in &mut objects {
        if let Some((metadata, namespace)) = object.get_mut("metadata").and_then(Value::as_object_mut).zip(namespace) {
            metadata.entry("namespace").or_insert_with(|| namespace.into());
        }
    }
    ensure!(!objects.is_empty(), "the input has no resources");
    Ok(objects)
}

/// `POST /preview`.
pub(super) async fn preview(request: &WriteRequest, client: &Client) -> Result<Json> {
    match client.post("/preview", request).await {
        Err(error) if is_unknown_path(&error) => {
            bail!("this control plane has no previews: it runs Kuma, or an older release")
        }
        response => response,
    }
}

/// Prints a preview. Returns it if no write would be refused and all zones have answered.
fn show(body: &Json, format: Format) -> Result<PreviewReport> {
    print!("{}", output::format_body(format, body, |report| preview_text::describe(report) + "\n")?);
    let report: PreviewReport = body.decode()?;
    let refused = report.resources.iter().filter(|it| it.action == WriteAction::Refused).count();
    let refused = (refused > 0).then(|| format!("{refused} of {} writes would be refused", report.resources.len()));
    let partial = (!report.unknown.is_empty())
        .then(|| format!("the preview is partial; these did not answer:\n{}", format_unreachable(&report.unknown)));
    let errors: Vec<_> = refused.into_iter().chain(partial).collect();
    if errors.is_empty() { Ok(report) } else { Err(anyhow!(errors.join("\n"))) }
}
