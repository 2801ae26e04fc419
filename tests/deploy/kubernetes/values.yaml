# Small nodes, so that twelve waiting runs need all nine of them.
image: {repository: localhost/mcp-v8, tag: new, pullPolicy: Never}
config: |
  runs-max = 1
  runs-waiting-max = 0
  verify-states = false
# Older versions ignore an unknown variable, but reject an unknown key.
env: [{name: MCP_V8_REMOVE_AFTER_SECS, value: "30"}]
voters:
  resources: {requests: {cpu: 50m, memory: 200Mi}, limits: {memory: 1Gi}}
compute:
  resources: {requests: {cpu: 50m, memory: 200Mi}, limits: {memory: 1Gi}}
