# New connections go to the instance whose probe for the role "primary" passes.
type: MeshService
mesh: default
name: db-primary
spec:
  selector:
    dataplaneLabels:
      matchLabels: {kuma.io/workload: db}
  ports:
    - {port: 5432, targetPort: primary}
