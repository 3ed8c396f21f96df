apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accessrolebindings.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: AccessRoleBinding
    listKind: AccessRoleBindingList
    plural: accessrolebindings
    singular: accessrolebinding
  scope: Cluster
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accessroles.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: AccessRole
    listKind: AccessRoleList
    plural: accessroles
    singular: accessrole
  scope: Cluster
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: containerpatches.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: ContainerPatch
    listKind: ContainerPatchList
    plural: containerpatches
    singular: containerpatch
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            type: string
          metadata:
            type: object
          spec:
            properties:
              initPatch:
                items:
                  properties:
                    from:
                      type: string
                    op:
                      enum:
                      - add
                      - remove
                      - replace
                      - move
                      - copy
                      type: string
                    path:
                      type: string
                    value:
                      type: string
                  required:
                  - op
                  - path
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              sidecarPatch:
                items:
                  properties:
                    from:
                      type: string
                    op:
                      enum:
                      - add
                      - remove
                      - replace
                      - move
                      - copy
                      type: string
                    path:
                      type: string
                    value:
                      type: string
                  required:
                  - op
                  - path
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: dataplaneinsights.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: DataplaneInsight
    listKind: DataplaneInsightList
    plural: dataplaneinsights
    singular: dataplaneinsight
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: dataplanes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Dataplane
    listKind: DataplaneList
    plural: dataplanes
    shortNames:
    - dp
    singular: dataplane
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: hostnamegenerators.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: HostnameGenerator
    listKind: HostnameGeneratorList
    plural: hostnamegenerators
    shortNames:
    - hg
    singular: hostnamegenerator
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Gives services DNS names from a template.
            properties:
              extension:
                description: Accepted for compatibility with Kuma. There are no extensions.
                properties:
                  config:
                    description: The configuration of the extension.
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: The type of the extension.
                    type: string
                required:
                - type
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: The services that get a name. Set exactly one of its fields.
                properties:
                  meshExternalService:
                    description: MeshExternalServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The labels that a resource must all have. `{}` selects all resources.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  meshMultiZoneService:
                    description: MeshMultiZoneServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The labels that a resource must all have. `{}` selects all resources.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  meshService:
                    description: MeshServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The labels that a resource must all have. `{}` selects all resources.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              template:
                description: A Go template with `.Name`, `.DisplayName`, `.Namespace`, `.Mesh`, `.Zone` and `label "key"`.
                type: string
            required:
            - template
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshaccesslogs.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshAccessLog
    listKind: MeshAccessLogList
    plural: meshaccesslogs
    shortNames:
    - mal
    singular: meshaccesslog
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Logs requests and connections to a file, a TCP server or an OpenTelemetry collector.
            properties:
              rules:
                description: The configuration for incoming traffic.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        backends:
                          description: Where logs are sent. An empty list disables logging.
                          items:
                            description: Where calls are logged.
                            properties:
                              file:
                                description: Writes to a file on the machine of the proxy.
                                properties:
                                  format:
                                    description: The format of an entry. If absent, a standard line of text.
                                    properties:
                                      json:
                                        description: The fields of a JSON object.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: The name of the field.
                                              type: string
                                            value:
                                              description: The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        description: Whether fields without a value are left out.
                                        type: boolean
                                      plain:
                                        description: A line with Envoy's command operators, such as `%START_TIME% %RESPONSE_CODE%`.
                                        type: string
                                      type:
                                        description: The type of the format. If both `plain` and `json` are set, `plain` is used.
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: The absolute path of the file, such as `/dev/stdout`.
                                    minLength: 1
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: Sends entries to an OpenTelemetry collector.
                                properties:
                                  attributes:
                                    description: Attributes of each record.
                                    items:
                                      description: A field or an attribute with placeholders.
                                      properties:
                                        key:
                                          description: The name of the field.
                                          pattern: ^[a-z]([a-z0-9]|[._][a-z0-9])*$
                                          type: string
                                        value:
                                          description: The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
                                          type: string
                                      required:
                                      - key
                                      - value
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    type: array
                                  backendRef:
                                    description: The MeshOpenTelemetryBackend that describes the collector.
                                    properties:
                                      kind:
                                        description: Always `MeshOpenTelemetryBackend`.
                                        enum:
                                        - MeshOpenTelemetryBackend
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        description: The labels that the backend must have. If several match, the oldest is used.
                                        type: object
                                    required:
                                    - kind
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  body:
                                    description: The body of each record.
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              tcp:
                                description: Sends each entry to a TCP server.
                                properties:
                                  address:
                                    description: The `host:port` of the server.
                                    minLength: 1
                                    type: string
                                  format:
                                    description: The format of an entry. If absent, a standard line of text.
                                    properties:
                                      json:
                                        description: The fields of a JSON object.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: The name of the field.
                                              type: string
                                            value:
                                              description: The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        description: Whether fields without a value are left out.
                                        type: boolean
                                      plain:
                                        description: A line with Envoy's command operators, such as `%START_TIME% %RESPONSE_CODE%`.
                                        type: string
                                      type:
                                        description: The type of the format. If both `plain` and `json` are set, `plain` is used.
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - address
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: The type. Set the field of the same name.
                                enum:
                                - Tcp
                                - File
                                - OpenTelemetry
                                type: string
                            required:
                            - type
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: 'The rule applies to calls that match any item. Default: all calls.'
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: Matches the TLS server name (SNI) that the caller asks for.
                            properties:
                              type:
                                description: How the server name is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The server name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: Matches the SPIFFE ID in the certificate of the caller.
                            properties:
                              type:
                                description: Whether `value` is a whole SPIFFE ID or a prefix.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      type: array
                  required:
                  - default
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        backends:
                          description: Where logs are sent. An empty list disables logging.
                          items:
                            description: Where calls are logged.
                            properties:
                              file:
                                description: Writes to a file on the machine of the proxy.
                                properties:
                                  format:
                                    description: The format of an entry. If absent, a standard line of text.
                                    properties:
                                      json:
                                        description: The fields of a JSON object.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: The name of the field.
                                              type: string
                                            value:
                                              description: The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        description: Whether fields without a value are left out.
                                        type: boolean
                                      plain:
                                        description: A line with Envoy's command operators, such as `%START_TIME% %RESPONSE_CODE%`.
                                        type: string
                                      type:
                                        description: The type of the format. If both `plain` and `json` are set, `plain` is used.
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: The absolute path of the file, such as `/dev/stdout`.
                                    minLength: 1
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: Sends entries to an OpenTelemetry collector.
                                properties:
                                  attributes:
                                    description: Attributes of each record.
                                    items:
                                      description: A field or an attribute with placeholders.
                                      properties:
                                        key:
                                          description: The name of the field.
                                          pattern: ^[a-z]([a-z0-9]|[._][a-z0-9])*$
                                          type: string
                                        value:
                                          description: The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
                                          type: string
                                      required:
                                      - key
                                      - value
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    type: array
                                  backendRef:
                                    description: The MeshOpenTelemetryBackend that describes the collector.
                                    properties:
                                      kind:
                                        description: Always `MeshOpenTelemetryBackend`.
                                        enum:
                                        - MeshOpenTelemetryBackend
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        description: The labels that the backend must have. If several match, the oldest is used.
                                        type: object
                                    required:
                                    - kind
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  body:
                                    description: The body of each record.
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              tcp:
                                description: Sends each entry to a TCP server.
                                properties:
                                  address:
                                    description: The `host:port` of the server.
                                    minLength: 1
                                    type: string
                                  format:
                                    description: The format of an entry. If absent, a standard line of text.
                                    properties:
                                      json:
                                        description: The fields of a JSON object.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: The name of the field.
                                              type: string
                                            value:
                                              description: The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        description: Whether fields without a value are left out.
                                        type: boolean
                                      plain:
                                        description: A line with Envoy's command operators, such as `%START_TIME% %RESPONSE_CODE%`.
                                        type: string
                                      type:
                                        description: The type of the format. If both `plain` and `json` are set, `plain` is used.
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - address
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: The type. Set the field of the same name.
                                enum:
                                - Tcp
                                - File
                                - OpenTelemetry
                                type: string
                            required:
                            - type
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  - default
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshcircuitbreakers.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshCircuitBreaker
    listKind: MeshCircuitBreakerList
    plural: meshcircuitbreakers
    shortNames:
    - mcb
    singular: meshcircuitbreaker
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Limits connections and requests, and temporarily ejects endpoints that fail.
            properties:
              rules:
                description: The configuration for incoming traffic.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        connectionLimits:
                          description: Limits for each proxy and destination. Calls above a limit fail immediately. The default policy of a mesh lifts them.
                          properties:
                            maxConnectionPools:
                              description: 'The maximum number of connection pools. Default: no limit.'
                              format: int32
                              type: integer
                            maxConnections:
                              description: The maximum number of connections to all endpoints together. If no policy sets it, 1024.
                              format: int32
                              type: integer
                            maxPendingRequests:
                              description: The maximum number of requests that wait for a connection. If no policy sets it, 1024.
                              format: int32
                              type: integer
                            maxRequests:
                              description: The maximum number of concurrent requests. If no policy sets it, 1024.
                              format: int32
                              type: integer
                            maxRetries:
                              description: 'The maximum number of concurrent retries. Default: `maxPendingRequests`.'
                              format: int32
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Ejects failing endpoints from load balancing, based on the results of real calls.
                          properties:
                            baseEjectionTime:
                              description: How long an endpoint is ejected. It is multiplied by the number of consecutive ejections.
                              type: string
                            detectors:
                              description: The conditions that eject an endpoint.
                              properties:
                                failurePercentage:
                                  description: Ejects endpoints whose failure rate reaches a threshold.
                                  properties:
                                    minimumHosts:
                                      description: The number of endpoints that must reach `requestVolume` before any is ejected.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: The number of requests that an endpoint must get in an interval to be evaluated.
                                      format: int32
                                      type: integer
                                    threshold:
                                      description: The percentage of failed requests that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: Counts the responses 502, 503 and 504.
                                  properties:
                                    consecutive:
                                      description: The number of consecutive failures that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Counts connection errors and timeouts. Needs `splitExternalAndLocalErrors`.
                                  properties:
                                    consecutive:
                                      description: The number of consecutive failures that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: Ejects endpoints whose success rate is far below the mean.
                                  properties:
                                    minimumHosts:
                                      description: The number of endpoints that must reach `requestVolume` before any is ejected.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: The number of requests that an endpoint must get in an interval to be evaluated.
                                      format: int32
                                      type: integer
                                    standardDeviationFactor:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      description: 'How many standard deviations below the mean eject an endpoint. Quote decimals: `"1.9"`.'
                                      x-kubernetes-int-or-string: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Counts 5xx responses, and connection errors unless `splitExternalAndLocalErrors` is set.
                                  properties:
                                    consecutive:
                                      description: The number of consecutive failures that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: Disables outlier detection.
                              type: boolean
                            healthyPanicThreshold:
                              anyOf:
                              - type: integer
                              - type: string
                              description: If less than this percentage of endpoints is healthy, calls go to all of them. 0 disables this.
                              x-kubernetes-int-or-string: true
                            interval:
                              description: The time between two evaluations of all endpoints.
                              type: string
                            maxEjectionPercent:
                              description: 'The maximum percentage of endpoints that are ejected at the same time. Default: 10, but at least one endpoint.'
                              format: int32
                              type: integer
                            slowResponseThreshold:
                              description: For the detectors, an HTTP response counts as an error if its headers take longer than this. The caller still gets the response. Only in `to`. Not in Kuma.
                              type: string
                            splitExternalAndLocalErrors:
                              description: Counts connection errors and timeouts separately from error responses.
                              type: boolean
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        connectionLimits:
                          description: Limits for each proxy and destination. Calls above a limit fail immediately. The default policy of a mesh lifts them.
                          properties:
                            maxConnectionPools:
                              description: 'The maximum number of connection pools. Default: no limit.'
                              format: int32
                              type: integer
                            maxConnections:
                              description: The maximum number of connections to all endpoints together. If no policy sets it, 1024.
                              format: int32
                              type: integer
                            maxPendingRequests:
                              description: The maximum number of requests that wait for a connection. If no policy sets it, 1024.
                              format: int32
                              type: integer
                            maxRequests:
                              description: The maximum number of concurrent requests. If no policy sets it, 1024.
                              format: int32
                              type: integer
                            maxRetries:
                              description: 'The maximum number of concurrent retries. Default: `maxPendingRequests`.'
                              format: int32
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Ejects failing endpoints from load balancing, based on the results of real calls.
                          properties:
                            baseEjectionTime:
                              description: How long an endpoint is ejected. It is multiplied by the number of consecutive ejections.
                              type: string
                            detectors:
                              description: The conditions that eject an endpoint.
                              properties:
                                failurePercentage:
                                  description: Ejects endpoints whose failure rate reaches a threshold.
                                  properties:
                                    minimumHosts:
                                      description: The number of endpoints that must reach `requestVolume` before any is ejected.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: The number of requests that an endpoint must get in an interval to be evaluated.
                                      format: int32
                                      type: integer
                                    threshold:
                                      description: The percentage of failed requests that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: Counts the responses 502, 503 and 504.
                                  properties:
                                    consecutive:
                                      description: The number of consecutive failures that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Counts connection errors and timeouts. Needs `splitExternalAndLocalErrors`.
                                  properties:
                                    consecutive:
                                      description: The number of consecutive failures that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: Ejects endpoints whose success rate is far below the mean.
                                  properties:
                                    minimumHosts:
                                      description: The number of endpoints that must reach `requestVolume` before any is ejected.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: The number of requests that an endpoint must get in an interval to be evaluated.
                                      format: int32
                                      type: integer
                                    standardDeviationFactor:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      description: 'How many standard deviations below the mean eject an endpoint. Quote decimals: `"1.9"`.'
                                      x-kubernetes-int-or-string: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Counts 5xx responses, and connection errors unless `splitExternalAndLocalErrors` is set.
                                  properties:
                                    consecutive:
                                      description: The number of consecutive failures that ejects an endpoint.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: Disables outlier detection.
                              type: boolean
                            healthyPanicThreshold:
                              anyOf:
                              - type: integer
                              - type: string
                              description: If less than this percentage of endpoints is healthy, calls go to all of them. 0 disables this.
                              x-kubernetes-int-or-string: true
                            interval:
                              description: The time between two evaluations of all endpoints.
                              type: string
                            maxEjectionPercent:
                              description: 'The maximum percentage of endpoints that are ejected at the same time. Default: 10, but at least one endpoint.'
                              format: int32
                              type: integer
                            slowResponseThreshold:
                              description: For the detectors, an HTTP response counts as an error if its headers take longer than this. The caller still gets the response. Only in `to`. Not in Kuma.
                              type: string
                            splitExternalAndLocalErrors:
                              description: Counts connection errors and timeouts separately from error responses.
                              type: boolean
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshdrains.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshDrain
    listKind: MeshDrainList
    plural: meshdrains
    shortNames:
    - mdrain
    singular: meshdrain
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Moves calls away from a zone, or from instances with certain labels. Calls that have nowhere else to go stay. All MeshDrains that select a caller apply. Not in Kuma.
            properties:
              default:
                description: The instances to drain.
                properties:
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels of the instances, such as `topology.kubernetes.io/zone`.
                    type: object
                  lost:
                    description: Declares that the zone is down. Its calls then also move to zones that are believed to be unavailable.
                    type: boolean
                  percent:
                    description: 'The percentage of their calls that is moved. Default: `100`.'
                    format: int32
                    maximum: 100
                    minimum: 1
                    type: integer
                  service:
                    description: 'Drains only this service, given as `NAME` or `NAME.NAMESPACE`. Default: all services.'
                    type: string
                  zone:
                    description: The zone of the instances. Set this or `labels`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The callers whose calls are moved; all by default.
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Mesh
    listKind: MeshList
    plural: meshes
    shortNames:
    - m
    singular: mesh
  scope: Cluster
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshexternalauthorizations.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshExternalAuthorization
    listKind: MeshExternalAuthorizationList
    plural: meshexternalauthorizations
    shortNames:
    - mea
    singular: meshexternalauthorization
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Asks a service whether to allow each request to HTTP and gRPC ports. Not in Kuma.
            properties:
              rules:
                description: The services that the selected proxies ask.
                items:
                  description: One rule.
                  properties:
                    default:
                      description: An authorization service. Those of all rules and policies must allow a request.
                      properties:
                        backendRef:
                          description: A MeshService, MeshMultiZoneService or MeshExternalService. The selected proxies need a permission to call it.
                          properties:
                            kind:
                              description: The kind of the target.
                              enum:
                              - Mesh
                              - MeshService
                              - MeshExternalService
                              - MeshMultiZoneService
                              - MeshHTTPRoute
                              - Dataplane
                              type: string
                            labels:
                              additionalProperties:
                                type: string
                              description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                              type: object
                            port:
                              description: Its port. Required if it has several, and for a MeshMultiZoneService.
                              format: int32
                              type: integer
                            sectionName:
                              description: The name of one inbound, listener or port of the target.
                              type: string
                          required:
                          - kind
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        failOpen:
                          description: 'Allows requests while the service fails or does not answer. Default: false, and they get the status 503.'
                          type: boolean
                        forwardBody:
                          description: 'Sends the start of the body. A request waits for it, so do not use this for gRPC streams of a client. Default: no body.'
                          properties:
                            maxSize:
                              description: 'In bytes, up to 65535. With the start of a longer body, the service gets `x-envoy-auth-partial-body: true`.'
                              format: int32
                              type: integer
                          required:
                          - maxSize
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        grpc:
                          description: Settings for the protocol `GRPC`.
                          properties:
                            allowedHeaders:
                              description: 'The headers that the service gets. Default: all.'
                              items:
                                type: string
                              type: array
                            protectedHeaders:
                              description: 'The headers that only the service may set: those of the caller are removed. The service can also set others.'
                              items:
                                type: string
                              type: array
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: Settings for the protocol `HTTP`.
                          properties:
                            allowedHeaders:
                              description: The headers that the service gets besides `Host` and `Authorization`.
                              items:
                                type: string
                              type: array
                            allowedResponseHeaders:
                              description: 'The headers of its response that the application gets. Those of the caller are removed. Default: none.'
                              items:
                                type: string
                              type: array
                            path:
                              description: A prefix for the path of the request, such as `/check`.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        localPort:
                          description: 'Instead of `backendRef`: the port of an agent at `127.0.0.1`, in the Pod or on the machine of each proxy.'
                          format: int32
                          type: integer
                        protocol:
                          description: '`GRPC` for Envoy''s `envoy.service.auth.v3.Authorization`, or `HTTP` for a service that allows with the status 200.'
                          enum:
                          - GRPC
                          - HTTP
                          type: string
                        timeout:
                          description: 'How long a request waits for the decision. Default: 2s.'
                          type: string
                      required:
                      - protocol
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - default
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              skipTcpPorts:
                description: 'Accepts that the selected TCP ports stay open, because no request can be checked there. Default: false.'
                type: boolean
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshexternalservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshExternalService
    listKind: MeshExternalServiceList
    plural: meshexternalservices
    shortNames:
    - extsvc
    singular: meshexternalservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.addresses[0].hostname
      name: Hostname
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Makes a server outside the mesh a destination for workloads and policies.
            properties:
              directGateways:
                description: The MeshGateways that call the endpoints themselves, without a zone egress. They get the keys in `tls`. Not in Kuma.
                items:
                  type: string
                type: array
              endpoints:
                description: The real addresses of the service.
                items:
                  description: Where an external service runs.
                  properties:
                    address:
                      description: The IP address or DNS name of the server.
                      minLength: 1
                      type: string
                    port:
                      description: The port of the server.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    priority:
                      description: Endpoints with a lower number are preferred while they are healthy.
                      format: int32
                      maximum: 128
                      minimum: 0
                      type: integer
                  required:
                  - address
                  - port
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              extension:
                description: Accepted for compatibility with Kuma. There are no extensions.
                properties:
                  config:
                    description: The configuration of the extension.
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: The type of the extension.
                    type: string
                required:
                - type
                type: object
                x-kubernetes-preserve-unknown-fields: true
              match:
                description: The port and protocol with which workloads call the service.
                properties:
                  port:
                    description: The port that workloads call.
                    format: int32
                    maximum: 65535
                    minimum: 1
                    type: integer
                  protocol:
                    default: tcp
                    description: The protocol that workloads use.
                    enum:
                    - tcp
                    - grpc
                    - http
                    - http2
                    type: string
                  type:
                    default: HostnameGenerator
                    description: Workloads call the service by a name from a HostnameGenerator.
                    enum:
                    - HostnameGenerator
                    type: string
                required:
                - port
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: Lets the proxy open TLS connections to the endpoints.
                properties:
                  allowRenegotiation:
                    default: false
                    description: Whether the server may renegotiate.
                    type: boolean
                  enabled:
                    description: 'Whether to use TLS. It must be set: without `true`, the other fields have no effect.'
                    type: boolean
                  verification:
                    description: How the server is verified.
                    properties:
                      caCert:
                        description: 'The CA that signed the certificate of the server, as PEM. Default: the system''s CAs.'
                        properties:
                          envVar:
                            description: An environment variable of the control plane.
                            properties:
                              name:
                                description: The name of the variable.
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          file:
                            description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                            properties:
                              path:
                                description: The absolute path of the file.
                                type: string
                            required:
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          insecureInline:
                            description: A value in this resource. Do not use it for private keys in production.
                            properties:
                              value:
                                description: The value as plain text.
                                type: string
                            required:
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          secretRef:
                            description: A Secret of the same mesh.
                            properties:
                              kind:
                                description: Always `Secret`.
                                enum:
                                - Secret
                                type: string
                              name:
                                description: The name of the Secret.
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                            enum:
                            - File
                            - Secret
                            - EnvVar
                            - InsecureInline
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientCert:
                        description: The client certificate for mutual TLS, as PEM.
                        properties:
                          envVar:
                            description: An environment variable of the control plane.
                            properties:
                              name:
                                description: The name of the variable.
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          file:
                            description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                            properties:
                              path:
                                description: The absolute path of the file.
                                type: string
                            required:
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          insecureInline:
                            description: A value in this resource. Do not use it for private keys in production.
                            properties:
                              value:
                                description: The value as plain text.
                                type: string
                            required:
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          secretRef:
                            description: A Secret of the same mesh.
                            properties:
                              kind:
                                description: Always `Secret`.
                                enum:
                                - Secret
                                type: string
                              name:
                                description: The name of the Secret.
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                            enum:
                            - File
                            - Secret
                            - EnvVar
                            - InsecureInline
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientKey:
                        description: The private key of the client certificate, as PEM.
                        properties:
                          envVar:
                            description: An environment variable of the control plane.
                            properties:
                              name:
                                description: The name of the variable.
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          file:
                            description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                            properties:
                              path:
                                description: The absolute path of the file.
                                type: string
                            required:
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          insecureInline:
                            description: A value in this resource. Do not use it for private keys in production.
                            properties:
                              value:
                                description: The value as plain text.
                                type: string
                            required:
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          secretRef:
                            description: A Secret of the same mesh.
                            properties:
                              kind:
                                description: Always `Secret`.
                                enum:
                                - Secret
                                type: string
                              name:
                                description: The name of the Secret.
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                            enum:
                            - File
                            - Secret
                            - EnvVar
                            - InsecureInline
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      mode:
                        default: Secured
                        description: '`Secured` verifies the CA and the name of the server. The other modes skip one or both checks.'
                        enum:
                        - SkipSAN
                        - SkipCA
                        - Secured
                        - SkipAll
                        type: string
                      serverName:
                        description: The server name to send and to expect.
                        type: string
                      subjectAltNames:
                        description: The certificate of the server must have one of these names.
                        items:
                          description: A subject alternative name to expect.
                          properties:
                            type:
                              default: Exact
                              description: Whether `value` is a whole name or a prefix.
                              enum:
                              - Exact
                              - Prefix
                              type: string
                            value:
                              description: The name or prefix.
                              type: string
                          required:
                          - value
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  version:
                    description: The allowed TLS versions.
                    properties:
                      max:
                        default: TLSAuto
                        description: The highest TLS version.
                        enum:
                        - TLSAuto
                        - TLS10
                        - TLS11
                        - TLS12
                        - TLS13
                        type: string
                      min:
                        default: TLSAuto
                        description: The lowest TLS version.
                        enum:
                        - TLSAuto
                        - TLS10
                        - TLS11
                        - TLS12
                        - TLS13
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - match
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshfaultinjections.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshFaultInjection
    listKind: MeshFaultInjectionList
    plural: meshfaultinjections
    shortNames:
    - mfi
    singular: meshfaultinjection
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Injects errors and delays into HTTP requests, to test how callers handle them.
            properties:
              rules:
                description: The configuration for incoming traffic.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        http:
                          description: The faults to inject into HTTP requests.
                          items:
                            description: Faults of HTTP requests.
                            properties:
                              abort:
                                description: Responds with an error instead of forwarding the request.
                                properties:
                                  httpStatus:
                                    description: The status code of the response.
                                    format: int32
                                    type: integer
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: 'The percentage of requests to abort. Quote decimals: `"0.5"`.'
                                    x-kubernetes-int-or-string: true
                                required:
                                - httpStatus
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Delays requests.
                                properties:
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: 'The percentage of requests to delay. Quote decimals: `"0.5"`.'
                                    x-kubernetes-int-or-string: true
                                  value:
                                    description: The length of the delay.
                                    type: string
                                required:
                                - value
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Limits the speed of responses.
                                properties:
                                  limit:
                                    description: 'The bandwidth: a number with `kbps`, `Mbps` or `Gbps`.'
                                    type: string
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: 'The percentage of responses to limit. Quote decimals: `"0.5"`.'
                                    x-kubernetes-int-or-string: true
                                required:
                                - limit
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: 'The rule applies to calls that match any item. Default: all calls.'
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: Matches the TLS server name (SNI) that the caller asks for.
                            properties:
                              type:
                                description: How the server name is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The server name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: Matches the SPIFFE ID in the certificate of the caller.
                            properties:
                              type:
                                description: Whether `value` is a whole SPIFFE ID or a prefix.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      type: array
                  required:
                  - default
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Accepted for compatibility with Kuma, but has no effect. Use `rules`.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        http:
                          description: The faults to inject into HTTP requests.
                          items:
                            description: Faults of HTTP requests.
                            properties:
                              abort:
                                description: Responds with an error instead of forwarding the request.
                                properties:
                                  httpStatus:
                                    description: The status code of the response.
                                    format: int32
                                    type: integer
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: 'The percentage of requests to abort. Quote decimals: `"0.5"`.'
                                    x-kubernetes-int-or-string: true
                                required:
                                - httpStatus
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Delays requests.
                                properties:
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: 'The percentage of requests to delay. Quote decimals: `"0.5"`.'
                                    x-kubernetes-int-or-string: true
                                  value:
                                    description: The length of the delay.
                                    type: string
                                required:
                                - value
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Limits the speed of responses.
                                properties:
                                  limit:
                                    description: 'The bandwidth: a number with `kbps`, `Mbps` or `Gbps`.'
                                    type: string
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: 'The percentage of responses to limit. Quote decimals: `"0.5"`.'
                                    x-kubernetes-int-or-string: true
                                required:
                                - limit
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgateways.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshGateway
    listKind: MeshGatewayList
    plural: meshgateways
    shortNames:
    - mgw
    singular: meshgateway
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Accepts clients from outside the mesh. Its instances are the proxies whose label `gateways.kuma.io/name` has its name. Not in Kuma 3.0.
            properties:
              conf:
                description: The configuration of each instance.
                properties:
                  acme:
                    description: The CA for the listeners that have `tls.acme`.
                    properties:
                      acceptTermsOfService:
                        default: false
                        description: You agree to the terms of service of the CA. Must be true.
                        type: boolean
                      caCertificates:
                        description: 'The CAs in PEM that verify the server of a private directory. Default: those of the control plane''s system.'
                        type: string
                      directory:
                        description: 'The URL of the CA''s directory. Default: that of Let''s Encrypt.'
                        pattern: ^https://\S+$
                        type: string
                      email:
                        description: An address at which the CA can reach you.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  backendCertificate:
                    description: The client certificate and its key for the backends of routes that have `tls`.
                    properties:
                      secret:
                        description: The name of the Secret.
                        minLength: 1
                        type: string
                    required:
                    - secret
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  listeners:
                    description: The ports and hostnames. Listeners with different hostnames can share a port.
                    items:
                      description: A port, or one hostname on it.
                      properties:
                        hostname:
                          description: 'A name such as `shop.example.com` or `*.example.com`. The most specific listener of a port gets a request. Default: all names.'
                          type: string
                        name:
                          description: 'The name by which `sectionName` of a policy refers to the listener. Default: its port.'
                          type: string
                        port:
                          description: The port, on all addresses of the machine or Pod.
                          format: int32
                          maximum: 65535
                          minimum: 1
                          type: integer
                        protocol:
                          description: '`HTTP` and `HTTPS` take MeshHTTPRoutes. `TLS` and `TCP` take MeshTCPRoutes.'
                          enum:
                          - HTTP
                          - HTTPS
                          - TLS
                          - TCP
                          type: string
                        proxyProtocol:
                          description: Requires a header of the PROXY protocol, and takes the address of the client from it. Only a load balancer may reach the port.
                          type: boolean
                        resources:
                          description: Limits of each instance.
                          properties:
                            connectionLimit:
                              description: Further connections are closed. With TLS, each server name has this limit.
                              format: int32
                              minimum: 1
                              type: integer
                          required:
                          - connectionLimit
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        tls:
                          description: Required for `HTTPS` and `TLS`.
                          properties:
                            acme:
                              description: The control plane obtains and renews a certificate for the hostname, and stores it in the first Secret of `certificates`. Without an exact hostname, each hostname of the routes gets a certificate, in a Secret named `SECRET.HOSTNAME`.
                              type: boolean
                            certificates:
                              description: Secrets with a certificate chain and its key in PEM. A client gets the one for its server name, or else the first.
                              items:
                                description: A Secret of the same mesh, in the short form of Kuma 2.x.
                                properties:
                                  secret:
                                    description: The name of the Secret.
                                    minLength: 1
                                    type: string
                                required:
                                - secret
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            clientValidation:
                              description: Asks clients for a certificate.
                              properties:
                                ca:
                                  description: A Secret with the trusted CAs in PEM.
                                  properties:
                                    secret:
                                      description: The name of the Secret.
                                      minLength: 1
                                      type: string
                                  required:
                                  - secret
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                mode:
                                  description: '`Optional` accepts clients without a certificate, and `InsecureAllowAny` also invalid ones. Default: `Required`.'
                                  enum:
                                  - Required
                                  - Optional
                                  - InsecureAllowAny
                                  type: string
                              required:
                              - ca
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            minVersion:
                              description: 'The oldest version that clients may use: `TLS10`, `TLS11`, `TLS12` or `TLS13`. Default: `TLS12`.'
                              enum:
                              - TLSAuto
                              - TLS10
                              - TLS11
                              - TLS12
                              - TLS13
                              type: string
                            mode:
                              description: 'With `PASSTHROUGH`, the application decrypts the connection; this needs the protocol `TLS`. Default: `TERMINATE`.'
                              enum:
                              - TERMINATE
                              - PASSTHROUGH
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        trustedHops:
                          description: 'The number of HTTP proxies before the gateway that append to `X-Forwarded-For`. Default: 0, and the header is replaced.'
                          format: int32
                          type: integer
                        trustedProxies:
                          description: The addresses or ranges of the proxies before the gateway. Only they may set `X-Forwarded-For` or, with `proxyProtocol`, connect.
                          items:
                            type: string
                          type: array
                      required:
                      - port
                      - protocol
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  shutdownDelay:
                    description: 'How long a stopping instance accepts connections after its health check has begun to fail. Default: `10s`.'
                    type: string
                required:
                - listeners
                type: object
                x-kubernetes-preserve-unknown-fields: true
              instanceNamespace:
                description: 'On Kubernetes, the namespace of its instances. Any Pod there can get its private keys. Default: only machines.'
                type: string
            required:
            - conf
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshhealthchecks.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshHealthCheck
    listKind: MeshHealthCheckList
    plural: meshhealthchecks
    shortNames:
    - mhc
    singular: meshhealthcheck
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Lets callers probe the endpoints of a service, and avoid the unhealthy ones.
            properties:
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        alwaysLogHealthCheckFailures:
                          description: Whether every failure is logged.
                          type: boolean
                        eventLogPath:
                          description: A file to which the proxy logs changes of health.
                          type: string
                        failTrafficOnPanic:
                          description: If too few endpoints are healthy, fails calls instead of sending them to all endpoints.
                          type: boolean
                        grpc:
                          description: Checks with the gRPC health checking protocol.
                          properties:
                            authority:
                              description: 'The `:authority` header of the request. Default: the name of the service, or that of an external endpoint.'
                              type: string
                            disabled:
                              description: Disables gRPC checks.
                              type: boolean
                            serviceName:
                              description: The service name in the health check request.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        healthyThreshold:
                          description: 'The number of successful checks after which it is healthy again. Default: `1`.'
                          format: int32
                          type: integer
                        http:
                          description: Checks with an HTTP request.
                          properties:
                            disabled:
                              description: Disables HTTP checks.
                              type: boolean
                            expectedStatuses:
                              description: 'The status codes that count as healthy. Default: `200`.'
                              items:
                                format: int32
                                type: integer
                              type: array
                            path:
                              description: 'The path of the request. Default: `/`.'
                              type: string
                            requestHeadersToAdd:
                              description: Headers of the request.
                              properties:
                                add:
                                  description: Headers to add, keeping existing values.
                                  items:
                                    description: A header.
                                    properties:
                                      name:
                                        description: The name of the header, in lower case.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      value:
                                        description: The value of the header.
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  maxItems: 16
                                  type: array
                                set:
                                  description: Headers to set, replacing existing values.
                                  items:
                                    description: A header.
                                    properties:
                                      name:
                                        description: The name of the header, in lower case.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      value:
                                        description: The value of the header.
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  maxItems: 16
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        initialJitter:
                          description: The maximum random delay of the first check.
                          type: string
                        interval:
                          description: 'The time between checks. Default: `1m`.'
                          type: string
                        intervalJitter:
                          description: The maximum random time that is added to each interval.
                          type: string
                        intervalJitterPercent:
                          description: The same as a percentage of the interval.
                          format: int32
                          type: integer
                        noTrafficInterval:
                          description: Time between checks of destinations that were never called.
                          type: string
                        reuseConnection:
                          description: Whether checks share a connection.
                          type: boolean
                        tcp:
                          description: Checks by opening a TCP connection.
                          properties:
                            disabled:
                              description: Disables TCP checks.
                              type: boolean
                            receive:
                              description: Texts that the response must contain, in this order.
                              items:
                                type: string
                              type: array
                            send:
                              description: Text to send after connecting. It is sent as written, without base64 decoding.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        timeout:
                          description: 'The timeout of a check. Default: `15s`.'
                          type: string
                        unhealthyThreshold:
                          description: 'The number of failed checks after which an endpoint is unhealthy. Default: `5`.'
                          format: int32
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshhttproutes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshHTTPRoute
    listKind: MeshHTTPRouteList
    plural: meshhttproutes
    shortNames:
    - mhttpr
    singular: meshhttproute
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Routes, splits, redirects, rewrites and mirrors HTTP requests.
            properties:
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: Routes of a destination.
                  properties:
                    default:
                      description: 'For a MeshGateway: settings for all requests to these hostnames, whichever route serves them. Not in Kuma.'
                      properties:
                        allowedAddresses:
                          description: 'For a MeshGateway: only clients with these IP addresses, or in these ranges, may call. Others get 403. Not in Kuma.'
                          items:
                            type: string
                          type: array
                        basicAuth:
                          description: 'For a MeshGateway: asks for a password. The Secret has the users, as `htpasswd -s` writes them. Not in Kuma.'
                          properties:
                            secret:
                              description: The name of the Secret.
                              minLength: 1
                              type: string
                          required:
                          - secret
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        clientRateLimit:
                          description: 'For a MeshGateway: the requests that each client address may send to each instance. Further ones get 429. Not in Kuma.'
                          properties:
                            interval:
                              description: The length of the interval.
                              type: string
                            num:
                              description: The number that is allowed in each interval.
                              format: int32
                              type: integer
                          required:
                          - num
                          - interval
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        compress:
                          description: 'For a MeshGateway: compresses text responses with gzip. Default: false. Not in Kuma.'
                          type: boolean
                        deniedAddresses:
                          description: 'For a MeshGateway: clients with these IP addresses, or in these ranges, get 403, even if they are allowed. Not in Kuma.'
                          items:
                            type: string
                          type: array
                        errorPages:
                          description: 'For a MeshGateway: replaces the responses with these statuses, also those of the backend. Not in Kuma.'
                          items:
                            description: A page that replaces the body of some error responses. The status stays.
                            properties:
                              body:
                                description: 'The text, up to 16 KiB. Default: none.'
                                type: string
                              contentType:
                                description: 'Default: `text/html` for a body that starts with `<`, and `text/plain` for others.'
                                type: string
                              statuses:
                                description: The HTTP statuses.
                                items:
                                  format: int32
                                  maximum: 599
                                  minimum: 400
                                  type: integer
                                minItems: 1
                                type: array
                            required:
                            - statuses
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        externalAuth:
                          description: 'For a MeshGateway: a service that must allow each request, as in a MeshExternalAuthorization. Not in Kuma.'
                          properties:
                            backendRef:
                              description: A MeshService, MeshMultiZoneService or MeshExternalService. The selected proxies need a permission to call it.
                              properties:
                                kind:
                                  description: The kind of the target.
                                  enum:
                                  - Mesh
                                  - MeshService
                                  - MeshExternalService
                                  - MeshMultiZoneService
                                  - MeshHTTPRoute
                                  - Dataplane
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                                  type: object
                                port:
                                  description: Its port. Required if it has several, and for a MeshMultiZoneService.
                                  format: int32
                                  type: integer
                                sectionName:
                                  description: The name of one inbound, listener or port of the target.
                                  type: string
                              required:
                              - kind
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            failOpen:
                              description: 'Allows requests while the service fails or does not answer. Default: false, and they get the status 503.'
                              type: boolean
                            forwardBody:
                              description: 'Sends the start of the body. A request waits for it, so do not use this for gRPC streams of a client. Default: no body.'
                              properties:
                                maxSize:
                                  description: 'In bytes, up to 65535. With the start of a longer body, the service gets `x-envoy-auth-partial-body: true`.'
                                  format: int32
                                  type: integer
                              required:
                              - maxSize
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            grpc:
                              description: Settings for the protocol `GRPC`.
                              properties:
                                allowedHeaders:
                                  description: 'The headers that the service gets. Default: all.'
                                  items:
                                    type: string
                                  type: array
                                protectedHeaders:
                                  description: 'The headers that only the service may set: those of the caller are removed. The service can also set others.'
                                  items:
                                    type: string
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            http:
                              description: Settings for the protocol `HTTP`.
                              properties:
                                allowedHeaders:
                                  description: The headers that the service gets besides `Host` and `Authorization`.
                                  items:
                                    type: string
                                  type: array
                                allowedResponseHeaders:
                                  description: 'The headers of its response that the application gets. Those of the caller are removed. Default: none.'
                                  items:
                                    type: string
                                  type: array
                                path:
                                  description: A prefix for the path of the request, such as `/check`.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            localPort:
                              description: 'Instead of `backendRef`: the port of an agent at `127.0.0.1`, in the Pod or on the machine of each proxy.'
                              format: int32
                              type: integer
                            protocol:
                              description: '`GRPC` for Envoy''s `envoy.service.auth.v3.Authorization`, or `HTTP` for a service that allows with the status 200.'
                              enum:
                              - GRPC
                              - HTTP
                              type: string
                            timeout:
                              description: 'How long a request waits for the decision. Default: 2s.'
                              type: string
                          required:
                          - protocol
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxBodySize:
                          anyOf:
                          - type: integer
                          - type: string
                          description: 'For a MeshGateway: a larger request body gets 413. Bytes, or a size such as `10Mi`. Default: `0`, which is no limit. Not in Kuma.'
                          x-kubernetes-int-or-string: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    hostnames:
                      description: 'For a MeshGateway: names such as `shop.example.com` or `*.example.com`. Default: all names of its listeners.'
                      items:
                        type: string
                      type: array
                    rules:
                      description: The routing rules. The most specific match wins.
                      items:
                        description: 'A rule: requests and what becomes of them.'
                        properties:
                          default:
                            description: What to do with matching requests.
                            properties:
                              allowedAddresses:
                                description: 'For a MeshGateway: only clients with these IP addresses, or in these ranges, may call. Others get 403. Not in Kuma.'
                                items:
                                  type: string
                                type: array
                              backendRefs:
                                description: 'The services that get the requests, by weight. Default: the called service.'
                                items:
                                  description: A destination of a rule, with changes that apply only to its share of the requests.
                                  properties:
                                    kind:
                                      description: The kind of the target.
                                      enum:
                                      - Mesh
                                      - MeshService
                                      - MeshExternalService
                                      - MeshMultiZoneService
                                      - MeshHTTPRoute
                                      - Dataplane
                                      type: string
                                    labels:
                                      additionalProperties:
                                        type: string
                                      description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                                      type: object
                                    port:
                                      description: A port of the destination.
                                      format: int32
                                      type: integer
                                    requestHeaderModifier:
                                      description: Changes headers of requests, after the filters of the rule. Not in Kuma.
                                      properties:
                                        add:
                                          description: Headers to add, keeping existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        remove:
                                          description: Names of headers to remove.
                                          items:
                                            type: string
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers to set, replacing existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    responseHeaderModifier:
                                      description: Changes headers of responses, after the filters of the rule. Not in Kuma.
                                      properties:
                                        add:
                                          description: Headers to add, keeping existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        remove:
                                          description: Names of headers to remove.
                                          items:
                                            type: string
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers to set, replacing existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    sectionName:
                                      description: The name of one inbound, listener or port of the target.
                                      type: string
                                    tls:
                                      description: 'For a MeshGateway: calls a backend that has no sidecar with HTTPS. Not in Kuma.'
                                      properties:
                                        caCertificates:
                                          description: 'The trusted CAs in PEM. Default: those of the gateway''s system.'
                                          type: string
                                        hostname:
                                          description: The server name that the gateway sends.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        subjectAltNames:
                                          description: 'The certificate must have one of these DNS names or URIs. Default: `hostname`.'
                                          items:
                                            type: string
                                          type: array
                                      required:
                                      - hostname
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    weight:
                                      default: 1
                                      description: Its share of the traffic, relative to the other weights in the list.
                                      maximum: 4294967295
                                      minimum: 0
                                      type: integer
                                  required:
                                  - kind
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                              basicAuth:
                                description: 'For a MeshGateway: asks for a password. The Secret has the users, as `htpasswd -s` writes them. Not in Kuma.'
                                properties:
                                  secret:
                                    description: The name of the Secret.
                                    minLength: 1
                                    type: string
                                required:
                                - secret
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              clientRateLimit:
                                description: 'For a MeshGateway: the requests that each client address may send to each instance. Further ones get 429. Not in Kuma.'
                                properties:
                                  interval:
                                    description: The length of the interval.
                                    type: string
                                  num:
                                    description: The number that is allowed in each interval.
                                    format: int32
                                    type: integer
                                required:
                                - num
                                - interval
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              compress:
                                description: 'For a MeshGateway: compresses text responses with gzip. Default: false. Not in Kuma.'
                                type: boolean
                              cors:
                                description: Answers CORS preflight requests, and adds CORS headers to responses. Not in Kuma.
                                properties:
                                  allowCredentials:
                                    description: Whether requests may have credentials.
                                    type: boolean
                                  allowHeaders:
                                    description: The headers that requests may have.
                                    items:
                                      pattern: ^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$
                                      type: string
                                    type: array
                                  allowMethods:
                                    description: The methods that requests may have.
                                    items:
                                      pattern: ^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$
                                      type: string
                                    type: array
                                  allowOrigins:
                                    description: '`scheme://host[:port]`, in which `*` matches any text, or `*` alone.'
                                    items:
                                      maxLength: 253
                                      pattern: ^(\*|https?://[A-Za-z0-9*.-]+(:[0-9]+)?)$
                                      type: string
                                    maxItems: 64
                                    type: array
                                  exposeHeaders:
                                    description: The headers of responses that scripts may read.
                                    items:
                                      pattern: ^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$
                                      type: string
                                    type: array
                                  maxAge:
                                    description: How long the answer to a preflight request may be cached, in seconds.
                                    format: int32
                                    type: integer
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              deniedAddresses:
                                description: 'For a MeshGateway: clients with these IP addresses, or in these ranges, get 403, even if they are allowed. Not in Kuma.'
                                items:
                                  type: string
                                type: array
                              directResponse:
                                description: 'For a MeshGateway: answers without a backend. Not in Kuma.'
                                properties:
                                  body:
                                    description: 'The text, up to 16 KiB. Default: none.'
                                    type: string
                                  contentType:
                                    description: 'Default: `text/html` for a body that starts with `<`, and `text/plain` for others.'
                                    type: string
                                  status:
                                    description: The HTTP status.
                                    format: int32
                                    maximum: 599
                                    minimum: 200
                                    type: integer
                                required:
                                - status
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              errorPages:
                                description: 'For a MeshGateway: replaces the responses with these statuses, also those of the backend. Not in Kuma.'
                                items:
                                  description: A page that replaces the body of some error responses. The status stays.
                                  properties:
                                    body:
                                      description: 'The text, up to 16 KiB. Default: none.'
                                      type: string
                                    contentType:
                                      description: 'Default: `text/html` for a body that starts with `<`, and `text/plain` for others.'
                                      type: string
                                    statuses:
                                      description: The HTTP statuses.
                                      items:
                                        format: int32
                                        maximum: 599
                                        minimum: 400
                                        type: integer
                                      minItems: 1
                                      type: array
                                  required:
                                  - statuses
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                              externalAuth:
                                description: 'For a MeshGateway: a service that must allow each request, as in a MeshExternalAuthorization. Not in Kuma.'
                                properties:
                                  backendRef:
                                    description: A MeshService, MeshMultiZoneService or MeshExternalService. The selected proxies need a permission to call it.
                                    properties:
                                      kind:
                                        description: The kind of the target.
                                        enum:
                                        - Mesh
                                        - MeshService
                                        - MeshExternalService
                                        - MeshMultiZoneService
                                        - MeshHTTPRoute
                                        - Dataplane
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                                        type: object
                                      port:
                                        description: Its port. Required if it has several, and for a MeshMultiZoneService.
                                        format: int32
                                        type: integer
                                      sectionName:
                                        description: The name of one inbound, listener or port of the target.
                                        type: string
                                    required:
                                    - kind
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  failOpen:
                                    description: 'Allows requests while the service fails or does not answer. Default: false, and they get the status 503.'
                                    type: boolean
                                  forwardBody:
                                    description: 'Sends the start of the body. A request waits for it, so do not use this for gRPC streams of a client. Default: no body.'
                                    properties:
                                      maxSize:
                                        description: 'In bytes, up to 65535. With the start of a longer body, the service gets `x-envoy-auth-partial-body: true`.'
                                        format: int32
                                        type: integer
                                    required:
                                    - maxSize
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  grpc:
                                    description: Settings for the protocol `GRPC`.
                                    properties:
                                      allowedHeaders:
                                        description: 'The headers that the service gets. Default: all.'
                                        items:
                                          type: string
                                        type: array
                                      protectedHeaders:
                                        description: 'The headers that only the service may set: those of the caller are removed. The service can also set others.'
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  http:
                                    description: Settings for the protocol `HTTP`.
                                    properties:
                                      allowedHeaders:
                                        description: The headers that the service gets besides `Host` and `Authorization`.
                                        items:
                                          type: string
                                        type: array
                                      allowedResponseHeaders:
                                        description: 'The headers of its response that the application gets. Those of the caller are removed. Default: none.'
                                        items:
                                          type: string
                                        type: array
                                      path:
                                        description: A prefix for the path of the request, such as `/check`.
                                        type: string
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  localPort:
                                    description: 'Instead of `backendRef`: the port of an agent at `127.0.0.1`, in the Pod or on the machine of each proxy.'
                                    format: int32
                                    type: integer
                                  protocol:
                                    description: '`GRPC` for Envoy''s `envoy.service.auth.v3.Authorization`, or `HTTP` for a service that allows with the status 200.'
                                    enum:
                                    - GRPC
                                    - HTTP
                                    type: string
                                  timeout:
                                    description: 'How long a request waits for the decision. Default: 2s.'
                                    type: string
                                required:
                                - protocol
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              filters:
                                description: Changes to requests and responses.
                                items:
                                  description: A change on the way.
                                  properties:
                                    requestHeaderModifier:
                                      description: Changes the headers of requests.
                                      properties:
                                        add:
                                          description: Headers to add, keeping existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        remove:
                                          description: Names of headers to remove.
                                          items:
                                            type: string
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers to set, replacing existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestMirror:
                                      description: Sends a copy of requests to another service, and ignores its responses.
                                      properties:
                                        backendRef:
                                          description: The service that gets the copies.
                                          properties:
                                            kind:
                                              description: The kind of the target.
                                              enum:
                                              - Mesh
                                              - MeshService
                                              - MeshExternalService
                                              - MeshMultiZoneService
                                              - MeshHTTPRoute
                                              - Dataplane
                                              type: string
                                            labels:
                                              additionalProperties:
                                                type: string
                                              description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                                              type: object
                                            port:
                                              description: A port of the destination.
                                              format: int32
                                              type: integer
                                            sectionName:
                                              description: The name of one inbound, listener or port of the target.
                                              type: string
                                            weight:
                                              default: 1
                                              description: Its share of the traffic, relative to the other weights in the list.
                                              maximum: 4294967295
                                              minimum: 0
                                              type: integer
                                          required:
                                          - kind
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        percentage:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          description: 'The percentage of requests to copy. Quote decimals: `"0.5"`. Default: `100`.'
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - backendRef
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestRedirect:
                                      description: Responds with a redirect.
                                      properties:
                                        hostname:
                                          description: The host in the `Location` header.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        path:
                                          description: The path in the `Location` header.
                                          properties:
                                            replaceFullPath:
                                              description: Replaces the whole path.
                                              type: string
                                            replacePrefixMatch:
                                              description: Replaces the prefix that a `PathPrefix` has matched.
                                              type: string
                                            replaceRegexMatch:
                                              description: 'For a MeshGateway: builds the new path from the groups of a regular expression. Not in Kuma.'
                                              properties:
                                                pattern:
                                                  description: An RE2 regular expression for the whole path, without the query. Other paths stay as they are.
                                                  type: string
                                                substitution:
                                                  description: The new path, in which `$1` to `$9` stand for the groups of the pattern.
                                                  type: string
                                              required:
                                              - pattern
                                              - substitution
                                              type: object
                                              x-kubernetes-preserve-unknown-fields: true
                                            type:
                                              description: The type. Set the field of the same name.
                                              enum:
                                              - ReplaceFullPath
                                              - ReplacePrefixMatch
                                              - ReplaceRegexMatch
                                              type: string
                                          required:
                                          - type
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        port:
                                          description: The port in the `Location` header.
                                          format: int32
                                          maximum: 65535
                                          minimum: 1
                                          type: integer
                                        scheme:
                                          description: The scheme in the `Location` header.
                                          enum:
                                          - http
                                          - https
                                          type: string
                                        statusCode:
                                          default: 302
                                          description: The status code of the redirect.
                                          enum:
                                          - 301
                                          - 302
                                          - 303
                                          - 307
                                          - 308
                                          type: integer
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    responseHeaderModifier:
                                      description: Changes the headers of responses.
                                      properties:
                                        add:
                                          description: Headers to add, keeping existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        remove:
                                          description: Names of headers to remove.
                                          items:
                                            type: string
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers to set, replacing existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    type:
                                      description: The type. Set the field of the same name.
                                      enum:
                                      - RequestHeaderModifier
                                      - ResponseHeaderModifier
                                      - RequestRedirect
                                      - URLRewrite
                                      - RequestMirror
                                      type: string
                                    urlRewrite:
                                      description: Changes the host or path before forwarding.
                                      properties:
                                        hostToBackendHostname:
                                          description: Not supported; must not be true.
                                          type: boolean
                                        hostname:
                                          description: The new `Host` header.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        path:
                                          description: The new path.
                                          properties:
                                            replaceFullPath:
                                              description: Replaces the whole path.
                                              type: string
                                            replacePrefixMatch:
                                              description: Replaces the prefix that a `PathPrefix` has matched.
                                              type: string
                                            replaceRegexMatch:
                                              description: 'For a MeshGateway: builds the new path from the groups of a regular expression. Not in Kuma.'
                                              properties:
                                                pattern:
                                                  description: An RE2 regular expression for the whole path, without the query. Other paths stay as they are.
                                                  type: string
                                                substitution:
                                                  description: The new path, in which `$1` to `$9` stand for the groups of the pattern.
                                                  type: string
                                              required:
                                              - pattern
                                              - substitution
                                              type: object
                                              x-kubernetes-preserve-unknown-fields: true
                                            type:
                                              description: The type. Set the field of the same name.
                                              enum:
                                              - ReplaceFullPath
                                              - ReplacePrefixMatch
                                              - ReplaceRegexMatch
                                              type: string
                                          required:
                                          - type
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                  required:
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                              maxBodySize:
                                anyOf:
                                - type: integer
                                - type: string
                                description: 'For a MeshGateway: a larger request body gets 413. Bytes, or a size such as `10Mi`. Default: `0`, which is no limit. Not in Kuma.'
                                x-kubernetes-int-or-string: true
                              retry:
                                description: Replaces the retries of a MeshRetry, for all methods. Not in Kuma.
                                properties:
                                  attempts:
                                    description: 'The maximum number of retries. Default: `1`.'
                                    format: int32
                                    type: integer
                                  backoff:
                                    description: 'The base of the exponential, random delay before a retry. Default: `25ms`.'
                                    type: string
                                  codes:
                                    description: The status codes that are retried, in addition to connection errors.
                                    items:
                                      format: int32
                                      maximum: 599
                                      minimum: 400
                                      type: integer
                                    type: array
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              timeouts:
                                description: Replaces the request timeout of a MeshTimeout. `0s` disables a timeout. Not in Kuma.
                                properties:
                                  backendRequest:
                                    description: The timeout of each attempt.
                                    type: string
                                  request:
                                    description: The timeout of a request with all its retries.
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          matches:
                            description: The rule applies if any item matches. All fields of that item must match.
                            items:
                              description: 'A match of requests: all of its parts must hold.'
                              properties:
                                headers:
                                  description: Headers that must all match.
                                  items:
                                    description: A match of a header.
                                    properties:
                                      name:
                                        description: The name of the header, in lower case.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      type:
                                        default: Exact
                                        description: How the header is compared.
                                        enum:
                                        - Exact
                                        - Present
                                        - RegularExpression
                                        - Absent
                                        - Prefix
                                        type: string
                                      value:
                                        description: The value, prefix or RE2 regular expression. Omit it for `Present` and `Absent`.
                                        type: string
                                    required:
                                    - name
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                method:
                                  description: Matches the HTTP method.
                                  enum:
                                  - CONNECT
                                  - DELETE
                                  - GET
                                  - HEAD
                                  - OPTIONS
                                  - PATCH
                                  - POST
                                  - PUT
                                  - TRACE
                                  type: string
                                path:
                                  description: Matches the path.
                                  properties:
                                    type:
                                      description: How the path is compared. A prefix matches whole segments.
                                      enum:
                                      - Exact
                                      - PathPrefix
                                      - RegularExpression
                                      type: string
                                    value:
                                      description: The path, prefix or RE2 regular expression.
                                      minLength: 1
                                      type: string
                                  required:
                                  - value
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                queryParams:
                                  description: Query parameters that must all match.
                                  items:
                                    description: A match of a query parameter.
                                    properties:
                                      name:
                                        description: The name of the parameter.
                                        minLength: 1
                                        type: string
                                      type:
                                        description: How the value is compared.
                                        enum:
                                        - Exact
                                        - RegularExpression
                                        type: string
                                      value:
                                        description: The value or RE2 regular expression.
                                        type: string
                                    required:
                                    - type
                                    - name
                                    - value
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            minItems: 1
                            type: array
                        required:
                        - matches
                        - default
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      type: array
                    targetRef:
                      description: The called service, by `labels`. A route for a MeshGateway has the kind `Mesh` here.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - rules
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshidentities.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshIdentity
    listKind: MeshIdentityList
    plural: meshidentities
    shortNames:
    - mid
    singular: meshidentity
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Gives proxies SPIFFE IDs and certificates, which enables mTLS.
            properties:
              provider:
                description: The issuer of certificates. Without one, the SPIFFE IDs are announced but no certificates are issued.
                properties:
                  bundled:
                    description: The control plane issues the certificates.
                    properties:
                      autogenerate:
                        description: Lets the control plane generate the CA.
                        properties:
                          enabled:
                            description: Generates a self-signed CA.
                            type: boolean
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      ca:
                        description: Your own CA, instead of a generated one.
                        properties:
                          certificate:
                            description: The certificate of the CA, as PEM.
                            properties:
                              envVar:
                                description: An environment variable of the control plane.
                                properties:
                                  name:
                                    description: The name of the variable.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              file:
                                description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                properties:
                                  path:
                                    description: The absolute path of the file.
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              insecureInline:
                                description: A value in this resource. Do not use it for private keys in production.
                                properties:
                                  value:
                                    description: The value as plain text.
                                    type: string
                                required:
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              secretRef:
                                description: A Secret of the same mesh.
                                properties:
                                  kind:
                                    description: Always `Secret`.
                                    enum:
                                    - Secret
                                    type: string
                                  name:
                                    description: The name of the Secret.
                                    type: string
                                required:
                                - kind
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                enum:
                                - File
                                - Secret
                                - EnvVar
                                - InsecureInline
                                type: string
                            required:
                            - type
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          privateKey:
                            description: The private key of the CA, as PEM.
                            properties:
                              envVar:
                                description: An environment variable of the control plane.
                                properties:
                                  name:
                                    description: The name of the variable.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              file:
                                description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                properties:
                                  path:
                                    description: The absolute path of the file.
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              insecureInline:
                                description: A value in this resource. Do not use it for private keys in production.
                                properties:
                                  value:
                                    description: The value as plain text.
                                    type: string
                                required:
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              secretRef:
                                description: A Secret of the same mesh.
                                properties:
                                  kind:
                                    description: Always `Secret`.
                                    enum:
                                    - Secret
                                    type: string
                                  name:
                                    description: The name of the Secret.
                                    type: string
                                required:
                                - kind
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                enum:
                                - File
                                - Secret
                                - EnvVar
                                - InsecureInline
                                type: string
                            required:
                            - type
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      certificateParameters:
                        description: Parameters of workload certificates.
                        properties:
                          expiry:
                            description: 'The lifetime of a certificate. Certificates are renewed automatically. Default: `120h`.'
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      insecureAllowSelfSigned:
                        description: Allows a self-signed CA, such as a generated one.
                        type: boolean
                      meshTrustCreation:
                        description: 'Whether to create a MeshTrust for the CA, so that proxies trust it. Default: `Enabled`.'
                        enum:
                        - Enabled
                        - Disabled
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  extension:
                    description: The control plane issues the certificates with an intermediate CA that Vault or OpenBao signs.
                    properties:
                      config:
                        description: The configuration of the extension.
                        properties:
                          connection:
                            description: How the control plane of a zone reaches Vault.
                            properties:
                              agent:
                                description: A Vault Agent or Vault Proxy adds its own token to requests.
                                properties:
                                  address:
                                    description: Its URL, such as `http://127.0.0.1:8100`.
                                    type: string
                                required:
                                - address
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              namespace:
                                description: The Vault namespace.
                                type: string
                              server:
                                description: The control plane logs in to a Vault server.
                                properties:
                                  address:
                                    description: Its URL, such as `https://vault.example.com:8200`. Redirects are not followed.
                                    type: string
                                  auth:
                                    description: How to log in.
                                    properties:
                                      appRole:
                                        description: Logs in with a role ID and a secret ID.
                                        properties:
                                          mount:
                                            description: 'The path of the auth method. Default: `approle`.'
                                            type: string
                                          roleId:
                                            description: The role ID.
                                            type: string
                                          secretId:
                                            description: The secret ID. It must be set.
                                            properties:
                                              envVar:
                                                description: An environment variable of the control plane.
                                                properties:
                                                  name:
                                                    description: The name of the variable.
                                                    type: string
                                                required:
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              file:
                                                description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                                properties:
                                                  path:
                                                    description: The absolute path of the file.
                                                    type: string
                                                required:
                                                - path
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              insecureInline:
                                                description: A value in this resource. Do not use it for private keys in production.
                                                properties:
                                                  value:
                                                    description: The value as plain text.
                                                    type: string
                                                required:
                                                - value
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              secretRef:
                                                description: A Secret of the same mesh.
                                                properties:
                                                  kind:
                                                    description: Always `Secret`.
                                                    enum:
                                                    - Secret
                                                    type: string
                                                  name:
                                                    description: The name of the Secret.
                                                    type: string
                                                required:
                                                - kind
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              type:
                                                description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                                enum:
                                                - File
                                                - Secret
                                                - EnvVar
                                                - InsecureInline
                                                type: string
                                            required:
                                            - type
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                        required:
                                        - roleId
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      kubernetes:
                                        description: Logs in with a service account token.
                                        properties:
                                          mount:
                                            description: 'The path of the auth method. Default: `kubernetes`.'
                                            type: string
                                          role:
                                            description: The role in Vault.
                                            type: string
                                          token:
                                            description: The service account token. If absent, that of the control plane's Pod.
                                            properties:
                                              envVar:
                                                description: An environment variable of the control plane.
                                                properties:
                                                  name:
                                                    description: The name of the variable.
                                                    type: string
                                                required:
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              file:
                                                description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                                properties:
                                                  path:
                                                    description: The absolute path of the file.
                                                    type: string
                                                required:
                                                - path
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              insecureInline:
                                                description: A value in this resource. Do not use it for private keys in production.
                                                properties:
                                                  value:
                                                    description: The value as plain text.
                                                    type: string
                                                required:
                                                - value
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              secretRef:
                                                description: A Secret of the same mesh.
                                                properties:
                                                  kind:
                                                    description: Always `Secret`.
                                                    enum:
                                                    - Secret
                                                    type: string
                                                  name:
                                                    description: The name of the Secret.
                                                    type: string
                                                required:
                                                - kind
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              type:
                                                description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                                enum:
                                                - File
                                                - Secret
                                                - EnvVar
                                                - InsecureInline
                                                type: string
                                            required:
                                            - type
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                        required:
                                        - role
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      tls:
                                        description: Logs in with a client certificate.
                                        properties:
                                          clientCert:
                                            description: The certificate, as PEM. It must be set.
                                            properties:
                                              envVar:
                                                description: An environment variable of the control plane.
                                                properties:
                                                  name:
                                                    description: The name of the variable.
                                                    type: string
                                                required:
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              file:
                                                description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                                properties:
                                                  path:
                                                    description: The absolute path of the file.
                                                    type: string
                                                required:
                                                - path
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              insecureInline:
                                                description: A value in this resource. Do not use it for private keys in production.
                                                properties:
                                                  value:
                                                    description: The value as plain text.
                                                    type: string
                                                required:
                                                - value
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              secretRef:
                                                description: A Secret of the same mesh.
                                                properties:
                                                  kind:
                                                    description: Always `Secret`.
                                                    enum:
                                                    - Secret
                                                    type: string
                                                  name:
                                                    description: The name of the Secret.
                                                    type: string
                                                required:
                                                - kind
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              type:
                                                description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                                enum:
                                                - File
                                                - Secret
                                                - EnvVar
                                                - InsecureInline
                                                type: string
                                            required:
                                            - type
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          clientKey:
                                            description: Its private key, as PEM. It must be set.
                                            properties:
                                              envVar:
                                                description: An environment variable of the control plane.
                                                properties:
                                                  name:
                                                    description: The name of the variable.
                                                    type: string
                                                required:
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              file:
                                                description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                                properties:
                                                  path:
                                                    description: The absolute path of the file.
                                                    type: string
                                                required:
                                                - path
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              insecureInline:
                                                description: A value in this resource. Do not use it for private keys in production.
                                                properties:
                                                  value:
                                                    description: The value as plain text.
                                                    type: string
                                                required:
                                                - value
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              secretRef:
                                                description: A Secret of the same mesh.
                                                properties:
                                                  kind:
                                                    description: Always `Secret`.
                                                    enum:
                                                    - Secret
                                                    type: string
                                                  name:
                                                    description: The name of the Secret.
                                                    type: string
                                                required:
                                                - kind
                                                - name
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              type:
                                                description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                                enum:
                                                - File
                                                - Secret
                                                - EnvVar
                                                - InsecureInline
                                                type: string
                                            required:
                                            - type
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          mount:
                                            description: 'The path of the auth method. Default: `cert`.'
                                            type: string
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      token:
                                        description: A Vault token. The control plane renews it, and reads it again every minute.
                                        properties:
                                          envVar:
                                            description: An environment variable of the control plane.
                                            properties:
                                              name:
                                                description: The name of the variable.
                                                type: string
                                            required:
                                            - name
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          file:
                                            description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                            properties:
                                              path:
                                                description: The absolute path of the file.
                                                type: string
                                            required:
                                            - path
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          insecureInline:
                                            description: A value in this resource. Do not use it for private keys in production.
                                            properties:
                                              value:
                                                description: The value as plain text.
                                                type: string
                                            required:
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          secretRef:
                                            description: A Secret of the same mesh.
                                            properties:
                                              kind:
                                                description: Always `Secret`.
                                                enum:
                                                - Secret
                                                type: string
                                              name:
                                                description: The name of the Secret.
                                                type: string
                                            required:
                                            - kind
                                            - name
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type:
                                            description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                            enum:
                                            - File
                                            - Secret
                                            - EnvVar
                                            - InsecureInline
                                            type: string
                                        required:
                                        - type
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: 'The auth method. Set the field of the same name. Default: `Token`.'
                                        enum:
                                        - Token
                                        - AppRole
                                        - Kubernetes
                                        - TLS
                                        type: string
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  tls:
                                    description: How to verify its certificate.
                                    properties:
                                      caCert:
                                        description: The trusted CAs, as PEM. If absent, those of the operating system.
                                        properties:
                                          envVar:
                                            description: An environment variable of the control plane.
                                            properties:
                                              name:
                                                description: The name of the variable.
                                                type: string
                                            required:
                                            - name
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          file:
                                            description: A file on the control plane, below its setting `general.dataSourceDirectory`.
                                            properties:
                                              path:
                                                description: The absolute path of the file.
                                                type: string
                                            required:
                                            - path
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          insecureInline:
                                            description: A value in this resource. Do not use it for private keys in production.
                                            properties:
                                              value:
                                                description: The value as plain text.
                                                type: string
                                            required:
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          secretRef:
                                            description: A Secret of the same mesh.
                                            properties:
                                              kind:
                                                description: Always `Secret`.
                                                enum:
                                                - Secret
                                                type: string
                                              name:
                                                description: The name of the Secret.
                                                type: string
                                            required:
                                            - kind
                                            - name
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type:
                                            description: Where the value comes from. Set the field of the same name, or `secretRef` for `Secret`.
                                            enum:
                                            - File
                                            - Secret
                                            - EnvVar
                                            - InsecureInline
                                            type: string
                                        required:
                                        - type
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      serverName:
                                        description: The DNS name in the certificate, if it is not the host of `address`.
                                        type: string
                                      skipVerify:
                                        description: Accepts any certificate. Use it only for tests.
                                        type: boolean
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - address
                                - auth
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: 'The type. Set the field of the same name. Default: `Server`.'
                                enum:
                                - Server
                                - Agent
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          meshTrustCreation:
                            description: 'Must be `Enabled`, because proxies have to trust each new intermediate CA. Default: `Enabled`.'
                            enum:
                            - Enabled
                            - Disabled
                            type: string
                          pki:
                            description: The PKI secrets engine, and the lifetimes of certificates.
                            properties:
                              certificateParameters:
                                description: Parameters of workload certificates.
                                properties:
                                  expiry:
                                    description: 'The lifetime of a certificate. Certificates are renewed automatically. Default: `120h`.'
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              intermediateExpiry:
                                description: 'The lifetime of an intermediate CA, at least `1h`. It is replaced after a third of that. Default: `720h`.'
                                type: string
                              issuer:
                                description: 'The name or ID of the issuer that signs. When it changes in Vault, the intermediate CA is replaced. Default: `default`.'
                                type: string
                              mount:
                                description: 'The path of the secrets engine. Default: `kong-mesh-pki-<mesh>`.'
                                type: string
                              role:
                                description: 'Ignored: roles do not apply to intermediate CAs.'
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        required:
                        - connection
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: The name of the extension. The only one is `vault`, which also works with OpenBao.
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spire:
                    description: A SPIRE agent issues the certificates.
                    properties:
                      agent:
                        description: The agent on the node.
                        properties:
                          timeout:
                            description: 'The timeout for connecting to the agent. Default: `1s`.'
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: The type. Set the field of the same name.
                    enum:
                    - Bundled
                    - Spire
                    - Extension
                    type: string
                required:
                - type
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: 'The proxies that get this identity. Default: none.'
                properties:
                  dataplane:
                    description: 'Selects Dataplanes by their labels. Default: none.'
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The labels that a resource must all have. `{}` selects all resources.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              spiffeID:
                description: Go templates for the SPIFFE IDs of the proxies.
                properties:
                  path:
                    description: The path. If absent, `/workload/{{ .Workload }}`, or on Kubernetes `/ns/{{ .Namespace }}/sa/{{ .ServiceAccount }}`.
                    type: string
                  trustDomain:
                    description: 'The trust domain. Default: `{{ .Mesh }}.{{ .Zone }}.mesh.local`.'
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshinsights.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshInsight
    listKind: MeshInsightList
    plural: meshinsights
    singular: meshinsight
  scope: Cluster
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshloadbalancingstrategies.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshLoadBalancingStrategy
    listKind: MeshLoadBalancingStrategyList
    plural: meshloadbalancingstrategies
    shortNames:
    - mlbs
    singular: meshloadbalancingstrategy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Chooses the load balancing algorithm, and which zones and endpoints callers prefer.
            properties:
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        hashPolicies:
                          description: The parts of a request that `RingHash` and `Maglev` hash.
                          items:
                            description: What of a request is hashed.
                            properties:
                              connection:
                                description: Hashes a property of the connection.
                                properties:
                                  sourceIP:
                                    description: Hashes the source IP address.
                                    type: boolean
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              cookie:
                                description: Hashes a cookie.
                                properties:
                                  name:
                                    description: The name of the cookie.
                                    minLength: 1
                                    type: string
                                  path:
                                    description: The path of a created cookie.
                                    type: string
                                  ttl:
                                    description: If set, the proxy creates a missing cookie with this lifetime.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              filterState:
                                description: Hashes an object in Envoy's filter state.
                                properties:
                                  key:
                                    description: The name of the object.
                                    minLength: 1
                                    type: string
                                required:
                                - key
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              header:
                                description: Hashes a request header.
                                properties:
                                  name:
                                    description: The name of the header or query parameter.
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              queryParameter:
                                description: Hashes a query parameter.
                                properties:
                                  name:
                                    description: The name of the header or query parameter.
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              terminal:
                                description: Skips the remaining items if this one produces a hash.
                                type: boolean
                              type:
                                description: The type. Set the field of the same name.
                                enum:
                                - Header
                                - Cookie
                                - Connection
                                - QueryParameter
                                - FilterState
                                type: string
                            required:
                            - type
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        loadBalancer:
                          description: The algorithm that chooses among the preferred endpoints.
                          properties:
                            leastRequest:
                              description: Prefers endpoints with fewer active requests.
                              properties:
                                activeRequestBias:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  description: How strongly active requests lower the weight of an endpoint. 0 ignores them.
                                  x-kubernetes-int-or-string: true
                                choiceCount:
                                  description: 'The number of random endpoints that are compared. Default: `2`.'
                                  format: int32
                                  minimum: 2
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            maglev:
                              description: Consistent hashing with a table of fixed size.
                              properties:
                                tableSize:
                                  description: Size of the table, a prime.
                                  format: int32
                                  maximum: 5000011
                                  minimum: 1
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            random:
                              description: Chooses an endpoint at random. It has no options.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            ringHash:
                              description: Consistent hashing with a ring.
                              properties:
                                hashFunction:
                                  description: The hash function.
                                  enum:
                                  - XXHash
                                  - MurmurHash2
                                  type: string
                                maxRingSize:
                                  description: The maximum number of entries in the ring.
                                  format: int32
                                  maximum: 8000000
                                  minimum: 1
                                  type: integer
                                minRingSize:
                                  description: 'The minimum number of entries in the ring. More entries spread calls more evenly. Default: `1024`.'
                                  format: int32
                                  maximum: 8000000
                                  minimum: 1
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            roundRobin:
                              description: Uses the endpoints in turn. It has no options.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type:
                              description: The algorithm. The field of the same name has its options.
                              enum:
                              - RoundRobin
                              - LeastRequest
                              - RingHash
                              - Random
                              - Maglev
                              type: string
                          required:
                          - type
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        localityAwareness:
                          description: Prefers endpoints near the caller.
                          properties:
                            crossZone:
                              description: When calls fail over to other zones, and to which.
                              properties:
                                failover:
                                  description: Where calls go when the zone has too few endpoints, in order.
                                  items:
                                    description: Where calls go when the zone has too few endpoints.
                                    properties:
                                      from:
                                        description: 'The zones of the callers to which this item applies. Default: all zones.'
                                        properties:
                                          zones:
                                            description: The names of the zones.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - zones
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      to:
                                        description: The zones that get the calls.
                                        properties:
                                          type:
                                            description: How the zones are selected. `None` ends the failover.
                                            enum:
                                            - None
                                            - Only
                                            - Any
                                            - AnyExcept
                                            type: string
                                          zones:
                                            description: The names of the zones, for `Only` and `AnyExcept`.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - type
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                    required:
                                    - to
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                failoverThreshold:
                                  description: When calls start to go to other zones.
                                  properties:
                                    percentage:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      description: 'Calls fail over if less than this percentage of the instances of a zone is ready. Default: `50`.'
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - percentage
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: Spreads calls over all zones instead of preferring the local one.
                              type: boolean
                            localZone:
                              description: Preferences among the endpoints in the zone of the caller. With it, calls fail over only as `crossZone` allows.
                              properties:
                                affinityTags:
                                  description: Tags that endpoints should share with the caller, most important first.
                                  items:
                                    description: A tag that endpoints should share with the caller.
                                    properties:
                                      key:
                                        description: The label, such as `topology.kubernetes.io/zone`.
                                        type: string
                                      weight:
                                        description: The relative weight of endpoints that share it. If absent, it follows from the order of the list.
                                        format: int32
                                        type: integer
                                    required:
                                    - key
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        warmUp:
                          description: The time during which the share of a new instance grows from a tenth to its full size. Needs `RoundRobin` or `LeastRequest`. Not in Kuma.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshmetrics.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshMetric
    listKind: MeshMetricList
    plural: meshmetrics
    shortNames:
    - mm
    singular: meshmetric
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Publishes the metrics of proxies and applications to Prometheus or OpenTelemetry.
            properties:
              default:
                description: The configuration to apply.
                properties:
                  applications:
                    description: Prometheus endpoints of the application, whose metrics the proxy publishes with its own.
                    items:
                      description: Metrics of the workload.
                      properties:
                        address:
                          description: 'The address at which it serves them. Default: that of the workload.'
                          type: string
                        name:
                          description: The name of the application in its metrics.
                          type: string
                        path:
                          default: /metrics
                          description: The path at which the application serves metrics.
                          type: string
                        port:
                          description: The port on which the application serves metrics.
                          format: int32
                          type: integer
                      required:
                      - port
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  backends:
                    description: Where metrics are published.
                    items:
                      description: Who gets metrics.
                      properties:
                        openTelemetry:
                          description: Pushes metrics to an OpenTelemetry collector.
                          properties:
                            backendRef:
                              description: The MeshOpenTelemetryBackend that describes the collector.
                              properties:
                                kind:
                                  description: Always `MeshOpenTelemetryBackend`.
                                  enum:
                                  - MeshOpenTelemetryBackend
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  description: The labels that the backend must have. If several match, the oldest is used.
                                  type: object
                              required:
                              - kind
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            refreshInterval:
                              description: 'The time between pushes. Default: `1m`.'
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        prometheus:
                          description: Serves metrics for Prometheus to scrape.
                          properties:
                            clientId:
                              description: 'Only the Prometheus with this `client_id` in its `kuma_sd_configs` discovers the proxy. Default: any.'
                              type: string
                            path:
                              default: /metrics
                              description: The path at which the proxy serves metrics.
                              type: string
                            port:
                              default: 5670
                              description: The port on which the proxy serves metrics.
                              format: int32
                              type: integer
                            tls:
                              description: TLS on that port.
                              properties:
                                mode:
                                  default: Disabled
                                  description: '`ProvidedTLS` uses the certificate in `--metrics-cert-path` of `kuma-dp`, and `ActiveMTLSBackend` that of the mesh.'
                                  enum:
                                  - Disabled
                                  - ProvidedTLS
                                  - ActiveMTLSBackend
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: The type. Set the field of the same name.
                          enum:
                          - Prometheus
                          - OpenTelemetry
                          type: string
                      required:
                      - type
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  sidecar:
                    description: Selects the metrics of Envoy.
                    properties:
                      includeUnused:
                        description: Includes metrics that were never updated.
                        type: boolean
                      profiles:
                        description: Selects metrics by profile and by name.
                        properties:
                          appendProfiles:
                            description: Predefined sets of metrics.
                            items:
                              description: A known set of metrics.
                              properties:
                                name:
                                  description: The name of the profile.
                                  enum:
                                  - All
                                  - Basic
                                  - None
                                  type: string
                              required:
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          exclude:
                            description: Metrics to remove from the profiles.
                            items:
                              description: Metrics by name.
                              properties:
                                match:
                                  description: The name of a metric, a part of it, or a regular expression.
                                  type: string
                                type:
                                  description: How the name is compared.
                                  enum:
                                  - Prefix
                                  - Regex
                                  - Exact
                                  - Contains
                                  type: string
                              required:
                              - type
                              - match
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          include:
                            description: Metrics to add. This takes precedence over `exclude`.
                            items:
                              description: Metrics by name.
                              properties:
                                match:
                                  description: The name of a metric, a part of it, or a regular expression.
                                  type: string
                                type:
                                  description: How the name is compared.
                                  enum:
                                  - Prefix
                                  - Regex
                                  - Exact
                                  - Contains
                                  type: string
                              required:
                              - type
                              - match
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshmultizoneservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshMultiZoneService
    listKind: MeshMultiZoneServiceList
    plural: meshmultizoneservices
    shortNames:
    - mzsvc
    singular: meshmultizoneservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.addresses[0].hostname
      name: Hostname
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Combines MeshServices of several zones under one name, with failover between them.
            properties:
              ports:
                description: The ports that workloads call.
                items:
                  description: A port of a MeshMultiZoneService.
                  properties:
                    appProtocol:
                      default: tcp
                      description: '`tcp`, `http`, `http2` or `grpc`. Policies for HTTP have no effect on `tcp`.'
                      type: string
                    name:
                      description: The name by which `sectionName` of a policy refers to the port.
                      type: string
                    port:
                      description: The port number. The MeshServices must have the same port.
                      format: int32
                      type: integer
                  required:
                  - port
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                minItems: 1
                type: array
              selector:
                description: The MeshServices that get its calls.
                properties:
                  meshService:
                    description: MeshServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The labels that a resource must all have. `{}` selects all resources.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - meshService
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - selector
            - ports
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshopentelemetrybackends.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshOpenTelemetryBackend
    listKind: MeshOpenTelemetryBackendList
    plural: meshopentelemetrybackends
    shortNames:
    - motb
    singular: meshopentelemetrybackend
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: An OpenTelemetry collector that MeshAccessLog, MeshMetric and MeshTrace can refer to.
            properties:
              endpoint:
                description: 'The address of the collector. Default: the node of the proxy.'
                properties:
                  address:
                    description: 'The IP address or DNS name. Default: the node of the proxy.'
                    type: string
                  path:
                    description: A path before `v1/<signal>`, for HTTP.
                    type: string
                  port:
                    description: 'The port of the collector. Default: `4317`.'
                    format: int32
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              env:
                description: How the `OTEL_EXPORTER_OTLP_*` variables of `kuma-dp` are used.
                properties:
                  allowSignalOverrides:
                    description: 'Allows separate variables for logs, metrics and traces. Default: `true`.'
                    type: boolean
                  mode:
                    default: Optional
                    description: 'Whether the variables are ignored, used if present, or required. Default: `Optional`.'
                    enum:
                    - Disabled
                    - Optional
                    - Required
                    type: string
                  precedence:
                    default: EnvFirst
                    description: 'Whether the variables or this resource take precedence. Default: `EnvFirst`.'
                    enum:
                    - ExplicitFirst
                    - EnvFirst
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              protocol:
                description: 'The OTLP transport. Default: `grpc`.'
                enum:
                - grpc
                - http
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshpassthroughs.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshPassthrough
    listKind: MeshPassthroughList
    plural: meshpassthroughs
    shortNames:
    - mp
    singular: meshpassthrough
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Controls which addresses outside the mesh workloads can reach with transparent proxying.
            properties:
              default:
                description: The configuration to apply.
                properties:
                  appendMatch:
                    description: The allowed destinations. The lists of all policies that apply are combined.
                    items:
                      description: A destination outside the mesh.
                      properties:
                        port:
                          description: The port; absent means any. A domain without a wildcard needs one.
                          format: int32
                          type: integer
                        protocol:
                          default: tcp
                          description: The protocol that the workload uses. For HTTPS it is `tls`.
                          enum:
                          - tcp
                          - tls
                          - grpc
                          - http
                          - http2
                          - mysql
                          type: string
                        type:
                          description: The type of `value`.
                          enum:
                          - Domain
                          - IP
                          - CIDR
                          type: string
                        value:
                          description: A domain such as `*.example.com`, an IP address, or a CIDR range.
                          type: string
                      required:
                      - type
                      - value
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  passthroughMode:
                    description: 'Allows all outside destinations, those in `appendMatch`, or none. Default: `Matched`.'
                    enum:
                    - All
                    - Matched
                    - None
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshproxypatches.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshProxyPatch
    listKind: MeshProxyPatchList
    plural: meshproxypatches
    shortNames:
    - mpp
    singular: meshproxypatch
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Changes the generated Envoy configuration, after all other policies.
            properties:
              default:
                description: The configuration to apply.
                properties:
                  appendModifications:
                    description: The changes, in order. Each sets exactly one field. The lists of all policies that apply are combined.
                    items:
                      description: A change of exactly one kind of thing.
                      properties:
                        cluster:
                          description: Changes Envoy clusters.
                          properties:
                            jsonPatches:
                              description: JSON Patch operations for `Patch`, instead of `value`.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: A JSON pointer to the source of `move` and `copy`.
                                    type: string
                                  op:
                                    description: The JSON Patch operation.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: A JSON pointer to the field, such as `/connectTimeout`.
                                    type: string
                                  value:
                                    description: The value for `add` and `replace`.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: 'Selects the Envoy resources to change. Default: all.'
                              properties:
                                name:
                                  description: The name in Envoy's configuration.
                                  type: string
                                origin:
                                  description: The part of the configuration, such as `inbound`, `outbound` or `transparent`.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: The type of the change.
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              description: The Envoy resource to add, or the fields to merge, as YAML.
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        httpFilter:
                          description: Changes the HTTP filters of listeners.
                          properties:
                            jsonPatches:
                              description: JSON Patch operations for `Patch`, instead of `value`.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: A JSON pointer to the source of `move` and `copy`.
                                    type: string
                                  op:
                                    description: The JSON Patch operation.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: A JSON pointer to the field, such as `/connectTimeout`.
                                    type: string
                                  value:
                                    description: The value for `add` and `replace`.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: 'Selects the Envoy resources to change. Default: all.'
                              properties:
                                listenerName:
                                  description: The name of the listener that has the filter.
                                  type: string
                                listenerTags:
                                  additionalProperties:
                                    type: string
                                  description: The tags that this listener must have.
                                  type: object
                                name:
                                  description: The name in Envoy's configuration.
                                  type: string
                                origin:
                                  description: The part of the configuration, such as `inbound`, `outbound` or `transparent`.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: The type of the change.
                              enum:
                              - Remove
                              - Patch
                              - AddFirst
                              - AddBefore
                              - AddAfter
                              - AddLast
                              type: string
                            value:
                              description: The Envoy resource to add, or the fields to merge, as YAML.
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        listener:
                          description: Changes Envoy listeners.
                          properties:
                            jsonPatches:
                              description: JSON Patch operations for `Patch`, instead of `value`.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: A JSON pointer to the source of `move` and `copy`.
                                    type: string
                                  op:
                                    description: The JSON Patch operation.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: A JSON pointer to the field, such as `/connectTimeout`.
                                    type: string
                                  value:
                                    description: The value for `add` and `replace`.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: 'Selects the Envoy resources to change. Default: all.'
                              properties:
                                name:
                                  description: The name in Envoy's configuration.
                                  type: string
                                origin:
                                  description: The part of the configuration, such as `inbound`, `outbound` or `transparent`.
                                  type: string
                                tags:
                                  additionalProperties:
                                    type: string
                                  description: The tags that a listener must have.
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: The type of the change.
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              description: The Envoy resource to add, or the fields to merge, as YAML.
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        networkFilter:
                          description: Changes the network filters of listeners.
                          properties:
                            jsonPatches:
                              description: JSON Patch operations for `Patch`, instead of `value`.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: A JSON pointer to the source of `move` and `copy`.
                                    type: string
                                  op:
                                    description: The JSON Patch operation.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: A JSON pointer to the field, such as `/connectTimeout`.
                                    type: string
                                  value:
                                    description: The value for `add` and `replace`.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: 'Selects the Envoy resources to change. Default: all.'
                              properties:
                                listenerName:
                                  description: The name of the listener that has the filter.
                                  type: string
                                listenerTags:
                                  additionalProperties:
                                    type: string
                                  description: The tags that this listener must have.
                                  type: object
                                name:
                                  description: The name in Envoy's configuration.
                                  type: string
                                origin:
                                  description: The part of the configuration, such as `inbound`, `outbound` or `transparent`.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: The type of the change.
                              enum:
                              - Remove
                              - Patch
                              - AddFirst
                              - AddBefore
                              - AddAfter
                              - AddLast
                              type: string
                            value:
                              description: The Envoy resource to add, or the fields to merge, as YAML.
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        virtualHost:
                          description: Changes the virtual hosts of route configurations.
                          properties:
                            jsonPatches:
                              description: JSON Patch operations for `Patch`, instead of `value`.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: A JSON pointer to the source of `move` and `copy`.
                                    type: string
                                  op:
                                    description: The JSON Patch operation.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: A JSON pointer to the field, such as `/connectTimeout`.
                                    type: string
                                  value:
                                    description: The value for `add` and `replace`.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: Selects the virtual hosts to change.
                              properties:
                                name:
                                  description: The name in Envoy's configuration.
                                  type: string
                                origin:
                                  description: The part of the configuration, such as `inbound`, `outbound` or `transparent`.
                                  type: string
                                routeConfigurationName:
                                  description: The name of the route configuration that has the virtual host.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: The type of the change.
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              description: The Envoy resource to add, or the fields to merge, as YAML.
                              type: string
                          required:
                          - match
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - default
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshratelimits.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshRateLimit
    listKind: MeshRateLimitList
    plural: meshratelimits
    shortNames:
    - mrl
    singular: meshratelimit
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Limits the rate of requests and connections that each proxy accepts.
            properties:
              rules:
                description: The configuration for incoming traffic.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        local:
                          description: Limits that each proxy counts for itself.
                          properties:
                            http:
                              description: Limits HTTP requests.
                              properties:
                                disabled:
                                  description: Disables the limit.
                                  type: boolean
                                onRateLimit:
                                  description: The response to requests above the limit.
                                  properties:
                                    headers:
                                      description: The headers of the response.
                                      properties:
                                        add:
                                          description: Headers to add, keeping existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers to set, replacing existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    status:
                                      description: 'The status code of the response. Default: `429`.'
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: The allowed rate of requests.
                                  properties:
                                    interval:
                                      description: The length of the interval.
                                      type: string
                                    num:
                                      description: The number that is allowed in each interval.
                                      format: int32
                                      type: integer
                                  required:
                                  - num
                                  - interval
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            tcp:
                              description: Limits new TCP connections.
                              properties:
                                connectionRate:
                                  description: The allowed rate of new connections.
                                  properties:
                                    interval:
                                      description: The length of the interval.
                                      type: string
                                    num:
                                      description: The number that is allowed in each interval.
                                      format: int32
                                      type: integer
                                  required:
                                  - num
                                  - interval
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: Disables the limit.
                                  type: boolean
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: 'The rule applies to calls that match any item. Default: all calls.'
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: Matches the TLS server name (SNI) that the caller asks for.
                            properties:
                              type:
                                description: How the server name is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The server name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: Matches the SPIFFE ID in the certificate of the caller.
                            properties:
                              type:
                                description: Whether `value` is a whole SPIFFE ID or a prefix.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      type: array
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Accepted for compatibility with Kuma, but has no effect. Use `rules`.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        local:
                          description: Limits that each proxy counts for itself.
                          properties:
                            http:
                              description: Limits HTTP requests.
                              properties:
                                disabled:
                                  description: Disables the limit.
                                  type: boolean
                                onRateLimit:
                                  description: The response to requests above the limit.
                                  properties:
                                    headers:
                                      description: The headers of the response.
                                      properties:
                                        add:
                                          description: Headers to add, keeping existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers to set, replacing existing values.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: The name of the header, in lower case.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: The value of the header.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    status:
                                      description: 'The status code of the response. Default: `429`.'
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: The allowed rate of requests.
                                  properties:
                                    interval:
                                      description: The length of the interval.
                                      type: string
                                    num:
                                      description: The number that is allowed in each interval.
                                      format: int32
                                      type: integer
                                  required:
                                  - num
                                  - interval
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            tcp:
                              description: Limits new TCP connections.
                              properties:
                                connectionRate:
                                  description: The allowed rate of new connections.
                                  properties:
                                    interval:
                                      description: The length of the interval.
                                      type: string
                                    num:
                                      description: The number that is allowed in each interval.
                                      format: int32
                                      type: integer
                                  required:
                                  - num
                                  - interval
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: Disables the limit.
                                  type: boolean
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshrequestauthentications.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshRequestAuthentication
    listKind: MeshRequestAuthenticationList
    plural: meshrequestauthentications
    shortNames:
    - mra
    singular: meshrequestauthentication
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Requires a valid JSON Web Token in the requests to HTTP and gRPC ports. Not in Kuma.
            properties:
              rules:
                description: The tokens that the selected proxies accept.
                items:
                  description: One rule.
                  properties:
                    default:
                      description: The accepted tokens. The issuers of all policies add up.
                      properties:
                        allowMissing:
                          description: 'Leaves requests without a token to the permissions, if all policies of the port say so. Default: false.'
                          type: boolean
                        jwtRules:
                          description: 'The trusted issuers. A token is read from the header `Authorization: Bearer TOKEN`.'
                          items:
                            description: A trusted issuer.
                            properties:
                              audiences:
                                description: The claim `aud` must have one of these.
                                items:
                                  type: string
                                type: array
                              caCert:
                                description: 'The CAs of the issuer''s server, in PEM. Default: those of the control plane''s operating system.'
                                type: string
                              forwardOriginalToken:
                                description: 'Whether the application gets the header with the token. Default: false.'
                                type: boolean
                              issuer:
                                description: The claim `iss`, such as `https://login.example.com`.
                                type: string
                              jwks:
                                description: Public RSA or EC keys as a JSON Web Key Set. With it, no keys are fetched.
                                type: string
                              jwksUri:
                                description: 'The HTTPS URL of the keys. Default: found by OpenID Connect discovery at the issuer.'
                                type: string
                              outputClaimToHeaders:
                                description: Claims that the application gets as headers.
                                items:
                                  description: A claim that is copied to a header.
                                  properties:
                                    claim:
                                      description: The name of the claim.
                                      type: string
                                    header:
                                      description: The name of the header. A value that the caller has sent is removed.
                                      type: string
                                  required:
                                  - header
                                  - claim
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                              refreshInterval:
                                description: 'How often the control plane fetches the keys. Default: 30s.'
                                type: string
                            required:
                            - issuer
                            - audiences
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                      required:
                      - jwtRules
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - default
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              skipTcpPorts:
                description: 'Accepts that the selected TCP ports stay open, because no request can be checked there. Default: false.'
                type: boolean
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshretries.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshRetry
    listKind: MeshRetryList
    plural: meshretries
    shortNames:
    - mr
    singular: meshretry
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Retries failed requests and connections.
            properties:
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The configuration to apply.
                      properties:
                        grpc:
                          description: Retries of gRPC requests, at ports with the protocol `grpc` or `http2`.
                          properties:
                            backOff:
                              description: The random delay before a retry. It grows exponentially.
                              properties:
                                baseInterval:
                                  description: 'The base of the delay. Default: `25ms`.'
                                  type: string
                                maxInterval:
                                  description: 'The maximum delay. Default: 10 times the base.'
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            numRetries:
                              description: The maximum number of retries.
                              format: int32
                              type: integer
                            perTryTimeout:
                              description: Timeout of each attempt; 0 means none.
                              type: string
                            rateLimitedBackOff:
                              description: Takes the delay before a retry from a response header.
                              properties:
                                maxInterval:
                                  description: The maximum delay that a server can ask for.
                                  type: string
                                resetHeaders:
                                  description: The response headers that say when to retry, in order of preference.
                                  items:
                                    description: A header in which the server names a time.
                                    properties:
                                      format:
                                        description: The format of its value.
                                        enum:
                                        - Seconds
                                        - UnixTimestamp
                                        type: string
                                      name:
                                        description: The name of the header, such as `retry-after`.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                    required:
                                    - name
                                    - format
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            retryOn:
                              description: The gRPC status codes to retry.
                              items:
                                enum:
                                - Canceled
                                - DeadlineExceeded
                                - Internal
                                - ResourceExhausted
                                - Unavailable
                                type: string
                              type: array
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: Retries of HTTP requests.
                          properties:
                            backOff:
                              description: The random delay before a retry. It grows exponentially.
                              properties:
                                baseInterval:
                                  description: 'The base of the delay. Default: `25ms`.'
                                  type: string
                                maxInterval:
                                  description: 'The maximum delay. Default: 10 times the base.'
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            hostSelection:
                              description: The endpoints that a retry avoids.
                              items:
                                description: Endpoints that are not tried again.
                                properties:
                                  predicate:
                                    description: Which endpoints to avoid.
                                    enum:
                                    - OmitPreviousHosts
                                    - OmitHostsWithTags
                                    - OmitPreviousPriorities
                                    type: string
                                  tags:
                                    additionalProperties:
                                      type: string
                                    description: 'For `OmitHostsWithTags`: the tags of the endpoints to avoid.'
                                    type: object
                                  updateFrequency:
                                    default: 2
                                    description: 'For `OmitPreviousPriorities`: the number of attempts after which priorities are recalculated.'
                                    format: int32
                                    type: integer
                                required:
                                - predicate
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            hostSelectionMaxAttempts:
                              description: The maximum number of attempts to find an endpoint that is not avoided.
                              format: int64
                              type: integer
                            numRetries:
                              description: The maximum number of retries.
                              format: int32
                              type: integer
                            perTryTimeout:
                              description: Timeout of each attempt; 0 means none.
                              type: string
                            rateLimitedBackOff:
                              description: Takes the delay before a retry from a response header.
                              properties:
                                maxInterval:
                                  description: The maximum delay that a server can ask for.
                                  type: string
                                resetHeaders:
                                  description: The response headers that say when to retry, in order of preference.
                                  items:
                                    description: A header in which the server names a time.
                                    properties:
                                      format:
                                        description: The format of its value.
                                        enum:
                                        - Seconds
                                        - UnixTimestamp
                                        type: string
                                      name:
                                        description: The name of the header, such as `retry-after`.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                    required:
                                    - name
                                    - format
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            retriableRequestHeaders:
                              description: Retries only requests that have one of these headers.
                              items:
                                description: A match of a header.
                                properties:
                                  name:
                                    description: The name of the header, in lower case.
                                    maxLength: 256
                                    minLength: 1
                                    pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                    type: string
                                  type:
                                    default: Exact
                                    description: How the header is compared.
                                    enum:
                                    - Exact
                                    - Present
                                    - RegularExpression
                                    - Absent
                                    - Prefix
                                    type: string
                                  value:
                                    description: The value, prefix or RE2 regular expression. Omit it for `Present` and `Absent`.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            retriableResponseHeaders:
                              description: Retries a request if its response has one of these headers.
                              items:
                                description: A match of a header.
                                properties:
                                  name:
                                    description: The name of the header, in lower case.
                                    maxLength: 256
                                    minLength: 1
                                    pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                    type: string
                                  type:
                                    default: Exact
                                    description: How the header is compared.
                                    enum:
                                    - Exact
                                    - Present
                                    - RegularExpression
                                    - Absent
                                    - Prefix
                                    type: string
                                  value:
                                    description: The value, prefix or RE2 regular expression. Omit it for `Present` and `Absent`.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            retryOn:
                              description: 'The failures to retry: status codes such as `"503"`, `5xx`, `GatewayError`, `Reset`, `Retriable4xx`, `ConnectFailure`, `EnvoyRatelimited`, `RefusedStream` or `Http3PostConnectFailure`. Items such as `HttpMethodGet` restrict the methods; without them, `Reset` applies only to idempotent methods. The default policy has `ConnectFailure`, `RefusedStream` and `Reset`. If no policy sets it, GET, HEAD and OPTIONS are also retried after 502, 503 and 504.'
                              items:
                                type: string
                              type: array
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        tcp:
                          description: Retries of TCP connections.
                          properties:
                            maxConnectAttempt:
                              description: The maximum number of attempts to connect, including the first.
                              format: int32
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshrollouts.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshRollout
    listKind: MeshRolloutList
    plural: meshrollouts
    shortNames:
    - mrollout
    singular: meshrollout
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.message
      name: Message
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Gives new, changed and deleted policies to more and more proxies, and reverts them if calls fail. Not in Kuma.
            properties:
              abort:
                description: Ends the rollout, and gives all proxies the previous policies again.
                type: boolean
              accept:
                description: The calls that the change is meant to break. Their failures do not stop the rollout.
                items:
                  description: The calls of one workload to one service. As text it is `CALLER:SERVICE`.
                  properties:
                    from:
                      description: The calling workload, as `NAME[.NAMESPACE]`; `clients` for callers without a proxy.
                      type: string
                    to:
                      description: The called service or gateway, as `NAME[.NAMESPACE]`.
                      type: string
                  required:
                  - from
                  - to
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              policies:
                description: The policies that change. Required. An edit of these, of the stages or of `accept` starts the rollout again.
                items:
                  description: The new version of a policy, or its deletion.
                  properties:
                    delete:
                      description: Deletes the policy. Set either this or `spec`.
                      type: boolean
                    labels:
                      additionalProperties:
                        type: string
                      description: Its labels.
                      type: object
                    name:
                      description: The name of the policy.
                      type: string
                    namespace:
                      description: 'On Kubernetes, its namespace. Default: the system namespace.'
                      type: string
                    spec:
                      description: Its new spec.
                      x-kubernetes-preserve-unknown-fields: true
                    type:
                      description: The kind of the policy, such as `MeshTimeout`.
                      type: string
                  required:
                  - type
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              promoted:
                description: The stages up to this number, counted from 1, end without waiting for their pause, calls or approval.
                format: int32
                type: integer
              stops:
                description: In a zone, the name of a rollout of the global control plane that no proxy of this zone may run. Replaces `policies`.
                type: string
              strategy:
                description: The stages, and when the next one begins.
                properties:
                  backend:
                    description: The name of the backend of the routes whose weight the stages raise.
                    type: string
                  pause:
                    default: 1m0s
                    description: How long the calls of each stage are observed.
                    type: string
                  stages:
                    description: 'Each stage includes those before it. The last one is `all`. Default: `1`, `10%`, `zone`, `all`.'
                    items:
                      description: One stage of a rollout.
                      properties:
                        manual:
                          description: Whether the rollout needs an approval after this stage.
                          type: boolean
                        pause:
                          description: Replaces the pause of the strategy for this stage.
                          type: string
                        proxies:
                          anyOf:
                          - type: integer
                          - type: string
                          description: 'Which of the affected proxies get the change: a number, a share such as `10%`, one more `zone`, `zone=NAME`, or `all`.'
                          x-kubernetes-int-or-string: true
                        weight:
                          description: The percentage of the calls, from 1 to 100, that the `backend` of the strategy gets in this stage. Without a backend, the percentage by which the MeshDrains of the rollout have changed.
                          maximum: 255
                          type: integer
                      required:
                      - proxies
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  withoutTraffic:
                    default: Hold
                    description: Whether a stage with too few calls to judge must `Hold` the rollout, or may `Continue`.
                    enum:
                    - Hold
                    - Continue
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshscopes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshScope
    listKind: MeshScopeList
    plural: meshscopes
    shortNames:
    - mscope
    singular: meshscope
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Limits the services that a proxy can call, which keeps its configuration small. Not in Kuma.
            properties:
              default:
                description: The services that these proxies can call.
                properties:
                  mode:
                    description: '`All` services, those `Matched` by `refs`, or those that the proxy is `Permitted` to call by MeshTrafficPermissions. Required.'
                    enum:
                    - All
                    - Matched
                    - Permitted
                    type: string
                  refs:
                    description: Services by labels. Required for `Matched`. For `Permitted`, they are added to the permitted services.
                    items:
                      description: Selects services by labels.
                      properties:
                        kind:
                          description: The kind of the services.
                          enum:
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: Labels that a service must have. `{}` selects all services of the kind.
                          type: object
                        port:
                          description: One port of the services; all ports by default.
                          format: int32
                          type: integer
                      required:
                      - kind
                      - labels
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies that it applies to; all by default.
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshService
    listKind: MeshServiceList
    plural: meshservices
    shortNames:
    - msvc
    singular: meshservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.addresses[0].hostname
      name: Hostname
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: A service in the mesh, and the proxies that get its calls. The control plane usually generates it.
            properties:
              identities:
                description: The identities that callers accept from its proxies. The control plane sets this.
                items:
                  description: Who a dataplane of a service is.
                  properties:
                    type:
                      description: The type of the identity.
                      enum:
                      - SpiffeID
                      type: string
                    value:
                      description: The SPIFFE ID.
                      type: string
                  required:
                  - type
                  - value
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              instancesWithoutSidecar:
                description: The IP addresses of instances that have no proxy yet. Callers in this zone reach them at the `targetPort`, without mTLS and permissions. An address is skipped while a Dataplane has it. Only for Universal zones. Not in Kuma.
                items:
                  type: string
                type: array
              ports:
                description: The ports that workloads call.
                items:
                  description: A port of a service.
                  properties:
                    appProtocol:
                      default: tcp
                      description: '`tcp`, `http`, `http2` or `grpc`. Policies for HTTP have no effect on `tcp`.'
                      type: string
                    name:
                      description: The name by which `sectionName` of a policy refers to the port.
                      type: string
                    port:
                      description: The port number.
                      format: int32
                      type: integer
                    targetPort:
                      anyOf:
                      - type: integer
                      - type: string
                      description: The port or name of the inbound that gets the calls, or the name of one of its roles. Without it, no inbound does.
                      x-kubernetes-int-or-string: true
                  required:
                  - port
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              selector:
                description: The Dataplanes that get its calls.
                properties:
                  dataplaneLabels:
                    description: Dataplanes by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The labels that a resource must all have. `{}` selects all resources.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataplaneRef:
                    description: One dataplane by name.
                    properties:
                      name:
                        description: The name of the Dataplane; on Kubernetes `pod.namespace`.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              state:
                default: Unavailable
                description: Whether the service has a healthy endpoint. The control plane sets this.
                enum:
                - Available
                - Unavailable
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshsuspensions.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshSuspension
    listKind: MeshSuspensionList
    plural: meshsuspensions
    shortNames:
    - msusp
    singular: meshsuspension
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Makes the proxies of a zone ignore a policy of the global control plane for a limited time. Write it in that zone. Not in Kuma.
            properties:
              duration:
                description: How long after its creation the suspension is deleted; at most `168h`.
                type: string
              policy:
                description: The policy to ignore.
                properties:
                  name:
                    description: The name of the policy on the global control plane, or that of its copy in the zone.
                    type: string
                  type:
                    description: The kind of the policy, such as `MeshTrafficPermission`.
                    type: string
                required:
                - type
                - name
                type: object
                x-kubernetes-preserve-unknown-fields: true
              reason:
                description: Why the policy is suspended. `kumactl check` shows this to other operators.
                type: string
            required:
            - policy
            - duration
            - reason
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtcproutes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTCPRoute
    listKind: MeshTCPRouteList
    plural: meshtcproutes
    shortNames:
    - mtcpr
    singular: meshtcproute
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Sends the TCP connections to a service to other services, by weight.
            properties:
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: Routes of a destination.
                  properties:
                    hostnames:
                      description: 'For `TLS` listeners of a MeshGateway: server names such as `db.example.com` or `*.example.com`. Default: all. Not in Kuma.'
                      items:
                        type: string
                      type: array
                    rules:
                      description: At most one rule; none means the destination itself.
                      items:
                        description: A rule.
                        properties:
                          default:
                            description: Where connections go.
                            properties:
                              backendRefs:
                                description: The services that get the connections, by weight.
                                items:
                                  description: A destination of a route with its share of the traffic.
                                  properties:
                                    kind:
                                      description: The kind of the target.
                                      enum:
                                      - Mesh
                                      - MeshService
                                      - MeshExternalService
                                      - MeshMultiZoneService
                                      - MeshHTTPRoute
                                      - Dataplane
                                      type: string
                                    labels:
                                      additionalProperties:
                                        type: string
                                      description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                                      type: object
                                    port:
                                      description: A port of the destination.
                                      format: int32
                                      type: integer
                                    sectionName:
                                      description: The name of one inbound, listener or port of the target.
                                      type: string
                                    weight:
                                      default: 1
                                      description: Its share of the traffic, relative to the other weights in the list.
                                      maximum: 4294967295
                                      minimum: 0
                                      type: integer
                                  required:
                                  - kind
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        required:
                        - default
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      maxItems: 1
                      type: array
                    targetRef:
                      description: The called service, by `labels`. A route for a MeshGateway has the kind `Mesh` here.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  - rules
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                minItems: 1
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtimeouts.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTimeout
    listKind: MeshTimeoutList
    plural: meshtimeouts
    shortNames:
    - mt
    singular: meshtimeout
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Sets the timeouts of connections, requests and streams.
            properties:
              rules:
                description: The configuration for incoming traffic.
                items:
                  description: Timeouts of calls that are taken.
                  properties:
                    default:
                      description: The timeouts. `0s` disables one.
                      properties:
                        connectionTimeout:
                          description: The timeout for opening a TCP connection. If absent, 5 seconds, or 3 between zones.
                          type: string
                        http:
                          description: Timeouts for HTTP and gRPC.
                          properties:
                            maxConnectionDuration:
                              description: A connection of this age gets no new requests, and is closed after its last one. If absent, 15 seconds in `to`.
                              type: string
                            maxStreamDuration:
                              description: 'The maximum lifetime of a request or stream. Default: no limit.'
                              type: string
                            requestHeadersTimeout:
                              description: The timeout for receiving the headers of a request.
                              type: string
                            requestTimeout:
                              description: The time from the end of a request to the end of its response, including retries. The default policies disable it; without them it is 15 seconds in `to`.
                              type: string
                            streamIdleTimeout:
                              description: Resets a request or stream without activity for this long. The default policies disable it; without them it is at least 30 minutes.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: Closes a connection that was idle for this long. The default policies disable it; without them it is 1 hour.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: 'The rule applies to calls that match any item. Default: all calls.'
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: Matches the TLS server name (SNI) that the caller asks for.
                            properties:
                              type:
                                description: How the server name is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The server name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: Matches the SPIFFE ID in the certificate of the caller.
                            properties:
                              type:
                                description: Whether `value` is a whole SPIFFE ID or a prefix.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      type: array
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: The configuration for outgoing traffic, by destination.
                items:
                  description: Timeouts of calls to a destination.
                  properties:
                    default:
                      description: The timeouts. `0s` disables one.
                      properties:
                        connectionTimeout:
                          description: The timeout for opening a TCP connection. If absent, 5 seconds, or 3 between zones.
                          type: string
                        http:
                          description: Timeouts for HTTP and gRPC.
                          properties:
                            maxConnectionDuration:
                              description: A connection of this age gets no new requests, and is closed after its last one. If absent, 15 seconds in `to`.
                              type: string
                            maxStreamDuration:
                              description: 'The maximum lifetime of a request or stream. Default: no limit.'
                              type: string
                            requestHeadersTimeout:
                              description: The timeout for receiving the headers of a request.
                              type: string
                            requestTimeout:
                              description: The time from the end of a request to the end of its response, including retries. The default policies disable it; without them it is 15 seconds in `to`.
                              type: string
                            streamIdleTimeout:
                              description: Resets a request or stream without activity for this long. The default policies disable it; without them it is at least 30 minutes.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: Closes a connection that was idle for this long. The default policies disable it; without them it is 1 hour.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry, MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
                      properties:
                        kind:
                          description: The kind of the target.
                          enum:
                          - Mesh
                          - MeshService
                          - MeshExternalService
                          - MeshMultiZoneService
                          - MeshHTTPRoute
                          type: string
                        labels:
                          additionalProperties:
                            type: string
                          description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                          type: object
                        sectionName:
                          description: The name of one inbound, listener or port of the target.
                          type: string
                      required:
                      - kind
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - targetRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtlses.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTLS
    listKind: MeshTLSList
    plural: meshtlses
    shortNames:
    - mtls
    singular: meshtls
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Sets whether proxies also accept plaintext, and which TLS versions and ciphers they use.
            properties:
              rules:
                description: The configuration for incoming traffic.
                items:
                  description: One rule.
                  properties:
                    default:
                      description: The TLS settings.
                      properties:
                        mode:
                          description: '`Strict` accepts only mTLS. `Permissive` also accepts plaintext. Default: `Strict`.'
                          enum:
                          - Permissive
                          - Strict
                          type: string
                        tlsCiphers:
                          description: The allowed cipher suites of TLS 1.2.
                          items:
                            enum:
                            - ECDHE-ECDSA-AES128-GCM-SHA256
                            - ECDHE-ECDSA-AES256-GCM-SHA384
                            - ECDHE-ECDSA-CHACHA20-POLY1305
                            - ECDHE-RSA-AES128-GCM-SHA256
                            - ECDHE-RSA-AES256-GCM-SHA384
                            - ECDHE-RSA-CHACHA20-POLY1305
                            type: string
                          type: array
                        tlsVersion:
                          description: The allowed TLS versions.
                          properties:
                            max:
                              default: TLSAuto
                              description: The highest TLS version.
                              enum:
                              - TLSAuto
                              - TLS10
                              - TLS11
                              - TLS12
                              - TLS13
                              type: string
                            min:
                              default: TLSAuto
                              description: The lowest TLS version.
                              enum:
                              - TLSAuto
                              - TLS10
                              - TLS11
                              - TLS12
                              - TLS13
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtraces.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTrace
    listKind: MeshTraceList
    plural: meshtraces
    shortNames:
    - mtr
    singular: meshtrace
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Sends traces of HTTP requests to Zipkin, Datadog or an OpenTelemetry collector.
            properties:
              default:
                description: The configuration to apply.
                properties:
                  backends:
                    description: One backend, or none to switch tracing off.
                    items:
                      description: Where traces go.
                      properties:
                        datadog:
                          description: Sends spans to a Datadog agent.
                          properties:
                            splitService:
                              default: false
                              description: Whether inbound and outbound calls are services of their own.
                              type: boolean
                            url:
                              description: 'Where spans are sent: `http://host:port`.'
                              type: string
                          required:
                          - url
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        openTelemetry:
                          description: Sends spans to an OpenTelemetry collector.
                          properties:
                            backendRef:
                              description: The MeshOpenTelemetryBackend that describes the collector.
                              properties:
                                kind:
                                  description: Always `MeshOpenTelemetryBackend`.
                                  enum:
                                  - MeshOpenTelemetryBackend
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  description: The labels that the backend must have. If several match, the oldest is used.
                                  type: object
                              required:
                              - kind
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: The type. Set the field of the same name.
                          enum:
                          - Zipkin
                          - Datadog
                          - OpenTelemetry
                          type: string
                        zipkin:
                          description: Sends spans with the Zipkin protocol.
                          properties:
                            apiVersion:
                              default: httpJson
                              description: The encoding of spans.
                              enum:
                              - httpJson
                              - httpProto
                              type: string
                            sharedSpanContext:
                              default: true
                              description: Whether both sides of a call share a span.
                              type: boolean
                            traceId128bit:
                              default: false
                              description: Whether trace ids have 128 bits.
                              type: boolean
                            url:
                              description: The URL of the collector, such as `http://zipkin:9411/api/v2/spans`.
                              type: string
                          required:
                          - url
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - type
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 1
                    type: array
                  sampling:
                    description: Which calls are traced.
                    properties:
                      client:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The percentage of requests with the header `x-client-trace-id` that are traced.
                        x-kubernetes-int-or-string: true
                      overall:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The maximum percentage of requests that are traced, after all other sampling.
                        x-kubernetes-int-or-string: true
                      random:
                        anyOf:
                        - type: integer
                        - type: string
                        description: 'The percentage of other requests that are traced. Quote decimals: `"0.5"`.'
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: Custom tags for each span.
                    items:
                      description: A tag of spans.
                      properties:
                        header:
                          description: Takes the value from a request header.
                          properties:
                            default:
                              description: The value if the request has no such header.
                              type: string
                            name:
                              description: The name of the header.
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        literal:
                          description: A fixed value. Set either this or `header`.
                          type: string
                        name:
                          description: The name of the tag.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtrafficpermissions.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTrafficPermission
    listKind: MeshTrafficPermissionList
    plural: meshtrafficpermissions
    shortNames:
    - mtp
    singular: meshtrafficpermission
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRef.kind
      name: TargetRef Kind
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Allows and denies calls by the identity of the caller, and by the method, path and token of the request. It needs mTLS.
            properties:
              rules:
                description: Who may call the selected proxies.
                items:
                  description: One rule.
                  properties:
                    default:
                      description: The callers. A `deny` in any policy wins, and a caller that no policy allows is denied.
                      properties:
                        allow:
                          description: Callers that are allowed. A new `Prefix` matches whole segments, unless it ends in one of `/ . - _`.
                          items:
                            description: Callers and their requests. All fields must match.
                            properties:
                              grpc:
                                description: Matches a gRPC call, instead of `method` and `path`. Not in Kuma.
                                properties:
                                  method:
                                    description: 'One of its methods. Default: all methods.'
                                    type: string
                                  service:
                                    description: The service with its package, such as `shop.v1.Orders`.
                                    type: string
                                required:
                                - service
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              includePlaintext:
                                description: Whether a `deny` without a caller also stops plaintext requests to HTTP ports. A write sets it to true in a new entry. Not in Kuma.
                                type: boolean
                              jwt:
                                description: Matches a token that a MeshRequestAuthentication has verified. Not in Kuma.
                                properties:
                                  claims:
                                    additionalProperties:
                                      type: string
                                    description: Claims that must have these values, or be lists that contain them. A dot in a name selects a nested claim.
                                    type: object
                                  issuer:
                                    description: The claim `iss`.
                                    type: string
                                required:
                                - issuer
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              method:
                                description: Matches the HTTP method. Not in Kuma.
                                enum:
                                - DELETE
                                - GET
                                - HEAD
                                - OPTIONS
                                - PATCH
                                - POST
                                - PUT
                                - TRACE
                                type: string
                              path:
                                description: Matches the path, without the query. Not in Kuma.
                                properties:
                                  type:
                                    description: How the path is compared. `PathPrefix` matches whole segments, as in a route. It is stored as `Prefix`, which means the same.
                                    enum:
                                    - Exact
                                    - Prefix
                                    - PathPrefix
                                    type: string
                                  value:
                                    description: The path or prefix, such as `/orders`.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              sni:
                                description: Matches the TLS server name (SNI) that the caller asks for.
                                properties:
                                  type:
                                    description: How the server name is compared.
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    description: The server name.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: Matches the SPIFFE ID in the certificate of the caller.
                                properties:
                                  type:
                                    description: Whether `value` is a whole SPIFFE ID or a prefix.
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        allowWithShadowDeny:
                          description: 'Audit mode: callers that are allowed, but reported unless an `allow` matches them too.'
                          items:
                            description: Callers and their requests. All fields must match.
                            properties:
                              grpc:
                                description: Matches a gRPC call, instead of `method` and `path`. Not in Kuma.
                                properties:
                                  method:
                                    description: 'One of its methods. Default: all methods.'
                                    type: string
                                  service:
                                    description: The service with its package, such as `shop.v1.Orders`.
                                    type: string
                                required:
                                - service
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              includePlaintext:
                                description: Whether a `deny` without a caller also stops plaintext requests to HTTP ports. A write sets it to true in a new entry. Not in Kuma.
                                type: boolean
                              jwt:
                                description: Matches a token that a MeshRequestAuthentication has verified. Not in Kuma.
                                properties:
                                  claims:
                                    additionalProperties:
                                      type: string
                                    description: Claims that must have these values, or be lists that contain them. A dot in a name selects a nested claim.
                                    type: object
                                  issuer:
                                    description: The claim `iss`.
                                    type: string
                                required:
                                - issuer
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              method:
                                description: Matches the HTTP method. Not in Kuma.
                                enum:
                                - DELETE
                                - GET
                                - HEAD
                                - OPTIONS
                                - PATCH
                                - POST
                                - PUT
                                - TRACE
                                type: string
                              path:
                                description: Matches the path, without the query. Not in Kuma.
                                properties:
                                  type:
                                    description: How the path is compared. `PathPrefix` matches whole segments, as in a route. It is stored as `Prefix`, which means the same.
                                    enum:
                                    - Exact
                                    - Prefix
                                    - PathPrefix
                                    type: string
                                  value:
                                    description: The path or prefix, such as `/orders`.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              sni:
                                description: Matches the TLS server name (SNI) that the caller asks for.
                                properties:
                                  type:
                                    description: How the server name is compared.
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    description: The server name.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: Matches the SPIFFE ID in the certificate of the caller.
                                properties:
                                  type:
                                    description: Whether `value` is a whole SPIFFE ID or a prefix.
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        deny:
                          description: Callers that are denied.
                          items:
                            description: Callers and their requests. All fields must match.
                            properties:
                              grpc:
                                description: Matches a gRPC call, instead of `method` and `path`. Not in Kuma.
                                properties:
                                  method:
                                    description: 'One of its methods. Default: all methods.'
                                    type: string
                                  service:
                                    description: The service with its package, such as `shop.v1.Orders`.
                                    type: string
                                required:
                                - service
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              includePlaintext:
                                description: Whether a `deny` without a caller also stops plaintext requests to HTTP ports. A write sets it to true in a new entry. Not in Kuma.
                                type: boolean
                              jwt:
                                description: Matches a token that a MeshRequestAuthentication has verified. Not in Kuma.
                                properties:
                                  claims:
                                    additionalProperties:
                                      type: string
                                    description: Claims that must have these values, or be lists that contain them. A dot in a name selects a nested claim.
                                    type: object
                                  issuer:
                                    description: The claim `iss`.
                                    type: string
                                required:
                                - issuer
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              method:
                                description: Matches the HTTP method. Not in Kuma.
                                enum:
                                - DELETE
                                - GET
                                - HEAD
                                - OPTIONS
                                - PATCH
                                - POST
                                - PUT
                                - TRACE
                                type: string
                              path:
                                description: Matches the path, without the query. Not in Kuma.
                                properties:
                                  type:
                                    description: How the path is compared. `PathPrefix` matches whole segments, as in a route. It is stored as `Prefix`, which means the same.
                                    enum:
                                    - Exact
                                    - Prefix
                                    - PathPrefix
                                    type: string
                                  value:
                                    description: The path or prefix, such as `/orders`.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              sni:
                                description: Matches the TLS server name (SNI) that the caller asks for.
                                properties:
                                  type:
                                    description: How the server name is compared.
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    description: The server name.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: Matches the SPIFFE ID in the certificate of the caller.
                                properties:
                                  type:
                                    description: Whether `value` is a whole SPIFFE ID or a prefix.
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    description: The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - default
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: 'The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.'
                properties:
                  kind:
                    description: The kind of the target.
                    enum:
                    - Mesh
                    - Dataplane
                    - MeshGateway
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: The labels that the target must have, such as `kuma.io/display-name` for its name.
                    type: object
                  sectionName:
                    description: The name of one inbound, listener or port of the target.
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: The condition Ready says whether the policy is in effect.
            properties:
              observedGeneration:
                format: int64
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtrusts.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTrust
    listKind: MeshTrustList
    plural: meshtrusts
    shortNames:
    - mtrust
    singular: meshtrust
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The CAs that proxies trust for a trust domain. A MeshIdentity usually generates it.
            properties:
              caBundles:
                description: The trusted CAs.
                items:
                  description: An authority.
                  properties:
                    pem:
                      description: The certificate of the CA.
                      properties:
                        value:
                          description: The certificate as PEM.
                          type: string
                      required:
                      - value
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type:
                      description: The encoding of the certificate.
                      enum:
                      - Pem
                      type: string
                  required:
                  - type
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                minItems: 1
                type: array
              trustDomain:
                description: The trust domain of the SPIFFE IDs that these CAs may sign.
                maxLength: 253
                type: string
            required:
            - caBundles
            - trustDomain
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshzoneaddresses.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshZoneAddress
    listKind: MeshZoneAddressList
    plural: meshzoneaddresses
    shortNames:
    - mza
    singular: meshzoneaddress
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The address at which other zones reach the ingress of a zone.
            properties:
              address:
                description: The IP address or DNS name that other zones connect to.
                minLength: 1
                type: string
              port:
                description: The port that other zones connect to.
                format: int32
                maximum: 65535
                minimum: 1
                type: integer
            required:
            - address
            - port
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloads.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Workload
    listKind: WorkloadList
    plural: workloads
    shortNames:
    - wl
    singular: workload
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: A group of Dataplanes that run the same application. The control plane generates it.
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zoneinsights.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: ZoneInsight
    listKind: ZoneInsightList
    plural: zoneinsights
    singular: zoneinsight
  scope: Cluster
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zones.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Zone
    listKind: ZoneList
    plural: zones
    shortNames:
    - z
    singular: zone
  scope: Cluster
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          mesh:
            description: The mesh of the resource.
            type: string
          metadata:
            type: object
          spec:
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
