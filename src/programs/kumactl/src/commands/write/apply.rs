//! `kumactl apply`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use api_types::{NamedResource, WriteAction, WriteRequest};
use model::document::render;
use model::kinds::mesh_rollout::MeshRollout;
use model::{Document, Form, Resource, labels};
use serde_json::Value;

use super::{diff, send};
use crate::cli::{ApplyFlags, DryRun};
use crate::client::Client;
use crate::commands::{rollout, wait};
use crate::key_values;
use crate::manifests::{self, Manifest, SourceFile};
use crate::output::resource_yaml;

pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates or replaces the resources in a file: all of them, or none.
///
/// # Errors
/// If a resource cannot be read, is invalid, or is refused by the control plane.
pub(crate) async fn run(flags: &ApplyFlags, client: Result<Client>) -> Result<()> {
    let files = manifests::read_tree(&flags.file, flags.directory.subdirectories()).await?;
    let variables = key_values::parse(&flags.vars)?;
    let set = flags.directory.to_set();
    let rollout = flags.staging.to_strategy()?;
    let accept = flags.staging.accept.clone();
    ensure!(
        set.is_none() || flags.dry_run != DryRun::Client,
        "--set needs the control plane, which knows the resources of the set: use --dry-run=server"
    );
    if let Some(strategy) = rollout.clone().filter(|_| flags.dry_run == DryRun::Client) {
        let rollout = MeshRollout { strategy, accept, ..MeshRollout::default() };
        return rollout::manifest::print_for_files(&files, &variables, rollout);
    }
    let resources = parse(&files, &variables)?;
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
    let request = WriteRequest { apply: diff::documents(&resources)?, set, rollout, accept, ..WriteRequest::default() };
    if flags.dry_run == DryRun::Server {
        return diff::dry_run(&request, &client).await;
    }
    diff::warn_of_disruption(&request, &client).await;
    let report = send::write(&request, flags.staging.to_query(), &resources, &client).await?;
    send::follow_rollout(&report, flags.staging.detach, flags.timeout, &client).await?;
    if flags.wait {
        let timeout = flags.timeout.unwrap_or(WAIT_TIMEOUT);
        let keys = Vec::from_iter(resources.into_iter().map(|resource| resource.key));
        let held_by = report.held_by.iter().filter_map(NamedResource::key);
        rollout::follow_changes_of(&Vec::from_iter(held_by.chain(keys.clone())), &[], flags.timeout, &client).await?;
        if report.rollout.is_some() || !report.held_by.is_empty() {
            println!("\nWaiting for all proxies:");
        }
        let has_pruned =
            report.rollout.is_none() && report.resources.iter().any(|it| it.action == WriteAction::Deleted);
        if let Some(revision) = report.revision.filter(|_| has_pruned) {
            wait::for_revision(revision, timeout, &client).await?;
        }
        wait::for_resources(&keys, timeout, &client).await?;
    }
    Ok(())
}

/// The resources in a file or directory, in the order in which they are written.
pub(super) fn parse(files: &[SourceFile], variables: &BTreeMap<String, String>) -> Result<Vec<Resource>> {
    let mut resources = to_apply(manifests::parse_all(files, variables)?)?;
    // A mesh must exist before its resources, whatever their files are called.
    if files.len() > 1 {
        resources.sort_by_key(|resource| resource.key.kind != model::registry::MESH);
    }
    Ok(resources)
}

/// The resources to write. The REST API has no namespaces, so a policy must not depend on its namespace.
fn to_apply(manifests: Vec<Manifest>) -> Result<Vec<Resource>> {
    let mut resources = Vec::<Resource>::new();
    let mut firsts = BTreeMap::new();
    for Manifest { resource, place, namespace, mut warnings } in manifests {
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
        for warning in warnings {
            eprintln!("Warning: {}: {warning}", describe(&resource));
        }
        let (index, first) = firsts.entry(resource.key.clone()).or_insert_with(|| (resources.len(), place.clone()));
        match resources.get(*index) {
            None => resources.push(resource),
            Some(other) => ensure!(
                other.spec == resource.spec && other.meta.labels == resource.meta.labels,
                "{place}: {} is also defined in {first}, and differs: rename or remove one of them",
                describe(&resource)
            ),
        }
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
    send::describe(&(&resource.key).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_filled_in_and_the_result_is_shown_as_kuma_does() {
        let template = "type: Dataplane\nmesh: default\nname: {{ name }}\nnetworking: {address: 2.2.2.2, inbound: \
                        [{port: 80}]}\n";
        let variables = [("name".to_owned(), "sample".to_owned())].into();
        let resources = manifests::parse_all(&[template.into()], &variables).unwrap();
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
            assert_eq!(
                to_apply(manifests::parse_all(&[text.into()], &[].into()).unwrap()).is_ok(),
                is_valid,
                "{label}"
            );
        }
    }

    #[test]
    fn a_policy_of_a_namespace_is_not_widened_to_the_mesh() {
        let applied = |namespace: &str| {
            let text = format!(
                "apiVersion: kuma.io/v1alpha1\nkind: MeshPassthrough\nmetadata: {{name: a, namespace: {namespace}}}\nspec: {{default: {{passthroughMode: All}}}}"
            );
            to_apply(manifests::parse_all(&[text.into()], &[].into()).unwrap())
        };
        assert_eq!(&*applied("kuma-system").unwrap()[0].key.name, "a");
        crate::testing::check_text("apply_namespace", &applied("shop").unwrap_err().to_string());
    }
}
