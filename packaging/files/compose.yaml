# A three-node cluster on one host. Clients on the host use 127.0.0.1:9091 to 127.0.0.1:9093. Clients in containers on
# this network use walrus-1:8080 to walrus-3:8080.
# Build or load the image as localhost/walrus (see docs/operating/install.md), then run:
#   mkdir -m 700 secrets && openssl rand -hex 32 > secrets/password
#   docker compose up
#   walrus cli --password-file secrets/password --addr 127.0.0.1:9091,127.0.0.1:9092,127.0.0.1:9093
# The web console is at http://127.0.0.1:9091. Log in with this password and an empty user name.
#
# A node that has lost its volume keeps restarting until you run `walrus cli nodes remove <id>`.
# It then joins as a new node.
#
# Kafka clients need a user with ACLs:
#   walrus cli --password-file secrets/password --addr 127.0.0.1:9091 users add carol
#   walrus cli --password-file secrets/password --addr 127.0.0.1:9091 grant carol alter cluster
#
# Docker blocks io_uring by default, so the nodes fall back to slower file I/O. To allow io_uring, add this to each
# service: security_opt: [seccomp=unconfined]
name: walrus

x-ready: &ready
  test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8080/ready"]
  interval: 10s
  timeout: 5s
  start_period: 30s

services:
  walrus-1:
    image: localhost/walrus
    command: serve --node-id 1 --data-dir /var/lib/walrus --raft-host 0.0.0.0 --raft-advertise-host walrus-1 --client-host 0.0.0.0 --client-listener 9094=127.0.0.1:9091 --join walrus-1:6000,walrus-2:6000,walrus-3:6000 --cluster-password-file /run/secrets/password
    secrets: [password]
    ports: ["127.0.0.1:9091:9094"]
    volumes: ["walrus-1:/var/lib/walrus"]
    read_only: true
    tmpfs: [/tmp]
    healthcheck: *ready
    restart: unless-stopped
    stop_grace_period: 60s
    ulimits: { nofile: 65536 }

  walrus-2:
    image: localhost/walrus
    command: serve --node-id 2 --data-dir /var/lib/walrus --raft-host 0.0.0.0 --raft-advertise-host walrus-2 --client-host 0.0.0.0 --client-listener 9094=127.0.0.1:9092 --join walrus-1:6000,walrus-2:6000,walrus-3:6000 --cluster-password-file /run/secrets/password
    secrets: [password]
    ports: ["127.0.0.1:9092:9094"]
    volumes: ["walrus-2:/var/lib/walrus"]
    read_only: true
    tmpfs: [/tmp]
    healthcheck: *ready
    restart: unless-stopped
    stop_grace_period: 60s
    ulimits: { nofile: 65536 }

  walrus-3:
    image: localhost/walrus
    command: serve --node-id 3 --data-dir /var/lib/walrus --raft-host 0.0.0.0 --raft-advertise-host walrus-3 --client-host 0.0.0.0 --client-listener 9094=127.0.0.1:9093 --join walrus-1:6000,walrus-2:6000,walrus-3:6000 --cluster-password-file /run/secrets/password
    secrets: [password]
    ports: ["127.0.0.1:9093:9094"]
    volumes: ["walrus-3:/var/lib/walrus"]
    read_only: true
    tmpfs: [/tmp]
    healthcheck: *ready
    restart: unless-stopped
    stop_grace_period: 60s
    ulimits: { nofile: 65536 }

secrets:
  password: { file: secrets/password }

volumes:
  walrus-1:
  walrus-2:
  walrus-3:
