//! The codes that are not about an unapplied resource.

use crate::checks::{CheckCode, CheckSeverity};

macro_rules! codes {
    ($(#[$doc:meta])* $list:ident: $($constant:ident = $severity:ident $name:literal: $meaning:literal, $remedy:literal $(, $details:literal)?;)*) => {
        $(
            #[doc = $meaning]
            pub const $constant: CheckCode = CheckCode {
                name: $name,
                severity: CheckSeverity::$severity,
                meaning: $meaning,
                remedy: $remedy,
                details: concat!($($details)?),
            };
        )*

        $(#[$doc])*
        pub const $list: &[CheckCode] = &[$($constant),*];
    };
}

codes! {
    /// The codes of calls that fail, hang or are slow.
    CALLS:
    APPLICATION_ERRORS = Error "ApplicationErrors":
        "the application answers with errors",
        "read the logs of the instances; if only one fails, restart it";
    APPLICATION_DOWN = Error "ApplicationDown":
        "the proxy of the instance cannot connect to its application",
        "check that the application runs, and listens on the address and `servicePort` of its inbound";
    CANNOT_CONNECT = Error "CannotConnect":
        "the destination is unreachable",
        "check that it runs, and that no firewall or network policy blocks its port; a longer timeout does not help";
    CONNECTION_RESET = Error "ConnectionReset":
        "the server closes the connection before its response is complete",
        "check whether the application crashes or expects TLS, and that the caller has an identity if the server requires mTLS";
    TLS_HANDSHAKE_FAILED = Error "TlsHandshakeFailed":
        "the TLS handshake fails",
        "check the certificate and the trusted CAs of both sides, their clocks, and MeshTLS or the `tls` of the MeshExternalService";
    CALLS_NEWLY_DENIED = Error "CallsNewlyDenied":
        "calls that worked in the last hour, or that a failing service needs, are no longer allowed",
        "undo the change, unless a rollout does that; if this is intended, stop the caller, or name it in a `deny` rule",
        "tasks/permissions.md";
    GATEWAY_DENIED = Error "GatewayDenied":
        "a backend denies all requests of a gateway",
        "allow the gateway in a permission of the backend; if the backend needs a token that the gateway verifies, set `forwardOriginalToken`",
        "tasks/gateway/routes.md#find-out-why-a-request-fails";
    NO_ROUTE = Error "NoRoute":
        "no route matches the request, or its backend does not exist",
        "add a rule for the other requests to the MeshHTTPRoute, or correct its `backendRefs`";
    NO_INSTANCE = Error "NoInstance":
        "the service has no instance to call",
        "start its instances, or correct its selector; for another zone, check the zone ingress, and for an external service the zone egress";
    HEALTH_CHECK_FAILED = Error "HealthCheckFailed":
        "the instances are down, or fail their health check",
        "check that the application runs and answers its probe; if a MeshHealthCheck is named, check its path and expected status";
    CIRCUIT_BREAKER_OPEN = Error "CircuitBreakerOpen":
        "a circuit breaker rejects calls above its limit",
        "raise the `connectionLimits` of the MeshCircuitBreaker, or find out why calls pile up";
    AUTHORIZATION_UNAVAILABLE = Error "AuthorizationUnavailable":
        "the authorization service of the server or gateway fails or does not answer",
        "check that the service of the MeshExternalAuthorization runs, speaks its `protocol`, and answers within its `timeout`",
        "tasks/external-authorization.md";
    AUTHORIZATION_SKIPPED = Error "AuthorizationSkipped":
        "the authorization service of the server or gateway fails or does not answer, and `failOpen` allows the calls",
        "check that the service of the MeshExternalAuthorization runs, speaks its `protocol`, and answers within its `timeout`",
        "tasks/external-authorization.md";
    RATE_LIMITED = Error "RateLimited":
        "a rate limit rejects calls",
        "raise the limit of the MeshRateLimit, add instances, or slow down the caller";
    CALL_TIMEOUT = Error "CallTimeout":
        "a timeout expires before the response is complete",
        "if the service is as fast as usual, raise the timeout; otherwise find out why it is slow",
        "tasks/timeouts.md";
    NO_RESPONSE = Error "NoResponse":
        "clients wait for a response, or give up without one",
        "check whether the application hangs or is overloaded, or the network drops packets; if this is normal for it, set `traffic.toleratedServices`";
    WRONG_PROTOCOL = Error "WrongProtocol":
        "the client or the server speaks another protocol than the port declares",
        "correct the `protocol` of the inbound, or the `appProtocol` of the Service, which overrides a port name such as `http`; use `tcp` for TLS and for databases";
    FAULT_INJECTED = Error "FaultInjected":
        "an injected fault aborts calls",
        "delete the MeshFaultInjection when the experiment is over";
    PROXY_OVERLOADED = Error "ProxyOverloaded":
        "a proxy rejects calls, because it is short of memory",
        "give the proxy more memory, add instances of a gateway, or limit the services of a sidecar with a MeshScope";
    DATA_DROPPED = Error "DataDropped":
        "a permissive port drops the data of a client without a sidecar that closes its connection right after sending",
        "give the client a sidecar, exclude the port from the proxy, or let the client wait before it closes; the finding ends after 15 minutes",
        "tasks/kubernetes/migration.md#what-permissive-mode-accepts";
    REFUSED_BY_PROXY = Error "RefusedByProxy":
        "a proxy refuses the request itself",
        "look up the example in Envoy's response code details, and check the filters that a MeshProxyPatch adds";
    NAME_NOT_RESOLVED = Error "NameNotResolved":
        "the name of the destination does not resolve in DNS",
        "check the DNS record and the resolvers; for a service of the mesh, check the MeshScope of the caller";
    ONLY_CLIENT_ERRORS = Error "OnlyClientErrors":
        "the application answers nearly all requests with the status 4xx or a client error of gRPC, which was rare before",
        "check the last deployment of both sides, the credentials and the quota of the caller, and routes that rewrite paths";
    SERVER_STALLED = Error "ServerStalled":
        "a TCP server that answered steadily now sends nothing, although its clients keep sending",
        "check whether the application hangs, waits for a lock or has a full disk, or the network drops packets";
    DEPENDENCY_SLOW = Error "DependencySlow":
        "a service is so slow that the services that call it fail",
        "check its load and its instances";
    DEPENDENCY_FAILING = Error "DependencyFailing":
        "a service fails, and so do its own calls to another service",
        "fix the service that it depends on first";
    CALLS_DENIED = Warning "CallsDenied":
        "a policy does not allow the calls, which may be intended",
        "allow the caller, or stop it; `kumactl explain request` names the rule",
        "tasks/permissions.md";
    CALLS_SLOW = Warning "CallsSlow":
        "responses take much longer than earlier in the last hour, or than at the other instances",
        "check the load of the instances, their own calls, and the network to them";
    CALLS_WAITING = Warning "CallsWaiting":
        "requests have had no response for over ten seconds",
        "unless they are streams that wait for their first message, check whether the application hangs";
    CALLS_CANCELLED = Warning "CallsCancelled":
        "most clients now cancel their requests before the response, which was rare before",
        "the data cannot tell a slow server from impatient clients: compare the latency with the timeout of the clients";
    CALLS_STALLED = Warning "CallsStalled":
        "responses or TCP connections get no further bytes from the server, which was rare before",
        "the data cannot tell a hanging server from idle streams or blocking queries: ask the application which it is";
    CALLS_STOPPED = Warning "CallsStopped":
        "steady calls have stopped after a change",
        "the data cannot tell whether this is intended; if it is not, undo the change. This warning ends after 15 minutes";
    RETRIES_HIDE_FAILURES = Warning "RetriesHideFailures":
        "an endpoint fails or is unreachable, but retries save its calls",
        "fix it, or the network to it, before the others fail too";
    CLIENTS_REFUSED = Warning "ClientsRefused":
        "clients that report nothing themselves use the wrong protocol, or have no valid certificate",
        "unless they are scanners or revoked machines, add them to the mesh, or make the port permissive with MeshTLS";
    GATEWAY_REFUSES_REQUESTS = Warning "GatewayRefusesRequests":
        "a gateway now refuses many requests itself, for example because they match no route or exceed a limit",
        "unless they come from scanners, check the routes and policies of the gateway",
        "tasks/gateway/routes.md#find-out-why-a-request-fails";
    CONNECTIONS_UNANSWERED = Warning "ConnectionsUnanswered":
        "a TCP server that used to answer now accepts connections, but sends nothing",
        "unless a pool has closed its unused connections, check whether the application hangs or rejects its clients";
    CLIENT_ERRORS = Warning "ClientErrors":
        "most requests now get the status 4xx or a client error of gRPC, which was rare before",
        "check the last deployment of both sides, the credentials of the caller, and routes that rewrite paths";
    FAILURES_TOLERATED = Warning "FailuresTolerated":
        "calls fail, but the service is listed in `traffic.toleratedServices`",
        "nothing, if this is normal for it";
    PASSTHROUGH_FAILING = Warning "PassthroughFailing":
        "calls to a host outside the mesh fail, and it is not known that they worked before",
        "if the application needs that host, check its address and the firewall";
}

codes! {
    /// The other codes.
    OTHERS:
    PROXY_LOST = Warning "ProxyLost":
        "a proxy with calls has crashed or lost its network, so all calls of its application may fail unseen",
        "check its machine, and start `kuma-dp`; if it was replaced, this warning ends after 15 minutes";
    TRAFFIC_UNKNOWN = Warning "TrafficUnknown":
        "it is not known whether all calls work",
        "do not rely on this check for those calls: upgrade or reconnect what it names, or repeat it 15 seconds after a restart",
        "reference/traffic.md#partial-answers";
    RECEIVER_UNREACHABLE = Error "ReceiverUnreachable":
        "a receiver of notifications is unreachable or refuses them, so nobody may be paged",
        "check the receiver, the network to it, and its URL in the settings `notifications`; the control plane keeps retrying",
        "operate/monitoring.md#get-paged";
    ERRORS_OMITTED = Error "ErrorsOmitted":
        "there are too many errors to record and notify them all",
        "run `kumactl check` for the whole list, and fix the first errors";
    WARNINGS_OMITTED = Warning "WarningsOmitted":
        "there are too many warnings to record and notify them all",
        "run `kumactl check` for the whole list";
    CONTROL_PLANE_UNREACHABLE = Error "ControlPlaneUnreachable":
        "`kumactl` cannot read from the control plane",
        "check that it runs, and its address in `kumactl config control-planes list`";
    TOKEN_REFUSED = Error "TokenRefused":
        "the control plane does not accept your token; it may have expired",
        "run `kumactl login`; or get a new token, and run `kumactl config control-planes add` with `--auth-type=tokens --auth-conf token=TOKEN --overwrite`",
        "security/access.md";
    OIDC_PROVIDER_UNREACHABLE = Error "OidcProviderUnreachable":
        "an OpenID Connect provider does not answer, so its users cannot sign in",
        "check the provider, and the network from the control plane to it; user tokens of the control plane still work",
        "security/sso.md";
    OIDC_PROVIDER_MISCONFIGURED = Error "OidcProviderMisconfigured":
        "an OpenID Connect provider does not match the settings, so its users cannot sign in",
        "correct `apiServer.authn.oidc` and restart the replicas, or correct the client at the provider",
        "security/sso.md";
    NO_LEADER = Error "NoLeader":
        "no replica that answered knows a leader, so changes fail or are incomplete",
        "bring the store back: the database, the Kubernetes API server, or with Raft a majority of the replicas",
        "operate/incidents.md#writes-fail-with-503-or-504";
    REPLICA_UNREACHABLE = Error "ReplicaUnreachable":
        "a replica does not answer, so the state of its proxies is unknown",
        "start it, and check its log, its disk space and its network; if it is gone for good, remove it",
        "operate/incidents.md#one-replica-is-dead";
    REPLICA_UNHEALTHY = Error "ReplicaUnhealthy":
        "a replica runs, but cannot store changes or does not get them, so it is no redundancy",
        "fix its disk or its network, or replace it; stop no other replica until then",
        "operate/incidents.md#a-replica-is-unhealthy";
    ZONE_OFFLINE = Error "ZoneOffline":
        "a zone does not answer, so the state of its proxies is unknown",
        "run `kumactl check` in that zone; if it is gone for good, delete its Zone",
        "operate/zones.md#when-something-fails";
    ZONE_DISABLED = Warning "ZoneDisabled":
        "a zone is disabled, so other zones cannot call its services",
        "set `enabled: true` in its Zone; to move calls away without failing any, use `kumactl drain zone` instead",
        "operate/zones.md#disable-or-remove-a-zone";
    STANDBY_UNREACHABLE = Warning "StandbyUnreachable":
        "a control plane cannot connect to the ingress of a zone that its callers would fail over to",
        "check that the ingress runs, and that firewalls allow its port from the other zones, including their control planes",
        "tasks/regions/failover.md#check-the-standbys";
    STANDBY_DENIES = Warning "StandbyDenies":
        "the instances that a caller would fail over to would refuse it",
        "allow the caller in that zone too, or exclude the zone with `crossZone.failover`; `kumactl explain request` names the rule",
        "tasks/regions/failover.md#check-the-standbys";
    MESH_OFFLINE = Error "MeshOffline":
        "the mesh has services, but no connected proxy",
        "start the proxies, or delete the MeshServices that are no longer used";
    ALL_PROXIES_OFFLINE = Error "AllProxiesOffline":
        "all proxies are offline",
        "check that they can reach port 5678, and read the logs of `kuma-dp`";
    SIDECAR_DISCONNECTED = Error "SidecarDisconnected":
        "the Pod is ready, but its sidecar is offline and misses changes",
        "after a restart of the control plane, wait a minute; otherwise check that NetworkPolicies let the Pod reach port 5678 of the control plane, and read the logs of `kuma-sidecar`";
    PROXY_STUCK = Error "ProxyStuck":
        "the proxy has not acknowledged its configuration for over a minute",
        "read the logs of `kuma-dp`, and check its CPU and memory";
    SERVICE_UNAVAILABLE = Error "ServiceUnavailable":
        "the service has instances, but no ready instance",
        "check that its applications answer, its proxies are online and its `targetPort` is right";
    SERVICE_EMPTY = Warning "ServiceEmpty":
        "the service selects no instance, so requests to it fail",
        "unless it is scaled to zero, check its selector";
    INSTANCE_NOT_READY = Warning "InstanceNotReady":
        "the proxy is online, but its application is not ready, so other instances get its calls",
        "unless it is starting or stopping, check the application and its probe";
    DUPLICATE_ADDRESS = Warning "DuplicateAddress":
        "instances of different workloads claim the same address and port, so callers of that address accept either of them",
        "correct the --address of the wrong instance, or revoke its machine";
    PROXY_OFFLINE = Warning "ProxyOffline":
        "the proxy is offline",
        "read the logs of `kuma-dp`, or delete the Dataplane if it is no longer used";
    NO_MTLS = Warning "NoMtls":
        "proxies have no identity, so their traffic is plaintext",
        "run `kumactl install mtls`, or let your MeshIdentity select them",
        "tasks/mtls.md";
    IDENTITY_MISSING = Error "IdentityMissing":
        "proxies lack the identity that their mesh requires, so they get no certificate, or use plaintext in a zone that runs Kuma",
        "run `kumactl install mtls`, or let your MeshIdentity select them. To turn off mTLS, give the Mesh `mode: Plaintext`",
        "tasks/mtls.md";
    AUDIT_MODE = Warning "AuditMode":
        "a permission is in audit mode, so it still allows its callers",
        "when `kumactl top services` lists no caller that would be denied, remove `allowWithShadowDeny`",
        "tasks/least-privilege.md";
    CLOCK_SKEW = Warning "ClockSkew":
        "the clocks of control planes differ, so certificates and tokens may be refused",
        "synchronize the clocks of both machines with NTP";
    VERSION_MISMATCH = Warning "VersionMismatch":
        "control planes, or `kumactl`, have different releases",
        "install the same release everywhere",
        "operate/upgrade.md";
    INCOMPATIBLE_PROXY = Warning "IncompatibleProxy":
        "the version of a `kuma-dp` is not supported by its control plane",
        "upgrade and restart the proxy",
        "operate/upgrade.md";
    OUTDATED_PROXY = Warning "OutdatedProxy":
        "a proxy runs an older `kuma-dp` or Envoy than the release of the control plane",
        "install the release on its machine and run `systemctl reload kuma-dp` or `kuma-dp reload`, or restart its Pod",
        "operate/upgrade.md#find-outdated-proxies";
    ENVOY_UNCONFINED = Warning "EnvoyUnconfined":
        "the Envoy of a proxy can use the credentials or the cache of its `kuma-dp`, and so can whoever writes its policies",
        "remove the cause that the message names, and restart the proxy; Landlock needs Linux 5.13 or later",
        "security/access.md#envoy-is-confined";
    DISK_SPACE_LOW = Warning "DiskSpaceLow":
        "the disk of a replica is almost full; the replica exits when it cannot store a write",
        "free some space on the disk of `store.raft.dataDir`, or enlarge it",
        "operate/sizing.md#disks-network-and-limits";
    TWO_VOTERS = Warning "TwoVoters":
        "the Raft group has two voters, so writes stop if either fails",
        "add a third replica",
        "operate/replicas.md";
    NOT_CHECKED = Warning "NotChecked":
        "a control plane of Kuma cannot be asked: its proxies, services and resources are not checked",
        "use `kumactl get proxies`, and read its log";
    OPEN_WRITES = Warning "OpenWrites":
        "everybody who can connect to the API may write resources",
        "give your users roles, and remove the setting `access.anonymous`; with Kuma, use a firewall",
        "security/teams.md";
    OPEN_READS = Warning "OpenReads":
        "anonymous clients may read the resources of all meshes",
        "give your users roles, and remove the setting `access.anonymous`; with Kuma, use a firewall",
        "security/teams.md";
    ACCESS_DENIED = Error "AccessDenied":
        "nothing was checked, because you may not read any mesh",
        "sign in, and ask an administrator for the role `viewer`",
        "security/teams.md";
    NO_PROXY_AUTHENTICATION = Warning "NoProxyAuthentication":
        "proxies need no token and can claim any name",
        "remove the setting `dpServer.authn.dpProxy.type`";
    VOLATILE_STORE = Warning "VolatileStore":
        "all resources are lost when the control plane stops",
        "change `store.type` from `memory` to `raft`";
    NOT_AUTHENTICATED = Warning "NotAuthenticated":
        "you are not authenticated: you cannot write, or read secrets",
        "ask an administrator for a token; on Kubernetes, for the right to read the Secret `admin-user-token`",
        "security/access.md";
    TOKEN_NOT_ENCRYPTED = Warning "TokenNotEncrypted":
        "your token is sent without encryption",
        "use the HTTPS address of the control plane (port 5682)";
    SERVER_NOT_VERIFIED = Warning "ServerNotVerified":
        "the certificate of the control plane is not verified",
        "pass its CA with `--ca-cert-file` instead of `--skip-verify`";
    PORT_FORWARD_IS_ADMIN = Warning "PortForwardIsAdmin":
        "everybody who may use `kubectl port-forward` to the control plane is its administrator",
        "set `apiServer.authn.localhostIsAdmin` to false, as the Helm chart does";
}
