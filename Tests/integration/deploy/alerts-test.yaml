# Unit tests for cluster/grafana/alerts.yaml:  promtool test rules alerts-test.yaml
rule_files: [../../../cluster/grafana/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: each alert fires when its fault lasts
    interval: 1m
    input_series:
      - { series: 'gyre_unavailable_total{instance="a"}', values: "0x150" }
      - { series: 'gyre_writes_unknown_total{instance="a"}', values: "0+1x150" }
      - { series: 'gyre_stopping{instance="a"}', values: "1x150" }
      - { series: 'gyre_hints_refused_total{instance="a"}', values: "0+1x150" }
      - { series: 'gyre_disk_full_refusals_total{instance="a"}', values: "0+1x150" }
      - { series: 'gyre_members{job="gyre",instance="a",state="down"}', values: "1x150" }
      - { series: 'gyre_members{job="gyre",instance="b",state="down"}', values: "0x150" }
      - { series: 'gyre_replication_lag_seconds{job="gyre",instance="a",target="c"}', values: "61x150" }
      - { series: 'gyre_replication_lag_seconds{job="gyre",instance="b",target="c"}', values: "70x150" }
      - { series: 'gyre_disk_free_bytes{instance="a"}', values: "14x150" }
      - { series: 'gyre_disk_size_bytes{instance="a"}', values: "100x150" }
      - { series: 'gyre_corrupt_records_total{instance="a"}', values: "0+1x150" }
      - { series: 'gyre_store_damaged{instance="a"}', values: "1x150" }
      - { series: 'gyre_damaged_directories{instance="a"}', values: "1x150" }
      - { series: 'gyre_storage_stalls_total{instance="a"}', values: "0+1x150" }
      - { series: 'gyre_event_loop_delay_seconds{instance="a"}', values: "0.2x150" }
      - { series: 'gyre_siblings_bucket{instance="a",le="8"}', values: "0+90x150" }
      - { series: 'gyre_siblings_bucket{instance="a",le="16"}', values: "0+100x150" }
      - { series: 'gyre_siblings_bucket{instance="a",le="+Inf"}', values: "0+100x150" }
      - { series: 'gyre_bloom_checks_total{instance="a"}', values: "0+100x150" }
      - { series: 'gyre_bloom_false_positives_total{instance="a"}', values: "0+6x150" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 150m
        exp_samples:
          - { labels: '{alertname="GyreAbsent"}', value: 1 }
          - { labels: '{alertname="GyreQuorumMissed"}', value: 1 }
          - { labels: '{alertname="GyreHintsRefused"}', value: 1 }
          - { labels: '{alertname="GyreNodeDown"}', value: 1 }
          - { labels: '{alertname="GyreNodeLags"}', value: 1 }
          - { labels: '{alertname="GyreDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="GyreDiskFull"}', value: 1 }
          - { labels: '{alertname="GyreDiskDamaged"}', value: 1 }
          - { labels: '{alertname="GyreStoreIncomplete"}', value: 1 }
          - { labels: '{alertname="GyreStoreWasRepaired"}', value: 1 }
          - { labels: '{alertname="GyreStopBlocked"}', value: 1 }
          - { labels: '{alertname="GyreDiskSlow"}', value: 1 }
          - { labels: '{alertname="GyreLoopLate"}', value: 1 }
          - { labels: '{alertname="GyreSiblingsPileUp"}', value: 1 }
          - { labels: '{alertname="GyreFiltersUseless"}', value: 1 }

  - name: a cluster at the border of each alert is left alone
    interval: 1m
    input_series:
      - { series: 'gyre_build_info{instance="a"}', values: "1x150" }
      - { series: 'gyre_unavailable_total{instance="a"}', values: "7x150" }
      - { series: 'gyre_writes_unknown_total{instance="a"}', values: "7x150" }
      - { series: 'gyre_hints_refused_total{instance="a"}', values: "7x150" }
      - { series: 'gyre_disk_full_refusals_total{instance="a"}', values: "7x150" }
      - { series: 'gyre_members{job="gyre",instance="a",state="down"}', values: "0x150" }
      - { series: 'gyre_members{job="gyre",instance="a",state="removed"}', values: "1x150" }
      - { series: 'gyre_replication_lag_seconds{job="gyre",instance="a",target="c"}', values: "60x150" }
      - { series: 'gyre_disk_free_bytes{instance="a"}', values: "15x150" }
      - { series: 'gyre_disk_size_bytes{instance="a"}', values: "100x150" }
      - { series: 'gyre_corrupt_records_total{instance="a"}', values: "7x150" }
      - { series: 'gyre_store_damaged{instance="a"}', values: "0x150" }
      - { series: 'gyre_damaged_directories{instance="a"}', values: "0x150" }
      - { series: 'gyre_storage_stalls_total{instance="a"}', values: "7x150" }
      - { series: 'gyre_event_loop_delay_seconds{instance="a"}', values: "0.1x150" }
      - { series: 'gyre_siblings_bucket{instance="a",le="8"}', values: "0+100x150" }
      - { series: 'gyre_siblings_bucket{instance="a",le="+Inf"}', values: "0+100x150" }
      - { series: 'gyre_bloom_checks_total{instance="a"}', values: "0+100x150" }
      - { series: 'gyre_bloom_false_positives_total{instance="a"}', values: "0+4x150" }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 150m
        exp_samples: []

  - name: all nodes of one cluster are down, while another cluster is healthy
    interval: 1m
    input_series:
      - { series: 'gyre_build_info{job="shop",instance="a"}', values: 1x30 }
      - { series: 'up{job="shop",instance="a"}', values: 1x30 }
      # This cluster has lost only one node.
      - { series: 'gyre_build_info{job="mail",instance="b"}', values: 1x30 }
      - { series: 'gyre_build_info{job="mail",instance="c"}', values: 1x10 stale }
      # This one has its own job.
      - { series: 'gyre_build_info{job="jobs",instance="d"}', values: 1x10 stale }
      - { series: 'up{job="jobs",instance="d"}', values: 1x10 0x20 }
      # These two share a job, and service discovery drops the targets of one.
      - { series: 'gyre_build_info{job="pods",namespace="up",instance="e"}', values: 1x30 }
      - { series: 'gyre_build_info{job="pods",namespace="down",instance="f"}', values: 1x10 stale }
      # This one has the same labels as the healthy one.
      - { series: 'gyre_build_info{job="shop",instance="g"}', values: 1x10 stale }
      - { series: 'up{job="shop",instance="g"}', values: 1x10 0x20 }
      # This one has never responded, and the last job is not a Gyre cluster.
      - { series: 'up{job="gyre-new",instance="h"}', values: 0x30 }
      - { series: 'up{job="postgres",instance="i"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname, job, namespace, instance) (ALERTS{alertstate="firing"})
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="GyreAbsent", job="jobs"}', value: 1 }
          - { labels: '{alertname="GyreAbsent", job="pods", namespace="down"}', value: 1 }
          - { labels: '{alertname="GyreAbsent", job="gyre-new"}', value: 1 }
          - { labels: '{alertname="GyreNodeNotScraped", job="jobs", instance="d"}', value: 1 }
          - { labels: '{alertname="GyreNodeNotScraped", job="shop", instance="g"}', value: 1 }

  - name: the backups of one cluster do not hide the failures of another in the same job
    interval: 1m
    input_series:
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="pods",namespace="good",destination="/b"}', values: 60+60x30 }
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="pods",namespace="bad",destination="/b"}', values: 30x30 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="pods",namespace="bad",destination="/b"}', values: 60x30 }
      - { series: 'gyre_backup_max_age_seconds{job="pods",namespace="bad",destination="/b"}', values: 600x30 }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertname=~"GyreBackup.*", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="GyreBackupFailed", namespace="bad"}', value: 1 }
          - { labels: '{alertname="GyreBackupOverdue", namespace="bad"}', value: 1 }

  - name: one disk stalls, and another node is isolated for a moment and recovers
    interval: 1m
    input_series:
      - { series: 'gyre_health_fault{instance="n1",fault="stalled-disk"}', values: 0 1x5 }
      - { series: 'gyre_health_fault{instance="n1",fault="slow-disk"}', values: 0x6 }
      - { series: 'gyre_health_fault{instance="n2",fault="isolated"}', values: 0 1 0x4 }
      - { series: 'gyre_health_fault{instance="n2",fault="recovering"}', values: 0 0 1 1 0x2 }
    promql_expr_test:
      - expr: count by (alertname, instance, fault) (max_over_time(ALERTS{alertname="GyreNodeDegraded", alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="GyreNodeDegraded", instance="n1", fault="stalled-disk"}', value: 1 }

  - name: one node catches up within a quarter of an hour, and another does not
    interval: 1m
    input_series:
      - { series: 'gyre_catching_up{instance="n1"}', values: 0 1x14 0x14 }
      - { series: 'gyre_catching_up{instance="n2"}', values: 0 1x29 }
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertname="GyreNodeCatchesUp", alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="GyreNodeCatchesUp", instance="n2"}', value: 1 }

  - name: a transaction stays undecided
    interval: 1m
    input_series:
      - { series: 'gyre_transactions_bypassed_total{instance="n1"}', values: 0 0 1x5 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GyreTransactionStuck", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="GyreTransactionStuck"}', value: 1 }

  # Certificates of 24 hours. That of "renewed" is replaced after 16, and that of "forgotten" never; "yearly" has 15 days left.
  - name: certificates are watched by their lifetimes
    interval: 1m
    input_series:
      - { series: 'gyre_certificate_expiry_timestamp_seconds{instance="renewed"}', values: 86400x959 144000x480 }
      - { series: 'gyre_certificate_renewal_due_timestamp_seconds{instance="renewed"}', values: 64800x959 122400x480 }
      - { series: 'gyre_certificate_renewals_failed{instance="renewed"}', values: 0x959 1 0x480 }
      - { series: 'gyre_certificate_expiry_timestamp_seconds{instance="forgotten"}', values: 86400x1440 }
      - { series: 'gyre_certificate_renewal_due_timestamp_seconds{instance="forgotten"}', values: 64800x1440 }
      - { series: 'gyre_certificate_expiry_timestamp_seconds{instance="yearly"}', values: 1296000x1440 }
      - { series: 'gyre_certificate_renewal_due_timestamp_seconds{instance="yearly"}', values: 86400x1440 }
      - { series: 'gyre_certificate_renewals_failed{instance="yearly"}', values: 0x1200 1+6x240 }
      - { series: 'gyre_certificate_expiry_timestamp_seconds{instance="plain"}', values: 0x1440 }
      - { series: 'gyre_certificate_renewal_due_timestamp_seconds{instance="plain"}', values: 0x1440 }
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertname=~"GyreCertificate.*", alertstate="firing"}[18h]))
        eval_time: 18h
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertname=~"GyreCertificate.*", alertstate="firing"})
        eval_time: 19h
        exp_samples:
          - { labels: '{alertname="GyreCertificateRenewalDue", instance="forgotten"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertname=~"GyreCertificate.*", alertstate="firing"})
        eval_time: 23h30m
        exp_samples:
          - { labels: '{alertname="GyreCertificateRenewalDue", instance="forgotten"}', value: 1 }
          - { labels: '{alertname="GyreCertificateExpiring", instance="forgotten"}', value: 1 }
          - { labels: '{alertname="GyreCertificateUnusable", instance="yearly"}', value: 1 }

  - name: one region is cut off, and another was for three minutes
    interval: 1m
    input_series:
      - { series: 'gyre_region_lag_seconds{region="us"}', values: 0+60x20 }
      - { series: 'gyre_region_connected{region="us"}', values: 1 0x20 }
      - { series: 'gyre_region_lag_seconds{region="ap"}', values: 0 60 120 180 0x17 }
      - { series: 'gyre_region_connected{region="ap"}', values: 1 0 0 0 1x17 }
    promql_expr_test:
      - expr: count by (alertname, region) (max_over_time(ALERTS{alertname=~"GyreRegion.*", alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="GyreRegionBehind", region="us"}', value: 1 }
          - { labels: '{alertname="GyreRegionDisconnected", region="us"}', value: 1 }

  - name: backups fail, stop, or have never succeeded
    interval: 1m
    input_series:
      # Node b has missed all successes since a failure.
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a",destination="fine"}', values: 60+60x120 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="a",destination="fine"}', values: 30x120 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="a",destination="fine"}', values: 3600x120 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="a",destination="fine"}', values: 1x120 }
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="b",destination="fine"}', values: 10x120 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="b",destination="fine"}', values: 30x120 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="b",destination="fine"}', values: 3600x120 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="b",destination="fine"}', values: 1x120 }
      # The timer has stopped after one success.
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a",destination="stopped"}', values: 60x120 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="a",destination="stopped"}', values: 0x120 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="a",destination="stopped"}', values: 3600x120 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="a",destination="stopped"}', values: 1x120 }
      # The first attempt began after 30 minutes, and failed.
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a",destination="never"}', values: _x30 0x90 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="a",destination="never"}', values: _x30 1800x90 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="a",destination="never"}', values: _x30 3600x90 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="a",destination="never"}', values: _x30 1800x90 }
      # A manual backup has failed after a success, and another to a mistyped destination.
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a",destination="manual"}', values: 30x120 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="a",destination="manual"}', values: 60x120 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="a",destination="manual"}', values: 0x120 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="a",destination="manual"}', values: 0x120 }
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a",destination="typo"}', values: 0x120 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="a",destination="typo"}', values: 60x120 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="a",destination="typo"}', values: 0x120 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="a",destination="typo"}', values: 0x120 }
    promql_expr_test:
      - expr: count by (alertname, destination) (ALERTS{alertname=~"GyreBackup.*", alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - { labels: '{alertname="GyreBackupFailed", destination="never"}', value: 1 }
          - { labels: '{alertname="GyreBackupFailed", destination="manual"}', value: 1 }
      - expr: count by (alertname, destination) (ALERTS{alertname=~"GyreBackup.*", alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="GyreBackupFailed", destination="manual"}', value: 1 }
          - { labels: '{alertname="GyreBackupFailed", destination="never"}', value: 1 }
          - { labels: '{alertname="GyreBackupOverdue", destination="stopped"}', value: 1 }
      - expr: count by (alertname, destination) (ALERTS{alertname=~"GyreBackup.*", alertstate="firing"})
        eval_time: 100m
        exp_samples:
          - { labels: '{alertname="GyreBackupFailed", destination="manual"}', value: 1 }
          - { labels: '{alertname="GyreBackupFailed", destination="never"}', value: 1 }
          - { labels: '{alertname="GyreBackupOverdue", destination="stopped"}', value: 1 }
          - { labels: '{alertname="GyreBackupOverdue", destination="never"}', value: 1 }

  - name: the failure of a manual backup is reported for one day
    interval: 4m
    input_series:
      - { series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a",destination="manual"}', values: 30x370 }
      - { series: 'gyre_backup_last_failure_timestamp_seconds{job="gyre",instance="a",destination="manual"}', values: 60x370 }
      - { series: 'gyre_backup_max_age_seconds{job="gyre",instance="a",destination="manual"}', values: 0x370 }
      - { series: 'gyre_backup_monitored_since_timestamp_seconds{job="gyre",instance="a",destination="manual"}', values: 0x370 }
    alert_rule_test:
      - { eval_time: 24h5m, alertname: GyreBackupFailed, exp_alerts: [] }
