//! `kumactl rollout canary`: a rollout of the routes that move the calls of a service to another one.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use api_types::WriteRequest;
use model::kinds::mesh_rollout::{MeshRollout, RolloutPolicy};
use model::labels::{DISPLAY_NAME, NAMESPACE, ZONE};
use model::registry::{MESH_HTTP_ROUTE, MESH_SERVICE, MESH_TCP_ROUTE};
use model::{Kind, Labels};
use serde::Deserialize;
use serde_json::{Value, json};

use super::gateway_routes::GatewayRoutes;
use super::manifest::{Form, print_rollout};
use super::neighbors::{Neighbors, StoredRoutes};
use crate::cli::CanaryFlags;
use crate::client::{Client, ServerSettings};
use crate::commands::write::send;
use crate::output::clean;
use crate::pages::{self, List};
use crate::resources::list_path;

const FOR_ONE_ZONE: &str = "To release in one zone, run this command on the control plane of that zone (docs/tasks/canary.md#release-in-one-zone)";

#[derive(Deserialize)]
struct Service {
    #[serde(default)]
    labels: Labels,
    spec: ServiceSpec,
}

#[derive(Deserialize)]
struct ServiceSpec {
    #[serde(default)]
    ports: Vec<ServicePort>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServicePort {
    name: Option<String>,
    pub(super) port: u16,
    app_protocol: Option<String>,
}

impl ServicePort {
    fn choose_route_kind(&self) -> Kind {
        let is_http = matches!(self.app_protocol.as_deref(), Some("http" | "http2" | "grpc"));
        if is_http { MESH_HTTP_ROUTE } else { MESH_TCP_ROUTE }
    }
}

/// A service that gets the calls, or will get them.
pub(super) struct Backend {
    pub(super) name: String,
    pub(super) ports: Vec<ServicePort>,
    /// The zones that have a service with this name.
    pub(super) zones: BTreeSet<String>,
}

impl Backend {
    async fn fetch(name: &str, mesh: &str, client: &Client) -> Result<Self> {
        ensure!(!name.contains('@'), "name the service {name:?} without its zone. {FOR_ONE_ZONE}");
        let path = format!("{}?filter[labels.{DISPLAY_NAME}]={name}", list_path(MESH_SERVICE, mesh));
        let services = pages::all(client, &path).await?.decode::<List<Service>>()?.items;
        let Some(first) = services.first() else {
            bail!("there is no service {name:?} in mesh {mesh}: start its instances, and see `kumactl get services`")
        };
        let is_unique = services.iter().all(|it| it.labels.get(NAMESPACE) == first.labels.get(NAMESPACE));
        ensure!(
            is_unique,
            "several namespaces have a service {name:?}: write its route, and apply it with --stages and --backend"
        );
        let zones = services.iter().filter_map(|it| it.labels.get(ZONE).cloned()).collect();
        Ok(Self { name: name.to_owned(), ports: first.spec.ports.clone(), zones })
    }

    /// A route from the global control plane moves the calls in each zone to the backend of that zone.
    fn require_in_zones_of(&self, service: &Self) -> Result<()> {
        let missing = Vec::from_iter(service.zones.difference(&self.zones).map(String::as_str)).join(", ");
        ensure!(
            missing.is_empty(),
            "{} does not run in each zone of {}: start it in {missing}. {FOR_ONE_ZONE}",
            self.name,
            service.name
        );
        Ok(())
    }

    /// The port of this service for the calls to `called`: the one with the same number or name, or else its only one.
    pub(super) fn find_port(&self, called: &ServicePort) -> Result<u16> {
        let same = self.ports.iter().find(|it| it.port == called.port || it.name.is_some() && it.name == called.name);
        let port = same.or(self.ports.first().filter(|_| self.ports.len() == 1));
        let port = port.with_context(|| {
            format!("service {} has no port with the number or name of port {}", self.name, called.port)
        })?;
        Ok(port.port)
    }

    fn to_reference(&self, called: &ServicePort, weight: u8) -> Result<Value> {
        let port = self.find_port(called)?;
        Ok(json!({"kind": MESH_SERVICE.name, "labels": {DISPLAY_NAME: self.name}, "port": port, "weight": weight}))
    }
}

/// Starts the rollout, and follows it.
pub(super) async fn run(flags: &CanaryFlags, client: &Client) -> Result<()> {
    let mesh = &flags.mesh;
    let name = format!("{}-canary", flags.service);
    let strategy = flags.to_strategy()?;
    let service = Backend::fetch(&flags.service, mesh, client).await?;
    let stored = StoredRoutes::fetch(mesh, client).await?;
    let settings = ServerSettings::fetch(client).await?;
    let current = stored.find_current_backend(&name).unwrap_or(&flags.service).to_owned();
    ensure!(current != flags.to, "{} already gets the calls to {}", flags.to, flags.service);
    let backends = [Backend::fetch(&current, mesh, client).await?, Backend::fetch(&flags.to, mesh, client).await?];
    if settings.is_global() {
        backends[1].require_in_zones_of(&service)?;
    }
    let Neighbors { matches, warnings } = Neighbors::fetch(flags, &name, &current, &stored, client).await?;
    let gateways = GatewayRoutes::plan(flags, &backends, stored, &settings)?;
    warnings.iter().chain(&gateways.warnings).for_each(|warning| eprintln!("Warning: {}", clean(warning)));
    let routes = build_routes(&service, &backends, matches)?;
    if flags.manifest {
        let to_policy = |(kind, spec): (Kind, Value)| RolloutPolicy {
            kind: kind.name.to_owned(),
            name: name.clone(),
            spec: Some(spec),
            ..RolloutPolicy::default()
        };
        let rollout =
            MeshRollout { policies: routes.into_iter().map(to_policy).collect(), strategy, ..MeshRollout::default() };
        let is_kubernetes = settings.system_namespace().is_some();
        print_rollout(&rollout, mesh, if is_kubernetes { Form::Kubernetes(None) } else { Form::Universal });
        return Ok(());
    }
    let documents =
        routes.into_iter().map(|(kind, spec)| json!({"type": kind.name, "mesh": mesh, "name": name, "spec": spec}));
    let request = WriteRequest {
        apply: documents.chain(gateways.documents).collect(),
        rollout: Some(strategy),
        ..WriteRequest::default()
    };
    send::follow_rollout(&send::write(&request, "", &[], client).await?, flags.detach, None, client).await
}

/// The specs of the routes that give the second backend all calls. The first one stays in them for the stages.
fn build_routes(
    service: &Backend,
    [current, new]: &[Backend; 2],
    other_matches: Vec<Value>,
) -> Result<Vec<(Kind, Value)>> {
    let mut all_matches = vec![json!([{"path": {"type": "PathPrefix", "value": "/"}}])];
    for matches in other_matches {
        if !all_matches.contains(&matches) {
            all_matches.push(matches);
        }
    }
    let mut routes = Vec::new();
    for kind in [MESH_HTTP_ROUTE, MESH_TCP_ROUTE] {
        let mut items = Vec::new();
        for port in service.ports.iter().filter(|port| port.choose_route_kind() == kind) {
            let mut target = json!({"kind": MESH_SERVICE.name, "labels": {DISPLAY_NAME: service.name}});
            if service.ports.len() > 1 {
                target["sectionName"] = port.name.clone().unwrap_or_else(|| port.port.to_string()).into();
            }
            let default = json!({"backendRefs": [current.to_reference(port, 0)?, new.to_reference(port, 100)?]});
            let rules = if kind == MESH_HTTP_ROUTE {
                all_matches.iter().map(|matches| json!({"matches": matches, "default": default})).collect()
            } else {
                vec![json!({"default": default})]
            };
            items.push(json!({"targetRef": target, "rules": rules}));
        }
        routes.extend((!items.is_empty()).then(|| (kind, json!({"to": items}))));
    }
    Ok(routes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_new_version_must_run_in_each_zone_of_the_service() {
        let backend = |name: &str, zones: &[&str]| Backend {
            name: name.to_owned(),
            ports: Vec::new(),
            zones: zones.iter().map(ToString::to_string).collect(),
        };
        let [in_both, in_east] = [backend("v1", &["east", "west"]), backend("v2", &["east"])];
        assert!(in_both.require_in_zones_of(&in_east).is_ok());
        let refusal = in_east.require_in_zones_of(&in_both).unwrap_err().to_string();
        assert!(refusal.starts_with("v2 does not run in each zone of v1: start it in west."), "{refusal}");
    }
}
