# Alerting rules for Prometheus. Load them with:  rule_files: [/etc/prometheus/gyre-alerts.yaml]
# A critical alert means that clients are affected, or soon will be. A warning should be investigated the same day.
# The labels job, namespace and cluster tell clusters apart, so every aggregation must keep them.
groups:
  - name: gyre
    rules:
      # A cluster is known by its metrics of the last day, because service discovery may drop its targets. The name of
      # the job also identifies a cluster that has been down for longer, or has never been scraped.
      - alert: GyreAbsent
        expr: >-
          (max by (job, namespace, cluster) (last_over_time(gyre_build_info[1d]))
          or max by (job, namespace, cluster) (up{job=~"gyre.*"}) < 1)
          unless max by (job, namespace, cluster) (gyre_build_info)
          or absent(last_over_time(gyre_build_info[1d]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus has no metrics from any node of a Gyre cluster{{ with $labels.job }} in {{ . }}{{ end }}"
          description: Either all nodes are down, no node was started with --http, or the scrape configuration has the wrong addresses. If the cluster was retired, silence this alert for one day.

      # This also reports a cluster that shares all its labels with a healthy one.
      - alert: GyreNodeNotScraped
        expr: up < 1 and on (job, namespace, cluster, instance) last_over_time(gyre_build_info[1d])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: The other alerts do not cover this node. Start the node, or look up the error on the Targets page of Prometheus.

      - alert: GyreQuorumMissed
        expr: rate(gyre_unavailable_total[5m]) + rate(gyre_writes_unknown_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot reach a quorum for some requests"
          description: Requests are failing, or writes have an unknown outcome. Run 'gyre status' and start the nodes that it reports as down.

      - alert: GyreDiskFull
        expr: rate(gyre_disk_full_refusals_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is refusing writes because disks are full"
          description: Run 'gyre status' to see which disks are full. Delete or consume data, free space on those disks, or add a node.

      - alert: GyreHintsRefused
        expr: rate(gyre_hints_refused_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store more hints"
          description: The hints for an unreachable node have reached the --hints size limit, so writes now depend on that node. Start it or replace it.

      - alert: GyreNodeDown
        expr: max by (job, namespace, cluster) (gyre_members{state="down"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Nodes are down in {{ $labels.job }} (count: {{ $value }})"
          description: Writes continue, and other nodes store hints for the nodes that are down. Run 'gyre status' to see which nodes are down and what to do.

      - alert: GyreNodeDegraded
        expr: gyre_health_fault{fault!="recovering"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is degraded ({{ $labels.fault }})"
          description: The node is stalled, much slower than the other nodes, or isolated from them. Run 'gyre status' to see the cause and what to do.

      - alert: GyreNodeLags
        expr: max by (job, namespace, cluster, target) (gyre_replication_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.target }} has a replication lag of {{ $value | humanizeDuration }}"
          description: Hints are waiting for a node that is down or does not accept them. If the node is up, check its log and the logs of the nodes that hold the hints.

      - alert: GyreDiskFillsUp
        expr: gyre_disk_free_bytes < 0.15 * gyre_disk_size_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space left"
          description: When only the reserved space (up to 328 MiB) is left, the node refuses writes that add data. Free disk space or add a node. Check the other nodes too, because replicas fill up at about the same time.

      - alert: GyreDiskDamaged
        expr: increase(gyre_corrupt_records_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found corrupt records on its disk"
          description: The node restores corrupt records from other replicas. If more corrupt records appear, replace the disk.

      - alert: GyreStoreIncomplete
        expr: gyre_store_damaged > 0
        labels: { severity: warning }
        annotations:
          summary: "The store of {{ $labels.instance }} is damaged or is being rebuilt"
          description: The node fetches what it has lost from other replicas. Run 'gyre status', which names the command to run if the node cannot repair itself.

      - alert: GyreNodeCatchesUp
        expr: gyre_catching_up > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} still lacks writes that it has missed"
          description: Other nodes have yet to deliver hints or to compare partitions with this node. Do not stop another node. Run 'gyre status' to see what remains.

      - alert: GyreStoreWasRepaired
        expr: gyre_damaged_directories > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has replaced damaged files of its store"
          description: Check the disk. When 'gyre status' reports no problem, delete the damaged-N directories in the data directory, which ends this alert.

      - alert: GyreStopBlocked
        expr: gyre_stopping > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is waiting to stop, because too few other replicas are available"
          description: Run 'gyre can-stop' on the node, and bring back the nodes that it names. In Kubernetes, the node stops after 59 minutes regardless.

      - alert: GyreDiskSlow
        expr: rate(gyre_storage_stalls_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has slow disk commits"
          description: Commits are taking 100 ms or longer because of LevelDB compaction or a slow disk.

      - alert: GyreLoopLate
        expr: gyre_event_loop_delay_seconds > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has an event loop delay of {{ $value | humanizeDuration }}"
          description: The machine is overloaded, so the node responds late.

      - alert: GyreSiblingsPileUp
        expr: histogram_quantile(0.99, rate(gyre_siblings_bucket[5m])) > 8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Keys read through {{ $labels.instance }} have many siblings
          description: A client is writing keys without reading them first. To replace the siblings, read the key and send the returned causal context with the next write.

      - alert: GyreFiltersUseless
        expr: rate(gyre_bloom_false_positives_total[1h]) > 0.05 * rate(gyre_bloom_checks_total[1h])
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a high Bloom filter false positive rate"
          description: More than 5% of Bloom filter lookups are false positives, which cause unnecessary block reads.

      - alert: GyreTransactionStuck
        expr: increase(gyre_transactions_bypassed_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a transaction that is stuck undecided"
          description: Reads and writes outside transactions have stopped waiting for this transaction. Run 'gyre status' to see which nodes to start.

      # A node without TLS reports 0.
      - alert: GyreCertificateRenewalDue
        expr: (gyre_certificate_renewal_due_timestamp_seconds > 0) < time()
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }}, or its CA, is due for renewal
          description: The certificate has less than a quarter of its lifetime left and expires within 14 days. Run 'gyre status' to see which certificate it is and how to renew it.

      - alert: GyreCertificateExpiring
        expr: gyre_certificate_expiry_timestamp_seconds - time() < 3600 and (gyre_certificate_renewal_due_timestamp_seconds > 0) < time()
        labels: { severity: critical }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within an hour
          description: After it expires, neither clients nor other nodes can connect to this node. Renew the certificate. The node loads the new files without a restart.

      - alert: GyreCertificateUnusable
        expr: gyre_certificate_renewals_failed > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate files"
          description: The node still uses its previous certificate, but it would fail to start after a restart. Its log explains what is wrong with the new files.

      - alert: GyreRegionBehind
        expr: max by (job, namespace, cluster, region) (gyre_region_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Region {{ $labels.region }} is more than a minute behind
          description: If the source region were lost now, the writes that it has not replicated yet would be lost too. Run 'gyre region list' in the source region to see the cause.

      - alert: GyreRegionDisconnected
        expr: min by (job, namespace, cluster, region) (gyre_region_connected) < 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Nodes of region {{ $labels.region }} cannot be reached
          description: Until they are reachable, no region can reclaim the disk space of deleted and expired keys. Restore the connection, or remove the unreachable node or region.

      # A node that was down has older records for a few seconds, so both backup rules use the newest record of any node.
      # The failure of a manual backup, which has no --max-age, is reported for one day. It is not reported if no backup
      # to its destination has ever succeeded, because the name was then probably mistyped.
      - alert: GyreBackupFailed
        expr: >-
          max by (job, namespace, cluster, destination, endpoint) (gyre_backup_last_failure_timestamp_seconds)
          > max by (job, namespace, cluster, destination, endpoint) (gyre_backup_last_success_timestamp_seconds)
          and (max by (job, namespace, cluster, destination, endpoint) (gyre_backup_max_age_seconds) > 0
          or time() - max by (job, namespace, cluster, destination, endpoint) (gyre_backup_last_failure_timestamp_seconds) < 86400
          and max by (job, namespace, cluster, destination, endpoint) (gyre_backup_last_success_timestamp_seconds) > 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The last backup to {{ $labels.destination }} has failed
          description: The backup ended with an error, was interrupted, is not consistent, or could not delete old backups. The output of the backup job has the cause. Fix it and run the backup again.

      # Until the first backup has succeeded, the age is counted from the first attempt.
      - alert: GyreBackupOverdue
        expr: >-
          time() - (max by (job, namespace, cluster, destination, endpoint) (gyre_backup_last_success_timestamp_seconds) > 0
          or max by (job, namespace, cluster, destination, endpoint) (gyre_backup_monitored_since_timestamp_seconds))
          > (max by (job, namespace, cluster, destination, endpoint) (gyre_backup_max_age_seconds) > 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No backup to {{ $labels.destination }} has succeeded for {{ $value | humanizeDuration }}
          description: Check that the timer or CronJob still runs, and read its output. If these backups are no longer needed, run 'gyre backup DESTINATION --forget'.
