# An overlay for either single-node compose file that enables shell commands. See docs/commands-setup.md.
#   export COMPOSE_FILE=docker-compose.single-stateful.yml:docker-compose.single-commands.yml
#   docker compose up --detach --build
# This needs Compose 2. The node still runs as uid 1000, without capabilities and on a read-only file system.
services:
  mcp-v8:
    environment:
      MCP_V8_ALLOW_COMMANDS: "${MCP_V8_ALLOW_COMMANDS:-true}"
    security_opt:
      # Docker's default profile blocks user namespaces and mounts.
      - seccomp=./deploy/seccomp-commands.json
      # The kernel refuses a command its own /proc while parts of the container's are hidden.
      - systempaths=unconfined
      # Docker's AppArmor profile blocks mounts. This has no effect on a host without AppArmor.
      # On Ubuntu 23.10 and later, load packaging/mcp-v8.apparmor and set APPARMOR_PROFILE=mcp-v8.
      - apparmor=${APPARMOR_PROFILE:-unconfined}
    # Each command may start 512 processes, and must not use up those that the node needs.
    pids_limit: 8192
