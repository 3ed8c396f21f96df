apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{name: edge, namespace: $NAMESPACE-edge}]
  rules:
    - backendRefs: &web [{name: web, port: 80}]
    - matches: [{headers: [{name: case, value: headless}]}]
      backendRefs: [{name: peers, port: 8080}]
    - matches: [{headers: [{name: case, value: checked}]}]
      filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, port: 80}}}]
      backendRefs: *web
    - matches: [{headers: [{name: case, value: unchecked}]}]
      filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: typo, port: 80}}}]
      backendRefs: *web
---
apiVersion: v1
kind: Service
metadata: {name: peers}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 8080}]}
