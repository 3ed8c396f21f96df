# Policies that together set every field. The test changes one value at a time: a number or the first digit of a text grows by one.
forOthers:
  skipTcpPorts: accepts TCP ports in the checks of the control plane
  jwksUri: the control plane fetches the keys
  caCert: the control plane fetches the keys
  jwtRules.refreshInterval: the control plane fetches the keys

withoutExample:
  # They have no content.
  - MeshLoadBalancingStrategy.to.default.loadBalancer.random
  - MeshLoadBalancingStrategy.to.default.loadBalancer.roundRobin
  # Validation refuses them.
  - MeshCircuitBreaker.rules.default.outlierDetection.slowResponseThreshold
  - MeshTrafficPermission.rules.default.allow.includePlaintext
  - MeshTrafficPermission.rules.default.allowWithShadowDeny.includePlaintext

resources:
  - {type: Dataplane, name: edge, labels: {gateways.kuma.io/name: edge}, spec: {networking: {address: 10.0.3.1}}}
  - {type: MeshGateway, name: edge, spec: {conf: {listeners: [{port: 80, protocol: HTTP}, {port: 90, protocol: TLS, tls: {mode: PASSTHROUGH}}]}}}
  - {type: Secret, name: users1, spec: {data: YW5uOntTSEF9VzZwaDVNbTVQejhHZ2lVTGJQZ3pHMzdtajlnPQo=}}
  - {type: MeshOpenTelemetryBackend, name: otel, spec: {endpoint: {address: 192.0.2.1, port: 4317}}}
  - type: MeshService
    name: plain1
    labels: {kuma.io/display-name: plain1, kuma.io/zone: east}
    spec: {selector: {}, ports: [{port: 80, name: http, targetPort: 80, appProtocol: http}], instancesWithoutSidecar: [192.0.2.2]}
  - type: MeshMultiZoneService
    name: both
    labels: {kuma.io/display-name: both}
    spec: {selector: {meshService: {matchLabels: {}}}, ports: [{port: 80, name: http, appProtocol: http}]}
    status:
      vips: [{ip: 243.0.0.1}]
      meshServices: [{mesh: m, zone: east, name: api1}, {mesh: m, zone: west1, name: api1}, {mesh: m, zone: north, name: api1}]
  - type: MeshService
    name: api1-west
    labels: {kuma.io/display-name: api1, kuma.io/zone: west1, kuma.io/origin: global}
    spec: &remoteSpec {selector: {}, ports: [{port: 80, name: http, targetPort: 80, appProtocol: http}], state: Available}
  - {type: MeshService, name: api1-north, labels: {kuma.io/display-name: api1, kuma.io/zone: north, kuma.io/origin: global}, spec: *remoteSpec}
  - {type: MeshZoneAddress, name: west, labels: {kuma.io/zone: west1, kuma.io/origin: global}, spec: {address: 192.0.2.3, port: 10001}}
  - {type: MeshZoneAddress, name: north, labels: {kuma.io/zone: north, kuma.io/origin: global}, spec: {address: 192.0.2.4, port: 10001}}

parts:
  - &all [tcp, http, http2, grpc]
  - &api {kind: MeshService, labels: {kuma.io/display-name: api1, kuma.io/zone: east}}
  - &both {kind: MeshMultiZoneService, labels: {kuma.io/display-name: both}}
  - &web {kind: Dataplane, labels: {app: web}}
  - &edge {kind: MeshGateway, labels: {kuma.io/display-name: edge}}
  - &mesh {kind: Mesh}
  - &otel {kind: MeshOpenTelemetryBackend, labels: {kuma.io/display-name: otel}}
  - &callers [{spiffeID: {type: Prefix, value: "spiffe://m.east.mesh.local/w1"}, sni: {type: Exact, value: sni.a1}}]
  - &headers {add: [{name: a1, value: v1}], set: [{name: b1, value: v1}]}
  - &modifier {add: [{name: a1, value: v1}], set: [{name: b1, value: v1}], remove: [c1]}
  - &rate {num: 5, interval: 1s}
  - &backend {kind: MeshService, labels: {kuma.io/display-name: api1, kuma.io/zone: east}, port: 80, weight: 1}
  - &otherBackend {kind: MeshService, labels: {kuma.io/display-name: api2}, sectionName: http, weight: 1}
  - &onlyBackend {kind: MeshService, labels: {kuma.io/display-name: api2}, sectionName: http}
  - &ca |
    -----BEGIN CERTIFICATE-----
    MIH+MIGxoAMCAQICFGF3K901Ng6FGZdl3XJsjQHpGYxWMAUGAytlcDANMQswCQYD
    VQQDDAJjYTAgFw0yNzAxMDkxNjE5NDNaGA8yMTA5MDIyODE2MTk0M1owDTELMAkG
    A1UEAwwCY2EwKjAFBgMrZXADIQA9fRWH5RFxqAG8XjVntGPt8tFxLbIjhsa4ZuZK
    zi0yBKMhMB8wHQYDVR0OBBYEFD69OA839qWKenICNUcOhKRG2OosMAUGAytlcANB
    AG23DxpgTU0U3odXRbu6RxGNzWOkCqRfRhqXjnufrbhm8ZcMaIuUBVzV7vPjfi7Q
    rTKLpYkRoJ3NNKVQ3fB4gAE=
    -----END CERTIFICATE-----
  - &grpcAuthorizer {protocol: GRPC, localPort: 9000, failOpen: true, timeout: 1s, forwardBody: {maxSize: 10}, grpc: {allowedHeaders: [a1], protectedHeaders: [b1]}}
  - &httpAuthorizer {protocol: HTTP, localPort: 9000, http: {path: /a1, allowedHeaders: [a1], allowedResponseHeaders: [b1]}}

policies:
  - kind: MeshTimeout
    protocols: *all
    spec:
      targetRef: *web
      to:
        - targetRef: *api
          default: &timeouts
            connectionTimeout: 1s
            idleTimeout: 1s
            http: {requestTimeout: 1s, streamIdleTimeout: 5s, maxStreamDuration: 1s, maxConnectionDuration: 1s, requestHeadersTimeout: 1s}
  - {kind: MeshTimeout, protocols: *all, spec: {targetRef: *web, rules: [{default: *timeouts}]}}
  - {kind: MeshTimeout, spec: {targetRef: *web, rules: [{matches: *callers, default: {http: {requestTimeout: 1s}}}]}}

  - kind: MeshRetry
    protocols: *all
    spec:
      to:
        - targetRef: *api
          default:
            tcp: {maxConnectAttempt: 2}
            http:
              numRetries: 2
              perTryTimeout: 1s
              backOff: &backOff {baseInterval: 1s, maxInterval: 5s}
              rateLimitedBackOff: &limited {maxInterval: 1s, resetHeaders: [{name: a1, format: Seconds}]}
              retryOn: ["403"]
              retriableResponseHeaders: &matched [{name: a1, type: Prefix, value: v1}]
              retriableRequestHeaders: *matched
              hostSelectionMaxAttempts: 2
              hostSelection:
                - {predicate: OmitHostsWithTags, tags: {a: v1}, updateFrequency: 1}
                - {predicate: OmitPreviousPriorities, tags: {a: v1}, updateFrequency: 1}
            grpc: {numRetries: 2, perTryTimeout: 1s, backOff: *backOff, rateLimitedBackOff: *limited, retryOn: [Internal]}

  - kind: MeshHealthCheck
    protocols: *all
    spec:
      to:
        - targetRef: *api
          default:
            interval: 1s
            timeout: 1s
            unhealthyThreshold: 1
            healthyThreshold: 1
            initialJitter: 1s
            intervalJitter: 1s
            intervalJitterPercent: 1
            failTrafficOnPanic: true
            eventLogPath: /tmp/log1
            alwaysLogHealthCheckFailures: true
            noTrafficInterval: 1s
            reuseConnection: true
            tcp: {disabled: false, send: a1, receive: [a1]}
            http: {disabled: false, path: /a1, requestHeadersToAdd: *headers, expectedStatuses: [200]}
            grpc: {disabled: false, serviceName: a1, authority: a1}

  - kind: MeshCircuitBreaker
    protocols: *all
    spec:
      targetRef: *web
      to:
        - targetRef: *api
          default:
            connectionLimits: &limits {maxConnections: 1, maxConnectionPools: 1, maxPendingRequests: 1, maxRetries: 1, maxRequests: 1}
            outlierDetection: &outliers
              disabled: false
              interval: 1s
              baseEjectionTime: 1s
              maxEjectionPercent: 1
              splitExternalAndLocalErrors: true
              healthyPanicThreshold: 1
              detectors:
                totalFailures: {consecutive: 1}
                gatewayFailures: {consecutive: 1}
                localOriginFailures: {consecutive: 1}
                successRate: {minimumHosts: 1, requestVolume: 1, standardDeviationFactor: 1}
                failurePercentage: {minimumHosts: 1, requestVolume: 1, threshold: 1}
  - {kind: MeshCircuitBreaker, spec: {to: [{targetRef: *api, default: {outlierDetection: {slowResponseThreshold: 1s, detectors: {totalFailures: {consecutive: 1}}}}}]}}
  - {kind: MeshCircuitBreaker, spec: {targetRef: *web, rules: [{default: {connectionLimits: *limits, outlierDetection: *outliers}}]}}

  - kind: MeshRateLimit
    protocols: *all
    spec:
      targetRef: *web
      rules:
        - default: &rateLimits
            local:
              http: {disabled: false, requestRate: *rate, onRateLimit: {status: 503, headers: *headers}}
              tcp: {disabled: false, connectionRate: *rate}
  - {kind: MeshRateLimit, spec: {targetRef: *web, rules: [{matches: *callers, default: {local: {http: {requestRate: *rate}}}}]}}
  - {kind: MeshRateLimit, spec: {to: [{targetRef: *mesh, default: *rateLimits}]}}

  - kind: MeshFaultInjection
    protocols: *all
    spec:
      targetRef: *web
      rules:
        - default: &faults
            http:
              - abort: {httpStatus: 500, percentage: 1}
                delay: {value: 1s, percentage: 1}
                responseBandwidth: {limit: 1Mbps, percentage: 1}
  - {kind: MeshFaultInjection, spec: {targetRef: *web, rules: [{matches: *callers, default: *faults}]}}
  - {kind: MeshFaultInjection, spec: {to: [{targetRef: *mesh, default: *faults}]}}

  - kind: MeshLoadBalancingStrategy
    protocols: *all
    spec:
      to:
        - targetRef: *api
          default:
            loadBalancer:
              type: RingHash
              ringHash: {hashFunction: XXHash, minRingSize: 10, maxRingSize: 20}
              maglev: &maglev {tableSize: 2}
              leastRequest: &least {choiceCount: 2, activeRequestBias: 1}
            hashPolicies:
              - {type: Connection, connection: {sourceIP: true}, terminal: true, header: {name: a1}}
  - kind: MeshLoadBalancingStrategy
    spec:
      to:
        - targetRef: *api
          default:
            loadBalancer: {type: Maglev, maglev: *maglev}
            hashPolicies:
              - {type: Header, header: {name: a1}}
              - {type: Cookie, cookie: {name: a1, ttl: 1s, path: /a1}}
              - {type: QueryParameter, queryParameter: {name: a1}}
              - {type: FilterState, filterState: {key: a1}}
  - kind: MeshLoadBalancingStrategy
    spec:
      to:
        - targetRef: *both
          default:
            loadBalancer: {type: LeastRequest, leastRequest: *least}
            warmUp: 1s
            localityAwareness:
              disabled: false
              localZone: {affinityTags: [{key: kuma.io/zone, weight: 5}]}
              crossZone:
                failoverThreshold: {percentage: 10}
                failover: [{from: {zones: [east]}, to: {type: Only, zones: [west1]}}]

  - {kind: MeshDrain, spec: {default: {service: both, zone: east, percent: 10}}}
  - kind: MeshDrain
    beside: [{type: MeshDrain, name: later1, spec: {default: {zone: west1}}}, {type: MeshDrain, name: later2, spec: {default: {zone: north}}}]
    spec: {default: {zone: east, lost: true}}
  - {kind: MeshDrain, spec: {default: {labels: {app: api1}}}}

  - kind: MeshAccessLog
    protocols: [tcp, http]
    spec:
      targetRef: *web
      to:
        - targetRef: *api
          default: &logs
            backends:
              - {type: File, file: {path: /tmp/a1, format: &plain {type: Plain, plain: a1, omitEmptyValues: true}}}
              - {type: File, file: {path: /tmp/b1, format: &json {type: Json, json: [{key: a1, value: v1}]}}}
              - {type: Tcp, tcp: {address: "192.0.2.1:1", format: *plain}, file: {path: /tmp/a1}}
              - {type: Tcp, tcp: {address: "192.0.2.1:2", format: *json}}
              - {type: OpenTelemetry, openTelemetry: {backendRef: *otel, attributes: [{key: a1, value: v1}], body: a1}}
  - {kind: MeshAccessLog, spec: {targetRef: *web, rules: [{matches: *callers, default: *logs}]}}

  - kind: MeshTrace
    spec:
      default:
        backends: [{type: Zipkin, zipkin: {url: "http://a1.test/x", apiVersion: httpJson, sharedSpanContext: true, traceId128bit: true}}]
        sampling: {client: 1, overall: 1, random: 1}
        tags: [{name: a1, literal: v1}, {name: b1, header: {name: a1, default: v1}}]
  - {kind: MeshTrace, spec: {default: {backends: [{type: OpenTelemetry, openTelemetry: {backendRef: *otel}}]}}}
  - {kind: MeshTrace, spec: {default: {backends: [{type: Datadog, datadog: {url: "http://a1.test:80", splitService: true}}]}}}

  - kind: MeshMetric
    spec:
      default:
        applications: [{name: a1, address: 127.0.0.1, port: 1, path: /a1}]
        backends:
          - {type: Prometheus, prometheus: {clientId: a1, path: /a1, port: 5670, tls: {mode: ActiveMTLSBackend}}}
          - {type: OpenTelemetry, openTelemetry: {backendRef: *otel, refreshInterval: 10s}}
        sidecar:
          includeUnused: true
          profiles: {appendProfiles: [{name: Basic}], include: [{type: Exact, match: a1}], exclude: [{type: Exact, match: b1}]}

  - {kind: MeshPassthrough, spec: {default: {passthroughMode: Matched, appendMatch: [{type: IP, value: 192.0.2.1, port: 1, protocol: tls}]}}}
  - {kind: MeshScope, spec: {default: {mode: Matched, refs: [{kind: MeshService, labels: {kuma.io/display-name: api1}, port: 80}]}}}
  - kind: MeshTLS
    spec: {rules: [{default: {mode: Strict, tlsVersion: {min: TLS12, max: TLS12}, tlsCiphers: [ECDHE-RSA-AES256-GCM-SHA384]}}]}

  - kind: MeshTrafficPermission
    spec:
      targetRef: *web
      rules:
        - default:
            deny: &entries
              - {spiffeID: {type: Prefix, value: "spiffe://m.east.mesh.local/w1"}, sni: {type: Exact, value: sni.a1}, method: GET}
              - {path: {type: Prefix, value: /a1}}
              - {grpc: {service: a1.S, method: M1}, jwt: {issuer: a1, claims: {a: v1}}}
  - kind: MeshTrafficPermission
    beside: [{type: MeshTLS, name: open, spec: {rules: [{default: {mode: Permissive}}]}}]
    spec: {targetRef: *web, rules: [{default: {deny: [{method: GET, includePlaintext: true}]}}]}
  - {kind: MeshTrafficPermission, spec: {targetRef: *web, rules: [{default: {allow: *entries}}]}}
  - {kind: MeshTrafficPermission, spec: {targetRef: *web, rules: [{default: {allowWithShadowDeny: *entries}}]}}

  - kind: MeshRequestAuthentication
    spec:
      skipTcpPorts: true
      rules:
        - default:
            allowMissing: true
            jwtRules:
              - issuer: a1
                audiences: [a1]
                forwardOriginalToken: true
                outputClaimToHeaders: [{claim: a1, header: a1}]
                jwks: '{"keys": [{"kid": "k1", "kty": "EC", "crv": "P-256", "x": "axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY", "y": "T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU"}]}'
              - {issuer: "https://b1.test", audiences: [a1], jwksUri: "https://b1.test/keys", caCert: *ca, refreshInterval: 10m}
  - {kind: MeshExternalAuthorization, spec: {skipTcpPorts: true, rules: [{default: *grpcAuthorizer}, {default: *httpAuthorizer}]}}

  - {kind: MeshTCPRoute, protocols: *all, spec: {to: [{targetRef: *api, rules: [{default: {backendRefs: [*backend, *otherBackend]}}]}]}}
  - {kind: MeshTCPRoute, spec: {targetRef: *edge, to: [{targetRef: *mesh, hostnames: [a1.test], rules: [{default: {backendRefs: [*onlyBackend]}}]}]}}

  - kind: MeshHTTPRoute
    protocols: *all
    spec:
      to:
        - targetRef: *api
          rules:
            - matches:
                - path: {type: PathPrefix, value: /a1}
                  method: GET
                  headers: *matched
                  queryParams: [{type: Exact, name: a1, value: v1}]
              default:
                backendRefs:
                  - *backend
                  - {kind: MeshService, labels: {kuma.io/display-name: api2}, sectionName: http, requestHeaderModifier: *modifier, responseHeaderModifier: *modifier}
                timeouts: {request: 5s, backendRequest: 1s}
                retry: {attempts: 1, backoff: 1s, codes: [502]}
                cors: {allowCredentials: true, allowHeaders: [a1], allowMethods: [GET], allowOrigins: ["https://a1.test"], exposeHeaders: [a1], maxAge: 1}
                filters:
                  - {type: RequestHeaderModifier, requestHeaderModifier: *modifier, urlRewrite: {hostname: a1.test}}
                  - {type: ResponseHeaderModifier, responseHeaderModifier: *modifier}
                  - {type: RequestMirror, requestMirror: {backendRef: *otherBackend, percentage: 1}}
                  - {type: URLRewrite, urlRewrite: {hostname: a1.test, hostToBackendHostname: false, path: &prefix {type: ReplacePrefixMatch, replacePrefixMatch: /b1, replaceFullPath: /c1}}}
            - matches: [{path: {type: PathPrefix, value: /r1}}]
              default: {filters: [{type: RequestRedirect, requestRedirect: {scheme: https, hostname: a1.test, port: 1, statusCode: 302, path: *prefix}}]}
  - kind: MeshHTTPRoute
    spec:
      targetRef: *edge
      to:
        - targetRef: *mesh
          hostnames: [a1.test]
          default:
            allowedAddresses: [10.0.0.0/8]
            deniedAddresses: [10.1.0.0/16]
            basicAuth: {secret: users1}
            clientRateLimit: *rate
            compress: true
            errorPages: &pages [{statuses: [502], body: a1, contentType: text/a1}]
            externalAuth: *grpcAuthorizer
            maxBodySize: 10
          rules:
            - matches: [{path: {type: RegularExpression, value: /a1}}]
              default:
                backendRefs: [{kind: MeshService, labels: {kuma.io/display-name: plain1}, port: 80, tls: {hostname: a1.test, subjectAltNames: [b1.test], caCertificates: *ca}}]
                filters: [{type: URLRewrite, urlRewrite: {path: &regex {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: a1, substitution: /b1}}}}]
            - matches: [{path: {type: PathPrefix, value: /b1}}]
              default: {filters: [{type: RequestRedirect, requestRedirect: {path: *regex}}]}
            - matches: [{path: {type: PathPrefix, value: /c1}}]
              default: {directResponse: {status: 200, body: a1, contentType: text/a1}}
        - {targetRef: *mesh, hostnames: [b1.test], default: {externalAuth: *httpAuthorizer}, rules: [{matches: [{}], default: {backendRefs: [*onlyBackend]}}]}
  - kind: MeshHTTPRoute
    spec:
      targetRef: *edge
      to:
        - targetRef: *mesh
          rules:
            - matches: [{path: {type: PathPrefix, value: /a1}}]
              default:
                backendRefs: [*onlyBackend]
                allowedAddresses: [10.0.0.0/8]
                deniedAddresses: [10.1.0.0/16]
                basicAuth: {secret: users1}
                clientRateLimit: *rate
                compress: true
                errorPages: *pages
                externalAuth: *grpcAuthorizer
                maxBodySize: 10
            - {matches: [{path: {type: PathPrefix, value: /b1}}], default: {backendRefs: [*onlyBackend], externalAuth: *httpAuthorizer}}

  - kind: MeshProxyPatch
    spec:
      default:
        appendModifications:
          - cluster: {operation: Patch, match: {name: self_inbound_dp_main, origin: inbound}, value: "connectTimeout: 1s"}
          - cluster: {operation: Patch, jsonPatches: [{op: add, path: /altStatName, value: a1}, {op: copy, from: /connectTimeout, path: /cleanupInterval}]}
          - listener: {operation: Patch, match: {name: self_inbound_dp_main, origin: inbound, tags: {app: web}}, value: "tcpBacklogSize: 1"}
          - listener: {operation: Patch, match: {origin: inbound}, jsonPatches: [{op: add, path: /maxConnectionsToAcceptPerSocketEvent, value: 1}, {op: copy, from: /tcpBacklogSize, path: /tcpFastOpenQueueLength}]}
          - networkFilter:
              operation: Patch
              match: {name: &manager envoy.filters.network.http_connection_manager, origin: inbound, listenerName: self_inbound_dp_main, listenerTags: {app: web}}
              value: '{name: envoy.filters.network.http_connection_manager, typedConfig: {"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, via: a1}}'
          - networkFilter: {operation: Patch, match: {name: *manager}, jsonPatches: [{op: add, path: /serverName, value: a1}, {op: copy, from: /serverName, path: /statPrefix}]}
          - httpFilter:
              operation: Patch
              match: {name: &router envoy.filters.http.router, origin: inbound, listenerName: self_inbound_dp_main, listenerTags: {app: web}}
              value: '{name: envoy.filters.http.router, typedConfig: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router, respectExpectedRqTimeout: true}}'
          - httpFilter: {operation: Patch, match: {name: *router}, jsonPatches: [{op: add, path: /dynamicStats, value: true}, {op: copy, from: /dynamicStats, path: /suppressEnvoyHeaders}]}
          - virtualHost: {operation: Patch, match: {name: self_inbound_dp_main, origin: inbound, routeConfigurationName: self_inbound_dp_main}, value: "perRequestBufferLimitBytes: 1"}
          - virtualHost: {operation: Patch, match: {origin: inbound}, jsonPatches: [{op: add, path: /includeRequestAttemptCount, value: true}, {op: copy, from: /includeRequestAttemptCount, path: /includeAttemptCountInResponse}]}

extensions:
  wip:
    - config.trace.v3.OpenTelemetryConfig
    - extensions.filters.http.custom_response.v3.CustomResponse
    - extensions.http.custom_response.local_response_policy.v3.LocalResponsePolicy
  alpha:
    - extensions.access_loggers.filters.cel.v3.ExpressionFilter
    - extensions.filters.http.basic_auth.v3.BasicAuth
    - extensions.filters.http.body_size_limit.v3.BodySizeLimit
    - extensions.filters.http.filter_chain.v3.FilterChainConfig
    - extensions.filters.http.filter_chain.v3.FilterChainConfigPerRoute
    - extensions.filters.http.header_mutation.v3.HeaderMutation
    - extensions.filters.http.header_mutation.v3.HeaderMutationPerRoute
    - extensions.filters.network.set_filter_state.v3.Config
    - extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation
    - extensions.matching.input_matchers.metadata.v3.Metadata
    - extensions.transport_sockets.tls.v3.SPIFFECertValidatorConfig
  stable:
    - config.rbac.v3.Action
    - config.trace.v3.DatadogConfig
    - config.trace.v3.ZipkinConfig
    - extensions.access_loggers.file.v3.FileAccessLog
    - extensions.access_loggers.open_telemetry.v3.OpenTelemetryAccessLogConfig
    - extensions.common.matching.v3.ExtensionWithMatcher
    - extensions.compression.gzip.compressor.v3.Gzip
    - extensions.filters.common.matcher.action.v3.SkipFilter
    - extensions.filters.http.compressor.v3.Compressor
    - extensions.filters.http.cors.v3.Cors
    - extensions.filters.http.cors.v3.CorsPolicy
    - extensions.filters.http.ext_authz.v3.ExtAuthz
    - extensions.filters.http.fault.v3.HTTPFault
    - extensions.filters.http.grpc_stats.v3.FilterConfig
    - extensions.filters.http.header_to_metadata.v3.Config
    - extensions.filters.http.jwt_authn.v3.JwtAuthentication
    - extensions.filters.http.local_ratelimit.v3.LocalRateLimit
    - extensions.filters.http.lua.v3.Lua
    - extensions.filters.http.rbac.v3.RBAC
    - extensions.filters.http.router.v3.Router
    - extensions.filters.http.upstream_codec.v3.UpstreamCodec
    - extensions.filters.listener.http_inspector.v3.HttpInspector
    - extensions.filters.listener.original_dst.v3.OriginalDst
    - extensions.filters.listener.tls_inspector.v3.TlsInspector
    - extensions.filters.network.connection_limit.v3.ConnectionLimit
    - extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
    - extensions.filters.network.local_ratelimit.v3.LocalRateLimit
    - extensions.filters.network.rbac.v3.RBAC
    - extensions.filters.network.tcp_proxy.v3.TcpProxy
    - extensions.health_check.event_sinks.file.v3.HealthCheckEventFileSink
    - extensions.matching.common_inputs.network.v3.DestinationIPInput
    - extensions.matching.common_inputs.network.v3.DestinationPortInput
    - extensions.matching.common_inputs.network.v3.DynamicMetadataInput
    - extensions.matching.common_inputs.network.v3.ServerNameInput
    - extensions.matching.common_inputs.ssl.v3.UriSanInput
    - extensions.matching.input_matchers.ip.v3.Ip
    - extensions.retry.host.omit_host_metadata.v3.OmitHostMetadataConfig
    - extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
    - extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig
    - extensions.transport_sockets.tls.v3.DownstreamTlsContext
    - extensions.transport_sockets.tls.v3.UpstreamTlsContext
    - extensions.upstreams.http.v3.HttpProtocolOptions
    - type.matcher.v3.HttpRequestHeaderMatchInput
    - type.matcher.v3.HttpResponseHeaderMatchInput
    - type.matcher.v3.HttpResponseLocalReplyMatchInput
    - type.matcher.v3.HttpResponseStatusCodeMatchInput
    - type.matcher.v3.HttpResponseTrailerMatchInput
