# Three control planes as one group. What must be there before, and what this was tried with, is in
# docs/operate/replicas.md, "On Kubernetes".
apiVersion: v1
kind: Service
metadata:
  name: kuma-cp
  namespace: kuma-system
spec:
  # A name for each replica, also before it is ready: they find each other by these to become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: kuma-cp
  ports:
    - name: replicas
      port: 5684
---
# What proxies, agents and people connect to; whichever replica is ready answers.
apiVersion: v1
kind: Service
metadata:
  name: kuma-control-plane
  namespace: kuma-system
spec:
  selector:
    app: kuma-cp
  ports:
    - name: dp-server
      port: 5678
    - name: api
      port: 5681
    - name: api-tls
      port: 5682
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kuma-cp
  namespace: kuma-system
spec:
  # Two of three must agree on each write.
  maxUnavailable: 1
  selector:
    matchLabels:
      app: kuma-cp
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kuma-cp
  namespace: kuma-system
spec:
  serviceName: kuma-cp
  replicas: 3
  # All must be there before the first founds the group.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: kuma-cp
  template:
    metadata:
      labels:
        app: kuma-cp
    spec:
      # A leader lets another one lead; proxies go elsewhere.
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: kuma-cp
      containers:
        - name: kuma-cp
          # No image is published: build one that holds the binary.
          image: kuma-cp:0.4.0-dev
          command: ["kuma-cp", "run"]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: KUMA_GENERAL_WORK_DIR
              value: /var/lib/kuma
            - name: KUMA_GENERAL_TLS_CERT_FILE
              value: /etc/kuma/tls/tls.crt
            - name: KUMA_GENERAL_TLS_KEY_FILE
              value: /etc/kuma/tls/tls.key
            - name: KUMA_STORE_RAFT_LISTEN
              value: $(POD_IP):5684
            - name: KUMA_STORE_RAFT_PEERS
              value: kuma-cp-0.kuma-cp:5684,kuma-cp-1.kuma-cp:5684,kuma-cp-2.kuma-cp:5684
            - name: KUMA_STORE_RAFT_SECRET_FILE
              value: /etc/kuma/group/secret
          ports:
            - containerPort: 5678
            - containerPort: 5680
            - containerPort: 5681
            - containerPort: 5682
            - containerPort: 5684
          readinessProbe:
            httpGet:
              path: /ready
              port: 5680
            periodSeconds: 2
            timeoutSeconds: 10
          livenessProbe:
            httpGet:
              path: /healthy
              port: 5680
            periodSeconds: 10
            timeoutSeconds: 10
          volumeMounts:
            - name: data
              mountPath: /var/lib/kuma
            - name: tls
              mountPath: /etc/kuma/tls
              readOnly: true
            - name: group
              mountPath: /etc/kuma/group
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: kuma-cp-tls
        - name: group
          secret:
            secretName: kuma-cp-group
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 10Gi
