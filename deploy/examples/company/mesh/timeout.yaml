# This policy has a typo on purpose: 5ms instead of 5s.
type: MeshTimeout
mesh: default
name: requests
spec:
  to:
    - targetRef: {kind: Mesh}
      default:
        http: {requestTimeout: 5ms}
