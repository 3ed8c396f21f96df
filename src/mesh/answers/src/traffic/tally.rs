//! Rates and histograms that can be added up across ports, proxies and zones.

use std::collections::BTreeMap;

use api_types::{LatencyPercentiles, TrafficRates};
use serde::{Deserialize, Serialize};

/// No mesh has a higher rate. Higher claims count as this, so that sums stay finite.
const RATE_MAX: f64 = 1e12;

/// Calls per second. See [`TrafficRates`] for the fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct CallTally {
    pub(super) requests: Option<f64>,
    pub(super) connections: Option<f64>,
    pub(super) errors: f64,
    pub(super) client_errors: f64,
    pub(super) denied: f64,
    /// The errors and client errors that look like denials to a caller, until [`Self::decide`] is called.
    pub(super) refused: f64,
    /// Whether the proxy cannot count all denials.
    pub(super) misses_denials: bool,
    pub(super) retries: Option<f64>,
    /// The number of requests by the lower bound of their duration in milliseconds.
    pub(super) latency: BTreeMap<u32, f64>,
}

impl CallTally {
    /// Adds `weight` times the other. A negative rate of one zone cannot hide those of others.
    pub(super) fn add(&mut self, other: &Self, weight: f64) {
        let scaled = |rate: f64| (rate * weight).clamp(0.0, RATE_MAX);
        let sum = |own: Option<f64>, more: Option<f64>| more.map(|it| own.unwrap_or_default() + scaled(it)).or(own);
        self.requests = sum(self.requests, other.requests);
        self.connections = sum(self.connections, other.connections);
        self.retries = sum(self.retries, other.retries);
        self.errors += scaled(other.errors);
        self.client_errors += scaled(other.client_errors);
        self.denied += scaled(other.denied);
        self.refused += scaled(other.refused);
        self.misses_denials |= other.misses_denials;
        for (bound, count) in &other.latency {
            *self.latency.entry(*bound).or_default() += scaled(*count);
        }
    }

    pub(super) fn calls(&self) -> f64 {
        self.requests.unwrap_or_default() + self.connections.unwrap_or_default()
    }

    /// Settles the refused calls to one port: they were denied unless the caller has a permission.
    pub(super) fn decide(&mut self, is_allowed: bool) {
        let refused = std::mem::take(&mut self.refused);
        if !is_allowed {
            let counted = if self.requests.is_some() { &mut self.client_errors } else { &mut self.errors };
            *counted = (*counted - refused).max(0.0);
            self.denied += refused;
        }
    }

    pub(super) fn rates(&self) -> TrafficRates {
        let round = |rate: f64| (rate * 100.0).round() / 100.0;
        let knows_denials = self.denied > 0.0 || (self.refused <= 0.0 && !self.misses_denials);
        TrafficRates {
            requests: self.requests.map(round),
            connections: self.connections.map(round),
            errors: round(self.errors),
            denied: knows_denials.then(|| round(self.denied)),
            client_errors: round(self.client_errors),
            retries: self.retries.map(round),
            latency: self.percentiles(),
        }
    }

    fn percentiles(&self) -> Option<LatencyPercentiles> {
        let total: f64 = self.latency.values().sum();
        let at = |share: f64| {
            let mut seen = 0.0;
            self.latency.iter().find_map(|(bound, count)| {
                seen += count;
                (seen >= total * share).then_some(*bound)
            })
        };
        Some(LatencyPercentiles { p50_ms: at(0.5)?, p95_ms: at(0.95)?, p99_ms: at(0.99)? })
    }
}
