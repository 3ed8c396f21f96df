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
            backendRefs: [{kind: MeshMultiZoneService, labels: {kuma.io/display-name: tickets}, port: 3000}]
