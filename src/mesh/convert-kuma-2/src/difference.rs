//! Changes of behavior that are refused unless the user accepts them by name.

use std::str::FromStr;

/// A change of behavior that the user can accept. [`Self::effect`] describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConversionDifference {
    SharedIdentity,
    UnknownClients,
    MeshWideMetrics,
    ExternalServiceAccess,
    NoConstraints,
    VaultIntermediateCa,
    PolicyPrecedence,
    RouteOrder,
    GatewaysAsSidecars,
    NoPanicThreshold,
    NoConnectionLimit,
}

/// Why a text is not a [`ConversionDifference`].
#[derive(Debug, thiserror::Error)]
pub enum ParseDifferenceError {
    /// No difference has this name.
    #[error("expected one of {}", ConversionDifference::ALL.map(ConversionDifference::name).join(", "))]
    UnknownName,
}

impl ConversionDifference {
    /// In the order of the manual.
    pub const ALL: [Self; 11] = [
        Self::SharedIdentity,
        Self::UnknownClients,
        Self::MeshWideMetrics,
        Self::ExternalServiceAccess,
        Self::NoConstraints,
        Self::VaultIntermediateCa,
        Self::PolicyPrecedence,
        Self::RouteOrder,
        Self::GatewaysAsSidecars,
        Self::NoPanicThreshold,
        Self::NoConnectionLimit,
    ];

    /// The value of `--accept`.
    pub fn name(self) -> &'static str {
        match self {
            Self::SharedIdentity => "shared-identity",
            Self::UnknownClients => "unknown-clients",
            Self::MeshWideMetrics => "mesh-wide-metrics",
            Self::ExternalServiceAccess => "external-service-access",
            Self::NoConstraints => "no-constraints",
            Self::VaultIntermediateCa => "vault-intermediate-ca",
            Self::PolicyPrecedence => "policy-precedence",
            Self::RouteOrder => "route-order",
            Self::GatewaysAsSidecars => "gateways-as-sidecars",
            Self::NoPanicThreshold => "no-panic-threshold",
            Self::NoConnectionLimit => "no-connection-limit",
        }
    }

    /// What the user agrees to.
    pub fn effect(self) -> &'static str {
        match self {
            Self::SharedIdentity => {
                "a rule for some clients applies to all clients with the same service or service account"
            }
            Self::UnknownClients => "an allow for Pods that are not in the input is left out",
            Self::MeshWideMetrics => "every proxy of the mesh may read the metrics of the others",
            Self::ExternalServiceAccess => "the permissions for the whole mesh decide who may call an external service",
            Self::NoConstraints => "every proxy with a valid token may join the mesh",
            Self::VaultIntermediateCa => {
                "Vault signs an intermediate CA, with which the control plane issues the certificates of proxies"
            }
            Self::PolicyPrecedence => "overlapping policies are merged in the new order",
            Self::RouteOrder => "the most specific rule of a route wins, not the first",
            Self::GatewaysAsSidecars => "delegated gateways get the policies for sidecars, not those for gateways",
            Self::NoPanicThreshold => "the panic threshold of a health check is left out",
            Self::NoConnectionLimit => "the connection limit of a listener is left out",
        }
    }
}

impl FromStr for ConversionDifference {
    type Err = ParseDifferenceError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|it| it.name() == name).ok_or(ParseDifferenceError::UnknownName)
    }
}
