type: Dataplane
name: edge-1
networking: {address: 192.0.2.9, gateway: {type: BUILTIN, tags: {kuma.io/service: door}}}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: door}}]
conf:
  listeners:
    - {port: 80, protocol: HTTP, tags: {port: plain}}
    - {port: 443, protocol: HTTPS, tags: {port: secure}, tls: {mode: TERMINATE, certificates: [{inlineString: pem}]}}
    - {port: 5432, protocol: TCP, resources: {connection_limit: 10}}
---
type: MeshGatewayRoute
name: edge-shop
selectors: [{match: {kuma.io/service: door, port: secure}}]
conf:
  http:
    hostnames: [shop.example.com]
    rules:
      - matches: [{path: {match: PREFIX, value: /cart/}, method: GET, query_parameters: [{name: a, value: b}]}]
        filters:
          - rewrite: {replacePrefixMatch: /}
          - mirror: {percentage: 0.5, backend: {destination: {kuma.io/service: shop}}}
        backends: [{destination: {kuma.io/service: cart}}]
      - matches: [{path: {value: /old}}]
        filters: [{redirect: {scheme: https, hostname: example.com, status_code: 301}}]
---
type: MeshGatewayRoute
name: edge-ledger
selectors: [{match: {kuma.io/service: door}}]
conf: {tcp: {rules: [{backends: [{weight: 1, destination: {kuma.io/service: ledger}}]}]}}
---
type: MeshRateLimit
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge, tags: {port: secure}}
  to: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 5, interval: 1s}}}}}]
---
type: MeshTimeout
name: edge-defaults
spec:
  targetRef: {kind: Mesh, proxyTypes: [Gateway]}
  from: [{targetRef: {kind: Mesh}, default: {idleTimeout: 5m}}]
  to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1h}}]
