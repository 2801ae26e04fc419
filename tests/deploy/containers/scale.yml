# An overlay for tests/deploy/containers/scale. Nine nodes share one machine, so their timeouts are longer.
x-node: &node
  image: "${MCP_V8_IMAGE}"
  # The names of stopped containers are not looked up outside the test's network.
  dns: 127.0.0.1
  environment:
    MCP_V8_REMOVE_AFTER_SECS: "5"
    MCP_V8_HEARTBEAT_MS: "400"
    MCP_V8_ELECTION_MS_MIN: "1500"
    MCP_V8_ELECTION_MS_MAX: "3000"
    MCP_V8_NODE_LEASE_SECS: "10"
    MCP_V8_RUNS_READY: "1"
    # Sessions move to new nodes only when the run slots are full.
    MCP_V8_RUNS_MAX: "1"
    MCP_V8_RUNS_WAITING_MAX: "0"
  healthcheck:
    interval: 60s

services:
  n1: *node
  n2: *node
  n3: *node
  compute: *node
  balancer:
    dns: 127.0.0.1
