//! Which dataplanes a Prometheus server scrapes.

use std::net::IpAddr;

use model::Resource;
use model::address::{is_ipv6, is_remote};
use model::kinds::mesh_metric::{MetricConf, Prometheus, PrometheusTlsMode};
use model::labels::WORKLOAD;
use model::registry::MESH_METRIC;
use policy::Shadow;
use serde_json::{Value, json};
use xds::view::DataplaneEntry;
use xds::{MeshView, ViewSettings};

/// The client if none is named or no policy knows the name.
const DEFAULT_CLIENT: &str = "_kuma-default-client";
/// The protobuf type of an assignment.
const TYPE: &str = "type.googleapis.com/kuma.observability.v1.MonitoringAssignment";
const DEFAULT_PORT: u32 = 5670;
const DEFAULT_PATH: &str = "/metrics";

/// The dataplanes that `client` scrapes, by mesh and name. A client that no policy names counts as the
/// default one.
pub(super) fn list_for_client<'a>(
    views: impl Iterator<Item = &'a MeshView> + Clone,
    client: &str,
    may_read: &dyn Fn(&Resource) -> bool,
) -> Vec<Value> {
    let list = |client| views.clone().flat_map(|view| list_in_mesh(view, client, may_read)).collect::<Vec<_>>();
    let own = list(client);
    if own.is_empty() && client != DEFAULT_CLIENT { list(DEFAULT_CLIENT) } else { own }
}

/// Nothing is made for other clients: a policy can name thousands.
fn list_in_mesh(view: &MeshView, client: &str, may_read: &dyn Fn(&Resource) -> bool) -> Vec<Value> {
    let Some(kind_rules) = view.policies().rules_for(MESH_METRIC) else { return Vec::new() };
    let of = |entry: &std::sync::Arc<DataplaneEntry>| {
        let rules = kind_rules.rules(&entry.subject, Shadow::Excluded);
        // The error for an invalid conf is reported for the proxy.
        let conf = rules.proxy.as_ref().and_then(|own| own.conf.typed::<MetricConf>().ok());
        let backends = conf.iter().flat_map(|conf| conf.backends.iter().flatten());
        let scraped = backends.filter_map(|backend| backend.prometheus());
        let own = scraped.filter(|prometheus| prometheus.client_id.as_deref().unwrap_or(DEFAULT_CLIENT) == client);
        own.map(|prometheus| assignment(view, entry, prometheus)).collect::<Vec<_>>()
    };
    let is_target = |entry: &&std::sync::Arc<DataplaneEntry>| {
        view.settings().allows_local_endpoints || may_be_scraped(entry.spec.address(), view.settings())
    };
    view.dataplanes().filter(is_target).filter(|entry| may_read(&entry.resource)).flat_map(of).collect()
}

/// A proxy must not lead Prometheus to the metadata service of a cloud, or into a transparent proxy. Loopback is for a mesh on one
/// machine.
fn may_be_scraped(address: &str, settings: &ViewSettings) -> bool {
    address.parse::<IpAddr>().ok().is_none_or(|ip| (is_remote(ip) || ip.is_loopback()) && !settings.is_virtual(ip))
}

fn assignment(view: &MeshView, entry: &DataplaneEntry, prometheus: &Prometheus) -> Value {
    let address = entry.spec.address();
    let host = if is_ipv6(address) { format!("[{address}]") } else { address.to_owned() };
    let port = if prometheus.port == 0 { DEFAULT_PORT } else { prometheus.port };
    let path = if prometheus.path.is_empty() { DEFAULT_PATH } else { &prometheus.path };
    let uses_tls = prometheus.tls.as_ref().is_some_and(|tls| {
        matches!(tls.mode, Some(PrometheusTlsMode::ProvidedTls | PrometheusTlsMode::ActiveMtlsBackend))
    });
    json!({
        "@type": TYPE,
        "mesh": &**view.mesh(),
        "service": entry.labels.get(WORKLOAD).map_or("unknown", String::as_str),
        "targets": [{
            "name": &**entry.name(),
            "scheme": if uses_tls { "https" } else { "http" },
            "address": format!("{host}:{port}"),
            "metrics_path": path,
        }],
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::registry::{DATAPLANE, MESH};
    use model::{Key, Kind, Meta, Resource, Timestamp};

    use super::*;

    fn resource(kind: Kind, mesh: &str, name: &str, labels: &[(&str, &str)], spec: Value) -> Arc<Resource> {
        let mut meta = Meta::new(Timestamp::UNIX_EPOCH);
        meta.labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let spec = kind.codec.admit(spec).unwrap();
        Arc::new(Resource { key: Key::new(kind, mesh, name), meta, spec, status: None })
    }

    fn view() -> MeshView {
        let networking = json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}});
        let backends = json!([{"type": "Prometheus", "prometheus": {}},
            {"type": "Prometheus", "prometheus": {"clientId": "main", "port": 1234, "path": "/m",
                "tls": {"mode": "ProvidedTLS"}}}]);
        let policy = json!({"targetRef": {"kind": "Dataplane", "labels": {"app": "web"}},
            "default": {"backends": backends}});
        let at = |address: &str| json!({"networking": {"address": address, "inbound": [{"port": 80}]}});
        let resources = [
            resource(DATAPLANE, "default", "web-2", &[("app", "web")], at("169.254.169.254")),
            resource(DATAPLANE, "default", "web-3", &[("app", "web")], at("241.0.0.7")),
            resource(MESH, "", "default", &[], json!({})),
            resource(DATAPLANE, "default", "web-1", &[("app", "web"), (WORKLOAD, "web")], networking.clone()),
            resource(DATAPLANE, "default", "db-1", &[("app", "db")], networking),
            resource(MESH_METRIC, "default", "metrics", &[], policy),
        ];
        let settings = ViewSettings { virtual_ranges: vec!["241.0.0.0/8".parse().unwrap()], ..ViewSettings::default() };
        MeshView::build("default", &resources, &Arc::new(settings))
    }

    #[test]
    fn clients_get_the_dataplanes_whose_policy_names_them() {
        let view = view();
        let default = list_for_client([&view].into_iter(), "somebody", &|_| true);
        assert_eq!(
            default,
            [json!({"@type": TYPE, "mesh": "default", "service": "web", "targets": [
                {"name": "web-1", "scheme": "http", "address": "10.0.0.1:5670", "metrics_path": "/metrics"}]})]
        );
        assert!(list_for_client([&view].into_iter(), "main", &|_| false).is_empty());
        let main = list_for_client([&view].into_iter(), "main", &|_| true);
        assert_eq!(main[0]["targets"][0]["address"], "10.0.0.1:1234");
        assert_eq!(
            (&main[0]["targets"][0]["scheme"], &main[0]["targets"][0]["metrics_path"]),
            (&json!("https"), &json!("/m"))
        );
    }
}
