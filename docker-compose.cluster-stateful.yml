# Three nodes behind HAProxy on http://127.0.0.1:8080. Sessions and tags are stored on at least two nodes:
#   cp .env.example .env && sed -i "s/^MCP_V8_CLUSTER_SECRET=.*/MCP_V8_CLUSTER_SECRET=$(openssl rand -hex 32)/" .env
#   docker compose -f docker-compose.cluster-stateful.yml up --build
# Run admin commands on any node:
#   docker compose -f docker-compose.cluster-stateful.yml exec n1 mcp-v8 admin status
# Authentication is off, so the port is published on localhost only. Any other address needs docker-compose.auth.yml.
# Settings go in .env, and files in config/. See docs/compose.md.
x-node: &node
  image: "mcp-v8:${MCP_V8_IMAGE_TARGET:-latest}"
  # n1 builds the image for all nodes, because parallel builds of one tag can fail with "image already exists".
  pull_policy: never
  # The names of the settings that come from .env. The values under `environment` take precedence.
  env_file:
    - ./deploy/compose-variables.list
  environment: &environment
    MCP_V8_CLUSTER_SECRET: "${MCP_V8_CLUSTER_SECRET:?the cluster needs a shared secret: copy .env.example to .env and set it}"
    MCP_V8_DIRECTORY_PATH: /data
    # Backups are staged here before upload to a bucket. They may not fit in memory, and /tmp is a tmpfs.
    TMPDIR: /var/tmp
    MCP_V8_CLUSTER_ADDR: 0.0.0.0:7000
    MCP_V8_PEERS: n1=n1:7000,n2=n2:7000,n3=n3:7000
    MCP_V8_VOTERS: "${MCP_V8_VOTERS:-3}"
    MCP_V8_ENDPOINTS: n1:7000,n2:7000,n3:7000
    # Long enough for HAProxy to check /readyz twice and stop routing requests to the node.
    MCP_V8_STOP_DELAY_SECS: "${MCP_V8_STOP_DELAY_SECS:-2}"
    MCP_V8_DRAIN_TIMEOUT_SECS: "${MCP_V8_DRAIN_TIMEOUT_SECS:-30}"
    PROJECTS_PATH: /data/projects
    # Clients need no key under these names, while the port is published on a loopback address.
    MCP_V8_ALLOWED_HOSTS: "${MCP_V8_ALLOWED_HOSTS:-balancer,n1,n2,n3,compute}"
    MCP_V8_PUBLISHED_AT: "${MCP_V8_PUBLISH:-127.0.0.1:8080}"
    # HAProxy connects to the nodes with plain HTTP. An empty variable counts as unset.
    MCP_V8_TLS_CERT: ""
    MCP_V8_TLS_KEY: ""
    RUST_LOG: "${RUST_LOG:-}"
  # The number of concurrent runs is derived from this limit.
  mem_limit: "${MCP_V8_MEMORY:-2g}"
  pids_limit: 1024
  read_only: true
  tmpfs:
    - /tmp
  cap_drop:
    - ALL
  security_opt:
    - no-new-privileges:true
  restart: unless-stopped
  # Longer than the node's stop delay plus its drain timeout.
  stop_grace_period: "${MCP_V8_STOP_GRACE_PERIOD:-45s}"
  healthcheck:
    test: ["CMD", "mcp-v8", "health"]
    interval: 5s
    timeout: 5s
    start_period: 30s
    retries: 3
  logging:
    driver: json-file
    options:
      max-size: 10m
      max-file: "3"

services:
  n1:
    <<: *node
    build:
      context: .
      target: "${MCP_V8_IMAGE_TARGET:-runtime}"
      args:
        - BUILD_COMMIT
    hostname: n1
    environment:
      <<: *environment
      MCP_V8_NODE_ID: n1
    volumes:
      - n1:/data
      - &projects "${PROJECTS_PATH:-projects}:/data/projects"
      - &config "${MCP_V8_CONFIG_DIR:-./config}:/config:ro"
      - /var/tmp
  n2:
    <<: *node
    hostname: n2
    environment:
      <<: *environment
      MCP_V8_NODE_ID: n2
    volumes:
      - n2:/data
      - *projects
      - *config
      - /var/tmp
  n3:
    <<: *node
    hostname: n3
    environment:
      <<: *environment
      MCP_V8_NODE_ID: n3
    volumes:
      - n3:/data
      - *projects
      - *config
      - /var/tmp
  # Compute nodes run code but never vote. They join and leave by themselves: `up --detach --scale compute=6`.
  compute:
    <<: *node
    deploy:
      replicas: 0
    environment:
      <<: *environment
      MCP_V8_COMPUTE: "true"
    volumes:
      - /data
      - *projects
      - *config
      - /var/tmp
    # They stop before the voters, which must confirm that they have left.
    depends_on:
      - n1
      - n2
      - n3
  # A local S3 server, enabled by `--profile s3`. See .env.example for its variables.
  s3:
    profiles: ["s3"]
    # MinIO has left Docker Hub. This copy is frozen, so it gets no security fixes, and our tests do not pull it.
    image: quay.io/minio/minio:RELEASE.2025-04-22T22-12-26Z
    # MinIO treats each directory as a bucket.
    entrypoint: ["sh", "-c", "mkdir -p /data/$$MCP_V8_S3_BUCKET && exec minio server /data"]
    environment:
      MCP_V8_S3_BUCKET: "${MCP_V8_S3_BUCKET:-heaps}"
      MINIO_ROOT_USER: "${AWS_ACCESS_KEY_ID:-}"
      MINIO_ROOT_PASSWORD: "${AWS_SECRET_ACCESS_KEY:-}"
    volumes:
      - s3:/data
    mem_limit: 1g
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    restart: unless-stopped
    logging:
      driver: json-file
      options:
        max-size: 10m
        max-file: "3"
  balancer:
    image: haproxy:3.2
    command: ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]
    environment:
      # No client has a loopback address here. The nodes check where the port is published instead.
      IN_COMPOSE: "true"
    volumes:
      - ./deploy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
    ports:
      - "${MCP_V8_PUBLISH:-127.0.0.1:8080}:8080"
    restart: unless-stopped
    # HAProxy stops before the nodes. On this signal it stops accepting connections, and exits when the requests in
    # flight finish or `hard-stop-after` expires.
    stop_signal: SIGUSR1
    stop_grace_period: 45s
    depends_on:
      - n1
      - n2
      - n3

volumes:
  n1:
  n2:
  n3:
  s3:
  # Empty, and used only if PROJECTS_PATH is not set.
  projects:
