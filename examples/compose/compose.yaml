# A shop that takes orders, and writes an invoice for each in the background. docs/COMPOSE.md finds its bug.
name: shop

x-app: &app
  image: shop-app
  build: { context: app, args: [BASE] }
  environment:
    DATABASE_URL: postgres://postgres:shop@db/postgres
    REDIS_URL: redis://queue
  depends_on:
    db: { condition: service_healthy }
    queue: { condition: service_healthy }
  restart: unless-stopped

services:
  web:
    <<: *app
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: python3 worker.py

  db:
    build: { context: postgres, args: [BASE] }
    environment:
      POSTGRES_PASSWORD: shop
    volumes:
      - orders:/var/lib/postgresql/data
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
    healthcheck:
      test: pg_isready --host 127.0.0.1 --username postgres
      interval: 1s
    restart: unless-stopped

  queue:
    build: { context: redis, args: [BASE] }
    command: redis-server --protected-mode no
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 1s
    restart: unless-stopped

volumes:
  orders:
