{{/* The variables of a node. Takes `root` and `role`. */}}
{{- define "mcp-v8.env" -}}
{{- $values := .root.Values -}}
{{- $name := include "mcp-v8.name" .root -}}
{{- $peers := printf "%s-peers:7000" $name -}}
- {name: MCP_V8_NODE_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- name: MCP_V8_CLUSTER_SECRET
  valueFrom: {secretKeyRef: {name: {{ $values.cluster.existingSecret | default $name | quote }}, key: cluster-secret}}
- name: MCP_V8_CLUSTER_SECONDARY_SECRET
  valueFrom: {secretKeyRef: {name: {{ $values.cluster.existingSecret | default $name | quote }}, key: cluster-secondary-secret, optional: true}}
- name: MCP_V8_LOGIN_KEY
  valueFrom: {secretKeyRef: {name: {{ $values.cluster.existingSecret | default $name | quote }}, key: login-key, optional: true}}
- {name: MCP_V8_CONFIG, value: /etc/mcp-v8/config.toml}
- {name: MCP_V8_HTTP_PORT, value: "8080"}
- {name: MCP_V8_BIND_HOST, value: 0.0.0.0}
{{- /* No value sets this one, so `env` may replace it. A server-side apply rejects a name that appears twice. */}}
{{- $names := list }}
{{- range $values.env }}{{ $names = append $names .name }}{{ end }}
{{- if not (has "MCP_V8_ALLOWED_HOSTS" $names) }}
- {name: MCP_V8_ALLOWED_HOSTS, value: "*"}
{{- end }}
- {name: MCP_V8_AUTH, value: {{ join "," $values.auth | quote }}}
- {name: MCP_V8_DIRECTORY_PATH, value: /data/node}
- {name: MCP_V8_CLUSTER_ADDR, value: "0.0.0.0:7000"}
- {name: MCP_V8_ENDPOINTS, value: "127.0.0.1:7000"}
- {name: MCP_V8_ELECTION_MS_MIN, value: {{ $values.cluster.electionMsMin | quote }}}
- {name: MCP_V8_ELECTION_MS_MAX, value: {{ $values.cluster.electionMsMax | quote }}}
- {name: MCP_V8_STOP_DELAY_SECS, value: {{ $values.shutdown.delaySecs | quote }}}
- {name: MCP_V8_DRAIN_TIMEOUT_SECS, value: {{ $values.shutdown.drainSecs | quote }}}
{{- if eq .role "voter" }}
{{- /* The first three voters form the cluster, and further ones join through them. */}}
{{- $founders := list }}
{{- range until 3 }}
{{- $founders = append $founders (printf "%s-%d=%s-%d.%s" $name . $name . $peers) }}
{{- end }}
- {name: MCP_V8_PEERS, value: {{ join "," $founders | quote }}}
- {name: MCP_V8_ADVERTISE_ADDR, value: "$(MCP_V8_NODE_ID).{{ $peers }}"}
- {name: MCP_V8_VOTERS, value: {{ $values.voters.replicas | quote }}}
{{- else }}
- {name: MCP_V8_COMPUTE, value: "true"}
- {name: MCP_V8_JOIN, value: {{ $peers | quote }}}
{{- end }}
{{- if ($values.tls).secret }}
- {name: MCP_V8_TLS_CERT, value: /etc/mcp-v8-https/tls.crt}
- {name: MCP_V8_TLS_KEY, value: /etc/mcp-v8-https/tls.key}
{{- end }}
{{- if $values.cluster.tlsSecret }}
- {name: MCP_V8_CLUSTER_TLS_CA, value: /etc/mcp-v8-tls/ca.crt}
- {name: MCP_V8_CLUSTER_TLS_CERT, value: /etc/mcp-v8-tls/tls.crt}
- {name: MCP_V8_CLUSTER_TLS_KEY, value: /etc/mcp-v8-tls/tls.key}
- {name: MCP_V8_CLUSTER_TLS_DOMAIN, value: {{ $values.cluster.tlsDomain | quote }}}
{{- end }}
{{- with $values.s3 }}
{{- range $variable, $value := dict "MCP_V8_S3_BUCKET" .bucket "MCP_V8_S3_PREFIX" .prefix "AWS_REGION" .region "AWS_ENDPOINT_URL" .endpoint "AWS_S3_FORCE_PATH_STYLE" .forcePathStyle }}
{{- if $value }}
- {name: {{ $variable }}, value: {{ $value | quote }}}
{{- end }}
{{- end }}
{{- end }}
{{- if $values.commands.enabled }}
- {name: MCP_V8_ALLOW_COMMANDS, value: "true"}
{{- end }}
{{- with $values.env }}
{{ toYaml . }}
{{- end }}
{{- end }}
