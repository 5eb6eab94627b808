# Alert rules for Aloft's nodes. OPERATING.md explains the metrics. Add a rule for `up` of the
# job that scrapes them: a node that doesn't answer has no metrics.
groups:
  - name: aloft
    rules:
      - alert: AloftNoMajority
        expr: aloft_node_accepting == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} is cut off from its cluster or its store, and acknowledges
            nothing: its /ready says why.
      - alert: AloftNotReady
        expr: aloft_node_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} isn't ready: its /ready says why.
      - alert: AloftMemberDown
        expr: aloft_cluster_members{state="down"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            A member is down: start it, or replace and forget it.
      - alert: AloftLinkBroken
        expr: aloft_link_broken == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} can't reach {{ $labels.member }}: check the firewalls and the
            MTU between them.
      - alert: AloftLinkStalls
        expr: increase(aloft_link_stalls_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            The link from {{ $labels.member }} to {{ $labels.instance }} carried no data, and was
            replaced.
      - alert: AloftLoopHung
        expr: aloft_loop_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Event loop {{ $labels.loop }} of {{ $labels.instance }} has been stalled at every scrape
            for a minute: its log names the call.
      - alert: AloftLoopStalls
        expr: increase(aloft_loop_stalls_total[15m]) > 2.5
        labels: {severity: warning}
        annotations:
          summary: >-
            Event loop {{ $labels.loop }} of {{ $labels.instance }} stalls again and again: its log
            names the calls, and says if it lacked a processor.
      - alert: AloftNoVoterToSpare
        expr: >-
          aloft_cluster_deaths_borne == 0
          and on (job, instance) aloft_cluster_members{state="up"} > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The death of one more node can stop the cluster: add a node.
      - alert: AloftDiskStalled
        expr: aloft_log_stalled_seconds > 5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The disk or the store of {{ $labels.instance }} finishes no write.
      - alert: AloftSyncsSlow
        expr: rate(aloft_log_sync_seconds_total[5m]) / rate(aloft_log_syncs_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Syncs of {{ $labels.instance }} take more than 100 ms.
      - alert: AloftMemberLags
        expr: aloft_log_member_lag_entries > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.member }} doesn't keep up with the log.
      - alert: AloftDiskFilling
        expr: aloft_log_disk_free_bytes < 2 * aloft_log_snapshot_bytes + 512 * 1024 * 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} will soon have no room for a snapshot.
      - alert: AloftDiskFull
        expr: aloft_log_disk_low == 1 or increase(aloft_log_refused_for_disk_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} refuses writes for lack of disk space.
      - alert: AloftOverloaded
        expr: rate(aloft_session_requests_shed_total[2m]) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} refuses requests, because its {{ $labels.queue }} queue is too long.
      - alert: AloftStorageCongested
        expr: avg_over_time(aloft_session_storage_wait_seconds[2m]) > 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            Writes at {{ $labels.instance }} wait {{ $value | humanizeDuration }} for the storage.
      - alert: AloftAlarmsFailing
        expr: increase(aloft_entity_alarm_failures_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Alarms of entities keep failing at {{ $labels.instance }}. Their kind's onFailure gets the reasons.
      - alert: AloftAlarmsOverdue
        expr: aloft_entity_alarm_delay_seconds > 60
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            An entity's alarm at {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}.
      - alert: AloftMessagesFailing
        expr: increase(aloft_entity_message_failures_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Messages to entities keep failing at {{ $labels.instance }}. Their kind's onFailure gets the reasons.
      - alert: AloftMessagesOverdue
        expr: aloft_entity_message_delay_seconds > 60
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            A message in an outbox at {{ $labels.instance }} has been due for {{ $value | humanizeDuration }}.
      - alert: AloftEntityCallsFailing
        expr: rate(aloft_entity_calls_total{outcome=~"busy|unavailable|uncertain|unsaved"}[2m]) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            Calls to entities from {{ $labels.instance }} end as {{ $labels.outcome }}.
      - alert: AloftMemoryFilling
        # The histories of topics take what is free, and give way. Older nodes lack some metrics.
        expr: >-
          (aloft_session_memory_bytes - aloft_topic_history_bytes - aloft_session_uncounted_bytes
          or aloft_session_memory_bytes - aloft_topic_history_bytes or aloft_session_memory_bytes)
          > 0.8 * aloft_session_memory_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Sessions use more than 80 % of the memory limit of {{ $labels.instance }}.
      - alert: AloftMemoryFull
        expr: increase(aloft_session_refused_for_memory_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} refuses writes because of its memory limit.
      - alert: AloftCertificateExpires
        expr: aloft_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than 14
            days left.
      - alert: AloftConnectionsRefused
        expr: increase(aloft_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} has reached its limit of connections or descriptors.
      - alert: AloftSlotsUnserved
        expr: aloft_store_slots_loading > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} can't load {{ $value }} slots, so their sessions aren't served:
            its /ready says why.
      - alert: AloftStoreFailing
        expr: increase(aloft_store_failures_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Calls of {{ $labels.instance }} to the database keep failing: its log says why.
      - alert: AloftStoreNotReplicated
        expr: aloft_store_replicated == 0 and max_over_time(aloft_store_replicated[1d]) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The database has lost its synchronous standby, so {{ $labels.instance }} refuses writes
            to replicated sessions.
      - alert: AloftNoRoomForDeath
        expr: >-
          (aloft_session_memory_bytes - aloft_topic_history_bytes - aloft_session_uncounted_bytes
          or aloft_session_memory_bytes - aloft_topic_history_bytes or aloft_session_memory_bytes)
          / aloft_session_memory_limit_bytes
          > on (job, instance) (1 - 1 / (aloft_cluster_members{state="up"} > 1))
          and on (job, instance) aloft_store_sessions_held
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            With its part of a dead node's sessions, {{ $labels.instance }} would exceed its memory
            limit: add a node.
