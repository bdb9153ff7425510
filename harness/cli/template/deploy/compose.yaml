# Build the image as the Dockerfile says. Then, in this folder:
#   regatta ca init shop-0 shop-1 shop-2 && chmod -R g+rX certs/nodes
#   [ -e .env ] || (umask 077; printf 'KEY_GROUP=%s\nPASSWORD=%s\n' "$(id -g)" "$(openssl rand -hex 16)" >.env)
#   regatta ca renew --watch &     # certificates last 24 hours, so keep this running
#   docker compose up --wait
#   curl localhost:3001/carts/alice --json '{"item": "tea"}'
# After a change, restart the nodes in turn. A plain `docker compose up` would restart all at once:
#   for node in shop-0 shop-1 shop-2; do docker compose up --wait $node || break; done
# To attach to all nodes through shop-0 (from another machine, after `ssh -N -L 4370:127.0.0.1:4370 HOST`):
#   regatta ca issue --operator alice
#   regatta attach 127.0.0.1:4370 --identity certs/operators/alice

# Containers and the volume are named after this. The default is the name of this folder, which other services have too.
name: shop

x-node: &node
  image: shop:1
  environment:
    DATABASE: postgres://postgres:${PASSWORD:?set it in .env}@database/postgres
    REGATTA_IDENTITY: /identity
    REGATTA_SEEDS: shop:4370
    REGATTA_EXPECT_NODES: ${NODES:-3}
    REGATTA_TCP: fallback
  depends_on: { database: { condition: service_healthy } }
  # All nodes have this name, also before they are healthy. None may wait for another with `depends_on`.
  networks: { default: { aliases: [shop] } }
  # A key that all users can read is refused, so the node reads its key through the group.
  group_add: ["${KEY_GROUP:?set it to the group of certs/nodes}"]
  # More than the 25 s to leave and 5 s each for the other processes and the front.
  stop_grace_period: 40s
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]

# A certificate names one node, so each node is a separate service. It mounts a folder, because a renewal replaces the files.
services:
  shop-0:
    <<: *node
    volumes: [./certs/nodes/shop-0:/identity:ro]
    ports: ["127.0.0.1:3001:3000", "127.0.0.1:4370:4370/tcp"]
  shop-1:
    <<: *node
    volumes: [./certs/nodes/shop-1:/identity:ro]
    ports: ["127.0.0.1:3002:3000"]
  shop-2:
    <<: *node
    volumes: [./certs/nodes/shop-2:/identity:ro]
    ports: ["127.0.0.1:3003:3000"]

  # These start only when they are named. Add one at a time, and raise NODES in .env with it.
  shop-3:
    <<: *node
    volumes: [./certs/nodes/shop-3:/identity:ro]
    ports: ["127.0.0.1:3004:3000"]
    profiles: [more]
  shop-4:
    <<: *node
    volumes: [./certs/nodes/shop-4:/identity:ro]
    ports: ["127.0.0.1:3005:3000"]
    profiles: [more]

  database:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${PASSWORD:?set it in .env}
    volumes: [database:/var/lib/postgresql/data]
    healthcheck: { test: [CMD, pg_isready, --host=127.0.0.1], interval: 2s, start_period: 30s }
    restart: unless-stopped

volumes:
  database:
