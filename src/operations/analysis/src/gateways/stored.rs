//! The gateways of a mesh from its stored resources. A global control plane has no view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::{
    GatewayCertificateSummary, GatewayInstanceSummary, GatewayListenerSummary, GatewayRouteSummary, GatewaySummary,
};
use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, MeshGateway, hostname};
use model::kri::display_name;
use model::labels::{GATEWAY, ZONE};
use model::registry::{DATAPLANE, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_TCP_ROUTE};
use model::{Key, Kind, Resource, Timestamp};
use policy::Policy;
use policy::selection::gateway_routes::{GatewayRouteIndex, select_gateway_routes};
use xds::view::find_gateway;

use crate::explain::ExplainError;
use crate::explain::gateway::{GatewayUrl, list_urls};

/// The MeshGateways of a mesh.
pub struct StoredGateways<'a> {
    gateways: BTreeMap<&'a Key, StoredGateway<'a>>,
    routes: Vec<&'a Arc<Resource>>,
}

struct StoredGateway<'a> {
    resource: &'a Arc<Resource>,
    conf: &'a GatewayConf,
    /// Its Dataplanes, each with whether it is connected.
    instances: Vec<(&'a Resource, bool)>,
}

impl<'a> StoredGateways<'a> {
    /// `in_mesh` lists the resources of a kind, and `is_online` takes the key of a Dataplane.
    pub fn new<I: Iterator<Item = &'a Arc<Resource>>>(
        in_mesh: impl Fn(Kind) -> I,
        is_online: impl Fn(&Key) -> bool,
    ) -> Self {
        let mut gateways = BTreeMap::from_iter(in_mesh(MESH_GATEWAY).filter_map(|resource| {
            let conf = &resource.spec::<MeshGateway>()?.conf;
            Some((&resource.key, StoredGateway { resource, conf, instances: Vec::new() }))
        }));
        for dataplane in in_mesh(DATAPLANE).filter(|it| it.label(GATEWAY).is_some()) {
            let found =
                dataplane.spec().and_then(|spec| find_gateway(spec, &dataplane.meta.labels, in_mesh(MESH_GATEWAY)));
            if let Some(gateway) = found.and_then(|it| gateways.get_mut(&it.key)) {
                gateway.instances.push((dataplane, is_online(&dataplane.key)));
            }
        }
        Self { gateways, routes: in_mesh(MESH_HTTP_ROUTE).chain(in_mesh(MESH_TCP_ROUTE)).collect() }
    }

    /// Those without a connected instance, each with one of its Dataplanes.
    pub fn list_offline(&self) -> impl Iterator<Item = (&'a Arc<Resource>, Option<&'a Resource>)> {
        self.gateways
            .values()
            .filter(|it| !it.is_online())
            .map(|it| (it.resource, it.instances.first().map(|(dataplane, _)| *dataplane)))
    }

    /// `read_expiry` takes a MeshGateway and the name of one of its Secrets.
    pub fn summarize(&self, read_expiry: impl Fn(&Resource, &str) -> Option<Timestamp>) -> Vec<GatewaySummary> {
        let all = self.read_routes();
        let read_zone = |it: &Resource| it.label(ZONE).unwrap_or_default().to_owned();
        let summaries = self.gateways.values().map(|gateway @ StoredGateway { resource, conf, instances }| {
            let routes = select_gateway_routes(resource, &all);
            let index = GatewayRouteIndex::new(&routes);
            let resolved = MeshGateway::with_route_certificates(resource);
            let conf = resolved.as_ref().map_or(*conf, |spec| &spec.conf);
            let listeners = conf.listeners.iter().map(|listener| {
                let secrets = listener.tls.iter().flat_map(|tls| &tls.certificates).map(|it| it.name());
                let certificates = secrets.map(|name| GatewayCertificateSummary {
                    secret: name.to_owned(),
                    expires: read_expiry(resource, name),
                });
                GatewayListenerSummary {
                    name: listener.section_name(),
                    port: listener.port,
                    protocol: listener.protocol.to_string(),
                    hostname: listener.hostname().to_owned(),
                    certificates: certificates.collect(),
                    routes: gateway.list_attached(listener, &index),
                }
            });
            let instances = instances.iter().map(|&(it, online)| GatewayInstanceSummary {
                name: it.key.name.to_string(),
                zone: read_zone(it),
                online,
            });
            GatewaySummary {
                name: resource.key.name.to_string(),
                zone: read_zone(resource),
                listeners: listeners.collect(),
                instances: instances.collect(),
            }
        });
        summaries.collect()
    }

    /// The name of a Dataplane, if possible an online one, of the gateway with the most specific route or listener for a URL.
    ///
    /// # Errors
    /// If the URL is malformed, no gateway or several serve it, or its gateway has no instance.
    pub fn find_instance(&self, url: &str) -> Result<&'a str, ExplainError> {
        let url = GatewayUrl::parse(url)?;
        let all = self.read_routes();
        let mut by_rank = BTreeMap::<_, Vec<_>>::new();
        for gateway in self.gateways.values() {
            let Ok(listener) = url.find_listener(gateway.conf) else { continue };
            let selected = select_gateway_routes(gateway.resource, &all);
            let routes = gateway.list_attached(listener, &GatewayRouteIndex::new(&selected));
            let covering = routes.iter().filter(|it| hostname::covers(&it.hostname, &url.host));
            let rank = (covering.map(|it| hostname::rank(&it.hostname)).max(), hostname::rank(listener.hostname()));
            by_rank.entry((rank, gateway.is_online())).or_default().push(gateway);
        }
        match by_rank.pop_last().unwrap_or_default().1[..] {
            [] => {
                let known = list_urls(self.gateways.values().flat_map(|it| &it.conf.listeners));
                Err(ExplainError::NotFound(format!(
                    "no MeshGateway listens at {url} (listeners: {known}); for a call of a workload, name the caller"
                )))
            }
            [StoredGateway { resource, instances, .. }] => {
                let chosen = instances.iter().min_by_key(|(_, is_online)| !is_online).map(|&(it, _)| &*it.key.name);
                chosen.ok_or_else(|| {
                    ExplainError::NotFound(format!(
                        "nothing listens at {url}: the MeshGateway {:?} has no instance",
                        display_name(resource)
                    ))
                })
            }
            ref several => {
                let name = |it: &Resource| {
                    display_name(it).to_owned() + &it.label(ZONE).map(|zone| format!("@{zone}")).unwrap_or_default()
                };
                let names = model::shortened(Vec::from_iter(several.iter().map(|it| name(it.resource))).join(", "));
                Err(ExplainError::Invalid(format!("several gateways serve {url}: name one of {names} as the caller")))
            }
        }
    }

    fn read_routes(&self) -> Vec<Arc<Policy>> {
        self.routes.iter().filter_map(|it| Policy::read(it).ok()).filter(|it| !it.shadow).map(Arc::new).collect()
    }
}

impl StoredGateway<'_> {
    fn is_online(&self) -> bool {
        self.instances.iter().any(|(_, is_online)| *is_online)
    }

    fn list_attached<'a>(
        &self,
        listener: &'a GatewayListener,
        routes: &GatewayRouteIndex<'a>,
    ) -> BTreeSet<GatewayRouteSummary> {
        let attached = routes.attach(self.conf, listener).into_iter().flat_map(|(hostname, items)| {
            items.into_iter().map(move |it| GatewayRouteSummary {
                hostname: hostname.to_owned(),
                route: (&it.policy.resource.key).into(),
            })
        });
        attached.collect()
    }
}
