# The web application in the cluster. The ConfigMap "web" has programs/web.sh.
apiVersion: v1
kind: Namespace
metadata:
  name: tickets
  labels: {kuma.io/sidecar-injection: enabled}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: web-v2, namespace: tickets}
---
apiVersion: v1
kind: Service
metadata: {name: web-v2, namespace: tickets}
spec:
  selector: {app: web-v2}
  ports:
    - {name: http, port: 3000}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web-v2, namespace: tickets}
spec:
  replicas: 1
  selector:
    matchLabels: {app: web-v2}
  template:
    metadata:
      labels: {app: web-v2}
    spec:
      serviceAccountName: web-v2
      containers:
        - name: app
          # Any image with Gitea, Git and a shell.
          image: gitea:1.25.5
          command: [sh, /etc/company/web.sh]
          workingDir: /tmp
          env:
            - {name: TITLE, value: Tickets 2}
            - {name: DB, value: db-primary.svc.east.mesh.local}
            - {name: CACHE, value: cache.svc.east.mesh.local}
          ports:
            - {name: http, containerPort: 3000}
          readinessProbe:
            httpGet: {path: /api/healthz, port: http}
            timeoutSeconds: 5
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          volumeMounts:
            - {name: script, mountPath: /etc/company}
      volumes:
        - name: script
          configMap: {name: web}
