{{/* The pod template. Takes `root` and `role`. Both roles get the same settings, so that they can exchange runs. */}}
{{- define "mcp-v8.pod" -}}
{{- $values := .root.Values -}}
{{- $name := include "mcp-v8.name" .root -}}
{{- $group := eq .role "voter" | ternary $values.voters $values.compute -}}
{{- $selector := include "mcp-v8.roleSelector" . | fromYaml -}}
{{- $scheme := include "mcp-v8.scheme" .root | upper -}}
{{- $configuration := $values.config -}}
{{- with $values.configFiles }}{{ $configuration = print $configuration (toJson .) }}{{ end -}}
metadata:
  labels: {{ merge (dict) $selector $values.podLabels | toJson }}
  annotations: {{ merge (dict "checksum/config" (sha256sum $configuration)) $values.podAnnotations | toJson }}
spec:
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- /* After the drain, a node still has to transfer its leadership or leave the cluster. */}}
  terminationGracePeriodSeconds: {{ add $values.shutdown.delaySecs $values.shutdown.drainSecs 20 }}
  {{- range $field, $value := dict "imagePullSecrets" $values.image.pullSecrets "priorityClassName" $values.priorityClassName "nodeSelector" $group.nodeSelector "tolerations" $group.tolerations }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  affinity:
    podAntiAffinity:
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
      {{- if eq (get $group "spread") "required" }}
      requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
      {{- end }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: {matchLabels: {{ toJson $selector }}}
  {{- if $values.commands.enabled }}
  hostUsers: false
  {{- end }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: node
      image: "{{ $values.image.repository }}:{{ $values.image.tag | default (printf "v%s" .root.Chart.AppVersion) }}"
      imagePullPolicy: {{ $values.image.pullPolicy }}
      ports:
        - {name: http, containerPort: 8080}
        - {name: cluster, containerPort: 7000}
      env:
        {{- include "mcp-v8.env" . | nindent 8 }}
      {{- $sources := $values.envFrom }}
      {{- with $values.s3.existingSecret }}
      {{- $sources = append $sources (dict "secretRef" (dict "name" .)) }}
      {{- end }}
      {{- with $sources }}
      envFrom: {{ toJson . }}
      {{- end }}
      {{- /* A node that restores from a bucket answers only afterwards, so startup may take an hour. */}}
      startupProbe: {httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 1800}
      livenessProbe: {httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
      readinessProbe: {httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 3, failureThreshold: 2}
      resources: {{ toJson $group.resources }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        {{- if $values.commands.enabled }}
        procMount: Unmasked
        seccompProfile: {type: Localhost, localhostProfile: {{ $values.commands.seccompProfile | quote }}}
        appArmorProfile: {type: Unconfined}
        {{- end }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        - {name: config, mountPath: /etc/mcp-v8, readOnly: true}
        {{- if ($values.tls).secret }}
        - {name: https-certificate, mountPath: /etc/mcp-v8-https, readOnly: true}
        {{- end }}
        {{- if $values.cluster.tlsSecret }}
        - {name: tls, mountPath: /etc/mcp-v8-tls, readOnly: true}
        {{- end }}
        {{- range $values.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    - {name: config, configMap: {name: {{ $name }}}}
    {{- if eq .role "compute" }}
    - {name: data, emptyDir: {sizeLimit: {{ $group.storageLimit }}}}
    {{- end }}
    {{- with ($values.tls).secret }}
    - {name: https-certificate, secret: {secretName: {{ quote . }}}}
    {{- end }}
    {{- with $values.cluster.tlsSecret }}
    - {name: tls, secret: {secretName: {{ quote . }}}}
    {{- end }}
    {{- range $values.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
