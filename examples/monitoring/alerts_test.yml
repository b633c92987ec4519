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

  - name: a node dies, and the database has no other
    interval: 15s
    input_series:
      - series: up{job="miniswarm", node="vm3"}
        values: 1x8 0x40
      # The leader changes after three minutes.
      - series: miniswarm_service_replicas{node="vm1", service="db", state="running"}
        values: 1x8 0x2 stale
      - series: miniswarm_service_replicas{node="vm1", service="db", state="wanted"}
        values: 1x11 stale
      - series: miniswarm_service_replicas{node="vm2", service="db", state="running"}
        values: _x12 0x40
      - series: miniswarm_service_replicas{node="vm2", service="db", state="wanted"}
        values: _x12 1x40
      - series: miniswarm_service_replicas{node="vm2", service="migrate", state="running"}
        values: 0x60
      - series: miniswarm_service_replicas{node="vm2", service="migrate", state="wanted"}
        values: 0x60
      - series: miniswarm_service_replicas{node="vm2", service="web", state="running"}
        values: 3x8 2x60
      - series: miniswarm_service_replicas{node="vm2", service="web", state="wanted"}
        values: 3x68
    alert_rule_test:
      - {eval_time: 2m, alertname: ServiceHasNoReplica}
      - {eval_time: 5m, alertname: ServiceLacksReplicas}
      - eval_time: 3m30s
        alertname: NodeDoesNotAnswer
        exp_alerts:
          - exp_labels: {severity: page, job: miniswarm, node: vm3}
            exp_annotations:
              summary: "vm3 does not show its metrics: its machine, its daemon or its way to a manager is gone"
      - eval_time: 3m30s
        alertname: ServiceHasNoReplica
        exp_alerts:
          - exp_labels: {severity: page, service: db}
            exp_annotations: {summary: "No replica of db runs: miniswarm service explain db"}
      - eval_time: 13m
        alertname: ServiceLacksReplicas
        exp_alerts:
          - exp_labels: {severity: ticket, service: web}
            exp_annotations: {summary: "Only 2 replicas of web run: miniswarm service explain web"}

  - name: the nightly job fails
    interval: 15s
    input_series:
      - series: miniswarm_job_last_run{node="vm1", service="backup", state="failed"}
        values: 0x8 1x40
      - series: miniswarm_cluster_updates{node="vm1", state="paused"}
        values: _x9 1x10 2x20
    alert_rule_test:
      - {eval_time: 2m, alertname: JobFailed}
      - {eval_time: 3m, alertname: UpdatePaused}
      - eval_time: 3m
        alertname: JobFailed
        exp_alerts:
          - exp_labels: {severity: ticket, service: backup}
            exp_annotations: {summary: "The last run of backup has failed: miniswarm service logs backup"}
      - eval_time: 6m
        alertname: UpdatePaused
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations: {summary: "1 services stand between two versions; 'miniswarm service ls' names them"}

  - name: a service crashes for three minutes, another one once
    interval: 15s
    input_series:
      - series: miniswarm_service_restarts_total{node="vm1", service="web"}
        values: 0x20 2+2x12 26x40
      - series: miniswarm_service_restarts_total{node="vm1", service="worker"}
        values: 0x20 1x50
    alert_rule_test:
      - {eval_time: 5m, alertname: ServiceKeepsCrashing}
      - {eval_time: 14m, alertname: ServiceKeepsCrashing}
      - eval_time: 7m
        alertname: ServiceKeepsCrashing
        exp_alerts:
          - exp_labels: {severity: page, service: web}
            exp_annotations: {summary: "Replicas of web keep ending: miniswarm service logs web"}

  - name: a disk fills
    interval: 1m
    input_series:
      - series: miniswarm_cluster_disk_free_bytes{node="vm1", hostname="vm2", id="n2", disk="engine"}
        values: 20 10 4 2 1
      - series: miniswarm_cluster_disk_size_bytes{node="vm1", hostname="vm2", id="n2", disk="engine"}
        values: 100x4
    alert_rule_test:
      - {eval_time: 2m, alertname: DiskAlmostFull}
      - eval_time: 4m
        alertname: DiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: page, hostname: vm2}
            exp_annotations: {summary: "A disk of vm2 has only 1% free"}
