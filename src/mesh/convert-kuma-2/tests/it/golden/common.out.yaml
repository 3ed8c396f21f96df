# Mesh default: mtls: a new CA is generated. To keep the old one, which a mesh with several zones needs, add the Secrets default.ca-builtin-cert-ca and default.ca-builtin-key-ca to the input
# Mesh default: logging: the backend unused is left out, because no TrafficLog of the input uses it
# MeshTrafficPermission default/to-cart: a deny now wins over every allow, also over more specific ones that you add later
# Dataplane default/shop-1: needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE
# Dataplane default/cart-1: needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE
# Dataplane default/ledger-1: needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE
name: default
type: Mesh
---
mesh: default
name: ca
spec:
  provider:
    bundled:
      autogenerate:
        enabled: true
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
mesh: default
name: cart-1
networking:
  address: 192.0.2.1
  inbound:
  - port: 8000
    protocol: http
    servicePort: 80
type: Dataplane
---
labels:
  kuma.io/workload: ledger
mesh: default
name: ledger-1
networking:
  address: 192.0.2.1
  inbound:
  - port: 8000
    protocol: http
    servicePort: 80
type: Dataplane
---
labels:
  kuma.io/workload: shop
mesh: default
name: shop-1
networking:
  address: 192.0.2.1
  inbound:
  - port: 8000
    protocol: http
    servicePort: 80
type: Dataplane
---
mesh: default
name: ledger-next
spec:
  ports:
  - appProtocol: http
    port: 8000
    targetPort: 8000
  selector:
    dataplaneLabels:
      matchLabels:
        kuma.io/workload: ledger
        track: next
type: MeshService
---
mesh: default
name: ledger-stable
spec:
  ports:
  - appProtocol: http
    port: 8000
    targetPort: 8000
  selector:
    dataplaneLabels:
      matchLabels:
        kuma.io/workload: ledger
        track: stable
type: MeshService
---
mesh: default
name: everything
spec:
  to:
  - default:
      backends:
      - file:
          path: /dev/stderr
        type: File
    targetRef:
      kind: Mesh
type: MeshAccessLog
---
mesh: default
name: new-ledger
spec:
  to:
  - rules:
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            kuma.io/display-name: ledger-stable
          port: 8000
          weight: 80
        - kind: MeshService
          labels:
            kuma.io/display-name: ledger-next
          port: 8000
          weight: 20
      matches:
      - path:
          type: PathPrefix
          value: /
    targetRef:
      kind: MeshService
      labels:
        kuma.io/display-name: ledger
type: MeshHTTPRoute
---
mesh: default
name: scraped
spec:
  default:
    backends:
    - prometheus:
        path: /stats
        port: 9670
      type: Prometheus
    sidecar:
      includeUnused: true
      profiles:
        appendProfiles:
        - name: All
type: MeshMetric
---
mesh: default
name: authorize
spec:
  default:
    appendModifications:
    - httpFilter:
        match:
          name: envoy.filters.http.router
          origin: inbound
        operation: AddBefore
        value: |
          name: envoy.filters.http.ext_authz
          typedConfig:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
            grpcService: {googleGrpc: {targetUri: "127.0.0.1:9191", statPrefix: authorizer}}
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: ledger
type: MeshProxyPatch
---
mesh: default
name: everything
spec:
  default:
    backends:
    - type: Zipkin
      zipkin:
        url: http://zipkin.example:9411/api/v2/spans
    sampling:
      overall: "2.5"
type: MeshTrace
---
mesh: default
name: to-cart
spec:
  rules:
  - default:
      allow:
      - spiffeID:
          type: Exact
          value: spiffe://default/shop
      deny:
      - spiffeID:
          type: Exact
          value: spiffe://default/ledger
  targetRef:
    kind: Dataplane
    labels:
      kuma.io/workload: cart
type: MeshTrafficPermission
