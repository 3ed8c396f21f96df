//! The meaning and the remedy of each reason why a resource is not in effect.

use model::FaultReason;

use crate::checks::{CheckCode, CheckSeverity};

macro_rules! reasons {
    ($($reason:ident: $meaning:literal, $remedy:literal $(, $details:literal)?;)*) => {
        impl From<FaultReason> for CheckCode {
            fn from(reason: FaultReason) -> Self {
                let (meaning, remedy, details) = match reason {
                    $(FaultReason::$reason => ($meaning, $remedy, concat!($($details)?)),)*
                };
                let severity = if reason.is_warning() { CheckSeverity::Warning } else { CheckSeverity::Error };
                let reveals_calls = reason == FaultReason::PlaintextCallers;
                Self { details, reveals_calls, ..Self::new(reason.name(), severity, meaning, remedy) }
            }
        }
    };
}

reasons! {
    RejectedByEnvoy:
        "Envoy rejected a part of its configuration",
        "fix or delete the policy that the message names",
        "operate/troubleshooting.md#a-proxy-rejects-its-configuration";
    InvalidResource:
        "a stored resource, or part of it, is ignored",
        "fix it as the message says; on Kubernetes, check that the webhooks are installed";
    InvalidConfiguration:
        "it gives no valid configuration for a proxy",
        "fix it, or the policies of its kind that it is merged with";
    UnresolvedReference:
        "a mesh, role, service, port, listener or telemetry backend does not exist, or a backend denies its gateway",
        "fix the reference, or create the missing resource or permission";
    MissingSecret:
        "a Secret does not exist, has the wrong content, or belongs to the control plane",
        "fix its name, or create it in the same mesh";
    InvalidCertificate:
        "a gateway cannot use a certificate, its key, or the CAs of its clients",
        "store the certificate, its intermediate CAs and its key in the Secret, in this order and in PEM";
    UnusableEndpoint:
        "an endpoint has a loopback, link-local, virtual or ingress address",
        "give the Dataplane or MeshZoneAddress another address";
    NoIdentity:
        "a permission or MeshTLS is not enforced: traffic is plaintext and open",
        "create a MeshIdentity that selects the proxies";
    PlaintextForbidden:
        "Pods or machines without a sidecar get no calls from the mesh",
        "give them sidecars, or exempt them with a Permissive MeshTLS",
        "tasks/kubernetes/migration.md#forbid-plaintext";
    ApiServerRefused:
        "the Kubernetes API server cannot call a webhook or an APIService, because its port accepts only mTLS",
        "make the port Permissive, or exclude it from the sidecar",
        "tasks/kubernetes/outside-callers.md";
    RolloutInProgress:
        "some proxies run the policies of a rollout instead of the stored ones",
        "follow it with `kumactl rollout status`; `kumactl rollout abort` gives all proxies the stored policies",
        "tasks/rollouts.md";
    RolloutPaused:
        "a rollout waits for an operator",
        "read `kumactl rollout status`, and then run `kumactl rollout promote` or `kumactl rollout abort`",
        "tasks/rollouts.md";
    Progressing:
        "a stored change has not reached all proxies, because it is being staged",
        "follow it with `kumactl rollout status`; if it is urgent, run `kumactl rollout promote --full`",
        "tasks/rollouts.md#stage-every-change";
    HeldBack:
        "a stored change is held back, and proxies run the previous version",
        "read why in `kumactl rollout status`, and then fix the policy or restore its previous version",
        "tasks/rollouts.md#when-a-change-is-reverted";
    PassthroughBypassed:
        "a MeshPassthrough is not enforced, because a machine redirects only the addresses of the mesh",
        "join the machine with `--redirect-all`, or give it a MeshPassthrough with the mode `All`",
        "reference/machines.md#redirect-all-traffic";
    RedirectionMissing:
        "the iptables rules of a machine are missing, so its application gets no calls from the mesh; before Linux 5.13 it is also open",
        "run `curl 127.0.0.1:9902/ready` on the machine, and fix the cause that it names",
        "reference/machines.md#when-the-rules-are-deleted";
    RedirectionBypassed:
        "an application has connections that were opened without the iptables rules, and have no mTLS and permissions",
        "restart the application or its clients, one instance at a time",
        "tasks/machines/existing-fleet.md";
    RedirectionRepaired:
        "another program has deleted the iptables rules of a machine, so calls waited or failed until their repair",
        "let the firewall keep the rules of other programs when it reloads",
        "reference/machines.md#when-the-rules-are-deleted";
    InstanceDrained:
        "an instance is out of service for maintenance",
        "when the work is done, run `kumactl undrain instance NAME`",
        "tasks/machines/maintenance.md";
    CallsDrained:
        "a MeshDrain moves calls away from a zone or from some instances",
        "when the work is done, run `kumactl undrain` with the arguments of the drain, on the control plane that has the policy",
        "tasks/regions/evacuate.md";
    PolicySuspended:
        "a zone ignores a policy of its global control plane for a limited time",
        "fix or delete the policy on the global control plane before the suspension ends; then run `kumactl resume` in the zone",
        "tasks/regions/evacuate.md#act-without-the-global-control-plane";
    FailoverOff:
        "a preference for near instances turns the failover to other zones off",
        "add `crossZone.failover` for the MeshMultiZoneService: the type `Any` allows all zones, and `None` confirms that calls stay",
        "tasks/regions/failover.md";
    PlaintextCallers:
        "a permissive port has callers without mTLS, which strict mTLS would refuse",
        "join the machines that the message names before you turn on strict mTLS",
        "tasks/machines/existing-fleet.md";
    IdentityNotReady:
        "a MeshIdentity issues no certificates",
        "fix its provider or CA";
    CaAboutToExpire:
        "an intermediate CA from Vault was not replaced in time, and calls fail when it expires",
        "fix the cause that `CaRenewalFailed` or `WaitingForTrust` names",
        "security/vault.md#when-renewal-fails";
    NoAuthorizationService:
        "proxies cannot ask the service of a MeshExternalAuthorization",
        "fix `backendRef`, start the service, or let the selected workloads call it with a MeshTrafficPermission",
        "tasks/external-authorization.md";
    NotEnforced:
        "a policy for tokens or authorization services selects a TCP port, which it cannot check; a port that it names is closed",
        "set the protocol of the port to `http`, `http2` or `grpc`, select other ports, or accept unchecked TCP ports with `spec.skipTcpPorts: true`",
        "reference/request-permissions.md#tcp-ports";
    NoIssuerKeys:
        "the keys of an issuer have never been fetched, so its tokens are refused",
        "fix `issuer`, `jwksUri` or `caCert`, or let the control plane reach the issuer",
        "tasks/jwt.md#key-rotation-and-outages";
    MissingTrust:
        "calls between two zones fail",
        "let the zones trust each other",
        "operate/certificates.md#trust-between-zones";
    NoCertificate:
        "a proxy gets no configuration",
        "fix its MeshIdentity or token";
    CertificateNotRenewed:
        "calls will fail when the proxy's certificate expires",
        "fix its MeshIdentity or token";
    ReplicaDegraded:
        "the replica of an ingress cannot store changes, or generates another configuration",
        "free its disk, or install the release of the zone there";
    NoDataplane:
        "a connected proxy gets no changes",
        "create its Dataplane again, or restart the proxy";
    NoVirtualAddress:
        "a service has no address",
        "enlarge `ipam.*.cidr`; if the range is not full, see the leader's log";
    NoHostname:
        "a hostname is invalid or taken, and the service has no other",
        "rename the service, or fix the HostnameGenerator";
    NoZoneIngress:
        "an ingress has joined or a MeshZoneAddress exists, but no ingress of the zone is connected",
        "start it; revoke it or delete the address if it is gone";
    NoZoneEgress:
        "an external service cannot be called",
        "run a zone egress with an identity in this zone";
    NoGatewayInstance:
        "no instance of a gateway is connected",
        "start one, or delete the MeshGateway";
    UnresolvedHostname:
        "a Dataplane or MeshZoneAddress is ignored",
        "fix its address or DNS";
    NotGenerated:
        "a workload, Pod or Service gets no Dataplane or MeshService, a zone ingress no address, or a Gateway API route is not in effect",
        "do what the message says; `kubectl describe` shows more";
    SidecarFailed:
        "the sidecar of a Pod, or the init container before it, cannot start or keeps exiting",
        "do what the message says; `kubectl describe pod` and `kubectl logs --previous` show more",
        "tasks/kubernetes/pods.md#when-a-sidecar-does-not-start";
    RefusedByZoneSync:
        "the other control plane keeps its former copy, or has none",
        "do what the message says, or else rename or fix the resource, or raise the quota";
    ConfinedToNamespace:
        "a service owner's policy does not apply to clients in other namespaces",
        "write it in their namespaces, or in that of the control plane";
    OutdatedReplica:
        "a replica of an earlier release ignores a policy or its conditions, so its proxies may allow too much",
        "upgrade that replica, or delete the policy",
        "operate/upgrade.md";
    OutdatedCrd:
        "Kubernetes removes the conditions of permissions, so an allow for some requests allows all",
        "run `kumactl install crds | kubectl apply -f -`, and then apply your permissions again",
        "operate/upgrade.md";
    DatabaseUnavailable:
        "a replica cannot use PostgreSQL, or Kuma runs on its database",
        "bring the database back, and keep the replicas running; if the message names an instance of Kuma, stop that one",
        "operate/postgres.md#when-the-database-is-down";
    KubernetesUnavailable:
        "a replica gets no changes from the Kubernetes API server, or there is no leader",
        "check the health and the load of the API server",
        "operate/kubernetes.md#a-slow-api-server";
    ZoneDisconnected:
        "the zone gets no changes from the global control plane",
        "check the global control plane, the network to it, and the token of the zone",
        "operate/troubleshooting.md#a-zone-has-no-global-control-plane";
    LockedOut:
        "a proxy or zone is refused",
        "give it a new token, or join it again",
        "operate/troubleshooting.md#a-proxy-or-zone-is-locked-out";
    CertificateNotYetValid:
        "a certificate starts in the future, so connections with it fail",
        "synchronize the clocks of the control planes and proxies with NTP",
        "operate/troubleshooting.md#a-clock-is-wrong";
    CredentialExpired:
        "the next connection with this token or certificate fails",
        "renew it as the message says",
        "security/tokens.md#credentials-that-expire";
    Unknown:
        "a newer replica or zone has a reason that this one does not know",
        "read the message";
    NoMatch:
        "a selector, SPIFFE ID or patch matches nothing, or no MeshScope selects a proxy",
        "fix what the message names, unless the workload is not deployed yet";
    HostnameSkipped:
        "a service lacks one of its hostnames",
        "rename the service, or fix the HostnameGenerator";
    DnsLookupFailed:
        "calls go to the last known addresses of a Dataplane or MeshZoneAddress, and fail if those change",
        "fix the DNS record, or the resolver of the control plane";
    OfflineEndpoints:
        "offline instances still get calls, because too few others are online",
        "reconnect or replace them, or delete their Dataplanes",
        "concepts/services.md#which-instances-get-calls";
    PlaintextEndpoints:
        "Pods or machines without a sidecar are called without mTLS and permissions",
        "give them sidecars, and remove the machines that have joined from `instancesWithoutSidecar`",
        "tasks/kubernetes/migration.md";
    ExternalTrafficRefused:
        "calls to a node port, load balancer or external IP fail, because its port accepts only mTLS",
        "make the port Permissive, or exclude it from the sidecar",
        "tasks/kubernetes/outside-callers.md";
    IngressRefused:
        "an ingress controller without a sidecar cannot call a backend, because its port accepts only mTLS",
        "give the controller a sidecar, or make the port Permissive",
        "tasks/kubernetes/outside-callers.md";
    ScrapeRefused:
        "a Prometheus without a sidecar cannot read metrics, because their port accepts only mTLS",
        "give Prometheus a sidecar, or exclude the port from the sidecar",
        "tasks/kubernetes/outside-callers.md";
    CallersNotChecked:
        "the control plane may not read webhooks, APIServices or Ingresses, so it does not report those that mTLS breaks",
        "upgrade the Helm chart, or grant the permission that the message names",
        "operate/kubernetes.md#rbac-permissions";
    StatusNotWritten:
        "policies are applied, but their `Ready` condition is missing or outdated",
        "upgrade the Helm chart and the CRDs, or do what the message says",
        "tasks/kubernetes/policy-status.md#if-the-status-is-missing";
    ZoneUnreachable:
        "services of another zone cannot be called",
        "add a MeshIdentity, and a zone ingress there";
    IssuerKeysNotRefreshed:
        "the keys of an issuer cannot be refreshed, so tokens with a new key would be refused",
        "let the control plane reach the issuer; it retries, and keeps the stored keys",
        "tasks/jwt.md#key-rotation-and-outages";
    AcmeFailed:
        "a certificate of a gateway cannot be obtained or renewed by ACME",
        "let the CA reach the gateway at the hostname on port 80; the order is repeated within 30 minutes";
    RouteOverlaps:
        "a route of a gateway takes requests that another route would serve",
        "if that is intended, give the other route the label `gateways.kuma.io/shared`; otherwise change or delete this one",
        "tasks/gateway/teams.md";
    NotHttp:
        "a policy or a setting for requests selects a TCP port",
        "set the protocol of the port, or select HTTP ports with `sectionName`",
        "concepts/services.md#protocols";
    WeakerThanWritten:
        "a stored resource protects less than it seems to: a prefix admits longer names, a `deny` lets plaintext pass, or a switch disables a field",
        "it keeps its effect until you change it; check that no caller relies on that, and write what the message says",
        "reference/request-permissions.md#new-and-stored-entries";
    PortNamesNotUsed:
        "a port is TCP although its name has another protocol, because this installation is older than that rule",
        "give the ports with a wrong name an `appProtocol`, and set the value `controlPlane.protocolFromPortName` of the chart to true; false ends this warning",
        "tasks/kubernetes/services.md#after-an-upgrade";
    InjectorUnavailable:
        "the separate sidecar injector has no ready Pod, so new Pods depend on the control plane",
        "see why with `kubectl -n kuma-system describe deployment kuma-injector`",
        "install/kubernetes.md#a-separate-injector";
    CaRenewalFailed:
        "the control plane cannot get an intermediate CA from Vault",
        "do what the message says; the control plane retries at least every minute",
        "security/vault.md#when-renewal-fails";
    CredentialExpiring:
        "a token or certificate expires soon",
        "renew it as the message says",
        "security/tokens.md#credentials-that-expire";
    ClientRefused:
        "a client without a token of this control plane, or with a revoked one, is refused",
        "if it is yours, give it a new token",
        "operate/troubleshooting.md#a-proxy-or-zone-is-locked-out";
    JoinRefused:
        "a machine or zone could not join within the last hour",
        "fix what the message says, and repeat the join there",
        "security/tokens.md#join-tokens";
    DuplicateProxy:
        "two machines connect as the same proxy, so only one of them gets configuration",
        "if one is a clone, stop its kuma-dp and repeat `kuma-dp join` there with another --name";
    WaitingForReconnects:
        "after a restore or a long outage, changes wait until running proxies or zones have reconnected",
        "wait: it ends within two minutes",
        "operate/backup.md#what-happens-after-a-restore";
    WaitingForTrust:
        "a new CA waits for proxies or zones",
        "bring them back, or skip them",
        "operate/certificates.md#rotate-the-ca-of-a-mesh";
    WritesLost:
        "PostgreSQL returned to an older state within the last day, after a restore or failover",
        "repeat the last changes and revocations";
    CertificateNotShared:
        "a replica serves a certificate from before its group had a CA, so clients may not fail over",
        "run `kumactl rotate control-plane-ca`";
    IngressReleaseDiffers:
        "the replica of an ingress has another release than its zone, so new kinds of settings have no effect there",
        "install the release of the zone on the ingress, and reload its proxy",
        "operate/upgrade.md";
    HighMemoryUse:
        "a proxy may run out of memory",
        "limit its reachable services with a MeshScope, or give it more memory",
        "operate/large-meshes.md";
}
