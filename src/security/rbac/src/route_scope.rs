//! The hostnames and backends that a route of a gateway uses, or that a condition allows.

use std::fmt;

use model::Spec;
use model::kinds::access_role::AccessCondition;
use model::kinds::mesh_gateway::hostname;
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::mesh_tcp_route::MeshTcpRoute;
use model::kinds::target_ref::{RefKind, TargetRef};

/// The default stands for all hostnames and backends. That is the scope of each policy that is no route of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteScope {
    hostnames: Option<Vec<String>>,
    backends: Option<Vec<TargetRef>>,
}

impl RouteScope {
    pub(crate) fn from_condition(condition: &AccessCondition) -> Self {
        Self {
            hostnames: Some(condition.hostnames.clone()).filter(|names| !names.is_empty()),
            backends: Some(condition.backends.clone()).filter(|backends| !backends.is_empty()),
        }
    }

    pub(crate) fn from_policy(spec: &Spec) -> Self {
        let is_for_gateway =
            |target: &Option<TargetRef>| target.as_ref().is_some_and(|it| it.kind == RefKind::MeshGateway);
        if let Some(route) = spec.get::<MeshHttpRoute>().filter(|route| is_for_gateway(&route.target_ref)) {
            Self::from_route(route.to.iter().map(|to| &to.hostnames), route.list_backends())
        } else if let Some(route) = spec.get::<MeshTcpRoute>().filter(|route| is_for_gateway(&route.target_ref)) {
            let rules = route.to.iter().flat_map(|to| &to.rules);
            let backends = rules.flat_map(|rule| &rule.default.backend_refs).flatten().map(|backend| &backend.target);
            Self::from_route(route.to.iter().map(|to| &to.hostnames), backends)
        } else {
            Self::default()
        }
    }

    /// An item without hostnames serves all.
    fn from_route<'a>(
        items: impl Iterator<Item = &'a Vec<String>>,
        backends: impl Iterator<Item = &'a TargetRef>,
    ) -> Self {
        let lists = items.map(|names| (!names.is_empty()).then(|| names.clone())).collect::<Option<Vec<_>>>();
        Self { hostnames: lists.map(|lists| lists.concat()), backends: Some(backends.cloned().collect()) }
    }

    pub(crate) fn is_within(&self, allowed: &Self) -> bool {
        let is_backend = |allowed: &TargetRef, own: &TargetRef| {
            allowed.kind == own.kind
                && allowed.labels.iter().flatten().all(|(key, value)| own.label(key) == Some(value))
        };
        is_covered(self.hostnames.as_deref(), allowed.hostnames.as_deref(), |allowed, own| {
            hostname::covers(allowed, own)
        }) && is_covered(self.backends.as_deref(), allowed.backends.as_deref(), is_backend)
    }
}

/// `None` stands for all values.
fn is_covered<T>(own: Option<&[T]>, allowed: Option<&[T]>, covers: impl Fn(&T, &T) -> bool) -> bool {
    allowed.is_none_or(|allowed| own.is_some_and(|own| own.iter().all(|it| allowed.iter().any(|one| covers(one, it)))))
}

/// Such as `, for shop.example.com, with the backends web and api`; empty for the default.
impl fmt::Display for RouteScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::default() {
            return Ok(());
        }
        let hostnames = self.hostnames.as_ref().map_or_else(|| "all hostnames".to_owned(), |names| names.join(" "));
        write!(f, ", for {}", model::shortened(hostnames))?;
        let describe = |backend: &TargetRef| {
            let labels = Vec::from_iter(backend.labels.iter().flatten().map(|(key, value)| format!("{key}={value}")));
            format!("{} {}", backend.kind, labels.join(","))
        };
        match self.backends.as_ref().map(|all| Vec::from_iter(all.iter().map(describe))) {
            None => write!(f, " and all backends"),
            Some(backends) if backends.is_empty() => Ok(()),
            Some(backends) => write!(f, " and the backends {}", model::shortened(backends.join(", "))),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{MESH_HTTP_ROUTE, MESH_TCP_ROUTE, MESH_TIMEOUT};
    use serde_json::{Value, json};

    use super::*;

    fn named(kind: &str, name: &str) -> Value {
        json!({"kind": kind, "labels": {"kuma.io/display-name": name}})
    }

    #[test]
    fn a_route_must_stay_within_the_hostnames_and_backends_of_a_condition() {
        let [blog, shop] = ["blog", "shop"].map(|name| named("MeshService", name));
        let edge = named("MeshGateway", "edge");
        let condition = json!({"targetRef": edge, "hostnames": ["blog.test", "*.blog.test"], "backends": [blog]});
        let allowed = RouteScope::from_condition(&serde_json::from_value(condition).unwrap());
        let item = |hostnames: &[&str], conf: Value| json!({"targetRef": {"kind": "Mesh"}, "hostnames": hostnames, "rules": [{"matches": [{}], "default": conf}]});
        let to_blog = json!({"backendRefs": [blog]});
        let mirror = json!({"filters": [{"type": "RequestMirror", "requestMirror": {"backendRef": shop}}]});
        let authorize = json!({"externalAuth": {"protocol": "HTTP", "backendRef": shop}});
        let tcp = |backend: &Value| json!({"targetRef": {"kind": "Mesh"}, "hostnames": ["blog.test"], "rules": [{"default": {"backendRefs": [backend]}}]});
        for (kind, to, is_allowed) in [
            (MESH_HTTP_ROUTE, json!([item(&["blog.test", "*.a.blog.test"], to_blog.clone())]), true),
            (MESH_HTTP_ROUTE, json!([item(&["blog.test", "shop.test"], to_blog.clone())]), false),
            (MESH_HTTP_ROUTE, json!([item(&["*.test"], to_blog.clone())]), false),
            (MESH_HTTP_ROUTE, json!([item(&["blog.test"], to_blog.clone()), item(&[], to_blog)]), false),
            (MESH_HTTP_ROUTE, json!([item(&["blog.test"], json!({"backendRefs": [shop]}))]), false),
            (
                MESH_HTTP_ROUTE,
                json!([item(&["blog.test"], json!({"backendRefs": [named("MeshExternalService", "blog")]}))]),
                false,
            ),
            (MESH_HTTP_ROUTE, json!([item(&["blog.test"], mirror)]), false),
            (MESH_HTTP_ROUTE, json!([item(&["blog.test"], authorize)]), false),
            (MESH_TCP_ROUTE, json!([tcp(&blog)]), true),
            (MESH_TCP_ROUTE, json!([tcp(&shop)]), false),
            (MESH_TIMEOUT, json!([{"targetRef": blog, "default": {"idleTimeout": "1s"}}]), false),
        ] {
            let spec = kind.codec.admit(json!({"targetRef": edge, "to": to})).unwrap();
            assert_eq!(RouteScope::from_policy(&spec).is_within(&allowed), is_allowed, "{to}");
        }
    }
}
