# What is worth waking somebody for, and what can wait until morning. miniswarm doctor says what to do.
groups:
  - name: miniswarm
    rules:
      - alert: NodeDoesNotAnswer
        expr: up{job="miniswarm"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.node }} does not show its metrics: its machine, its daemon or its way to a manager is gone"
      - alert: NoLeader
        expr: max(miniswarm_raft_has_leader) == 0
        for: 15s
        labels: {severity: page}
        annotations:
          summary: "No manager knows a leader: nothing can be changed or rescheduled; bring managers back"
      - alert: NoManagerToSpare
        expr: miniswarm_raft_quorum_margin < 1 and ignoring (kind) miniswarm_raft_members{kind="voter"} > 2
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "With one more manager lost nothing can be changed any more"
      - alert: NoSession
        expr: miniswarm_agent_session == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.node }} is not connected to a leader"
      - alert: RoutesNotApplied
        expr: miniswarm_mesh_applied == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The kernel of {{ $labels.node }} does not have the cluster's routes"
      - alert: RulesChangedByOthers
        expr: increase(miniswarm_mesh_repairs_total[1h]) > 3
        labels: {severity: ticket}
        annotations:
          summary: "Somebody changes the rules of {{ $labels.node }} again and again; they are repaired"
      - alert: EngineDoesNotAnswer
        expr: increase(miniswarm_engine_request_errors_total{reason=~"unavailable|timeout"}[2m]) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The Docker Engine of {{ $labels.node }} does not answer"
      # Only the leader has the series of services. "by" drops its name, so that an election begins no new alert.
      - alert: ServiceHasNoReplica
        expr: |
          max by (service) (miniswarm_service_replicas{state="running"}) == 0
          and max by (service) (miniswarm_service_replicas{state="wanted"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "No replica of {{ $labels.service }} runs: miniswarm service explain {{ $labels.service }}"
      - alert: ServiceLacksReplicas
        expr: |
          max by (service) (miniswarm_service_replicas{state="running"}) > 0
          and max by (service) (miniswarm_service_replicas{state="running"})
            < max by (service) (miniswarm_service_replicas{state="wanted"})
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Only {{ $value }} replicas of {{ $labels.service }} run: miniswarm service explain {{ $labels.service }}"
      - alert: ServiceKeepsCrashing
        expr: sum by (service) (increase(miniswarm_service_restarts_total[5m])) > 3
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Replicas of {{ $labels.service }} keep ending: miniswarm service logs {{ $labels.service }}"
      - alert: JobFailed
        expr: max by (service) (miniswarm_job_last_run{state="failed"}) == 1
        labels: {severity: ticket}
        annotations:
          summary: "The last run of {{ $labels.service }} has failed: miniswarm service logs {{ $labels.service }}"
      - alert: DiskAlmostFull
        expr: min by (hostname) (miniswarm_cluster_disk_free_bytes / miniswarm_cluster_disk_size_bytes) < 0.05
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "A disk of {{ $labels.hostname }} has only {{ $value | humanizePercentage }} free"
      - alert: TasksFindNoNode
        expr: miniswarm_cluster_tasks_pending > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} tasks wait for a node: {{ $labels.reason }}"
      - alert: UpdatePaused
        # A job that has failed counts as a paused update, too.
        expr: |
          sum(miniswarm_cluster_updates{state=~"paused|rollback_paused"})
          - (sum(miniswarm_job_last_run{state="failed"}) or vector(0)) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} services stand between two versions; 'miniswarm service ls' names them"
      - alert: SlowDisk
        expr: histogram_quantile(0.99, sum by (node, le) (rate(miniswarm_raft_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of manager {{ $labels.node }} takes long to sync: every change waits for it"
      - alert: CertificateExpires
        expr: min by (node, certificate) (miniswarm_certificate_expiry_timestamp_seconds{certificate="node"} - time()) < 10 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of {{ $labels.node }} was not renewed and expires soon"
      - alert: RootCertificateExpires
        expr: min(miniswarm_certificate_expiry_timestamp_seconds{certificate="root"} - time()) < 60 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The root certificate expires soon: miniswarm ca --rotate"
      - alert: DomainCertificateFails
        expr: max by (domain, state) (miniswarm_domain_state{state=~"at-risk|missing|expired"}) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of {{ $labels.domain }} is {{ $labels.state }}: miniswarm domain ls"
      - alert: BackupOverdue
        expr: max(miniswarm_cluster_backup_due_timestamp_seconds) < time()
        labels: {severity: ticket}
        annotations:
          summary: "A backup is overdue: journalctl -u miniswarm-backup"
      - alert: ClocksDisagree
        expr: miniswarm_leader_clock_difference_seconds > 2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A node's clock is {{ $value }} s from the leader's"
