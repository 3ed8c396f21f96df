# Its Pod is done when its only container is: the sidecar does not keep it.
apiVersion: batch/v1
kind: Job
metadata: {name: order, namespace: shop}
spec:
  backoffLimit: 0
  template:
    spec:
      serviceAccountName: client
      restartPolicy: Never
      containers:
        - name: order
          image: workload:test
          args: [fetch, "http://server.shop/identity"]
