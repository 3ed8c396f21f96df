//! Quotas refuse writes that would make a tenant store more than the operator allows. They never change what is stored.

mod tracker;

use std::fmt;

use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_external_service::MeshExternalService;
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneService;
use model::kinds::mesh_service::MeshService;
use model::{Labels, Resource, Spec};

pub use tracker::QuotaTracker;

/// Whose resources are counted together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tenant {
    /// A namespace of Kubernetes.
    Namespace(String),
    /// A mesh on Universal. It has the quota of a namespace.
    Mesh(String),
    /// A zone, on the global control plane.
    Zone(String),
    /// A dataplane token, by its `jti`.
    Token(String),
}

impl Tenant {
    /// The section below `quotas` in the settings.
    fn section(&self) -> &'static str {
        match self {
            Self::Namespace(_) | Self::Mesh(_) => "namespace",
            Self::Zone(_) => "zone",
            Self::Token(_) => "token",
        }
    }
}

impl fmt::Display for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mesh(name) => write!(f, "mesh {name:?}"),
            Self::Namespace(name) | Self::Zone(name) | Self::Token(name) => write!(f, "{} {name:?}", self.section()),
        }
    }
}

/// The names of the counts, as in the settings.
const COUNTS: [&str; 4] = ["objects", "ports", "routeMatches", "bytes"];

/// The objects, ports, route matches and bytes of some resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaUsage([usize; COUNTS.len()]);

impl QuotaUsage {
    /// The usage of one resource with this content.
    pub fn for_content(labels: &Labels, spec: &Spec, status: Option<&Spec>) -> Self {
        let ports = [
            spec.get::<MeshService>().map(|service| service.ports.len()),
            spec.get::<MeshMultiZoneService>().map(|service| service.ports.len()),
            spec.get::<MeshExternalService>().map(|_| 1),
            spec.get::<Dataplane>().map(|dataplane| dataplane.inbounds().len()),
        ];
        let items = spec.get::<MeshHttpRoute>().into_iter().flat_map(|route| &route.to);
        let matches = items.flat_map(|item| &item.rules).map(|rule| rule.matches.len()).sum();
        let label_bytes: usize = labels.iter().map(|(key, value)| key.len() + value.len()).sum();
        let bytes = label_bytes + spec.json().len() + status.map_or(0, |status| status.json().len());
        Self([1, ports.into_iter().flatten().sum(), matches, bytes])
    }

    /// The usage of a stored resource.
    pub fn for_resource(resource: &Resource) -> Self {
        Self::for_content(&resource.meta.labels, &resource.spec, resource.status.as_ref())
    }

    /// The sum of each count.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(std::array::from_fn(|index| self.0[index] + other.0[index]))
    }

    /// The difference of each count, at least zero.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self(std::array::from_fn(|index| self.0[index].saturating_sub(other.0[index])))
    }
}

/// The limits for one tenant. Zero, the default, means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota([usize; COUNTS.len()]);

impl Quota {
    /// Asks for each limit by its name: `objects`, `ports`, `routeMatches` and `bytes`.
    pub fn new(limit: impl Fn(&str) -> usize) -> Self {
        Self(COUNTS.map(limit))
    }

    /// Whether it limits nothing.
    pub fn is_off(&self) -> bool {
        *self == Self::default()
    }

    /// Checks a write that adds `growth` to what the tenant has `used`. A count that does not grow may stay above its limit.
    ///
    /// # Errors
    /// The first limit that the write exceeds.
    pub fn check(&self, tenant: &Tenant, used: QuotaUsage, growth: QuotaUsage) -> Result<(), QuotaExceeded> {
        for (index, count) in COUNTS.into_iter().enumerate() {
            let limit = self.0[index];
            let used = used.0[index];
            let requested = growth.0[index];
            if limit > 0 && requested > 0 && used + requested > limit {
                return Err(QuotaExceeded { tenant: tenant.clone(), count, used, requested, limit });
            }
        }
        Ok(())
    }
}

/// A write does not fit into a quota.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "quota exceeded: {tenant} uses {used} of {limit} {count} and requests {requested} more: delete resources, or raise \
     quotas.{}.{count}",
    tenant.section()
)]
pub struct QuotaExceeded {
    tenant: Tenant,
    count: &'static str,
    used: usize,
    requested: usize,
    limit: usize,
}

impl QuotaExceeded {
    /// Counts the refused write in `quota_refusals_total`.
    pub fn record(&self) {
        let (Tenant::Namespace(name) | Tenant::Mesh(name) | Tenant::Zone(name) | Tenant::Token(name)) = &self.tenant;
        // Anybody can send a review for a made-up namespace, which must not become a time series.
        let tenant = if self.used > 0 { name.clone() } else { String::new() };
        let setting = format!("quotas.{}.{}", self.tenant.section(), self.count);
        metrics::counter!("quota_refusals_total", "setting" => setting, "tenant" => tenant).increment(1);
    }
}

#[cfg(test)]
mod tests;
