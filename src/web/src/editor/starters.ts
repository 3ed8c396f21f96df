// What a new resource starts with. Each is valid, and selects only the placeholder `my-service` until it is edited.

const PROXIES = { kind: "Dataplane", labels: { "kuma.io/workload": "my-service" } };
const SERVICE = { kind: "MeshService", labels: { "kuma.io/display-name": "my-service" } };
const BACKENDS = { backendRefs: [{ ...SERVICE, port: 8080, weight: 100 }] };
const ALL_REQUESTS = { matches: [{ path: { type: "PathPrefix", value: "/" } }], default: BACKENDS };

const inbound = (conf: object) => ({ targetRef: PROXIES, rules: [{ default: conf }] });
const outbound = (conf: object) => ({ to: [{ targetRef: SERVICE, default: conf }] });
const route = (rule: object) => ({ to: [{ targetRef: SERVICE, rules: [rule] }] });
const proxy = (conf: object) => ({ targetRef: PROXIES, default: conf });

/** The spec of a MeshHTTPRoute for the gateway with this display name. */
export function buildGatewayRoute(gateway: string): object {
  return {
    targetRef: { kind: "MeshGateway", labels: { "kuma.io/display-name": gateway } },
    to: [{ targetRef: { kind: "Mesh" }, hostnames: ["my-service.example.com"], rules: [ALL_REQUESTS] }],
  };
}

/** By kind: its purpose and its spec. Other kinds start with their required fields. */
export const STARTERS: Record<string, [string, object]> = {
  MeshAccessLog: [
    "Log requests and connections",
    inbound({ backends: [{ type: "File", file: { path: "/dev/stdout" } }] }),
  ],
  MeshCircuitBreaker: [
    "Stop calling instances that fail",
    outbound({ outlierDetection: { maxEjectionPercent: 50, detectors: { totalFailures: { consecutive: 5 } } } }),
  ],
  MeshDrain: ["Move calls away from a zone", proxy({ zone: "my-zone", percent: 10 })],
  MeshExternalService: [
    "Call a service outside the mesh",
    {
      match: { type: "HostnameGenerator", port: 80, protocol: "http" },
      endpoints: [{ address: "example.com", port: 80 }],
    },
  ],
  MeshExternalAuthorization: ["Ask an authorization service", inbound({ protocol: "GRPC", localPort: 9191 })],
  MeshFaultInjection: [
    "Test with errors and delays",
    inbound({ http: [{ abort: { httpStatus: 503, percentage: 10 } }] }),
  ],
  MeshGateway: ["Let clients into the mesh", { conf: { listeners: [{ name: "http", port: 80, protocol: "HTTP" }] } }],
  MeshHTTPRoute: ["Route, split or rewrite requests", route(ALL_REQUESTS)],
  MeshHealthCheck: [
    "Probe the instances of a service",
    outbound({ interval: "10s", timeout: "2s", http: { path: "/health" } }),
  ],
  MeshIdentity: [
    "Give proxies certificates for mTLS",
    {
      selector: { dataplane: { matchLabels: PROXIES.labels } },
      provider: { type: "Bundled", bundled: { autogenerate: { enabled: true }, insecureAllowSelfSigned: true } },
    },
  ],
  MeshLoadBalancingStrategy: ["Choose how calls are balanced", outbound({ loadBalancer: { type: "LeastRequest" } })],
  MeshMetric: [
    "Publish the metrics of proxies",
    proxy({ backends: [{ type: "Prometheus", prometheus: { port: 5670, path: "/metrics" } }] }),
  ],
  MeshMultiZoneService: [
    "Combine a service across zones",
    { selector: { meshService: { matchLabels: SERVICE.labels } }, ports: [{ port: 8080, appProtocol: "http" }] },
  ],
  MeshPassthrough: [
    "Limit calls that leave the mesh",
    proxy({
      passthroughMode: "Matched",
      appendMatch: [{ type: "Domain", value: "example.com", port: 443, protocol: "tls" }],
    }),
  ],
  MeshProxyPatch: [
    "Edit Envoy's configuration directly",
    proxy({
      appendModifications: [
        {
          cluster: {
            operation: "Patch",
            match: { origin: "outbound" },
            value: "perConnectionBufferLimitBytes: 65536\n",
          },
        },
      ],
    }),
  ],
  MeshRateLimit: [
    "Limit incoming requests",
    inbound({ local: { http: { requestRate: { num: 100, interval: "1s" } } } }),
  ],
  MeshRequestAuthentication: [
    "Require a JSON Web Token",
    inbound({ jwtRules: [{ issuer: "https://login.example.com", audiences: ["my-service"] }] }),
  ],
  MeshRetry: ["Retry calls that fail", outbound({ http: { numRetries: 3, retryOn: ["5xx"] } })],
  MeshScope: ["Choose which services a proxy knows", proxy({ mode: "Permitted" })],
  MeshTCPRoute: ["Route or split connections", route({ default: BACKENDS })],
  MeshTLS: ["Require mTLS, or accept plaintext", inbound({ mode: "Strict" })],
  MeshTimeout: ["Limit how long calls may take", outbound({ http: { requestTimeout: "15s" } })],
  MeshTrace: [
    "Send traces to a collector",
    proxy({ backends: [{ type: "Zipkin", zipkin: { url: "http://zipkin.example:9411/api/v2/spans" } }] }),
  ],
  MeshTrafficPermission: [
    "Allow or deny callers",
    inbound({
      allow: [{ spiffeID: { type: "Exact", value: "spiffe://default.default.mesh.local/workload/my-client" } }],
    }),
  ],
};
