# For `promtool test rules`: see `script/check alerts`.
rule_files: [../../packaging/prometheus/alerts.yml]
tests:
  - name: a healthy node raises no alert
    interval: 1m
    input_series:
      - series: aloft_node_accepting
        values: 1+0x70
      - series: aloft_node_ready
        values: 1+0x70
      - series: aloft_cluster_members{state="down"}
        values: 0+0x70
      - series: aloft_cluster_members{state="up"}
        values: 3+0x70
      - series: aloft_cluster_deaths_borne
        values: 1+0x70
      - series: aloft_log_stalled_seconds
        values: 0+0x70
      - series: aloft_log_sync_seconds_total
        values: 0+1x70
      - series: aloft_log_syncs_total
        values: 0+100x70
      - series: aloft_log_member_lag_entries{member="b"}
        values: 3+0x70
      - series: aloft_log_disk_free_bytes
        values: 1e10+0x70
      - series: aloft_log_snapshot_bytes
        values: 1e6+0x70
      - series: aloft_log_disk_low
        values: 0+0x70
      - series: aloft_log_refused_for_disk_total
        values: 7+0x70
      - series: aloft_session_memory_bytes
        values: 87+0x70
      - series: aloft_topic_history_bytes
        values: 77+0x70
      - series: aloft_session_memory_limit_bytes
        values: 100+0x70
      - series: aloft_session_refused_for_memory_total
        values: 7+0x70
      - series: aloft_certificate_expiry_timestamp_seconds{certificate="node"}
        values: 1e7+0x70
      - series: aloft_connections_refused_total
        values: 7+0x70
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: []
  - name: a node with every fault raises each alert that needs no store
    interval: 1m
    input_series:
      - series: aloft_node_accepting
        values: 0+0x70
      - series: aloft_node_ready
        values: 0+0x70
      - series: aloft_cluster_members{state="down"}
        values: 1+0x70
      - series: aloft_cluster_members{state="up"}
        values: 2+0x70
      - series: aloft_cluster_deaths_borne
        values: 0+0x70
      - series: aloft_log_stalled_seconds
        values: 9+0x70
      - series: aloft_log_sync_seconds_total
        values: 0+20x70
      - series: aloft_log_syncs_total
        values: 0+100x70
      - series: aloft_log_member_lag_entries{member="b"}
        values: 5000+0x70
      - series: aloft_log_disk_free_bytes
        values: 1e7+0x70
      - series: aloft_log_snapshot_bytes
        values: 1e6+0x70
      - series: aloft_log_disk_low
        values: 1+0x70
      - series: aloft_log_refused_for_disk_total
        values: 0+1x70
      - series: aloft_session_memory_bytes
        values: 99+0x70
      - series: aloft_session_memory_limit_bytes
        values: 100+0x70
      - series: aloft_session_refused_for_memory_total
        values: 0+1x70
      - series: aloft_certificate_expiry_timestamp_seconds{certificate="node"}
        values: 1e5+0x70
      - series: aloft_connections_refused_total
        values: 0+1x70
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: "{}", value: 13}]
  - name: a bad link raises alerts that name it
    interval: 1m
    input_series:
      - series: aloft_link_broken{member="faulty"}
        values: 1+0x10
      - series: aloft_link_broken{member="sound"}
        values: 0+0x9 1
      - series: aloft_link_stalls_total{member="faulty"}
        values: 0+0x5 1+0x4
      - series: aloft_link_stalls_total{member="sound"}
        values: 3+0x10
    promql_expr_test:
      - expr: count by (alertname, member) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="AloftLinkBroken",member="faulty"}', value: 1}
          - {labels: '{alertname="AloftLinkStalls",member="faulty"}', value: 1}
  - name: a lasting overload raises alerts that name the queue, and a burst none
    interval: 1m
    input_series:
      - series: aloft_session_requests_shed_total{instance="faulty",queue="topic"}
        values: 0+90x30
      - series: aloft_session_requests_shed_total{instance="sound",queue="storage"}
        values: 0+0x10 900+0x20
      - series: aloft_session_storage_wait_seconds{instance="faulty"}
        values: 2+0x30
      - series: aloft_session_storage_wait_seconds{instance="sound"}
        values: 0+0x10 4 0+0x19
    promql_expr_test:
      - expr: count by (alertname, instance, queue) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="AloftOverloaded",instance="faulty",queue="topic"}', value: 1}
          - {labels: '{alertname="AloftStorageCongested",instance="faulty"}', value: 1}
  - name: entities that keep failing raise alerts, and a failover or a handler's own error none
    interval: 1m
    input_series:
      - series: aloft_entity_alarm_failures_total{instance="faulty"}
        values: 0+1x30
      - series: aloft_entity_alarm_failures_total{instance="sound"}
        values: 0+0x10 9+0x20
      - series: aloft_entity_alarm_delay_seconds{instance="faulty"}
        values: 0+60x30
      - series: aloft_entity_alarm_delay_seconds{instance="sound"}
        values: 0+0x10 90 0+0x19
      - series: aloft_entity_message_failures_total{instance="faulty"}
        values: 0+1x30
      - series: aloft_entity_message_failures_total{instance="sound"}
        values: 0+0x10 9+0x20
      - series: aloft_entity_message_delay_seconds{instance="faulty"}
        values: 0+60x30
      - series: aloft_entity_message_delay_seconds{instance="sound"}
        values: 0+0x10 90 0+0x19
      - series: aloft_entity_calls_total{instance="faulty",outcome="busy"}
        values: 0+90x30
      - series: aloft_entity_calls_total{instance="sound",outcome="thrown"}
        values: 0+90x30
      - series: aloft_entity_calls_total{instance="sound",outcome="uncertain"}
        values: 0+0x10 9+0x20
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="AloftAlarmsFailing",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftAlarmsOverdue",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftEntityCallsFailing",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftMessagesFailing",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftMessagesOverdue",instance="faulty"}', value: 1}
  - name: each fault of a store raises its alert, and a failover or a single database none
    interval: 1m
    input_series:
      - series: aloft_store_slots_loading{instance="faulty"}
        values: 4000+0x30
      - series: aloft_store_slots_loading{instance="sound"}
        values: 0+0x10 4000 0+0x19
      - series: aloft_store_failures_total{instance="faulty"}
        values: 0+9x30
      - series: aloft_store_failures_total{instance="sound"}
        values: 0+0x10 90+0x20
      - series: aloft_store_replicated{instance="faulty"}
        values: 1+0x10 0+0x20
      - series: aloft_store_replicated{instance="sound"}
        values: 0+0x30
      - series: aloft_session_memory_bytes{instance="faulty"}
        values: 70+0x30
      - series: aloft_session_memory_limit_bytes{instance="faulty"}
        values: 100+0x30
      - series: aloft_cluster_members{instance="faulty",state="up"}
        values: 3+0x30
      - series: aloft_store_sessions_held{instance="faulty"}
        values: 9+0x30
      - series: aloft_session_memory_bytes{instance="sound"}
        values: 87+0x30
      - series: aloft_topic_history_bytes{instance="sound"}
        values: 14+0x30
      - series: aloft_session_uncounted_bytes{instance="sound"}
        values: 13+0x30
      - series: aloft_session_memory_limit_bytes{instance="sound"}
        values: 100+0x30
      - series: aloft_cluster_members{instance="sound",state="up"}
        values: 3+0x30
      - series: aloft_store_sessions_held{instance="sound"}
        values: 9+0x30
      - series: aloft_session_memory_bytes{instance="alone"}
        values: 70+0x30
      - series: aloft_session_memory_limit_bytes{instance="alone"}
        values: 100+0x30
      - series: aloft_cluster_members{instance="alone",state="up"}
        values: 1+0x30
      - series: aloft_store_sessions_held{instance="alone"}
        values: 9+0x30
      - series: aloft_session_memory_bytes{instance="embedded"}
        values: 70+0x30
      - series: aloft_session_memory_limit_bytes{instance="embedded"}
        values: 100+0x30
      - series: aloft_cluster_members{instance="embedded",state="up"}
        values: 3+0x30
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="AloftSlotsUnserved",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftStoreFailing",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftStoreNotReplicated",instance="faulty"}', value: 1}
          - {labels: '{alertname="AloftNoRoomForDeath",instance="faulty"}', value: 1}
  - name: a loop that hangs or keeps stalling raises an alert, and two short stalls none
    interval: 1m
    input_series:
      - series: aloft_loop_stalled{instance="hung",loop="1"}
        values: 0+0x10 1+0x20
      - series: aloft_loop_stalls_total{instance="hung",loop="1"}
        values: 0+0x10 1+0x20
      - series: aloft_loop_stalls_total{instance="faulty",loop="0"}
        values: 0+0x16 1 1 2 2 3+0x10
      - series: aloft_loop_stalled{instance="sound",loop="0"}
        values: 0+0x16 1 0 1 0+0x12
      - series: aloft_loop_stalls_total{instance="sound",loop="0"}
        values: 0+0x16 1 1 2+0x12
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="AloftLoopHung",instance="hung"}', value: 1}
          - {labels: '{alertname="AloftLoopStalls",instance="faulty"}', value: 1}
