type: Secret
mesh: default
name: tickets-tls
data: {{ certificate }}
---
type: MeshGateway
mesh: default
name: edge
spec:
  conf:
    listeners:
      - {name: https, port: 443, protocol: HTTPS, tls: {certificates: [{secret: tickets-tls}]}}
---
type: MeshHTTPRoute
mesh: default
name: tickets
spec:
  targetRef: {kind: MeshGateway, labels: {kuma.io/display-name: edge}}
  to:
    - targetRef: {kind: Mesh}
      hostnames: [tickets.example]
      rules:
        - matches: [{path: {type: PathPrefix, value: /}}]
          default:
            backendRefs: [{kind: MeshService, labels: {kuma.io/display-name: web}}]
