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
            description: Spec of a HostnameGenerator.
            properties:
              extension:
                description: An extension that makes hostnames known elsewhere.
                properties:
                  config:
                    description: Its configuration.
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: Its type.
                    type: string
                required:
                - type
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: The destinations that get a hostname.
                properties:
                  meshExternalService:
                    description: MeshExternalServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The pairs.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  meshMultiZoneService:
                    description: MeshMultiZoneServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The pairs.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  meshService:
                    description: MeshServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The pairs.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              template:
                description: The hostname, a Go template.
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
            description: Spec of a MeshAccessLog.
            properties:
              rules:
                description: Logs of calls that they take.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        backends:
                          description: The backends; none switches logging off.
                          items:
                            description: Where calls are logged.
                            properties:
                              file:
                                description: For `File`.
                                properties:
                                  format:
                                    description: What is logged; absent means the default.
                                    properties:
                                      json:
                                        description: Fields with placeholders.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: Its key.
                                              type: string
                                            value:
                                              description: Its value.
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
                                        description: A line with placeholders.
                                        type: string
                                      type:
                                        description: Which branch is meant; when both are there, `plain` counts.
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: Its absolute path.
                                    minLength: 1
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: For `OpenTelemetry`.
                                properties:
                                  attributes:
                                    description: Attributes of each record.
                                    items:
                                      description: A field or an attribute with placeholders.
                                      properties:
                                        key:
                                          description: Its key.
                                          pattern: ^[a-z]([a-z0-9]|[._][a-z0-9])*$
                                          type: string
                                        value:
                                          description: Its value.
                                          type: string
                                      required:
                                      - key
                                      - value
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    type: array
                                  backendRef:
                                    description: The collector.
                                    properties:
                                      kind:
                                        description: Always `MeshOpenTelemetryBackend`.
                                        enum:
                                        - MeshOpenTelemetryBackend
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        description: Labels that the backend must have; the oldest one that has them counts.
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
                                description: For `Tcp`.
                                properties:
                                  address:
                                    description: Host and port.
                                    minLength: 1
                                    type: string
                                  format:
                                    description: What is logged; absent means the default.
                                    properties:
                                      json:
                                        description: Fields with placeholders.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: Its key.
                                              type: string
                                            value:
                                              description: Its value.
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
                                        description: A line with placeholders.
                                        type: string
                                      type:
                                        description: Which branch is meant; when both are there, `plain` counts.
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
                                description: Which branch counts.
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
                      description: The calls; none means all.
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: The server name.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The caller's SPIFFE ID.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The identifier or its beginning.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Logs of calls that they make.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        backends:
                          description: The backends; none switches logging off.
                          items:
                            description: Where calls are logged.
                            properties:
                              file:
                                description: For `File`.
                                properties:
                                  format:
                                    description: What is logged; absent means the default.
                                    properties:
                                      json:
                                        description: Fields with placeholders.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: Its key.
                                              type: string
                                            value:
                                              description: Its value.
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
                                        description: A line with placeholders.
                                        type: string
                                      type:
                                        description: Which branch is meant; when both are there, `plain` counts.
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: Its absolute path.
                                    minLength: 1
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: For `OpenTelemetry`.
                                properties:
                                  attributes:
                                    description: Attributes of each record.
                                    items:
                                      description: A field or an attribute with placeholders.
                                      properties:
                                        key:
                                          description: Its key.
                                          pattern: ^[a-z]([a-z0-9]|[._][a-z0-9])*$
                                          type: string
                                        value:
                                          description: Its value.
                                          type: string
                                      required:
                                      - key
                                      - value
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    type: array
                                  backendRef:
                                    description: The collector.
                                    properties:
                                      kind:
                                        description: Always `MeshOpenTelemetryBackend`.
                                        enum:
                                        - MeshOpenTelemetryBackend
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        description: Labels that the backend must have; the oldest one that has them counts.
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
                                description: For `Tcp`.
                                properties:
                                  address:
                                    description: Host and port.
                                    minLength: 1
                                    type: string
                                  format:
                                    description: What is logged; absent means the default.
                                    properties:
                                      json:
                                        description: Fields with placeholders.
                                        items:
                                          description: A field or an attribute with placeholders.
                                          properties:
                                            key:
                                              description: Its key.
                                              type: string
                                            value:
                                              description: Its value.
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
                                        description: A line with placeholders.
                                        type: string
                                      type:
                                        description: Which branch is meant; when both are there, `plain` counts.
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
                                description: Which branch counts.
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
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
            x-kubernetes-preserve-unknown-fields: true
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshCircuitBreaker.
            properties:
              rules:
                description: Confs for calls that they take.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        connectionLimits:
                          description: Limits of connections and requests.
                          properties:
                            maxConnectionPools:
                              description: Connection pools.
                              format: int32
                              type: integer
                            maxConnections:
                              description: Connections to all endpoints.
                              format: int32
                              type: integer
                            maxPendingRequests:
                              description: Requests that wait for a connection.
                              format: int32
                              type: integer
                            maxRequests:
                              description: Requests at a time.
                              format: int32
                              type: integer
                            maxRetries:
                              description: Retries at a time.
                              format: int32
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Endpoints that are left out.
                          properties:
                            baseEjectionTime:
                              description: How long an endpoint is left out, times how often it was.
                              type: string
                            detectors:
                              description: What makes an endpoint an outlier.
                              properties:
                                failurePercentage:
                                  description: A share of failures.
                                  properties:
                                    minimumHosts:
                                      description: Endpoints that must have been called.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: Requests that each of them must have got.
                                      format: int32
                                      type: integer
                                    threshold:
                                      description: The share in percent.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: Failures of a gateway in a row.
                                  properties:
                                    consecutive:
                                      description: How many.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Failures of the connection in a row.
                                  properties:
                                    consecutive:
                                      description: How many.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: Fewer successes than others.
                                  properties:
                                    minimumHosts:
                                      description: Endpoints that must have been called.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: Requests that each of them must have got.
                                      format: int32
                                      type: integer
                                    standardDeviationFactor:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      description: Standard deviations below the mean.
                                      x-kubernetes-int-or-string: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Failures of any kind in a row.
                                  properties:
                                    consecutive:
                                      description: How many.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: Whether it is switched off.
                              type: boolean
                            healthyPanicThreshold:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Share of healthy endpoints below which all are used.
                              x-kubernetes-int-or-string: true
                            interval:
                              description: Time between evaluations.
                              type: string
                            maxEjectionPercent:
                              description: Greatest share of endpoints that are left out.
                              format: int32
                              type: integer
                            splitExternalAndLocalErrors:
                              description: Whether violations of the connection count apart from those of responses.
                              type: boolean
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Confs for calls that they make.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        connectionLimits:
                          description: Limits of connections and requests.
                          properties:
                            maxConnectionPools:
                              description: Connection pools.
                              format: int32
                              type: integer
                            maxConnections:
                              description: Connections to all endpoints.
                              format: int32
                              type: integer
                            maxPendingRequests:
                              description: Requests that wait for a connection.
                              format: int32
                              type: integer
                            maxRequests:
                              description: Requests at a time.
                              format: int32
                              type: integer
                            maxRetries:
                              description: Retries at a time.
                              format: int32
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Endpoints that are left out.
                          properties:
                            baseEjectionTime:
                              description: How long an endpoint is left out, times how often it was.
                              type: string
                            detectors:
                              description: What makes an endpoint an outlier.
                              properties:
                                failurePercentage:
                                  description: A share of failures.
                                  properties:
                                    minimumHosts:
                                      description: Endpoints that must have been called.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: Requests that each of them must have got.
                                      format: int32
                                      type: integer
                                    threshold:
                                      description: The share in percent.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: Failures of a gateway in a row.
                                  properties:
                                    consecutive:
                                      description: How many.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Failures of the connection in a row.
                                  properties:
                                    consecutive:
                                      description: How many.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: Fewer successes than others.
                                  properties:
                                    minimumHosts:
                                      description: Endpoints that must have been called.
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      description: Requests that each of them must have got.
                                      format: int32
                                      type: integer
                                    standardDeviationFactor:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      description: Standard deviations below the mean.
                                      x-kubernetes-int-or-string: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Failures of any kind in a row.
                                  properties:
                                    consecutive:
                                      description: How many.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: Whether it is switched off.
                              type: boolean
                            healthyPanicThreshold:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Share of healthy endpoints below which all are used.
                              x-kubernetes-int-or-string: true
                            interval:
                              description: Time between evaluations.
                              type: string
                            maxEjectionPercent:
                              description: Greatest share of endpoints that are left out.
                              format: int32
                              type: integer
                            splitExternalAndLocalErrors:
                              description: Whether violations of the connection count apart from those of responses.
                              type: boolean
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshExternalService.
            properties:
              endpoints:
                description: Where it runs.
                items:
                  description: Where an external service runs.
                  properties:
                    address:
                      description: An IP address or a name.
                      minLength: 1
                      type: string
                    port:
                      description: A port.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    priority:
                      description: Envoy's priority; lower is preferred.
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
                description: An extension that provides its endpoints.
                properties:
                  config:
                    description: Its configuration.
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: Its type.
                    type: string
                required:
                - type
                type: object
                x-kubernetes-preserve-unknown-fields: true
              match:
                description: How proxies of the mesh see it.
                properties:
                  port:
                    description: Its port in the mesh.
                    format: int32
                    maximum: 65535
                    minimum: 1
                    type: integer
                  protocol:
                    default: tcp
                    description: Its protocol.
                    enum:
                    - tcp
                    - grpc
                    - http
                    - http2
                    type: string
                  type:
                    default: HostnameGenerator
                    description: How it is recognised.
                    enum:
                    - HostnameGenerator
                    type: string
                required:
                - port
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: TLS towards it.
                properties:
                  allowRenegotiation:
                    default: false
                    description: Whether the server may renegotiate.
                    type: boolean
                  enabled:
                    default: false
                    description: Whether it is used.
                    type: boolean
                  verification:
                    description: How the server is verified.
                    properties:
                      caCert:
                        description: The authority to trust.
                        properties:
                          envVar:
                            description: For `EnvVar`.
                            properties:
                              name:
                                description: Its name.
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          file:
                            description: For `File`.
                            properties:
                              path:
                                description: Its absolute path.
                                type: string
                            required:
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          insecureInline:
                            description: For `InsecureInline`.
                            properties:
                              value:
                                description: The value.
                                type: string
                            required:
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          secretRef:
                            description: For `Secret`.
                            properties:
                              kind:
                                description: Always `Secret`.
                                enum:
                                - Secret
                                type: string
                              name:
                                description: Its name.
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: Which branch counts.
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
                        description: The certificate to show.
                        properties:
                          envVar:
                            description: For `EnvVar`.
                            properties:
                              name:
                                description: Its name.
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          file:
                            description: For `File`.
                            properties:
                              path:
                                description: Its absolute path.
                                type: string
                            required:
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          insecureInline:
                            description: For `InsecureInline`.
                            properties:
                              value:
                                description: The value.
                                type: string
                            required:
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          secretRef:
                            description: For `Secret`.
                            properties:
                              kind:
                                description: Always `Secret`.
                                enum:
                                - Secret
                                type: string
                              name:
                                description: Its name.
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: Which branch counts.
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
                        description: Its key.
                        properties:
                          envVar:
                            description: For `EnvVar`.
                            properties:
                              name:
                                description: Its name.
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          file:
                            description: For `File`.
                            properties:
                              path:
                                description: Its absolute path.
                                type: string
                            required:
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          insecureInline:
                            description: For `InsecureInline`.
                            properties:
                              value:
                                description: The value.
                                type: string
                            required:
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          secretRef:
                            description: For `Secret`.
                            properties:
                              kind:
                                description: Always `Secret`.
                                enum:
                                - Secret
                                type: string
                              name:
                                description: Its name.
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: Which branch counts.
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
                        description: What is verified.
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
                        description: The names to expect.
                        items:
                          description: A subject alternative name to expect.
                          properties:
                            type:
                              default: Exact
                              description: How it is compared.
                              enum:
                              - Exact
                              - Prefix
                              type: string
                            value:
                              description: The name or its beginning.
                              type: string
                          required:
                          - value
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  version:
                    description: Versions.
                    properties:
                      max:
                        default: TLSAuto
                        description: The highest.
                        enum:
                        - TLSAuto
                        - TLS10
                        - TLS11
                        - TLS12
                        - TLS13
                        type: string
                      min:
                        default: TLSAuto
                        description: The lowest.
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
            description: Spec of a MeshFaultInjection.
            properties:
              rules:
                description: Faults of calls that they take.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        http:
                          description: Faults of HTTP requests.
                          items:
                            description: Faults of HTTP requests.
                            properties:
                              abort:
                                description: Requests that are answered at once.
                                properties:
                                  httpStatus:
                                    description: The status.
                                    format: int32
                                    type: integer
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: The share of requests in percent.
                                    x-kubernetes-int-or-string: true
                                required:
                                - httpStatus
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Requests that are held up.
                                properties:
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: The share of requests in percent.
                                    x-kubernetes-int-or-string: true
                                  value:
                                    description: For how long.
                                    type: string
                                required:
                                - value
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Responses that are slowed down.
                                properties:
                                  limit:
                                    description: 'To how much: a number with `kbps`, `Mbps` or `Gbps`.'
                                    type: string
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: The share of responses in percent.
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
                      description: The calls; none means all.
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: The server name.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The caller's SPIFFE ID.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The identifier or its beginning.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Faults of calls that they make.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        http:
                          description: Faults of HTTP requests.
                          items:
                            description: Faults of HTTP requests.
                            properties:
                              abort:
                                description: Requests that are answered at once.
                                properties:
                                  httpStatus:
                                    description: The status.
                                    format: int32
                                    type: integer
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: The share of requests in percent.
                                    x-kubernetes-int-or-string: true
                                required:
                                - httpStatus
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Requests that are held up.
                                properties:
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: The share of requests in percent.
                                    x-kubernetes-int-or-string: true
                                  value:
                                    description: For how long.
                                    type: string
                                required:
                                - value
                                - percentage
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Responses that are slowed down.
                                properties:
                                  limit:
                                    description: 'To how much: a number with `kbps`, `Mbps` or `Gbps`.'
                                    type: string
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    description: The share of responses in percent.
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
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
            description: Spec of a MeshHealthCheck.
            properties:
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Confs by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        alwaysLogHealthCheckFailures:
                          description: Whether every failure is logged.
                          type: boolean
                        eventLogPath:
                          description: File for events.
                          type: string
                        failTrafficOnPanic:
                          description: Whether requests fail when too few endpoints are healthy.
                          type: boolean
                        grpc:
                          description: Checks of gRPC.
                          properties:
                            authority:
                              description: The authority of the request.
                              type: string
                            disabled:
                              description: Whether they are switched off.
                              type: boolean
                            serviceName:
                              description: The service that is asked for.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        healthyThreshold:
                          description: Successes until an endpoint is healthy.
                          format: int32
                          type: integer
                        http:
                          description: Checks of HTTP.
                          properties:
                            disabled:
                              description: Whether they are switched off.
                              type: boolean
                            expectedStatuses:
                              description: Statuses that count as healthy.
                              items:
                                format: int32
                                type: integer
                              type: array
                            path:
                              description: The path; absent means `/`.
                              type: string
                            requestHeadersToAdd:
                              description: Headers of the request.
                              properties:
                                add:
                                  description: Headers beside what is there.
                                  items:
                                    description: A header.
                                    properties:
                                      name:
                                        description: Its name.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      value:
                                        description: Its value.
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  maxItems: 16
                                  type: array
                                set:
                                  description: Headers that replace what is there.
                                  items:
                                    description: A header.
                                    properties:
                                      name:
                                        description: Its name.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      value:
                                        description: Its value.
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
                          description: Greatest delay of the first check.
                          type: string
                        interval:
                          description: Time between checks.
                          type: string
                        intervalJitter:
                          description: Greatest delay of each check.
                          type: string
                        intervalJitterPercent:
                          description: Greatest delay of each check as a share of the interval.
                          format: int32
                          type: integer
                        noTrafficInterval:
                          description: Time between checks of destinations that were never called.
                          type: string
                        reuseConnection:
                          description: Whether checks share a connection.
                          type: boolean
                        tcp:
                          description: Checks of TCP.
                          properties:
                            disabled:
                              description: Whether they are switched off.
                              type: boolean
                            receive:
                              description: What must come back, in base64.
                              items:
                                type: string
                              type: array
                            send:
                              description: What is sent, in base64.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        timeout:
                          description: Time until a check has failed.
                          type: string
                        unhealthyThreshold:
                          description: Failures until an endpoint is unhealthy.
                          format: int32
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshHTTPRoute.
            properties:
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Routes by destination.
                items:
                  description: Routes of a destination.
                  properties:
                    hostnames:
                      description: Not supported; must be empty.
                      items:
                        type: string
                      type: array
                    rules:
                      description: Its rules.
                      items:
                        description: 'A rule: requests and what becomes of them.'
                        properties:
                          default:
                            description: What becomes of them.
                            properties:
                              backendRefs:
                                description: The destinations with their shares; absent means the original one.
                                items:
                                  description: A destination of a rule, with changes that apply only to its share of the requests.
                                  properties:
                                    kind:
                                      description: What it points at.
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
                                      description: Labels that the target must have; absent and empty both mean all of the kind.
                                      type: object
                                    port:
                                      description: A port of the destination.
                                      format: int32
                                      type: integer
                                    requestHeaderModifier:
                                      description: Changes headers of requests, after the filters of the rule. Not in Kuma.
                                      properties:
                                        add:
                                          description: Headers beside what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                          description: Headers that replace what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                          description: Headers beside what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                          description: Headers that replace what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                      description: 'A section of the target: an inbound or a port.'
                                      type: string
                                    weight:
                                      default: 1
                                      description: Its share relative to the weights of its neighbours.
                                      maximum: 4294967295
                                      minimum: 0
                                      type: integer
                                  required:
                                  - kind
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                              cors:
                                description: Which other origins may send them. Not in Kuma.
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
                              filters:
                                description: Changes on the way.
                                items:
                                  description: A change on the way.
                                  properties:
                                    requestHeaderModifier:
                                      description: For `RequestHeaderModifier`.
                                      properties:
                                        add:
                                          description: Headers beside what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                          description: Headers that replace what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                      description: For `RequestMirror`.
                                      properties:
                                        backendRef:
                                          description: Where it goes.
                                          properties:
                                            kind:
                                              description: What it points at.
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
                                              description: Labels that the target must have; absent and empty both mean all of the kind.
                                              type: object
                                            port:
                                              description: A port of the destination.
                                              format: int32
                                              type: integer
                                            sectionName:
                                              description: 'A section of the target: an inbound or a port.'
                                              type: string
                                            weight:
                                              default: 1
                                              description: Its share relative to the weights of its neighbours.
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
                                          description: 'The share of requests in percent: a number or a decimal; absent means all.'
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - backendRef
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestRedirect:
                                      description: For `RequestRedirect`.
                                      properties:
                                        hostname:
                                          description: The host.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        path:
                                          description: The path.
                                          properties:
                                            replaceFullPath:
                                              description: For `ReplaceFullPath`.
                                              type: string
                                            replacePrefixMatch:
                                              description: For `ReplacePrefixMatch`.
                                              type: string
                                            type:
                                              description: Which branch counts.
                                              enum:
                                              - ReplaceFullPath
                                              - ReplacePrefixMatch
                                              type: string
                                          required:
                                          - type
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        port:
                                          description: The port.
                                          format: int32
                                          maximum: 65535
                                          minimum: 1
                                          type: integer
                                        scheme:
                                          description: '`http` or `https`.'
                                          enum:
                                          - http
                                          - https
                                          type: string
                                        statusCode:
                                          default: 302
                                          description: The status.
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
                                      description: For `ResponseHeaderModifier`.
                                      properties:
                                        add:
                                          description: Headers beside what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                          description: Headers that replace what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                      description: Which branch counts.
                                      enum:
                                      - RequestHeaderModifier
                                      - ResponseHeaderModifier
                                      - RequestRedirect
                                      - URLRewrite
                                      - RequestMirror
                                      type: string
                                    urlRewrite:
                                      description: For `URLRewrite`.
                                      properties:
                                        hostToBackendHostname:
                                          description: Not supported; must not be true.
                                          type: boolean
                                        hostname:
                                          description: The host.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        path:
                                          description: The path.
                                          properties:
                                            replaceFullPath:
                                              description: For `ReplaceFullPath`.
                                              type: string
                                            replacePrefixMatch:
                                              description: For `ReplacePrefixMatch`.
                                              type: string
                                            type:
                                              description: Which branch counts.
                                              enum:
                                              - ReplaceFullPath
                                              - ReplacePrefixMatch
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
                              retry:
                                description: When they are retried. Not in Kuma.
                                properties:
                                  attempts:
                                    description: The maximum number of retries; absent means 1.
                                    format: int32
                                    type: integer
                                  backoff:
                                    description: The base of the exponential, random delay before a retry; absent means 25ms.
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
                                description: How long they may take. Not in Kuma.
                                properties:
                                  backendRequest:
                                    description: For each attempt.
                                    type: string
                                  request:
                                    description: For a request with all its retries.
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          matches:
                            description: 'The requests: one of these must hold.'
                            items:
                              description: 'A match of requests: all of its parts must hold.'
                              properties:
                                headers:
                                  description: Headers.
                                  items:
                                    description: A match of a header.
                                    properties:
                                      name:
                                        description: Its name.
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      type:
                                        default: Exact
                                        description: How it is compared; absent means equal.
                                        enum:
                                        - Exact
                                        - Present
                                        - RegularExpression
                                        - Absent
                                        - Prefix
                                        type: string
                                      value:
                                        description: Its value, the beginning of it or an expression.
                                        type: string
                                    required:
                                    - name
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                method:
                                  description: The method.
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
                                  description: The path.
                                  properties:
                                    type:
                                      description: How it is compared.
                                      enum:
                                      - Exact
                                      - PathPrefix
                                      - RegularExpression
                                      type: string
                                    value:
                                      description: The path, its beginning or an expression.
                                      minLength: 1
                                      type: string
                                  required:
                                  - value
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                queryParams:
                                  description: Query parameters.
                                  items:
                                    description: A match of a query parameter.
                                    properties:
                                      name:
                                        description: Its name.
                                        minLength: 1
                                        type: string
                                      type:
                                        description: How it is compared.
                                        enum:
                                        - Exact
                                        - RegularExpression
                                        type: string
                                      value:
                                        description: Its value or an expression.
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
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshIdentity.
            properties:
              provider:
                description: Who issues certificates; absent means that identities are only named.
                properties:
                  bundled:
                    description: For `Bundled`.
                    properties:
                      autogenerate:
                        description: Whether the control plane makes the authority.
                        properties:
                          enabled:
                            description: Whether it does.
                            type: boolean
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      ca:
                        description: The authority, when the control plane does not make it.
                        properties:
                          certificate:
                            description: Its certificate.
                            properties:
                              envVar:
                                description: For `EnvVar`.
                                properties:
                                  name:
                                    description: Its name.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              file:
                                description: For `File`.
                                properties:
                                  path:
                                    description: Its absolute path.
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              insecureInline:
                                description: For `InsecureInline`.
                                properties:
                                  value:
                                    description: The value.
                                    type: string
                                required:
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              secretRef:
                                description: For `Secret`.
                                properties:
                                  kind:
                                    description: Always `Secret`.
                                    enum:
                                    - Secret
                                    type: string
                                  name:
                                    description: Its name.
                                    type: string
                                required:
                                - kind
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: Which branch counts.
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
                            description: Its private key.
                            properties:
                              envVar:
                                description: For `EnvVar`.
                                properties:
                                  name:
                                    description: Its name.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              file:
                                description: For `File`.
                                properties:
                                  path:
                                    description: Its absolute path.
                                    type: string
                                required:
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              insecureInline:
                                description: For `InsecureInline`.
                                properties:
                                  value:
                                    description: The value.
                                    type: string
                                required:
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              secretRef:
                                description: For `Secret`.
                                properties:
                                  kind:
                                    description: Always `Secret`.
                                    enum:
                                    - Secret
                                    type: string
                                  name:
                                    description: Its name.
                                    type: string
                                required:
                                - kind
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: Which branch counts.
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
                            description: How long they are valid.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      insecureAllowSelfSigned:
                        description: Whether a self-signed authority is good enough.
                        type: boolean
                      meshTrustCreation:
                        description: Whether a MeshTrust is made from the authority; absent means yes.
                        enum:
                        - Enabled
                        - Disabled
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  extension:
                    description: For `Extension`.
                    properties:
                      config:
                        description: Its configuration.
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: Its name.
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spire:
                    description: For `Spire`.
                    properties:
                      agent:
                        description: The agent on the node.
                        properties:
                          timeout:
                            description: How long to wait for a connection; absent means one second.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: Which branch counts.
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
                description: The dataplanes that it is for; absent means none.
                properties:
                  dataplane:
                    description: Dataplanes by label; absent means none.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The pairs.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              spiffeID:
                description: How SPIFFE IDs are made.
                properties:
                  path:
                    description: The path.
                    type: string
                  trustDomain:
                    description: The trust domain.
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
            description: Spec of a MeshLoadBalancingStrategy.
            properties:
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Confs by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        hashPolicies:
                          description: What of a request is hashed.
                          items:
                            description: What of a request is hashed.
                            properties:
                              connection:
                                description: For `Connection`.
                                properties:
                                  sourceIP:
                                    description: Whether its source address is hashed.
                                    type: boolean
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              cookie:
                                description: For `Cookie`.
                                properties:
                                  name:
                                    description: Its name.
                                    minLength: 1
                                    type: string
                                  path:
                                    description: Its path.
                                    type: string
                                  ttl:
                                    description: How long it is valid.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              filterState:
                                description: For `FilterState`.
                                properties:
                                  key:
                                    description: Its key.
                                    minLength: 1
                                    type: string
                                required:
                                - key
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              header:
                                description: For `Header`.
                                properties:
                                  name:
                                    description: Its name.
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              queryParameter:
                                description: For `QueryParameter`.
                                properties:
                                  name:
                                    description: Its name.
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              terminal:
                                description: Whether the policies after it are left out when it gives a hash.
                                type: boolean
                              type:
                                description: Which branch counts.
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
                          description: How one of the preferred is chosen.
                          properties:
                            leastRequest:
                              description: For `LeastRequest`.
                              properties:
                                activeRequestBias:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  description: How much requests count against weights.
                                  x-kubernetes-int-or-string: true
                                choiceCount:
                                  description: Among how many it is looked for.
                                  format: int32
                                  minimum: 2
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            maglev:
                              description: For `Maglev`.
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
                              description: For `Random`.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            ringHash:
                              description: For `RingHash`.
                              properties:
                                hashFunction:
                                  description: The hash function.
                                  enum:
                                  - XXHash
                                  - MurmurHash2
                                  type: string
                                maxRingSize:
                                  description: Most places on the ring.
                                  format: int32
                                  maximum: 8000000
                                  minimum: 1
                                  type: integer
                                minRingSize:
                                  description: Fewest places on the ring.
                                  format: int32
                                  maximum: 8000000
                                  minimum: 1
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            roundRobin:
                              description: For `RoundRobin`.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type:
                              description: Which branch counts.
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
                          description: Which endpoints are preferred.
                          properties:
                            crossZone:
                              description: Among zones.
                              properties:
                                failover:
                                  description: Where calls go when the zone has too few endpoints, in order.
                                  items:
                                    description: Where calls go when the zone has too few endpoints.
                                    properties:
                                      from:
                                        description: The zones of callers; absent means all.
                                        properties:
                                          zones:
                                            description: Their names.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - zones
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      to:
                                        description: The zones of endpoints.
                                        properties:
                                          type:
                                            description: Which.
                                            enum:
                                            - None
                                            - Only
                                            - Any
                                            - AnyExcept
                                            type: string
                                          zones:
                                            description: Their names, for `Only` and `AnyExcept`.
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
                                  description: Share of healthy endpoints below which calls go elsewhere.
                                  properties:
                                    percentage:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      description: The share in percent.
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - percentage
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: Whether all zones are equal.
                              type: boolean
                            localZone:
                              description: Within the zone.
                              properties:
                                affinityTags:
                                  description: Tags that endpoints should share with the caller, most important first.
                                  items:
                                    description: A tag that endpoints should share with the caller.
                                    properties:
                                      key:
                                        description: Its key.
                                        type: string
                                      weight:
                                        description: Its weight.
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
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshMetric.
            properties:
              default:
                description: The conf.
                properties:
                  applications:
                    description: Metrics of the workload.
                    items:
                      description: Metrics of the workload.
                      properties:
                        address:
                          description: The address; absent means that of the workload.
                          type: string
                        name:
                          description: The name that they are labelled with.
                          type: string
                        path:
                          default: /metrics
                          description: The path.
                          type: string
                        port:
                          description: The port.
                          format: int32
                          type: integer
                      required:
                      - port
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  backends:
                    description: Who gets them.
                    items:
                      description: Who gets metrics.
                      properties:
                        openTelemetry:
                          description: For `OpenTelemetry`.
                          properties:
                            backendRef:
                              description: The collector.
                              properties:
                                kind:
                                  description: Always `MeshOpenTelemetryBackend`.
                                  enum:
                                  - MeshOpenTelemetryBackend
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  description: Labels that the backend must have; the oldest one that has them counts.
                                  type: object
                              required:
                              - kind
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            refreshInterval:
                              description: Time between pushes; absent means a minute.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        prometheus:
                          description: For `Prometheus`.
                          properties:
                            clientId:
                              description: The Prometheus that may ask; absent means any.
                              type: string
                            path:
                              default: /metrics
                              description: The path.
                              type: string
                            port:
                              default: 5670
                              description: The port on which the proxy answers.
                              format: int32
                              type: integer
                            tls:
                              description: TLS towards Prometheus.
                              properties:
                                mode:
                                  default: Disabled
                                  description: Which.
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
                          description: Which branch counts.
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
                    description: Metrics of Envoy.
                    properties:
                      includeUnused:
                        description: Whether those that never counted are given.
                        type: boolean
                      profiles:
                        description: Which of them.
                        properties:
                          appendProfiles:
                            description: Known sets of metrics.
                            items:
                              description: A known set of metrics.
                              properties:
                                name:
                                  description: Its name.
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
                            description: Metrics that are left out of the sets.
                            items:
                              description: Metrics by name.
                              properties:
                                match:
                                  description: The name, a part of it or an expression.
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
                            description: Metrics that are given whatever the sets say.
                            items:
                              description: Metrics by name.
                              properties:
                                match:
                                  description: The name, a part of it or an expression.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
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
            description: Spec of a MeshMultiZoneService.
            properties:
              ports:
                description: Its ports.
                items:
                  description: A port of a MeshMultiZoneService.
                  properties:
                    appProtocol:
                      default: tcp
                      description: Its protocol.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    port:
                      description: Its number.
                      format: int32
                      type: integer
                  required:
                  - port
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                minItems: 1
                type: array
              selector:
                description: The services behind it.
                properties:
                  meshService:
                    description: MeshServices by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The pairs.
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
            description: Spec of a MeshOpenTelemetryBackend.
            properties:
              endpoint:
                description: Where the collector is; absent means on the node.
                properties:
                  address:
                    description: An IP address or a name; absent means on the node.
                    type: string
                  path:
                    description: A path before `v1/<signal>`, for HTTP.
                    type: string
                  port:
                    description: A port; absent means 4317.
                    format: int32
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              env:
                description: What the environment of kuma-dp may say.
                properties:
                  allowSignalOverrides:
                    description: Whether it may differ by signal; absent means yes.
                    type: boolean
                  mode:
                    default: Optional
                    description: Whether it counts.
                    enum:
                    - Disabled
                    - Optional
                    - Required
                    type: string
                  precedence:
                    default: EnvFirst
                    description: Who wins.
                    enum:
                    - ExplicitFirst
                    - EnvFirst
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              protocol:
                description: What it speaks; absent means gRPC.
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
            description: Spec of a MeshPassthrough.
            properties:
              default:
                description: The conf.
                properties:
                  appendMatch:
                    description: Destinations; policies add to one another.
                    items:
                      description: A destination outside the mesh.
                      properties:
                        port:
                          description: The port; absent means any. A domain without a wildcard needs one.
                          format: int32
                          type: integer
                        protocol:
                          default: tcp
                          description: The protocol.
                          enum:
                          - tcp
                          - tls
                          - grpc
                          - http
                          - http2
                          - mysql
                          type: string
                        type:
                          description: What it is named by.
                          enum:
                          - Domain
                          - IP
                          - CIDR
                          type: string
                        value:
                          description: The name, address or range.
                          type: string
                      required:
                      - type
                      - value
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  passthroughMode:
                    description: Which; absent means those that match.
                    enum:
                    - All
                    - Matched
                    - None
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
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
            description: Spec of a MeshProxyPatch.
            properties:
              default:
                description: The conf.
                properties:
                  appendModifications:
                    description: The changes; policies add to one another.
                    items:
                      description: A change of exactly one kind of thing.
                      properties:
                        cluster:
                          description: Of clusters.
                          properties:
                            jsonPatches:
                              description: How, instead of a value.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: From where.
                                    type: string
                                  op:
                                    description: What is done.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: Where.
                                    type: string
                                  value:
                                    description: With what.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: Which; absent means all.
                              properties:
                                name:
                                  description: Those of this name.
                                  type: string
                                origin:
                                  description: Those that this generator made.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: What is done.
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              description: 'With what: YAML of the Envoy message.'
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        httpFilter:
                          description: Of HTTP filters.
                          properties:
                            jsonPatches:
                              description: How, instead of a value.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: From where.
                                    type: string
                                  op:
                                    description: What is done.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: Where.
                                    type: string
                                  value:
                                    description: With what.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: Which; absent means all.
                              properties:
                                listenerName:
                                  description: Those of listeners of this name.
                                  type: string
                                listenerTags:
                                  additionalProperties:
                                    type: string
                                  description: Those of listeners with these tags.
                                  type: object
                                name:
                                  description: Those of this name.
                                  type: string
                                origin:
                                  description: Those of listeners that this generator made.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: What is done.
                              enum:
                              - Remove
                              - Patch
                              - AddFirst
                              - AddBefore
                              - AddAfter
                              - AddLast
                              type: string
                            value:
                              description: 'With what: YAML of the Envoy message.'
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        listener:
                          description: Of listeners.
                          properties:
                            jsonPatches:
                              description: How, instead of a value.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: From where.
                                    type: string
                                  op:
                                    description: What is done.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: Where.
                                    type: string
                                  value:
                                    description: With what.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: Which; absent means all.
                              properties:
                                name:
                                  description: Those of this name.
                                  type: string
                                origin:
                                  description: Those that this generator made.
                                  type: string
                                tags:
                                  additionalProperties:
                                    type: string
                                  description: Those with these tags.
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: What is done.
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              description: 'With what: YAML of the Envoy message.'
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        networkFilter:
                          description: Of network filters.
                          properties:
                            jsonPatches:
                              description: How, instead of a value.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: From where.
                                    type: string
                                  op:
                                    description: What is done.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: Where.
                                    type: string
                                  value:
                                    description: With what.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: Which; absent means all.
                              properties:
                                listenerName:
                                  description: Those of listeners of this name.
                                  type: string
                                listenerTags:
                                  additionalProperties:
                                    type: string
                                  description: Those of listeners with these tags.
                                  type: object
                                name:
                                  description: Those of this name.
                                  type: string
                                origin:
                                  description: Those of listeners that this generator made.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: What is done.
                              enum:
                              - Remove
                              - Patch
                              - AddFirst
                              - AddBefore
                              - AddAfter
                              - AddLast
                              type: string
                            value:
                              description: 'With what: YAML of the Envoy message.'
                              type: string
                          required:
                          - operation
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        virtualHost:
                          description: Of virtual hosts.
                          properties:
                            jsonPatches:
                              description: How, instead of a value.
                              items:
                                description: An operation of a JSON patch.
                                properties:
                                  from:
                                    description: From where.
                                    type: string
                                  op:
                                    description: What is done.
                                    enum:
                                    - add
                                    - remove
                                    - replace
                                    - move
                                    - copy
                                    type: string
                                  path:
                                    description: Where.
                                    type: string
                                  value:
                                    description: With what.
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            match:
                              description: Which.
                              properties:
                                name:
                                  description: Those of this name.
                                  type: string
                                origin:
                                  description: Those of listeners that this generator made.
                                  type: string
                                routeConfigurationName:
                                  description: Those of route configurations of this name.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: What is done.
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              description: 'With what: YAML of the Envoy message.'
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - default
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
            description: Spec of a MeshRateLimit.
            properties:
              rules:
                description: Limits of calls that they take.
                items:
                  description: A conf for calls that are taken.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        local:
                          description: Limits that each proxy counts for itself.
                          properties:
                            http:
                              description: Of HTTP requests.
                              properties:
                                disabled:
                                  description: Whether it is switched off.
                                  type: boolean
                                onRateLimit:
                                  description: The answer to those above it.
                                  properties:
                                    headers:
                                      description: Its headers.
                                      properties:
                                        add:
                                          description: Headers beside what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers that replace what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                      description: Its status; absent means 429.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: How many.
                                  properties:
                                    interval:
                                      description: The time.
                                      type: string
                                    num:
                                      description: The number.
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
                              description: Of connections.
                              properties:
                                connectionRate:
                                  description: How many.
                                  properties:
                                    interval:
                                      description: The time.
                                      type: string
                                    num:
                                      description: The number.
                                      format: int32
                                      type: integer
                                  required:
                                  - num
                                  - interval
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: Whether it is switched off.
                                  type: boolean
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: The calls; none means all.
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: The server name.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The caller's SPIFFE ID.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The identifier or its beginning.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Limits of calls that they make.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        local:
                          description: Limits that each proxy counts for itself.
                          properties:
                            http:
                              description: Of HTTP requests.
                              properties:
                                disabled:
                                  description: Whether it is switched off.
                                  type: boolean
                                onRateLimit:
                                  description: The answer to those above it.
                                  properties:
                                    headers:
                                      description: Its headers.
                                      properties:
                                        add:
                                          description: Headers beside what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          maxItems: 16
                                          type: array
                                        set:
                                          description: Headers that replace what is there.
                                          items:
                                            description: A header.
                                            properties:
                                              name:
                                                description: Its name.
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                description: Its value.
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
                                      description: Its status; absent means 429.
                                      format: int32
                                      type: integer
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: How many.
                                  properties:
                                    interval:
                                      description: The time.
                                      type: string
                                    num:
                                      description: The number.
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
                              description: Of connections.
                              properties:
                                connectionRate:
                                  description: How many.
                                  properties:
                                    interval:
                                      description: The time.
                                      type: string
                                    num:
                                      description: The number.
                                      format: int32
                                      type: integer
                                  required:
                                  - num
                                  - interval
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: Whether it is switched off.
                                  type: boolean
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshRetry.
            properties:
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Confs by destination.
                items:
                  description: A conf for calls to a destination.
                  properties:
                    default:
                      description: The conf.
                      properties:
                        grpc:
                          description: Of gRPC requests.
                          properties:
                            backOff:
                              description: Time between attempts.
                              properties:
                                baseInterval:
                                  description: The first.
                                  type: string
                                maxInterval:
                                  description: The greatest.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            numRetries:
                              description: How many; 0 configures none.
                              format: int32
                              type: integer
                            perTryTimeout:
                              description: Timeout of each attempt; 0 means none.
                              type: string
                            rateLimitedBackOff:
                              description: Time between attempts when the server names it.
                              properties:
                                maxInterval:
                                  description: The greatest.
                                  type: string
                                resetHeaders:
                                  description: Headers in which the server names it.
                                  items:
                                    description: A header in which the server names a time.
                                    properties:
                                      format:
                                        description: How it names it.
                                        enum:
                                        - Seconds
                                        - UnixTimestamp
                                        type: string
                                      name:
                                        description: Its name.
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
                              description: What counts as a failure.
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
                          description: Of HTTP requests.
                          properties:
                            backOff:
                              description: Time between attempts.
                              properties:
                                baseInterval:
                                  description: The first.
                                  type: string
                                maxInterval:
                                  description: The greatest.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            hostSelection:
                              description: Endpoints that are not tried again.
                              items:
                                description: Endpoints that are not tried again.
                                properties:
                                  predicate:
                                    description: Which.
                                    enum:
                                    - OmitPreviousHosts
                                    - OmitHostsWithTags
                                    - OmitPreviousPriorities
                                    type: string
                                  tags:
                                    additionalProperties:
                                      type: string
                                    description: For `OmitHostsWithTags`.
                                    type: object
                                  updateFrequency:
                                    default: 2
                                    description: 'For `OmitPreviousPriorities`: after how many attempts priorities are weighed anew.'
                                    format: int32
                                    type: integer
                                required:
                                - predicate
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            hostSelectionMaxAttempts:
                              description: Attempts to find an endpoint.
                              format: int64
                              type: integer
                            numRetries:
                              description: How many; 0 configures none.
                              format: int32
                              type: integer
                            perTryTimeout:
                              description: Timeout of each attempt; 0 means none.
                              type: string
                            rateLimitedBackOff:
                              description: Time between attempts when the server names it.
                              properties:
                                maxInterval:
                                  description: The greatest.
                                  type: string
                                resetHeaders:
                                  description: Headers in which the server names it.
                                  items:
                                    description: A header in which the server names a time.
                                    properties:
                                      format:
                                        description: How it names it.
                                        enum:
                                        - Seconds
                                        - UnixTimestamp
                                        type: string
                                      name:
                                        description: Its name.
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
                              description: Requests that may be tried again by their headers.
                              items:
                                description: A match of a header.
                                properties:
                                  name:
                                    description: Its name.
                                    maxLength: 256
                                    minLength: 1
                                    pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                    type: string
                                  type:
                                    default: Exact
                                    description: How it is compared; absent means equal.
                                    enum:
                                    - Exact
                                    - Present
                                    - RegularExpression
                                    - Absent
                                    - Prefix
                                    type: string
                                  value:
                                    description: Its value, the beginning of it or an expression.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            retriableResponseHeaders:
                              description: Responses that count as failures by their headers.
                              items:
                                description: A match of a header.
                                properties:
                                  name:
                                    description: Its name.
                                    maxLength: 256
                                    minLength: 1
                                    pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                    type: string
                                  type:
                                    default: Exact
                                    description: How it is compared; absent means equal.
                                    enum:
                                    - Exact
                                    - Present
                                    - RegularExpression
                                    - Absent
                                    - Prefix
                                    type: string
                                  value:
                                    description: Its value, the beginning of it or an expression.
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            retryOn:
                              description: What counts as a failure.
                              items:
                                type: string
                              type: array
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        tcp:
                          description: Of connections.
                          properties:
                            maxConnectAttempt:
                              description: Attempts to connect.
                              format: int32
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshScope.
            properties:
              default:
                description: The services that these proxies can call.
                properties:
                  mode:
                    description: How the services are chosen. Required.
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
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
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
            description: Spec of a MeshService.
            properties:
              identities:
                description: Who its dataplanes are; kept by the control plane.
                items:
                  description: Who a dataplane of a service is.
                  properties:
                    type:
                      description: Its type.
                      enum:
                      - SpiffeID
                      type: string
                    value:
                      description: Its value.
                      type: string
                  required:
                  - type
                  - value
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              ports:
                description: Its ports.
                items:
                  description: A port of a service.
                  properties:
                    appProtocol:
                      default: tcp
                      description: Its protocol.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    port:
                      description: Its number.
                      format: int32
                      type: integer
                    targetPort:
                      anyOf:
                      - type: integer
                      - type: string
                      description: 'The inbound behind it: a port or a name. Absent matches nothing.'
                      x-kubernetes-int-or-string: true
                  required:
                  - port
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              selector:
                description: The dataplanes behind it.
                properties:
                  dataplaneLabels:
                    description: Dataplanes by label.
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: The pairs.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataplaneRef:
                    description: One dataplane by name.
                    properties:
                      name:
                        description: Its stored name.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              state:
                default: Unavailable
                description: Whether it has a healthy endpoint; kept by the control plane.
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
            description: Spec of a MeshTCPRoute.
            properties:
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Routes by destination.
                items:
                  description: Routes of a destination.
                  properties:
                    rules:
                      description: At most one rule; none means the destination itself.
                      items:
                        description: A rule.
                        properties:
                          default:
                            description: Where connections go.
                            properties:
                              backendRefs:
                                description: The destinations with their shares.
                                items:
                                  description: A destination of a route with its share of the traffic.
                                  properties:
                                    kind:
                                      description: What it points at.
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
                                      description: Labels that the target must have; absent and empty both mean all of the kind.
                                      type: object
                                    port:
                                      description: A port of the destination.
                                      format: int32
                                      type: integer
                                    sectionName:
                                      description: 'A section of the target: an inbound or a port.'
                                      type: string
                                    weight:
                                      default: 1
                                      description: Its share relative to the weights of its neighbours.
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
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshTimeout.
            properties:
              rules:
                description: Timeouts of calls that they take.
                items:
                  description: Timeouts of calls that are taken.
                  properties:
                    default:
                      description: The timeouts.
                      properties:
                        connectionTimeout:
                          description: TCP connect timeout.
                          type: string
                        http:
                          description: Timeouts of HTTP.
                          properties:
                            maxConnectionDuration:
                              description: Of a connection.
                              type: string
                            maxStreamDuration:
                              description: Of a stream.
                              type: string
                            requestHeadersTimeout:
                              description: Until the headers of a request have arrived.
                              type: string
                            requestTimeout:
                              description: Of a whole request.
                              type: string
                            streamIdleTimeout:
                              description: Of a stream without activity.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: Until an unused connection is closed.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: The calls; none means all.
                      items:
                        description: 'One match: all of its fields must hold.'
                        properties:
                          sni:
                            description: The server name.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                type: string
                              value:
                                description: The name.
                                type: string
                            required:
                            - type
                            - value
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The caller's SPIFFE ID.
                            properties:
                              type:
                                description: How it is compared.
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                description: The identifier or its beginning.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: Timeouts of calls that they make.
                items:
                  description: Timeouts of calls to a destination.
                  properties:
                    default:
                      description: The timeouts.
                      properties:
                        connectionTimeout:
                          description: TCP connect timeout.
                          type: string
                        http:
                          description: Timeouts of HTTP.
                          properties:
                            maxConnectionDuration:
                              description: Of a connection.
                              type: string
                            maxStreamDuration:
                              description: Of a stream.
                              type: string
                            requestHeadersTimeout:
                              description: Until the headers of a request have arrived.
                              type: string
                            requestTimeout:
                              description: Of a whole request.
                              type: string
                            streamIdleTimeout:
                              description: Of a stream without activity.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: Until an unused connection is closed.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination.
                      properties:
                        kind:
                          description: What it points at.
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
                          description: Labels that the target must have; absent and empty both mean all of the kind.
                          type: object
                        sectionName:
                          description: 'A section of the target: an inbound or a port.'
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
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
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
            description: Spec of a MeshTLS.
            properties:
              rules:
                description: What their inbounds take.
                items:
                  description: One rule.
                  properties:
                    default:
                      description: What inbounds take.
                      properties:
                        mode:
                          description: Whether plaintext is taken; absent means no.
                          enum:
                          - Permissive
                          - Strict
                          type: string
                        tlsCiphers:
                          description: Ciphers of TLS 1.2.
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
                          description: Versions.
                          properties:
                            max:
                              default: TLSAuto
                              description: The highest.
                              enum:
                              - TLSAuto
                              - TLS10
                              - TLS11
                              - TLS12
                              - TLS13
                              type: string
                            min:
                              default: TLSAuto
                              description: The lowest.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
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
            description: Spec of a MeshTrace.
            properties:
              default:
                description: The conf.
                properties:
                  backends:
                    description: One backend, or none to switch tracing off.
                    items:
                      description: Where traces go.
                      properties:
                        datadog:
                          description: For `Datadog`.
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
                          description: For `OpenTelemetry`.
                          properties:
                            backendRef:
                              description: The collector.
                              properties:
                                kind:
                                  description: Always `MeshOpenTelemetryBackend`.
                                  enum:
                                  - MeshOpenTelemetryBackend
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  description: Labels that the backend must have; the oldest one that has them counts.
                                  type: object
                              required:
                              - kind
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: Which branch counts.
                          enum:
                          - Zipkin
                          - Datadog
                          - OpenTelemetry
                          type: string
                        zipkin:
                          description: For `Zipkin`.
                          properties:
                            apiVersion:
                              default: httpJson
                              description: '`httpJson` or `httpProto`.'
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
                              description: Where spans are sent, see [`CollectorUrl`].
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
                        description: Of those that ask for it.
                        x-kubernetes-int-or-string: true
                      overall:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Upper bound of all.
                        x-kubernetes-int-or-string: true
                      random:
                        anyOf:
                        - type: integer
                        - type: string
                        description: By chance.
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: Tags of spans.
                    items:
                      description: A tag of spans.
                      properties:
                        header:
                          description: The header with its value.
                          properties:
                            default:
                              description: The value when it is absent.
                              type: string
                            name:
                              description: Its name.
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        literal:
                          description: Its value.
                          type: string
                        name:
                          description: Its name.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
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
            description: Spec of a MeshTrafficPermission.
            properties:
              rules:
                description: What is allowed and denied.
                items:
                  description: One rule.
                  properties:
                    default:
                      description: What is allowed and denied.
                      properties:
                        allow:
                          description: Callers that are allowed.
                          items:
                            description: 'One match: all of its fields must hold.'
                            properties:
                              sni:
                                description: The server name.
                                properties:
                                  type:
                                    description: How it is compared.
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    description: The name.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: The caller's SPIFFE ID.
                                properties:
                                  type:
                                    description: How it is compared.
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    description: The identifier or its beginning.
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
                          description: Callers that are allowed, and whose denial is only logged.
                          items:
                            description: 'One match: all of its fields must hold.'
                            properties:
                              sni:
                                description: The server name.
                                properties:
                                  type:
                                    description: How it is compared.
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    description: The name.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: The caller's SPIFFE ID.
                                properties:
                                  type:
                                    description: How it is compared.
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    description: The identifier or its beginning.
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
                            description: 'One match: all of its fields must hold.'
                            properties:
                              sni:
                                description: The server name.
                                properties:
                                  type:
                                    description: How it is compared.
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    description: The name.
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: The caller's SPIFFE ID.
                                properties:
                                  type:
                                    description: How it is compared.
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    description: The identifier or its beginning.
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
                description: The dataplanes that it is for; absent means all.
                properties:
                  kind:
                    description: What it points at.
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels that the target must have; absent and empty both mean all of the kind.
                    type: object
                  sectionName:
                    description: 'A section of the target: an inbound or a port.'
                    type: string
                required:
                - kind
                type: object
                x-kubernetes-preserve-unknown-fields: true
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
            description: Spec of a MeshTrust.
            properties:
              caBundles:
                description: Its authorities.
                items:
                  description: An authority.
                  properties:
                    pem:
                      description: For `Pem`.
                      properties:
                        value:
                          description: The text.
                          type: string
                      required:
                      - value
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type:
                      description: Its form.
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
                description: The trust domain.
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
            description: Spec of a MeshZoneAddress.
            properties:
              address:
                description: An IP address or a name.
                minLength: 1
                type: string
              port:
                description: A port.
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
            description: 'Spec of a Workload: nothing.'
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
