//! The manifests of a control plane, in an order in which they can be applied.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use gotmpl::TemplateError;
use model::crd;
use serde_json::{Value, json};

use super::files::{CHART, MANIFESTS};
use super::flags::{ControlPlaneFlags, CrdFlags};
use super::templates;

/// Kinds in the order in which they are applied; others come last. Webhooks come before Deployments: so no zone proxy
/// starts without its sidecar.
const ORDER: &[&str] = &[
    "Namespace",
    "CustomResourceDefinition",
    "ServiceAccount",
    "Secret",
    "ConfigMap",
    "ClusterRole",
    "ClusterRoleBinding",
    "Role",
    "RoleBinding",
    "Service",
    "PodDisruptionBudget",
    "MutatingWebhookConfiguration",
    "ValidatingWebhookConfiguration",
];

/// Labels that tell Helm what belongs to it.
const OF_HELM: [&str; 3] = ["helm.sh/chart", "app.kubernetes.io/version", "app.kubernetes.io/managed-by"];

/// `install control-plane`.
pub(crate) fn print_control_plane(flags: &ControlPlaneFlags) -> Result<()> {
    let values = flags.chart_values()?;
    if flags.without_kubernetes_connection {
        eprintln!("Warning: --without-kubernetes-connection has no effect: this command never connects");
    }
    if values["global"]["image"]["registry"] == "" {
        eprintln!(
            "Note: without --registry, each node needs the images of this release. They are in no public registry."
        );
    }
    for warning in warnings(&values)? {
        eprintln!("{warning}");
    }
    if flags.dump_values {
        print!("{}", model::yaml::to_string(&values));
        return Ok(());
    }
    let mut manifests = render(&flags.namespace, &values)?;
    if !flags.skip_crds && values["controlPlane"]["environment"] != "universal" {
        manifests.extend(crd::definitions());
    }
    manifests.sort_by_key(|manifest| ORDER.iter().position(|kind| manifest["kind"] == **kind).unwrap_or(ORDER.len()));
    print!("{}", model::yaml::to_string_multiple(&manifests));
    Ok(())
}

/// The warnings of the chart about values without effect.
pub(super) fn warnings(values: &Value) -> Result<Vec<String>> {
    let text = templates::render("warnings", r#"{{ include "kuma.warnings" . }}"#, &json!({"Values": values}))?;
    Ok(text.lines().filter_map(|line| line.strip_prefix("# ")).map(str::to_owned).collect())
}

/// The warnings and the error that the chart has for the values of a user.
pub(crate) fn objections(given: &Value) -> Result<Vec<String>> {
    let values = super::values::read(&[], given, &[])?;
    let warnings = warnings(&values)?.into_iter().map(|line| line.trim_start_matches("Warning: ").to_owned());
    Ok(warnings.chain(render("kuma-system", &values).err().map(|error| format!("{error:#}"))).collect())
}

/// `install crds`.
pub(crate) async fn install_crds(flags: &CrdFlags) -> Result<()> {
    /// How long a request is repeated before the command fails. Helm waits as long for its hooks.
    const RETRY_TIMEOUT: Duration = Duration::from_secs(300);
    if !flags.apply {
        print!("{}", model::yaml::to_string_multiple(&crd::definitions()));
        return Ok(());
    }
    let api = kubernetes_client::connect(None).await?.retrying(RETRY_TIMEOUT);
    for definition in crd::definitions() {
        let name = definition["metadata"]["name"].as_str().unwrap_or_default();
        let path = format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}");
        // With kubectl's name, a later `kubectl apply --server-side` has no conflicts.
        api.apply(&path, "kubectl", &definition).await.with_context(|| format!("could not apply {name}"))?;
        println!("applied {name}");
    }
    Ok(())
}

/// The objects of the chart and their namespace, without definitions.
pub(super) fn render(namespace: &str, values: &Value) -> Result<Vec<Value>> {
    let chart = model::yaml::read(CHART).context("Chart.yaml")?;
    let data = json!({
        "Values": values,
        "Release": {"Name": "kuma", "Namespace": namespace, "Service": "kumactl"},
        "Chart": {"Name": chart["name"], "Version": chart["version"], "AppVersion": chart["appVersion"]},
    });
    // The label tells that Pods here get no sidecar.
    let mut manifests = vec![json!({"apiVersion": "v1", "kind": "Namespace",
        "metadata": {"name": namespace, "labels": {"kuma.io/sidecar-injection": "false"}}})];
    for (name, template) in MANIFESTS {
        let text = match templates::render(name, template, &data) {
            Ok(text) => text,
            // What the chart itself says to wrong values.
            Err(TemplateError::Exec(message)) => bail!("{message}"),
            Err(error) => return Err(error).with_context(|| format!("could not render {name}")),
        };
        let read = model::yaml::read_all(&text)
            .with_context(|| format!("{name} does not render to valid YAML with these values"))?;
        manifests.extend(read.into_iter().flat_map(items));
    }
    manifests.iter_mut().for_each(forget_helm);
    Ok(manifests)
}

/// The objects of a list, or the one that is none.
pub(super) fn items(manifest: Value) -> Vec<Value> {
    match manifest {
        Value::Object(mut fields) if fields.get("kind").is_some_and(|kind| kind == "List") => {
            fields.remove("items").as_ref().and_then(Value::as_array).cloned().unwrap_or_default()
        }
        other => vec![other],
    }
}

/// Removes the labels of Helm from a manifest, and from the templates of its Pods.
pub(super) fn forget_helm(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            if let Some(Value::Object(labels)) = fields.get_mut("labels") {
                labels.retain(|key, _| !OF_HELM.contains(&key.as_str()));
            }
            fields.values_mut().for_each(forget_helm);
        }
        Value::Array(items) => items.iter_mut().for_each(forget_helm),
        _ => {}
    }
}
