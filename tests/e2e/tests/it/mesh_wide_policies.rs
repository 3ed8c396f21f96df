//! Logs, traces, metrics, affinity and patches for a whole mesh. Proxies share most of that configuration, but each must
//! work with its own name, address, workload and labels.

use anyhow::{Context, Result, ensure};
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, RunningWorkload, Sandbox, Upstream, resources,
};
use serde_json::{Value, json};
use test_support::until;

use crate::application::{exchange, request};
use crate::collector::Collector;
use crate::services::apply;
use crate::world::{SOON, allow_all, identity};

struct Instance {
    name: &'static str,
    workload: &'static str,
    address: &'static str,
    rack: &'static str,
}

const SERVERS: [Instance; 2] = [
    Instance { name: "api-0", workload: "api", address: "127.0.0.5", rack: "left" },
    Instance { name: "api-canary", workload: "api", address: "127.0.10.6", rack: "right" },
];
/// The first two differ only in name and address, and in their lengths.
const CALLERS: [Instance; 4] = [
    Instance { name: "web-0", workload: "web", address: "127.0.0.2", rack: "left" },
    Instance { name: "web-5d8f7c9b64-x2k7q", workload: "web", address: "127.100.200.103", rack: "left" },
    Instance { name: "web-10", workload: "web", address: "127.0.0.30", rack: "right" },
    Instance { name: "checkout-0", workload: "checkout", address: "127.0.0.4", rack: "left" },
];

struct Mesh {
    /// Those of the servers, then those of the callers.
    proxies: Vec<Proxy>,
    control_plane: ControlPlaneProcess,
    collector: Collector,
    metrics_port: u16,
    sandbox: Sandbox,
    workloads: Vec<RunningWorkload>,
}

#[tokio::test]
async fn each_proxy_applies_mesh_wide_policies_with_its_own_values() -> Result<()> {
    let mesh = Mesh::start().await?;
    // The policies are there when the proxies connect, and the patches arrive as changes.
    for answer in mesh.check("unpatched", nearest).await? {
        ensure!(!answer.contains("x-patched"), "{answer}");
    }

    let mut patches = general_patches();
    mesh.patch(&patches).await?;
    for answer in mesh.check("patched", nearest).await? {
        ensure!(answer.matches("x-patched: yes").count() == 1, "{answer}");
    }
    for proxy in &mesh.proxies[SERVERS.len()..] {
        for (resource, limit) in [("dynamic_active_clusters", 54321), ("dynamic_listeners", 65432)] {
            let dump = proxy.admin(&format!("/config_dump?resource={resource}")).await?;
            ensure!(dump.contains(&format!("\"per_connection_buffer_limit_bytes\": {limit}")), "{dump}");
        }
    }

    patches.extend(subset_patches());
    mesh.patch(&patches).await?;
    mesh.check("subset", |_| &SERVERS[1]).await?;
    Ok(())
}

fn nearest(caller: &Instance) -> &'static Instance {
    &SERVERS[usize::from(caller.rack == SERVERS[1].rack)]
}

fn outbound_patch(resource: &str, operation: &str, value: &Value) -> Value {
    json!({resource: {"operation": operation, "match": {"origin": "outbound"}, "value": value.to_string()}})
}

fn general_patches() -> Vec<Value> {
    let filter = json!({"name": "envoy.filters.http.lua", "typedConfig": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "defaultSourceCode": {"inlineString": "function envoy_on_response(r) r:headers():add('x-patched', 'yes') end"},
    }});
    vec![
        outbound_patch("cluster", "Patch", &json!({"perConnectionBufferLimitBytes": 54321})),
        outbound_patch("listener", "Patch", &json!({"perConnectionBufferLimitBytes": 65432})),
        outbound_patch("httpFilter", "AddFirst", &filter),
    ]
}

/// Sends all calls to the second server, by a label that no policy reads.
fn subset_patches() -> [Value; 2] {
    let subsets = json!({"lbSubsetConfig": {"localityWeightAware": true, "subsetSelectors": [{"keys": ["release"]}]}});
    let labels = json!({"filterMetadata": {"envoy.lb": {"release": SERVERS[1].name}}});
    // The default MeshRetry makes two routes, for unsafe and for safe methods.
    let patches =
        [0, 1].map(|at| json!({"op": "add", "path": format!("/routes/{at}/route/metadataMatch"), "value": labels}));
    let route = json!({"virtualHost": {"operation": "Patch", "match": {"origin": "outbound"}, "jsonPatches": patches}});
    [outbound_patch("cluster", "Patch", &subsets), route]
}

impl Instance {
    fn workload_kri(&self) -> String {
        format!("kri_wl_default_default__{}_", self.workload)
    }

    fn settings(&self) -> ProxySettings {
        let base = ProxySettings::client("default", self.name, self.workload, Vec::new());
        ProxySettings { address: self.address, labels: vec![("rack", self.rack)], ..base }
    }
}

impl Mesh {
    async fn start() -> Result<Self> {
        let sandbox = Sandbox::new().await?;
        let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
        let collector = Collector::start().await?;
        let metrics_port = sandbox::free_port()?;
        let mut mesh =
            Self { proxies: Vec::new(), control_plane, collector, metrics_port, sandbox, workloads: Vec::new() };
        let service = resources::service("orders", "http", &json!({"kuma.io/workload": "api"}));
        for resource in [identity("24h"), allow_all(), service].into_iter().chain(mesh.policies()) {
            mesh.control_plane.apply(&resource).await?;
        }
        for server in &SERVERS {
            let workload = RunningWorkload::start(server.name).await?;
            let mut settings = ProxySettings { workload_port: Some(workload.port()), ..server.settings() };
            settings.labels.push(("release", server.name));
            mesh.proxies.push(Proxy::start(&mesh.sandbox, &mesh.control_plane, &settings).await?);
            mesh.workloads.push(workload);
        }
        let has_mtls = |service: &Value| service["status"]["tls"]["status"] == "Ready";
        mesh.control_plane.until("/meshes/default/meshservices/orders", SOON, has_mtls).await?;
        for caller in &CALLERS {
            let outbounds = vec![Upstream { kind: "MeshService", name: "orders".to_owned(), port: 80 }];
            let settings = ProxySettings { outbounds, ..caller.settings() };
            let proxy = Proxy::start(&mesh.sandbox, &mesh.control_plane, &settings).await?;
            proxy.call_until(SOON, |status, _| status == 200).await?;
            mesh.proxies.push(proxy);
        }
        Ok(mesh)
    }

    fn policies(&self) -> Vec<Value> {
        let fields = [
            ("path", "%REQ(:PATH)%"),
            ("address", "%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%"),
            ("workload", "%KUMA_WORKLOAD%"),
        ];
        let format = json!({"type": "Json", "json": fields.map(|(key, value)| json!({"key": key, "value": value}))});
        let logs = json!({"backends": [
            {"type": "File", "file": {"path": self.sandbox.dir().join("access.txt")}},
            {"type": "File", "file": {"path": self.sandbox.dir().join("access.json"), "format": format}},
            {"type": "Tcp", "tcp": {"address": self.collector.log_address, "format": format}},
        ]});
        let zipkin = json!({"type": "Zipkin", "zipkin": {"url": self.collector.zipkin_url}});
        let prometheus = json!({"type": "Prometheus", "prometheus": {"port": self.metrics_port, "path": "/metrics"}});
        let affinity =
            json!({"localityAwareness": {"localZone": {"affinityTags": [{"key": "rack", "weight": 1_000_000}]}}});
        let to_all = |conf: &Value| json!([{"targetRef": {"kind": "Mesh"}, "default": conf}]);
        [
            ("MeshAccessLog", json!({"to": to_all(&logs)})),
            ("MeshTrace", json!({"default": {"backends": [zipkin]}})),
            ("MeshMetric", json!({"default": {"backends": [prometheus]}})),
            ("MeshLoadBalancingStrategy", json!({"to": to_all(&affinity)})),
            ("MeshAccessLog", json!({"rules": [{"default": logs}]})),
        ]
        .into_iter()
        .enumerate()
        .map(|(index, (kind, spec))| json!({"type": kind, "mesh": "default", "name": format!("all-{index}"), "spec": spec}))
        .collect()
    }

    async fn patch(&self, patches: &[Value]) -> Result<()> {
        let spec = json!({"default": {"appendModifications": patches}});
        let resource = json!({"type": "MeshProxyPatch", "mesh": "default", "name": "all", "spec": spec});
        apply(&self.control_plane, &self.proxies, &resource).await
    }

    /// Checks which server answers each caller, and what both report of it. Returns the answers.
    async fn check(&self, phase: &str, server_of: fn(&Instance) -> &'static Instance) -> Result<Vec<String>> {
        let path_of = |caller: &Instance| format!("/{phase}/{}", caller.name);
        let mut answers = Vec::new();
        for (caller, proxy) in CALLERS.iter().zip(&self.proxies[SERVERS.len()..]) {
            let port = proxy.outbound_port(0).context("no outbound")?;
            let path = path_of(caller);
            let server = server_of(caller).name;
            let workload = caller.workload;
            let expected = format!("{server} saw spiffe://default.default.mesh.local/workload/{workload}");
            // Envoy sends spans in batches of five.
            for _ in 0..10 {
                let answer = exchange(port, &request("GET", &path, "")).await?;
                ensure!(answer.ends_with(&expected), "{path}: expected {expected}, got {answer}");
                answers.push(answer);
            }
        }
        // Envoy buffers logs and spans.
        for caller in &CALLERS {
            let check = async || self.check_reports(&path_of(caller), caller, server_of(caller));
            until("logs and spans", check, |()| true).await?;
        }
        for instance in SERVERS.iter().chain(&CALLERS) {
            until("metrics", async || self.check_metrics(instance).await, |()| true).await?;
        }
        Ok(answers)
    }

    fn check_reports(&self, path: &str, caller: &Instance, server: &Instance) -> Result<()> {
        let read = |file| std::fs::read_to_string(self.sandbox.dir().join(file));
        let text = read("access.txt")?;
        let lines: Vec<_> = text.lines().filter(|line| line.contains(&format!(" {path} "))).collect();
        let fields = [caller.workload, caller.address].map(|field| format!("\"{field}\""));
        ensure!(
            lines.iter().any(|line| fields.iter().all(|field| line.contains(field))),
            "no {fields:?} for {path}: {lines:#?}"
        );

        let mut spans = self.collector.spans()?;
        spans.retain(|span| span["tags"]["http.url"].as_str().is_some_and(|url| url.ends_with(path)));
        for (instance, kind) in [(caller, "CLIENT"), (server, "SERVER")] {
            let workload = instance.workload_kri();
            // A server logs the address from which the proxy of its caller has connected.
            let address = if kind == "CLIENT" { instance.address } else { "127.0.0.1" };
            let expected = json!({"path": path, "address": address, "workload": workload});
            for (backend, log) in [("file", read("access.json")?), ("TCP", self.collector.logs())] {
                let lines: Vec<_> = log.lines().filter(|line| line.contains(path)).collect();
                let is_expected =
                    |line: &&str| serde_json::from_str::<Value>(line).is_ok_and(|entry| entry == expected);
                ensure!(lines.iter().any(is_expected), "no {expected} in the {backend} log: {lines:#?}");
            }
            let span =
                spans.iter().find(|span| span["kind"] == kind).with_context(|| format!("no {kind} span for {path}"))?;
            ensure!(span["tags"]["kuma.workload"] == workload, "expected {workload}: {span}");
        }
        Ok(())
    }

    async fn check_metrics(&self, instance: &Instance) -> Result<()> {
        let url = format!("http://{}:{}/metrics", instance.address, self.metrics_port);
        let http = sandbox::http_client().timeout(SOON).build()?;
        let text = http.get(&url).send().await?.text().await?;
        let samples: Vec<_> = text.lines().filter(|line| line.starts_with("envoy_http_downstream_rq")).collect();
        let label = format!("kuma_workload=\"{}\"", instance.workload);
        ensure!(
            !samples.is_empty() && samples.iter().all(|line| line.contains(&label)),
            "{url}: no {label} in {samples:#?}"
        );
        Ok(())
    }
}
