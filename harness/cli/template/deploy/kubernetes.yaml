# Give the cluster the image of the Dockerfile, and a PostgreSQL database. Then, in this folder:
#   kubectl create secret generic shop-database --from-literal url=postgres://USER:PASSWORD@HOST/DATABASE
#   regatta ca init shop-0 shop-1 shop-2
#   regatta ca renew --watch --copy ./copy-to-secret &     # certificates last 24 hours, so keep this running
#   kubectl apply --filename kubernetes.yaml && ./roll-out shop-0 shop-1 shop-2
# To update, give the image a new tag in node.yaml, and repeat the last line.
# To demand TLS and check PostgreSQL's certificate, end that URL with ?sslmode=verify-full&sslrootcert=FILE.
# To attach to all nodes through one of them:
#   regatta ca issue --operator alice
#   kubectl port-forward pod/shop-0-0 4370 &
#   regatta attach 127.0.0.1:4370 --identity certs/operators/alice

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
    - { name: cluster-tcp, port: 4370, protocol: TCP }
    - { name: http, port: 9370 }
---
# A drain takes one node at a time, so that a majority stays.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: shop }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: shop } }
