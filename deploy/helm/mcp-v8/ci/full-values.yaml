# Enables every optional part of the templates.
image: {repository: registry.example/mcp-v8, tag: test, pullSecrets: [{name: registry}]}
auth: [keys, tokens]
config: |
  allow-net = ["api.example"]
  mcp-servers = "/etc/mcp-v8/mcp.json"
configFiles:
  mcp.json: '{"mcpServers": {"docs": {"url": "https://mcp.example/mcp"}}}'
env: [{name: PROJECTS_PATH, value: /projects}, {name: MCP_V8_ALLOWED_HOSTS, value: js.example}]
envFrom: [{secretRef: {name: models}}]
# With commands, this volume must support ID-mapped mounts, so it cannot be NFS.
volumes: [{name: projects, persistentVolumeClaim: {claimName: projects}}]
volumeMounts: [{name: projects, mountPath: /projects}]
tls: {secret: https}
serviceMonitor: {enabled: true, labels: {release: prometheus}, tokenSecret: metrics, tlsConfig: {ca: {secret: {name: https, key: ca.crt}}}}
cluster: {existingSecret: cluster, tlsSecret: tls}
s3: {bucket: sessions, prefix: test, region: us-east-1, endpoint: "https://s3.example", forcePathStyle: true, existingSecret: s3}
voters:
  replicas: 5
  spread: required
  storage: {className: fast}
  nodeSelector: {pool: storage}
compute:
  tolerations: [{key: spot, operator: Exists}]
  autoscaling: {enabled: true}
service: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
serviceAccount: {annotations: {example.com/role: sessions}}
commands: {enabled: true}
podAnnotations: {example.com/team: agents}
podLabels: {team: agents}
priorityClassName: high
