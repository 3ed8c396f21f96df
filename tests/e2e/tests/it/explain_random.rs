//! For random policies and requests, real Envoys do what `_explain/request` says.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use model::kinds::duration::GoDuration;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use test_support::short_or_long;

use crate::application::Application;
use crate::request_permissions::Issuer;
use crate::routes::header;
use crate::services::{Services, apply, service};
use crate::status::resource;

const NAMES: [&str; 2] = ["blue", "green"];

struct Generator {
    random: StdRng,
    ports: [u16; 2],
    /// Headers with tokens.
    tokens: Vec<String>,
}

impl Generator {
    fn pick<T: Clone>(&mut self, options: &[T]) -> T {
        options[self.random.random_range(0..options.len())].clone()
    }

    /// An object that has each field with this probability.
    fn some(&mut self, probability: f64, fields: Value) -> Value {
        let fields = fields.as_object().cloned().unwrap_or_default();
        fields.into_iter().filter(|_| self.random.random_bool(probability)).collect()
    }

    fn matches(&mut self) -> Value {
        let paths =
            [("PathPrefix", "/"), ("PathPrefix", "/"), ("PathPrefix", "/a"), ("PathPrefix", "/a/b"), ("Exact", "/a")];
        let paths = [&paths[..], &[("RegularExpression", r"/a\w|/c")]].concat();
        let headers =
            [("Exact", "one"), ("Prefix", "on"), ("RegularExpression", ".*two"), ("Present", ""), ("Absent", "")];
        let typed = |(kind, value)| json!({"type": kind, "name": "k", "value": value});
        let optional = json!({"method": self.pick(&["GET", "POST"]), "headers": [typed(self.pick(&headers))],
            "queryParams": [typed(self.pick(&[("Exact", "1"), ("RegularExpression", r"\d*")]))]});
        let mut matches = self.some(0.3, optional);
        let (kind, value) = self.pick(&paths);
        matches["path"] = json!({"type": kind, "value": value});
        matches
    }

    fn backend(&mut self, name: &str) -> Value {
        let mut backend = service(name);
        backend["port"] = json!(self.ports[usize::from(name == "green")]);
        backend["weight"] = json!(self.pick(&[0, 1, 1, 2, 5]));
        backend
    }

    /// Its responses name it, and the timeout that Envoy has used.
    fn rule(&mut self, policy: &str, index: usize) -> Value {
        let backends = self.pick::<&[&str]>(&[&["green"], &NAMES, &NAMES, &["green", "missing"]]);
        let optional = json!({"backendRefs": backends.iter().map(|name| self.backend(name)).collect::<Vec<_>>(),
            "timeouts": {"request": "77s"}, "retry": {"attempts": 2, "codes": [self.pick(&[500, 503])]}});
        let set = json!([{"name": "x-rule", "value": format!("{policy} spec.to[0].rules[{index}]")},
            {"name": "x-timeout", "value": "%REQ(x-envoy-expected-rq-timeout-ms)%"}]);
        let mut filters = vec![json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": set}})];
        let mut default = self.some(0.4, optional);
        if self.random.random_bool(0.1) {
            filters.push(json!({"type": "RequestRedirect", "requestRedirect": {"statusCode": self.pick(&[301, 302])}}));
        } else if self.random.random_bool(0.3) {
            let path = json!({"type": "ReplaceFullPath", "replaceFullPath": "/a/b"});
            filters.push(json!({"type": "URLRewrite", "urlRewrite": {"path": path}}));
        }
        default["filters"] = filters.into();
        json!({"matches": [self.matches()], "default": default})
    }

    /// A permission with conditions.
    fn conditions(&mut self) -> Value {
        let mut entry = || {
            let (claim, value) = self.pick(&[("groups", "a"), ("scope", "b"), ("realm.role", "c")]);
            let optional =
                json!({"method": self.pick(&["GET", "POST"]), "jwt": {"issuer": "login", "claims": {claim: value}}});
            let mut entry = self.some(0.5, optional);
            entry["path"] =
                json!({"type": self.pick(&["Exact", "Prefix"]), "value": self.pick(&["/", "/a", "/a/b", "/c"])});
            entry
        };
        let conf = json!({"allow": [entry(), entry(), entry()], "deny": [entry()]});
        resource("MeshTrafficPermission", "conditions", json!({"rules": [{"default": conf}]}))
    }

    /// One policy of each kind.
    fn policies(&mut self, name: &str, lists: &[&str]) -> [Value; 4] {
        let mesh = json!({"kind": "Mesh"});
        let [client, blue, green] =
            ["client", "blue", "green"].map(|it| json!({"kind": "Dataplane", "labels": {"kuma.io/workload": it}}));
        let route = json!({"kind": "MeshHTTPRoute", "labels": {"kuma.io/display-name": "other"}});
        let callers = [mesh.clone(), client];
        let targets = [mesh.clone(), service("blue"), service("green"), route];
        let timeout = json!({"requestTimeout": format!("{}s", self.random.random_range(20..70))});
        let mut retry = self.some(0.5, json!({"retryOn": ["5xx"]}));
        retry["numRetries"] = json!(self.pick(&[0, 1, 3]));
        let rules: Vec<_> = (0..3).map(|index| self.rule(name, index)).collect();
        let (kind, path) = self.pick(&[
            ("Prefix", ""),
            ("Prefix", "/workload/cl"),
            ("Exact", "/workload/client"),
            ("Exact", "/workload/cl"),
        ]);
        let id = json!([{"spiffeID": {"type": kind, "value": format!("spiffe://default.default.mesh.local{path}")}}]);
        let list = self.pick(lists);
        let servers = self.pick(&[mesh.clone(), mesh, blue, green]);
        let [timeout, retry] =
            [timeout, retry].map(|http| json!({"targetRef": self.pick(&targets), "default": {"http": http}}));
        let mut to = |kind, item| resource(kind, name, json!({"targetRef": self.pick(&callers), "to": [item]}));
        [
            to("MeshHTTPRoute", json!({"targetRef": service("blue"), "rules": rules})),
            to("MeshTimeout", timeout),
            to("MeshRetry", retry),
            resource("MeshTrafficPermission", name, json!({"targetRef": servers, "rules": [{"default": {list: id}}]})),
        ]
    }
}

/// What can be seen of a request.
#[derive(Debug, Default, PartialEq)]
struct Outcome {
    status: u64,
    rule: Option<String>,
    timeout_ms: Option<u128>,
    /// How often each application got it.
    received: [usize; 2],
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The outcomes that an explanation allows, if applications answer with `status`.
fn predicted(explanation: &Value, status: u64) -> Option<Vec<Outcome>> {
    let mut all = Vec::new();
    for route in items(&explanation["routes"]) {
        let rule = route["rule"]["name"].as_str().zip(route["rule"]["field"].as_str()).map(|(a, b)| format!("{a} {b}"));
        all.extend(route["status"].as_u64().map(|status| Outcome { status, rule: rule.clone(), ..Outcome::default() }));
        let value = |field: &str| Some(&items(&route["values"]).find(|it| it["field"] == field)?["value"]);
        let status = if route["values"].to_string().contains("ReplaceFullPath") { 200 } else { status };
        for backend in items(&route["backends"]) {
            let timeout = value("http.requestTimeout")?.as_str()?.parse::<GoDuration>().ok()?;
            let timeout_ms = (!timeout.is_zero()).then(|| timeout.to_std().as_millis());
            let conditions = value("http.retryOn").map(Value::to_string).unwrap_or_default();
            let is_retried = status == 503 && ["5xx", "gateway-error", "503"].iter().any(|it| conditions.contains(it));
            let attempts = 1 + if is_retried { value("http.numRetries")?.as_u64()? as usize } else { 0 };
            let group = &backend["endpoints"][0];
            let refusal = if group["access"]["reason"] == "InvalidToken" { 401 } else { 403 };
            let (status, attempts) =
                if group["access"]["allowed"].as_bool()? { (status, attempts) } else { (refusal, 0) };
            let received = NAMES.map(|name| if group["instances"][0]["dataplane"] == name { attempts } else { 0 });
            all.push(Outcome { status, rule: rule.clone(), timeout_ms, received });
        }
    }
    Some(all)
}

/// Sends a random request, and returns its status.
async fn compare_request(mesh: &Services, applications: &[Application; 2], generator: &mut Generator) -> Result<u64> {
    let paths = ["/", "/a", "/a/", "/ab", "/abc", "/A", "/a/b/c", "/c", "//a", "/a;b", "/a/status/503", "/status/503"];
    let method = generator.pick(&["GET", "POST"]);
    let path = generator.pick(&paths);
    let query = generator.pick(&["", "?k=1", "?k=x&k=1", "?j=2&k=22", "?k", "?k=%31"]);
    let (target, status) = if path.ends_with("503") { (path.to_owned(), 503) } else { (format!("{path}{query}"), 200) };
    let headers = generator.pick::<&[&str]>(&[&[], &["k: one"], &["K: only"], &["j: one", "k: one,two"], &["k:"]]);
    let token = generator.tokens.get(generator.random.random_range(0..6));
    let headers: Vec<_> = headers.iter().copied().chain(token.map(String::as_str)).collect();
    let parameters = [("to", "blue"), ("method", method), ("path", &target)]
        .into_iter()
        .chain(headers.iter().map(|it| ("header", *it)));
    let url = reqwest::Url::parse_with_params("api:/meshes/default/dataplanes/client/_explain/request", parameters)?;
    let explanation = mesh.control_plane.get(url.as_str().trim_start_matches("api:")).await?;

    let before = applications.each_ref().map(|application| application.count(""));
    let response = mesh.ask(method, &target, &headers.iter().flat_map(|it| [*it, "\r\n"]).collect::<String>()).await?;
    let seen = Outcome {
        status: response.split(' ').nth(1).context("no status")?.parse()?,
        rule: header(&response, "x-rule").map(str::to_owned),
        timeout_ms: header(&response, "x-timeout").and_then(|ms| ms.parse().ok()),
        received: [0, 1].map(|at| applications[at].count("") - before[at]),
    };
    let possible = predicted(&explanation, status).unwrap_or_default();
    // A retry announces the time that is left.
    let is_seen = |it: &Outcome| {
        let timeout_ms = if seen.received.iter().sum::<usize>() > 1 { seen.timeout_ms } else { it.timeout_ms };
        seen == Outcome { timeout_ms, rule: it.rule.clone(), ..*it }
    };
    ensure!(
        possible.iter().any(is_seen),
        "{method} {target} {headers:?}: {seen:?} is not in {possible:?} of {explanation}"
    );
    Ok(seen.status)
}

#[tokio::test]
async fn envoy_does_what_is_explained() -> Result<()> {
    let applications = [Application::start(NAMES[0], None).await?, Application::start(NAMES[1], None).await?];
    let mesh = Services::start(&[(NAMES[0], &applications[0]), (NAMES[1], &applications[1])]).await?;
    let issuer = Issuer::new()?;
    let claims = [
        json!({"groups": ["x", "a"]}),
        json!({"scope": "a b", "groups": "a"}),
        json!({"realm": {"role": "c"}}),
        json!({"iss": "other"}),
    ];
    let tokens = claims.into_iter().map(|claims| issuer.sign(claims)).collect::<Result<Vec<_>>>()?;
    mesh.apply("MeshRequestAuthentication", "login", issuer.policy(true)).await?;
    let mut statuses = BTreeSet::new();
    for seed in 0..short_or_long(3, 33) {
        let mut generator = Generator {
            random: StdRng::seed_from_u64(seed),
            ports: [0, 1].map(|at| mesh.proxies[at].inbound_port()),
            tokens: tokens.clone(),
        };
        let policies = [
            generator.policies("allow", &["allow"]),
            generator.policies("other", &["allow", "allowWithShadowDeny", "deny"]),
        ];
        let policies = [policies.concat(), vec![generator.conditions()]].concat();
        for policy in &policies {
            mesh.control_plane.apply(policy).await?;
        }
        // It changes all proxies, so they have the others when they have this one.
        let conf = json!({"connectionLimits": {"maxRequests": 2000 + seed}});
        let spec = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]});
        apply(&mesh.control_plane, [], &resource("MeshCircuitBreaker", "last", spec)).await?;
        mesh.apply("MeshCircuitBreaker", "last", json!({"rules": [{"default": conf}]})).await?;
        for _ in 0..30 {
            let compared = compare_request(&mesh, &applications, &mut generator).await;
            statuses.insert(compared.with_context(|| format!("seed {seed}: {}", json!(policies)))?);
        }
    }
    ensure!(statuses.is_superset(&[200, 401, 403, 404, 503].into()), "these seeds only lead to {statuses:?}");
    Ok(())
}
