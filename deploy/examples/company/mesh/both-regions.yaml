type: MeshMultiZoneService
mesh: default
name: tickets
spec:
  selector:
    meshService:
      matchLabels: {kuma.io/display-name: web-v2}
  ports:
    - {port: 3000, appProtocol: http}
---
# Without this policy, the gateway would call west only when east fails.
type: MeshLoadBalancingStrategy
mesh: default
name: tickets
spec:
  to:
    - targetRef: {kind: MeshMultiZoneService, labels: {kuma.io/display-name: tickets}}
      default:
        localityAwareness: {disabled: true}
