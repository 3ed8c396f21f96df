# What many meshes of Kuma 2.x have: telemetry in the Mesh, permissions with `from`, a canary, and a filter of their own.
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
metrics:
  enabledBackend: scraped
  backends: [{name: scraped, type: prometheus, conf: {port: 9670, path: /stats, skipMTLS: true}}]
tracing:
  defaultBackend: collector
  backends: [{name: collector, type: zipkin, sampling: 2.5, conf: {url: "http://zipkin.example:9411/api/v2/spans"}}]
logging:
  defaultBackend: console
  backends:
  - {name: unused, type: tcp, conf: {address: "syslog.example:514"}}
  - {name: console, type: file, conf: {path: /dev/stderr}}
---
{type: TrafficTrace, mesh: default, name: everything, selectors: [{match: {kuma.io/service: "*"}}]}
---
type: TrafficLog
mesh: default
name: everything
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: "*"}}]
---
type: MeshTrafficPermission
mesh: default
name: to-cart
spec:
  targetRef: {kind: MeshService, name: cart}
  from:
  - {targetRef: {kind: MeshService, name: shop}, default: {action: Allow}}
  - {targetRef: {kind: MeshService, name: ledger}, default: {action: Deny}}
---
type: TrafficRoute
mesh: default
name: new-ledger
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: ledger}}]
conf:
  split:
  - {weight: 80, destination: {kuma.io/service: ledger, track: stable}}
  - {weight: 20, destination: {kuma.io/service: ledger, track: next}}
---
type: ProxyTemplate
mesh: default
name: authorize
selectors: [{match: {kuma.io/service: ledger}}]
conf:
  imports: [default-proxy]
  modifications:
  - httpFilter:
      operation: addBefore
      match: {name: envoy.filters.http.router, origin: inbound}
      value: |
        name: envoy.filters.http.ext_authz
        typedConfig:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
          grpcService: {googleGrpc: {targetUri: "127.0.0.1:9191", statPrefix: authorizer}}
