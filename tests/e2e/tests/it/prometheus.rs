//! A real Prometheus with the files of `deploy/monitoring`, and the queries in these files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use sandbox::{Process, Sandbox, free_port};
use serde_json::{Value, json};

use crate::world::SOON;

pub(crate) fn project_file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// A YAML or JSON file of `deploy/monitoring`.
pub(crate) fn shipped(name: &str) -> Result<Value> {
    Ok(model::yaml::read(&std::fs::read_to_string(project_file("deploy/monitoring").join(name))?)?)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn alert_rules() -> Result<Vec<Value>> {
    Ok(items(&shipped("alerts.yaml")?["groups"]).flat_map(|group| items(&group["rules"])).cloned().collect())
}

/// The parts `name{…}` of a query. Each is checked by itself, because `or` and comparisons hide a wrong name.
pub(crate) fn selectors(query: &str) -> impl Iterator<Item = String> {
    query.split_inclusive('}').filter_map(|part| {
        let (before, labels) = part.split_once('{')?;
        Some(format!("{}{{{labels}", before.rsplit([' ', '(', '\n']).next()?))
    })
}

/// The queries of a dashboard's variables and of the wanted rows, and their selectors. All variables are set to "All".
pub(crate) fn dashboard_queries(name: &str, wants_row: impl Fn(&str) -> bool) -> Result<BTreeSet<String>> {
    let dashboard = shipped(&format!("dashboards/{name}.json"))?;
    let mut queries = Vec::new();
    let mut row = "";
    for panel in items(&dashboard["panels"]) {
        if panel["type"] == "row" {
            row = panel["title"].as_str().context("no title")?;
        }
        let targets = items(&panel["targets"]).filter(|_| wants_row(row));
        queries.extend(targets.filter_map(|target| Some(target["expr"].as_str()?.replace("$__rate_interval", "5m"))));
    }
    ensure!(!queries.is_empty(), "{name} has no such rows");
    let variables = || items(&dashboard["templating"]["list"]).filter(|variable| variable["type"] == "query");
    for variable in variables() {
        let arguments = variable["query"].as_str().and_then(|it| it.strip_prefix("label_values(")?.strip_suffix(')'));
        let (selector, label) = arguments.and_then(|it| it.rsplit_once("}, ")).context("not label_values")?;
        queries.push(format!("{selector}, {label}!=\"\"}}"));
    }
    for name in variables().filter_map(|variable| variable["name"].as_str()) {
        // Unlike `.*`, this fails if the label does not exist.
        queries = queries.iter().map(|query| query.replace(&format!("${name}"), ".+")).collect();
    }
    Ok(queries.iter().flat_map(|query| selectors(query).chain([query.clone()])).collect())
}

pub(crate) struct Prometheus {
    process: Process,
    url: String,
    http: reqwest::Client,
}

impl Prometheus {
    /// Starts it with `config` and the shipped alerts. It scrapes every second, and alerts fire without their delay.
    pub(crate) fn start(sandbox: &Sandbox, mut config: Value) -> Result<Self> {
        let dir = sandbox.dir();
        let address = format!("127.0.0.1:{}", free_port()?);
        let mut rules = alert_rules()?;
        config["global"] = json!({"scrape_interval": "1s", "evaluation_interval": "1s"});
        for rule in &mut rules {
            rule["for"] = "0s".into();
        }
        std::fs::write(dir.join("alerts.yaml"), json!({"groups": [{"name": "all", "rules": rules}]}).to_string())?;
        std::fs::write(dir.join("prometheus.yaml"), config.to_string())?;
        let arguments = [
            format!("--config.file={}/prometheus.yaml", dir.display()),
            format!("--storage.tsdb.path={}/tsdb", dir.display()),
            format!("--web.listen-address={address}"),
        ];
        let process =
            Process::start("prometheus", Path::new("prometheus"), &arguments, &[], dir.join("prometheus.log"))?;
        let http = sandbox::http_client().build()?;
        Ok(Self { process, url: format!("http://{address}/api/v1/query"), http })
    }

    /// Repeats `meanwhile` until each query has returned a number.
    pub(crate) async fn until_all(
        &mut self,
        mut queries: BTreeSet<String>,
        mut meanwhile: impl AsyncFnMut(),
    ) -> Result<()> {
        let Self { process, url, http } = self;
        let ask = async |query: &str| -> Result<Value> {
            Ok(http.get(reqwest::Url::parse_with_params(url, [("query", query)])?).send().await?.json().await?)
        };
        let has_data = |answer: Value| items(&answer["data"]["result"]).any(|series| series["value"][1] != "NaN");
        let mut tick = tokio::time::interval(std::time::Duration::from_millis(500));
        let all_have_data = async || {
            tick.tick().await;
            meanwhile().await;
            for query in queries.clone() {
                if ask(&query).await.is_ok_and(has_data) {
                    queries.remove(&query);
                }
            }
            queries.is_empty()
        };
        let waited = process.wait_until("having data", SOON, all_have_data).await;
        let problems = ask("ALERTS or metrics_undeclared or up == 0").await.unwrap_or_default();
        waited.with_context(|| format!("no data for {queries:#?}\n{problems}"))
    }

    pub(crate) async fn until(&mut self, query: &str) -> Result<()> {
        self.until_all([query.to_owned()].into(), async || ()).await
    }

    /// Waits for an alert with further labels, such as `zone="east"`.
    pub(crate) async fn until_firing(&mut self, alert: &str, labels: &str) -> Result<()> {
        self.until(&format!(r#"ALERTS{{alertstate="firing", alertname="{alert}", {labels}}}"#)).await
    }

    /// Waits until no rule has a result, and no program has recorded a metric that the catalog lacks.
    pub(crate) async fn until_healthy(&mut self) -> Result<()> {
        let rules = alert_rules()?;
        let rules: Vec<_> = rules.iter().filter_map(|rule| rule["expr"].as_str()).collect();
        self.until(&format!(r#"absent(({}) or ALERTS or {{__name__=~".*metrics_undeclared"}})"#, rules.join(") or (")))
            .await
    }
}
