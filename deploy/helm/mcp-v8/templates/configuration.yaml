apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "mcp-v8.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "mcp-v8.metadata" (list . "") | nindent 2 }}
data:
  config.toml: {{ toJson .Values.config }}
  {{- range $name, $content := .Values.configFiles }}
  {{ quote $name }}: {{ toJson $content }}
  {{- end }}
{{- if not .Values.cluster.existingSecret }}
{{- $current := lookup "v1" "Secret" .Release.Namespace (include "mcp-v8.name" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "mcp-v8.metadata" (list . "") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
# A tool that renders without `lookup` would replace the secret, and new pods could not reach the old ones.
immutable: true
data:
  cluster-secret: {{ dig "data" "cluster-secret" (randAlphaNum 48 | b64enc) $current | quote }}
  login-key: {{ dig "data" "login-key" (randAlphaNum 48 | b64enc) $current | quote }}
{{- end }}
