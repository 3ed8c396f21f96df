//! Runs all checks of `kumactl check` at the same time, and combines their findings.
//!
//! | check | where it is |
//! |---|---|
//! | faults of resources, and the state of replicas, zones, proxies and settings | `check` and `faults` in the crate `status` |
//! | failing and slow calls | `traffic/check.rs` |
//! | callers that strict mTLS would refuse | `traffic/plaintext.rs` |
//! | standbys that are unreachable or would refuse a caller | `failover/standbys.rs` |
//! | the clocks of proxies | `proxy_clocks.rs` |
//! | the receivers of notifications | `monitoring.rs` |
//! | the providers for single sign-on | the crate `oidc` |

use std::time::Duration;

use api_types::checks::{CheckCode, CheckReport, codes};
use api_types::{CheckItem, UnappliedStatus};
use model::FaultReason;
use oidc::{OidcAuthenticator, ProviderError};
use rbac::MeshFilter;
use serde_json::Value;
use status::{StatusError, with_timeout};
use store::State;

use crate::inspector::Inspector;

/// What one user wants to have checked, and may see.
pub struct CheckRequest<'a> {
    /// The resources, with the connected zones.
    pub state: &'a State,
    /// The meshes that the user may read.
    pub meshes: MeshFilter,
    /// Those of them whose calls the user may see.
    pub meshes_with_calls: MeshFilter,
    /// The settings of the control plane, if the user may see them.
    pub settings: Option<&'a Value>,
    /// The providers for single sign-on.
    pub oidc: &'a OidcAuthenticator,
    /// Merges the items of a finding that have the same causes, and keeps this many.
    pub items_max: Option<usize>,
    /// How long to wait for each replica, zone and provider, if less than usual.
    pub timeout: Option<Duration>,
}

impl Inspector {
    /// Everything that is wrong, with remedies.
    ///
    /// # Errors
    /// If this replica cannot collect its own status. Other replicas and zones that do not answer are findings.
    pub async fn check(&self, request: CheckRequest<'_>) -> Result<CheckReport<CheckItem>, StatusError> {
        let (report, calls, receivers) = futures::join!(
            Box::pin(self.check_status(&request)),
            Box::pin(with_timeout(request.timeout, self.check_visible_calls(&request))),
            Box::pin(with_timeout(request.timeout, self.check_receivers(request.state))),
        );
        let mut report = report?;
        report.add_traffic(calls);
        for item in receivers.into_iter().filter(|_| request.settings.is_some()) {
            report.add(codes::RECEIVER_UNREACHABLE, item);
        }
        Ok(report)
    }

    /// All checks except those of calls and receivers.
    pub(crate) async fn check_status(&self, request: &CheckRequest<'_>) -> Result<CheckReport<CheckItem>, StatusError> {
        let CheckRequest { state, ref meshes, settings, oidc, items_max, timeout, .. } = *request;
        let (report, plaintext_callers, standbys, clock_faults, provider_errors) = futures::join!(
            with_timeout(timeout, self.status.check(state, meshes, settings, items_max)),
            Box::pin(with_timeout(timeout, self.check_plaintext_callers(state, &request.meshes_with_calls))),
            Box::pin(with_timeout(timeout, self.check_standbys(state, &request.meshes_with_calls))),
            self.check_proxy_clocks(),
            oidc.check(timeout),
        );
        let mut report = report?;
        for item in plaintext_callers.into_iter().take(items_max.unwrap_or(usize::MAX)) {
            report.add(FaultReason::PlaintextCallers.into(), item);
        }
        for (code, item) in standbys.into_iter().take(items_max.unwrap_or(usize::MAX)) {
            report.add(code, item);
        }
        for fault in clock_faults.iter().filter(|fault| meshes.contains(&fault.key.mesh)) {
            report.add(fault.reason.into(), UnappliedStatus::from(fault).into());
        }
        for error in provider_errors {
            report.add(classify(&error), CheckItem::new("", error.to_string()));
        }
        Ok(report)
    }

    async fn check_visible_calls(&self, request: &CheckRequest<'_>) -> CheckReport<CheckItem> {
        let mut report = self.check_traffic(request.state, &request.meshes_with_calls, request.items_max).await;
        if request.meshes_with_calls != request.meshes {
            let message = "Calls are only checked in the meshes in which you have the right VIEW_STATS.";
            report.add(codes::TRAFFIC_UNKNOWN, CheckItem::new("", message));
            report.traffic = None;
        }
        report
    }
}

fn classify(error: &ProviderError) -> CheckCode {
    match error {
        ProviderError::Unreachable { .. } => codes::OIDC_PROVIDER_UNREACHABLE,
        ProviderError::Misconfigured { .. } => codes::OIDC_PROVIDER_MISCONFIGURED,
    }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use settings::{SettingsTree, keys};

    use super::*;

    #[tokio::test]
    async fn a_failing_oidc_provider_gets_its_code() {
        for (status, code) in [
            (StatusCode::BAD_GATEWAY, codes::OIDC_PROVIDER_UNREACHABLE),
            (StatusCode::NOT_FOUND, codes::OIDC_PROVIDER_MISCONFIGURED),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut tree = SettingsTree::defaults().clone();
            tree.set(keys::OIDC_ISSUER, &format!("http://{}", listener.local_addr().unwrap()));
            tree.set(keys::OIDC_CLIENT_ID, "kuma");
            tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async move || status)).into_future());
            let oidc = OidcAuthenticator::from_tree(&tree).unwrap();
            tokio::select! {
                () = oidc.run() => unreachable!(),
                errors = oidc.check(None) => assert_eq!(Vec::from_iter(errors.iter().map(classify)), [code]),
            }
        }
    }
}
