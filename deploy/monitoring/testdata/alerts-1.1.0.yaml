# Alerts for Prometheus. The runbook of each is the section of its name in docs/alerts.md.
# Rates are those of 5 minutes: scrape at least once a minute.
groups:
  - name: tiergate
    rules:
      # Without brokers tiergate keeps the last broker list, so the number of nodes shows only a start
      # without brokers. The range and `for` are 5 minutes together.
      - alert: TiergateNoBrokers
        expr: >-
          tiergate_upstream_nodes == 0
          or (sum without (result) (rate(tiergate_upstream_broker_list_requests_total{result="failed"}[3m])) > 0
          unless sum without (result) (rate(tiergate_upstream_broker_list_requests_total{result="ok"}[3m])) > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read the broker list of its cluster"
          runbook: docs/alerts.md#tiergatenobrokers
      - alert: TiergateBrokerMissing
        expr: tiergate_upstream_missing_nodes > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers are down or were removed, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergatebrokermissing
      # The range is shorter than `for`: a broker that restarts is no reason for an alert.
      - alert: TiergateBrokerUnreachable
        expr: rate(tiergate_upstream_node_dial_failures_total[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot connect to node {{ $labels.node }}"
          runbook: docs/alerts.md#tiergatebrokerunreachable
      - alert: TiergateSessionFaults
        expr: >-
          sum by (instance, reason) (rate(tiergate_sessions_ended_total{reason=~"local_shortage|frame_too_large|held_too_large|buffer_full|displaced|no_progress|lookup_timeout|lookup_throttled|malformed|out_of_order|unrewritable"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} closes sessions: {{ $labels.reason }}"
          runbook: docs/alerts.md#tiergatesessionfaults
      - alert: TiergatePanic
        expr: increase(tiergate_sessions_ended_total{reason="panic"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has closed a session because of a defect of tiergate"
          runbook: docs/alerts.md#tiergatepanic
      - alert: TiergateSessionsStalled
        expr: sum by (instance, side) (tiergate_long_stalled_sessions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sessions of {{ $labels.instance }} have a {{ $labels.side }} that does not read"
          runbook: docs/alerts.md#tiergatesessionsstalled
      - alert: TiergateSessionsNearLimit
        expr: sum by (instance) (tiergate_sessions) / on (instance) (tiergate_sessions_limit > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its possible sessions"
          runbook: docs/alerts.md#tiergatesessionsnearlimit
      - alert: TiergateConnectionsRefused
        expr: sum by (instance, reason) (rate(tiergate_connections_refused_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections: {{ $labels.reason }}"
          runbook: docs/alerts.md#tiergateconnectionsrefused
      - alert: TiergateMemoryFull
        expr: rate(tiergate_memory_waits_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lets large frames wait for memory"
          runbook: docs/alerts.md#tiergatememoryfull
      - alert: TiergateSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(tiergate_added_latency_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} adds {{ $value | humanizeDuration }} to one of a hundred requests or responses"
          runbook: docs/alerts.md#tiergateslow
      - alert: TiergateNoCPU
        expr: histogram_quantile(0.9, sum by (instance, le) (rate(tiergate_loop_lag_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Event loops of {{ $labels.instance }} start work {{ $value | humanizeDuration }} late"
          runbook: docs/alerts.md#tiergatenocpu
      - alert: TiergateUnboundPorts
        expr: tiergate_unbound_ports > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not listen on {{ $value }} of its ports"
          runbook: docs/alerts.md#tiergateunboundports
      - alert: TiergateUnmappedNodes
        expr: increase(tiergate_unmapped_nodes_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Listener {{ $labels.listener }} of {{ $labels.instance }} has no address for a broker"
          runbook: docs/alerts.md#tiergateunmappednodes
      - alert: TiergatePendingUploadUnknown
        expr: sum by (instance, outcome) (increase(tiergate_pending_upload_partitions_total{outcome=~"none_unknown_.*"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns -1 for -6 because it lacks knowledge: {{ $labels.outcome }}"
          runbook: docs/alerts.md#tiergatependinguploadunknown
      - alert: TiergateMetadataTopicUnread
        expr: tiergate_upstream_tiered_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not read __remote_log_metadata to its end"
          runbook: docs/alerts.md#tiergatemetadatatopicunread
      # The range bridges the moment between two pauses. A single pause of 5 minutes does not fire.
      - alert: TiergateLoginRefused
        expr: max_over_time(tiergate_upstream_login_paused[2m]) > 0
        for: 8m
        labels: {severity: warning}
        annotations:
          summary: "The secret of {{ $labels.instance }} is refused, so it has paused its logins"
          runbook: docs/alerts.md#tiergateloginrefused
      - alert: TiergateReloadFailed
        expr: tiergate_config_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last reload or upgrade of {{ $labels.instance }} failed"
          runbook: docs/alerts.md#tiergatereloadfailed
      - alert: TiergateCertificateExpires
        expr: tiergate_certificate_expiry_timestamp_seconds - time() < 14 * 86400 > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/alerts.md#tiergatecertificateexpires
      - alert: TiergateCertificateExpired
        expr: tiergate_certificate_expiry_timestamp_seconds - time() <= 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} has expired"
          runbook: docs/alerts.md#tiergatecertificateexpired
      - alert: TiergateTLSReloadFailed
        expr: increase(tiergate_tls_reloads_total{result="failed"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its changed TLS files"
          runbook: docs/alerts.md#tiergatetlsreloadfailed
      - alert: TiergateLogLinesDropped
        expr: increase(tiergate_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped log lines"
          runbook: docs/alerts.md#tiergateloglinesdropped
      # Leaders that do not know what is uploaded are counted here too, but have the next alert.
      - alert: TiergateUploadsUnread
        expr: >-
          tiergate_monitor_partitions_without_offsets > 0
          unless tiergate_monitor_partitions_without_offsets == ignoring (reason) tiergate_monitor_partitions_unknown{reason="leader_unaware"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} has no offsets of {{ $value }} partitions"
          runbook: docs/alerts.md#tiergateuploadsunread
      # After a restart, a leader does not know for about 30 seconds.
      - alert: TiergateUploadsUnknown
        expr: tiergate_monitor_partitions_unknown{reason="leader_unaware"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Leaders of {{ $value }} partitions do not know what is uploaded, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergateuploadsunknown
      - alert: TiergateMonitorWatchesNothing
        expr: tiergate_monitor_partitions == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} watches no partition"
          runbook: docs/alerts.md#tiergatemonitorwatchesnothing
      # The next two alerts cannot fire for a topic without an overdue time. Missing offsets and the limit of
      # partitions are causes too, but have their own alerts.
      - alert: TiergateOverdueUnknown
        expr: >-
          tiergate_monitor_topic_partitions_unknown == 0
          unless tiergate_monitor_topic_upload_overdue_seconds
          unless ignoring (topic) tiergate_monitor_partitions_over_limit > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot tell whether uploads of {{ $labels.topic }} are overdue"
          runbook: docs/alerts.md#tiergateoverdueunknown
      - alert: TiergateUploadsStuck
        expr: tiergate_monitor_topic_upload_overdue_seconds > 15 * 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A closed segment of {{ $labels.topic }} has been due for upload for {{ $value | humanizeDuration }}"
          runbook: docs/alerts.md#tiergateuploadsstuck
      # After 2 minutes, the status page, the log and `tiergate offsets --watch` call a partition overdue too.
      - alert: TiergateUploadsBehind
        expr: tiergate_monitor_topic_upload_overdue_seconds > 2 * 60 and deriv(tiergate_monitor_topic_upload_overdue_seconds[30m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Uploads of {{ $labels.topic }} are {{ $value | humanizeDuration }} behind, and do not catch up"
          runbook: docs/alerts.md#tiergateuploadsbehind
      - alert: TiergateDiskFilling
        expr: tiergate_monitor_log_dir_usable_bytes and predict_linear(tiergate_monitor_log_dir_usable_bytes[30m], 240 * 60) <= 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.dir }} of node {{ $labels.node }} has {{ $value | humanize1024 }}B left, and will be full within 4 hours"
          runbook: docs/alerts.md#tiergatediskfilling
      # Brokers check the retention every 5 minutes.
      - alert: TiergateLocalRetentionOverdue
        expr: tiergate_monitor_topic_local_retention_overdue_seconds > 30 * 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Uploaded segments of {{ $labels.topic }} have stayed on the disk for {{ $value | humanizeDuration }} beyond the local retention"
          runbook: docs/alerts.md#tiergatelocalretentionoverdue
      - alert: TiergateUploadsOverLimit
        expr: tiergate_monitor_partitions_over_limit > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} leaves out {{ $value }} partitions"
          runbook: docs/alerts.md#tiergateuploadsoverlimit
      - alert: TiergateTopicsHidden
        expr: tiergate_monitor_topics_hidden > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} may not describe {{ $value }} topics"
          runbook: docs/alerts.md#tiergatetopicshidden
      # After a leader change, a healthy replica can be suspect for about a minute.
      - alert: TiergateReplicaDamaged
        expr: sum without (state) (tiergate_monitor_replicas{state=~"damaged|suspect"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas would delete remote data as leaders, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergatereplicadamaged
      # The reason can change, and a series can be absent between two attempts of the follower.
      - alert: TiergateReplicaHeldBack
        expr: max without (reason) (max_over_time(tiergate_replicas_held_back[1m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps the replica of {{ $labels.topic }}-{{ $labels.partition }} on node {{ $labels.replica }} out of the ISR"
          runbook: docs/alerts.md#tiergatereplicaheldback
