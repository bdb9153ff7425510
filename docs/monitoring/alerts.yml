# Alert rules for Prometheus. Add this file to `rule_files`, and scrape the nodes in a job called `regatta`.
groups:
  - name: regatta
    rules:
      - alert: RegattaNodeDown
        expr: up{job="regatta"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes"
          description: "Check that the program runs, and that its setting `http` is this address."

      - alert: RegattaNotReady
        expr: regatta_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} is not ready"
          description: "Its path /ready gives the reasons."

      - alert: RegattaLeaseLost
        expr: increase(regatta_leases_lost_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} has lost a confirmed name in the last 15 minutes"
          description: "The node did not reach a majority, or its roster, for a whole lease. With a roster, it may instead have stood aside because it cannot reach other members, found that the roster no longer lists the name, or shut down while it held the name. Its log tells which name."

      - alert: RegattaCertificateExpiring
        expr: regatta_certificate_expiry_timestamp_seconds - time() < 6 * 3600
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.node }} expires within six hours"
          description: "The node is disconnected when it does. Check the renewal with `regatta ca status`."

      - alert: RegattaRevocationListExpiring
        expr: regatta_crl_expiry_timestamp_seconds - time() < 6 * 3600
        labels: { severity: critical }
        annotations:
          summary: "A revocation list of {{ $labels.node }} expires within six hours"
          description: "The node then refuses new connections. Replace its crl.pem."

      - alert: RegattaMessagesUndecodable
        expr: increase(regatta_messages_refused_typed_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} has refused a typed message, or could not read an entity's state or event, in the last 15 minutes"
          description: "Two builds probably disagree about a message type. The log names server, sender and cause."

      - alert: RegattaCaExpiring
        expr: regatta_ca_expiry_timestamp_seconds - time() < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The CA of {{ $labels.node }} expires within 90 days"
          description: "Rotate the CA."

      - alert: RegattaConcern
        expr: regatta_concerns > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} reports a problem, such as an audit log that it cannot write"
          description: "`regatta attach NODE check` and the node's log tell what."

      - alert: RegattaPartition
        expr: regatta_cut_pairs > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} sees members that cannot reach each other"
          description: "`regatta attach NODE diff` shows who sees whom."

      - alert: RegattaNodesLost
        expr: increase(regatta_nodes_down_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has found another node to be down in the last 15 minutes"
          description: "`regatta attach NODE why-down OTHER` gives the evidence."

      - alert: RegattaPeersRefused
        expr: rate(regatta_handshakes_refused_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} keeps refusing handshakes"
          description: "Its log names the peer and the cause, often an expired certificate."

      - alert: RegattaCallsFailing
        expr: sum without (kind) (rate(regatta_call_errors_total[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 0.1 calls or casts of {{ $labels.node }} fail per second"
          description: "The label `kind` of the metric tells why."

      - alert: RegattaCallsSlow
        expr: histogram_quantile(0.99, rate(regatta_call_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in a hundred calls of {{ $labels.node }} to other nodes takes more than a second"
          description: "`regatta attach NODE check` finds long mailboxes, deadlocks and packet loss."

      - alert: RegattaMailboxBacklog
        expr: regatta_mailbox_messages_max > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A mailbox on {{ $labels.node }} has more than 10,000 entries"
          description: "`regatta attach NODE ps --sort mailbox` shows which."

      - alert: RegattaMailboxFull
        expr: increase(regatta_messages_refused_full_total[5m]) + increase(regatta_messages_dropped_full_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A full mailbox on {{ $labels.node }} has refused or dropped messages in the last 5 minutes"
          description: "`regatta attach NODE ps --sort mailbox` shows which."

      - alert: RegattaWorkerBlocked
        expr: increase(regatta_workers_blocked_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A process of {{ $labels.node }} has blocked its thread for more than 500 ms in the last 15 minutes"
          description: "The log names it. Move the work to `spawn_blocking`."

      - alert: RegattaEntityStoreFailing
        expr: rate(regatta_entities_store_errors_total[2m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The store of {{ $labels.kind }} keeps failing for {{ $labels.node }}"
          description: "`regatta attach NODE check` has the store's error. A failing statement of a projection counts too."

      - alert: RegattaEntitiesFenced
        expr: rate(regatta_entities_fenced_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The store keeps refusing commits of {{ $labels.node }}, because another node has claimed shards of {{ $labels.kind }}"
          description: "Another cluster probably uses the same store."

      - alert: RegattaEntitiesBehind
        expr: rate(regatta_entities_overloaded_total[5m]) + rate(regatta_entities_abandoned_total[5m]) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Entities of {{ $labels.kind }} on {{ $labels.node }} do not keep up: more than 0.1 calls per second are refused or abandoned"
          description: "`regatta attach NODE entity top` shows the hot and the slow keys."

      - alert: RegattaEntitiesFailing
        expr: rate(regatta_entities_failures_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Calls or timers of {{ $labels.kind }} on {{ $labels.node }} keep failing"
          description: "The log names the keys and the causes."

      - alert: RegattaMessagesWaiting
        expr: regatta_outbox_oldest_message_seconds >= 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Durable messages to {{ $labels.kind }} on {{ $labels.node }} wait for more than a minute"
          description: "`regatta attach NODE entity waiting {{ $labels.kind }} --only messages` shows which and why. Mend the cause and use `entity retry --now`, or use `entity cancel`."

      - alert: RegattaEffectsWaiting
        expr: regatta_outbox_oldest_effect_seconds >= 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Effects of {{ $labels.kind }} on {{ $labels.node }} wait for more than a minute"
          description: "`regatta attach NODE entity waiting {{ $labels.kind }} --only effects` shows which and why. Use `entity resume` if they are paused, and otherwise `entity retry --now` or `entity cancel`."

      - alert: RegattaWorkParked
        expr: regatta_outbox_parked > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Messages or effects of {{ $labels.kind }} on {{ $labels.node }} wait for an operator"
          description: "`regatta attach NODE entity waiting {{ $labels.kind }}` has the reasons. Mend the cause and use `entity retry --now`, or use `entity cancel`."

      - alert: RegattaAttemptsInterrupted
        expr: increase(regatta_outbox_interrupted_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "In the last 15 minutes, {{ $labels.node }} has found work of {{ $labels.kind }} that was cut short by the end of a node"
          description: "If nodes keep ending, that work may be the cause. `regatta attach NODE entity waiting {{ $labels.kind }}` shows it, and `entity cancel` deletes it."

      - alert: RegattaProjectionBehind
        expr: regatta_outbox_projection_lag_seconds >= 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.projection }} of {{ $labels.kind }} lags by more than a minute"
          description: "`regatta attach NODE entity projections {{ $labels.kind }}` shows its trouble. If it has none, its statements or its database are too slow."

      - alert: RegattaProjectionIncomplete
        expr: regatta_outbox_projection_incomplete > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The tables of {{ $labels.projection }} of {{ $labels.kind }} are incomplete"
          description: "`regatta attach NODE entity projections {{ $labels.kind }}` tells why. Unless a rebuild is under way, use `entity rebuild {{ $labels.kind }} {{ $labels.projection }}`."
