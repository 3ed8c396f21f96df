# TrafficPermission default/all: other permissions restrict it, so it now lists the workloads of the input: future services are not included
# MeshTimeout default/all: spec.targetRef.proxyTypes: the input has no delegated gateway, so the policy now applies to all proxies
# MeshHTTPRoute default/cart: spec.to[0].rules: has a new rule for all other requests, which would now get 404
apiVersion: kuma.io/v1alpha1
kind: Mesh
metadata:
  name: default
spec: {}
---
apiVersion: v1
data:
  value: YQ==
kind: Secret
metadata:
  labels:
    kuma.io/mesh: default
  name: default.ca-builtin-cert-ca
  namespace: kuma-system
type: system.kuma.io/secret
---
apiVersion: v1
data:
  value: YQ==
kind: Secret
metadata:
  labels:
    kuma.io/mesh: default
  name: default.ca-builtin-key-ca
  namespace: kuma-system
type: system.kuma.io/secret
---
apiVersion: kuma.io/v1alpha1
kind: MeshIdentity
metadata:
  labels:
    kuma.io/mesh: default
  name: ca-default
  namespace: kuma-system
spec:
  provider:
    bundled:
      ca:
        certificate:
          secretRef:
            kind: Secret
            name: default.ca-builtin-cert-ca
          type: Secret
        privateKey:
          secretRef:
            kind: Secret
            name: default.ca-builtin-key-ca
          type: Secret
      insecureAllowSelfSigned: true
    type: Bundled
  selector:
    dataplane:
      matchLabels: {}
  spiffeID:
    trustDomain: default
---
apiVersion: kuma.io/v1alpha1
kind: MeshOpenTelemetryBackend
metadata:
  labels:
    kuma.io/mesh: default
  name: all-meshtrace
  namespace: kuma-system
spec:
  endpoint:
    address: collector.example
    port: 4317
  protocol: grpc
---
apiVersion: kuma.io/v1alpha1
kind: MeshService
metadata:
  labels:
    kuma.io/mesh: default
  name: cart-v1
  namespace: shop
spec:
  ports:
  - appProtocol: http
    name: api
    port: 80
    targetPort: 8080
  selector:
    dataplaneLabels:
      matchLabels:
        app: cart
        k8s.kuma.io/namespace: shop
        version: v1
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata:
  labels:
    kuma.io/mesh: default
  name: cart
  namespace: kuma-system
spec:
  targetRef:
    kind: Dataplane
    labels:
      app: web
      k8s.kuma.io/namespace: shop
  to:
  - rules:
    - default:
        backendRefs:
        - kind: MeshService
          labels:
            k8s.kuma.io/namespace: shop
            kuma.io/display-name: cart-v1
          port: 80
          weight: 9
      matches:
      - path:
          type: RegularExpression
          value: /a+
    - default: {}
      matches:
      - path:
          type: RegularExpression
          value: .*
    targetRef:
      kind: MeshService
      labels:
        k8s.kuma.io/namespace: shop
        kuma.io/display-name: cart
      sectionName: api
---
apiVersion: kuma.io/v1alpha1
kind: MeshLoadBalancingStrategy
metadata:
  labels:
    kuma.io/mesh: default
  name: cart
  namespace: shop
spec:
  to:
  - default:
      hashPolicies:
      - header:
          name: x-user
        type: Header
      loadBalancer:
        maglev: {}
        type: Maglev
    targetRef:
      kind: MeshService
      labels:
        k8s.kuma.io/namespace: shop
        kuma.io/display-name: cart
---
apiVersion: kuma.io/v1alpha1
kind: MeshTLS
metadata:
  labels:
    kuma.io/mesh: default
  name: strict
  namespace: kuma-system
spec:
  rules:
  - default:
      mode: Strict
---
apiVersion: kuma.io/v1alpha1
kind: MeshTLS
metadata:
  labels:
    kuma.io/mesh: default
  name: zz-ca-default
  namespace: kuma-system
spec:
  rules:
  - default:
      mode: Permissive
---
apiVersion: kuma.io/v1alpha1
kind: MeshTimeout
metadata:
  labels:
    kuma.io/mesh: default
  name: all
  namespace: kuma-system
spec:
  targetRef:
    kind: Mesh
  to:
  - default:
      idleTimeout: 1h
    targetRef:
      kind: MeshService
      labels:
        k8s.kuma.io/namespace: shop
        kuma.io/display-name: cart
---
apiVersion: kuma.io/v1alpha1
kind: MeshTimeout
metadata:
  labels:
    kuma.io/mesh: default
  name: all-inbound
  namespace: kuma-system
spec:
  rules:
  - default:
      idleTimeout: 2h
  targetRef:
    kind: Mesh
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrace
metadata:
  labels:
    kuma.io/mesh: default
  name: all
  namespace: kuma-system
spec:
  default:
    backends:
    - openTelemetry:
        backendRef:
          kind: MeshOpenTelemetryBackend
          labels:
            kuma.io/display-name: all-meshtrace
      type: OpenTelemetry
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata:
  labels:
    kuma.io/mesh: default
  name: all-web
  namespace: kuma-system
spec:
  rules:
  - default:
      allow:
      - spiffeID:
          type: Prefix
          value: spiffe://default/
  targetRef:
    kind: Dataplane
    labels:
      app: web
      k8s.kuma.io/namespace: shop
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata:
  labels:
    kuma.io/mesh: default
  name: cart
  namespace: shop
spec:
  rules:
  - default:
      allow:
      - spiffeID:
          type: Exact
          value: spiffe://default/ns/shop/sa/web
      allowWithShadowDeny:
      - spiffeID:
          type: Prefix
          value: spiffe://default/ns/test/
  targetRef:
    kind: Dataplane
    labels:
      app: cart
      k8s.kuma.io/namespace: shop
    sectionName: http
