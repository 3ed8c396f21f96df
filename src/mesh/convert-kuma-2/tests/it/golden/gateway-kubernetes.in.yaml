apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: {name: edge, namespace: shop}
spec: {replicas: 2, serviceType: ClusterIP, tags: {kuma.io/service: door}}
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: {name: edge-ports}
spec:
  selectors: [{match: {kuma.io/service: door}}]
  conf:
    listeners:
      - {port: 443, protocol: HTTPS, hostname: "*", tls: {mode: TERMINATE, certificates: [{secret: shop-tls}]}}
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata: {name: edge, namespace: kuma-system}
spec:
  targetRef: {kind: MeshGateway, name: edge-ports}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: PathPrefix, value: /cart}}]
          default: {backendRefs: [{kind: MeshService, name: cart_shop_svc_80}]}
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata: {name: from-door, namespace: kuma-system}
spec:
  from: [{targetRef: {kind: MeshService, name: door}, default: {action: Allow}}]
