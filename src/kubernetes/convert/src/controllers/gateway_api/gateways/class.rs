//! GatewayClasses.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::super::conditions::{CONTROLLER, Conditions, ReferenceError, StatusCondition};
use crate::objects::{ObjectMeta, or_default};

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
    #[serde(deserialize_with = "or_default")]
    status: GatewayClassStatus,
}

/// The status of a GatewayClass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayClassStatus {
    conditions: Vec<StatusCondition>,
    supported_features: Vec<SupportedFeature>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(untagged)]
enum SupportedFeature {
    Object {
        name: String,
    },
    /// The form before version 1.2 of the Gateway API.
    Name(String),
}

impl GatewayClassView {
    pub fn is_ours(&self) -> bool {
        self.spec["controllerName"] == CONTROLLER
    }

    pub(super) fn find_error(&self) -> Option<ReferenceError> {
        let message = format!(
            "spec.parametersRef of the GatewayClass {} is not supported: move it to spec.infrastructure of its Gateways",
            self.metadata.name
        );
        self.spec.get("parametersRef").map(|_| ReferenceError::new("InvalidParameters", message))
    }

    /// Its new status; `None` if it has that already, or belongs to another controller.
    pub fn update_status(&self, now: &str) -> Option<GatewayClassStatus> {
        let new = Conditions { previous: &self.status.conditions, generation: self.metadata.generation, now };
        let features = FEATURES.split_whitespace().map(|name| SupportedFeature::Object { name: name.to_owned() });
        let accepted = new.true_unless("Accepted", self.find_error().as_ref());
        Some(GatewayClassStatus { conditions: new.complete(vec![accepted]), supported_features: features.collect() })
            .filter(|it| self.is_ours() && *it != self.status)
    }
}
