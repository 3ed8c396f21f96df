# values: global.image.registry: removed, because it names Kuma's images: set global.image.registry to your registry
# values: global.image.tag: removed, because it names Kuma's images: set global.image.registry to your registry
# values: ingress: now serves only the mesh default: add an item to meshes for each other mesh
# values: egress: removed, because it is not enabled
controlPlane:
  mode: zone
  replicas: 2
meshes:
- ingress:
    enabled: true
    service:
      spec:
        loadBalancerSourceRanges:
        - 192.0.2.0/24
  name: default
