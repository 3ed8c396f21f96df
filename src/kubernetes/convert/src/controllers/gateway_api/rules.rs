//! Rules of a route as those of a MeshHTTPRoute or MeshTCPRoute. A rule is applied completely, or its requests fail:
//! passed to another rule, they could bypass a filter.

use model::Violations;
use model::labels::NAMESPACE;
use model::producer::unsafe_headers;
use model::registry::MESH_SERVICE;
use serde_json::{Value, json};

use super::backends::{RouteFacts, RouteRole, no_backend};
use super::conditions::{ReferenceError, unsupported};
use super::fields::{object, validate, validate_for_gateway, without};
use super::gateways::find_tls_policy;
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
    /// Whether a filter authorizes requests, or is not implemented. Its requests must fail, even if no rule is valid.
    pub(super) has_guarding_filter: bool,
    /// Whether the type of a filter is not supported. The specification then forbids `Accepted`.
    pub(super) has_unknown_filter: bool,
    /// The first error of a reference.
    pub(super) unresolved: Option<ReferenceError>,
    /// The first backend with a TCP port. It cannot serve a parent that uses HTTP/1.
    pub(super) tcp_backend: Option<ReferenceError>,
    /// For a Gateway, the first backend without a MeshService. It gets one only when the route is stored.
    pub(super) missing_mesh_service: Option<ReferenceError>,
    /// Whether a backend of a TLSRoute or TCPRoute has a BackendTLSPolicy.
    pub(super) has_tls_backend: bool,
    /// What is valid, but may not do what the author expects.
    pub(super) notes: Vec<String>,
}

/// Translates all rules of a route, for the parents for which it has this role.
pub(super) fn translate(route: &HttpRouteView, facts: &RouteFacts<'_>, role: RouteRole) -> Translation {
    let mut translator = Translator {
        route,
        facts,
        role,
        result: Translation::default(),
        violations: Violations::new(),
        has_widened_match: false,
    };
    if role != RouteRole::Gateway && !route.spec.hostnames.is_empty() {
        translator.note("spec.hostnames", "applies only to Gateways, match the header Host instead");
    }
    if route.spec.rules.is_empty() {
        translator.note("spec.rules", "is empty, so the route has no effect");
    }
    for (index, rule) in route.spec.rules.iter().enumerate() {
        let path = format!("spec.rules[{index}]");
        if route.kind.is_http() { translator.rule(rule, &path) } else { translator.tcp_rule(rule, &path) }
    }
    let mut result = translator.result;
    if translator.has_widened_match {
        result.rules.iter_mut().for_each(|rule| *rule = fail_requests(rule, route));
        result.has_valid_rule = false;
    }
    result.invalid.append(unsupported("spec", &route.spec.other));
    result
}

/// A rule with the same matches, whose requests fail.
pub(super) fn fail_requests(rule: &Value, route: &HttpRouteView) -> Value {
    json!({"matches": rule["matches"], "default": {"filters": [], "backendRefs": [no_backend(route)]}})
}

struct Translator<'a> {
    route: &'a HttpRouteView,
    facts: &'a RouteFacts<'a>,
    role: RouteRole,
    result: Translation,
    /// The violations of the current rule.
    violations: Violations,
    /// Then all rules fail, because any of them may rank above that match.
    has_widened_match: bool,
}

impl Translator<'_> {
    fn rule(&mut self, own: &HttpRouteRuleView, path: &str) {
        self.violations = unsupported(path, &own.other);
        let matches = self.matches(own, path);
        let mut rule = json!({"matches": matches, "default": self.conf(own, path)});
        if self.violations.is_empty() {
            let violations = match self.role {
                RouteRole::Gateway => validate_for_gateway(self.route.kind.policy_kind(), &rule),
                RouteRole::Producer | RouteRole::Consumer => validate(&rule, "default"),
            };
            self.violations.nest(path, violations);
        }
        if self.violations.is_empty() && self.route.spec.other.is_empty() {
            self.result.has_valid_rule = true;
        } else {
            rule = fail_requests(&rule, self.route);
        }
        self.result.invalid.append(std::mem::take(&mut self.violations));
        self.result.rules.extend((!matches.is_empty()).then_some(rule));
    }

    fn tcp_rule(&mut self, own: &HttpRouteRuleView, path: &str) {
        self.violations = unsupported(path, &own.other);
        let rule = json!({"default": object(&self.conf(own, path))});
        self.violations.nest(path, validate_for_gateway(self.route.kind.policy_kind(), &rule));
        if self.violations.is_empty() && self.route.spec.other.is_empty() {
            self.result.has_valid_rule = true;
            self.result.rules.push(rule);
        }
        self.result.invalid.append(std::mem::take(&mut self.violations));
    }

    /// The valid matches of a rule. With external authorization, an invalid one is widened, so that no other rule gets its requests.
    fn matches(&mut self, rule: &HttpRouteRuleView, path: &str) -> Vec<Value> {
        let all_requests = [json!({})];
        let own = if rule.matches.is_empty() { &all_requests[..] } else { &rule.matches };
        let mut filters = rule.filters.iter().chain(rule.backend_refs.iter().flat_map(|it| &it.filters));
        let is_guarded = filters.any(|it| it["type"] == "ExternalAuth");
        let check = |found: &Value| validate(&json!({"matches": [found], "default": {}}), "matches[0]");
        let mut valid = Vec::new();
        for (index, own) in own.iter().enumerate() {
            let found = if self.route.kind == GatewayRouteKind::Grpc {
                matches::convert_grpc(own)
            } else {
                matches::convert_http(own)
            };
            let violations = check(&found);
            if violations.is_empty() {
                valid.push(found);
            } else if is_guarded {
                let wider = [json!({"path": found["path"]}), matches::convert_http(&Value::Null)];
                valid.extend(wider.into_iter().find(|it| check(it).is_empty()));
                self.has_widened_match = true;
            }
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
        let mut conf = object(&json!({"timeouts": rule.timeouts, "retry": rule.retry}));
        for (field, mut filter) in filters.extract_if(.., |(field, _)| ["cors", "externalAuth"].contains(field)) {
            if !std::mem::replace(&mut conf[field], filter[field].take()).is_null() {
                let message = format!("a rule and its backend can have only one {} filter", filter["type"]);
                self.violations.add(format!("{path}.filters"), message);
            }
        }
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
            // Only a whole rule can have it.
            if field != "externalAuth" {
                self.violations.nest(&path, validate(&rule, part));
            }
            // The MeshHTTPRoute may be in the system namespace, but its author has only the rights of a producer.
            if self.role != RouteRole::Consumer {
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
                let (backend, exists) = self.filter_backend(own, &format!("{path}.requestMirror"));
                exists.then(|| ("requestMirror", filters::mirror(own, backend)))
            }
            "ExternalAuth" if self.role == RouteRole::Gateway => {
                let own = &filter["externalAuth"];
                let path = format!("{path}.externalAuth");
                self.result.has_guarding_filter = true;
                let auth: filters::ExternalAuth =
                    read(own).map_err(|why| self.violations.add(&path, why.to_string())).ok()?;
                if auth.drops_response_headers() {
                    self.note(
                        &path,
                        "the backend gets only the headers of the service that http.allowedResponseHeaders lists",
                    );
                }
                Some(("externalAuth", auth.convert(self.filter_backend(own, &path).0)))
            }
            other => {
                if other == "ExtensionRef" {
                    let message = format!("{path}.extensionRef: no kind of extension is supported");
                    self.result.unresolved.get_or_insert(ReferenceError::new("InvalidKind", message));
                } else {
                    self.result.has_unknown_filter = true;
                }
                self.result.has_guarding_filter = true;
                self.violations.add(format!("{path}.type"), format!("{other} is not supported, remove the filter"));
                None
            }
        }
    }

    /// Like [`Self::backend`], for the settings of a filter.
    fn filter_backend(&mut self, settings: &Value, path: &str) -> (Value, bool) {
        let path = format!("{path}.backendRef");
        let (reference, exists) = self.backend(&read(&settings["backendRef"]).unwrap_or_default(), &path);
        if reference["tls"].is_null() {
            return (reference, exists);
        }
        self.refuse_backend(&path, "a filter cannot use a BackendTLSPolicy: give the service a sidecar instead")
    }

    fn refuse_backend(&mut self, path: &str, why: &str) -> (Value, bool) {
        self.result.unresolved.get_or_insert(ReferenceError::new("UnsupportedProtocol", format!("{path}: {why}")));
        (no_backend(self.route), false)
    }

    /// The reference to a backend, and whether it exists and may be used.
    fn backend(&mut self, own: &BackendObject, path: &str) -> (Value, bool) {
        self.violations.append(unsupported(path, &own.other));
        let (mut reference, error) = self.facts.resolve(self.route, self.role, own);
        let exists = error.is_none();
        let at_path = |error: ReferenceError| ReferenceError::new(error.reason, format!("{path}: {}", error.message));
        let namespace = own.namespace.as_deref().unwrap_or(&self.route.metadata.namespace);
        let kind = own.find_stored_kind().unwrap_or(MESH_SERVICE);
        let port = own.port.map(u32::from);
        let protocol = error.map_or_else(|| self.facts.protocol(kind, (namespace, &own.name), port), Err);
        match protocol {
            Ok(protocol) if protocol.is_http() => {}
            Err(mut error) if exists && self.role == RouteRole::Gateway => {
                if self.facts.destination(kind, namespace, &own.name).is_none() {
                    let needs = "it must lead to Pods of its namespace, and be neither ignored nor in another mesh";
                    error.message = format!("\"{namespace}/{}\" has no MeshService yet: {needs}", own.name);
                }
                self.result.missing_mesh_service.get_or_insert(at_path(error));
            }
            Ok(_) => {
                self.result.tcp_backend.get_or_insert(at_path(ReferenceError::not_http(namespace, &own.name)));
            }
            Err(error) => {
                self.result.unresolved.get_or_insert(at_path(error));
            }
        }
        let policy =
            find_tls_policy(self.facts.tls_policies, (namespace, &own.name), reference["sectionName"].as_str());
        match policy.filter(|_| exists && self.role == RouteRole::Gateway).map(|it| (&it.object.metadata.name, &it.tls))
        {
            Some(_) if !self.route.kind.is_http() => {
                self.result.has_tls_backend = true;
                self.note(path, "its BackendTLSPolicy does not apply, so clients must use TLS themselves");
            }
            Some((_, Ok(tls))) => reference["tls"] = json!(tls),
            Some((name, Err(why))) => {
                return self.refuse_backend(path, &format!("BackendTLSPolicy {name:?}: {}", why.message));
            }
            None => {}
        }
        (reference, exists)
    }

    fn note(&mut self, path: &str, text: &str) {
        self.result.notes.push(format!("{path}: {text}"));
    }
}

/// Whether translated rules send or mirror requests to another namespace, or to a destination outside namespaces.
pub(super) fn leave_namespace(rules: &[Value], namespace: &str) -> bool {
    rules.iter().any(|rule| {
        let list = |field: &str| rule["default"][field].as_array().into_iter().flatten();
        let mut backends =
            list("filters").map(|filter| &filter["requestMirror"]["backendRef"]).chain(list("backendRefs"));
        backends.any(|backend| !backend.is_null() && backend["labels"][NAMESPACE] != namespace)
    })
}
