//! From the Pod that somebody wants to create to the one that is created.

use std::collections::{BTreeMap, BTreeSet};

use model::Labels;
use model::kinds::mesh_gateway::DEFAULT_SHUTDOWN_DELAY;
use serde_json::{Value, json};
use transparent_proxy::TproxySettings;

use super::container_patch::{self, ContainerPatchSpec};
use super::decision::{self, SkipReason};
use super::error::InjectionError;
use super::names::{
    BASE_VOLUME, CUSTOM_VOLUME, INIT_TMP_VOLUME, INJECTED_VOLUMES, SIDECAR, SIDECAR_TMP_VOLUME, SPIRE_VOLUME,
};
use super::options::PodOptions;
use super::pod_fields::resources::ResourceConstraints;
use super::pod_fields::{conflicts, copies, dns, warnings};
use super::settings::{InjectorSettings, ProxyDefaults};
use super::{init_container, probes, sidecar, traffic};
use crate::annotations::{
    Annotations, ENVOY_ADMIN_PORT, FIELD_WARNINGS, PROBE_PROXY_PORT, PROBE_WARNINGS, SIDECAR_INJECTED,
    TRANSPARENT_PROXY_CONFIG,
};
use crate::objects::{PodView, ServiceView, check_object, merge, read};

/// Which container `kubectl logs` means.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// Networks that Multus attaches.
const NETWORKS: &str = "k8s.v1.cni.cncf.io/networks";
const CNI_NETWORK: &str = "kuma-cni";

/// What has to be known of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct InjectionFacts<'a> {
    /// Labels of the Pod's namespace.
    pub namespace_labels: &'a Labels,
    /// The names of all meshes.
    pub meshes: &'a BTreeSet<String>,
    /// Services of the Pod's namespace.
    pub services: &'a [ServiceView],
    /// ContainerPatches of the system namespace.
    pub container_patches: &'a BTreeMap<String, ContainerPatchSpec>,
    /// Settings of transparent proxying: `config.yaml` of the ConfigMap in the system namespace.
    pub transparent_proxy: Option<&'a str>,
    /// What the namespace demands of the resources of containers.
    pub constraints: &'a ResourceConstraints,
    /// The cluster IP of the control plane. It is needed only for a Pod without the DNS of the cluster.
    pub control_plane_ip: Option<&'a str>,
    /// A random text for this Pod. Without it, nobody can call its lifecycle hooks through the sidecar.
    pub hook_token: &'a str,
}

/// What becomes of a Pod.
#[derive(Clone, Debug, PartialEq)]
pub enum Injection {
    /// It is created as it is.
    Skipped(SkipReason),
    /// It is created like this.
    Injected(Value),
}

/// The Pod with a sidecar, when it should have one. Fields that are not Kuma's stay as they are.
///
/// # Errors
/// Why the Pod is refused.
pub fn inject(
    pod: &Value,
    facts: &InjectionFacts<'_>,
    settings: &InjectorSettings,
    defaults: &ProxyDefaults,
) -> Result<Injection, InjectionError> {
    let view = read_pod(pod)?;
    if let Some(reason) = decision::skip(&view, facts.namespace_labels, settings)? {
        return Ok(Injection::Skipped(reason));
    }
    let mut pod = pod.clone();
    if view.is_gateway() {
        return add_gateway_proxy(pod, &view, facts, settings, defaults).map(Injection::Injected);
    }
    if !copies::is_copy(&view) {
        return add_sidecar(pod, &view, facts, settings, defaults).map(Injection::Injected);
    }
    copies::remove_sidecar(&mut pod, settings);
    let view = read(&pod)?;
    add_sidecar(pod, &view, facts, settings, defaults).map(Injection::Injected)
}

/// Why a Pod gets no sidecar; `None` if it gets one. Only then does [`inject`] need the other facts about the cluster.
///
/// # Errors
/// Why the Pod is refused.
pub fn find_skip_reason(
    pod: &Value,
    namespace_labels: &Labels,
    settings: &InjectorSettings,
) -> Result<Option<SkipReason>, InjectionError> {
    decision::skip(&read_pod(pod)?, namespace_labels, settings)
}

fn read_pod(pod: &Value) -> Result<PodView, InjectionError> {
    [pod, &pod["metadata"], &pod["spec"]].into_iter().try_for_each(check_object)?;
    Ok(read(pod)?)
}

fn add_sidecar(
    mut pod: Value,
    view: &PodView,
    facts: &InjectionFacts<'_>,
    settings: &InjectorSettings,
    defaults: &ProxyDefaults,
) -> Result<Value, InjectionError> {
    let mesh = decision::mesh(view, facts)?;
    conflicts::check(view, facts.namespace_labels, settings)?;

    let annotations = Annotations(&view.metadata.annotations);
    let options = PodOptions::read(view, settings, defaults)?;
    super::reachable_backends::check(annotations)?;
    let (sidecar_patches, init_patches) = container_patch::find(&options.container_patches, facts.container_patches)?;
    let config_map = facts.transparent_proxy.filter(|text| !text.is_empty()).ok_or(InjectionError::NoTproxySettings)?;
    let mut redirection = traffic::redirection(config_map, annotations, &options, settings)?;
    leave_out_own_ports(&mut redirection, view, &options, defaults);

    annotate(&mut pod, view, &redirection, &options)?;
    pod["metadata"]["labels"][model::labels::MESH] = mesh.into();
    let probes = probes::redirect(&mut pod, options.ports.probe_proxy, facts.hook_token, defaults.has_native_sidecars)?;
    let sidecar = sidecar::container(view, mesh, &probes.lines, facts.constraints, &options, settings, defaults)?;
    let sidecar = traffic::with_capabilities(sidecar, &redirection);
    let mut sidecar = sidecar_patches.apply(if redirection.cni_mode { restricted(sidecar, &pod) } else { sidecar })?;
    let init = if redirection.cni_mode {
        redirection.redirect.inbound.enabled.then(|| restricted(init_container::validating(&options, settings), &pod))
    } else {
        Some(init_container::redirecting(&options, settings))
    };
    let init = init.map(|mut init| {
        init["resources"] = facts.constraints.fit(init["resources"].take(), view);
        init_patches.apply(init)
    });
    let init = init.transpose()?;
    append(
        &mut pod["spec"]["volumes"],
        volumes(&options).into_iter().chain(sidecar::mount_token(&mut sidecar)).collect(),
    );

    let mut field_warnings = warnings::collect(view, &sidecar, &redirection, facts.constraints, settings);
    field_warnings.extend(dns::configure(
        &mut pod["spec"],
        view,
        defaults.control_plane_host(),
        facts.control_plane_ip,
    ));
    set_warnings(&mut pod, PROBE_WARNINGS, &probes.warnings);
    set_warnings(&mut pod, FIELD_WARNINGS, &field_warnings);
    // With `hostPID`, the hook would also signal the sidecars of all other Pods on the node. SIGTERM drains this one instead.
    if defaults.has_native_sidecars && !view.spec.host_pid {
        sidecar["lifecycle"] = json!({"preStop": {"exec": {"command": ["killall", "-USR2", "kuma-dp"]}}});
    }
    place(&mut pod["spec"], sidecar, init, options.is_init_first, defaults.has_native_sidecars);
    Ok(pod)
}

/// Completes the placeholder in the Pod of a gateway. No traffic is redirected.
fn add_gateway_proxy(
    mut pod: Value,
    view: &PodView,
    facts: &InjectionFacts<'_>,
    settings: &InjectorSettings,
    defaults: &ProxyDefaults,
) -> Result<Value, InjectionError> {
    let mesh = decision::mesh(view, facts)?;
    let mut options = PodOptions::read(view, settings, defaults)?;
    (options.ports.probe_proxy, options.transparent_proxy_config_map) = (0, None);
    let (patches, _) = container_patch::find(&options.container_patches, facts.container_patches)?;
    let mut proxy = sidecar::container(view, mesh, &BTreeSet::new(), facts.constraints, &options, settings, defaults)?;
    let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    if let Some(declared) = containers.find(|container| container["name"] == SIDECAR) {
        let is_copy = view.spec.volumes.iter().any(|volume| volume.name == SIDECAR_TMP_VOLUME);
        keep_declared_fields(&mut proxy, declared, is_copy);
    }
    let mut proxy = patches.apply(restricted(proxy, &pod))?;

    copies::remove_sidecar(&mut pod, settings);
    pod["metadata"]["labels"][model::labels::MESH] = mesh.into();
    pod["metadata"]["annotations"][SIDECAR_INJECTED] = "true".into();
    pod["metadata"]["annotations"][ENVOY_ADMIN_PORT] = options.ports.admin.to_string().into();
    let grace = &mut pod["spec"]["terminationGracePeriodSeconds"];
    *grace = grace.as_u64().max(Some((DEFAULT_SHUTDOWN_DELAY + options.drain_time.to_std()).as_secs())).into();
    let volumes = volumes(&options).into_iter().filter(|it| it["name"] != INIT_TMP_VOLUME && it["name"] != BASE_VOLUME);
    append(&mut pod["spec"]["volumes"], volumes.chain(sidecar::mount_token(&mut proxy)).collect());
    prepend(&mut pod["spec"]["containers"], vec![proxy]);
    Ok(pod)
}

/// Gives the proxy of a gateway the fields of its placeholder. In a copy of a Pod, the injected fields may be outdated.
fn keep_declared_fields(proxy: &mut Value, declared: &Value, is_copy: bool) {
    let fields = declared.as_object().into_iter().flatten().filter(|(_, value)| **value != json!({}));
    for (key, value) in fields {
        match key.as_str() {
            "env" => {
                let names = Vec::from_iter(proxy[key].as_array().into_iter().flatten().map(|it| it["name"].clone()));
                let variables = value.as_array().into_iter().flatten();
                // The last variable of a name counts.
                let kept = variables.filter(|variable| !is_copy || !names.contains(&variable["name"]));
                append(&mut proxy[key], kept.cloned().collect());
            }
            "volumeMounts" => {
                let mounts = value.as_array().into_iter().flatten();
                let own = mounts.filter(|mount| INJECTED_VOLUMES.iter().all(|name| mount["name"] != *name));
                own.for_each(|mount| merge(&mut proxy[key], &json!([mount])));
            }
            "securityContext" => merge(&mut proxy[key], value),
            _ if is_copy && key != "resources" && proxy.get(key).is_some() => {}
            _ => proxy[key] = value.clone(),
        }
    }
}

/// Writes as much as fits into an event. A copy of a Pod may have outdated warnings.
fn set_warnings(pod: &mut Value, key: &str, warnings: &[String]) {
    let Some(annotations) = pod["metadata"]["annotations"].as_object_mut() else { return };
    annotations.remove(key);
    if !warnings.is_empty() {
        annotations.insert(key.to_owned(), format!("{:.1000}", warnings.join("; ")).into());
    }
}

/// The kubelet has no certificate: where it asks, traffic must not be redirected.
fn leave_out_own_ports(
    redirection: &mut TproxySettings,
    pod: &PodView,
    options: &PodOptions,
    defaults: &ProxyDefaults,
) {
    let excluded = &mut redirection.redirect.inbound.exclude_ports;
    if options.ports.probe_proxy == 0 {
        probes::probed_ports(pod, defaults.has_native_sidecars).into_iter().for_each(|port| excluded.add(port));
    }
    excluded.add(options.ports.readiness);
}

/// Adds what the Pod Security level `restricted` requires. A seccomp profile of the Pod is inherited, since it may be stricter.
fn restricted(mut container: Value, pod: &Value) -> Value {
    let context = &mut container["securityContext"];
    if context["runAsUser"] != 0 {
        context["runAsNonRoot"] = true.into();
    }
    if pod["spec"]["securityContext"]["seccompProfile"].is_null() {
        context["seccompProfile"] = json!({"type": "RuntimeDefault"});
    }
    container
}

fn annotate(
    patched: &mut Value,
    pod: &PodView,
    redirection: &TproxySettings,
    options: &PodOptions,
) -> Result<(), InjectionError> {
    let annotations = &mut patched["metadata"]["annotations"];
    annotations[SIDECAR_INJECTED] = "true".into();
    annotations[TRANSPARENT_PROXY_CONFIG] = traffic::written(redirection)?.into();
    annotations[PROBE_PROXY_PORT] = options.ports.probe_proxy.to_string().into();
    annotations[ENVOY_ADMIN_PORT] = options.ports.admin.to_string().into();
    if redirection.cni_mode {
        annotations[NETWORKS] = networks(pod.metadata.annotations.get(NETWORKS)).into();
    }
    if let [container] = pod.spec.containers.as_slice()
        && !pod.metadata.annotations.contains_key(DEFAULT_CONTAINER)
    {
        annotations[DEFAULT_CONTAINER] = container.name.as_str().into();
    }
    Ok(())
}

/// The network of Kuma's plugin beside those that the Pod has, in the form in which they are written.
fn networks(own: Option<&String>) -> String {
    let own = own.map(|own| own.trim()).unwrap_or_default();
    if own.is_empty() || own == CNI_NETWORK {
        return CNI_NETWORK.to_owned();
    }
    match serde_json::from_str::<Vec<Value>>(own) {
        Ok(mut listed) => {
            if !listed.iter().any(|network| network["name"] == CNI_NETWORK) {
                listed.push(json!({"name": CNI_NETWORK}));
            }
            Value::from(listed).to_string()
        }
        Err(_) if own.split(',').any(|network| network.trim() == CNI_NETWORK) => own.to_owned(),
        Err(_) => format!("{own},{CNI_NETWORK}"),
    }
}

fn volumes(options: &PodOptions) -> Vec<Value> {
    let mut volumes = vec![
        json!({"name": INIT_TMP_VOLUME, "emptyDir": {"sizeLimit": "10M"}}),
        json!({"name": SIDECAR_TMP_VOLUME, "emptyDir": {"sizeLimit": "10M"}}),
    ];
    if options.has_spire {
        volumes.push(json!({"name": SPIRE_VOLUME, "csi": {"driver": "csi.spiffe.io", "readOnly": true}}));
    }
    let annotation = format!("metadata.annotations['{TRANSPARENT_PROXY_CONFIG}']");
    let file = json!({"path": "config.yaml", "fieldRef": {"fieldPath": annotation}});
    volumes.push(json!({"name": BASE_VOLUME, "downwardAPI": {"items": [file]}}));
    if let Some(name) = &options.transparent_proxy_config_map {
        volumes.push(json!({"name": CUSTOM_VOLUME, "configMap": {"name": name}}));
    }
    volumes
}

/// Puts the new containers beside those of the Pod.
fn place(spec: &mut Value, mut sidecar: Value, init: Option<Value>, is_init_first: bool, is_native: bool) {
    if is_native {
        sidecar["restartPolicy"] = "Always".into();
        prepend(&mut spec["initContainers"], init.into_iter().chain([sidecar]).collect());
        return;
    }
    prepend(&mut spec["containers"], vec![sidecar]);
    match init {
        Some(init) if is_init_first => prepend(&mut spec["initContainers"], vec![init]),
        Some(init) => append(&mut spec["initContainers"], vec![init]),
        None => {}
    }
}

fn prepend(list: &mut Value, mut items: Vec<Value>) {
    if let Value::Array(own) = list.take() {
        items.extend(own);
    }
    *list = items.into();
}

fn append(list: &mut Value, items: Vec<Value>) {
    match list {
        Value::Array(own) => own.extend(items),
        other => *other = items.into(),
    }
}
