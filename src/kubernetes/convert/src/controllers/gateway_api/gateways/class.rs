//! GatewayClasses.

use serde::Deserialize;
use serde_json::{Value, json};

use super::super::conditions::{CONTROLLER, Conditions, ReferenceError};
use crate::objects::ObjectMeta;

/// The GatewayClass that the control plane creates.
pub const DEFAULT_CLASS: &str = "kuma";

/// In ascending order, as the specification requires. The conformance suite tests what is listed here.
const FEATURES: &str = "
    BackendTLSPolicy BackendTLSPolicySANValidation GRPCRoute GRPCRouteNamedRouteRule Gateway GatewayAddressEmpty
    GatewayBackendClientCertificate GatewayFrontendClientCertificateValidation
    GatewayFrontendClientCertificateValidationInsecureFallback GatewayHTTPListenerIsolation
    GatewayHTTPSListenerDetectMisdirectedRequests GatewayInfrastructure GatewayPort8080 GatewayStaticAddresses HTTPRoute
    HTTPRoute303RedirectStatusCode HTTPRoute307RedirectStatusCode HTTPRoute308RedirectStatusCode
    HTTPRouteBackendProtocolH2C HTTPRouteBackendProtocolWebSocket HTTPRouteBackendRequestHeaderModification
    HTTPRouteBackendTimeout HTTPRouteCORS HTTPRouteDestinationPortMatching HTTPRouteHostRewrite HTTPRouteMethodMatching
    HTTPRouteNamedRouteRule HTTPRouteParentRefPort HTTPRoutePathRedirect HTTPRoutePathRewrite HTTPRoutePortRedirect
    HTTPRouteQueryParamMatching HTTPRouteRequestMirror HTTPRouteRequestMultipleMirrors HTTPRouteRequestPercentageMirror
    HTTPRouteRequestTimeout HTTPRouteResponseHeaderModification HTTPRouteRetry HTTPRouteRetryBackendTimeout
    HTTPRouteRetryConnectionError HTTPRouteSchemeRedirect ListenerSet ReferenceGrant TCPRoute TLSRoute TLSRouteModeMixed
    TLSRouteModeTerminate";

/// The object of [`DEFAULT_CLASS`].
pub fn build_default_class(api_version: &str) -> Value {
    json!({"apiVersion": api_version, "kind": "GatewayClass", "metadata": {"name": DEFAULT_CLASS},
        "spec": {"controllerName": CONTROLLER}})
}

/// A GatewayClass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayClassView {
    pub metadata: ObjectMeta,
    spec: Value,
    status: Value,
}

impl GatewayClassView {
    pub fn is_ours(&self) -> bool {
        self.spec["controllerName"] == CONTROLLER
    }

    pub(super) fn find_error(&self) -> Option<ReferenceError> {
        let message =
            format!("spec.parametersRef of the GatewayClass {} is not supported, remove it", self.metadata.name);
        self.spec.get("parametersRef").map(|_| ReferenceError::new("InvalidParameters", message))
    }

    /// Its new status; `None` if it has that already, or belongs to another controller.
    pub fn update_status(&self, now: &str) -> Option<Value> {
        let new = Conditions { previous: Some(&self.status), generation: self.metadata.generation, now };
        let features = Value::from_iter(FEATURES.split_whitespace().map(|name| json!({"name": name})));
        let accepted = new.true_unless("Accepted", self.find_error().as_ref());
        Some(json!({"conditions": [accepted], "supportedFeatures": features}))
            .filter(|it| self.is_ours() && *it != self.status)
    }
}
