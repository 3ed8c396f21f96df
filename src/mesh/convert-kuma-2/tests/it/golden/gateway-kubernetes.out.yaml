# MeshGatewayInstance default/edge.shop: spec.replicas: is left out: set it in the Deployment of the Gateway
# MeshGateway default/edge-ports: conf.listeners: create a Secret "shop-tls" of the type kubernetes.io/tls in the namespace shop
# MeshGateway default/edge-ports: becomes a Gateway with a new Service and address; Gateway API routes in the namespace shop can attach to it
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  annotations:
    gateways.kuma.io/service-type: ClusterIP
  labels:
    kuma.io/mesh: default
  name: edge
  namespace: shop
spec:
  gatewayClassName: kuma
  listeners:
  - name: https-443
    port: 443
    protocol: HTTPS
    tls:
      certificateRefs:
      - name: shop-tls
      mode: Terminate
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata:
  labels:
    kuma.io/mesh: default
  name: edge
  namespace: kuma-system
spec:
  targetRef:
    kind: MeshGateway
    labels:
      kuma.io/display-name: edge.shop
  to:
  - rules:
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            k8s.kuma.io/namespace: shop
            kuma.io/display-name: cart
          port: 80
      matches:
      - path:
          type: PathPrefix
          value: /cart
    targetRef:
      kind: Mesh
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata:
  labels:
    kuma.io/mesh: default
  name: from-door
  namespace: kuma-system
spec:
  rules:
  - default:
      allow:
      - spiffeID:
          type: Exact
          value: spiffe://default/ns/shop/sa/edge-kuma
