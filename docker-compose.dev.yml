# For development without a local Rust toolchain: builds this directory and serves it on http://127.0.0.1:8080 with
# debug logging. The first build is slow; later builds recompile only what changed:
#   docker compose -f docker-compose.dev.yml up
#   docker compose -f docker-compose.dev.yml restart        after a change
services:
  mcp-v8:
    build:
      context: .
      target: tools
    image: mcp-v8-dev:latest
    command: ["cargo", "run", "--locked"]
    init: true
    environment:
      CARGO_TARGET_DIR: /cache/target
      MCP_V8_HTTP_PORT: "8080"
      MCP_V8_SSE_PORT: "8081"
      MCP_V8_BIND_HOST: 0.0.0.0
      MCP_V8_ALLOWED_HOSTS: mcp-v8
      MCP_V8_PUBLISHED_AT: "${MCP_V8_PUBLISH:-127.0.0.1:8080}"
      MCP_V8_DIRECTORY_PATH: /cache/data
      # Long enough for a debugger.
      MCP_V8_TIMEOUT_SECS: "600"
      MCP_V8_TIMEOUT_SECS_MAX: "600"
      RUST_BACKTRACE: "1"
      RUST_LOG: "${RUST_LOG:-warn,mcp_v8=debug,cluster=debug}"
    ports:
      - "${MCP_V8_PUBLISH:-127.0.0.1:8080}:8080"
      - "127.0.0.1:8081:8081"
    volumes:
      - .:/src:ro
      - cache:/cache
      - crates:/usr/local/cargo/registry
    # Enables coloured log output.
    tty: true

volumes:
  cache:
  crates:
