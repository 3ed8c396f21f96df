# Ordinary Envoy configuration, by the part of a MeshProxyPatch that adds it. Keys are names.
# '~' stands for 'type.googleapis.com/envoy.extensions.'.
cluster:
  backend:
    type: STATIC
    load_assignment: &local
      cluster_name: backend
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 1}}}}]}]
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': ~upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {connection_keepalive: {interval: 30s, timeout: 5s}}}
  tls:
    type: LOGICAL_DNS
    dnsLookupFamily: V4_ONLY
    loadAssignment: *local
    transportSocket:
      name: tls
      typedConfig:
        '@type': ~transport_sockets.tls.v3.UpstreamTlsContext
        sni: a.test
        commonTlsContext:
          tlsParams: {tlsMinimumProtocolVersion: TLSv1_2}
          validationContext:
            trustedCa: {filename: CA_FILE}
            matchTypedSubjectAltNames: [{sanType: DNS, matcher: {suffix: .test}}]
  lower-case-enums: {type: static, lb_policy: least_request}
  numeric-enum: {lb_policy: 3}
  quoted-values: {per_connection_buffer_limit_bytes: '1024', ignore_health_on_host_removal: 'true'}
  duration-object: {connect_timeout: {seconds: 1, nanos: 500000000}}
  wrapper-object: {per_connection_buffer_limit_bytes: {value: 1024}}
  item-for-list: {circuit_breakers: {thresholds: {max_connections: 10, retry_budget: {budget_percent: {value: 25}}}}}
  nulls: {connect_timeout: null, health_checks: null, alt_stat_name: null}
  tcp-check:
    healthChecks:
      - {timeout: 1s, interval: 5s, unhealthyThreshold: 2, healthyThreshold: 1, tcpHealthCheck: {send: {binary: AQI=}}}
  http-check:
    healthChecks:
      - timeout: 0.25s
        interval: 5s
        unhealthyThreshold: 2
        healthyThreshold: 1
        httpHealthCheck: {path: /up, expectedStatuses: [{start: 200, end: 300}], serviceNameMatcher: {prefix: a}}
  outliers: {outlier_detection: {consecutive_5xx: 3, enforcing_consecutive_5xx: 0}, upstream_connection_options: {tcp_keepalive: {}}}
  ring: {loadBalancingPolicy: {policies: [{typedExtensionConfig: {name: r, typedConfig: {'@type': ~load_balancing_policies.ring_hash.v3.RingHash}}}]}}
  original: {type: ORIGINAL_DST, lbPolicy: CLUSTER_PROVIDED, originalDstLbConfig: {useHttpHeader: true}}
  aggregate:
    lbPolicy: CLUSTER_PROVIDED
    clusterType: {name: envoy.clusters.aggregate, typedConfig: {'@type': ~clusters.aggregate.v3.ClusterConfig, clusters: [patched-backend]}}
  forward-proxy:
    lbPolicy: CLUSTER_PROVIDED
    clusterType:
      name: envoy.clusters.dynamic_forward_proxy
      typedConfig: {'@type': ~clusters.dynamic_forward_proxy.v3.ClusterConfig, dnsCacheConfig: {name: dns}}
  other-eds-server:
    type: EDS
    edsClusterConfig:
      edsConfig:
        initialFetchTimeout: 0.001s
        apiConfigSource: {apiType: GRPC, grpcServices: [{googleGrpc: {targetUri: '127.0.0.1:1', statPrefix: eds}}]}
  proxy-protocol:
    transportSocket:
      name: proxy
      typedConfig:
        '@type': ~transport_sockets.proxy_protocol.v3.ProxyProtocolUpstreamTransport
        config: {version: V2}
        transportSocket: {name: raw, typedConfig: {'@type': ~transport_sockets.raw_buffer.v3.RawBuffer}}
  metadata: {metadata: {filter_metadata: {mine: {snake_case: [1, 3h, null], value: {seconds: 1}}}}}

# The test adds addresses.
listener:
  tcp:
    listener_filters:
      - {name: a, typed_config: {'@type': ~filters.listener.proxy_protocol.v3.ProxyProtocol}}
      - name: b
        typed_config: {'@type': ~filters.listener.tls_inspector.v3.TlsInspector}
        filter_disabled: {destination_port_range: {start: 1, end: 2}}
    filter_chains:
      - filter_chain_match: {server_names: a.test, prefix_ranges: [{address_prefix: 10.0.0.0, prefix_len: 8}]}
        filters: &tcp [{name: tcp, typed_config: {'@type': ~filters.network.tcp_proxy.v3.TcpProxy, stat_prefix: t, cluster: patched-backend}}]
  ip-matcher:
    filterChains: [{name: one, filters: *tcp}]
    filterChainMatcher:
      matcherTree:
        input: {name: ip, typedConfig: {'@type': ~matching.common_inputs.network.v3.SourceIPInput}}
        customMatch:
          name: ip
          typedConfig:
            '@type': type.googleapis.com/xds.type.matcher.v3.IPMatcher
            rangeMatchers:
              - ranges: [{addressPrefix: 10.0.0.0, prefixLen: 8}]
                onMatch: {action: {name: one, typedConfig: {'@type': type.googleapis.com/google.protobuf.StringValue, value: one}}}
  http:
    filter_chains:
      - filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              '@type': ~filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: h
              codec_type: auto
              route_config: {virtual_hosts: [{name: a, domains: ['*'], routes: [{match: {prefix: /}, direct_response: {status: 200}}]}]}
              http_filters: [{name: router, typed_config: {'@type': ~filters.http.router.v3.Router}}]
              local_reply_config: {body_format: {text_format_source: {inline_string: '%RESPONSE_CODE%'}}}
              access_log:
                - filter: {header_filter: {header: {name: x-log, present_match: true}}}
                  typed_config: {'@type': ~access_loggers.file.v3.FileAccessLog, path: /dev/null}
                - typed_config: {'@type': ~access_loggers.stream.v3.StdoutAccessLog, log_format: {json_format: {at: '%START_TIME%'}}}
  redis:
    filterChains:
      - filters:
          - name: redis
            typedConfig:
              '@type': ~filters.network.redis_proxy.v3.RedisProxy
              statPrefix: r
              settings: {opTimeout: 5s}
              prefixRoutes: {catchAllRoute: {cluster: patched-backend}}

# The test adds domains.
virtualHost:
  matches:
    routes:
      - {match: {path: /a, queryParameters: [{name: q, presentMatch: true}]}, redirect: {httpsRedirect: true}}
      - {match: {pathSeparatedPrefix: /b}, route: {clusterHeader: x-cluster}}
      - {match: {safeRegex: {regex: /c.*}}, route: {weightedClusters: {clusters: [{name: patched-backend, weight: 1}]}}}
      - match: {prefix: '', headers: [{name: a, stringMatch: {contains: b}}]}
        route: {cluster: patched-backend, retryPolicy: {retryOn: 5xx, retryBackOff: {baseInterval: 0.1s}}}
  rate-limits: {rateLimits: [{actions: [{remoteAddress: {}}, {requestHeaders: {headerName: ':path', descriptorKey: p}}]}]}
  per-filter:
    typedPerFilterConfig:
      cors: {'@type': ~filters.http.cors.v3.CorsPolicy, allowOriginStringMatch: [{prefix: 'https://'}], maxAge: '60'}
      authz: {'@type': ~filters.http.ext_authz.v3.ExtAuthzPerRoute, disabled: true}
      buffer: {'@type': ~filters.http.buffer.v3.BufferPerRoute, disabled: true}

# Values of filters are their typedConfig.
networkFilter:
  connections: {'@type': ~filters.network.connection_limit.v3.ConnectionLimit, stat_prefix: c, max_connections: 10}
  rate: {'@type': ~filters.network.local_ratelimit.v3.LocalRateLimit, statPrefix: r, tokenBucket: {maxTokens: 1, fillInterval: 1s}}
  authz: {'@type': ~filters.network.ext_authz.v3.ExtAuthz, statPrefix: a, grpcService: &grpc {envoyGrpc: {clusterName: patched-backend}}}
  mongo: {'@type': ~filters.network.mongo_proxy.v3.MongoProxy, statPrefix: m}
  principals:
    '@type': ~filters.network.rbac.v3.RBAC
    statPrefix: r
    rules: {policies: {a: {permissions: [{destinationPort: 80}], principals: [{authenticated: {principalName: {exact: a}}}]}}}

httpFilter:
  jwt:
    '@type': ~filters.http.jwt_authn.v3.JwtAuthentication
    providers: {p: {remoteJwks: {httpUri: &uri {uri: 'http://a.test', cluster: patched-backend, timeout: 1s}, cacheDuration: {seconds: 300}}}}
    rules: [{match: {path: /up}}, {match: {prefix: /}, requires: {providerName: p}}]
  http-authz: {'@type': ~filters.http.ext_authz.v3.ExtAuthz, httpService: {serverUri: *uri}, allowedHeaders: {patterns: [{exact: cookie}]}}
  grpc-authz: {'@type': ~filters.http.ext_authz.v3.ExtAuthz, grpcService: *grpc, statusOnError: {code: 503}}
  processor: {'@type': ~filters.http.ext_proc.v3.ExternalProcessor, grpcService: *grpc, processingMode: {requestHeaderMode: SEND}}
  deny-path:
    '@type': ~filters.http.rbac.v3.RBAC
    rules: {action: DENY, policies: {a: {permissions: [{urlPath: {path: {prefix: /admin}}}], principals: [{any: true}]}}}
  health: {'@type': ~filters.http.health_check.v3.HealthCheck, passThroughMode: false, headers: [{name: ':path', stringMatch: {exact: /up}}]}
  csrf: {'@type': ~filters.http.csrf.v3.CsrfPolicy, filterEnabled: {defaultValue: {numerator: 100}}, additionalOrigins: [{suffix: .test}]}
  global-rate: {'@type': ~filters.http.ratelimit.v3.RateLimit, domain: d, rateLimitService: {grpcService: *grpc}}
  local-rate: {'@type': ~filters.http.local_ratelimit.v3.LocalRateLimit, statPrefix: r, status: {code: TooManyRequests}}
  buffer: &buffer {'@type': ~filters.http.buffer.v3.Buffer, maxRequestBytes: 1000}
  cors: {'@type': ~filters.http.cors.v3.Cors}
  grpc-web: {'@type': ~filters.http.grpc_web.v3.GrpcWeb}
  lua: {'@type': ~filters.http.lua.v3.Lua, default_source_code: {inline_string: function envoy_on_request(h) end}}
  deprecated-field: {'@type': ~filters.http.lua.v3.Lua, inline_code: function envoy_on_request(h) end}
  basic: {'@type': ~filters.http.basic_auth.v3.BasicAuth, realm: shop, users: {inlineString: 'a:{SHA}tESsBmE/yNY3lb6a0L6vVQEZNqw='}}
  fault: {'@type': ~filters.http.fault.v3.HTTPFault, abort: {grpcStatus: 14}, delay: {headerDelay: {}}}
  gzip:
    '@type': ~filters.http.compressor.v3.Compressor
    compressorLibrary: {name: gzip, typedConfig: {'@type': ~compression.gzip.compressor.v3.Gzip, memoryLevel: 3}}
  cache:
    '@type': ~filters.http.cache.v3.CacheConfig
    typedConfig: {'@type': ~http.cache.simple_http_cache.v3.SimpleHttpCacheConfig}
    allowedVaryHeaders: [{exact: accept}]
  mutation:
    '@type': ~filters.http.header_mutation.v3.HeaderMutation
    mutations:
      responseMutations: [{remove: server}, {append: {header: {key: a, value: b}}}]
      queryParameterMutations: [{append: {record: {key: a, value: b}}}]
  to-metadata: {'@type': ~filters.http.header_to_metadata.v3.Config, requestRules: [{cookie: v, onHeaderPresent: {key: v}}]}
  session:
    '@type': ~filters.http.stateful_session.v3.StatefulSession
    sessionState:
      name: envoy.http.stateful_session.cookie
      typedConfig: {'@type': ~http.stateful_session.cookie.v3.CookieBasedSessionState, cookie: {name: s}}
  concurrency:
    '@type': ~filters.http.adaptive_concurrency.v3.AdaptiveConcurrency
    gradientControllerConfig: {concurrencyLimitParams: {concurrencyUpdateInterval: 0.1s}, minRttCalcParams: {interval: 60s}}
  conditional:
    '@type': ~common.matching.v3.ExtensionWithMatcher
    extensionConfig: {name: buffer, typedConfig: *buffer}
    xdsMatcher:
      matcherList:
        matchers:
          - predicate:
              singlePredicate:
                input: {name: h, typedConfig: {'@type': type.googleapis.com/envoy.type.matcher.v3.HttpRequestHeaderMatchInput, headerName: a}}
                valueMatch: {exact: b}
            onMatch: {action: {name: skip, typedConfig: {'@type': ~filters.common.matcher.action.v3.SkipFilter}}}
  xds-struct: {'@type': type.googleapis.com/xds.type.v3.TypedStruct, typeUrl: ~filters.http.buffer.v3.Buffer, value: {maxRequestBytes: 1000}}
  udpa-struct: {'@type': type.googleapis.com/udpa.type.v1.TypedStruct, type_url: ~filters.http.cors.v3.Cors}
