//! Reconciles Gateways and their classes.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes_client::ApiError;
use kubernetes_convert::controllers::gateway_api::gateways::{
    CertificateFacts, ConvertedGateway, DEFAULT_CLASS, GRANTED_COPY_PREFIX, GatewayLayout, InfrastructureKind,
    build_default_class, convert_gateway, is_owned_by_gateway, may_adopt, name_infrastructure,
};
use kubernetes_convert::objects::{MetadataView, ObjectMeta};
use model::Key;
use model::kinds::secret::Secret;
use model::registry::{MESH, MESH_GATEWAY, SECRET};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use store::Store;

use super::cluster::Cluster;
use super::discovery::{CLASSES, GATEWAYS};
use super::gateway_objects::find_gateway_name;
use super::queue::Subject;
use super::reconciler::{Reconciler, format_now};
use crate::compare::Wanted;
use crate::plan::Change;
use crate::write::{WriteError, delete, write};

const FIELD_MANAGER: &str = "kuma-gateway-controller";

impl Reconciler<'_> {
    /// Writes its status, or creates the default class.
    pub(super) async fn reconcile_class(&mut self, cluster: &Cluster, name: &str) -> Result<(), WriteError> {
        match (cluster.gateways.find_class(name), self.served.versions.get(CLASSES)) {
            (Some(class), _) => self.write_status(CLASSES, &class.metadata, class.update_status(&format_now())).await,
            (None, Some(version)) if name == DEFAULT_CLASS => {
                self.api
                    .create::<IgnoredAny>(&format!("/apis/{version}/{CLASSES}"), &build_default_class(version))
                    .await?;
                Ok(())
            }
            (None, _) => Ok(()),
        }
    }

    /// `name` is that of its MeshGateway.
    pub(super) async fn reconcile_gateway(
        &mut self,
        cluster: &Cluster,
        name: &str,
        awaits_retry: bool,
    ) -> Result<(), WriteError> {
        if !self.served.has(GATEWAYS) {
            let error = "it gets no changes, because the control plane cannot read Gateways: set the Helm value gateways.enabled, or delete the MeshGateway";
            self.settings.errors.set_gateway(name, self.find_mesh_gateway(name).map(|_| error));
            return Ok(());
        }
        let Some(layout) = cluster.gateways.layouts.get(name) else { return self.remove_gateway(cluster, name).await };
        let stored = self.read_copies(name);
        let grants = Vec::from_iter(cluster.grants.iter().map(AsRef::as_ref));
        let class = cluster.gateways.find_class(layout.gateway.class());
        let converted = loop {
            let facts = CertificateFacts { grants: &grants, sources: &self.sources.contents, stored: &stored };
            let converted =
                convert_gateway(layout, class, facts, &self.settings.gateway_pods, &self.settings.dataplane);
            if !self.sources.load(self.api, Subject::Gateway(name.to_owned()), converted.sources.clone()).await? {
                break converted;
            }
        };
        let mut written = self.write_mesh_gateway(&converted, &stored).await;
        let is_stored = written.is_ok();
        if is_stored && layout.gateway.metadata.deletion_timestamp.is_none() {
            written = self.apply_infrastructure(cluster, &layout.gateway.metadata, &converted).await;
        }
        // After an error the previous MeshGateway runs on with its Secrets, but without a key whose ReferenceGrant may be gone.
        let mut surplus = stored;
        surplus.retain(|name, _| {
            !converted.secrets.contains_key(name) && (is_stored || name.starts_with(GRANTED_COPY_PREFIX))
        });
        written = written.and(self.delete_copies(&surplus).await);
        if written.is_ok() || !awaits_retry {
            self.report_gateway(cluster, layout, &converted, written.as_ref().err().map(ToString::to_string)).await?;
        }
        written
    }

    /// Writes the Secrets first, so that no listener is without its certificate.
    async fn write_mesh_gateway(
        &mut self,
        converted: &ConvertedGateway,
        stored: &BTreeMap<String, String>,
    ) -> Result<(), WriteError> {
        let state = self.store.snapshot();
        let mesh = &converted.mesh_gateway.mesh;
        state.get(&Key::global(MESH, mesh)).ok_or_else(|| WriteError::NoMesh(mesh.clone()))?;
        for (name, pem) in &converted.secrets {
            if stored.get(name) != Some(pem) {
                self.api.apply(&self.locate_copy(name), FIELD_MANAGER, &converted.build_secret(name, pem)).await?;
            }
        }
        if let Some(change) = Change::to(Wanted::new(converted.mesh_gateway.clone(), &self.settings.dataplane)?, &state)
        {
            write(self.api, &change).await?;
        }
        Ok(())
    }

    /// Stops at the first error, so that no Pod runs with the ServiceAccount of somebody else.
    async fn apply_infrastructure(
        &mut self,
        cluster: &Cluster,
        gateway: &ObjectMeta,
        converted: &ConvertedGateway,
    ) -> Result<(), WriteError> {
        let name = name_infrastructure(&gateway.name);
        for (kind, object) in &converted.infrastructure {
            let key = (converted.mesh_gateway.name.clone(), *kind);
            let path = kind.path(&gateway.namespace, &name);
            let current =
                cluster.find_infrastructure(*kind, gateway).map(|it| (object.clone(), it.resource_version.clone()));
            if current.is_some() && self.applied.get(&key) == current.as_ref() {
                continue;
            }
            let existing = self.api.find::<MetadataView>(&path).await?;
            let service = cluster.services.get(&(gateway.namespace.clone(), name.clone()));
            let is_adopted = *kind == InfrastructureKind::Service && service.is_some_and(|it| may_adopt(it));
            if !is_adopted && existing.is_some_and(|it| !is_owned_by_gateway(&it.metadata, &gateway.name)) {
                return Err(WriteError::NameTaken(format!("the {kind:?} {name}")));
            }
            if let Err(error) = self.api.apply(&path, FIELD_MANAGER, object).await {
                return Err(self.explain_refusal(error, &gateway.namespace, format!("the {kind:?} {name}")).await);
            }
            self.applied.extend(current.map(|it| (key, it)));
        }
        Ok(())
    }

    /// Adds the remedy to an error for `object`. A quota or an admission policy also answers with 403.
    async fn explain_refusal(&mut self, error: ApiError, namespace: &str, object: String) -> WriteError {
        if error.status().is_some_and(|it| it.is_forbidden()) && self.lacks_gateway_rights(namespace).await {
            WriteError::NoGatewayRights(namespace.to_owned())
        } else if error.is_about_content() {
            WriteError::InfrastructureRefused { object, source: error }
        } else {
            error.into()
        }
    }

    async fn lacks_gateway_rights(&mut self, namespace: &str) -> bool {
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": {
            "resourceAttributes": {"namespace": namespace, "verb": "patch", "group": "apps", "resource": "deployments"}}});
        let answer = self.api.create::<Value>("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", &review).await;
        answer.is_ok_and(|review| review["status"]["allowed"] == false)
    }

    async fn report_gateway(
        &mut self,
        cluster: &Cluster,
        layout: &GatewayLayout,
        converted: &ConvertedGateway,
        write_error: Option<String>,
    ) -> Result<(), WriteError> {
        let mut first_error = None;
        let mut written = Ok(());
        for update in converted.report(layout, &cluster.observe(layout, write_error), &format_now()) {
            let plural = format!("{}s", update.object.kind.to_lowercase());
            let object = &update.object.metadata;
            let error = update
                .error
                .map(|why| format!("{why}; see kubectl -n {} describe {plural} {}", object.namespace, object.name));
            first_error = first_error.or(error);
            written = written.and(self.write_status(&plural, object, update.status).await);
        }
        self.settings.errors.set_gateway(&converted.mesh_gateway.name, first_error.as_deref());
        written
    }

    /// For a Gateway that is deleted or not ours. Kubernetes removes the Pods of a deleted one.
    async fn remove_gateway(&mut self, cluster: &Cluster, name: &str) -> Result<(), WriteError> {
        let gateway = cluster.gateways.find_gateway(name);
        let is_excluded = gateway.is_some_and(|it| cluster.gateways.is_ours(it));
        self.settings
            .errors
            .set_gateway(name, is_excluded.then_some("the namespace of the Gateway is not in namespaceAllowList"));
        self.applied.retain(|(gateway, _), _| gateway != name);
        self.sources.load(self.api, Subject::Gateway(name.to_owned()), BTreeSet::new()).await?;
        if let Some(key) = self.find_mesh_gateway(name) {
            write(self.api, &Change::Delete(key)).await?;
        }
        self.delete_copies(&self.read_copies(name)).await?;
        for kind in InfrastructureKind::ALL {
            if let Some(object) =
                gateway.filter(|_| !is_excluded).and_then(|it| cluster.find_infrastructure(kind, &it.metadata))
            {
                delete(self.api, &kind.path(&object.namespace, &object.name)).await?;
            }
        }
        Ok(())
    }

    fn find_mesh_gateway(&self, name: &str) -> Option<Key> {
        Some(self.store.snapshot().list_kind(MESH_GATEWAY).find(|it| find_gateway_name(it) == Some(name))?.key.clone())
    }

    /// The stored Secrets of a MeshGateway in PEM, by name.
    fn read_copies(&self, gateway: &str) -> BTreeMap<String, String> {
        let state = self.store.snapshot();
        let own = state.list_kind(SECRET).filter(|it| find_gateway_name(it) == Some(gateway));
        own.filter_map(|it| {
            Some((it.key.name.to_string(), text_files::decode_lossy(it.spec::<Secret>()?.bytes()).into_owned()))
        })
        .collect()
    }

    async fn delete_copies(&mut self, copies: &BTreeMap<String, String>) -> Result<(), WriteError> {
        for name in copies.keys() {
            delete(self.api, &self.locate_copy(name)).await?;
        }
        Ok(())
    }

    fn locate_copy(&self, name: &str) -> String {
        format!("/api/v1/namespaces/{}/secrets/{name}", self.settings.dataplane.system_namespace)
    }
}
