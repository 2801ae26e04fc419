# Checks which metrics of three nodes trigger each alert, for which node it fires, and that healthy metrics trigger none:
# promtool test rules deploy/prometheus/rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 15s
tests:
  - name: no alert fires in a healthy cluster, even during a leader change
    interval: 15s
    input_series:
      - {series: 'up{job="mcp-v8", instance="n1"}', values: '1x80'}
      - {series: 'mcp_v8_cluster_has_leader{job="mcp-v8", instance="n1"}', values: '1x20 0 1x59'}
      - {series: 'mcp_v8_cluster_has_leader{job="mcp-v8", instance="n2"}', values: '1x20 0 1x59'}
      - {series: 'mcp_v8_cluster_term{job="mcp-v8", instance="n1"}', values: '3x20 4x59'}
      - {series: 'mcp_v8_cluster_applied_index{job="mcp-v8", instance="n1"}', values: '100000+100x80'}
      - {series: 'mcp_v8_cluster_applied_index{job="mcp-v8", instance="n2"}', values: '99990+100x80'}
      - {series: 'mcp_v8_disk_level{job="mcp-v8", instance="n1"}', values: '0x80'}
      - {series: 'mcp_v8_raft_log_sync_seconds_bucket{job="mcp-v8", instance="n1", le="0.05"}', values: '0+100x80'}
      - {series: 'mcp_v8_raft_log_sync_seconds_bucket{job="mcp-v8", instance="n1", le="+Inf"}', values: '0+100x80'}
      - {series: 'mcp_v8_overload_refusals_total{job="mcp-v8", instance="n1", queue="runs"}', values: '0+1x40 3000x39'}
      - {series: 'mcp_v8_workers_zygote_starts_total{job="mcp-v8", instance="n1"}', values: '1x80'}
      - {series: 'mcp_v8_tasks{job="mcp-v8", instance="n1", state="queued"}', values: '20x80'}
      - {series: 'mcp_v8_task_attempts_total{job="mcp-v8", instance="n1", end="lost"}', values: '3x80'}
      - {series: 'mcp_v8_archive_behind_entries{job="mcp-v8", instance="n1"}', values: '5x80'}
      - {series: 'mcp_v8_archive_failures_total{job="mcp-v8", instance="n1"}', values: '2x80'}
      - {series: 'mcp_v8_cluster_failures_tolerated{job="mcp-v8", instance="n1"}', values: '1x80'}
      - {series: 'mcp_v8_cluster_voters_target{job="mcp-v8", instance="n1"}', values: '3x80'}
      - {series: 'mcp_v8_blobs_lost{job="mcp-v8", instance="n1"}', values: '0x80'}
      - {series: 'mcp_v8_blobs_scarce{job="mcp-v8", instance="n1"}', values: '0x80'}
      - {series: 'mcp_v8_backup_age_seconds{job="mcp-v8", instance="n1"}', values: '90000x80'}
      - {series: 'mcp_v8_backup_interval_seconds{job="mcp-v8", instance="n1"}', values: '86400x80'}
      - {series: 'mcp_v8_cluster_problems{job="mcp-v8", instance="n1", code="backup_failed"}', values: '0x80'}
      - {series: 'mcp_v8_cluster_state_damaged{job="mcp-v8", instance="n1"}', values: '0x80'}
      - {series: 'mcp_v8_cluster_clock_offset_seconds{job="mcp-v8", instance="n1"}', values: '0.2x80'}
      - {series: 'mcp_v8_cluster_certificate_expiry_seconds{job="mcp-v8", instance="n1"}', values: '5000000x80'}
      - {series: 'mcp_v8_cluster_problems{job="mcp-v8", instance="n1", code="drained"}', values: '0x80'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: []}

  - name: a node is not responding
    interval: 15s
    input_series:
      - {series: 'up{job="mcp-v8", instance="n1"}', values: '1x40'}
      - {series: 'up{job="mcp-v8", instance="n2"}', values: '1x4 0x36'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="McpV8Down", instance="n2"}', value: 1}]

  - name: two of three nodes are down and their metrics are stale
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_has_leader{job="mcp-v8", instance="n1"}', values: '1x4 0x36'}
      - {series: 'mcp_v8_cluster_has_leader{job="mcp-v8", instance="n2"}', values: '1x4 stale'}
      - {series: 'mcp_v8_cluster_has_leader{job="mcp-v8", instance="n3"}', values: '1x4 stale'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="McpV8NoLeader"}', value: 1}]

  - name: the leader changes repeatedly
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_term{job="mcp-v8", instance="n1"}', values: '1+1x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="McpV8LeaderChanges"}', value: 1}]

  - name: a node lags
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_applied_index{job="mcp-v8", instance="n1"}', values: '100000+1000x80'}
      - {series: 'mcp_v8_cluster_applied_index{job="mcp-v8", instance="n2"}', values: '100000+1000x80'}
      - {series: 'mcp_v8_cluster_applied_index{job="mcp-v8", instance="n3"}', values: '100000x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="McpV8Lagging", instance="n3"}', value: 1}]

  - name: a node is low on disk space
    interval: 15s
    input_series:
      - {series: 'mcp_v8_disk_level{job="mcp-v8", instance="n1"}', values: '0x40'}
      - {series: 'mcp_v8_disk_level{job="mcp-v8", instance="n2"}', values: '0x4 1x36'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="McpV8DiskLow", instance="n2"}', value: 1}]

  - name: a disk is slow
    interval: 15s
    input_series:
      - {series: 'mcp_v8_raft_log_sync_seconds_bucket{job="mcp-v8", instance="n1", le="0.1"}', values: '0+90x80'}
      - {series: 'mcp_v8_raft_log_sync_seconds_bucket{job="mcp-v8", instance="n1", le="0.4"}', values: '0+100x80'}
      - {series: 'mcp_v8_raft_log_sync_seconds_bucket{job="mcp-v8", instance="n1", le="+Inf"}', values: '0+100x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="McpV8SlowDisk", instance="n1"}', value: 1}]

  - name: requests are refused
    interval: 15s
    input_series:
      - {series: 'mcp_v8_overload_refusals_total{job="mcp-v8", instance="n1", queue="runs"}', values: '0+60x80'}
      - {series: 'mcp_v8_overload_refusals_total{job="mcp-v8", instance="n2", queue="runs"}', values: '0x80'}
      - {series: 'mcp_v8_overload_refusals_total{job="mcp-v8", instance="n2", queue="writes"}', values: '0+60x80'}
      - {series: 'mcp_v8_overload_refusals_total{job="mcp-v8", instance="n3", queue="runs"}', values: '0+6x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="McpV8Refuses", instance="n1"}', value: 1}
          - {labels: '{alertname="McpV8Refuses", instance="n2"}', value: 1}

  - name: the zygote restarts repeatedly
    interval: 1m
    input_series:
      - {series: 'mcp_v8_workers_zygote_starts_total{job="mcp-v8", instance="n1"}', values: '1+1x20'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8WorkersDie", instance="n1"}', value: 1}]

  - name: tasks pile up
    interval: 15s
    input_series:
      - {series: 'mcp_v8_tasks{job="mcp-v8", instance="n1", state="queued"}', values: '2000x100'}
      - {series: 'mcp_v8_tasks{job="mcp-v8", instance="n1", state="ended"}', values: '900000x100'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8TasksWait"}', value: 1}]

  - name: task attempts are lost
    interval: 1m
    input_series:
      - {series: 'mcp_v8_task_attempts_total{job="mcp-v8", instance="n1", end="lost"}', values: '0+1x40'}
      - {series: 'mcp_v8_task_attempts_total{job="mcp-v8", instance="n2", end="succeeded"}', values: '0+100x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="McpV8TasksLost"}', value: 1}]

  - name: writes to the bucket fail
    interval: 15s
    input_series:
      - {series: 'mcp_v8_archive_behind_entries{job="mcp-v8", instance="n1"}', values: '0x4 1+10x100'}
      - {series: 'mcp_v8_archive_failures_total{job="mcp-v8", instance="n1"}', values: '0x4 1+1x100'}
      - {series: 'mcp_v8_archive_behind_entries{job="mcp-v8", instance="n2"}', values: '0x100'}
      - {series: 'mcp_v8_archive_failures_total{job="mcp-v8", instance="n2"}', values: '0x100'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="McpV8BucketBehind", instance="n1"}', value: 1}]

  - name: no further voter may fail
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_failures_tolerated{job="mcp-v8", instance="n1"}', values: '0x80'}
      - {series: 'mcp_v8_cluster_voters_target{job="mcp-v8", instance="n1"}', values: '3x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8NoFailureTolerated"}', value: 1}]

  - name: no member has an intact copy of some blobs
    interval: 15s
    input_series:
      - {series: 'mcp_v8_blobs_lost{job="mcp-v8", instance="n1"}', values: '2x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8BlobsLost"}', value: 1}]

  - name: some blobs are on fewer than a majority of the voters
    interval: 15s
    input_series:
      - {series: 'mcp_v8_blobs_scarce{job="mcp-v8", instance="n1"}', values: '7x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8BlobsScarce"}', value: 1}]

  - name: the last complete backup is older than two intervals
    interval: 15s
    input_series:
      - {series: 'mcp_v8_backup_age_seconds{job="mcp-v8", instance="n1"}', values: '180000x80'}
      - {series: 'mcp_v8_backup_interval_seconds{job="mcp-v8", instance="n1"}', values: '86400x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8BackupOverdue"}', value: 1}]

  - name: the last scheduled backup failed or is partial
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_problems{job="mcp-v8", instance="n1", code="backup_failed"}', values: '1x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8BackupFailed"}', value: 1}]

  - name: a node's state database is damaged
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_state_damaged{job="mcp-v8", instance="n1"}', values: '1x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8StateDamaged", instance="n1"}', value: 1}]

  - name: a node's clock is more than 2 s from the cluster's time
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_clock_offset_seconds{job="mcp-v8", instance="n1"}', values: '-120x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8ClockOffset", instance="n1"}', value: 1}]

  - name: a cluster certificate or its CA expires within 14 days
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_certificate_expiry_seconds{job="mcp-v8", instance="n1"}', values: '86400x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8CertificateExpires", instance="n1"}', value: 1}]

  - name: an HTTPS certificate expires within 14 days
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_certificate_expiry_seconds{job="mcp-v8", instance="n1"}', values: '5000000x80'}
      - {series: 'mcp_v8_http_certificate_expiry_seconds{job="mcp-v8", instance="n1"}', values: '86400x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8CertificateExpires", instance="n1"}', value: 1}]

  - name: a short-lived certificate is not due for renewal
    interval: 15s
    input_series:
      - {series: 'mcp_v8_http_certificate_expiry_seconds{job="mcp-v8", instance="n1"}', values: '86400x80'}
      - {series: 'mcp_v8_certificate_renewal_seconds{job="mcp-v8", instance="n1"}', values: '60000x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: a disk will be full within a week
    interval: 1m
    input_series:
      - {series: 'mcp_v8_disk_full_seconds{job="mcp-v8", instance="n1"}', values: '86400x80'}
      - {series: 'mcp_v8_disk_used_bytes{job="mcp-v8", instance="n1", part="blobs"}', values: '1048576x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="McpV8DiskFilling", instance="n1"}', value: 1}]
    alert_rule_test:
      - alertname: McpV8DiskFilling
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: mcp-v8, instance: n1, severity: ticket}
            exp_annotations:
              summary: The disk of n1 will be full in 1d 0h 0m 0s
              description: Its largest users are blobs (1MiB). Run `mcp-v8 admin usage`, then add space or set retention limits.

  - name: a problem has no rule of its own
    interval: 15s
    input_series:
      - {series: 'mcp_v8_cluster_problems{job="mcp-v8", instance="n1", code="drained"}', values: '1x80'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="McpV8Problem"}', value: 1}]
