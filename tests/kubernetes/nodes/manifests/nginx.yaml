# nginx as a gateway, with the annotations that docs/operate/kubernetes.md asks for.
apiVersion: v1
kind: ConfigMap
metadata: {name: gateway}
data:
  nginx.conf: |
    daemon off;
    pid /tmp/pid;
    events {}
    http {
      access_log off;
      proxy_set_header Host $host;
      proxy_set_header Connection "";
      upstream pool { server web; keepalive 4; }
      server {
        listen 8000;
        location /healthz { return 200; }
        location /default/ { proxy_pass http://web/; }
        location /pooled/ { proxy_pass http://pool/; proxy_http_version 1.1; }
        location /pod/ { proxy_pass http://$POD_ADDRESS:8080/; }
      }
    }
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
  annotations: {kuma.io/ignore: "true"}
spec:
  type: NodePort
  selector: {app: gateway}
  ports: [{name: http, port: 80, targetPort: 8000}]
---
apiVersion: v1
kind: Pod
metadata:
  name: gateway
  labels: {app: gateway}
  annotations: {traffic.kuma.io/exclude-inbound-ports: "8000"}
spec:
  volumes: [{name: config, configMap: {name: gateway}}]
  containers:
    - name: app
      image: workload:test
      command: [nginx, -e, stderr, -c, /config/nginx.conf]
      ports: [{containerPort: 8000}]
      volumeMounts: [{name: config, mountPath: /config}]
      readinessProbe: {httpGet: {path: /healthz, port: 8000}, periodSeconds: 2}
