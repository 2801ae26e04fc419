{{- $pods := dict "root" . "role" "voter" -}}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "mcp-v8.name" .) -}}
{{- if gt (dig "spec" "replicas" 0 $current | int) (int .Values.voters.replicas) }}
{{- fail "lowering voters.replicas would stop voters that the majority still counts; follow \"Changing the number of voters\" in docs/kubernetes.md" }}
{{- end -}}
{{- /* With the Parallel policy, a rolling update stops the highest pod even if a lower one is down. */ -}}
{{- $unready := sub (dig "spec" "replicas" 0 $current) (dig "status" "readyReplicas" 0 $current) -}}
{{- if and (gt $unready 0) (ne (int .Values.voters.allowUnreadyInRevision) (int .Release.Revision)) }}
{{- fail (printf "only %d of %d voters are ready, so restarting another could cost the cluster its majority; wait for them or repair them, or upgrade anyway with --set voters.allowUnreadyInRevision=%d (see \"Upgrading\" in docs/kubernetes.md)" (dig "status" "readyReplicas" 0 $current | int) (int $current.spec.replicas) (int .Release.Revision)) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "mcp-v8.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ include "mcp-v8.name" . }}-peers
  replicas: {{ .Values.voters.replicas }}
  # The first voter cannot become ready alone.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "mcp-v8.roleSelector" $pods | nindent 6 }}
  template:
    {{- include "mcp-v8.pod" $pods | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.voters.storage.size }}}}
        {{- with .Values.voters.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "mcp-v8.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "mcp-v8.roleSelector" $pods | nindent 6 }}
