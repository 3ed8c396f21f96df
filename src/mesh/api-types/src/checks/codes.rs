//! The codes that several crates need. Any other code is declared in the file of its check.

crate::declare_codes! {
    /// The codes of calls that fail, hang or are slow. The crate `analysis` assigns them.
    pub const CALLS;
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
        "permit the callers again, unless a rollout does that: run the rollback if one is named, or else correct the policy; if this is intended, stop the caller, or name it in a `deny` rule",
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

crate::declare_codes! {
    /// The codes that both `kumactl` and the control plane report.
    pub const SHARED;
    VERSION_MISMATCH = Warning "VersionMismatch":
        "control planes, or `kumactl`, have different releases",
        "install the same release everywhere",
        "operate/upgrade.md";
    NOT_CHECKED = Warning "NotChecked" [affects_all_meshes]:
        "a control plane of Kuma cannot be asked: its proxies, services and resources are not checked",
        "use `kumactl get proxies`, and read its log";
    ACCESS_DENIED = Error "AccessDenied":
        "nothing was checked, because you may not read any mesh",
        "sign in, and ask an administrator for the role `viewer`",
        "security/teams.md";
}

/// Whether the code with this name is in [`CALLS`].
pub fn is_about_calls(name: &str) -> bool {
    CALLS.iter().any(|code| code.name == name)
}
