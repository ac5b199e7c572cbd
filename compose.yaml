# One node for development, built from this directory: docker compose up
# Clients on the host and the web console use 127.0.0.1:8080. Other containers use walrus:8080.
# Authentication is off. For three nodes with a password, see packaging/files/compose.yaml.
name: walrus-dev

services:
  walrus:
    build: .
    # Port 9094 serves the host. To use another port there, replace 8080 in both lines.
    command: serve --node-id 1 --data-dir /var/lib/walrus --client-host 0.0.0.0 --client-advertise-host walrus --client-listener 9094=127.0.0.1:8080
    ports: ["127.0.0.1:8080:9094"]
    volumes: ["data:/var/lib/walrus"]
    read_only: true
    tmpfs: [/tmp]
    healthcheck:
      test: [CMD, wget, -q, --no-proxy, -O, /dev/null, "http://127.0.0.1:8080/ready"]
      interval: 5s
      start_period: 30s
    stop_grace_period: 60s

volumes:
  data:
