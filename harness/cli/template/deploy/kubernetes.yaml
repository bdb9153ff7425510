# Give the cluster the image of the Dockerfile, and a PostgreSQL database. Then:
#   kubectl create secret generic shop \
#       --from-literal database='postgres://USER:PASSWORD@HOST/DATABASE' --from-literal secret="$(regatta secret new)"
#   kubectl apply --filename kubernetes.yaml
#   kubectl exec --stdin --tty deployment/shop -- regatta-ctl attach
# Scale, update and roll back as you would any Deployment.
#
# PostgreSQL needs a certificate for HOST. If it has its own CA, add `--from-file database-ca.crt` to the Secret, and end the URL
# with ?sslrootcert=/secret/database-ca.crt. If it has no TLS and you trust the network, end the URL with ?sslmode=disable.

apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  replicas: 3
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  # A replica that exits soon after it is ready must stop a rollout.
  minReadySeconds: 5
  selector: { matchLabels: { app: shop } }
  template:
    metadata: { labels: { app: shop } }
    spec:
      # More than the pause below, the 25 s to leave, and 5 s each for the other processes and the front.
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: shop } }
      containers:
        - name: shop
          image: shop:1
          env:
            - { name: DATABASE, valueFrom: { secretKeyRef: { name: shop, key: database } } }
            - { name: REGATTA_SECRET_FILE, value: /secret/secret }
          ports:
            - { name: front, containerPort: 3000 }
            - { name: cluster, containerPort: 4370, protocol: UDP }
            - { name: cluster-tcp, containerPort: 4370, protocol: TCP }
            - { name: http, containerPort: 9370 }
          # The front closes on SIGTERM, so the Service must have dropped the pod by then.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          # The front's port opens when the node hosts. That waits for the database, and for the rebuild of a changed table.
          startupProbe: { tcpSocket: { port: front }, periodSeconds: 2, failureThreshold: 43200 }
          livenessProbe: { httpGet: { path: /live, port: http }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /ready, port: http }, periodSeconds: 2 }
          resources: { requests: { cpu: 100m, memory: 256Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: secret, mountPath: /secret, readOnly: true }]
      volumes:
        - { name: secret, secret: { secretName: shop, defaultMode: 0440 } }
---
apiVersion: v1
kind: Service
metadata: { name: shop }
spec:
  selector: { app: shop }
  ports: [{ name: front, port: 80, targetPort: front }]
