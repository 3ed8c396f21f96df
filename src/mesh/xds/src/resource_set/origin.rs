//! The origin of a resource.

use std::fmt;

macro_rules! origins {
    ($($(#[$doc:meta])* $variant:ident = $text:literal;)*) => {
        /// The generator or policy that made a resource. MeshProxyPatch refers to this text as `origin`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Origin { $($(#[$doc])* $variant),* }

        impl Origin {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Kuma's name.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text),* }
            }
        }
    };
}

origins! {
    /// Envoy's admin interface and the readiness probe.
    Admin = "admin";
    /// Passthrough of the transparent proxy.
    Transparent = "transparent";
    /// Inbounds of the proxy.
    Inbound = "inbound";
    /// Outbounds to destinations.
    Outbound = "outbound";
    /// Direct access to other dataplanes.
    DirectAccess = "direct-access";
    /// Zone ingress listeners.
    Ingress = "ingress";
    /// Zone egress listeners.
    Egress = "egress";
    /// Listeners of a MeshGateway.
    Gateway = "gateway";
    /// Prometheus endpoints of MeshMetric.
    Prometheus = "prometheus";
    /// The configuration that kuma-dp reads from Envoy.
    DynamicConfig = "dynamic-config";
    /// Certificates issued by the control plane.
    IdentityBundled = "IdentityBundled";
    /// The cluster of the local SPIRE agent.
    IdentitySpire = "mesh-identity-spire";
    /// Trust bundles.
    MeshTrust = "mesh-trust";
    /// The sockets that lead to receivers of telemetry in the mesh.
    OpenTelemetry = "open-telemetry";
    /// Backends of MeshAccessLog.
    MeshAccessLog = "meshaccesslog";
    /// Backends of MeshTrace.
    MeshTrace = "mesh-trace";
    /// Destinations outside the mesh, from MeshPassthrough.
    MeshPassthrough = "meshpassthrough";
    /// Bypass to the Kubernetes API server.
    ApiServerBypass = "apiServerBypass";
    /// Clusters that MeshProxyPatch adds.
    ProxyTemplateModifications = "proxy-template-modifications";
    /// Listeners that MeshProxyPatch adds.
    MeshProxyPatch = "mesh-proxy-patch";
}

impl Origin {
    /// The origin with this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|origin| origin.as_str() == name)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
