//! Connects the scraper to the socket for Prometheus and to the OpenTelemetry collectors.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use dynamic_config::DocumentHandler;
use envoy_process::AdminClient;
use generation::Components;

use crate::metrics::{MetricsHandler, OwnMetrics, Scraper, SharedConfig, hijacker};
use crate::otel::{self, OtelEnvironment, OtelHandler, Outlets, SharedPlan};
use crate::{LossReporter, MeshReceivers};

/// Where the metrics of a proxy come from.
pub struct TelemetrySources<'a> {
    /// `None` if Envoy has no admin interface.
    pub envoy: Option<AdminClient>,
    /// The address of the Dataplane.
    pub address: &'a str,
    /// Whether connections to that address lead to Envoy instead of the application.
    pub is_redirected: bool,
    pub own: OwnMetrics,
    pub losses: LossReporter,
    pub receivers: MeshReceivers,
}

impl TelemetrySources<'_> {
    /// Answers the scrapes that Envoy passes to `socket`, and sends telemetry to collectors. Returns the handlers that configure them.
    ///
    /// # Errors
    /// If no HTTP client can be created.
    pub fn start(self, components: &mut Components, socket: PathBuf) -> Result<Vec<Box<dyn DocumentHandler>>> {
        let config = SharedConfig::default();
        let plan = SharedPlan::default();
        // The receivers come first, so that a new collector is reached through the mesh from its start.
        let handlers: Vec<Box<dyn DocumentHandler>> = vec![
            Box::new(self.receivers.clone()),
            Box::new(MetricsHandler(Arc::clone(&config))),
            Box::new(OtelHandler(Arc::clone(&plan))),
        ];
        let outlets = Outlets { environment: OtelEnvironment::read(), receivers: self.receivers, losses: self.losses };
        let scraper = Scraper::new(self.envoy, self.address, self.is_redirected, config)?;
        let scraper = Arc::new(scraper.with_own(self.own));
        let exported = Arc::clone(&scraper);
        components.add_serving("otel-pipe", |stop| otel::run(plan, exported, outlets, stop));
        components.add_serving("metrics-hijacker", |stop| async move { hijacker::serve(scraper, &socket, stop).await });
        Ok(handlers)
    }
}
