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
                type: array
            type: object
        type: object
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
            properties:
              extension:
                properties:
                  config:
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    type: string
                required:
                - type
                type: object
              selector:
                properties:
                  meshExternalService:
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  meshMultiZoneService:
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  meshService:
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                type: object
              template:
                type: string
            required:
            - template
            type: object
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        backends:
                          items:
                            properties:
                              file:
                                properties:
                                  format:
                                    properties:
                                      json:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            value:
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        type: boolean
                                      plain:
                                        type: string
                                      type:
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                  path:
                                    minLength: 1
                                    type: string
                                required:
                                - path
                                type: object
                              openTelemetry:
                                properties:
                                  attributes:
                                    items:
                                      properties:
                                        key:
                                          pattern: ^[a-z]([a-z0-9]|[._][a-z0-9])*$
                                          type: string
                                        value:
                                          type: string
                                      required:
                                      - key
                                      - value
                                      type: object
                                    type: array
                                  backendRef:
                                    properties:
                                      kind:
                                        enum:
                                        - MeshOpenTelemetryBackend
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        type: object
                                    required:
                                    - kind
                                    type: object
                                  body:
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                              tcp:
                                properties:
                                  address:
                                    minLength: 1
                                    type: string
                                  format:
                                    properties:
                                      json:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            value:
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        type: boolean
                                      plain:
                                        type: string
                                      type:
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                required:
                                - address
                                type: object
                              type:
                                enum:
                                - Tcp
                                - File
                                - OpenTelemetry
                                type: string
                            required:
                            - type
                            type: object
                          type: array
                      type: object
                    matches:
                      items:
                        properties:
                          sni:
                            properties:
                              type:
                                enum:
                                - Exact
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                          spiffeID:
                            properties:
                              type:
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                        type: object
                      type: array
                  required:
                  - default
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        backends:
                          items:
                            properties:
                              file:
                                properties:
                                  format:
                                    properties:
                                      json:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            value:
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        type: boolean
                                      plain:
                                        type: string
                                      type:
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                  path:
                                    minLength: 1
                                    type: string
                                required:
                                - path
                                type: object
                              openTelemetry:
                                properties:
                                  attributes:
                                    items:
                                      properties:
                                        key:
                                          pattern: ^[a-z]([a-z0-9]|[._][a-z0-9])*$
                                          type: string
                                        value:
                                          type: string
                                      required:
                                      - key
                                      - value
                                      type: object
                                    type: array
                                  backendRef:
                                    properties:
                                      kind:
                                        enum:
                                        - MeshOpenTelemetryBackend
                                        type: string
                                      labels:
                                        additionalProperties:
                                          type: string
                                        type: object
                                    required:
                                    - kind
                                    type: object
                                  body:
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                              tcp:
                                properties:
                                  address:
                                    minLength: 1
                                    type: string
                                  format:
                                    properties:
                                      json:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            value:
                                              type: string
                                          required:
                                          - key
                                          - value
                                          type: object
                                        type: array
                                      omitEmptyValues:
                                        default: false
                                        type: boolean
                                      plain:
                                        type: string
                                      type:
                                        enum:
                                        - Plain
                                        - Json
                                        type: string
                                    required:
                                    - type
                                    type: object
                                required:
                                - address
                                type: object
                              type:
                                enum:
                                - Tcp
                                - File
                                - OpenTelemetry
                                type: string
                            required:
                            - type
                            type: object
                          type: array
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - default
                  - targetRef
                  type: object
                type: array
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        connectionLimits:
                          properties:
                            maxConnectionPools:
                              format: int32
                              type: integer
                            maxConnections:
                              format: int32
                              type: integer
                            maxPendingRequests:
                              format: int32
                              type: integer
                            maxRequests:
                              format: int32
                              type: integer
                            maxRetries:
                              format: int32
                              type: integer
                          type: object
                        outlierDetection:
                          properties:
                            baseEjectionTime:
                              type: string
                            detectors:
                              properties:
                                failurePercentage:
                                  properties:
                                    minimumHosts:
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      format: int32
                                      type: integer
                                    threshold:
                                      format: int32
                                      type: integer
                                  type: object
                                gatewayFailures:
                                  properties:
                                    consecutive:
                                      format: int32
                                      type: integer
                                  type: object
                                localOriginFailures:
                                  properties:
                                    consecutive:
                                      format: int32
                                      type: integer
                                  type: object
                                successRate:
                                  properties:
                                    minimumHosts:
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      format: int32
                                      type: integer
                                    standardDeviationFactor:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  type: object
                                totalFailures:
                                  properties:
                                    consecutive:
                                      format: int32
                                      type: integer
                                  type: object
                              type: object
                            disabled:
                              type: boolean
                            healthyPanicThreshold:
                              anyOf:
                              - type: integer
                              - type: string
                              x-kubernetes-int-or-string: true
                            interval:
                              type: string
                            maxEjectionPercent:
                              format: int32
                              type: integer
                            splitExternalAndLocalErrors:
                              type: boolean
                          type: object
                      type: object
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        connectionLimits:
                          properties:
                            maxConnectionPools:
                              format: int32
                              type: integer
                            maxConnections:
                              format: int32
                              type: integer
                            maxPendingRequests:
                              format: int32
                              type: integer
                            maxRequests:
                              format: int32
                              type: integer
                            maxRetries:
                              format: int32
                              type: integer
                          type: object
                        outlierDetection:
                          properties:
                            baseEjectionTime:
                              type: string
                            detectors:
                              properties:
                                failurePercentage:
                                  properties:
                                    minimumHosts:
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      format: int32
                                      type: integer
                                    threshold:
                                      format: int32
                                      type: integer
                                  type: object
                                gatewayFailures:
                                  properties:
                                    consecutive:
                                      format: int32
                                      type: integer
                                  type: object
                                localOriginFailures:
                                  properties:
                                    consecutive:
                                      format: int32
                                      type: integer
                                  type: object
                                successRate:
                                  properties:
                                    minimumHosts:
                                      format: int32
                                      type: integer
                                    requestVolume:
                                      format: int32
                                      type: integer
                                    standardDeviationFactor:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  type: object
                                totalFailures:
                                  properties:
                                    consecutive:
                                      format: int32
                                      type: integer
                                  type: object
                              type: object
                            disabled:
                              type: boolean
                            healthyPanicThreshold:
                              anyOf:
                              - type: integer
                              - type: string
                              x-kubernetes-int-or-string: true
                            interval:
                              type: string
                            maxEjectionPercent:
                              format: int32
                              type: integer
                            splitExternalAndLocalErrors:
                              type: boolean
                          type: object
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              endpoints:
                items:
                  properties:
                    address:
                      minLength: 1
                      type: string
                    port:
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    priority:
                      format: int32
                      maximum: 128
                      minimum: 0
                      type: integer
                  required:
                  - address
                  - port
                  type: object
                type: array
              extension:
                properties:
                  config:
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    type: string
                required:
                - type
                type: object
              match:
                properties:
                  port:
                    format: int32
                    maximum: 65535
                    minimum: 1
                    type: integer
                  protocol:
                    default: tcp
                    enum:
                    - tcp
                    - grpc
                    - http
                    - http2
                    type: string
                  type:
                    default: HostnameGenerator
                    enum:
                    - HostnameGenerator
                    type: string
                required:
                - port
                type: object
              tls:
                properties:
                  allowRenegotiation:
                    default: false
                    type: boolean
                  enabled:
                    default: false
                    type: boolean
                  verification:
                    properties:
                      caCert:
                        properties:
                          envVar:
                            properties:
                              name:
                                type: string
                            required:
                            - name
                            type: object
                          file:
                            properties:
                              path:
                                type: string
                            required:
                            - path
                            type: object
                          insecureInline:
                            properties:
                              value:
                                type: string
                            required:
                            - value
                            type: object
                          secretRef:
                            properties:
                              kind:
                                enum:
                                - Secret
                                type: string
                              name:
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                          type:
                            enum:
                            - File
                            - Secret
                            - EnvVar
                            - InsecureInline
                            type: string
                        required:
                        - type
                        type: object
                      clientCert:
                        properties:
                          envVar:
                            properties:
                              name:
                                type: string
                            required:
                            - name
                            type: object
                          file:
                            properties:
                              path:
                                type: string
                            required:
                            - path
                            type: object
                          insecureInline:
                            properties:
                              value:
                                type: string
                            required:
                            - value
                            type: object
                          secretRef:
                            properties:
                              kind:
                                enum:
                                - Secret
                                type: string
                              name:
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                          type:
                            enum:
                            - File
                            - Secret
                            - EnvVar
                            - InsecureInline
                            type: string
                        required:
                        - type
                        type: object
                      clientKey:
                        properties:
                          envVar:
                            properties:
                              name:
                                type: string
                            required:
                            - name
                            type: object
                          file:
                            properties:
                              path:
                                type: string
                            required:
                            - path
                            type: object
                          insecureInline:
                            properties:
                              value:
                                type: string
                            required:
                            - value
                            type: object
                          secretRef:
                            properties:
                              kind:
                                enum:
                                - Secret
                                type: string
                              name:
                                type: string
                            required:
                            - kind
                            - name
                            type: object
                          type:
                            enum:
                            - File
                            - Secret
                            - EnvVar
                            - InsecureInline
                            type: string
                        required:
                        - type
                        type: object
                      mode:
                        default: Secured
                        enum:
                        - SkipSAN
                        - SkipCA
                        - Secured
                        - SkipAll
                        type: string
                      serverName:
                        type: string
                      subjectAltNames:
                        items:
                          properties:
                            type:
                              default: Exact
                              enum:
                              - Exact
                              - Prefix
                              type: string
                            value:
                              type: string
                          required:
                          - value
                          type: object
                        type: array
                    type: object
                  version:
                    properties:
                      max:
                        default: TLSAuto
                        enum:
                        - TLSAuto
                        - TLS10
                        - TLS11
                        - TLS12
                        - TLS13
                        type: string
                      min:
                        default: TLSAuto
                        enum:
                        - TLSAuto
                        - TLS10
                        - TLS11
                        - TLS12
                        - TLS13
                        type: string
                    type: object
                type: object
            required:
            - match
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        http:
                          items:
                            properties:
                              abort:
                                properties:
                                  httpStatus:
                                    format: int32
                                    type: integer
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                required:
                                - httpStatus
                                - percentage
                                type: object
                              delay:
                                properties:
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                  value:
                                    type: string
                                required:
                                - value
                                - percentage
                                type: object
                              responseBandwidth:
                                properties:
                                  limit:
                                    type: string
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                required:
                                - limit
                                - percentage
                                type: object
                            type: object
                          type: array
                      type: object
                    matches:
                      items:
                        properties:
                          sni:
                            properties:
                              type:
                                enum:
                                - Exact
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                          spiffeID:
                            properties:
                              type:
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                        type: object
                      type: array
                  required:
                  - default
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        http:
                          items:
                            properties:
                              abort:
                                properties:
                                  httpStatus:
                                    format: int32
                                    type: integer
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                required:
                                - httpStatus
                                - percentage
                                type: object
                              delay:
                                properties:
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                  value:
                                    type: string
                                required:
                                - value
                                - percentage
                                type: object
                              responseBandwidth:
                                properties:
                                  limit:
                                    type: string
                                  percentage:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                required:
                                - limit
                                - percentage
                                type: object
                            type: object
                          type: array
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        alwaysLogHealthCheckFailures:
                          type: boolean
                        eventLogPath:
                          type: string
                        failTrafficOnPanic:
                          type: boolean
                        grpc:
                          properties:
                            authority:
                              type: string
                            disabled:
                              type: boolean
                            serviceName:
                              type: string
                          type: object
                        healthyThreshold:
                          format: int32
                          type: integer
                        http:
                          properties:
                            disabled:
                              type: boolean
                            expectedStatuses:
                              items:
                                format: int32
                                type: integer
                              type: array
                            path:
                              type: string
                            requestHeadersToAdd:
                              properties:
                                add:
                                  items:
                                    properties:
                                      name:
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  maxItems: 16
                                  type: array
                                set:
                                  items:
                                    properties:
                                      name:
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  maxItems: 16
                                  type: array
                              type: object
                          type: object
                        initialJitter:
                          type: string
                        interval:
                          type: string
                        intervalJitter:
                          type: string
                        intervalJitterPercent:
                          format: int32
                          type: integer
                        noTrafficInterval:
                          type: string
                        reuseConnection:
                          type: boolean
                        tcp:
                          properties:
                            disabled:
                              type: boolean
                            receive:
                              items:
                                type: string
                              type: array
                            send:
                              type: string
                          type: object
                        timeout:
                          type: string
                        unhealthyThreshold:
                          format: int32
                          type: integer
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    hostnames:
                      items:
                        type: string
                      type: array
                    rules:
                      items:
                        properties:
                          default:
                            properties:
                              backendRefs:
                                items:
                                  properties:
                                    kind:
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
                                      type: object
                                    port:
                                      format: int32
                                      type: integer
                                    sectionName:
                                      type: string
                                    weight:
                                      default: 1
                                      maximum: 4294967295
                                      minimum: 0
                                      type: integer
                                  required:
                                  - kind
                                  type: object
                                type: array
                              filters:
                                items:
                                  properties:
                                    requestHeaderModifier:
                                      properties:
                                        add:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                        remove:
                                          items:
                                            type: string
                                          maxItems: 16
                                          type: array
                                        set:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                      type: object
                                    requestMirror:
                                      properties:
                                        backendRef:
                                          properties:
                                            kind:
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
                                              type: object
                                            port:
                                              format: int32
                                              type: integer
                                            sectionName:
                                              type: string
                                            weight:
                                              default: 1
                                              maximum: 4294967295
                                              minimum: 0
                                              type: integer
                                          required:
                                          - kind
                                          type: object
                                        percentage:
                                          anyOf:
                                          - type: integer
                                          - type: string
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - backendRef
                                      type: object
                                    requestRedirect:
                                      properties:
                                        hostname:
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        path:
                                          properties:
                                            replaceFullPath:
                                              type: string
                                            replacePrefixMatch:
                                              type: string
                                            type:
                                              enum:
                                              - ReplaceFullPath
                                              - ReplacePrefixMatch
                                              type: string
                                          required:
                                          - type
                                          type: object
                                        port:
                                          format: int32
                                          maximum: 65535
                                          minimum: 1
                                          type: integer
                                        scheme:
                                          enum:
                                          - http
                                          - https
                                          type: string
                                        statusCode:
                                          default: 302
                                          enum:
                                          - 301
                                          - 302
                                          - 303
                                          - 307
                                          - 308
                                          type: integer
                                      type: object
                                    responseHeaderModifier:
                                      properties:
                                        add:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                        remove:
                                          items:
                                            type: string
                                          maxItems: 16
                                          type: array
                                        set:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                      type: object
                                    type:
                                      enum:
                                      - RequestHeaderModifier
                                      - ResponseHeaderModifier
                                      - RequestRedirect
                                      - URLRewrite
                                      - RequestMirror
                                      type: string
                                    urlRewrite:
                                      properties:
                                        hostToBackendHostname:
                                          type: boolean
                                        hostname:
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                        path:
                                          properties:
                                            replaceFullPath:
                                              type: string
                                            replacePrefixMatch:
                                              type: string
                                            type:
                                              enum:
                                              - ReplaceFullPath
                                              - ReplacePrefixMatch
                                              type: string
                                          required:
                                          - type
                                          type: object
                                      type: object
                                  required:
                                  - type
                                  type: object
                                type: array
                            type: object
                          matches:
                            items:
                              properties:
                                headers:
                                  items:
                                    properties:
                                      name:
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                      type:
                                        default: Exact
                                        enum:
                                        - Exact
                                        - Present
                                        - RegularExpression
                                        - Absent
                                        - Prefix
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                  type: array
                                method:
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
                                  properties:
                                    type:
                                      enum:
                                      - Exact
                                      - PathPrefix
                                      - RegularExpression
                                      type: string
                                    value:
                                      minLength: 1
                                      type: string
                                  required:
                                  - type
                                  - value
                                  type: object
                                queryParams:
                                  items:
                                    properties:
                                      name:
                                        minLength: 1
                                        type: string
                                      type:
                                        enum:
                                        - Exact
                                        - RegularExpression
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - type
                                    - value
                                    type: object
                                  type: array
                              type: object
                            minItems: 1
                            type: array
                        required:
                        - default
                        - matches
                        type: object
                      type: array
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - rules
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              provider:
                properties:
                  bundled:
                    properties:
                      autogenerate:
                        properties:
                          enabled:
                            type: boolean
                        type: object
                      ca:
                        properties:
                          certificate:
                            properties:
                              envVar:
                                properties:
                                  name:
                                    type: string
                                required:
                                - name
                                type: object
                              file:
                                properties:
                                  path:
                                    type: string
                                required:
                                - path
                                type: object
                              insecureInline:
                                properties:
                                  value:
                                    type: string
                                required:
                                - value
                                type: object
                              secretRef:
                                properties:
                                  kind:
                                    enum:
                                    - Secret
                                    type: string
                                  name:
                                    type: string
                                required:
                                - kind
                                - name
                                type: object
                              type:
                                enum:
                                - File
                                - Secret
                                - EnvVar
                                - InsecureInline
                                type: string
                            required:
                            - type
                            type: object
                          privateKey:
                            properties:
                              envVar:
                                properties:
                                  name:
                                    type: string
                                required:
                                - name
                                type: object
                              file:
                                properties:
                                  path:
                                    type: string
                                required:
                                - path
                                type: object
                              insecureInline:
                                properties:
                                  value:
                                    type: string
                                required:
                                - value
                                type: object
                              secretRef:
                                properties:
                                  kind:
                                    enum:
                                    - Secret
                                    type: string
                                  name:
                                    type: string
                                required:
                                - kind
                                - name
                                type: object
                              type:
                                enum:
                                - File
                                - Secret
                                - EnvVar
                                - InsecureInline
                                type: string
                            required:
                            - type
                            type: object
                        type: object
                      certificateParameters:
                        properties:
                          expiry:
                            type: string
                        type: object
                      insecureAllowSelfSigned:
                        type: boolean
                      meshTrustCreation:
                        enum:
                        - Enabled
                        - Disabled
                        type: string
                    type: object
                  extension:
                    properties:
                      config:
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        type: string
                    required:
                    - name
                    type: object
                  spire:
                    properties:
                      agent:
                        properties:
                          timeout:
                            type: string
                        type: object
                    type: object
                  type:
                    enum:
                    - Bundled
                    - Spire
                    - Extension
                    type: string
                required:
                - type
                type: object
              selector:
                properties:
                  dataplane:
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                type: object
              spiffeID:
                properties:
                  path:
                    type: string
                  trustDomain:
                    type: string
                type: object
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        hashPolicies:
                          items:
                            properties:
                              connection:
                                properties:
                                  sourceIP:
                                    type: boolean
                                type: object
                              cookie:
                                properties:
                                  name:
                                    minLength: 1
                                    type: string
                                  path:
                                    type: string
                                  ttl:
                                    type: string
                                required:
                                - name
                                type: object
                              filterState:
                                properties:
                                  key:
                                    minLength: 1
                                    type: string
                                required:
                                - key
                                type: object
                              header:
                                properties:
                                  name:
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              queryParameter:
                                properties:
                                  name:
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              terminal:
                                type: boolean
                              type:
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
                          type: array
                        loadBalancer:
                          properties:
                            leastRequest:
                              properties:
                                activeRequestBias:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  x-kubernetes-int-or-string: true
                                choiceCount:
                                  format: int32
                                  minimum: 2
                                  type: integer
                              type: object
                            maglev:
                              properties:
                                tableSize:
                                  format: int32
                                  maximum: 5000011
                                  minimum: 1
                                  type: integer
                              type: object
                            random:
                              type: object
                            ringHash:
                              properties:
                                hashFunction:
                                  enum:
                                  - XXHash
                                  - MurmurHash2
                                  type: string
                                maxRingSize:
                                  format: int32
                                  maximum: 8000000
                                  minimum: 1
                                  type: integer
                                minRingSize:
                                  format: int32
                                  maximum: 8000000
                                  minimum: 1
                                  type: integer
                              type: object
                            roundRobin:
                              type: object
                            type:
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
                        localityAwareness:
                          properties:
                            crossZone:
                              properties:
                                failover:
                                  items:
                                    properties:
                                      from:
                                        properties:
                                          zones:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - zones
                                        type: object
                                      to:
                                        properties:
                                          type:
                                            enum:
                                            - None
                                            - Only
                                            - Any
                                            - AnyExcept
                                            type: string
                                          zones:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - type
                                        type: object
                                    required:
                                    - to
                                    type: object
                                  type: array
                                failoverThreshold:
                                  properties:
                                    percentage:
                                      anyOf:
                                      - type: integer
                                      - type: string
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - percentage
                                  type: object
                              type: object
                            disabled:
                              type: boolean
                            localZone:
                              properties:
                                affinityTags:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      weight:
                                        format: int32
                                        type: integer
                                    required:
                                    - key
                                    type: object
                                  type: array
                              type: object
                          type: object
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              default:
                properties:
                  applications:
                    items:
                      properties:
                        address:
                          type: string
                        name:
                          type: string
                        path:
                          default: /metrics
                          type: string
                        port:
                          format: int32
                          type: integer
                      required:
                      - port
                      type: object
                    type: array
                  backends:
                    items:
                      properties:
                        openTelemetry:
                          properties:
                            backendRef:
                              properties:
                                kind:
                                  enum:
                                  - MeshOpenTelemetryBackend
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              required:
                              - kind
                              type: object
                            refreshInterval:
                              type: string
                          type: object
                        prometheus:
                          properties:
                            clientId:
                              type: string
                            path:
                              default: /metrics
                              type: string
                            port:
                              default: 5670
                              format: int32
                              type: integer
                            tls:
                              properties:
                                mode:
                                  default: Disabled
                                  enum:
                                  - Disabled
                                  - ProvidedTLS
                                  - ActiveMTLSBackend
                                  type: string
                              type: object
                          type: object
                        type:
                          enum:
                          - Prometheus
                          - OpenTelemetry
                          type: string
                      required:
                      - type
                      type: object
                    type: array
                  sidecar:
                    properties:
                      includeUnused:
                        type: boolean
                      profiles:
                        properties:
                          appendProfiles:
                            items:
                              properties:
                                name:
                                  enum:
                                  - All
                                  - Basic
                                  - None
                                  type: string
                              required:
                              - name
                              type: object
                            type: array
                          exclude:
                            items:
                              properties:
                                match:
                                  type: string
                                type:
                                  enum:
                                  - Prefix
                                  - Regex
                                  - Exact
                                  - Contains
                                  type: string
                              required:
                              - match
                              - type
                              type: object
                            type: array
                          include:
                            items:
                              properties:
                                match:
                                  type: string
                                type:
                                  enum:
                                  - Prefix
                                  - Regex
                                  - Exact
                                  - Contains
                                  type: string
                              required:
                              - match
                              - type
                              type: object
                            type: array
                        type: object
                    type: object
                type: object
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              ports:
                items:
                  properties:
                    appProtocol:
                      default: tcp
                      type: string
                    name:
                      type: string
                    port:
                      format: int32
                      type: integer
                  required:
                  - port
                  type: object
                minItems: 1
                type: array
              selector:
                properties:
                  meshService:
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                required:
                - meshService
                type: object
            required:
            - ports
            - selector
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              endpoint:
                properties:
                  address:
                    type: string
                  path:
                    type: string
                  port:
                    format: int32
                    type: integer
                type: object
              env:
                properties:
                  allowSignalOverrides:
                    type: boolean
                  mode:
                    default: Optional
                    enum:
                    - Disabled
                    - Optional
                    - Required
                    type: string
                  precedence:
                    default: EnvFirst
                    enum:
                    - ExplicitFirst
                    - EnvFirst
                    type: string
                type: object
              protocol:
                enum:
                - grpc
                - http
                type: string
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              default:
                properties:
                  appendMatch:
                    items:
                      properties:
                        port:
                          format: int32
                          type: integer
                        protocol:
                          default: tcp
                          enum:
                          - tcp
                          - tls
                          - grpc
                          - http
                          - http2
                          - mysql
                          type: string
                        type:
                          enum:
                          - Domain
                          - IP
                          - CIDR
                          type: string
                        value:
                          type: string
                      required:
                      - type
                      - value
                      type: object
                    type: array
                  passthroughMode:
                    enum:
                    - All
                    - Matched
                    - None
                    type: string
                type: object
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
            type: object
        type: object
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
            properties:
              default:
                properties:
                  appendModifications:
                    items:
                      properties:
                        cluster:
                          properties:
                            jsonPatches:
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
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                              type: array
                            match:
                              properties:
                                name:
                                  type: string
                                origin:
                                  type: string
                              type: object
                            operation:
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              type: string
                          required:
                          - operation
                          type: object
                        httpFilter:
                          properties:
                            jsonPatches:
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
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                              type: array
                            match:
                              properties:
                                listenerName:
                                  type: string
                                listenerTags:
                                  additionalProperties:
                                    type: string
                                  type: object
                                name:
                                  type: string
                                origin:
                                  type: string
                              type: object
                            operation:
                              enum:
                              - Remove
                              - Patch
                              - AddFirst
                              - AddBefore
                              - AddAfter
                              - AddLast
                              type: string
                            value:
                              type: string
                          required:
                          - operation
                          type: object
                        listener:
                          properties:
                            jsonPatches:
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
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                              type: array
                            match:
                              properties:
                                name:
                                  type: string
                                origin:
                                  type: string
                                tags:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            operation:
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              type: string
                          required:
                          - operation
                          type: object
                        networkFilter:
                          properties:
                            jsonPatches:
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
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                              type: array
                            match:
                              properties:
                                listenerName:
                                  type: string
                                listenerTags:
                                  additionalProperties:
                                    type: string
                                  type: object
                                name:
                                  type: string
                                origin:
                                  type: string
                              type: object
                            operation:
                              enum:
                              - Remove
                              - Patch
                              - AddFirst
                              - AddBefore
                              - AddAfter
                              - AddLast
                              type: string
                            value:
                              type: string
                          required:
                          - operation
                          type: object
                        virtualHost:
                          properties:
                            jsonPatches:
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
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - op
                                - path
                                type: object
                              type: array
                            match:
                              properties:
                                name:
                                  type: string
                                origin:
                                  type: string
                                routeConfigurationName:
                                  type: string
                              type: object
                            operation:
                              enum:
                              - Add
                              - Remove
                              - Patch
                              type: string
                            value:
                              type: string
                          required:
                          - operation
                          - match
                          type: object
                      type: object
                    type: array
                type: object
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
            required:
            - default
            type: object
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        local:
                          properties:
                            http:
                              properties:
                                disabled:
                                  type: boolean
                                onRateLimit:
                                  properties:
                                    headers:
                                      properties:
                                        add:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                        set:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                      type: object
                                    status:
                                      format: int32
                                      type: integer
                                  type: object
                                requestRate:
                                  properties:
                                    interval:
                                      type: string
                                    num:
                                      format: int32
                                      type: integer
                                  required:
                                  - interval
                                  - num
                                  type: object
                              type: object
                            tcp:
                              properties:
                                connectionRate:
                                  properties:
                                    interval:
                                      type: string
                                    num:
                                      format: int32
                                      type: integer
                                  required:
                                  - interval
                                  - num
                                  type: object
                                disabled:
                                  type: boolean
                              type: object
                          type: object
                      type: object
                    matches:
                      items:
                        properties:
                          sni:
                            properties:
                              type:
                                enum:
                                - Exact
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                          spiffeID:
                            properties:
                              type:
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                        type: object
                      type: array
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        local:
                          properties:
                            http:
                              properties:
                                disabled:
                                  type: boolean
                                onRateLimit:
                                  properties:
                                    headers:
                                      properties:
                                        add:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                        set:
                                          items:
                                            properties:
                                              name:
                                                maxLength: 256
                                                minLength: 1
                                                pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          maxItems: 16
                                          type: array
                                      type: object
                                    status:
                                      format: int32
                                      type: integer
                                  type: object
                                requestRate:
                                  properties:
                                    interval:
                                      type: string
                                    num:
                                      format: int32
                                      type: integer
                                  required:
                                  - interval
                                  - num
                                  type: object
                              type: object
                            tcp:
                              properties:
                                connectionRate:
                                  properties:
                                    interval:
                                      type: string
                                    num:
                                      format: int32
                                      type: integer
                                  required:
                                  - interval
                                  - num
                                  type: object
                                disabled:
                                  type: boolean
                              type: object
                          type: object
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        grpc:
                          properties:
                            backOff:
                              properties:
                                baseInterval:
                                  type: string
                                maxInterval:
                                  type: string
                              type: object
                            numRetries:
                              format: int32
                              type: integer
                            perTryTimeout:
                              type: string
                            rateLimitedBackOff:
                              properties:
                                maxInterval:
                                  type: string
                                resetHeaders:
                                  items:
                                    properties:
                                      format:
                                        enum:
                                        - Seconds
                                        - UnixTimestamp
                                        type: string
                                      name:
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                    required:
                                    - format
                                    - name
                                    type: object
                                  type: array
                              type: object
                            retryOn:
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
                        http:
                          properties:
                            backOff:
                              properties:
                                baseInterval:
                                  type: string
                                maxInterval:
                                  type: string
                              type: object
                            hostSelection:
                              items:
                                properties:
                                  predicate:
                                    enum:
                                    - OmitPreviousHosts
                                    - OmitHostsWithTags
                                    - OmitPreviousPriorities
                                    type: string
                                  tags:
                                    additionalProperties:
                                      type: string
                                    type: object
                                  updateFrequency:
                                    default: 2
                                    format: int32
                                    type: integer
                                required:
                                - predicate
                                type: object
                              type: array
                            hostSelectionMaxAttempts:
                              format: int64
                              type: integer
                            numRetries:
                              format: int32
                              type: integer
                            perTryTimeout:
                              type: string
                            rateLimitedBackOff:
                              properties:
                                maxInterval:
                                  type: string
                                resetHeaders:
                                  items:
                                    properties:
                                      format:
                                        enum:
                                        - Seconds
                                        - UnixTimestamp
                                        type: string
                                      name:
                                        maxLength: 256
                                        minLength: 1
                                        pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                        type: string
                                    required:
                                    - format
                                    - name
                                    type: object
                                  type: array
                              type: object
                            retriableRequestHeaders:
                              items:
                                properties:
                                  name:
                                    maxLength: 256
                                    minLength: 1
                                    pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                    type: string
                                  type:
                                    default: Exact
                                    enum:
                                    - Exact
                                    - Present
                                    - RegularExpression
                                    - Absent
                                    - Prefix
                                    type: string
                                  value:
                                    type: string
                                required:
                                - name
                                type: object
                              type: array
                            retriableResponseHeaders:
                              items:
                                properties:
                                  name:
                                    maxLength: 256
                                    minLength: 1
                                    pattern: ^[a-z0-9!#$%&'*+\-.^_\x60|~]+$
                                    type: string
                                  type:
                                    default: Exact
                                    enum:
                                    - Exact
                                    - Present
                                    - RegularExpression
                                    - Absent
                                    - Prefix
                                    type: string
                                  value:
                                    type: string
                                required:
                                - name
                                type: object
                              type: array
                            retryOn:
                              items:
                                type: string
                              type: array
                          type: object
                        tcp:
                          properties:
                            maxConnectAttempt:
                              format: int32
                              type: integer
                          type: object
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              identities:
                items:
                  properties:
                    type:
                      enum:
                      - SpiffeID
                      type: string
                    value:
                      type: string
                  required:
                  - type
                  - value
                  type: object
                type: array
              ports:
                items:
                  properties:
                    appProtocol:
                      default: tcp
                      type: string
                    name:
                      type: string
                    port:
                      format: int32
                      type: integer
                    targetPort:
                      anyOf:
                      - type: integer
                      - type: string
                      x-kubernetes-int-or-string: true
                  required:
                  - port
                  type: object
                type: array
              selector:
                properties:
                  dataplaneLabels:
                    properties:
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  dataplaneRef:
                    properties:
                      name:
                        type: string
                    type: object
                type: object
              state:
                default: Unavailable
                enum:
                - Available
                - Unavailable
                type: string
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    rules:
                      items:
                        properties:
                          default:
                            properties:
                              backendRefs:
                                items:
                                  properties:
                                    kind:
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
                                      type: object
                                    port:
                                      format: int32
                                      type: integer
                                    sectionName:
                                      type: string
                                    weight:
                                      default: 1
                                      maximum: 4294967295
                                      minimum: 0
                                      type: integer
                                  required:
                                  - kind
                                  type: object
                                type: array
                            type: object
                        required:
                        - default
                        type: object
                      maxItems: 1
                      type: array
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - rules
                  - targetRef
                  type: object
                minItems: 1
                type: array
            type: object
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        connectionTimeout:
                          type: string
                        http:
                          properties:
                            maxConnectionDuration:
                              type: string
                            maxStreamDuration:
                              type: string
                            requestHeadersTimeout:
                              type: string
                            requestTimeout:
                              type: string
                            streamIdleTimeout:
                              type: string
                          type: object
                        idleTimeout:
                          type: string
                      type: object
                    matches:
                      items:
                        properties:
                          sni:
                            properties:
                              type:
                                enum:
                                - Exact
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                          spiffeID:
                            properties:
                              type:
                                enum:
                                - Exact
                                - Prefix
                                type: string
                              value:
                                type: string
                            required:
                            - type
                            - value
                            type: object
                        type: object
                      type: array
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
              to:
                items:
                  properties:
                    default:
                      properties:
                        connectionTimeout:
                          type: string
                        http:
                          properties:
                            maxConnectionDuration:
                              type: string
                            maxStreamDuration:
                              type: string
                            requestHeadersTimeout:
                              type: string
                            requestTimeout:
                              type: string
                            streamIdleTimeout:
                              type: string
                          type: object
                        idleTimeout:
                          type: string
                      type: object
                    targetRef:
                      properties:
                        kind:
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
                          type: object
                        sectionName:
                          type: string
                      required:
                      - kind
                      type: object
                  required:
                  - targetRef
                  type: object
                type: array
            type: object
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        mode:
                          enum:
                          - Permissive
                          - Strict
                          type: string
                        tlsCiphers:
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
                          properties:
                            max:
                              default: TLSAuto
                              enum:
                              - TLSAuto
                              - TLS10
                              - TLS11
                              - TLS12
                              - TLS13
                              type: string
                            min:
                              default: TLSAuto
                              enum:
                              - TLSAuto
                              - TLS10
                              - TLS11
                              - TLS12
                              - TLS13
                              type: string
                          type: object
                      type: object
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
            type: object
        type: object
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
            properties:
              default:
                properties:
                  backends:
                    items:
                      properties:
                        datadog:
                          properties:
                            splitService:
                              default: false
                              type: boolean
                            url:
                              type: string
                          required:
                          - url
                          type: object
                        openTelemetry:
                          properties:
                            backendRef:
                              properties:
                                kind:
                                  enum:
                                  - MeshOpenTelemetryBackend
                                  type: string
                                labels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              required:
                              - kind
                              type: object
                          type: object
                        type:
                          enum:
                          - Zipkin
                          - Datadog
                          - OpenTelemetry
                          type: string
                        zipkin:
                          properties:
                            apiVersion:
                              default: httpJson
                              enum:
                              - httpJson
                              - httpProto
                              type: string
                            sharedSpanContext:
                              default: true
                              type: boolean
                            traceId128bit:
                              default: false
                              type: boolean
                            url:
                              type: string
                          required:
                          - url
                          type: object
                      required:
                      - type
                      type: object
                    maxItems: 1
                    type: array
                  sampling:
                    properties:
                      client:
                        anyOf:
                        - type: integer
                        - type: string
                        x-kubernetes-int-or-string: true
                      overall:
                        anyOf:
                        - type: integer
                        - type: string
                        x-kubernetes-int-or-string: true
                      random:
                        anyOf:
                        - type: integer
                        - type: string
                        x-kubernetes-int-or-string: true
                    type: object
                  tags:
                    items:
                      properties:
                        header:
                          properties:
                            default:
                              type: string
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        literal:
                          type: string
                        name:
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                type: object
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              rules:
                items:
                  properties:
                    default:
                      properties:
                        allow:
                          items:
                            properties:
                              sni:
                                properties:
                                  type:
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                              spiffeID:
                                properties:
                                  type:
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                            type: object
                          type: array
                        allowWithShadowDeny:
                          items:
                            properties:
                              sni:
                                properties:
                                  type:
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                              spiffeID:
                                properties:
                                  type:
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                            type: object
                          type: array
                        deny:
                          items:
                            properties:
                              sni:
                                properties:
                                  type:
                                    enum:
                                    - Exact
                                    type: string
                                  value:
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                              spiffeID:
                                properties:
                                  type:
                                    enum:
                                    - Exact
                                    - Prefix
                                    type: string
                                  value:
                                    type: string
                                required:
                                - type
                                - value
                                type: object
                            type: object
                          type: array
                      type: object
                  required:
                  - default
                  type: object
                type: array
              targetRef:
                properties:
                  kind:
                    enum:
                    - Mesh
                    - Dataplane
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                  sectionName:
                    type: string
                required:
                - kind
                type: object
            type: object
        type: object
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
            properties:
              caBundles:
                items:
                  properties:
                    pem:
                      properties:
                        value:
                          type: string
                      required:
                      - value
                      type: object
                    type:
                      enum:
                      - Pem
                      type: string
                  required:
                  - type
                  type: object
                minItems: 1
                type: array
              trustDomain:
                maxLength: 253
                type: string
            required:
            - caBundles
            - trustDomain
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
            properties:
              address:
                minLength: 1
                type: string
              port:
                format: int32
                maximum: 65535
                minimum: 1
                type: integer
            required:
            - address
            - port
            type: object
        type: object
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
            type: object
          status:
            x-kubernetes-preserve-unknown-fields: true
        type: object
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
    served: true
    storage: true
