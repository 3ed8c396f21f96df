# Proxies accept plaintext too, until all machines have joined.
type: MeshTLS
mesh: default
name: migration
spec:
  rules:
    - default: {mode: Permissive}
