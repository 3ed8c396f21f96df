//! Calls the documented operations of a zone with proxies and the manual's policies, and of a global control plane.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use model::{Scope, registry};
use sandbox::manual::code_blocks;
use sandbox::{ControlPlaneProcess, global_settings};
use serde_json::{Value, json};

use super::schema::mismatches;
use crate::world::{SOON, World};

/// Resources of the kinds that neither the manual's tasks nor the control plane create.
const OTHER_KINDS: &str = "
- {type: MeshGateway, mesh: default, name: other, spec: {conf: {listeners: [{port: 80, protocol: HTTP}]}}}
- {type: MeshMultiZoneService, mesh: default, name: other, spec: {selector: {meshService: {matchLabels: {a: b}}}, ports: [{port: 80}]}}
- {type: MeshOpenTelemetryBackend, mesh: default, name: other, spec: {endpoint: {address: 10.0.0.1}}}
- {type: MeshRollout, mesh: default, name: other, spec: {strategy: {stages: [{proxies: 1, manual: true}, {proxies: all}]},
   policies: [{type: MeshTimeout, name: staged, spec: {rules: [{default: {idleTimeout: 7h}}]}}]}}
- {type: MeshZoneAddress, mesh: default, name: other, spec: {address: 10.0.0.1, port: 10001}}";

const ROLES: &str = "
- {type: AccessRole, name: team, rules: [{access: [UPDATE], when: [{targetRef: {kind: Dataplane, labels: {team: a}}}]}]}
- {type: AccessRoleBinding, name: team, subjects: [{type: Group, name: a}], roles: [team], meshes: [default]}";

/// The bodies for `POST`.
pub(super) const BODIES: &str = "
/apply: {apply: [{type: MeshTimeout, mesh: default, name: applied, spec: {rules: [{default: {idleTimeout: 7h}}]}}]}
/control-plane-ca/advance: {from: {rotation: 9, stage: done}}
/meshes/{mesh}/_ca-rotation: {}
/preview: {delete: [{type: MeshTrafficPermission, mesh: default, name: block-client}]}
/propagation: {resources: [{type: MeshTimeout, mesh: default, name: applied}]}
/raft/names: {add: [cp.example.com]}
/raft/rotate-key: {}
/tokens/dataplane: {mesh: default, workload: web, validFor: 1h}
/tokens/join: {grant: {zone: {zone: west}}, uses: 1, validForSeconds: 600, credentialValidForSeconds: 86400, addresses: [localhost]}
/tokens/revoke: {zone: east}
/tokens/user: {name: alice, groups: [team], validFor: 1h}
/tokens/zone: {zone: west, scope: [cp], validFor: 1h}
/users/reinstate: {name: former}
/users/revoke: {name: former, force: true}";

struct Checker {
    http: reqwest::Client,
    document: Value,
    problems: BTreeSet<String>,
    /// As `get /meshes/{name}`.
    succeeded: BTreeSet<String>,
}

impl Checker {
    /// Checks the request and its response, which may be an error.
    async fn call(&mut self, method: &str, template: &str, url: &str, body: Option<&Value>) -> Result<()> {
        let document = &self.document;
        let name = format!("{method} {template}");
        let operation = &document["paths"][template][method];
        let mut request = self.http.request(method.to_uppercase().parse()?, url);
        if let Some(body) = body {
            let schema = operation["requestBody"]["content"]["application/json"].get("schema").context(name.clone())?;
            self.problems.extend(mismatches(document, schema, &format!("{name} request"), body));
            request = request.json(body);
        }
        let response = request.send().await?;
        let status = response.status();
        let media_type = response.headers()["content-type"].to_str()?.to_owned();
        let described = if status.is_success() {
            self.succeeded.insert(name.clone());
            &operation["responses"][status.as_str()]
        } else {
            &document["components"]["responses"]["Error"]
        };
        let content =
            described["content"].get(&media_type).with_context(|| format!("{name}: {status} {media_type}"))?;
        if media_type == "application/json" {
            let answer: Value = response.json().await?;
            ensure!(method != "put" || status.is_success(), "{url}: {answer}");
            self.problems.extend(mismatches(document, &content["schema"], &format!("{name} response"), &answer));
        }
        Ok(())
    }

    fn templates(&self, method: &str) -> Vec<String> {
        let paths = self.document["paths"].as_object().into_iter().flatten();
        paths.filter(|(_, item)| item.get(method).is_some()).map(|(path, _)| path.clone()).collect()
    }

    async fn write_examples(&mut self, zone: &ControlPlaneProcess) -> Result<()> {
        for resource in examples()? {
            let kind = resource["type"].as_str().and_then(registry::by_name).filter(|kind| kind.scope == Scope::Mesh);
            let (Some(kind), Some(name)) = (kind, resource["name"].as_str()) else { continue };
            let url = format!("{}/meshes/default/{}/{name}", zone.api(), kind.path);
            self.call("put", &format!("/meshes/{{mesh}}/{}/{{name}}", kind.path), &url, Some(&resource)).await?;
        }
        for (verb, body) in [("_promote", json!({"stage": 0})), ("_abort", json!({}))] {
            let url = format!("{}/meshes/default/meshrollouts/other/{verb}", zone.api());
            self.call("post", &format!("/meshes/{{mesh}}/meshrollouts/{{name}}/{verb}"), &url, Some(&body)).await?;
        }
        self.undo_rollout(zone).await
    }

    async fn undo_rollout(&mut self, zone: &ControlPlaneProcess) -> Result<()> {
        let policy =
            json!({"type": "MeshTimeout", "name": "undone", "spec": {"rules": [{"default": {"idleTimeout": "7h"}}]}});
        let rollout = json!({"type": "MeshRollout", "mesh": "default", "name": "undone", "spec": {"policies": [policy], "promoted": 4}});
        let path = "/meshes/default/meshrollouts/undone";
        self.call("put", "/meshes/{mesh}/meshrollouts/{name}", &format!("{}{path}", zone.api()), Some(&rollout))
            .await?;
        zone.until(path, SOON, |it| it["status"]["phase"] == "Completed").await?;
        let url = format!("{}{path}/_undo", zone.api());
        self.call("post", "/meshes/{mesh}/meshrollouts/{name}/_undo", &url, Some(&json!({}))).await.map(drop)
    }

    /// Calls every `GET`, for every resource that its path can name.
    async fn read_all(&mut self, control_plane: &ControlPlaneProcess, values: &[(&str, &str)]) -> Result<()> {
        for template in self.templates("get") {
            let path = values.iter().fold(template.clone(), |path, (name, value)| path.replace(name, value));
            let mut names = vec![json!({"name": "missing"})];
            if let Some((collection, _)) = path.split_once("/{name}") {
                names.extend_from_slice(control_plane.get(collection).await?["items"].as_array().context("no items")?);
            }
            for name in names.iter().filter_map(|item| item["name"].as_str()) {
                self.call("get", &template, &(control_plane.api() + &path.replace("{name}", name)), None).await?;
            }
        }
        Ok(())
    }
}

/// The resources in the manual's tasks, for the workloads of a [`World`].
fn examples() -> Result<Vec<Value>> {
    let mut resources: Vec<Value> = serde_json::from_value(model::yaml::read(OTHER_KINDS)?)?;
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/tasks"))? {
        for block in code_blocks(&std::fs::read_to_string(file?.path()).unwrap_or_default(), "yaml") {
            resources.extend(model::yaml::read_all(&block.replace("orders", "backend").replace("web", "client"))?);
        }
    }
    Ok(resources)
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_and_responses_conform_to_the_document() -> Result<()> {
    let world = World::start("24h").await?;
    let zone = &world.control_plane;
    let global = &ControlPlaneProcess::start(&world.sandbox, "global", global_settings()).await?;
    let east = ControlPlaneProcess::join(&world.sandbox, "east", global, global.zone_port()).await?;
    global.until("/zone-insights/east", SOON, |_| true).await?;
    let http = sandbox::http_client().build()?;
    let document = zone.get("/openapi.json").await?;
    let mut checker = Checker { http, document, problems: BTreeSet::new(), succeeded: BTreeSet::new() };

    checker.write_examples(zone).await?;
    let policy = json!({"type": "MeshTimeout", "mesh": "default", "name": "shared", "spec": {"rules": [{"default": {"idleTimeout": "7h"}}]}});
    global.apply(&policy).await?;
    east.until("/meshes/default/meshtimeouts", SOON, |it| it.to_string().contains("shared")).await?;
    let spec = json!({"policy": {"type": "MeshTimeout", "name": "shared"}, "duration": "1h", "reason": "repair"});
    let labels = json!({"kuma.io/origin": "zone"});
    east.apply(&json!({"type": "MeshSuspension", "mesh": "default", "name": "other", "labels": labels, "spec": spec}))
        .await?;
    global.until("/meshes/default/meshsuspensions", SOON, |it| it["total"] == 1).await?;
    for resource in model::yaml::read(ROLES)?.as_array().context("no list")? {
        zone.apply(resource).await?;
    }
    let kri = async |path: &str, pointer| {
        let found = zone.until(&format!("/meshes/default/{path}"), SOON, |it| it.pointer(pointer).is_some()).await?;
        found.pointer(pointer).and_then(Value::as_str).map(str::to_owned).context("no KRI")
    };
    let inbound = kri("dataplanes/backend-1/_layout", "/inbounds/0/kri").await?;
    let outbound = kri("dataplanes/client-1/_layout", "/outbounds/0/kri").await?;
    let route = kri("meshhttproutes", "/items/0/kri").await?;
    let revision = zone.get("/history").await?["items"][0]["revision"].to_string();
    let values = [
        ("{mesh}", "default"),
        ("{service_kind}", "meshservices"),
        ("{type}", "clusters"),
        ("{inbound}", &inbound),
        ("{outbound}", &outbound),
        ("{route}", &route),
        ("{kri}", &route),
        ("{revision}", &revision),
        ("/_manifest", "/_manifest?type=Mesh&name=default"),
        ("/_permissions", "/_permissions?group=a&verb=READ&type=Mesh"),
        ("/_schema", "/_schema?type=MeshTimeout"),
        ("/_explain/request", "/_explain/request?to=backend"),
        ("/_drain-assessment", "/_drain-assessment?label=kuma.io/workload%3Dbackend"),
        ("/_drain-progress", "/_drain-progress?label=kuma.io/workload%3Dbackend"),
        ("/_search", "/_search?q=backend+UH"),
        ("/_traffic", "/_traffic?window=1"),
        ("?window=1/{service}", "/backend?window=1"),
        ("/_config", "/_config?include=diff"),
    ];
    let bodies = model::yaml::read(BODIES)?;
    for control_plane in [zone, global] {
        control_plane.post("/users/revoke", &bodies["/users/revoke"]).await?;
        checker.read_all(control_plane, &values).await?;
        for (template, body) in bodies.as_object().into_iter().flatten() {
            let url = control_plane.api() + &template.replace("{mesh}", "default");
            checker.call("post", template, &url, Some(body)).await?;
        }
    }
    for (verb, body) in [("_drain", json!({"reason": "repair", "force": true})), ("_undrain", json!({}))] {
        let url = format!("{}/meshes/default/dataplanes/backend-1/{verb}", zone.api());
        checker.call("post", &format!("/meshes/{{mesh}}/dataplanes/{{name}}/{verb}"), &url, Some(&body)).await?;
    }
    let confirmation = json!({"clusterId": global.get("/").await?["clusterId"]});
    checker.call("post", "/confirm-global", &(east.api() + "/confirm-global"), Some(&confirmation)).await?;
    let url = zone.api() + "/meshes/default/meshzoneaddresses/other";
    checker.call("delete", "/meshes/{mesh}/meshzoneaddresses/{name}", &url, None).await?;

    for method in ["get", "post"] {
        // Most of those below `/raft` need several replicas, and those below `/oidc` a provider.
        let needs_more = |path: &str| path.starts_with("/raft/") || path.starts_with("/oidc/");
        let names = checker.templates(method).into_iter().filter(|path| !needs_more(path));
        let missed = names.map(|path| format!("{method} {path}")).filter(|name| !checker.succeeded.contains(name));
        checker.problems.extend(missed.map(|name| format!("{name} never succeeded: add its parameters to this test")));
    }
    ensure!(checker.problems.is_empty(), "{:#?}", checker.problems);
    Ok(())
}
