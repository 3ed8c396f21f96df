//! `kumactl diff`, and `--dry-run=server` of `apply` and `delete`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow, bail, ensure};
use model::document::render;
use model::{Key, Resource};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{apply, preview_text};
use crate::cli::{DiffFlags, Format};
use crate::client::{Answer, Client};
use crate::commands::unapplied::list;
use crate::commands::wait::unheard;
use crate::{key_values, manifests, output};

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
    let (mut objects, mut texts) = (json!({}), Vec::new());
    for (verb, source) in [("apply", &flags.file), ("delete", &flags.delete)] {
        let Some(source) = source else { continue };
        let text = manifests::read(source).await?;
        objects[verb] = as_written(&text, &variables, flags.namespace.as_deref())?;
        texts.push((verb, source, text));
    }
    // Only a control plane on Kubernetes takes objects. For others they are converted, as `apply` does.
    let has_objects = texts.iter().flat_map(|(verb, ..)| list(&objects, verb)).any(|it| it.get("kind").is_some());
    let answer = if has_objects { Some(send(&objects, client).await?) } else { None };
    let answer = if let Some(answer) = answer.filter(|it| it.status != StatusCode::NOT_IMPLEMENTED) {
        answer
    } else {
        ensure!(flags.namespace.is_none(), "--namespace needs Kubernetes manifests and a control plane on Kubernetes");
        let mut request = json!({});
        for (verb, source, text) in texts {
            request[verb] = documents(&apply::parse(source, &text, &variables)?)?;
        }
        send(&request, client).await?
    };
    let report = show(answer, flags.output)?;
    let is_same =
        list(&report, "resources").iter().all(|it| it["action"] == "unchanged") && report["derived"]["total"] == 0;
    if is_same && report["complete"] == true { Ok(()) } else { Err(HasDifferences.into()) }
}

/// Shows what applying these resources would change.
pub(super) async fn dry_run_apply(resources: &[Resource], client: &Client) -> Result<()> {
    show(send(&json!({"apply": documents(resources)?}), client).await?, Format::Table).map(drop)
}

/// Shows what deleting this resource would change.
pub(super) async fn dry_run_delete(key: &Key, client: &Client) -> Result<()> {
    let resource = json!({"type": key.kind.name, "mesh": &*key.mesh, "name": &*key.name});
    show(send(&json!({"delete": [resource]}), client).await?, Format::Table).map(drop)
}

fn documents(resources: &[Resource]) -> serde_json::Result<Value> {
    resources.iter().map(|resource| serde_json::from_str::<Value>(&render(resource))).collect()
}

/// The documents as `kubectl` would send them.
fn as_written(text: &str, variables: &BTreeMap<String, String>, namespace: Option<&str>) -> Result<Value> {
    let mut objects = Vec::new();
    for (i, document) in manifests::documents(text, variables).into_iter().enumerate() {
        let mut object = document.map_err(|reason| anyhow!("resource[{i}]: {reason}"))?;
        if let Some((metadata, namespace)) = object.get_mut("metadata").and_then(Value::as_object_mut).zip(namespace) {
            metadata.entry("namespace").or_insert_with(|| namespace.into());
        }
        objects.push(object);
    }
    ensure!(!objects.is_empty(), "the input has no resources");
    Ok(objects.into())
}

pub(super) async fn send(request: &Value, client: &Client) -> Result<Answer> {
    client.send(Method::POST, "/preview", Some(request.to_string())).await
}

/// Prints a preview. Returns it if no write would be refused and all zones have answered.
fn show(answer: Answer, format: Format) -> Result<Value> {
    if [404, 405].contains(&answer.status.as_u16()) {
        bail!("this control plane has no previews: it runs Kuma, or an older release");
    }
    let report: Value = serde_json::from_str(&answer.success()?).context("the response is not JSON")?;
    print!("{}", output::formatted(format, &report.to_string(), |it| preview_text::describe(it) + "\n")?);
    let (resources, silent) = (list(&report, "resources"), list(&report, "unknown"));
    let refused = resources.iter().filter(|it| it["action"] == "refused").count();
    let refused = (refused > 0).then(|| format!("{refused} of {} writes would be refused", resources.len()));
    let partial =
        (!silent.is_empty()).then(|| format!("the preview is partial; these did not answer:\n{}", unheard(silent)));
    let errors: Vec<_> = refused.into_iter().chain(partial).collect();
    if errors.is_empty() { Ok(report) } else { Err(anyhow!(errors.join("\n"))) }
}
