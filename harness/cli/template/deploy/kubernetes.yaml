# Give the cluster the image of the Dockerfile, and a PostgreSQL database. Then, in this folder:
#   kubectl create secret generic shop-database --from-literal url=postgres://USER:PASSWORD@HOST/DATABASE
#   regatta ca init shop-0 shop-1 shop-2
#   regatta ca renew --watch --copy ./copy-to-secret &     # certificates last 24 hours, so keep this running
#   kubectl apply --filename kubernetes.yaml && kubectl rollout status statefulset/shop
# To update, give the image a new tag, and repeat the last line. A fourth pod needs a certificate, and its Secret below.
# To demand TLS and check PostgreSQL's certificate, end that URL with ?sslmode=verify-full&sslrootcert=FILE.

# The HTTP front of the ready pods.
apiVersion: v1
kind: Service
metadata: { name: shop-front }
spec:
  selector: { app: shop }
  ports: [{ name: front, port: 80, targetPort: front }]
---
# The seed: this name leads to all pods.
apiVersion: v1
kind: Service
metadata: { name: shop }
spec:
  clusterIP: None
  # No node is ready before it has found a majority.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: cluster, port: 4370, protocol: UDP }
    - { name: http, port: 9370 }
---
# A drain takes one node at a time, so that a majority stays.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: shop }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: shop } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: shop }
spec:
  replicas: 3
  serviceName: shop
  # A node that does not reach the database is ready for a moment before it exits. That must stop a rollout.
  minReadySeconds: 10
  # By default, the second pod would wait for the first to be ready, which needs the second.
  podManagementPolicy: Parallel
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
            - { name: DATABASE, valueFrom: { secretKeyRef: { name: shop-database, key: url } } }
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: REGATTA_IDENTITY, value: /identities/$(POD) }
            - { name: REGATTA_SEEDS, value: "shop:4370" }
            - { name: REGATTA_EXPECT_NODES, value: "3" }
          ports:
            - { name: front, containerPort: 3000 }
            - { name: cluster, containerPort: 4370, protocol: UDP }
            - { name: http, containerPort: 9370 }
          # The front closes on SIGTERM, so the Service must have dropped the pod by then.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          livenessProbe: { httpGet: { path: /live, port: http }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /ready, port: http }, periodSeconds: 2 }
          resources: { requests: { cpu: 100m, memory: 256Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            # Not a `subPath`, which would never get a renewed certificate.
            - { name: identities, mountPath: /identities, readOnly: true }
      volumes:
        # A certificate names one node, but all pods have the same volumes. So each gets all Secrets, and uses its own.
        - name: identities
          projected:
            # A key in a folder of the volume is refused with the default, 0644. The node reads it through `fsGroup`.
            defaultMode: 0440
            sources:
              - secret:
                  name: shop-0
                  items:
                    - { key: node.pem, path: shop-0/node.pem }
                    - { key: node-key.pem, path: shop-0/node-key.pem }
                    - { key: roots.pem, path: shop-0/roots.pem }
                    - { key: crl.pem, path: shop-0/crl.pem }
              - secret:
                  name: shop-1
                  items:
                    - { key: node.pem, path: shop-1/node.pem }
                    - { key: node-key.pem, path: shop-1/node-key.pem }
                    - { key: roots.pem, path: shop-1/roots.pem }
                    - { key: crl.pem, path: shop-1/crl.pem }
              - secret:
                  name: shop-2
                  items:
                    - { key: node.pem, path: shop-2/node.pem }
                    - { key: node-key.pem, path: shop-2/node-key.pem }
                    - { key: roots.pem, path: shop-2/roots.pem }
                    - { key: crl.pem, path: shop-2/crl.pem }
