# Build the image as the Dockerfile says. Then, in this folder:
#   [ -e .env ] || (umask 077; printf 'SECRET=%s\nPASSWORD=%s\n' "$(regatta secret new)" "$(regatta secret new)" >.env)
#   docker compose up --wait --scale shop=3
#   curl "$(docker compose port shop 3000)/carts/alice" --json '{"item": "tea"}'
#   docker compose exec shop regatta-ctl attach
# Repeat the second command to change the number of replicas, or after a change to this file. Compose then replaces all at once.

# Containers and the volume are named after this. The default is the name of this folder, which other services have too.
name: shop

services:
  shop:
    image: shop:1
    environment:
      # The database below has no TLS, and its network stays on this machine. For a database elsewhere, remove `sslmode`.
      DATABASE: postgres://postgres:${PASSWORD:?set it in .env}@database/postgres?sslmode=disable
      REGATTA_SECRET: ${SECRET:?set it in .env}
    # Each replica gets a free port of this machine.
    ports: ["127.0.0.1::3000"]
    depends_on: { database: { condition: service_healthy } }
    # More than the 25 s to leave and 5 s each for the other processes and the front.
    stop_grace_period: 40s
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]

  database:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${PASSWORD:?set it in .env}
    volumes: [database:/var/lib/postgresql/data]
    healthcheck: { test: [CMD, pg_isready, --host=127.0.0.1], interval: 2s, start_period: 30s }
    restart: unless-stopped

volumes:
  database:
