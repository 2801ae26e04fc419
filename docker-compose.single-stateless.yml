# One stateless node on http://127.0.0.1:8080:
#   docker compose -f docker-compose.single-stateless.yml up --build
# Authentication is off, so the port is published on localhost only. To expose it, add docker-compose.single-auth.yml,
# which requires API keys, and set the address: MCP_V8_PUBLISH=0.0.0.0:8080.
services:
  mcp-v8:
    build:
      context: .
      target: runtime
      args:
        - BUILD_COMMIT
    image: mcp-v8:latest
    environment:
      MCP_V8_STATELESS: "true"
      MCP_V8_DRAIN_TIMEOUT_SECS: "30"
      PROJECTS_PATH: /data/projects
      JWT_SECRET:
      MCP_V8_LOGIN_KEY:
      MCP_V8_ALLOW_ANONYMOUS:
      ANTHROPIC_API_KEY:
      GEMINI_API_KEY:
      OPENAI_API_KEY:
      ANTHROPIC_BASE_URL:
      GOOGLE_GEMINI_BASE_URL:
      OPENAI_BASE_URL:
      RUST_LOG: "${RUST_LOG:-info}"
    ports:
      - "${MCP_V8_PUBLISH:-127.0.0.1:8080}:8080"
    # The number of concurrent runs is derived from this limit.
    mem_limit: "${MCP_V8_MEMORY:-2g}"
    pids_limit: 1024
    volumes:
      - "${PROJECTS_PATH:-projects}:/data/projects"
    read_only: true
    tmpfs:
      - /tmp
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    restart: unless-stopped
    # Longer than the node's drain timeout.
    stop_grace_period: 40s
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
