# Alerts for Prometheus. In its configuration:  rule_files: [/etc/prometheus/gyre-alerts.yaml]
# critical: clients notice already, or soon will. warning: somebody should look today.
groups:
  - name: gyre
    rules:
      - alert: GyreAbsent
        expr: absent(gyre_build_info)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Prometheus sees no node of Gyre
          description: All nodes are down, none was started with --http, or the scrape configuration names other addresses.

      - alert: GyreQuorumMissed
        expr: rate(gyre_unavailable_total[5m]) + rate(gyre_writes_unknown_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reaches too few replicas for some requests"
          description: Clients are refused, or do not know what became of a write. Run gyre status and start the nodes that it names.

      - alert: GyreDiskFull
        expr: rate(gyre_disk_full_refusals_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes because disks are full"
          description: gyre status names the full disks. Delete or consume data, make room on them, or add a node.

      - alert: GyreHintsRefused
        expr: rate(gyre_hints_refused_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} keeps no more hints"
          description: The hints for a node that is away have reached --hints bytes, and writes need that node now. Start it, or replace it.

      - alert: GyreNodeDown
        expr: max by (job) (gyre_members{state="down"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} are down"
          description: Writes go on, with hints for what the nodes miss. gyre status names them and the command that helps.

      - alert: GyreNodeLags
        expr: max by (job, target) (gyre_replication_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.target }} has not had all writes for {{ $value | humanizeDuration }}"
          description: Hints wait for a node that is down or does not take them. If it is up, look at the logs of both sides.

      - alert: GyreDiskFillsUp
        expr: gyre_disk_free_bytes < 0.15 * gyre_disk_size_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left"
          description: With only the reserve left (up to 328 MiB), writes that add data are refused. Make room or add a node. Replicas fill up together.

      - alert: GyreDiskDamaged
        expr: increase(gyre_corrupt_records_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found corrupt records on its disk"
          description: They are fetched from other replicas. If it goes on, replace the disk.

      - alert: GyreDiskSlow
        expr: rate(gyre_storage_stalls_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} waits for its disk"
          description: Commits take 100 ms or longer, because compaction or the disk holds them up.

      - alert: GyreLoopLate
        expr: gyre_event_loop_delay_seconds > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers late by {{ $value | humanizeDuration }}"
          description: The machine is too busy for the node.

      - alert: GyreSiblingsPileUp
        expr: histogram_quantile(0.99, rate(gyre_siblings_bucket[5m])) > 8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Clients of {{ $labels.instance }} leave many values under one key
          description: Somebody puts without reading first. A put with the context of a read replaces what the read showed.

      - alert: GyreFiltersUseless
        expr: rate(gyre_bloom_false_positives_total[1h]) > 0.05 * rate(gyre_bloom_checks_total[1h])
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reads more blocks than it needs"
          description: More than one in twenty Bloom filter answers is wrong.

      - alert: GyreTransactionStuck
        expr: increase(gyre_transactions_bypassed_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a transaction that stays undecided"
          description: Plain reads and writes have stopped waiting for it. gyre status names the nodes to start.

      # A node without encryption says 0.
      - alert: GyreCertificateRenewalDue
        expr: (gyre_certificate_renewal_due_timestamp_seconds > 0) < time()
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }}, or its CA, should have been renewed
          description: Less than a quarter of its lifetime is left, and less than 14 days. gyre status names it and the command that renews it.

      - alert: GyreCertificateExpiring
        expr: gyre_certificate_expiry_timestamp_seconds - time() < 3600 and (gyre_certificate_renewal_due_timestamp_seconds > 0) < time()
        labels: { severity: critical }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within an hour
          description: Then neither clients nor other nodes can connect to it. Renew it; the node takes the new files without a restart.

      - alert: GyreCertificateUnusable
        expr: gyre_certificate_renewals_failed > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate files"
          description: It goes on with the former ones, and would not start again. Its log says what is wrong with the files.

      - alert: GyreRegionBehind
        expr: max by (job, region) (gyre_region_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Region {{ $labels.region }} is more than a minute behind
          description: What it lacks would be lost with the region that took the writes. gyre region list there says why.

      - alert: GyreRegionDisconnected
        expr: min by (job, region) (gyre_region_connected) < 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Nodes of region {{ $labels.region }} cannot be reached
          description: No region frees the space of deleted and expired keys meanwhile. Mend the link, or remove the node or the region.
