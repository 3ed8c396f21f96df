//! The reasons why a resource is not in effect. `docs/reference/reasons.md` lists a remedy for each.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! reasons {
    ($($(#[$attribute:meta])* $name:ident,)*) => {
        /// Why a resource is not in effect. The names are stable: the API, metrics and Kubernetes events use them.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        #[schemars(rename = "UnappliedReason")]
        pub enum FaultReason {
            $($(#[$attribute])* $name,)*
        }

        impl FaultReason {
            /// All reasons.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name of the variant.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }
        }
    };
}

reasons! {
    /// Envoy rejected the configuration. The proxy runs without the policy, or keeps its last good configuration.
    RejectedByEnvoy,
    /// A stored resource cannot be read, or part of it cannot be used.
    InvalidResource,
    /// No valid Envoy configuration can be generated from it for a proxy.
    InvalidConfiguration,
    /// It refers to a mesh, service, port or backend that does not exist.
    UnresolvedReference,
    /// A Secret does not exist, or has the wrong content.
    MissingSecret,
    /// A gateway cannot use a certificate, its key, or the CAs of its clients.
    InvalidCertificate,
    /// Proxies do not connect to the address of an endpoint.
    UnusableEndpoint,
    /// It needs mTLS, but no MeshIdentity gives its proxies a certificate.
    NoIdentity,
    /// A MeshPassthrough restricts a proxy to which only the addresses of the mesh are redirected.
    PassthroughBypassed,
    /// Some proxies run the policies of a MeshRollout instead of the previous ones.
    RolloutInProgress,
    /// A MeshRollout waits for an operator.
    RolloutPaused,
    /// Warning: a stored change is passing through its stages, and the other proxies keep the previous version.
    Progressing,
    /// Proxies keep the previous version of a policy, because the rollout of the stored one was reverted or aborted.
    HeldBack,
    /// A MeshIdentity cannot issue certificates.
    IdentityNotReady,
    /// An intermediate CA from Vault was not replaced in time. All calls fail when it expires.
    CaAboutToExpire,
    /// The keys of a token issuer have never been fetched, so its tokens are refused.
    NoIssuerKeys,
    /// Proxies cannot ask the service of a MeshExternalAuthorization.
    NoAuthorizationService,
    /// A policy for tokens or authorization services selects a TCP port without `skipTcpPorts`, or no HTTP port.
    NotEnforced,
    /// A zone does not trust the CA of another one, so calls between them fail.
    MissingTrust,
    /// A proxy gets no configuration until it has a certificate.
    NoCertificate,
    /// A proxy keeps a certificate that cannot be renewed.
    CertificateNotRenewed,
    /// A connected proxy has no Dataplane, and gets no changes.
    NoDataplane,
    /// A service has no virtual address.
    NoVirtualAddress,
    /// A service got no hostname from the generators that select it.
    NoHostname,
    /// An external service cannot be called, because the zone has no ready egress.
    NoZoneEgress,
    /// Other zones call a mesh in this zone, but none of its ingresses is connected.
    NoZoneIngress,
    /// No instance of a gateway is connected.
    NoGatewayInstance,
    /// The host name of a Dataplane or zone ingress does not resolve.
    UnresolvedHostname,
    /// A resource cannot be generated for a workload, Pod or Service.
    NotGenerated,
    /// The sidecar of a Pod, or the init container before it, cannot start or keeps exiting.
    SidecarFailed,
    /// A zone or the global control plane refused its copy.
    RefusedByZoneSync,
    /// The zone is not connected to its global control plane.
    ZoneDisconnected,
    /// A replica cannot read changes from the Kubernetes API server, or no replica holds the Lease.
    KubernetesUnavailable,
    /// A replica of an earlier release ignores the resource, or some of its fields.
    OutdatedReplica,
    /// Kubernetes removes fields of policies, because their CustomResourceDefinition lacks them.
    OutdatedCrd,
    /// A replica cannot use its PostgreSQL database.
    DatabaseUnavailable,
    /// A proxy or zone is refused, although this control plane has signed its token.
    LockedOut,
    /// A token or certificate that is in use has expired.
    CredentialExpired,
    /// A certificate that is in use starts in the future.
    CertificateNotYetValid,
    /// A stored producer policy has unsafe fields, so it applies only to the clients in its namespace.
    ConfinedToNamespace,
    /// The replica of a zone ingress cannot store changes, or generates another configuration than the control plane.
    ReplicaDegraded,
    /// Instances of a service get no calls, because they have no sidecar and a MeshTLS forbids plaintext.
    PlaintextForbidden,
    /// The Kubernetes API server calls a webhook or an APIService on a port that accepts only mTLS.
    ApiServerRefused,
    /// The iptables rules of a machine are missing, and `kuma-dp` cannot repair them.
    RedirectionMissing,
    /// Warning: an application has open connections that bypass its proxy.
    RedirectionBypassed,
    /// Warning: the iptables rules of a machine were missing for a moment, and `kuma-dp` has repaired them.
    RedirectionRepaired,
    /// Warning: an instance is out of service for maintenance.
    InstanceDrained,
    /// Warning: a MeshDrain moves calls away from a zone or from some instances.
    CallsDrained,
    /// Warning: a zone ignores a policy of its global control plane for a limited time.
    PolicySuspended,
    /// Warning: a MeshLoadBalancingStrategy prefers near instances, and so turns the failover to other zones off.
    FailoverOff,
    /// Warning: a permissive port has had callers without mTLS, which strict mTLS would refuse.
    PlaintextCallers,
    /// Warning: a node port, load balancer or external IP leads to a port that accepts only mTLS.
    ExternalTrafficRefused,
    /// Warning: an Ingress leads to a port that accepts only mTLS, and its controller is not known to have a sidecar.
    IngressRefused,
    /// Warning: `prometheus.io/*` annotations name a port that accepts only mTLS, and no Prometheus is known to have a sidecar.
    ScrapeRefused,
    /// Warning: the control plane may not read a kind of object that names callers outside the mesh.
    CallersNotChecked,
    /// Warning: the control plane cannot write the `Ready` condition of policies on Kubernetes.
    StatusNotWritten,
    /// Warning: instances of a service are called without mTLS and permissions, because they have no sidecar.
    PlaintextEndpoints,
    /// Warning: a selector matches nothing. That is normal until the workload is deployed.
    NoMatch,
    /// Warning: a service did not get one of its hostnames, but has another one.
    HostnameSkipped,
    /// Warning: the host name of a Dataplane or zone ingress does not resolve, so its last known addresses are used.
    DnsLookupFailed,
    /// Warning: instances of a service still get calls although they are offline, because too few others could take over.
    OfflineEndpoints,
    /// Warning: the services of another zone cannot be called from this one.
    ZoneUnreachable,
    /// Warning: a new CA waits for the acknowledgements of proxies or zones.
    WaitingForTrust,
    /// Warning: the control plane cannot log in to Vault, or gets no new intermediate CA from it.
    CaRenewalFailed,
    /// Warning: the keys of a token issuer cannot be refreshed, so the stored ones are used.
    IssuerKeysNotRefreshed,
    /// Warning: a certificate of a gateway cannot be obtained or renewed by ACME.
    AcmeFailed,
    /// Warning: a route of a gateway takes requests from another one.
    RouteOverlaps,
    /// Warning: a policy for requests selects a TCP port.
    NotHttp,
    /// Warning: a stored resource protects less than it seems to, or than it would if it were written now.
    WeakerThanWritten,
    /// Warning: a port is TCP although its name has another protocol, because the installation is older than that rule.
    PortNamesNotUsed,
    /// Warning: the separate sidecar injector has no ready Pod.
    InjectorUnavailable,
    /// Warning: a proxy may need more memory than it has.
    HighMemoryUse,
    /// Warning: the replica of a zone ingress has another release than its zone, and generates another configuration.
    IngressReleaseDiffers,
    /// Warning: a token or certificate expires soon.
    CredentialExpiring,
    /// Warning: a client is refused that cannot prove that it is a proxy or zone of this control plane.
    ClientRefused,
    /// Warning: a machine or zone could not join.
    JoinRefused,
    /// Warning: proxies at two addresses connect with the same name.
    DuplicateProxy,
    /// Warning: after a restore or a long outage, changes wait until running proxies or zones have reconnected.
    WaitingForReconnects,
    /// Warning: a replica serves a certificate from before its group had a CA, so its clients may not trust the others.
    CertificateNotShared,
    /// Warning: the PostgreSQL database has returned to an older state, after a restore or a failover.
    WritesLost,
    /// A reason of a newer control plane.
    #[default]
    #[serde(other)]
    Unknown,
}

impl FaultReason {
    /// Whether it can also occur in a working mesh, so that no command fails because of it.
    pub fn is_warning(self) -> bool {
        matches!(
            self,
            Self::CredentialExpiring
                | Self::ClientRefused
                | Self::JoinRefused
                | Self::DuplicateProxy
                | Self::WaitingForReconnects
                | Self::NoMatch
                | Self::WritesLost
                | Self::CertificateNotShared
                | Self::HostnameSkipped
                | Self::DnsLookupFailed
                | Self::WaitingForTrust
                | Self::CaRenewalFailed
                | Self::IssuerKeysNotRefreshed
                | Self::AcmeFailed
                | Self::RouteOverlaps
                | Self::NotHttp
                | Self::WeakerThanWritten
                | Self::PortNamesNotUsed
                | Self::InjectorUnavailable
                | Self::OfflineEndpoints
                | Self::PlaintextEndpoints
                | Self::PlaintextCallers
                | Self::RedirectionBypassed
                | Self::RedirectionRepaired
                | Self::InstanceDrained
                | Self::CallsDrained
                | Self::PolicySuspended
                | Self::FailoverOff
                | Self::ExternalTrafficRefused
                | Self::IngressRefused
                | Self::ScrapeRefused
                | Self::CallersNotChecked
                | Self::StatusNotWritten
                | Self::ZoneUnreachable
                | Self::HighMemoryUse
                | Self::IngressReleaseDiffers
                | Self::RolloutInProgress
                | Self::RolloutPaused
                | Self::Progressing
        )
    }

    /// Whether the proxy gets no changes at all.
    pub fn blocks_proxy(self) -> bool {
        matches!(self, Self::NoCertificate | Self::NoDataplane)
    }
}
