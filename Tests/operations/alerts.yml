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
        values: 10+0x70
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
  - name: a node with every fault raises each alert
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
