//! The reasons why a resource is not in effect. Each is also a code of `kumactl check`, with an entry in
//! `docs/reference/reasons.md`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An entry has the severity, the meaning, the remedy, and optionally a page of the manual.
macro_rules! reasons {
    (@is_warning Warning) => { true };
    (@is_warning Error) => { false };
    ($($(#[$attribute:meta])* $name:ident = $severity:ident: $meaning:literal, $remedy:literal $(, $details:literal)?;)*) => {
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

            /// Whether it can also occur in a working mesh, so that no command fails because of it.
            pub fn is_warning(self) -> bool {
                match self {
                    $(Self::$name => reasons!(@is_warning $severity),)*
                }
            }

            /// The problem, for people.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$name => $meaning,)*
                }
            }

            /// The steps that solve the problem.
            pub fn remedy(self) -> &'static str {
                match self {
                    $(Self::$name => $remedy,)*
                }
            }

            /// A page with more help, relative to `docs`; may be empty.
            pub fn details(self) -> &'static str {
                match self {
                    $(Self::$name => concat!($($details)?),)*
                }
            }
        }
    };
}

reasons! {
    /// Envoy rejected the configuration. The proxy runs without the policy, or keeps its last good configuration.
    RejectedByEnvoy = Error:
        "Envoy rejected a part of its configuration",
        "fix or delete the policy that the message names",
        "operate/troubleshooting.md#a-proxy-rejects-its-configuration";
    /// A stored resource cannot be read, or part of it cannot be used.
    InvalidResource = Error:
        "a stored resource, or part of it, is ignored",
        "fix it as the message says; on Kubernetes, check that the webhooks are installed";
    /// No valid Envoy configuration can be generated from it for a proxy.
    InvalidConfiguration = Error:
        "it gives no valid configuration for a proxy",
        "fix it, or the policies of its kind that it is merged with";
    /// It refers to a mesh, service, port or backend that does not exist.
    UnresolvedReference = Error:
        "a mesh, role, service, port, listener or telemetry backend does not exist, or a backend denies its gateway",
        "fix the reference, or create the missing resource or permission";
    /// A Secret does not exist, or has the wrong content.
    MissingSecret = Error:
        "a Secret does not exist, has the wrong content, or belongs to the control plane",
        "fix its name, or create it in the same mesh";
    /// A gateway cannot use a certificate, its key, or the CAs of its clients.
    InvalidCertificate = Error:
        "a gateway cannot use a certificate, its key, or the CAs of its clients",
        "store the certificate, its intermediate CAs and its key in the Secret, in this order and in PEM";
    /// Proxies do not connect to the address of an endpoint.
    UnusableEndpoint = Error:
        "an endpoint has a loopback, link-local, virtual or ingress address",
        "give the Dataplane or MeshZoneAddress another address";
    /// It needs mTLS, but no MeshIdentity gives its proxies a certificate.
    NoIdentity = Error:
        "a permission or MeshTLS is not enforced: traffic is plaintext and open",
        "create a MeshIdentity that selects the proxies";
    /// A MeshPassthrough restricts a proxy to which only the addresses of the mesh are redirected.
    PassthroughBypassed = Error:
        "a MeshPassthrough is not enforced, because a machine redirects only the addresses of the mesh",
        "join the machine with `--redirect-all`, or give it a MeshPassthrough with the mode `All`",
        "reference/machines.md#redirect-all-traffic";
    /// Some proxies run the policies of a MeshRollout instead of the previous ones.
    RolloutInProgress = Warning:
        "some proxies run the policies of a rollout instead of the stored ones",
        "follow it with `kumactl rollout status`; `kumactl rollout abort` gives all proxies the stored policies",
        "tasks/rollouts.md";
    /// A MeshRollout waits for an operator.
    RolloutPaused = Warning:
        "a rollout waits for an operator",
        "read `kumactl rollout status`, and then run `kumactl rollout promote` or `kumactl rollout abort`",
        "tasks/rollouts.md";
    /// Warning: a stored change is passing through its stages, and the other proxies keep the previous version.
    Progressing = Warning:
        "a stored change has not reached all proxies, because it is being staged",
        "follow it with `kumactl rollout status`; if it is urgent, run `kumactl rollout promote --full`",
        "tasks/rollouts.md#stage-every-change";
    /// Proxies keep the previous version of a policy, because the rollout of the stored one was reverted or aborted.
    HeldBack = Error:
        "a stored change is held back, and proxies run the previous version",
        "read why in `kumactl rollout status`, and then fix the policy or restore its previous version",
        "tasks/rollouts.md#when-a-change-is-reverted";
    /// A MeshIdentity cannot issue certificates.
    IdentityNotReady = Error:
        "a MeshIdentity issues no certificates",
        "fix its provider or CA";
    /// An intermediate CA from Vault was not replaced in time. All calls fail when it expires.
    CaAboutToExpire = Error:
        "an intermediate CA from Vault was not replaced in time, and calls fail when it expires",
        "fix the cause that `CaRenewalFailed` or `WaitingForTrust` names",
        "security/vault.md#when-renewal-fails";
    /// The keys of a token issuer have never been fetched, so its tokens are refused.
    NoIssuerKeys = Error:
        "the keys of an issuer have never been fetched, so its tokens are refused",
        "fix `issuer`, `jwksUri` or `caCert`, or let the control plane reach the issuer",
        "tasks/jwt.md#key-rotation-and-outages";
    /// Proxies cannot ask the service of a MeshExternalAuthorization.
    NoAuthorizationService = Error:
        "proxies cannot ask the service of a MeshExternalAuthorization",
        "fix `backendRef`, start the service, or let the selected workloads call it with a MeshTrafficPermission",
        "tasks/external-authorization.md";
    /// A policy for tokens or authorization services selects a TCP port without `skipTcpPorts`, or no HTTP port.
    NotEnforced = Error:
        "a policy for tokens or authorization services selects a TCP port, which it cannot check; a port that it names is closed",
        "set the protocol of the port to `http`, `http2` or `grpc`, select other ports, or accept unchecked TCP ports with `spec.skipTcpPorts: true`",
        "reference/request-permissions.md#tcp-ports";
    /// A zone does not trust the CA of another one, so calls between them fail.
    MissingTrust = Error:
        "calls between two zones fail",
        "let the zones trust each other",
        "operate/certificates.md#trust-between-zones";
    /// A proxy gets no configuration until it has a certificate.
    NoCertificate = Error:
        "a proxy gets no configuration",
        "fix its MeshIdentity or token";
    /// A proxy keeps a certificate that cannot be renewed.
    CertificateNotRenewed = Error:
        "calls will fail when the proxy's certificate expires",
        "fix its MeshIdentity or token";
    /// A connected proxy has no Dataplane, and gets no changes.
    NoDataplane = Error:
        "a connected proxy gets no changes",
        "create its Dataplane again, or restart the proxy";
    /// A service has no virtual address.
    NoVirtualAddress = Error:
        "a service has no address",
        "enlarge `ipam.*.cidr`; if the range is not full, see the leader's log";
    /// A service got no hostname from the generators that select it.
    NoHostname = Error:
        "a hostname is invalid or taken, and the service has no other",
        "rename the service, or fix the HostnameGenerator";
    /// An external service cannot be called, because the zone has no ready egress.
    NoZoneEgress = Error:
        "an external service cannot be called",
        "run a zone egress with an identity in this zone";
    /// Other zones call a mesh in this zone, but none of its ingresses is connected.
    NoZoneIngress = Error:
        "an ingress has joined or a MeshZoneAddress exists, but no ingress of the zone is connected",
        "start it; revoke it or delete the address if it is gone";
    /// No instance of a gateway is connected.
    NoGatewayInstance = Error:
        "no instance of a gateway is connected",
        "start one, or delete the MeshGateway";
    /// The host name of a Dataplane or zone ingress does not resolve.
    UnresolvedHostname = Error:
        "a Dataplane or MeshZoneAddress is ignored",
        "fix its address or DNS";
    /// A resource cannot be generated for a workload, Pod or Service.
    NotGenerated = Error:
        "a workload, Pod or Service gets no Dataplane or MeshService, a zone ingress no address, or a Gateway API route is not in effect",
        "do what the message says; `kubectl describe` shows more";
    /// The sidecar of a Pod, or the init container before it, cannot start or keeps exiting.
    SidecarFailed = Error:
        "the sidecar of a Pod, or the init container before it, cannot start or keeps exiting",
        "do what the message says; `kubectl describe pod` and `kubectl logs --previous` show more",
        "tasks/kubernetes/pods.md#when-a-sidecar-does-not-start";
    /// A zone or the global control plane refused its copy.
    RefusedByZoneSync = Error:
        "the other control plane keeps its former copy, or has none",
        "do what the message says, or else rename or fix the resource, or raise the quota";
    /// The zone is not connected to its global control plane.
    ZoneDisconnected = Error:
        "the zone gets no changes from the global control plane",
        "check the global control plane, the network to it, and the token of the zone",
        "operate/troubleshooting.md#a-zone-has-no-global-control-plane";
    /// A replica cannot read changes from the Kubernetes API server, or no replica holds the Lease.
    KubernetesUnavailable = Error:
        "a replica gets no changes from the Kubernetes API server, or there is no leader",
        "check the health and the load of the API server",
        "operate/kubernetes.md#a-slow-api-server";
    /// A replica of an earlier release ignores the resource, or some of its fields.
    OutdatedReplica = Error:
        "a replica of an earlier release ignores a policy or its conditions, so its proxies may allow too much",
        "upgrade that replica, or delete the policy",
        "operate/upgrade.md";
    /// Kubernetes removes fields of policies, because their CustomResourceDefinition lacks them.
    OutdatedCrd = Error:
        "Kubernetes removes the conditions of permissions, so an allow for some requests allows all",
        "run `kumactl install crds | kubectl apply -f -`, and then apply your permissions again",
        "operate/upgrade.md";
    /// A replica cannot use its PostgreSQL database.
    DatabaseUnavailable = Error:
        "a replica cannot use PostgreSQL, or Kuma runs on its database",
        "bring the database back, and keep the replicas running; if the message names an instance of Kuma, stop that one",
        "operate/postgres.md#when-the-database-is-down";
    /// A proxy or zone is refused, although this control plane has signed its token.
    LockedOut = Error:
        "a proxy or zone is refused",
        "give it a new token, or join it again",
        "operate/troubleshooting.md#a-proxy-or-zone-is-locked-out";
    /// A token or certificate that is in use has expired.
    CredentialExpired = Error:
        "the next connection with this token or certificate fails",
        "renew it as the message says",
        "security/tokens.md#credentials-that-expire";
    /// A certificate that is in use starts in the future.
    CertificateNotYetValid = Error:
        "a certificate starts in the future, so connections with it fail",
        "synchronize the clocks of the control planes and proxies with NTP",
        "operate/troubleshooting.md#a-clock-is-wrong";
    /// A stored producer policy has unsafe fields, so it applies only to the clients in its namespace.
    ConfinedToNamespace = Error:
        "a service owner's policy does not apply to clients in other namespaces",
        "write it in their namespaces, or in that of the control plane";
    /// The replica of a zone ingress cannot store changes, or generates another configuration than the control plane.
    ReplicaDegraded = Error:
        "the replica of an ingress cannot store changes, or generates another configuration",
        "free its disk, or install the release of the zone there";
    /// Instances of a service get no calls, because they have no sidecar and a MeshTLS forbids plaintext.
    PlaintextForbidden = Error:
        "Pods or machines without a sidecar get no calls from the mesh",
        "give them sidecars, or exempt them with a Permissive MeshTLS",
        "tasks/kubernetes/migration.md#forbid-plaintext";
    /// The Kubernetes API server calls a webhook or an APIService on a port that accepts only mTLS.
    ApiServerRefused = Error:
        "the Kubernetes API server cannot call a webhook or an APIService, because its port accepts only mTLS",
        "make the port Permissive, or exclude it from the sidecar",
        "tasks/kubernetes/outside-callers.md";
    /// The iptables rules of a machine are missing, and `kuma-dp` cannot repair them.
    RedirectionMissing = Error:
        "the iptables rules of a machine are missing, so its application gets no calls from the mesh; before Linux 5.13 it is also open",
        "run `curl 127.0.0.1:9902/ready` on the machine, and fix the cause that it names",
        "reference/machines.md#when-the-rules-are-deleted";
    /// Warning: an application has open connections that bypass its proxy.
    RedirectionBypassed = Warning:
        "an application has connections that were opened without the iptables rules, and have no mTLS and permissions",
        "restart the application or its clients, one instance at a time",
        "tasks/machines/existing-fleet.md";
    /// Warning: the iptables rules of a machine were missing for a moment, and `kuma-dp` has repaired them.
    RedirectionRepaired = Warning:
        "another program has deleted the iptables rules of a machine, so calls waited or failed until their repair",
        "let the firewall keep the rules of other programs when it reloads",
        "reference/machines.md#when-the-rules-are-deleted";
    /// Warning: an instance is out of service for maintenance.
    InstanceDrained = Warning:
        "an instance is out of service for maintenance",
        "when the work is done, run `kumactl undrain instance NAME`",
        "tasks/machines/maintenance.md";
    /// Warning: a MeshDrain moves calls away from a zone or from some instances.
    CallsDrained = Warning:
        "a MeshDrain moves calls away from a zone or from some instances",
        "when the work is done, run `kumactl undrain` with the arguments of the drain, on the control plane that has the policy",
        "tasks/regions/evacuate.md";
    /// Warning: a zone ignores a policy of its global control plane for a limited time.
    PolicySuspended = Warning:
        "a zone ignores a policy of its global control plane for a limited time",
        "fix or delete the policy on the global control plane before the suspension ends; then run `kumactl resume` in the zone",
        "tasks/regions/evacuate.md#act-without-the-global-control-plane";
    /// Warning: a MeshLoadBalancingStrategy prefers near instances, and so turns the failover to other zones off.
    FailoverOff = Warning:
        "a preference for near instances turns the failover to other zones off",
        "add `crossZone.failover` for the MeshMultiZoneService: the type `Any` allows all zones, and `None` confirms that calls stay",
        "tasks/regions/failover.md";
    /// Warning: a permissive port has had callers without mTLS, which strict mTLS would refuse.
    PlaintextCallers = Warning:
        "a permissive port has callers without mTLS, which strict mTLS would refuse",
        "join the machines that the message names before you turn on strict mTLS",
        "tasks/machines/existing-fleet.md";
    /// Warning: a node port, load balancer or external IP leads to a port that accepts only mTLS.
    ExternalTrafficRefused = Warning:
        "calls to a node port, load balancer or external IP fail, because its port accepts only mTLS",
        "make the port Permissive, or exclude it from the sidecar",
        "tasks/kubernetes/outside-callers.md";
    /// Warning: an Ingress leads to a port that accepts only mTLS, and its controller is not known to have a sidecar.
    IngressRefused = Warning:
        "an ingress controller without a sidecar cannot call a backend, because its port accepts only mTLS",
        "give the controller a sidecar, or make the port Permissive",
        "tasks/kubernetes/outside-callers.md";
    /// Warning: `prometheus.io/*` annotations name a port that accepts only mTLS, and no Prometheus is known to have a sidecar.
    ScrapeRefused = Warning:
        "a Prometheus without a sidecar cannot read metrics, because their port accepts only mTLS",
        "give Prometheus a sidecar, or exclude the port from the sidecar",
        "tasks/kubernetes/outside-callers.md";
    /// Warning: the control plane may not read a kind of object that names callers outside the mesh.
    CallersNotChecked = Warning:
        "the control plane may not read webhooks, APIServices or Ingresses, so it does not report those that mTLS breaks",
        "upgrade the Helm chart, or grant the permission that the message names",
        "operate/kubernetes.md#rbac-permissions";
    /// Warning: the control plane cannot write the `Ready` condition of policies on Kubernetes.
    StatusNotWritten = Warning:
        "policies are applied, but their `Ready` condition is missing or outdated",
        "upgrade the Helm chart and the CRDs, or do what the message says",
        "tasks/kubernetes/policy-status.md#if-the-status-is-missing";
    /// Warning: instances of a service are called without mTLS and permissions, because they have no sidecar.
    PlaintextEndpoints = Warning:
        "Pods or machines without a sidecar are called without mTLS and permissions",
        "give them sidecars, and remove the machines that have joined from `instancesWithoutSidecar`",
        "tasks/kubernetes/migration.md";
    /// Warning: a selector matches nothing. That is normal until the workload is deployed.
    NoMatch = Warning:
        "a selector, SPIFFE ID or patch matches nothing, or no MeshScope selects a proxy",
        "fix what the message names, unless the workload is not deployed yet";
    /// Warning: a service did not get one of its hostnames, but has another one.
    HostnameSkipped = Warning:
        "a service lacks one of its hostnames",
        "rename the service, or fix the HostnameGenerator";
    /// Warning: the host name of a Dataplane or zone ingress does not resolve, so its last known addresses are used.
    DnsLookupFailed = Warning:
        "calls go to the last known addresses of a Dataplane or MeshZoneAddress, and fail if those change",
        "fix the DNS record, or the resolver of the control plane";
    /// Warning: instances of a service still get calls although they are offline, because too few others could take over.
    OfflineEndpoints = Warning:
        "offline instances still get calls, because too few others are online",
        "reconnect or replace them, or delete their Dataplanes",
        "concepts/services.md#which-instances-get-calls";
    /// Warning: the services of another zone cannot be called from this one.
    ZoneUnreachable = Warning:
        "services of another zone cannot be called",
        "add a MeshIdentity, and a zone ingress there";
    /// Warning: a new CA waits for the acknowledgements of proxies or zones.
    WaitingForTrust = Warning:
        "a new CA waits for proxies or zones",
        "bring them back, or skip them",
        "operate/certificates.md#rotate-the-ca-of-a-mesh";
    /// Warning: a change of mTLS, identities, TLS versions or a protocol has not taken all its steps.
    WaitingForProxies = Warning:
        "a change of mTLS or of a protocol waits for proxies or zones",
        "bring them back, or skip them",
        "concepts/ordering.md";
    /// Warning: the control plane cannot log in to Vault, or gets no new intermediate CA from it.
    CaRenewalFailed = Warning:
        "the control plane cannot get an intermediate CA from Vault",
        "do what the message says; the control plane retries at least every minute",
        "security/vault.md#when-renewal-fails";
    /// Warning: the keys of a token issuer cannot be refreshed, so the stored ones are used.
    IssuerKeysNotRefreshed = Warning:
        "the keys of an issuer cannot be refreshed, so tokens with a new key would be refused",
        "let the control plane reach the issuer; it retries, and keeps the stored keys",
        "tasks/jwt.md#key-rotation-and-outages";
    /// Warning: a certificate of a gateway cannot be obtained or renewed by ACME.
    AcmeFailed = Warning:
        "a certificate of a gateway cannot be obtained or renewed by ACME",
        "let the CA reach the gateway at the hostname on port 80; the order is repeated within 30 minutes";
    /// Warning: a route of a gateway takes requests from another one.
    RouteOverlaps = Warning:
        "a route of a gateway takes requests that another route would serve",
        "if that is intended, give the other route the label `gateways.kuma.io/shared`; otherwise change or delete this one",
        "tasks/gateway/teams.md";
    /// Warning: a policy for requests selects a TCP port.
    NotHttp = Warning:
        "a policy or a setting for requests selects a TCP port",
        "set the protocol of the port, or select HTTP ports with `sectionName`",
        "concepts/services.md#protocols";
    /// Warning: a field has no effect, because of the protocol of a port or because of another field.
    UnusedField = Warning:
        "a field has no effect, because of the protocol of a port or because of another field",
        "do what the message says, or remove the field",
        "concepts/services.md#protocols";
    /// Warning: a stored resource protects less than it seems to, or than it would if it were written now.
    WeakerThanWritten = Warning:
        "a stored resource protects less than it seems to: a prefix admits longer names, a `deny` lets plaintext pass, or a switch disables a field",
        "it keeps its effect until you change it; check that no caller relies on that, and write what the message says",
        "reference/request-permissions.md#new-and-stored-entries";
    /// Warning: a port is TCP although its name has another protocol, because the installation is older than that rule.
    PortNamesNotUsed = Warning:
        "a port is TCP although its name has another protocol, because this installation is older than that rule",
        "give the ports with a wrong name an `appProtocol`, and set the value `controlPlane.protocolFromPortName` of the chart to true; false ends this warning",
        "tasks/kubernetes/services.md#after-an-upgrade";
    /// Warning: the separate sidecar injector has no ready Pod.
    InjectorUnavailable = Warning:
        "the separate sidecar injector has no ready Pod, so new Pods depend on the control plane",
        "see why with `kubectl -n kuma-system describe deployment kuma-injector`",
        "install/kubernetes.md#a-separate-injector";
    /// Warning: a proxy may need more memory than it has.
    HighMemoryUse = Warning:
        "a proxy may run out of memory",
        "limit its reachable services with a MeshScope, or give it more memory",
        "operate/large-meshes.md";
    /// Warning: the replica of a zone ingress has another release than its zone, and generates another configuration.
    IngressReleaseDiffers = Warning:
        "the replica of an ingress has another release than its zone, so new kinds of settings have no effect there",
        "install the release of the zone on the ingress, and reload its proxy",
        "operate/upgrade.md";
    /// Warning: a token or certificate expires soon.
    CredentialExpiring = Warning:
        "a token or certificate expires soon",
        "renew it as the message says",
        "security/tokens.md#credentials-that-expire";
    /// Warning: a client is refused that cannot prove that it is a proxy or zone of this control plane.
    ClientRefused = Warning:
        "a client without a token of this control plane, or with a revoked one, is refused",
        "if it is yours, give it a new token",
        "operate/troubleshooting.md#a-proxy-or-zone-is-locked-out";
    /// Warning: a machine or zone could not join.
    JoinRefused = Warning:
        "a machine or zone could not join within the last hour",
        "fix what the message says, and repeat the join there",
        "security/tokens.md#join-tokens";
    /// Warning: proxies at two addresses connect with the same name.
    DuplicateProxy = Warning:
        "two machines connect as the same proxy, so only one of them gets configuration",
        "if one is a clone, stop its kuma-dp and repeat `kuma-dp join` there with another --name";
    /// Warning: after a restore or a long outage, changes wait until running proxies or zones have reconnected.
    WaitingForReconnects = Warning:
        "after a restore or a long outage, changes wait until running proxies or zones have reconnected",
        "wait: it ends within two minutes",
        "operate/backup.md#what-happens-after-a-restore";
    /// Warning: a replica serves a certificate from before its group had a CA, so its clients may not trust the others.
    CertificateNotShared = Warning:
        "a replica serves a certificate from before its group had a CA, so clients may not fail over",
        "run `kumactl rotate control-plane-ca`";
    /// Warning: the PostgreSQL database has returned to an older state, after a restore or a failover.
    WritesLost = Warning:
        "PostgreSQL returned to an older state within the last day, after a restore or failover",
        "repeat the last changes and revocations";
    /// A reason of a newer control plane.
    #[default]
    #[serde(other)]
    Unknown = Error:
        "a newer replica or zone has a reason that this one does not know",
        "read the message";
}

impl FaultReason {
    /// Whether the proxy gets no changes at all.
    pub fn blocks_proxy(self) -> bool {
        matches!(self, Self::NoCertificate | Self::NoDataplane)
    }
}
