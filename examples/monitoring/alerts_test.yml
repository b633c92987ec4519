# That alerts fire when they should, and not otherwise: promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: one of three managers is lost
    interval: 15s
    input_series:
      - series: miniswarm_raft_quorum_margin{job="miniswarm", node="vm1"}
        values: 1x8 0x40
      - series: miniswarm_raft_members{job="miniswarm", node="vm1", kind="voter"}
        values: 3x48
      - series: miniswarm_raft_members{job="miniswarm", node="vm1", kind="learner"}
        values: 0x48
    alert_rule_test:
      - {eval_time: 2m, alertname: NoManagerToSpare}
      - eval_time: 9m
        alertname: NoManagerToSpare
        exp_alerts:
          - exp_labels: {severity: page, job: miniswarm, node: vm1}
            exp_annotations: {summary: With one more manager lost nothing can be changed any more}

  - name: one manager has none to spare, and knows it
    interval: 15s
    input_series:
      - series: miniswarm_raft_quorum_margin{job="miniswarm", node="vm1"}
        values: 0x48
      - series: miniswarm_raft_members{job="miniswarm", node="vm1", kind="voter"}
        values: 1x48
    alert_rule_test:
      - {eval_time: 9m, alertname: NoManagerToSpare}

  - name: a certificate that is not renewed
    interval: 1m
    input_series:
      - series: miniswarm_certificate_expiry_timestamp_seconds{job="miniswarm", node="vm1", certificate="node"}
        values: 864300x30
      - series: miniswarm_certificate_expiry_timestamp_seconds{job="miniswarm", node="vm1", certificate="root"}
        values: 630720000x30
    alert_rule_test:
      - {eval_time: 4m, alertname: CertificateExpires}
      - {eval_time: 6m, alertname: RootCertificateExpires}
      - eval_time: 6m
        alertname: CertificateExpires
        exp_alerts:
          - exp_labels: {severity: ticket, node: vm1, certificate: node}
            exp_annotations: {summary: The certificate of vm1 was not renewed and expires soon}

  - name: no manager knows a leader
    interval: 5s
    input_series:
      - series: miniswarm_raft_has_leader{job="miniswarm", node="vm1"}
        values: 1x5 0x20
    alert_rule_test:
      - {eval_time: 20s, alertname: NoLeader}
      - eval_time: 60s
        alertname: NoLeader
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations: {summary: "No manager knows a leader: nothing can be changed or rescheduled; bring managers back"}

  - name: an engine hangs
    interval: 5s
    input_series:
      - series: miniswarm_engine_request_errors_total{job="miniswarm", node="vm3", operation="list", reason="timeout"}
        values: 0x12 0+1x40
    alert_rule_test:
      - {eval_time: 55s, alertname: EngineDoesNotAnswer}
      - eval_time: 3m
        alertname: EngineDoesNotAnswer
        exp_alerts:
          - exp_labels: {severity: page, job: miniswarm, node: vm3, operation: list, reason: timeout}
            exp_annotations: {summary: The Docker Engine of vm3 does not answer}
