//! The HTTP filters that the control plane generates, and their order.

use crate::envoy::Any;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter, http_filter};

macro_rules! stages {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// The position of an HTTP filter. A request passes the stages in this order, whichever policy adds its filter first.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FilterStage { $($(#[$doc])* $variant),* }

        impl FilterStage {
            const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name of the filter. For a stage with several filters it is the start of the names.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }
        }
    };
}

stages! {
    /// Removes forged identities and addresses, before a later filter sets the true ones.
    ProtectedHeaders = "kuma.filters.http.protected_headers",
    /// MeshRequestAuthentication: the filter for tokens, and one for their audiences. Permissions read the claims that it has verified.
    Jwt = "kuma.filters.http.jwt",
    /// MeshTrafficPermission. No later filter sees a denied request.
    Rbac = "envoy.filters.http.rbac",
    /// MeshExternalAuthorization: numbered filters. The denials of plaintext requests precede them.
    Authorization = "kuma.filters.http.authorization",
    /// MeshAccessLog: records the route, before a later filter answers the request.
    RouteMetadata = "envoy.filters.http.lua",
    /// Counts gRPC calls.
    GrpcStats = "envoy.filters.http.grpc_stats",
    /// MeshHTTPRoute: removes the port from redirects.
    RedirectPort = "kuma.filters.http.redirect_port",
    /// MeshHTTPRoute: cross-origin resource sharing.
    Cors = "envoy.filters.http.cors",
    /// MeshFaultInjection: one filter for each fault, named after the KRI of its policy.
    FaultInjection = "kri_mfi_",
    /// MeshRateLimit.
    RateLimit = "envoy.filters.http.local_ratelimit",
    /// Asks the caller for a new connection after a request that the application did not get.
    DrainAfterUnsent = "kuma.filters.http.drain_after_unsent",
    /// Forwards the request. Envoy requires it to be last.
    Router = "envoy.filters.http.router",
}

impl FilterStage {
    /// The filter of this stage.
    pub fn filter(self, config: Any) -> HttpFilter {
        let config_type = Some(http_filter::ConfigType::TypedConfig(config));
        HttpFilter { name: self.name().to_owned(), config_type, ..Default::default() }
    }

    /// `None` for a filter that only a MeshProxyPatch can have added.
    pub(crate) fn from_filter(filter: &HttpFilter) -> Option<Self> {
        let name = [Self::Jwt, Self::Authorization, Self::FaultInjection]
            .map(Self::name)
            .into_iter()
            .find(|prefix| filter.name.starts_with(prefix));
        Self::ALL.iter().copied().find(|stage| stage.name() == name.unwrap_or(&filter.name))
    }
}

/// Adds a filter before the first one of a later stage, and returns it.
pub fn add_http_filter(hcm: &mut HttpConnectionManager, stage: FilterStage, config: Any) -> &mut HttpFilter {
    let filters = &mut hcm.http_filters;
    let at = filters.iter().position(|other| FilterStage::from_filter(other) > Some(stage)).unwrap_or(filters.len());
    filters.insert(at, stage.filter(config));
    &mut filters[at]
}
