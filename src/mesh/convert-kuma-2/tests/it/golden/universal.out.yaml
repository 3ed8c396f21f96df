# ZoneIngress ingress: run it with a dataplane token and without --proxy-type. A service in several zones needs a MeshMultiZoneService
# Mesh default: skipCreatingInitialPolicies: now lists the kinds of Kuma 2.x: without the default MeshScope and MeshPassthrough, proxies reach nothing
# Dataplane default/cart-1: needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE
# Dataplane default/cart-1: services are now at NAME.svc.mesh.local with their real port, not at NAME.mesh:80
# Dataplane default/shop-1: needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE
# ExternalService default/bank: is now at bank.extsvc.mesh.local:443; calls to it need mTLS, a zone egress, and a MeshTrafficPermission that selects the egress
# ExternalService default/bank: networking.address: calls to the real host name no longer use this resource or its TLS: allow them with a MeshPassthrough
# TrafficRoute default/api: conf.http: a prefix now matches whole segments: /api matches /api and /api/a, but not /api2
# Timeout default/cart: now inherits the fields that it does not set from Timeout default/all
# FaultInjection default/cart: destinations: the protocol tag is left out: the policy applies to HTTP, HTTP/2 and gRPC
# ProxyTemplate default/cart: conf.modifications[0].cluster.match.name: the names and tags of Envoy's resources have changed, so this may match nothing: match by origin, or by a name from kumactl inspect dataplane --type config-dump
name: default
skipCreatingInitialPolicies:
- MeshCircuitBreaker
- MeshRetry
- MeshTimeout
type: Mesh
---
mesh: default
name: ca
spec:
  provider:
    bundled:
      ca:
        certificate:
          secretRef:
            kind: Secret
            name: cert
          type: Secret
        privateKey:
          secretRef:
            kind: Secret
            name: key
          type: Secret
      certificateParameters:
        expiry: 192h
      insecureAllowSelfSigned: true
    type: Bundled
  selector:
    dataplane:
      matchLabels: {}
  spiffeID:
    path: /{{ .Workload }}
    trustDomain: default
type: MeshIdentity
---
labels:
  kuma.io/workload: cart
  version: "1.0"
mesh: default
name: cart-1
networking:
  address: 192.0.2.1
  inbound:
  - port: 80
    protocol: http
    servicePort: 81
  transparentProxying:
    reachableBackends:
      refs:
      - kind: MeshExternalService
        labels:
          kuma.io/display-name: bank
    redirectPortInbound: 15006
    redirectPortOutbound: 15001
type: Dataplane
---
labels:
  kuma.io/workload: ingress
mesh: default
name: ingress
networking:
  address: 192.0.2.3
  listeners:
  - address: 192.0.2.3
    advertised:
      address: 198.51.100.1
      port: 443
    port: 10001
    type: ZoneIngress
type: Dataplane
---
labels:
  kuma.io/workload: shop
mesh: default
name: shop-1
networking:
  address: 192.0.2.2
  outbound:
  - backendRef:
      kind: MeshService
      name: cart-1-0
      port: 80
    port: 8080
type: Dataplane
---
mesh: default
name: bank
spec:
  endpoints:
  - address: bank.example
    port: 443
  match:
    port: 443
    protocol: http
    type: HostnameGenerator
  tls:
    enabled: true
    verification:
      caCert:
        secretRef:
          kind: Secret
          name: bank
        type: Secret
      mode: Secured
type: MeshExternalService
---
mesh: default
name: cart-1-0
spec:
  ports:
  - appProtocol: http
    port: 80
    targetPort: 80
  selector:
    dataplaneLabels:
      matchLabels:
        kuma.io/workload: cart
        version: "1.0"
type: MeshService
---
mesh: default
name: carts
spec:
  ports:
  - port: 80
  selector:
    dataplaneLabels:
      matchLabels:
        kuma.io/workload: cart
type: MeshService
---
mesh: default
name: shop
spec:
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: shop
  to:
  - default:
      backends:
      - tcp:
          address: 192.0.2.9:514
          format:
            plain: '%START_TIME%'
            type: Plain
        type: Tcp
    targetRef:
      kind: MeshService
      labels:
        kuma.io/display-name: cart
type: MeshAccessLog
---
mesh: default
name: all
spec:
  to:
  - default:
      connectionLimits:
        maxRequests: 9
      outlierDetection:
        detectors:
          successRate:
            standardDeviationFactor: "1.9"
          totalFailures: {}
        interval: 5s
    targetRef:
      kind: Mesh
type: MeshCircuitBreaker
---
mesh: default
name: cart
spec:
  rules:
  - default:
      http:
      - abort:
          httpStatus: 500
          percentage: "0.5"
        responseBandwidth:
          limit: 50 Mbps
          percentage: 50
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: cart
type: MeshFaultInjection
---
mesh: default
name: api
spec:
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: shop
  to:
  - rules:
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            kuma.io/display-name: cart-1-0
          port: 80
          weight: 1
        filters:
        - requestHeaderModifier:
            remove:
            - x-c
            set:
            - name: x-a
              value: b
          type: RequestHeaderModifier
        - type: URLRewrite
          urlRewrite:
            path:
              replacePrefixMatch: /
              type: ReplacePrefixMatch
      matches:
      - headers:
        - name: x-user
          type: Prefix
          value: a
        method: GET
        path:
          type: PathPrefix
          value: /api
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            kuma.io/display-name: cart
          port: 80
          weight: 1
      matches:
      - path:
          type: PathPrefix
          value: /
    targetRef:
      kind: MeshService
      labels:
        kuma.io/display-name: cart
type: MeshHTTPRoute
---
mesh: default
name: cart
spec:
  to:
  - default:
      http:
        path: /health
        requestHeadersToAdd:
          set:
          - name: accept
            value: text/plain
      interval: 10s
    targetRef:
      kind: MeshService
      labels:
        kuma.io/display-name: cart
type: MeshHealthCheck
---
mesh: default
name: api
spec:
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: shop
  to:
  - default:
      loadBalancer:
        ringHash:
          hashFunction: MurmurHash2
          minRingSize: 64
        type: RingHash
    targetRef:
      kind: MeshService
      labels:
        kuma.io/display-name: cart
type: MeshLoadBalancingStrategy
---
mesh: default
name: locality
spec:
  to:
  - default:
      localityAwareness:
        disabled: false
    targetRef:
      kind: Mesh
type: MeshLoadBalancingStrategy
---
mesh: default
name: prometheus
spec:
  default:
    applications:
    - name: app
      port: 81
    backends:
    - prometheus: {}
      type: Prometheus
    sidecar:
      includeUnused: false
      profiles:
        appendProfiles:
        - name: All
type: MeshMetric
---
mesh: default
name: passthrough
spec:
  default:
    passthroughMode: None
type: MeshPassthrough
---
mesh: default
name: cart
spec:
  default:
    appendModifications:
    - cluster:
        operation: Add
        value: |
          name: a
    - cluster:
        match:
          name: bank
        operation: Patch
        value: 'connectTimeout: 1s'
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: cart
type: MeshProxyPatch
---
mesh: default
name: cart
spec:
  rules:
  - default:
      local:
        http:
          onRateLimit:
            headers:
              add:
              - name: x-a
                value: b
            status: 423
          requestRate:
            interval: 10s
            num: 5
    matches:
    - spiffeID:
        type: Exact
        value: spiffe://default/shop
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: cart
type: MeshRateLimit
---
mesh: default
name: all
spec:
  to:
  - default:
      grpc:
        retryOn:
        - Canceled
        - DeadlineExceeded
      http:
        numRetries: 2
        retryOn:
        - 5xx
        - Retriable4xx
        - "429"
        - HttpMethodGet
      tcp:
        maxConnectAttempt: 3
    targetRef:
      kind: Mesh
type: MeshRetry
---
mesh: default
name: all
spec:
  to:
  - default:
      connectionTimeout: 5s
      http:
        requestTimeout: 15s
        streamIdleTimeout: 5m
      idleTimeout: 1h
    targetRef:
      kind: Mesh
type: MeshTimeout
---
mesh: default
name: cart
spec:
  to:
  - default:
      connectionTimeout: 1s
    targetRef:
      kind: MeshService
      labels:
        kuma.io/display-name: cart
type: MeshTimeout
---
mesh: default
name: cart
spec:
  default:
    backends:
    - datadog:
        url: http://192.0.2.9:8126
      type: Datadog
    sampling:
      overall: "100"
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: cart
type: MeshTrace
---
mesh: default
name: all
spec:
  rules:
  - default:
      allow:
      - spiffeID:
          type: Prefix
          value: spiffe://default/
type: MeshTrafficPermission
