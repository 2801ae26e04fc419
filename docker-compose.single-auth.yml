# An overlay for either single-node compose file that requires an API key from every caller.
#   export COMPOSE_FILE=docker-compose.single-stateful.yml:docker-compose.single-auth.yml
#   docker compose up --build --wait
#   export MCP_V8_TOKEN=$(docker compose logs key | grep -o 'mcpv8_.*')
# The first start creates an admin key, which appears only in the log of the `key` service. See docs/access.md for its use.
# Authentication is off without this file, so list both files in COMPOSE_FILE in .env.
services:
  mcp-v8:
    environment:
      MCP_V8_AUTH: "${MCP_V8_AUTH:-keys}"
      # API keys are stored in this directory, even on a stateless node.
      MCP_V8_DIRECTORY_PATH: /data
    volumes:
      - "${STATE_PATH:-data}:/data"
  # Creates the admin key through the socket in the node's data directory if no key exists yet, then exits.
  key:
    image: "mcp-v8:${MCP_V8_IMAGE_TARGET:-latest}"
    pull_policy: never
    command: ["mcp-v8", "key", "create", "admin", "--role", "admin", "--if-none"]
    environment:
      MCP_V8_DIRECTORY_PATH: /data
    volumes:
      - "${STATE_PATH:-data}:/data"
    depends_on:
      mcp-v8:
        condition: service_healthy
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

volumes:
  data:
