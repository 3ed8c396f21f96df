//! Reconciles routes, and the BackendTLSPolicies that become part of them.

use kubernetes_convert::controllers::gateway_api::HttpRouteView;
use kubernetes_convert::controllers::gateway_api::gateways::BackendTlsPolicy;
use kubernetes_convert::objects::ObjectMeta;
use model::Fault;
use serde::de::IgnoredAny;
use serde_json::json;
use store::Store;

use super::cluster::Cluster;
use super::discovery::{GATEWAYS, TLS_POLICIES};
use super::inputs::{RoutePlan, plan};
use super::queue::Subject;
use super::reconciler::{Reconciler, format_now};
use crate::events::Report;
use crate::objects::ObjectId;
use crate::write::{WriteError, write};

impl Reconciler<'_> {
    /// Writes the policies of a route, and then its status. One that cannot be written keeps no other back: its author could hold
    /// on to a backend whose ReferenceGrant is gone.
    pub(super) async fn reconcile_route(
        &mut self,
        cluster: &Cluster,
        owner: &str,
        awaits_retry: bool,
    ) -> Result<(), WriteError> {
        let subject = Subject::Route(owner.to_owned());
        let mut inputs = cluster.inputs_of(&subject);
        let of_gateway = inputs.iter().filter(|it| !it.gateways.is_empty());
        let policies =
            Vec::from_iter(of_gateway.flat_map(|it| cluster.gateways.list_tls_policies(it.route.references())));
        let sources = policies.iter().flat_map(|it| it.list_sources()).collect();
        self.sources.load(self.api, subject, sources).await?;
        if let Some(inputs) = &mut inputs {
            inputs.tls_policies = policies.iter().map(|it| BackendTlsPolicy::new(it, &self.sources.contents)).collect();
        }
        // A large route takes long, and this thread also renews the lease and answers webhooks.
        let label = owner.to_owned();
        let state = self.store.snapshot();
        let conversion = self.settings.dataplane.clone();
        let knows_gateways = self.served.has(GATEWAYS);
        let RoutePlan { changes, mut status, hold } =
            tokio::task::spawn_blocking(move || plan(&label, inputs, knows_gateways, &state, &conversion)).await?;
        let mut written = Ok(());
        for change in &changes {
            let result = write(self.api, change).await;
            if let (Err(error), Some((_, report))) = (&result, &mut status)
                && let Some((name, _)) = change.key().name.rsplit_once('.')
            {
                report.not_stored(name, &error.to_string());
            }
            written = written.and(result.map(drop));
        }
        let error = status.as_ref().and_then(|(route, report)| {
            let ObjectMeta { namespace, name, .. } = &route.metadata;
            Some(format!("{}; see kubectl -n {namespace} describe {} {name}", report.error()?, route.kind.plural()))
        });
        self.settings.errors.set_route(owner, error.as_deref());
        if let Some((route, report)) = status.filter(|_| written.is_ok() || !awaits_retry) {
            let status = report.parents(&route, &format_now()).map(|parents| json!({"parents": parents}));
            self.write_status(route.kind.plural(), &route.metadata, status).await?;
            self.report_hold(&route, hold).await;
        }
        written
    }

    /// Writes an event when the rollout of a route begins, fails or completes.
    async fn report_hold(&mut self, route: &HttpRouteView, hold: Option<Fault>) {
        let is_new = route.find_hold_reason() != hold.as_ref().map(|hold| hold.reason.name());
        let Some(version) = self.served.versions.get(route.kind.plural()).filter(|_| is_new) else { return };
        let report = Report {
            kind: route.kind.name(),
            object: route.metadata.clone(),
            is_warning: hold.as_ref().is_some_and(|hold| !hold.reason.is_warning()),
            reason: hold.as_ref().map_or("Applied", |hold| hold.reason.name()),
            action: "Apply",
            note: hold.map_or_else(|| "all proxies get its current version".to_owned(), |hold| hold.message),
            reporter: "kuma.io/control-plane",
        };
        let (directory, event) = report.event(version, &self.settings.instance);
        if let Err(error) = self.api.create::<IgnoredAny>(&directory, &event).await {
            tracing::debug!(%error, reason = report.reason, "could not create an event");
        }
    }

    /// Writes only its status.
    pub(super) async fn reconcile_tls_policy(&mut self, cluster: &Cluster, id: &ObjectId) -> Result<(), WriteError> {
        let all = &cluster.gateways.tls_policies;
        let targets = Vec::from_iter(
            all.get(id).into_iter().flat_map(|it| it.list_targets()).map(|(name, _)| (id.0.clone(), name.to_owned())),
        );
        let gateways = cluster.list_gateways_routing_to(&targets);
        let sources =
            all.get(id).filter(|_| !gateways.is_empty()).into_iter().flat_map(|it| it.list_sources()).collect();
        self.sources.load(self.api, Subject::TlsPolicy(id.clone()), sources).await?;
        let Some(policy) = all.get(id) else { return Ok(()) };
        let services = Vec::from_iter(targets.iter().filter_map(|id| cluster.services.get(id)).map(AsRef::as_ref));
        let neighbors = Vec::from_iter(all.in_namespace(&id.0).map(|(_, it)| &**it));
        let ancestors = BackendTlsPolicy::new(policy, &self.sources.contents).update_ancestors(
            &gateways,
            &services,
            &neighbors,
            &format_now(),
        );
        self.write_status(TLS_POLICIES, &policy.metadata, ancestors.map(|it| json!({"ancestors": it}))).await
    }
}
