//! `kumactl apply`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, anyhow, bail};
use model::document::render;
use model::{Document, Form, Resource, labels};
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use super::diff;
use crate::cli::{ApplyFlags, DryRun};
use crate::client::{ApiError, Client};
use crate::key_values;
use crate::manifests::{self, Manifest};
use crate::output::resource_yaml;
use crate::resources::item_path;

/// Creates or replaces the resources in a file. If one of them is invalid, none is applied.
///
/// # Errors
/// If a resource cannot be read, is invalid, or is refused by the control plane.
pub(crate) async fn run(flags: &ApplyFlags, client: Result<Client>) -> Result<()> {
    let resources = parse(&flags.file, &manifests::read(&flags.file).await?, &key_values::parse(&flags.vars)?)?;
    if flags.dry_run == DryRun::Client {
        for resource in &resources {
            let Resource { key, meta, spec, .. } = resource;
            for warning in
                (key.kind.codec.warn)(&Document { mesh: &key.mesh, name: &key.name, labels: &meta.labels, spec })
            {
                eprintln!("Warning: {}: {warning}", describe(resource));
            }
        }
        let shown: Vec<_> = resources.iter().map(show).collect::<Result<_>>()?;
        print!("{}", shown.join("---\n"));
        return Ok(());
    }
    let client = client?;
    crate::version::check(&client).await;
    let preview = diff::request_apply(&resources)?;
    if flags.dry_run == DryRun::Server {
        return diff::dry_run(&preview, &client).await;
    }
    diff::warn_of_disruption(&preview, &client).await;
    for (i, resource) in resources.iter().enumerate() {
        let outcome = apply(resource, &client).await;
        let described = describe(resource);
        match outcome {
            Ok(done) => {
                println!("{described} {}", done.verb);
                for warning in done.warnings {
                    eprintln!("Warning: {warning}");
                }
            }
            Err(error) => {
                if resources.len() > 1 {
                    eprintln!("{i} of {} resources were applied", resources.len());
                }
                bail!("{described}: failed server side: {}", refusal(&error));
            }
        }
    }
    if flags.wait {
        let keys: Vec<_> = resources.into_iter().map(|resource| resource.key).collect();
        crate::commands::wait::for_resources(&keys, flags.timeout, &client).await?;
    }
    Ok(())
}

/// The resources in the text of a file or directory, in the order in which they are written.
pub(super) fn parse(source: &str, text: &str, variables: &BTreeMap<String, String>) -> Result<Vec<Resource>> {
    let mut resources = to_apply(manifests::parse_all(text, variables)?)?;
    // A mesh must exist before its resources, whatever their files are called.
    if std::path::Path::new(source).is_dir() {
        resources.sort_by_key(|resource| resource.key.kind != model::registry::MESH);
    }
    Ok(resources)
}

/// The resources to write. The REST API has no namespaces, so a policy must not depend on its namespace.
fn to_apply(manifests: Vec<Manifest>) -> Result<Vec<Resource>> {
    let (mut resources, mut keys) = (Vec::new(), BTreeSet::new());
    for Manifest { resource, namespace, mut warnings } in manifests {
        check_labels(&resource)?;
        let is_system = resource.label(labels::POLICY_ROLE) == Some("system");
        if let Some(namespace) = namespace.filter(|namespace| namespace != manifests::SYSTEM_NAMESPACE && !is_system) {
            if resource.key.kind.is_policy {
                bail!(
                    "{}: metadata.namespace: the policy would apply to the whole mesh, not only to namespace {namespace:?}; \
                     use kubectl, or remove the namespace and select proxies with spec.targetRef",
                    describe(&resource)
                );
            }
            warnings.push(format!("metadata.namespace {namespace:?} has no effect outside Kubernetes"));
        }
        if !keys.insert(resource.key.clone()) {
            warnings.push("it is defined more than once; the last definition is kept".to_owned());
        }
        for warning in warnings {
            eprintln!("Warning: {}: {warning}", describe(&resource));
        }
        resources.push(resource);
    }
    Ok(resources)
}

/// Refuses the labels that every control plane refuses. Only the control plane knows the values of those that it computes.
fn check_labels(resource: &Resource) -> Result<()> {
    let given = &resource.meta.labels;
    let mut violations = labels::check_known(given);
    violations.append(labels::check_size(given));
    violations.append(labels::check_owned(given, given, None));
    violations.into_result().map_err(|violations| anyhow!("{}: {violations}", describe(resource)))
}

fn show(resource: &Resource) -> Result<String> {
    let document: Value = serde_json::from_str(&render(resource))?;
    Ok(resource_yaml(&document, resource.key.kind.form == Form::Proto))
}

fn describe(resource: &Resource) -> String {
    let key = &resource.key;
    format!("resource type=\"{}\" mesh=\"{}\" name=\"{}\"", key.kind, key.mesh, key.name)
}

/// The result for one resource.
struct Done {
    verb: &'static str,
    warnings: Vec<String>,
}

#[derive(Default, Deserialize)]
struct Written {
    #[serde(default)]
    warnings: Option<Vec<String>>,
}

async fn apply(resource: &Resource, client: &Client) -> Result<Done> {
    let key = &resource.key;
    let path = item_path(key.kind, &key.mesh, &key.name);
    let existing = client.send(Method::GET, &path, None).await?;
    let verb = match existing.status.as_u16() {
        404 => "Created",
        status if status < 400 => "Updated",
        _ => return Err(existing.error()),
    };
    let body = client.send(Method::PUT, &path, Some(render(resource))).await?.json()?;
    let written: Written = if body.text.trim().is_empty() { Written::default() } else { body.decode()? };
    Ok(Done { verb, warnings: written.warnings.unwrap_or_default() })
}

/// The error of the control plane on one line.
fn refusal(error: &anyhow::Error) -> String {
    match error.downcast_ref::<ApiError>() {
        Some(api) => {
            let violations: String =
                api.violations().iter().map(|(field, reason)| format!(";{field}={reason} ")).collect();
            format!("{} ({}){}", api.title, api.explanation(), violations)
        }
        None => anyhow!("{error:#}").to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_filled_in_and_the_result_is_shown_as_kuma_does() {
        let template = "type: Dataplane\nmesh: default\nname: {{ name }}\nnetworking: {address: 2.2.2.2, inbound: \
                        [{port: 80}]}\n";
        let variables = [("name".to_owned(), "sample".to_owned())].into();
        let resources = manifests::parse_all(template, &variables).unwrap();
        let shown = show(&resources[0].resource).unwrap();
        assert_eq!(
            shown,
            "creationTime: \"0001-01-01T00:00:00Z\"\nkri: kri_dp_default___sample_\nmesh: default\nmodificationTime: \
             \"0001-01-01T00:00:00Z\"\nname: sample\ntype: Dataplane\nnetworking:\n  address: 2.2.2.2\n  inbound:\n  - \
             port: 80\n"
        );
    }

    #[test]
    fn reserved_labels_are_checked_before_the_first_write() {
        for (label, is_valid) in
            [("effect: shadow", true), ("zone: a", true), ("efect: shadow", false), ("managed-by: a", false)]
        {
            let text = format!("{{type: Mesh, name: a, labels: {{kuma.io/{label}}}}}");
            assert_eq!(to_apply(manifests::parse_all(&text, &[].into()).unwrap()).is_ok(), is_valid, "{label}");
        }
    }

    #[test]
    fn a_policy_of_a_namespace_is_not_widened_to_the_mesh() {
        let applied = |namespace: &str| {
            let text = format!(
                "apiVersion: kuma.io/v1alpha1\nkind: MeshPassthrough\nmetadata: {{name: a, namespace: {namespace}}}\nspec: {{default: {{passthroughMode: All}}}}"
            );
            to_apply(manifests::parse_all(&text, &[].into()).unwrap())
        };
        assert_eq!(&*applied("kuma-system").unwrap()[0].key.name, "a");
        crate::testing::check_text("apply_namespace", &applied("shop").unwrap_err().to_string());
    }
}
