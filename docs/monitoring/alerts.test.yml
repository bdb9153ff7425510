# For `promtool test rules`: each alert fires for the node `sick`, and none for `well`, whose troubles are short or past.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{node="sick", job="regatta"}', values: 0x40 }
      - { series: 'up{node="well", job="regatta"}', values: 1x40 }
      - { series: 'regatta_ready{node="sick"}', values: 0x40 }
      - { series: 'regatta_ready{node="well"}', values: 1x27 0 0 0 1x10 }
      - { series: 'regatta_leases_lost_total{node="sick"}', values: 0x24 1x15 }
      - { series: 'regatta_leases_lost_total{node="well"}', values: 1x40 }
      - { series: 'regatta_certificate_expiry_timestamp_seconds{node="sick"}', values: 18000x40 }
      - { series: 'regatta_certificate_expiry_timestamp_seconds{node="well"}', values: 86400x40 }
      - { series: 'regatta_crl_expiry_timestamp_seconds{node="sick"}', values: 18000x40 }
      - { series: 'regatta_crl_expiry_timestamp_seconds{node="well"}', values: 86400x40 }
      - { series: 'regatta_messages_refused_typed_total{node="sick"}', values: 0x24 3x15 }
      - { series: 'regatta_messages_refused_typed_total{node="well"}', values: 3x40 }
      - { series: 'regatta_ca_expiry_timestamp_seconds{node="sick"}', values: 5000000x40 }
      - { series: 'regatta_ca_expiry_timestamp_seconds{node="well"}', values: 9000000x40 }
      - { series: 'regatta_concerns{node="sick"}', values: 1x40 }
      - { series: 'regatta_concerns{node="well"}', values: 0x40 }
      - { series: 'regatta_cut_pairs{node="sick"}', values: 2x40 }
      - { series: 'regatta_cut_pairs{node="well"}', values: 0x29 2 0x10 }
      - { series: 'regatta_nodes_down_total{node="sick"}', values: 0x24 1x15 }
      - { series: 'regatta_nodes_down_total{node="well"}', values: 1x20 0x19 }
      - { series: 'regatta_handshakes_refused_total{node="sick"}', values: 0+6x40 }
      - { series: 'regatta_handshakes_refused_total{node="well"}', values: 0x24 1x15 }
      - { series: 'regatta_call_errors_total{node="sick", kind="timeout"}', values: 0+60x40 }
      - { series: 'regatta_call_errors_total{node="well", kind="timeout"}', values: 0+1x40 }
      - { series: 'regatta_call_duration_seconds_bucket{node="sick", le="1"}', values: 0+90x40 }
      - { series: 'regatta_call_duration_seconds_bucket{node="well", le="1"}', values: 0+100x40 }
      - { series: 'regatta_call_duration_seconds_bucket{node="sick", le="10"}', values: 0+100x40 }
      - { series: 'regatta_call_duration_seconds_bucket{node="well", le="10"}', values: 0+100x40 }
      - { series: 'regatta_call_duration_seconds_bucket{node="sick", le="+Inf"}', values: 0+100x40 }
      - { series: 'regatta_call_duration_seconds_bucket{node="well", le="+Inf"}', values: 0+100x40 }
      - { series: 'regatta_mailbox_messages_max{node="sick"}', values: 20000x40 }
      - { series: 'regatta_mailbox_messages_max{node="well"}', values: 5x29 20000 5x10 }
      - { series: 'regatta_messages_refused_full_total{node="sick"}', values: 0+9x40 }
      - { series: 'regatta_messages_refused_full_total{node="well"}', values: 0x40 }
      - { series: 'regatta_messages_dropped_full_total{node="sick"}', values: 0x40 }
      - { series: 'regatta_messages_dropped_full_total{node="well"}', values: 0x40 }
      - { series: 'regatta_workers_blocked_total{node="sick"}', values: 0x24 1x15 }
      - { series: 'regatta_workers_blocked_total{node="well"}', values: 1x40 }
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="RegattaNodeDown", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaNotReady", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaLeaseLost", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaCertificateExpiring", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaRevocationListExpiring", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaMessagesUndecodable", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaCaExpiring", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaConcern", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaPartition", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaNodesLost", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaPeersRefused", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaCallsFailing", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaCallsSlow", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaMailboxBacklog", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaMailboxFull", node="sick"}', value: 1 }
          - { labels: '{alertname="RegattaWorkerBlocked", node="sick"}', value: 1 }
