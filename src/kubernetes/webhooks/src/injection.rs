//! Sidecars for new Pods.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use kubernetes_convert::admission::{AdmissionRequest, Allowance, Refusal, difference};
use kubernetes_convert::annotations::{Annotations, CONTAINER_PATCHES, FIELD_WARNINGS, mesh_of};
use kubernetes_convert::injector::{
    ContainerPatchSpec, Injection, InjectionError, InjectionFacts, ProxyDefaults, ResourceConstraints,
    find_skip_reason, inject,
};
use kubernetes_convert::objects::{BadObject, PodView, ServiceView, read};
use model::Labels;
use model::kinds::references::without_private_keys;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cluster::{ClusterReadError, types, unreadable};
use crate::facts::{metadata, namespace_labels};
use crate::webhook::Webhooks;

/// Maximum number of ContainerPatches of a Pod. Each is a request to the API server, and everybody can send a review.
const PATCHES_MAX: usize = 32;

/// The objects without which no sidecar is injected.
#[derive(Default)]
struct RequiredObjects {
    meshes: BTreeSet<String>,
    services: Vec<ServiceView>,
    container_patches: BTreeMap<String, ContainerPatchSpec>,
    transparent_proxy: Option<String>,
}

impl Webhooks {
    /// Adds the sidecar to a Pod that should have one.
    pub(crate) async fn inject(&self, request: &AdmissionRequest) -> Result<Allowance, Refusal> {
        let annotations = Annotations(&metadata(&request.object).annotations);
        annotations.check_size().map_err(|error| Refusal::Denied(error.to_string()))?;
        let patches = annotations.list(CONTAINER_PATCHES).len();
        if patches > PATCHES_MAX {
            let message =
                format!("annotation {CONTAINER_PATCHES:?} names {patches} patches, the most are {PATCHES_MAX}");
            return Err(Refusal::Denied(message));
        }
        let labels = namespace_labels(self.cluster.as_ref(), &request.namespace).await.map_err(refuse_unreadable)?;
        let injection = match find_skip_reason(&request.object, &labels, &self.settings.injector).transpose() {
            Some(skipped) => skipped.map(Injection::Skipped),
            None => self.add_sidecar(request, &labels).await?,
        };
        match injection {
            Ok(Injection::Injected(pod)) => {
                count("success", "");
                let mut warnings = kubernetes_convert::ignored_annotations::warnings(&metadata(&request.object));
                warnings.extend(pod["metadata"]["annotations"][FIELD_WARNINGS].as_str().map(str::to_owned));
                Ok(Allowance { patch: difference(&request.object, &pod), warnings })
            }
            Ok(Injection::Skipped(reason)) => {
                count("skipped", "not_needed");
                tracing::debug!(namespace = request.namespace, pod = name(request), ?reason, "no sidecar");
                Ok(Allowance { warnings: reason.warning().into_iter().collect(), ..Allowance::default() })
            }
            Err(error) => {
                let is_absent = matches!(error, InjectionError::MeshNotFound(_));
                count("failed", if is_absent { "mesh_not_found" } else { "config_error" });
                Err(Refusal::Failed { code: 500, message: error.to_string() })
            }
        }
    }

    /// Reads what the injector needs from the cluster, and runs it. The outer error means that something could not be read.
    async fn add_sidecar(
        &self,
        request: &AdmissionRequest,
        namespace_labels: &Labels,
    ) -> Result<Result<Injection, InjectionError>, Refusal> {
        let (objects, constraints, control_plane_ip) = tokio::join!(
            self.read_objects(request, namespace_labels),
            self.read_constraints(&request.namespace),
            self.find_control_plane_ip(request)
        );
        let objects = objects.map_err(refuse_unreadable)?;
        let facts = InjectionFacts {
            namespace_labels,
            meshes: &objects.meshes,
            services: &objects.services,
            container_patches: &objects.container_patches,
            transparent_proxy: objects.transparent_proxy.as_deref(),
            constraints: &constraints,
            control_plane_ip: control_plane_ip.as_deref(),
            // The API server generates a random UUID for each call of a webhook.
            hook_token: &request.uid,
        };
        let proxies = ProxyDefaults { ca_cert: self.read_ca().await?, ..self.settings.proxies.clone() };
        Ok(inject(&request.object, &facts, &self.settings.injector, &proxies))
    }

    /// The CA with which sidecars verify the control plane.
    async fn read_ca(&self) -> Result<String, Refusal> {
        let Some(file) = &self.settings.ca_file else { return Ok(String::new()) };
        let refuse = |cause: &dyn Display| {
            count("failed", "config_error");
            let message = format!("could not read the certificate authority {}: {cause}", file.display());
            Refusal::Failed { code: 500, message }
        };
        let bytes = tokio::fs::read(file).await.map_err(|error| refuse(&error))?;
        let text = text_files::decode_lossy(&bytes);
        // Everybody who can send a review sees it.
        without_private_keys(&text).ok_or_else(|| refuse(&"it has no certificate"))
    }

    /// Most Pods do not need them, so an error refuses none. Kubernetes refuses those that break a rule.
    async fn read_constraints(&self, namespace: &str) -> ResourceConstraints {
        // An empty name would list the objects of all namespaces.
        if namespace.is_empty() {
            return ResourceConstraints::default();
        }
        let list = async |of| self.cluster.list(of, namespace).await.inspect_err(log_unread).unwrap_or_default();
        let (quotas, limit_ranges) = tokio::join!(list(types::RESOURCE_QUOTAS), list(types::LIMIT_RANGES));
        ResourceConstraints::new(&read_all(&quotas), &read_all(&limit_ranges))
    }

    /// The cluster IP of the control plane, if the Pod cannot look it up. The injector warns if it is missing.
    async fn find_control_plane_ip(&self, request: &AdmissionRequest) -> Option<String> {
        read::<PodView>(&request.object).ok().filter(|pod| !pod.spec.has_cluster_dns())?;
        let (name, namespace) = self.settings.proxies.control_plane_host().split_once('.')?;
        let service = self.cluster.get(types::SERVICES, namespace, name).await.inspect_err(log_unread).ok()??;
        read::<ServiceView>(&service).ok()?.spec.addresses().next().map(str::to_owned)
    }

    async fn read_objects(
        &self,
        request: &AdmissionRequest,
        namespace_labels: &Labels,
    ) -> Result<RequiredObjects, ClusterReadError> {
        let cluster = self.cluster.as_ref();
        let system = self.settings.admission.system_namespace.as_str();
        let pod = metadata(&request.object);
        let mut objects = RequiredObjects::default();
        let mesh = mesh_of(&pod.labels, namespace_labels);
        let config_map = self.settings.transparent_proxy_config_map.as_str();
        let (found, config_map) = tokio::try_join!(
            cluster.get(types::MESHES, "", mesh),
            cluster.get(types::CONFIG_MAPS, system, config_map),
        )?;
        if found.is_some() {
            objects.meshes.insert(mesh.to_owned());
        } else if request.namespace == system {
            // Services tell whether it is a zone proxy, which may come before its mesh.
            let services = cluster.list(types::SERVICES, &request.namespace).await?;
            objects.services = read_all(&services);
        }
        objects.transparent_proxy = config_map.and_then(|map| map["data"]["config.yaml"].as_str().map(str::to_owned));
        let wanted = Annotations(&pod.annotations).list(CONTAINER_PATCHES);
        let mut lacks_one = false;
        for name in self.settings.injector.container_patches.iter().chain(&wanted).collect::<BTreeSet<_>>() {
            // A missing patch is enough to refuse the Pod. The rest is neither read nor reported as missing, so invented names
            // cause one request.
            let spec = if lacks_one {
                Some(ContainerPatchSpec::default())
            } else {
                cluster.get(types::CONTAINER_PATCHES, system, name).await?.and_then(|patch| read(&patch["spec"]).ok())
            };
            lacks_one |= spec.is_none() && wanted.contains(name);
            objects.container_patches.extend(spec.map(|spec| (name.clone(), spec)));
        }
        Ok(objects)
    }
}

/// The name of a Pod, or how the API server will begin it.
fn name(request: &AdmissionRequest) -> &str {
    let generated = request.object["metadata"]["generateName"].as_str().unwrap_or_default();
    if request.name.is_empty() { generated } else { &request.name }
}

/// Leaves out an object that does not have the expected shape.
fn read_all<T: DeserializeOwned>(objects: &[Value]) -> Vec<T> {
    let log = |error: &BadObject| tracing::warn!(%error, "injecting without an object that cannot be read");
    objects.iter().filter_map(|object| read(object).inspect_err(log).ok()).collect()
}

fn refuse_unreadable(error: ClusterReadError) -> Refusal {
    count("failed", "api_server");
    unreadable(error)
}

fn log_unread(error: &ClusterReadError) {
    tracing::warn!(%error, "injecting without these objects; if access is forbidden, upgrade the Helm chart");
}

fn count(result: &'static str, reason: &'static str) {
    metrics::counter!("sidecar_injection_total", "result" => result, "reason" => reason).increment(1);
}
