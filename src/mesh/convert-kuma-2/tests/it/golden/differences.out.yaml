# --accept shared-identity: TrafficPermission default/a: sources[0]: these clients share the identity spiffe://default/ns/default/sa/default with b
# --accept shared-identity: TrafficPermission default/a: sources[1]: a SPIFFE ID does not have the tag kuma.io/zone, so the rule would apply to all instances of shop
- mesh: default
  name: a
  spec:
    rules:
    - default:
        allow:
        - spiffeID:
            type: Exact
            value: spiffe://default/ns/default/sa/default
        - spiffeID:
            type: Exact
            value: spiffe://default/workload/shop
    targetRef:
      kind: Dataplane
      labels:
        kuma.io/workload: cart
  type: MeshTrafficPermission
# --accept unknown-clients: TrafficPermission default/a: sources[0]: no Pod of the input has the tags {"kuma.io/service": "a_b_svc_80"}, so their service account is unknown
- mesh: default
  name: a
  spec:
    rules:
    - default:
        allow:
        - spiffeID:
            type: Exact
            value: spiffe://default/workload/shop
    targetRef:
      kind: Dataplane
      labels:
        kuma.io/workload: cart
  type: MeshTrafficPermission
# --accept mesh-wide-metrics: Mesh default: metrics.backends.conf: permissions no longer decide who may read metrics
- mesh: default
  name: a
  spec:
    provider:
      bundled:
        autogenerate:
          enabled: true
        insecureAllowSelfSigned: true
      type: Bundled
    selector:
      dataplane:
        matchLabels: {}
    spiffeID:
      path: /{{ .Workload }}
      trustDomain: default
  type: MeshIdentity
- mesh: default
  name: a
  spec:
    default:
      backends:
      - prometheus:
          tls:
            mode: ActiveMTLSBackend
        type: Prometheus
      sidecar:
        includeUnused: true
        profiles:
          appendProfiles:
          - name: All
  type: MeshMetric
- mesh: default
  name: all
  spec:
    rules:
    - default:
        allow:
        - spiffeID:
            type: Prefix
            value: spiffe://default/
  type: MeshTrafficPermission
# --accept external-service-access: ExternalService default/a: TrafficPermission default/a no longer decides who may call it
# --accept external-service-access: TrafficPermission default/a: destinations[0]: no longer applies to the external service a
- mesh: default
  name: a
  spec:
    endpoints:
    - address: a.example
      port: 1
    match:
      port: 1
      protocol: tcp
      type: HostnameGenerator
  type: MeshExternalService
# --accept no-constraints: Mesh default: constraints: only tokens now decide which proxies join a mesh
# --accept vault-intermediate-ca: Mesh default: mtls.backends.type: Vault no longer signs each certificate, so role and commonName have no effect
- mesh: default
  name: a
  spec:
    provider:
      extension:
        config:
          connection:
            server:
              address: https://vault.example
              auth:
                token:
                  secretRef:
                    kind: Secret
                    name: login
                  type: Secret
              tls:
                caCert:
                  secretRef:
                    kind: Secret
                    name: ca
                  type: Secret
          pki:
            certificateParameters:
              expiry: 48h
            mount: mesh
        name: vault
      type: Extension
    selector:
      dataplane:
        matchLabels: {}
    spiffeID:
      path: /{{ .Workload }}
      trustDomain: default
  type: MeshIdentity
# --accept policy-precedence: MeshTLS default/b: it took precedence over MeshTLS default/a, which now wins
- mesh: default
  name: a
  spec:
    rules:
    - default:
        mode: Permissive
    targetRef:
      kind: Dataplane
      labels:
        team: a
  type: MeshTLS
- mesh: default
  name: b
  spec:
    rules:
    - default:
        mode: Strict
    targetRef:
      kind: Dataplane
      labels:
        kuma.io/workload: cart
  type: MeshTLS
# --accept route-order: TrafficRoute default/a: conf.http[1]: now wins over item 0
- mesh: default
  name: a
  spec:
    to:
    - rules:
      - default:
          backendRefs:
          - kind: MeshService
            labels:
              kuma.io/display-name: shop
            port: 8000
            weight: 1
        matches:
        - path:
            type: PathPrefix
            value: /a
      - default:
          backendRefs:
          - kind: MeshService
            labels:
              kuma.io/display-name: ledger
            port: 8000
            weight: 1
        matches:
        - path:
            type: PathPrefix
            value: /a/b
      - default:
          backendRefs:
          - kind: MeshService
            labels:
              kuma.io/display-name: cart
            port: 8000
            weight: 1
        matches:
        - path:
            type: PathPrefix
            value: /
      targetRef:
        kind: MeshService
        labels:
          kuma.io/display-name: cart
  type: MeshHTTPRoute
# --accept gateways-as-sidecars: MeshTimeout default/a: spec.targetRef.proxyTypes: a gateway is now a proxy like any other
- mesh: default
  name: a
  spec:
    rules:
    - default:
        idleTimeout: 5s
    targetRef:
      kind: Mesh
  type: MeshTimeout
# --accept no-panic-threshold: HealthCheck default/a: conf.healthyPanicThreshold: a MeshHealthCheck cannot set the threshold 20
# --accept no-panic-threshold: MeshHealthCheck default/b: spec.to[0].default.healthyPanicThreshold: a MeshHealthCheck cannot set the threshold 30
- mesh: default
  name: a
  spec:
    to:
    - default:
        tcp: {}
      targetRef:
        kind: MeshService
        labels:
          kuma.io/display-name: cart
  type: MeshHealthCheck
- mesh: default
  name: b
  spec:
    to:
    - default:
        tcp: {}
      targetRef:
        kind: Mesh
  type: MeshHealthCheck
# --accept no-connection-limit: MeshGateway default/a: conf.listeners[0].resources: a Gateway has no limit of connections
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata:
    labels:
      kuma.io/mesh: default
    name: a
    namespace: b
  spec:
    gatewayClassName: kuma
    listeners:
    - name: http-80
      port: 80
      protocol: HTTP
