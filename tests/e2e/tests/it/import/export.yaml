# Product: Kuma, Version: 3.0.0, Hostname: west, ClusterId: the-cluster, InstanceId: west-1234
---
type: Mesh
name: default
creationTime: "2026-01-02T03:04:05Z"
skipCreatingInitialPolicies: ["*"]
---
{type: Secret, mesh: default, name: dataplane-token-signing-key-default-1, data: SIGNING_KEY}
---
{type: Secret, mesh: default, name: identity-private-key, data: CA_KEY}
---
{type: Secret, mesh: default, name: identity-root-ca, data: CA_CERTIFICATE}
---
type: Dataplane
mesh: default
name: orders-1
labels: {kuma.io/env: universal, kuma.io/origin: zone, kuma.io/workload: orders, kuma.io/zone: default, tier: gold, version: v1}
networking: {address: 10.0.0.1, inbound: [{port: 8080, protocol: http}],
  outbound: [{port: 20001, backendRef: {kind: MeshService, labels: {kuma.io/zone: east, kuma.io/display-name: stock}, port: 80}}]}
---
type: Dataplane
mesh: default
name: edge
labels: {kuma.io/listener-zoneingress: enabled, kuma.io/origin: zone, kuma.io/workload: edge, tier: gold}
networking: {address: 10.0.0.2, listeners: [{type: ZoneIngress, address: 10.0.0.2, port: 10001}]}
---
type: DataplaneInsight
mesh: default
name: orders-1
metadata:
  dataplane.resource: >-
    {"type": "Dataplane", "mesh": "default", "name": "orders-1", "labels": {"kuma.io/workload": "orders", "tier": "gold", "version": "v1"},
    "networking": {"address": "10.0.0.1", "inbound": [{"port": 8080, "protocol": "http"}]}}
subscriptions: [{id: one, controlPlaneInstanceId: west-1234, connectTime: "2026-01-02T03:04:05Z"}]
---
type: MeshCircuitBreaker
mesh: default
name: all
spec: {to: [{targetRef: {kind: Mesh}, default: {connectionLimits: {maxRetries: 3}}}]}
---
type: MeshIdentity
mesh: default
name: identity
spec:
  selector: {dataplane: {matchLabels: {tier: gold}}}
  provider: {type: Bundled, bundled: {autogenerate: {enabled: true}, insecureAllowSelfSigned: true}}
---
type: MeshService
mesh: default
name: orders
labels: {kuma.io/managed-by: meshservice-generator, kuma.io/origin: zone, kuma.io/zone: default}
spec:
  selector: {dataplaneLabels: {matchLabels: {kuma.io/workload: orders}}}
  ports: [{name: "8080", port: 8080, targetPort: 8080, appProtocol: http}]
status: {vips: [{ip: 241.0.0.77}]}
---
type: MeshService
mesh: default
name: stock-wf4d6x55xd5c49z8
labels: {kuma.io/display-name: stock, kuma.io/origin: global, kuma.io/zone: east}
spec: {ports: [{port: 80, targetPort: 80, appProtocol: tcp}], selector: {}}
---
{type: ServiceInsight, mesh: default, name: all-services-default}
---
{type: Workload, mesh: default, name: orders, spec: {}, status: {dataplaneProxies: {total: 1}}}
---
{type: Zone, name: default}
---
{type: GlobalSecret, name: user-token-signing-key-1, data: SIGNING_KEY}
