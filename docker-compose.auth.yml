# An overlay for either cluster compose file that requires an API key from every caller.
#   export COMPOSE_FILE=docker-compose.cluster-stateful.yml:docker-compose.auth.yml
#   docker compose up --build --wait
#   export MCP_V8_TOKEN=$(docker compose logs key | grep -o 'mcpv8_.*')
# The first start creates an admin key, which appears only in the log of the `key` service. See docs/access.md for its use.
# Authentication is off without this file, so list both files in COMPOSE_FILE in .env. For a single node, use
# docker-compose.single-auth.yml.
x-asks: &asks
  environment:
    MCP_V8_AUTH: "${MCP_V8_AUTH:-keys}"

services:
  n1: *asks
  n2: *asks
  n3: *asks
  compute: *asks
  # Creates the admin key if no key exists yet, then exits.
  key:
    image: "mcp-v8:${MCP_V8_IMAGE_TARGET:-latest}"
    pull_policy: never
    command: ["mcp-v8", "key", "create", "admin", "--role", "admin", "--if-none"]
    environment:
      MCP_V8_CLUSTER_SECRET: "${MCP_V8_CLUSTER_SECRET:?the cluster needs a shared secret: copy .env.example to .env and set it}"
      MCP_V8_ENDPOINTS: n1:7000,n2:7000,n3:7000
      # With mutual TLS between the nodes, this command needs a certificate too.
      MCP_V8_CLUSTER_TLS_CA:
      MCP_V8_CLUSTER_TLS_CERT:
      MCP_V8_CLUSTER_TLS_KEY:
      MCP_V8_CLUSTER_TLS_DOMAIN:
    volumes:
      - "${MCP_V8_CONFIG_DIR:-./config}:/config:ro"
    depends_on:
      n1:
        condition: service_healthy
    # Retry if the cluster is not ready yet.
    restart: on-failure
    healthcheck:
      disable: true
    mem_limit: 256m
    read_only: true
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    logging:
      driver: json-file
      options:
        max-size: 1m
  # Never starts. `up --wait` reports the exit of `key` as a failure unless a service depends on its completion.
  key-created:
    image: "mcp-v8:${MCP_V8_IMAGE_TARGET:-latest}"
    pull_policy: never
    deploy:
      replicas: 0
    depends_on:
      key:
        condition: service_completed_successfully
