# A database with an ordinary and a headless Service.
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{name: mysql, port: 3306}]
---
apiVersion: v1
kind: Service
metadata: {name: members}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{name: mysql, port: 3306}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: members
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: app
          image: workload:test
          command: [mariadbd, --datadir=/tmp, --socket=/tmp/socket, --skip-grant-tables, --skip-name-resolve, --innodb-log-file-size=8M]
          ports: [{containerPort: 3306}]
          readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 2}
