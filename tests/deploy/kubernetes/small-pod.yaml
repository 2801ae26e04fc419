# A single node without the chart: default settings, service links and little memory.
apiVersion: v1
kind: Pod
metadata: {name: small, labels: {app.kubernetes.io/name: mcp-v8}}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: node
      image: localhost/mcp-v8:new
      imagePullPolicy: Never
      args: [mcp-v8, --http-port=8080, --bind-host=0.0.0.0, --allow-anonymous, --directory-path=/tmp/data, --verify-states=false]
      readinessProbe: {httpGet: {path: /readyz, port: 8080}, periodSeconds: 2, timeoutSeconds: 3}
      resources: {limits: {cpu: 100m, memory: 512Mi}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: tmp, mountPath: /tmp}]
  volumes: [{name: tmp, emptyDir: {}}]
