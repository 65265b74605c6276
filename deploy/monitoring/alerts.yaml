# Alerts for Prometheus. The runbook of each is the section of its name in docs/alerts.md.
# Rates are those of 5 minutes: scrape at least once a minute.
#
# A series is absent while tiergate is away, and while its value is unknown. That must not resolve an alert. So the
# rules read a gauge as `x or min_over_time(x[RANGE])`: its value, or else its best recent one. RANGE is the rule's
# `for`, so that a gap prolongs only a fault that has lasted long enough to fire. keep_firing_for and last_over_time
# are not used, because older versions of Prometheus would refuse the whole file.
groups:
  - name: tiergate
    rules:
      # An alert for a target ends when the target is scraped again, or is removed. An alert for a job says that its last
      # tiergate has been removed: it ends after an hour, unless the job's new targets are all down. ALERTS remembers
      # tiergate for longer than the range. `for` is shorter than the gap that the other rules bridge.
      - alert: TiergateDown
        expr: >-
          up == 0 and on (job, instance) (
            max_over_time(tiergate_build_info[1h])
            or max_over_time(ALERTS{alertname="TiergateDown"}[1h])
            or up{job=~"tiergate(-admin|-monitor)?"})
          or on (job, namespace) (
            (max by (job, namespace) (max_over_time(tiergate_build_info[1h]) unless on (instance) tiergate_build_info)
              or max by (job, namespace) (up) == 0 and on (job, namespace) max_over_time(ALERTS{alertname="TiergateDown", instance=""}[1h]))
            unless on (job, namespace) tiergate_build_info)
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.instance }}Prometheus cannot scrape {{ . }}{{ else }}The job {{ $labels.job }} has no tiergate any more{{ end }}"
          runbook: docs/alerts.md#tiergatedown
      # Without brokers tiergate keeps the last broker list, so the number of nodes shows only a start
      # without brokers. The first range and `for` are 5 minutes together, and the second range bridges gaps.
      - alert: TiergateNoBrokers
        expr: >-
          tiergate_upstream_nodes == 0
          or (sum without (result) (rate(tiergate_upstream_broker_list_requests_total{result="failed"}[3m])) > 0
          unless sum without (result) (rate(tiergate_upstream_broker_list_requests_total{result="ok"}[3m])) > 0)
          or (sum without (result) (rate(tiergate_upstream_broker_list_requests_total{result="failed"}[5m])) > 0
          unless sum without (result) (rate(tiergate_upstream_broker_list_requests_total{result="ok"}[5m])) > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read the broker list of its cluster"
          runbook: docs/alerts.md#tiergatenobrokers
      - alert: TiergateBrokerMissing
        expr: (tiergate_upstream_missing_nodes or min_over_time(tiergate_upstream_missing_nodes[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers are down or were removed, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergatebrokermissing
      # The range is shorter than `for`: a broker that restarts is no reason for an alert. In a gap, the rate
      # of some minutes ago counts.
      - alert: TiergateBrokerUnreachable
        expr: >-
          rate(tiergate_upstream_node_dial_failures_total[2m]) > 0
          or (rate(tiergate_upstream_node_dial_failures_total[2m] offset 4m) > 0 unless rate(tiergate_upstream_node_dial_failures_total[2m]))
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
        expr: sum by (instance, side) (tiergate_long_stalled_sessions or min_over_time(tiergate_long_stalled_sessions[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sessions of {{ $labels.instance }} have a {{ $labels.side }} that does not read"
          runbook: docs/alerts.md#tiergatesessionsstalled
      - alert: TiergateSessionsNearLimit
        expr: >-
          sum by (instance) (tiergate_sessions or min_over_time(tiergate_sessions[5m]))
          / max by (instance) ((tiergate_sessions_limit or max_over_time(tiergate_sessions_limit[5m])) > 0) > 0.8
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
        expr: (tiergate_unbound_ports or min_over_time(tiergate_unbound_ports[5m])) > 0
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
          summary: "{{ $labels.instance }} cannot compute -6, and returns an error: {{ $labels.outcome }}"
          runbook: docs/alerts.md#tiergatependinguploadunknown
      - alert: TiergateMetadataTopicUnread
        expr: (tiergate_upstream_tiered_ready or max_over_time(tiergate_upstream_tiered_ready[5m])) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not read __remote_log_metadata to its end"
          runbook: docs/alerts.md#tiergatemetadatatopicunread
      # The range bridges the moment between two pauses. A single pause of 5 minutes does not fire.
      - alert: TiergateLoginRefused
        expr: (max_over_time(tiergate_upstream_login_paused[2m]) or min_over_time(tiergate_upstream_login_paused[8m])) > 0
        for: 8m
        labels: {severity: warning}
        annotations:
          summary: "The secret of {{ $labels.instance }} is refused, so it has paused its logins"
          runbook: docs/alerts.md#tiergateloginrefused
      - alert: TiergateAddressLent
        expr: >-
          (tiergate_upstream_address_acls{state=~"serving|refusing|restart_refuses"}
            or min_over_time(tiergate_upstream_address_acls{state=~"serving|refusing|restart_refuses"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            An ACL allows the address of {{ $labels.instance }}.
            {{ if eq $labels.state "refusing" }}Clients from other hosts are refused, also after a restart
            {{- else if eq $labels.state "restart_refuses" }}A restart will refuse clients from other hosts that are served now
            {{- else }}The ACL applies to clients from every host, also after a restart{{ end }}
          runbook: docs/alerts.md#tiergateaddresslent
      - alert: TiergateReloadFailed
        expr: (tiergate_config_last_reload_successful or max_over_time(tiergate_config_last_reload_successful[5m])) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last reload or upgrade of {{ $labels.instance }} failed"
          runbook: docs/alerts.md#tiergatereloadfailed
      - alert: TiergateCertificateExpires
        expr: >-
          (tiergate_certificate_expiry_timestamp_seconds or max_over_time(tiergate_certificate_expiry_timestamp_seconds[5m]))
          - time() < 14 * 86400 > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/alerts.md#tiergatecertificateexpires
      - alert: TiergateCertificateExpired
        expr: >-
          (tiergate_certificate_expiry_timestamp_seconds or max_over_time(tiergate_certificate_expiry_timestamp_seconds[5m]))
          - time() <= 0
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
          (tiergate_monitor_partitions_without_offsets or min_over_time(tiergate_monitor_partitions_without_offsets[10m])) > 0
          unless (tiergate_monitor_partitions_without_offsets or min_over_time(tiergate_monitor_partitions_without_offsets[10m]))
            == ignoring (reason) (tiergate_monitor_partitions_unknown{reason="leader_unaware"}
            or min_over_time(tiergate_monitor_partitions_unknown{reason="leader_unaware"}[10m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} has no offsets of {{ $value }} partitions"
          runbook: docs/alerts.md#tiergateuploadsunread
      # After a restart, a leader does not know for about 30 seconds. While it does not respond, its partitions
      # count for no_offsets, and the median of the last minutes takes the place of the value.
      - alert: TiergateUploadsUnknown
        expr: >-
          tiergate_monitor_partitions_unknown{reason="leader_unaware"} > 0
          or (quantile_over_time(0.5, tiergate_monitor_partitions_unknown{reason="leader_unaware"}[20m]) > 0
            and max_over_time(tiergate_monitor_partitions_unknown{reason="leader_unaware"}[10m]) > 0
            unless ignoring (reason) tiergate_monitor_partitions_unknown{reason="no_offsets"} == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Leaders of {{ $value }} partitions do not know what is uploaded, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergateuploadsunknown
      - alert: TiergateMonitorWatchesNothing
        expr: (tiergate_monitor_partitions or max_over_time(tiergate_monitor_partitions[10m])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} watches no partition"
          runbook: docs/alerts.md#tiergatemonitorwatchesnothing
      # The next two alerts cannot fire for a topic without an overdue time. Missing offsets and the limit of
      # partitions are causes too, but have their own alerts.
      - alert: TiergateOverdueUnknown
        expr: >-
          min_over_time(tiergate_monitor_topic_partitions_unknown[5m]) == 0
          unless max_over_time(tiergate_monitor_topic_upload_overdue_seconds[5m])
          unless ignoring (topic) max_over_time(tiergate_monitor_partitions_over_limit[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot tell whether uploads of {{ $labels.topic }} are overdue"
          runbook: docs/alerts.md#tiergateoverdueunknown
      # After a restart of tiergate, the overdue time can begin again at 2 minutes. So a topic that was stuck, also
      # according to a pod that has been replaced, is stuck for as long as it stays overdue.
      - alert: TiergateUploadsStuck
        expr: >-
          tiergate_monitor_topic_upload_overdue_seconds > 15 * 60
          or (max_over_time(tiergate_monitor_topic_upload_overdue_seconds[25m])
            and min_over_time(tiergate_monitor_topic_upload_overdue_seconds[10m]) > 2 * 60
            and ignoring (instance, pod) max_over_time(tiergate_monitor_topic_upload_overdue_seconds[25m]) > 15 * 60)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A closed segment of {{ $labels.topic }} has been due for upload for at least {{ $value | humanizeDuration }}"
          runbook: docs/alerts.md#tiergateuploadsstuck
          # These are no labels, because an alert is resolved if one of its labels changes. In a gap, they have the
          # values of the last minutes.
          cause: &cause >-
            {{- $of := printf "{job=%q,instance=%q,cluster=%q,topic=%q}" $labels.job $labels.instance $labels.cluster $labels.topic }}
            {{- $causes := print "tiergate_monitor_topic_partitions_overdue" $of }}
            {{- range $i, $c := printf "%s or on () max_over_time(%[1]s[10m])" $causes | query | sortByLabel "cause" }}
            {{- if $i }}, {{ end }}{{ or $c.Labels.cause "unknown" }}
            {{- else }}unknown{{ end }}
          # With `series: topic`, no series has both the topic and the leader, so these are all leaders with the same causes.
          leader: &leader >-
            {{- $all := printf "job=%q,instance=%q,cluster=%q" $labels.job $labels.instance $labels.cluster }}
            {{- $of := printf "{%s,topic=%q}" $all $labels.topic }}
            {{- $late := print "tiergate_monitor_overdue_partition_info" $of }}
            {{- range $i, $l := printf "count by (leader) (%s or on () max_over_time(%[1]s[10m]))" $late | query | sortByLabel "leader" }}
            {{- if $i }}, {{ end }}{{ $l.Labels.leader }}
            {{- else }}
            {{- $leaders := printf "max_over_time(tiergate_monitor_leader_partitions_overdue{%s}[10m])" $all }}
            {{- $causes := printf "max_over_time(tiergate_monitor_topic_partitions_overdue%s[10m])" $of }}
            {{- range $i, $l := printf "count by (leader) (%s and on (cause) %s)" $leaders $causes | query | sortByLabel "leader" }}
            {{- if $i }} or {{ end }}{{ $l.Labels.leader }}
            {{- else }}unknown{{ end }}{{ end }}
          next_step: &next_step >-
            {{- $of := printf "{job=%q,instance=%q,cluster=%q,topic=%q}" $labels.job $labels.instance $labels.cluster $labels.topic }}
            {{- $causes := print "tiergate_monitor_topic_partitions_overdue" $of }}
            {{- range $i, $c := printf "%s or on () max_over_time(%[1]s[10m]) or on () vector(1)" $causes | query | sortByLabel "cause" }}
            {{- if $i }} {{ end }}
            {{- if eq $c.Labels.cause "copies_fail" -}}
            Search the leader's log for "Error occurred while copying log segments", and repair the access to remote storage.
            {{- else if eq $c.Labels.cause "copy_hangs" -}}
            Move the partition's leader to an intact replica, with the command that tiergate offsets --check prints. If it has no other replica, restart the leader.
            {{- else if eq $c.Labels.cause "open_transaction" -}}
            Restart the producer, or wait for the transaction to time out. Abort only a transaction that kafka-transactions.sh find-hanging lists.
            {{- else if eq $c.Labels.cause "below_min_isr" -}}
            Bring the missing replicas back into the ISR.
            {{- else if eq $c.Labels.cause "too_slow" -}}
            Raise remote.log.manager.copy.max.bytes.per.second on the leader. If it has no such quota, remote storage is too slow.
            {{- else -}}
            Look for errors and for other copies that hang on the leader. Check that __remote_log_metadata has enough replicas in sync, and that tiergate may read it.
            {{- end }}{{ end }}
      # After 2 minutes, the status page, the log and `tiergate offsets` call a partition overdue too.
      # The overdue time of a partition that catches up is 0.
      - alert: TiergateUploadsBehind
        expr: >-
          (tiergate_monitor_topic_upload_overdue_seconds or min_over_time(tiergate_monitor_topic_upload_overdue_seconds[10m])) > 2 * 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Uploads of {{ $labels.topic }} are at least {{ $value | humanizeDuration }} behind, and do not catch up"
          runbook: docs/alerts.md#tiergateuploadsbehind
          cause: *cause
          leader: *leader
          next_step: *next_step
      # Catching up is an estimate, which keeps the two alerts above quiet. This one shows if that lasts. A partition can be
      # unknown or overdue for a moment in between, which must not begin the hour again.
      - alert: TiergateUploadsCatchingUp
        expr: max_over_time(tiergate_monitor_partition_states{state="catching_up"}[5m]) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "Uploads have been catching up for an hour, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergateuploadscatchingup
      # If many partitions roll their segments together, a healthy disk fills for a while, and is then freed at once. So
      # the disk must also be 60 % full by the end of `for`. Up to 90 %, a level is normal if the disk has reached it in each
      # of two earlier periods, of which the older one may lack samples.
      - alert: TiergateDiskFilling
        expr: >-
          (tiergate_monitor_log_dir_usable_bytes or min_over_time(tiergate_monitor_log_dir_usable_bytes[10m]))
          and predict_linear(tiergate_monitor_log_dir_usable_bytes[30m], 240 * 60) <= 0
          and predict_linear(tiergate_monitor_log_dir_usable_bytes[30m], 15 * 60) < 0.4 * max_over_time(tiergate_monitor_log_dir_total_bytes[10m])
          unless (predict_linear(tiergate_monitor_log_dir_usable_bytes[30m], 15 * 60) >= max_over_time(tiergate_monitor_log_dir_total_bytes[10m]) / 10
            and min_over_time(tiergate_monitor_log_dir_usable_bytes[10m]) >= min_over_time(tiergate_monitor_log_dir_usable_bytes[3h] offset 1h)
            unless min_over_time(tiergate_monitor_log_dir_usable_bytes[10m]) < min_over_time(tiergate_monitor_log_dir_usable_bytes[3h] offset 4h))
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.dir }} of node {{ $labels.node }} has {{ $value | humanize1024 }}B left, and will be full within 4 hours"
          runbook: docs/alerts.md#tiergatediskfilling
      # The status page, the log and `tiergate offsets` have the same threshold.
      - alert: TiergateDiskNearlyFull
        expr: >-
          (tiergate_monitor_log_dir_usable_bytes or max_over_time(tiergate_monitor_log_dir_usable_bytes[10m]))
          < (tiergate_monitor_log_dir_total_bytes or min_over_time(tiergate_monitor_log_dir_total_bytes[10m])) / 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.dir }} of node {{ $labels.node }} has {{ $value | humanize1024 }}B left, which is less than a tenth of its disk"
          runbook: docs/alerts.md#tiergatedisknearlyfull
      # Brokers check the retention every 5 minutes. After a restart of tiergate, the time begins again at 0. So an
      # earlier time counts for as long as the new one is about as long as the process has been running.
      - alert: TiergateLocalRetentionOverdue
        expr: >-
          (tiergate_monitor_topic_local_retention_overdue_seconds or min_over_time(tiergate_monitor_topic_local_retention_overdue_seconds[10m])) > 30 * 60
          or (max_over_time(tiergate_monitor_topic_local_retention_overdue_seconds[45m]) > 30 * 60
            and max_over_time(tiergate_monitor_topic_local_retention_overdue_seconds[5m]) + 3 * 60
            > on (job, instance) group_left () time() - max by (job, instance) (max_over_time(process_start_time_seconds[5m])))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Uploaded segments of {{ $labels.topic }} have stayed on the disk for {{ $value | humanizeDuration }} beyond the local retention"
          runbook: docs/alerts.md#tiergatelocalretentionoverdue
      - alert: TiergateUploadsOverLimit
        expr: (tiergate_monitor_partitions_over_limit or min_over_time(tiergate_monitor_partitions_over_limit[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} leaves out {{ $value }} partitions"
          runbook: docs/alerts.md#tiergateuploadsoverlimit
      - alert: TiergateTopicsHidden
        expr: (tiergate_monitor_topics_hidden or min_over_time(tiergate_monitor_topics_hidden[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The upload monitor of {{ $labels.instance }} may not describe {{ $value }} topics"
          runbook: docs/alerts.md#tiergatetopicshidden
      # After a leader change, a healthy replica can be suspect for about a minute.
      - alert: TiergateReplicaDamaged
        expr: >-
          sum without (state) (tiergate_monitor_replicas{state=~"damaged|suspect"}
          or min_over_time(tiergate_monitor_replicas{state=~"damaged|suspect"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas would delete remote data as leaders, according to {{ $labels.instance }}"
          runbook: docs/alerts.md#tiergatereplicadamaged
      # The reason can change, and a series can be absent between two attempts of the follower. It is also absent if all
      # is well, so an older value counts only while tiergate is away.
      - alert: TiergateReplicaHeldBack
        expr: >-
          max without (reason) (max_over_time(tiergate_replicas_held_back[1m])
          or max_over_time(tiergate_replicas_held_back[1m] offset 4m) and on (job, instance) up == 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps the replica of {{ $labels.topic }}-{{ $labels.partition }} on node {{ $labels.replica }} out of the ISR"
          runbook: docs/alerts.md#tiergatereplicaheldback
