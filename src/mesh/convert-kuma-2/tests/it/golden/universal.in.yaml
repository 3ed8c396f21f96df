type: Mesh
name: default
creationTime: "2024-01-01T00:00:00Z"
skipCreatingInitialPolicies: ["*"]
mtls:
  enabledBackend: ca
  backends:
  - {name: ca, type: provided, dpCert: {rotation: {expiration: 1w1d}}, conf: {cert: {secret: cert}, key: {secret: key}}}
metrics:
  enabledBackend: prometheus
  backends:
  - {name: prometheus, type: prometheus, conf: {tls: {mode: disabled}, aggregate: [{name: app, port: 81}], envoy: {usedOnly: true}}}
tracing: {backends: [{name: agent, type: datadog, sampling: 100.0, conf: {address: 192.0.2.9, port: 8126}}]}
logging: {defaultBackend: logs, backends: [{name: logs, type: tcp, format: "%START_TIME%", conf: {address: "192.0.2.9:514"}}]}
networking: {outbound: {passthrough: false}}
routing: {localityAwareLoadBalancing: true}
---
type: Dataplane
name: cart-1
networking:
  address: 192.0.2.1
  inbound: [{port: 80, servicePort: 81, tags: {kuma.io/service: cart, kuma.io/protocol: http, kuma.io/zone: east, version: "1.0"}}]
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001, reachableServices: [bank]}
---
type: Dataplane
name: shop-1
networking:
  address: 192.0.2.2
  gateway: {type: DELEGATED, tags: {kuma.io/service: shop}}
  outbound: [{port: 8080, tags: {kuma.io/service: cart, version: "1.0"}}]
---
type: ZoneIngress
name: ingress
networking: {address: 192.0.2.3, port: 10001, advertisedAddress: 198.51.100.1, advertisedPort: 443}
---
type: ExternalService
name: bank
tags: {kuma.io/service: bank, kuma.io/protocol: http}
networking: {address: "bank.example:443", tls: {enabled: true, caCert: {secret: bank}}}
---
type: TrafficTrace
name: cart
selectors: [{match: {kuma.io/service: cart}}]
conf: {backend: agent}
---
type: TrafficPermission
name: all
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: "*"}}]
---
type: TrafficLog
name: shop
sources: [{match: {kuma.io/service: shop}}]
destinations: [{match: {kuma.io/service: cart}}]
---
type: TrafficRoute
name: api
sources: [{match: {kuma.io/service: shop}}]
destinations: [{match: {kuma.io/service: cart}}]
conf:
  http:
  - match: {path: {prefix: /api/}, method: {exact: GET}, headers: {X-User: {prefix: a}}}
    modify: {path: {rewritePrefix: /}, requestHeaders: {add: [{name: X-A, value: b}], remove: [{name: x-c}]}}
    destination: {kuma.io/service: cart, version: "1.0"}
  destination: {kuma.io/service: "*"}
  loadBalancer: {ringHash: {hashFunction: MURMUR_HASH_2, minRingSize: "64"}}
---
type: Timeout
name: all
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: "*"}}]
conf: {connect_timeout: 5s, tcp: {idleTimeout: 1h}, http: {requestTimeout: 15s}, grpc: {streamIdleTimeout: 5m}}
---
type: Timeout
name: cart
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: cart}}]
conf: {connectTimeout: 1s}
---
type: Retry
name: all
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: "*"}}]
conf:
  http: {numRetries: 2, retryOn: [all_5xx, retriable_4xx], retriableStatusCodes: [429], retriableMethods: [GET]}
  grpc: {retryOn: [cancelled, deadline_exceeded]}
  tcp: {maxConnectAttempts: 3}
---
type: CircuitBreaker
name: all
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: "*"}}]
conf: {interval: 5s, thresholds: {maxRequests: 9}, detectors: {totalErrors: {}, standardDeviation: {factor: 1.9}}}
---
type: HealthCheck
name: cart
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: cart}}]
conf:
  interval: 10s
  http: {path: /health, requestHeadersToAdd: [{header: {key: Accept, value: text/plain}, append: false}]}
---
type: RateLimit
name: cart
sources: [{match: {kuma.io/service: shop}}]
destinations: [{match: {kuma.io/service: cart}}]
conf: {http: {requests: 5, interval: 10s, onRateLimit: {status: 423, headers: [{key: x-a, value: b, append: true}]}}}
---
type: FaultInjection
name: cart
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: cart, kuma.io/protocol: http}}]
conf: {abort: {httpStatus: 500, percentage: 0.5}, responseBandwidth: {limit: 50 mbps, percentage: 50}}
---
type: ProxyTemplate
name: cart
selectors: [{match: {kuma.io/service: cart}}]
conf:
  imports: [default-proxy]
  resources:
  - {name: a, version: v1, resource: '{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: a}'}
  modifications: [{cluster: {operation: patch, match: {name: bank}, value: "connectTimeout: 1s"}}]
---
type: MeshService
name: carts
spec: {selector: {dataplaneTags: {kuma.io/service: cart}}, ports: [{port: 80}]}
