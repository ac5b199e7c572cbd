# One node for development, built from this directory: docker compose up
# Clients on the host and the web console use 127.0.0.1:8080. Other containers use walrus:9092.
# Authentication is off. For three nodes with a password, see packaging/files/compose.yaml.
name: walrus-dev

services:
  walrus:
    build: .
    command: serve --node-id 1 --data-dir /var/lib/walrus --client-listener walrus:9092
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data:/var/lib/walrus"]
    read_only: true
    healthcheck:
      test: [CMD, wget, -q, --no-proxy, -O, /dev/null, "http://127.0.0.1:8080/ready"]
      interval: 5s
      start_period: 30s
    stop_grace_period: 60s

volumes:
  data:
