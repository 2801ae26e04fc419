# Alerts with severity `page` are urgent; `ticket` can wait until morning. `rules_test.yml` has metrics that trigger each one.
# The label `code` names the problem as `mcp-v8 admin status` reports it: see docs/problems.md.
groups:
  - name: mcp-v8
    rules:
      - alert: McpV8Down
        expr: up{job="mcp-v8"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: "Check the node's log for the cause. A three-node cluster keeps working with two nodes."
      - alert: McpV8NoLeader
        expr: max(mcp_v8_cluster_has_leader) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "The cluster has no leader, so writes fail"
          description: "Run mcp-v8 admin status to see which voters are unreachable and how many a quorum needs."
      - alert: McpV8LeaderChanges
        expr: changes(max(mcp_v8_cluster_term)[15m:15s]) > 5
        labels: {severity: ticket}
        annotations:
          summary: "The leader has changed more than five times in 15 minutes"
          description: "Nodes or the network are too slow for --election-ms-min, or a node keeps crashing."
      - alert: McpV8Lagging
        expr: scalar(max(mcp_v8_cluster_applied_index)) - mcp_v8_cluster_applied_index > 10000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
          description: "The node is slow, partitioned from the cluster, or out of disk space."
      - alert: McpV8DiskLow
        expr: mcp_v8_disk_level > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space or inodes"
          description: "While this node is the leader, writes are rejected with 507. Free some space; the node recovers automatically."
      - alert: McpV8DiskFilling
        expr: mcp_v8_disk_full_seconds < 7 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}"
          description: >-
            Its largest users are{{ range query "sort_desc(mcp_v8_disk_used_bytes)" }}{{ if eq .Labels.instance $labels.instance }}
            {{ .Labels.part }} ({{ .Value | humanize1024 }}B){{ end }}{{ end }}.
            Run `mcp-v8 admin usage`, then add space or set retention limits.
      - alert: McpV8SlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(mcp_v8_raft_log_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The p99 latency of Raft log syncs on {{ $labels.instance }} is above 100 ms"
          description: "Every write waits for a log sync on a majority of the nodes."
      - alert: McpV8Refuses
        expr: rate(mcp_v8_overload_refusals_total[5m]) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is overloaded, and its queue of {{ $labels.queue }} refuses {{ $value | humanize }} requests per second"
          description: "Find the owner who sends the load and set a quota, or add capacity."
      - alert: McpV8WorkersDie
        expr: increase(mcp_v8_workers_zygote_starts_total[1h]) > 3
        labels: {severity: ticket}
        annotations:
          summary: "The zygote process on {{ $labels.instance }} has restarted more than three times in an hour"
          description: "Check the node's log for the cause. Usually the process ran out of memory."
      - alert: McpV8TasksWait
        expr: max(mcp_v8_tasks{state="queued"}) > 1000
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} tasks are queued"
          description: "The nodes are at their task limit (--tasks-running-max), or the tasks are scheduled for later."
      - alert: McpV8TasksLost
        expr: sum(increase(mcp_v8_task_attempts_total{end="lost"}[1h])) > 20
        labels: {severity: ticket}
        annotations:
          summary: "More than 20 task attempts were lost in an hour"
          description: "Nodes are stopping or losing contact with the cluster while they run tasks."
      - alert: McpV8BucketBehind
        expr: mcp_v8_archive_behind_entries > 0 and increase(mcp_v8_archive_failures_total[10m]) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "The bucket is {{ $value }} entries behind and writes to it fail"
          description: "Entries that are not in the bucket would be lost if a majority of the nodes lost their disks now."
      - alert: McpV8NoFailureTolerated
        expr: max(mcp_v8_cluster_failures_tolerated) == 0 and max(mcp_v8_cluster_voters_target) >= 3
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "One more failed voter would stop all writes"
          description: "Run `mcp-v8 admin status` to see which voter is missing, isolated or full. Stop no other node."
      - alert: McpV8BlobsLost
        expr: max(mcp_v8_blobs_lost) > 0
        for: 1m
        labels: {severity: page, code: blobs_lost}
        annotations:
          summary: "No member has an intact copy of {{ $value }} blobs"
          description: "Check that --s3-bucket, --s3-prefix and the mounts are as before; otherwise run `mcp-v8 admin blobs` to list the blobs, and copy them back from a backup; only if no copy exists, delete their sessions and run `mcp-v8 admin reclaim`."
      - alert: McpV8BlobsScarce
        expr: max(mcp_v8_blobs_scarce) > 0
        for: 10m
        labels: {severity: page, code: blobs_scarce}
        annotations:
          summary: "{{ $value }} blobs are on fewer than a majority of the voters"
          description: "Start all voters and run `mcp-v8 admin blobs check`; stop or replace no node until then."
      - alert: McpV8BackupOverdue
        expr: min(mcp_v8_backup_age_seconds - 2 * (mcp_v8_backup_interval_seconds > 0)) > 10
        for: 5m
        labels: {severity: page, code: backup_overdue}
        annotations:
          summary: "The last complete backup is older than two intervals"
          description: "Check the leader's log, and that every voter has a writable --backup-dir."
      - alert: McpV8BackupFailed
        expr: max(mcp_v8_cluster_problems{code="backup_failed"}) > 0
        for: 5m
        labels: {severity: ticket, code: backup_failed}
        annotations:
          summary: "The last scheduled backup failed or is partial"
          description: "Remove the cause, which the leader also logs; it then tries again."
      - alert: McpV8StateDamaged
        expr: mcp_v8_cluster_state_damaged > 0
        labels: {severity: page, code: state_damaged}
        annotations:
          summary: "The state database of {{ $labels.instance }} is damaged"
          description: "Run `mcp-v8 admin compact NODE` before the node restarts; if that fails, replace the node or restore a backup."
      - alert: McpV8ClockOffset
        expr: abs(mcp_v8_cluster_clock_offset_seconds) > 2
        for: 5m
        labels: {severity: ticket, code: clock_offset}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value }} s from the cluster's time"
          description: "Synchronize the clocks of all nodes, for example with NTP."
      - alert: McpV8CertificateExpires
        expr: >-
          (mcp_v8_cluster_certificate_expiry_seconds < 14 * 86400 or mcp_v8_http_certificate_expiry_seconds < 14 * 86400)
          unless on (instance) mcp_v8_certificate_renewal_seconds > 0
        labels: {severity: ticket, code: certificate_expires}
        annotations:
          summary: "A certificate or the cluster CA of {{ $labels.instance }} is due for renewal"
          description: "Replace the files of --tls-cert, --cluster-tls-cert or --cluster-tls-ca; nodes reload them without a restart."
      - alert: McpV8Problem
        expr: max by (code) (mcp_v8_cluster_problems) > 0 unless on (code) ALERTS{alertname!="McpV8Problem", alertstate="firing"}
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The cluster has had the problem {{ $labels.code }} for 15 minutes"
          description: "Run `mcp-v8 admin status` for the details and the remedy."
