{{- $pods := dict "root" . "role" "compute" -}}
{{- $autoscaling := .Values.compute.autoscaling -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "mcp-v8.metadata" (list . "-compute") | nindent 2 }}
spec:
  {{- if not $autoscaling.enabled }}
  replicas: {{ .Values.compute.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "mcp-v8.roleSelector" $pods | nindent 6 }}
  template:
    {{- include "mcp-v8.pod" $pods | nindent 4 }}
{{- if $autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "mcp-v8.metadata" (list . "-compute") | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "mcp-v8.name" . }}-compute}
  minReplicas: {{ $autoscaling.minReplicas }}
  maxReplicas: {{ $autoscaling.maxReplicas }}
  metrics: {{ toJson $autoscaling.metrics }}
{{- end }}
