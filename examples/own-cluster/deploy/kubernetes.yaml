# The seed: this name leads to all pods.
apiVersion: v1
kind: Service
metadata: { name: office }
spec:
  clusterIP: None
  # No node is ready before it has found a majority.
  publishNotReadyAddresses: true
  selector: { app: office }
  ports:
    - { name: cluster, port: 4370, protocol: UDP }
    - { name: http, port: 9370 }
---
# A drain takes one node at a time, so that a majority stays.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: office }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: office } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: office }
spec:
  replicas: 3
  serviceName: office
  # By default, the second pod would wait for the first to be ready, which needs the second.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: office } }
  template:
    metadata: { labels: { app: office } }
    spec:
      # More than the 25 s to leave and the 5 s for the other processes.
      terminationGracePeriodSeconds: 40
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: office } }
      containers:
        - name: office
          image: office:1
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: REGATTA_IDENTITY, value: /identities/$(POD) }
            - { name: REGATTA_SEEDS, value: "office:4370" }
            - { name: REGATTA_EXPECT_NODES, value: "3" }
          ports:
            - { name: cluster, containerPort: 4370, protocol: UDP }
            - { name: http, containerPort: 9370 }
          livenessProbe: { httpGet: { path: /live, port: http }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /ready, port: http }, periodSeconds: 2 }
          resources: { requests: { cpu: 100m, memory: 64Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            # Not a `subPath`, which would never get a renewed certificate.
            - { name: identities, mountPath: /identities, readOnly: true }
            - { name: data, mountPath: /data }
      volumes:
        # A certificate names one node, but all pods have the same volumes. So each gets all Secrets, and uses its own.
        - name: identities
          projected:
            # A key in a folder of the volume is refused with the default, 0644. The node reads it through `fsGroup`.
            defaultMode: 0440
            sources:
              - secret:
                  name: office-0
                  items:
                    - { key: node.pem, path: office-0/node.pem }
                    - { key: node-key.pem, path: office-0/node-key.pem }
                    - { key: roots.pem, path: office-0/roots.pem }
                    - { key: crl.pem, path: office-0/crl.pem }
              - secret:
                  name: office-1
                  items:
                    - { key: node.pem, path: office-1/node.pem }
                    - { key: node-key.pem, path: office-1/node-key.pem }
                    - { key: roots.pem, path: office-1/roots.pem }
                    - { key: crl.pem, path: office-1/crl.pem }
              - secret:
                  name: office-2
                  items:
                    - { key: node.pem, path: office-2/node.pem }
                    - { key: node-key.pem, path: office-2/node-key.pem }
                    - { key: roots.pem, path: office-2/roots.pem }
                    - { key: crl.pem, path: office-2/crl.pem }
              - secret:
                  name: office-3
                  optional: true
                  items:
                    - { key: node.pem, path: office-3/node.pem }
                    - { key: node-key.pem, path: office-3/node-key.pem }
                    - { key: roots.pem, path: office-3/roots.pem }
                    - { key: crl.pem, path: office-3/crl.pem }
              - secret:
                  name: office-4
                  optional: true
                  items:
                    - { key: node.pem, path: office-4/node.pem }
                    - { key: node-key.pem, path: office-4/node-key.pem }
                    - { key: roots.pem, path: office-4/roots.pem }
                    - { key: crl.pem, path: office-4/crl.pem }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
