apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-gateway
  namespace: quorate
spec:
  replicas: 2
  # A new gateway needs the ports of the old one.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels: *labels
    spec:
      # Clients outside the cluster reach the endpoints at the host's address.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector:
        quorate-gateway: "true"
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
      containers:
        - name: quorate
          image: registry.example/quorate:0.1.0
          command:
            - sh
            - -ec
            - |
              echo "endpoint_address = '$HOST_IP'" | cat - /etc/quorate/config/gateway.toml >/var/lib/quorate/gateway.toml
              # `kubectl port-forward` comes through loopback.
              exec quorate gateway --config /var/lib/quorate/gateway.toml --api 0.0.0.0:4566 \
                  --join "/etc/quorate/token/$HOST_IP"
          env:
            - name: HOST_IP
              valueFrom:
                fieldRef: {fieldPath: status.hostIP}
            - {name: QUORATE_DATA, value: /var/lib/quorate}
          ports:
            - {name: api, containerPort: 4566}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 500m, memory: 256Mi}
          # /health also fails while the gateway is cut off from the zones, which a restart would not mend.
          livenessProbe:
            httpGet: {path: /_localstack/health, port: api}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: api}
            periodSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: config, mountPath: /etc/quorate/config, readOnly: true}
            - {name: token, mountPath: /etc/quorate/token, readOnly: true}
      volumes:
        - name: data
          emptyDir: {}
        - name: config
          configMap: {name: quorate}
        - name: token
          # 288 is the mode 0440.
          secret: {secretName: quorate-gateways, defaultMode: 288}
---
apiVersion: v1
kind: Service
metadata:
  name: quorate
  namespace: quorate
spec:
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: gateway
  # A transaction of the Data API lives in one gateway.
  sessionAffinity: ClientIP
  # A Service has no ranges of ports: add the port of each further endpoint that clients reach by this name.
  ports:
    - {name: api, port: 4566}
    - {name: postgresql, port: 5432}
    - {name: mysql, port: 3306}
    - {name: redis, port: 6379}
    - {name: memcached, port: 11211}
---
# The host of all endpoints. Its name leads to the gateways that are ready, on every port.
apiVersion: v1
kind: Service
metadata:
  name: databases
  namespace: quorate
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: gateway
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate-gateway
  namespace: quorate
spec:
  minAvailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: gateway
