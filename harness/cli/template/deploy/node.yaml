# One node. `roll-out` fills in its name and the number of nodes, and applies it.
# All pods of a StatefulSet mount the same Secrets. So each node has a separate StatefulSet, and gets only its own key.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: $NODE }
spec:
  replicas: 1
  serviceName: shop
  # A node that exits soon after it is ready must stop a rollout.
  minReadySeconds: 10
  # By default, a pod that never gets ready is not replaced by a corrected one.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: shop, node: $NODE } }
  template:
    metadata: { labels: { app: shop, node: $NODE } }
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
            - { name: REGATTA_IDENTITY, value: /identity }
            - { name: REGATTA_SEEDS, value: "shop:4370" }
            - { name: REGATTA_EXPECT_NODES, value: "$COUNT" }
            # For `kubectl port-forward`, which carries only TCP, and for networks without UDP.
            - { name: REGATTA_TCP, value: fallback }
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
          volumeMounts:
            # Not a `subPath`, which would never get a renewed certificate.
            - { name: identity, mountPath: /identity, readOnly: true }
      volumes:
        - name: identity
          secret: { secretName: $NODE, defaultMode: 0440 }
