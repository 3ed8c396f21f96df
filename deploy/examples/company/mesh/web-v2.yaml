# The permissions of the new version, on machines in east and in Pods in west.
type: MeshTrafficPermission
mesh: default
name: web-v2-to-db
spec:
  targetRef: {kind: Dataplane, labels: {kuma.io/workload: db}}
  rules:
    - default:
        allow:
          - spiffeID: {type: Exact, value: spiffe://default.east.mesh.local/workload/web-v2}
          - spiffeID: {type: Exact, value: spiffe://default.west.mesh.local/ns/tickets/sa/web-v2}
---
type: MeshTrafficPermission
mesh: default
name: web-v2-to-cache
spec:
  targetRef: {kind: Dataplane, labels: {kuma.io/workload: cache}}
  rules:
    - default:
        allow:
          - spiffeID: {type: Exact, value: spiffe://default.east.mesh.local/workload/web-v2}
          - spiffeID: {type: Exact, value: spiffe://default.west.mesh.local/ns/tickets/sa/web-v2}
---
type: MeshTrafficPermission
mesh: default
name: edge-to-web-v2
spec:
  targetRef: {kind: Dataplane, labels: {kuma.io/workload: web-v2}}
  rules:
    - default:
        allow:
          - spiffeID: {type: Exact, value: spiffe://default.east.mesh.local/workload/edge}
