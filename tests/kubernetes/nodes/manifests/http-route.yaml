apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{group: "", kind: Service, name: web, sectionName: http}]
  rules:
    - matches: [{path: {value: /sleep}}]
      timeouts: {request: 1s}
      backendRefs: &web [{name: web, port: 80}]
    - matches: [{path: {value: /sleep}, method: POST}]
      timeouts: {request: 60s}
      backendRefs: *web
    - matches: [{path: {value: /sleep}, method: PUT}]
      timeouts: {request: 0s, backendRequest: 1s}
      backendRefs: *web
    - matches: [{path: {value: /sleep}, method: PATCH}]
      timeouts: {request: 0s}
      backendRefs: *web
    - matches: [{path: {value: /status}}]
      retry: {codes: [500], attempts: 3, backoff: 10ms}
      backendRefs: *web
    - matches: [{path: {value: /counted}}]
      filters: [{type: RequestMirror, requestMirror: {backendRef: {name: shadow, port: 80}, percent: 10}}]
      backendRefs: *web
    - matches: [{path: {value: /guarded}}]
      filters: [{type: ExtensionRef, extensionRef: {group: example.com, kind: Auth, name: missing}}]
      backendRefs: *web
    - matches: [{path: {value: /nowhere}}]
    - matches: [{path: {value: /header}}]
      filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-To, value: rule}]}}]
      backendRefs:
        - {name: web, port: 80}
        - name: shadow
          port: 80
          filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-To, value: backend}]}}]
    - matches: [{path: {value: /cors}}]
      filters: [{type: CORS, cors: {allowOrigins: ["https://*.example.com"], allowMethods: [PUT]}}]
      backendRefs: *web
    - matches: [{path: {value: /old}}]
      filters:
        - type: RequestRedirect
          requestRedirect: {scheme: https, path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}
    - backendRefs: *web
    - matches: [{path: {type: RegularExpression, value: "/v[0-9]"}}, {headers: [{name: Host, value: other}]}]
      backendRefs: [{name: shadow, port: 80}]
---
# Loses the tie with "web" by its name or its age. Its timeout must not apply.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web-a}
spec:
  parentRefs: [{group: "", kind: Service, name: web}]
  rules: [{timeouts: {request: 1ms}, backendRefs: [{name: shadow, port: 80}]}]
