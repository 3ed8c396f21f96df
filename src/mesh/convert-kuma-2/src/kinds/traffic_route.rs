//! TrafficRoute becomes a MeshHTTPRoute or a MeshTCPRoute, and a MeshLoadBalancingStrategy.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::{Labels, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use super::destinations;
use super::resilience::{AddedHeader, header_changes};
use super::selector_policy::{add_for_clients, add_for_destination};
use crate::difference::ConversionDifference;
use crate::input::fields::{decode, move_all, pascal_case, put, take_as};
use crate::input::selectors::ConnectionPolicy;
use crate::input::tags::{ANY, SERVICE, one_label};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Conf {
    destination: Option<Labels>,
    split: Vec<Split>,
    http: Vec<HttpItem>,
    load_balancer: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Split {
    weight: u32,
    destination: Labels,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct HttpItem {
    r#match: Match,
    modify: Value,
    destination: Option<Labels>,
    split: Vec<Split>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Match {
    method: Option<Method>,
    path: Option<Text>,
    headers: BTreeMap<String, Text>,
}

#[derive(PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Method {
    exact: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Text {
    Exact(String),
    Prefix(String),
    Regex(String),
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Headers {
    add: Vec<AddedHeader>,
    remove: Vec<RemovedHeader>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RemovedHeader {
    name: String,
}

pub(crate) fn convert(job: &mut ResourceJob<'_>) -> Result<()> {
    let policy = ConnectionPolicy::read(job.old)?;
    let conf: Conf = decode("conf", &policy.conf)?;
    check_order(job, &conf.http)?;
    let unchanged = one_label(SERVICE, ANY);
    let mut backends = conf.destination.iter().chain(conf.split.iter().map(|split| &split.destination));
    let is_default = conf.http.is_empty() && backends.all(|tags| *tags == unchanged);
    for (i, destination) in policy.destinations.iter().enumerate() {
        match destination.tags.get(SERVICE).filter(|tag| *tag != ANY) {
            Some(tag) => add_route(job, &policy, i, tag, &conf)?,
            None if is_default => job.warn("", "needs no route: calls go to the service that they are for"),
            None => return refuse(&format!("destinations[{i}]"), "a route is now for one service: list the services"),
        }
    }
    let is_for_all = policy.sources.iter().chain(&policy.destinations).all(|selector| selector.tags == unchanged);
    for (name, mut settings) in conf.load_balancer.into_iter().filter(|(name, _)| !is_for_all || name != "roundRobin") {
        if let Some(Value::String(function)) = settings.get_mut("hashFunction") {
            *function = function.replace("XX_HASH", "XXHash").replace("MURMUR_HASH_2", "MurmurHash2");
        }
        // Protobuf's JSON has 64-bit numbers as strings.
        for value in settings.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
            if let Some(number) = value.as_str().and_then(|text| text.parse::<u64>().ok()) {
                *value = number.into();
            }
        }
        let conf = json!({"loadBalancer": {"type": pascal_case(&name), name: settings}});
        add_for_clients(job, registry::MESH_LOAD_BALANCING_STRATEGY, &conf)?;
    }
    Ok(())
}

fn add_route(job: &mut ResourceJob<'_>, policy: &ConnectionPolicy, index: usize, tag: &str, conf: &Conf) -> Result<()> {
    let is_http = if job.inventory.is_external(tag) {
        !conf.http.is_empty()
    } else {
        let protocol = &job.inventory.port(&format!("destinations[{index}]"), tag)?["appProtocol"];
        ["http", "http2", "grpc"].iter().any(|name| protocol == name)
    };
    let default = json!({"backendRefs": backends(job, "conf", tag, conf.destination.as_ref(), &conf.split)?});
    if !is_http {
        if !conf.http.is_empty() {
            return refuse(
                "conf.http",
                format!("{tag} is not an HTTP service: set its protocol (appProtocol on Kubernetes)"),
            );
        }
        return add_for_destination(
            job,
            registry::MESH_TCP_ROUTE,
            policy,
            index,
            json!({"rules": [{"default": default}]}),
        );
    }
    let mut rules = Vec::new();
    for (i, item) in conf.http.iter().enumerate() {
        let field = format!("conf.http[{i}]");
        if matches!(&item.r#match.path, Some(Text::Prefix(prefix)) if prefix != "/") {
            job.warn("conf.http", "a prefix now matches whole segments: /api matches /api and /api/a, but not /api2");
        }
        let backends = backends(job, &field, tag, item.destination.as_ref(), &item.split)?;
        let filters = filters(&format!("{field}.modify"), item.modify.clone())?;
        let default = json!({"backendRefs": backends, "filters": (!filters.is_empty()).then_some(filters)});
        rules.push(json!({"matches": [item.r#match.converted()], "default": default}));
    }
    let has_regex = conf.http.iter().any(|item| matches!(item.r#match.path, Some(Text::Regex(_))));
    let others = json!([any_request(has_regex)]);
    if !conf.http.iter().any(|item| item.r#match.rank() == Match::default().rank()) {
        rules.push(json!({"matches": others, "default": default}));
    }
    add_for_destination(job, registry::MESH_HTTP_ROUTE, policy, index, json!({"rules": rules}))
}

/// The match for all other requests. The prefix `/` would win over paths with regular expressions.
pub(super) fn any_request(has_regex: bool) -> Value {
    let (kind, value) = if has_regex { ("RegularExpression", ".*") } else { ("PathPrefix", "/") };
    json!({"path": {"type": kind, "value": value}})
}

fn backends(
    job: &mut ResourceJob<'_>,
    field: &str,
    called: &str,
    only: Option<&Labels>,
    split: &[Split],
) -> Result<Value> {
    if only.is_some() != split.is_empty() {
        return refuse(field, "must have either destination or split");
    }
    let weighted = only.map(|tags| (tags, 1)).into_iter().chain(split.iter().map(|one| (&one.destination, one.weight)));
    let backend = |(tags, weight): (&Labels, u32)| {
        let mut tags = tags.clone();
        if tags.get(SERVICE).is_some_and(|service| service == ANY) {
            tags.insert(SERVICE.to_owned(), called.to_owned());
        }
        let mut backend = destinations::backend(job, field, &tags)?;
        backend["weight"] = weight.into();
        Ok(backend)
    };
    weighted.map(backend).collect()
}

fn filters(field: &str, mut modify: Value) -> Result<Vec<Value>> {
    let mut filters = Vec::new();
    for (old, new) in [("requestHeaders", "requestHeaderModifier"), ("responseHeaders", "responseHeaderModifier")] {
        if let Some(Headers { add, remove }) = take_as(field, &mut modify, old)? {
            let mut changes = header_changes(&add, false);
            if !remove.is_empty() {
                changes["remove"] = remove.iter().map(|header| header.name.to_lowercase()).collect();
            }
            filters.push(json!({"type": pascal_case(new), new: changes}));
        }
    }
    let mut rewrite =
        move_all(field, modify, &[("path.rewritePrefix", "path.replacePrefixMatch"), ("host.value", "hostname")])?;
    if rewrite.get("path").is_some() {
        put(&mut rewrite, "path.type", "ReplacePrefixMatch");
    }
    if rewrite != json!({}) {
        filters.push(json!({"type": "URLRewrite", "urlRewrite": rewrite}));
    }
    Ok(filters)
}

/// The first matching item won. Now the most specific one wins, and the first only among equals.
fn check_order(job: &mut ResourceJob<'_>, items: &[HttpItem]) -> Result<()> {
    for (i, HttpItem { r#match: later, .. }) in items.iter().enumerate() {
        let loses = |earlier: &Match| {
            !earlier.excludes(later) && (later.rank() < earlier.rank() || later.converted() == earlier.converted())
        };
        if let Some(earlier) = items[..i].iter().position(|earlier| loses(&earlier.r#match)) {
            job.acceptance.require(
                ConversionDifference::RouteOrder,
                &format!("conf.http[{i}]"),
                format!("now wins over item {earlier}"),
                "order the items by exact path, longer prefix, regular expression, then by method and number of headers",
            )?;
        }
    }
    Ok(())
}

impl Match {
    /// The lower one wins.
    fn rank(&self) -> (u8, Reverse<usize>, bool, Reverse<usize>) {
        let (kind, len) = match &self.path {
            Some(Text::Exact(_)) => (0, 0),
            Some(Text::Prefix(prefix)) => (1, prefix.trim_end_matches('/').len()),
            None => (1, 0),
            Some(Text::Regex(regex)) => (2, regex.len()),
        };
        (kind, Reverse(len), self.method.is_none(), Reverse(self.headers.len()))
    }

    /// Whether no request can match both.
    fn excludes(&self, other: &Self) -> bool {
        let headers = self.headers.iter().filter_map(|(name, own)| Some((own, other.headers.get(name)?)));
        self.method.as_ref().zip(other.method.as_ref()).is_some_and(|(a, b)| a != b)
            || headers.chain(self.path.as_ref().zip(other.path.as_ref())).any(|pair| match pair {
                (Text::Exact(a), Text::Exact(b)) => a != b,
                (Text::Exact(text), Text::Prefix(prefix)) | (Text::Prefix(prefix), Text::Exact(text)) => {
                    !text.starts_with(prefix)
                }
                (Text::Prefix(a), Text::Prefix(b)) => !a.starts_with(b) && !b.starts_with(a),
                (Text::Regex(_), _) | (_, Text::Regex(_)) => false,
            })
    }

    fn converted(&self) -> Value {
        let path = self.path.as_ref().map(|path| match path {
            Text::Prefix(prefix) => json!({"type": "PathPrefix", "value": format!("/{}", prefix.trim_matches('/'))}),
            Text::Exact(_) | Text::Regex(_) => path.converted(None),
        });
        let headers: Vec<_> =
            self.headers.iter().map(|(name, text)| text.converted(Some(name.to_lowercase()))).collect();
        let method = self.method.as_ref().map(|method| &method.exact);
        json!({"path": path, "method": method, "headers": (!headers.is_empty()).then_some(headers)})
    }
}

impl Text {
    fn converted(&self, name: Option<String>) -> Value {
        let (kind, value) = match self {
            Self::Exact(value) => ("Exact", value),
            Self::Prefix(value) => ("Prefix", value),
            Self::Regex(value) => ("RegularExpression", value),
        };
        json!({"name": name, "type": kind, "value": value})
    }
}
