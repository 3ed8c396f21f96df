//! The objects that only Gateways need, and the listeners that follow from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubernetes_client::WatchEvent;
use kubernetes_convert::controllers::gateway_api::ParentObject;
use kubernetes_convert::controllers::gateway_api::gateways::{
    BackendTlsPolicyView, DEFAULT_CLASS, DeploymentView, GatewayClassView, GatewayLayout, GatewayView, ListenerParent,
    name_infrastructure, name_mesh_gateway,
};
use kubernetes_convert::objects::MetadataView;
use model::labels::GATEWAY;
use model::{Labels, Resource};

use super::discovery::{GATEWAYS, LISTENER_SETS, ServedKinds, TLS_POLICIES};
use super::queue::{Subject, SubjectQueue};
use crate::objects::{Arriving, HasMetadata, Known, ObjectId, Replaced};
use crate::settings::KubernetesControllerSettings;
use crate::work::is_generated;

/// An event of one of the watches.
pub(super) enum GatewayNews {
    Classes(WatchEvent<Arriving<GatewayClassView>>),
    Gateways(WatchEvent<Arriving<GatewayView>>),
    ListenerSets(WatchEvent<Arriving<GatewayView>>),
    Deployments(WatchEvent<Arriving<DeploymentView>>),
    Accounts(WatchEvent<Arriving<MetadataView>>),
}

#[derive(Default)]
pub(super) struct GatewayObjects {
    classes: Known<GatewayClassView>,
    gateways: Known<GatewayView>,
    sets: Known<GatewayView>,
    pub(super) tls_policies: Known<BackendTlsPolicyView>,
    /// Of these two kinds, only the objects with the label of a gateway are watched.
    pub(super) deployments: Known<DeploymentView>,
    pub(super) accounts: Known<MetadataView>,
    /// Our Gateways, by the name of their MeshGateway.
    pub(super) layouts: BTreeMap<String, GatewayLayout>,
    /// The parents in `layouts`, by kind and name.
    parents: BTreeMap<(String, ObjectId), Arc<ListenerParent>>,
    are_layouts_outdated: bool,
}

/// The name of the MeshGateway, if this is one that was made of a Gateway, or one of its Secrets.
pub(super) fn find_gateway_name(stored: &Resource) -> Option<&str> {
    stored.label(GATEWAY).filter(|_| is_generated(stored))
}

/// Queues the Gateways that these objects run.
pub(super) fn queue_labelled<T: HasMetadata>(changed: &[Replaced<T>], queue: &mut SubjectQueue) {
    let names = changed.iter().flat_map(Replaced::versions).filter_map(|it| it.metadata().labels.get(GATEWAY));
    queue.extend(names.cloned().map(Subject::Gateway));
}

fn name_gateway(object: &GatewayView) -> Option<String> {
    object.gateway().map(|(namespace, name)| name_mesh_gateway(namespace, name))
}

impl GatewayObjects {
    pub(super) fn is_known(&self, served: &ServedKinds) -> bool {
        let has_required = self.classes.is_listed()
            && self.gateways.is_listed()
            && self.deployments.is_listed()
            && self.accounts.is_listed();
        [
            (GATEWAYS, has_required),
            (LISTENER_SETS, self.sets.is_listed()),
            (TLS_POLICIES, self.tls_policies.is_listed()),
        ]
        .into_iter()
        .all(|(plural, is_listed)| is_listed || !served.has(plural))
    }

    pub(super) fn take(&mut self, news: GatewayNews, queue: &mut SubjectQueue) {
        self.are_layouts_outdated = true;
        let changed = match news {
            GatewayNews::Gateways(event) => self.gateways.take(event),
            GatewayNews::ListenerSets(event) => self.sets.take(event),
            GatewayNews::Deployments(event) => return queue_labelled(&self.deployments.take(event), queue),
            GatewayNews::Accounts(event) => return queue_labelled(&self.accounts.take(event), queue),
            GatewayNews::Classes(event) => {
                let names = self.classes.take(event).into_iter().map(|class| class.id.1);
                queue.extend(names.chain([DEFAULT_CLASS.to_owned()]).map(Subject::Class));
                return self.queue_all(queue);
            }
        };
        queue.extend(changed.iter().flat_map(Replaced::versions).filter_map(name_gateway).map(Subject::Gateway));
    }

    /// For the rare changes that may concern any Gateway.
    pub(super) fn queue_all(&mut self, queue: &mut SubjectQueue) {
        self.are_layouts_outdated = true;
        queue.extend(self.gateways.iter().filter_map(|it| name_gateway(it)).map(Subject::Gateway));
    }

    /// Returns the names of the parents whose routes have to be converted again.
    pub(super) fn update_layouts<'a>(
        &mut self,
        settings: &KubernetesControllerSettings,
        find_labels: impl Fn(&str) -> &'a Labels,
    ) -> BTreeSet<ObjectId> {
        if !std::mem::take(&mut self.are_layouts_outdated) {
            return BTreeSet::new();
        }
        let allowed = &settings.allowed_namespaces;
        let is_allowed = |it: &&Arc<GatewayView>| allowed.is_empty() || allowed.contains(&it.metadata.namespace);
        let layouts = self.gateways.iter().filter(is_allowed).filter(|it| self.is_ours(it)).filter_map(|gateway| {
            let sets = self.sets.iter().filter(is_allowed).filter(|set| set.gateway() == gateway.gateway()).collect();
            Some((
                name_gateway(gateway)?,
                GatewayLayout::new(gateway, sets, &settings.gateway_pods.reserved_ports, &find_labels),
            ))
        });
        self.layouts = layouts.collect();
        let parents = self.layouts.values().flat_map(|layout| &layout.parents);
        let parents = parents.map(|(object, parent)| ((object.kind.clone(), parent.id.clone()), Arc::clone(parent)));
        let previous = std::mem::replace(&mut self.parents, parents.collect());
        let changed =
            previous.keys().chain(self.parents.keys()).filter(|key| previous.get(key) != self.parents.get(key));
        changed.map(|(_, id)| id.clone()).collect()
    }

    /// A Gateway that runs goes on without its class, which may have been deleted or misspelled by mistake.
    pub(super) fn is_ours(&self, gateway: &GatewayView) -> bool {
        let deployment = (gateway.metadata.namespace.clone(), name_infrastructure(&gateway.metadata.name));
        self.find_class(gateway.class())
            .map_or_else(|| self.deployments.get(&deployment).is_some(), GatewayClassView::is_ours)
    }

    pub(super) fn find_class(&self, name: &str) -> Option<&GatewayClassView> {
        self.classes.get(&(String::new(), name.to_owned())).map(AsRef::as_ref)
    }

    /// A Gateway of any class, by the name that its MeshGateway would have.
    pub(super) fn find_gateway(&self, name: &str) -> Option<&GatewayView> {
        self.gateways.iter().find(|it| name_gateway(it).as_deref() == Some(name)).map(AsRef::as_ref)
    }

    /// Our Gateways and ListenerSets among the parents of a route in `namespace`.
    pub(super) fn list_parents(&self, references: &[ParentObject], namespace: &str) -> Vec<Arc<ListenerParent>> {
        let named = references.iter().filter_map(|it| it.resolve(namespace));
        named
            .filter_map(|(kind, namespace, name)| {
                self.parents.get(&(kind.to_owned(), (namespace.to_owned(), name.to_owned())))
            })
            .cloned()
            .collect()
    }

    /// The BackendTLSPolicies of the Services with these namespaces and names.
    pub(super) fn list_tls_policies(&self, services: BTreeSet<(&str, &str)>) -> Vec<Arc<BackendTlsPolicyView>> {
        let found = services.into_iter().flat_map(|(namespace, name)| {
            self.tls_policies
                .in_namespace(namespace)
                .filter(move |(_, it)| it.list_targets().any(|(target, _)| target == name))
        });
        found.map(|(_, it)| Arc::clone(it)).collect()
    }

    pub(super) fn queue_tls_policies(&self, services: BTreeSet<(&str, &str)>, queue: &mut SubjectQueue) {
        let policies = self.list_tls_policies(services).into_iter();
        queue.extend(policies.map(|it| Subject::TlsPolicy((it.metadata.namespace.clone(), it.metadata.name.clone()))));
    }
}
