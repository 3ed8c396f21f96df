//! Calls every documented operation as each role of one mesh, and searches the responses for the names of another mesh.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::{Calls, ControlPlaneProcess, Proxy, ProxySettings, RunningWorkload, Sandbox, Upstream, global_settings};
use serde_json::{Value, json};

use super::answers::BODIES;
use crate::nack::patch;
use crate::world::{SOON, identity};

/// Every name of the other mesh has this word.
const HIDDEN: &str = "hidden";
/// A field in the OpenAPI document that has the word too.
const SIMILAR_FIELD: &str = "\"hiddenFromDns\"";

/// Each is also the name of a user. The last two have no binding, and no token.
const ROLES: [&str; 6] = ["viewer", "editor", "admin", "timeouts", "none", "anonymous"];

const GLOBAL_RESOURCES: &str = "
- {type: Mesh, name: hidden-mesh}
- {type: AccessRole, name: timeouts, rules: [{types: [MeshTimeout, MeshRollout, Mesh], access: [READ, CREATE, UPDATE, DELETE]}]}
- {type: AccessRole, name: hidden-role, rules: [{mesh: hidden-mesh, access: [READ]}]}
- {type: AccessRoleBinding, name: hidden-team, subjects: [{type: Group, name: hidden-team}], roles: [hidden-role]}
- {type: Secret, mesh: hidden-mesh, name: hidden-secret, data: YQ==}
- {type: MeshTimeout, mesh: hidden-mesh, name: hidden-timeout, labels: {applyset.kuma.io/name: main}, spec: {rules: [{default: {idleTimeout: 7h}}]}}
- {type: MeshRollout, mesh: hidden-mesh, name: hidden-rollout, spec: {strategy: {stages: [{proxies: 1, manual: true}, {proxies: all}]},
   policies: [{type: MeshTimeout, name: hidden-staged, spec: {rules: [{default: {idleTimeout: 8h}}]}}]}}";

const OFFLINE_PROXY: &str =
    "{type: Dataplane, mesh: hidden-mesh, name: hidden-offline, labels: {kuma.io/workload: hidden-offline},
    networking: {address: 10.9.9.9, inbound: [{port: 80}]}}";

/// Queries that make a route look beyond one mesh, or suggest a name.
const QUERIES: [(&str, &str); 17] = [
    ("/_manifest", "type=MeshTimeout&mesh={mesh}&name=hidden-timeout"),
    ("/_permissions", "group=hidden-team"),
    ("/_search", "q=10.9.9.9+127.0.0.1+idden"),
    ("/history", "mesh=hiden-mesh"),
    ("/history", "mesh={mesh}"),
    ("/history", "type=MeshTimeout&name=hiden-timeout"),
    ("/history", "zone=east"),
    ("/history/{revision}", "zone=east"),
    ("/meshes", "watch=true"),
    ("/meshes", "watch=true&from=1"),
    ("/meshes/{mesh}/dataplanes", "watch=true"),
    ("/meshes/{mesh}/dataplanes/{name}/_explain/request", "to=10.9.9.9:80"),
    ("/policies/_states", "type=Dataplane"),
    ("/policies/_states", "type=Mesh"),
    ("/propagation", "proxies=true"),
    ("/propagation", "revision={revision}&proxies=true"),
    ("/propagation", "type=MeshTimeout&mesh={mesh}&name=hidden-timeout"),
];

/// For `/apply` and `/preview`: writes in the other mesh, and a set that has a member there.
const WRITES: &str = "
- {delete: [{type: MeshTimeout, mesh: hidden-mesh, name: hidden-timeout}, {type: MeshTimeout, mesh: hidden-mesh, name: hidden-staged}]}
- {apply: [{type: MeshTimeout, mesh: default, name: own, spec: {rules: [{default: {idleTimeout: 7h}}]}}], set: {name: main, prune: true}}";

/// The routes that must show the other mesh to an administrator. Otherwise the search would prove nothing.
const REVEALING: &str = "/_search /access-roles /check /faults /history /history/{revision} /mesh-insights /meshes /policies/_states /propagation";

struct Probe {
    method: String,
    template: String,
    path: String,
    body: Value,
}

impl Probe {
    /// The status, and the body without the names that the request itself has. A stream is read up to its first pause.
    async fn send(&self, http: &reqwest::Client, api: &str, header: &(&str, String)) -> Result<(u16, String)> {
        let mut request = http
            .request(self.method.to_uppercase().parse()?, format!("{api}{}", self.path))
            .header(header.0, &header.1);
        if self.template == "/raft/restore" {
            request = request.header("content-type", "application/octet-stream");
        } else if !self.body.is_null() {
            // A server may close the connection if it refuses a request before the body has arrived.
            request = request.json(&self.body).header("connection", "close");
        }
        let mut response = request.send().await?;
        let mut body = Vec::new();
        let is_stream = response.headers()["content-type"] == "text/event-stream";
        let mut pause = SOON;
        while let Ok(Ok(Some(chunk))) = tokio::time::timeout(pause, response.chunk()).await {
            body.extend(chunk);
            pause = if is_stream { Duration::from_millis(80) } else { pause };
        }
        let sent = format!("{} {}", self.path, self.body);
        let known = sent.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| word.contains(HIDDEN));
        let text =
            known.fold(String::from_utf8_lossy(&body).replace(SIMILAR_FIELD, ""), |text, name| text.replace(name, ""));
        Ok((response.status().as_u16(), text))
    }
}

/// Every operation, for both meshes. In the user's own mesh, no stored resource is replaced or deleted.
async fn list_probes(control_plane: &ControlPlaneProcess, revisions: &[String]) -> Result<Vec<Probe>> {
    let document = control_plane.get("/openapi.json").await?;
    let bodies = model::yaml::read(BODIES)?;
    let mut probes = Vec::new();
    for (template, operations) in document["paths"].as_object().context("no paths")? {
        let queries = QUERIES.iter().filter(|(of, _)| of == template).map(|(_, query)| format!("{template}?{query}"));
        let mut paths = BTreeSet::from_iter(queries.chain([template.clone()]));
        for (parameter, values) in [
            ("{mesh}", vec!["default", "hidden-mesh"]),
            ("{revision}", revisions.iter().map(String::as_str).collect()),
            (
                "{kri}",
                vec!["kri_mt_hidden-mesh___hidden-timeout_", "kri_m____hidden-mesh_", "kri_m_default___hidden-mesh_"],
            ),
            ("{type}", vec!["stats", "clusters"]),
            ("{service_kind}", vec!["meshservices"]),
            ("{service}", vec!["backend", "hiden-backend"]),
        ] {
            paths = paths.iter().flat_map(|path| values.iter().map(|value| path.replace(parameter, value))).collect();
        }
        for path in paths {
            let list = match path.split_once("/{name}") {
                Some((collection, _)) => control_plane.get(collection).await?,
                None => Value::Null,
            };
            let stored =
                list["items"].as_array().and_then(|items| items.last()).cloned().unwrap_or(json!({"name": "missing"}));
            for method in ["get", "put", "post", "delete"].into_iter().filter(|method| operations.get(method).is_some())
            {
                let is_own_write = method != "get" && path.starts_with("/meshes/default/");
                let path =
                    path.replace("{name}", stored["name"].as_str().filter(|_| !is_own_write).unwrap_or("missing"));
                let bodies = match method {
                    "post" if ["/apply", "/preview"].contains(&&*path) => {
                        serde_json::from_value(model::yaml::read(WRITES)?)?
                    }
                    "post" => vec![bodies.get(template).cloned().unwrap_or(json!({}))],
                    "put" => vec![stored.clone()],
                    _ => vec![Value::Null],
                };
                let probe =
                    |body| Probe { method: method.to_owned(), template: template.clone(), path: path.clone(), body };
                probes.extend(bodies.into_iter().map(probe));
            }
        }
    }
    Ok(probes)
}

async fn search_responses(control_plane: &ControlPlaneProcess, revisions: &[String]) -> Result<()> {
    let http = sandbox::http_client().build()?;
    let api = control_plane.api();
    let probes = list_probes(control_plane, revisions).await?;
    let mut problems = Vec::new();
    let mut unproven = BTreeSet::from_iter(REVEALING.split(' '));
    for probe in probes.iter().filter(|probe| REVEALING.split(' ').any(|template| template == probe.template)) {
        if probe.send(&http, &api, &("accept", "*/*".to_owned())).await?.1.contains(HIDDEN) {
            unproven.remove(&*probe.template);
        }
    }
    ensure!(unproven.is_empty(), "not even the administrator sees the other mesh in {unproven:?}");
    for role in ROLES {
        let token = control_plane.token("user", &json!({"name": role, "validFor": "1h"})).await?;
        let header = if role == "anonymous" {
            ("via", "1.1 test".to_owned())
        } else {
            ("authorization", format!("Bearer {token}"))
        };
        for probe @ Probe { method, path, .. } in &probes {
            let (status, text) = probe.send(&http, &api, &header).await?;
            let is_foreign = path.split('?').next().is_some_and(|path| path.contains(HIDDEN))
                || path == "/apply" && probe.body.to_string().contains(HIDDEN);
            let is_own_read =
                method == "get" && (path.starts_with("/meshes/default/") || ["/check", "/history"].contains(&&**path));
            let is_allowed = is_own_read
                && ROLES[..3].contains(&role)
                && !path.contains("/secrets")
                && !path.ends_with("_ca-rotation");
            if text.contains(HIDDEN) || is_foreign && status < 400 || is_allowed && status == 403 || status == 401 {
                let excerpt = text.lines().find(|line| line.contains(HIDDEN)).unwrap_or(&text);
                problems.push(format!("{role}: {method} {path}: {status} {excerpt:.300}"));
            }
        }
    }
    ensure!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_route_shows_another_mesh_to_any_role() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let global = ControlPlaneProcess::start(&sandbox, "global", global_settings()).await?;
    let mut revisions = Vec::new();
    for resource in model::yaml::read(GLOBAL_RESOURCES)?.as_array().context("no list")? {
        revisions.push(global.write(resource).await?);
    }
    for role in &ROLES[..4] {
        let subjects = json!([{"type": "User", "name": role}]);
        global.apply(&json!({"type": "AccessRoleBinding", "name": role, "subjects": subjects, "roles": [role], "meshes": ["default"]})).await?;
    }
    let hide = |mut resource: Value| {
        (resource["mesh"], resource["name"]) = ("hidden-mesh".into(), "hidden-policy".into());
        resource
    };
    global.apply(&hide(identity("24h"))).await?;
    let east = ControlPlaneProcess::join(&sandbox, "east", &global, global.zone_port()).await?;
    east.until("/meshes/hidden-mesh/meshidentities", SOON, |list| list["total"] == 1).await?;

    // The other mesh has denied calls, a rejected patch and an offline proxy.
    let workload = RunningWorkload::start("backend").await?;
    let own = ProxySettings::service("default", "backend-1", "backend", workload.port());
    let other = ProxySettings::service("hidden-mesh", "hidden-backend-1", "hidden-backend", workload.port());
    let (_own, other) = tokio::try_join!(Proxy::start(&sandbox, &east, &own), Proxy::start(&sandbox, &east, &other))?;
    let upstream = Upstream { kind: "MeshService", name: "hidden-backend".to_owned(), port: other.inbound_port() };
    let client = ProxySettings::client("hidden-mesh", "hidden-client-1", "hidden-client", vec![upstream]);
    let client = Proxy::start(&sandbox, &east, &client).await?;
    let _calls = Calls::start(client.outbound_port(0).context("no outbound")?, Duration::from_millis(100))?;
    revisions.push(east.write(&model::yaml::read(OFFLINE_PROXY)?).await?);
    revisions.push(global.write(&hide(patch("hidden-address"))).await?);
    let has_findings = |report: &Value| {
        ["RejectedByEnvoy", "ProxyOffline", "\"Calls"].iter().all(|code| report.to_string().contains(code))
    };
    global.until("/check", SOON, has_findings).await?;

    tokio::try_join!(search_responses(&global, &revisions), search_responses(&east, &revisions))?;
    expect_no_false_success(&global, &revisions[0]).await
}

/// A report that has left everything out must not read as success.
async fn expect_no_false_success(global: &ControlPlaneProcess, hidden_revision: &str) -> Result<()> {
    let binding = "{type: AccessRoleBinding, name: typo, subjects: [{type: User, name: typo}], roles: [viewer], meshes: [defualt]}";
    global.apply(&model::yaml::read(binding)?).await?;
    let token = global.token("user", &json!({"name": "typo", "validFor": "1h"})).await?;
    for (path, expected) in
        [("/check", "AccessDenied"), (&format!("/propagation?revision={hidden_revision}"), "Access Denied")]
    {
        let text =
            sandbox::http_client().build()?.get(global.api() + path).bearer_auth(&token).send().await?.text().await?;
        ensure!(text.contains(expected), "{path}: {text}");
    }
    Ok(())
}
