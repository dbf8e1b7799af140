# Three nodes behind HAProxy:  POSTGRES_PASSWORD=... docker compose up --build
name: mgrepl

x-node: &node
  build:
    context: ../..
    dockerfile: packaging/container/Dockerfile
  restart: unless-stopped
  pre_stop:
    - command: [mgrepl-entrypoint, drain]
  stop_grace_period: 1m
  shm_size: 256mb
  environment:
    MGREPL_PEERS: node1,node2,node3
    MGREPL_MAIN_DATABASE: mgrepl
    POSTGRES_DB: app
    POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set POSTGRES_PASSWORD}

services:
  node1:
    <<: *node
    hostname: node1
    volumes: ["node1:/var/lib/postgresql/data"]
  node2:
    <<: *node
    hostname: node2
    volumes: ["node2:/var/lib/postgresql/data"]
  node3:
    <<: *node
    hostname: node3
    volumes: ["node3:/var/lib/postgresql/data"]
  haproxy:
    image: haproxy:2.8
    restart: unless-stopped
    ports: ["127.0.0.1:5000:5000", "127.0.0.1:5001:5001"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

volumes:
  node1:
  node2:
  node3:
