apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {selector: {app: web}, ports: [{name: api, port: 80, targetPort: 8080, appProtocol: http}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web, version: v1}}
    spec: {serviceAccountName: web, containers: [{ports: [{name: http, containerPort: 8080}]}]}
---
apiVersion: v1
kind: Service
metadata: {name: cart, namespace: shop}
spec: {selector: {app: cart}, ports: [{name: api, port: 80, targetPort: 8080, appProtocol: http}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart, namespace: shop}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart, version: v1}}
    spec: {serviceAccountName: cart, containers: [{ports: [{name: http, containerPort: 8080}]}]}
---
apiVersion: kuma.io/v1alpha1
kind: Mesh
metadata: {name: default}
spec: {mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin, mode: PERMISSIVE}]}}
---
apiVersion: v1
kind: Secret
type: system.kuma.io/secret
metadata: {name: default.ca-builtin-cert-ca, namespace: kuma-system, labels: {kuma.io/mesh: default}}
data: {value: YQ==}
---
apiVersion: v1
kind: Secret
type: system.kuma.io/secret
metadata: {name: default.ca-builtin-key-ca, namespace: kuma-system, labels: {kuma.io/mesh: default}}
data: {value: YQ==}
---
apiVersion: kuma.io/v1alpha1
kind: MeshTLS
metadata: {name: strict, namespace: kuma-system}
spec: {from: [{targetRef: {kind: Mesh}, default: {mode: Strict}}]}
---
apiVersion: kuma.io/v1alpha1
kind: TrafficPermission
metadata: {name: all}
spec:
  sources: [{match: {kuma.io/service: "*"}}]
  destinations: [{match: {kuma.io/service: "*"}}]
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata: {name: cart, namespace: shop}
spec:
  targetRef: {kind: MeshService, name: cart_shop_svc_80}
  from:
  - {targetRef: {kind: MeshService, name: web_shop_svc_80}, default: {action: Allow}}
  - {targetRef: {kind: MeshSubset, tags: {k8s.kuma.io/namespace: test}}, default: {action: AllowWithShadowDeny}}
---
apiVersion: kuma.io/v1alpha1
kind: MeshTimeout
metadata: {name: all, namespace: kuma-system}
spec:
  targetRef: {kind: Mesh, proxyTypes: [Sidecar]}
  from: [{targetRef: {kind: Mesh}, default: {idleTimeout: 2h}}]
  to: [{targetRef: {kind: MeshService, name: cart, namespace: shop}, default: {idleTimeout: 1h}}]
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata: {name: cart, namespace: kuma-system}
spec:
  targetRef: {kind: MeshService, name: web_shop_svc_80}
  to:
  - targetRef: {kind: MeshService, name: cart_shop_svc_80}
    rules:
    - matches: [{path: {type: RegularExpression, value: /a+}}]
      default: {backendRefs: [{kind: MeshServiceSubset, name: cart_shop_svc_80, tags: {version: v1}, weight: 9}]}
---
apiVersion: kuma.io/v1alpha1
kind: MeshLoadBalancingStrategy
metadata: {name: cart, namespace: shop}
spec:
  to:
  - targetRef: {kind: MeshService, name: cart}
    default: {loadBalancer: {type: Maglev, maglev: {hashPolicies: [{type: Header, header: {name: x-user}}]}}}
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrace
metadata: {name: all, namespace: kuma-system}
spec: {default: {backends: [{openTelemetry: {endpoint: "collector.example:4317"}}]}}
