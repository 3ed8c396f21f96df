//! Runs all checks of `kumactl check` at the same time, and combines their findings.
//!
//! | check | where it is |
//! |---|---|
//! | faults of resources, and the state of replicas, zones and proxies | `control_plane.rs`, and `faults` in the crate `status` |
//! | unsafe settings | `checks/settings.rs` in the crate `api-types` |
//! | failing and slow calls | `traffic/check.rs` |
//! | proxies that are lost or overloaded, and missing reports | `traffic/reporting.rs` |
//! | callers that strict mTLS would refuse | `traffic/plaintext.rs` |
//! | standbys that are unreachable or would refuse a caller | `failover/standbys.rs` |
//! | the clocks of proxies | `envoy_admin/proxy_clocks.rs` |
//! | the receivers of notifications | `self_check.rs` in the crate `findings` |
//! | the providers for single sign-on | `sign_in.rs` |

use std::sync::Arc;
use std::time::Duration;

use api_types::checks::settings::check_settings;
use api_types::checks::{CheckCoverage, CheckReport, Finding};
use findings::check_receivers;
use model::labels::Site;
use oidc::OidcAuthenticator;
use rbac::MeshFilter;
use serde_json::Value;
use status::{FaultCollector, PropagationCollector, StatusError, with_timeout};
use store::{State, Store};

use super::control_plane::check_control_plane;
use super::limit::CheckLimit;
use super::recorded::FindingReader;
use super::sign_in::check_providers;
use crate::envoy_admin::client::EnvoyAdmin;
use crate::envoy_admin::proxy_clocks::check_proxy_clocks;
use crate::failover::FailoverExaminer;
use crate::traffic::callers::CallerReviewer;
use crate::traffic::collect::TrafficInspector;
use crate::traffic::reporting::TRAFFIC_UNKNOWN;

/// The parts of a control plane that one user wants to have checked, and may see.
pub struct CheckRequest<'a> {
    /// The resources, with the connected zones.
    pub state: &'a State,
    /// The meshes that the user may read.
    pub meshes: MeshFilter,
    /// The meshes whose calls the user may see.
    pub meshes_with_calls: MeshFilter,
    /// The settings of the control plane, if the user may see them.
    pub settings: Option<&'a Value>,
    /// The providers for single sign-on.
    pub oidc: &'a OidcAuthenticator,
    /// The mesh or service whose problems the user wants to know; `None` for all.
    pub limit: Option<CheckLimit>,
    /// How long to wait for each replica, zone and provider, if less than usual.
    pub timeout: Option<Duration>,
}

/// Runs the checks. Each field serves some of them.
pub struct Checker {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) faults: Arc<FaultCollector>,
    pub(crate) propagation: PropagationCollector,
    pub(crate) traffic: TrafficInspector,
    pub(crate) callers: CallerReviewer,
    pub(crate) failover: FailoverExaminer,
    pub(crate) findings: FindingReader,
    pub(crate) envoy_admin: Option<Arc<dyn EnvoyAdmin>>,
}

impl Checker {
    /// Everything that is wrong, with remedies. The problems of calls come first, because users notice them.
    ///
    /// # Errors
    /// If this replica cannot collect its own status. Other replicas and zones that do not answer are findings.
    pub async fn check(&self, request: CheckRequest<'_>) -> Result<CheckReport, StatusError> {
        let (status, (mut findings, traffic), recorded) = futures::join!(
            Box::pin(self.check_status(&request)),
            Box::pin(with_timeout(
                request.timeout,
                self.traffic.check_traffic(request.state, &request.meshes_with_calls)
            )),
            Box::pin(with_timeout(request.timeout, self.findings.list_findings(request.state, false))),
        );
        let (status_findings, mut coverage) = status?;
        if request.meshes_with_calls != request.meshes {
            let message = "Calls are only checked in the meshes in which you have the right VIEW_STATS.";
            findings.push(Finding::new(TRAFFIC_UNKNOWN, message));
        }
        // The rates are those of whole meshes.
        let is_for_service = request.limit.as_ref().is_some_and(CheckLimit::has_service);
        coverage.traffic = (findings.is_empty() && !is_for_service).then_some(traffic);
        findings.extend(status_findings);
        if request.settings.is_some() {
            findings.extend(check_receivers(recorded.items));
        }
        // Only a global control plane names zones.
        if self.site.zone().is_some() {
            findings.iter_mut().for_each(|finding| finding.subject.zone.clear());
        }
        if let Some(limit) = &request.limit {
            limit.apply(&mut findings);
        }
        Ok(CheckReport::new(findings, coverage))
    }

    /// All checks except those of calls and receivers.
    pub(crate) async fn check_status(
        &self,
        request: &CheckRequest<'_>,
    ) -> Result<(Vec<Finding>, CheckCoverage), StatusError> {
        let CheckRequest { state, ref meshes, settings, oidc, timeout, .. } = *request;
        let (status, plaintext_callers, standbys, clocks, providers) = futures::join!(
            with_timeout(timeout, check_control_plane(&*self.store, &self.faults, &self.propagation, state, meshes)),
            Box::pin(with_timeout(timeout, self.callers.check_plaintext_callers(state, &request.meshes_with_calls))),
            Box::pin(with_timeout(timeout, self.failover.check_standbys(state, &request.meshes_with_calls))),
            check_proxy_clocks(self.envoy_admin.as_deref(), &*self.store),
            check_providers(oidc, timeout),
        );
        let (mut findings, coverage) = status?;
        findings.extend(settings.into_iter().flat_map(check_settings));
        findings.extend(plaintext_callers);
        findings.extend(standbys);
        findings.extend(clocks.into_iter().filter(|finding| meshes.contains(&finding.subject.mesh)));
        findings.extend(providers);
        Ok((findings, coverage))
    }
}
