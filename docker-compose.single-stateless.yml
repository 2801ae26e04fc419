# One stateless node on http://127.0.0.1:8080:
#   docker compose -f docker-compose.single-stateless.yml up --build
# Authentication is off, so the port is published on localhost only. To expose it, add docker-compose.single-auth.yml,
# which requires API keys, and set the address: MCP_V8_PUBLISH=0.0.0.0:8080.
# Settings go in .env, and files in config/. See docs/compose.md.
services:
  mcp-v8:
    build:
      context: .
      target: "${MCP_V8_IMAGE_TARGET:-runtime}"
      args:
        - BUILD_COMMIT
    image: "mcp-v8:${MCP_V8_IMAGE_TARGET:-latest}"
    # The names of the settings that come from .env. The values under `environment` take precedence.
    env_file:
      - ./deploy/compose-variables.list
    environment:
      MCP_V8_STATELESS: "true"
      MCP_V8_DRAIN_TIMEOUT_SECS: "${MCP_V8_DRAIN_TIMEOUT_SECS:-30}"
      PROJECTS_PATH: /data/projects
      # Clients need no key under these names, while the port is published on a loopback address.
      MCP_V8_ALLOWED_HOSTS: "${MCP_V8_ALLOWED_HOSTS:-mcp-v8}"
      MCP_V8_PUBLISHED_AT: "${MCP_V8_PUBLISH:-127.0.0.1:8080}"
      RUST_LOG: "${RUST_LOG:-info}"
    ports:
      - "${MCP_V8_PUBLISH:-127.0.0.1:8080}:8080"
    # The number of concurrent runs is derived from this limit.
    mem_limit: "${MCP_V8_MEMORY:-2g}"
    pids_limit: 1024
    volumes:
      - "${PROJECTS_PATH:-projects}:/data/projects"
      - "${MCP_V8_CONFIG_DIR:-./config}:/config:ro"
    read_only: true
    tmpfs:
      - /tmp
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    restart: unless-stopped
    # Longer than the node's drain timeout.
    stop_grace_period: "${MCP_V8_STOP_GRACE_PERIOD:-40s}"
    healthcheck:
      test: ["CMD", "mcp-v8", "health"]
      interval: 10s
      timeout: 5s
      start_period: 20s
      retries: 3
    logging:
      driver: json-file
      options:
        max-size: 10m
        max-file: "3"

volumes:
  # Empty, and used only if PROJECTS_PATH is not set.
  projects:
