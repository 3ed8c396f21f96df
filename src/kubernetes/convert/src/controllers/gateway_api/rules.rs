//! Rules of an HTTPRoute or GRPCRoute as those of a MeshHTTPRoute. A rule is applied completely, or its requests fail:
//! passed to another rule, they could bypass a filter.

use model::Violations;
use model::labels::NAMESPACE;
use model::producer::unsafe_headers;
use serde_json::{Value, json};

use super::backends::{ReferenceError, RouteFacts, RouteRole, no_backend};
use super::fields::{object, unsupported, validate, without};
use super::route_objects::{BackendObject, GatewayRouteKind, HttpRouteRuleView, HttpRouteView};
use super::{filters, matches};
use crate::objects::read;

/// The rules of a route, and what its author has to know about them.
#[derive(Debug, Default)]
pub(super) struct Translation {
    pub(super) rules: Vec<Value>,
    /// Why rules are not applied.
    pub(super) invalid: Violations,
    pub(super) has_valid_rule: bool,
    /// Whether a filter is not implemented. Its requests must fail, even if no rule is valid.
    pub(super) has_missing_filter: bool,
    /// Whether the type of a filter is not supported. The specification then forbids `Accepted`.
    pub(super) has_unknown_filter: bool,
    /// The first error of a reference.
    pub(super) unresolved: Option<ReferenceError>,
    /// The first backend with a TCP port. It cannot serve a parent that uses HTTP/1.
    pub(super) tcp_backend: Option<ReferenceError>,
    /// What is valid, but may not do what the author expects.
    pub(super) notes: Vec<String>,
}

/// Translates all rules of a route, for the parents for which it has this role.
pub(super) fn translate(route: &HttpRouteView, facts: &RouteFacts<'_>, role: RouteRole) -> Translation {
    let mut translator =
        Translator { route, facts, role, result: Translation::default(), violations: Violations::new() };
    if !route.spec.hostnames.is_empty() {
        translator.note("spec.hostnames", "applies only to Gateways, match the header Host instead");
    }
    if route.spec.rules.is_empty() {
        translator.note("spec.rules", "is empty, so the route has no effect");
    }
    for (index, rule) in route.spec.rules.iter().enumerate() {
        translator.rule(rule, &format!("spec.rules[{index}]"));
    }
    let mut result = translator.result;
    result.invalid.append(unsupported("spec", &route.spec.other));
    result
}

struct Translator<'a> {
    route: &'a HttpRouteView,
    facts: &'a RouteFacts<'a>,
    role: RouteRole,
    result: Translation,
    /// The violations of the current rule.
    violations: Violations,
}

impl Translator<'_> {
    fn rule(&mut self, own: &HttpRouteRuleView, path: &str) {
        self.violations = unsupported(path, &own.other);
        let matches = self.matches(own, path);
        let mut rule = json!({"matches": matches, "default": self.conf(own, path)});
        if self.violations.is_empty() {
            self.violations.nest(path, validate(&rule, "default"));
        }
        if self.violations.is_empty() && self.route.spec.other.is_empty() {
            self.result.has_valid_rule = true;
        } else {
            rule["default"] = json!({"filters": [], "backendRefs": [no_backend(self.route)]});
        }
        self.result.invalid.append(std::mem::take(&mut self.violations));
        self.result.rules.extend((!matches.is_empty()).then_some(rule));
    }

    /// The valid matches of a rule.
    fn matches(&mut self, rule: &HttpRouteRuleView, path: &str) -> Vec<Value> {
        let all_requests = [json!({})];
        let own = if rule.matches.is_empty() { &all_requests[..] } else { &rule.matches };
        let mut valid = Vec::new();
        for (index, own) in own.iter().enumerate() {
            let found = match self.route.kind {
                GatewayRouteKind::Http => matches::convert_http(own),
                GatewayRouteKind::Grpc => matches::convert_grpc(own),
            };
            let violations = validate(&json!({"matches": [found], "default": {}}), "matches[0]");
            valid.extend(violations.is_empty().then_some(found));
            self.violations.nest(&format!("{path}.matches[{index}]"), violations);
        }
        valid
    }

    /// The field `default` of a rule.
    fn conf(&mut self, rule: &HttpRouteRuleView, path: &str) -> Value {
        let mut filters = self.filters(&rule.filters, path);
        let mut backends = Vec::new();
        for (index, own) in rule.backend_refs.iter().enumerate() {
            let path = format!("{path}.backendRefs[{index}]");
            let (mut backend, _) = self.backend(own, &path);
            backend["weight"] = own.weight.unwrap_or(1).into();
            for (field, filter) in self.filters(&own.filters, &path) {
                if rule.backend_refs.len() == 1 {
                    // As a filter of the rule it can have any type, and applies in Kuma's zones too.
                    filters.push((field, filter));
                } else if field.ends_with("HeaderModifier") && backend.get(field).is_none() {
                    backend[field] = filter[field].clone();
                } else {
                    let message = "is not supported for one of several backends, move it to the rule";
                    self.violations.add(format!("{path}.filters"), format!("{} {message}", filter["type"]));
                }
            }
            backends.push(backend);
        }
        let is_redirect = filters.iter().any(|(field, _)| *field == "requestRedirect");
        if !is_redirect && backends.iter().all(|backend| backend["weight"] == 0) {
            self.note(path, "has no backend with a weight, so its requests fail");
            backends = vec![no_backend(self.route)];
        }
        if is_redirect && filters.iter().any(|(field, _)| ["requestMirror", "urlRewrite", "cors"].contains(field)) {
            self.violations.add(format!("{path}.filters"), "a redirect can be combined only with header modifiers");
        }
        if rule.retry.as_ref().is_some_and(|retry| retry["backoff"].is_string()) {
            self.note(&format!("{path}.retry.backoff"), "is the base of a random delay, which can be shorter");
        }
        let (cors, filters): (Vec<_>, Vec<_>) = filters.into_iter().partition(|(field, _)| *field == "cors");
        if cors.len() > 1 {
            self.violations.add(format!("{path}.filters"), "a rule and its backend can have only one CORS filter");
        }
        let cors = cors.first().map(|(_, filter)| &filter["cors"]);
        let mut conf = object(&json!({"timeouts": rule.timeouts, "retry": rule.retry, "cors": cors}));
        conf["filters"] = filters.into_iter().map(|(_, filter)| filter).collect();
        conf["backendRefs"] = backends.into();
        conf
    }

    /// The filters of the rule or backend at `path` that have an effect, each with the name of the field for its settings.
    fn filters(&mut self, own: &[Value], path: &str) -> Vec<(&'static str, Value)> {
        let mut found = Vec::new();
        for (index, own) in own.iter().enumerate() {
            let path = format!("{path}.filters[{index}]");
            let Some((field, settings)) = self.filter_settings(own, &path) else { continue };
            let mut filter = object(own);
            filter[field] = settings;
            let (conf, part) = match field {
                "cors" => (without(&filter, &["type"]), "default"),
                _ => (json!({"filters": [filter]}), "filters[0]"),
            };
            let rule = json!({"matches": [matches::convert_http(&Value::Null)], "default": conf});
            self.violations.nest(&path, validate(&rule, part));
            // The MeshHTTPRoute may be in the system namespace, but its author has only the rights of a producer.
            if self.role == RouteRole::Producer {
                self.violations.append(unsafe_headers(&filter, &path));
            }
            found.push((field, filter));
        }
        found
    }

    fn filter_settings(&mut self, filter: &Value, path: &str) -> Option<(&'static str, Value)> {
        let headers = |field: &'static str| Some((field, filters::header_changes(&filter[field])?));
        let unchanged = |field: &'static str| Some((field, object(&filter[field])));
        match filter["type"].as_str().unwrap_or_default() {
            "RequestHeaderModifier" => headers("requestHeaderModifier"),
            "ResponseHeaderModifier" => headers("responseHeaderModifier"),
            "RequestRedirect" => unchanged("requestRedirect"),
            "URLRewrite" => unchanged("urlRewrite"),
            "CORS" => unchanged("cors"),
            "RequestMirror" => {
                let own = &filter["requestMirror"];
                let backend: BackendObject = read(&own["backendRef"]).unwrap_or_default();
                let (backend, exists) = self.backend(&backend, &format!("{path}.requestMirror.backendRef"));
                exists.then(|| ("requestMirror", filters::mirror(own, backend)))
            }
            other => {
                if other == "ExtensionRef" {
                    let message = format!("{path}.extensionRef: no kind of extension is supported");
                    self.result.unresolved.get_or_insert(ReferenceError::new("InvalidKind", message));
                } else {
                    self.result.has_unknown_filter = true;
                }
                self.result.has_missing_filter = true;
                self.violations.add(format!("{path}.type"), format!("{other} is not supported, remove the filter"));
                None
            }
        }
    }

    /// The reference to a backend, and whether it exists and may be used.
    fn backend(&mut self, own: &BackendObject, path: &str) -> (Value, bool) {
        self.violations.append(unsupported(path, &own.other));
        let (reference, error) = self.facts.resolve(self.route, self.role, own);
        let exists = error.is_none();
        let at_path = |error: ReferenceError| ReferenceError::new(error.reason, format!("{path}: {}", error.message));
        let namespace = own.namespace.as_deref().unwrap_or(&self.route.metadata.namespace);
        let protocol = error.map_or_else(|| self.facts.protocol(namespace, &own.name, own.port.map(u32::from)), Err);
        match protocol {
            Ok(protocol) if protocol.is_http() => {}
            Ok(_) => {
                self.result.tcp_backend.get_or_insert(at_path(ReferenceError::not_http(namespace, &own.name)));
            }
            Err(error) => {
                self.result.unresolved.get_or_insert(at_path(error));
            }
        }
        (reference, exists)
    }

    fn note(&mut self, path: &str, text: &str) {
        self.result.notes.push(format!("{path}: {text}"));
    }
}

/// Whether translated rules send or mirror requests to another namespace.
pub(super) fn leave_namespace(rules: &[Value], namespace: &str) -> bool {
    rules.iter().any(|rule| {
        let list = |field: &str| rule["default"][field].as_array().into_iter().flatten();
        let mut backends =
            list("filters").map(|filter| &filter["requestMirror"]["backendRef"]).chain(list("backendRefs"));
        backends.any(|backend| backend["labels"][NAMESPACE].as_str().is_some_and(|other| other != namespace))
    })
}
