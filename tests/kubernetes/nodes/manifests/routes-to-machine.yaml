# One route of each origin to a service of the kind $KIND, which the cluster has as the object $OBJECT.
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {name: to-machine, namespace: kuma-system}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: $NAMESPACE}]
  to: [{group: kuma.io, kind: $KIND}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-machine, namespace: $NAMESPACE}
spec:
  parentRefs: [{name: edge}, {group: "", kind: Service, name: web}]
  rules:
    - matches: [{headers: [{name: case, value: HTTPRoute-$KIND}]}]
      backendRefs: [{group: kuma.io, kind: $KIND, namespace: kuma-system, name: $OBJECT, port: 8080}]
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata: {name: gateway-to-machine, namespace: kuma-system}
spec:
  targetRef: {kind: MeshGateway, labels: {kuma.io/display-name: edge.$NAMESPACE}}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{headers: [{name: case, value: MeshHTTPRoute-$KIND}]}]
          default: {backendRefs: [{kind: $KIND, labels: $LABELS, port: 8080}]}
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata: {name: sidecar-to-machine, namespace: kuma-system}
spec:
  to:
    - targetRef: {kind: MeshService, labels: {kuma.io/display-name: web, k8s.kuma.io/namespace: $NAMESPACE}, sectionName: http}
      rules:
        - matches: [{headers: [{name: case, value: MeshHTTPRoute-$KIND}]}]
          default: {backendRefs: [{kind: $KIND, labels: $LABELS, port: 8080}]}
