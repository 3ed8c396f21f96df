# Dataplane default/ledger-1: needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE
# Dataplane default/edge-1: needs a new token: kumactl generate dataplane-token --workload door --tag gateways.kuma.io/name=edge
# Dataplane default/edge-1: networking.address: the gateway now listens on all addresses of the machine, unless this is a loopback address
# MeshTimeout default/edge-defaults: spec.targetRef: now names each gateway of the input, and takes precedence over policies for the whole mesh
# MeshTimeout default/edge-defaults: its timeouts for clients are left out: gateways have their own, which a MeshProxyPatch can change
data: cGVt
mesh: default
name: edge-https-443
type: Secret
---
labels:
  gateways.kuma.io/name: edge
  kuma.io/workload: door
mesh: default
name: edge-1
networking:
  address: 192.0.2.9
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
mesh: default
name: edge
spec:
  conf:
    listeners:
    - name: http-80
      port: 80
      protocol: HTTP
    - name: https-443
      port: 443
      protocol: HTTPS
      tls:
        certificates:
        - secret: edge-https-443
        mode: TERMINATE
    - name: tcp-5432
      port: 5432
      protocol: TCP
      resources:
        connectionLimit: 10
type: MeshGateway
---
mesh: default
name: edge-shop
spec:
  targetRef:
    kind: MeshGateway
    labels:
      kuma.io/display-name: edge
    sectionName: https-443
  to:
  - hostnames:
    - shop.example.com
    rules:
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            kuma.io/display-name: cart
          port: 8000
        filters:
        - type: URLRewrite
          urlRewrite:
            path:
              replacePrefixMatch: /
              type: ReplacePrefixMatch
        - requestMirror:
            backendRef:
              kind: MeshService
              labels:
                kuma.io/display-name: shop
              port: 8000
            percentage: "0.5"
          type: RequestMirror
      matches:
      - method: GET
        path:
          type: PathPrefix
          value: /cart
        queryParams:
        - name: a
          type: Exact
          value: b
    - default:
        filters:
        - requestRedirect:
            hostname: example.com
            scheme: https
            statusCode: 301
          type: RequestRedirect
      matches:
      - path:
          type: Exact
          value: /old
    targetRef:
      kind: Mesh
type: MeshHTTPRoute
---
mesh: default
name: edge
spec:
  rules:
  - default:
      local:
        http:
          requestRate:
            interval: 1s
            num: 5
  targetRef:
    kind: MeshGateway
    labels:
      kuma.io/display-name: edge
    sectionName: https-443
type: MeshRateLimit
---
mesh: default
name: edge-ledger
spec:
  targetRef:
    kind: MeshGateway
    labels:
      kuma.io/display-name: edge
  to:
  - rules:
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            kuma.io/display-name: ledger
          port: 8000
          weight: 1
    targetRef:
      kind: Mesh
type: MeshTCPRoute
---
mesh: default
name: edge-defaults
spec:
  targetRef:
    kind: MeshGateway
    labels:
      kuma.io/display-name: edge
  to:
  - default:
      idleTimeout: 1h
    targetRef:
      kind: Mesh
type: MeshTimeout
