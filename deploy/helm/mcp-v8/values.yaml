# The guide to these values is docs/kubernetes.md.

image:
  # Required. Build the image from the Dockerfile, and push it to your registry.
  repository: ""
  # The default is "v" and the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# How callers authenticate: keys, tokens, or both.
auth: [keys]

# The configuration file of all nodes, in TOML. The chart's own settings override it.
# Sessions and their histories are kept forever by default. This is the retention recipe of docs/production.md:
# config: |
#   history-runs-max = 1000
#   session-idle-secs = 2592000
#   heap-ttl-secs = 86400
#   task-ttl-secs = 86400
config: ""
# Further files in /etc/mcp-v8, by name, such as mcp.json. Like `config`, they are in a ConfigMap, so keep secrets out.
configFiles: {}
# Further variables for all nodes, as in a container. Use these for secrets. The chart's own variables override `envFrom`.
env: []
envFrom: []
# Further volumes for all nodes, such as projects.
volumes: []
volumeMounts: []

tls:
  # A Secret with `tls.crt` and `tls.key`, with which the nodes serve HTTPS instead of HTTP. Renewal needs no restart.
  secret: ""

cluster:
  # A Secret with the key `cluster-secret`, and `login-key` for logins to MCP servers. By default, the chart generates one.
  # During a rotation, it also has `cluster-secondary-secret`.
  existingSecret: ""
  # A Secret with `ca.crt`, `tls.crt` and `tls.key`, which enables mutual TLS between nodes.
  tlsSecret: ""
  # The DNS name in that certificate.
  tlsDomain: mcp-v8
  # Longer than the node's defaults, because a CPU limit can pause a whole pod.
  electionMsMin: 1000
  electionMsMax: 2000

s3:
  # With a bucket, the volumes hold only copies.
  bucket: ""
  prefix: ""
  region: ""
  endpoint: ""
  forcePathStyle: false
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Omit it if the service account has a role.
  existingSecret: ""

voters:
  # 3, 5 or 7. Read the guide before you lower it.
  replicas: 3
  # An upgrade fails while a voter is not ready, unless it creates this revision of the release. The error names the
  # number. A boolean would stay in effect with --reuse-values.
  allowUnreadyInRevision: 0
  storage:
    size: 20Gi
    className: ""
  # The memory limit is required, because it determines the number of run slots.
  resources:
    requests: {cpu: "1"}
    limits: {memory: 2Gi}
  # Whether the voters must be on different machines (required), or only should be (preferred).
  spread: preferred
  nodeSelector: {}
  tolerations: []

compute:
  # Ignored with autoscaling.
  replicas: 0
  # The limit of the temporary volume, which holds a copy of the replicated state and caches.
  storageLimit: 20Gi
  resources:
    requests: {cpu: "1"}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  autoscaling:
    enabled: false
    minReplicas: 1
    maxReplicas: 12
    # As in a HorizontalPodAutoscaler.
    metrics:
      - type: Resource
        resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}

service:
  type: ClusterIP
  port: 8080
  annotations: {}

serviceMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  labels: {}
  # A Secret whose key `token` may read /metrics. Omit it if `config` has `metrics-open = true`.
  tokenSecret: ""
  # As in a ServiceMonitor; it applies with `tls.secret`. The default `serverName` is SERVICE.NAMESPACE.svc.
  tlsConfig: {}

serviceAccount:
  annotations: {}

shutdown:
  # How long a stopping pod still accepts requests, while it is removed from the Service.
  delaySecs: 5
  # How long it then waits for its runs.
  drainSecs: 30

commands:
  # Shell commands do not run under the `restricted` level. They need ID-mapped mounts on every volume, which NFS lacks.
  enabled: false
  # The path of deploy/seccomp-commands.json in each kubelet's seccomp directory.
  seccompProfile: mcp-v8-commands.json

podAnnotations: {}
podLabels: {}
priorityClassName: ""
