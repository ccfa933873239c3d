# Alerts for bao-backup: a rules file of Prometheus, and the PrometheusRule of the chart.
# The manager decides what is a finding and how severe it is; an alert without a severity has the finding's.
# To change when a backup is too old, set spec.backup.objectives in the document.
# Each description is the alert's runbook, also in docs/reference/metrics.md.
groups:
  - name: bao-backup
    rules:
      - alert: BaoBackupTooOld
        expr: >-
          openbao_backup_finding{code="BackupOverdue"}
          and ignoring (code, severity, subject) openbao_backup_last_success_timestamp
        annotations:
          summary: "The next backup of {{ $labels.namespace }}/{{ $labels.name }} is overdue."
          description: >-
            The last good backup is older than the schedule, or `spec.backup.objectives.maxAge`, allows.
            `bao-backup status` shows the cause. Resolve it, then run `bao-backup trigger NAMESPACE/NAME --wait`.
      - alert: BaoBackupMissing
        expr: >-
          openbao_backup_finding{code="BackupOverdue"}
          unless ignoring (code, severity, subject) openbao_backup_last_success_timestamp
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} has never been backed up."
          description: >-
            The first backup is overdue, so there is nothing to restore. `bao-backup status` shows the cause, and
            `bao-backup check` tests the server, the login and the target.
      - alert: BaoBackupFailing
        expr: openbao_backup_finding{code="BackupFailing"}
        # A retry may still succeed.
        for: 15m
        annotations:
          summary: "Backups of {{ $labels.namespace }}/{{ $labels.name }} are failing or cannot start."
          description: >-
            `bao-backup status --events 20` shows the reason and the remedy. The alert becomes critical after
            three failed slots in a row.
      - alert: BaoBackupCredentialExpiring
        expr: openbao_backup_finding{code="CredentialExpiring"}
        annotations:
          summary: "A credential of {{ $labels.namespace }}/{{ $labels.name }} expires soon: {{ $labels.subject }}."
          description: >-
            `bao-backup status` shows when it expires. Replace it; the next good backup clears the alert. It is
            critical once no further scheduled backup can succeed.
      - alert: BaoBackupMisconfigured
        expr: >-
          openbao_backup_finding{code=~"InvalidDocument|NotConfigured|LoginMissing|ProbableMistake|CheckFailed"}
        for: 5m
        annotations:
          summary: "The document of {{ $labels.namespace }}/{{ $labels.name }} has a problem: {{ $labels.code }}."
          description: >-
            `bao-backup status` lists the fields to fix. The alert is critical if no backup can start.
      - alert: BaoBackupManagerDown
        # A dead manager reports no finding. In order: no manager at all; one with a fixed address; one on
        # Kubernetes, where any ready pod of the installation will do.
        expr: >-
          absent(openbao_backup_manager_ready == 1)
          or max by (job, instance) (
          (up == 0 or openbao_backup_manager_ready == 0)
          and on (job, instance) max_over_time(openbao_backup_manager_ready{namespace=""}[7d]))
          or (max by (job, namespace) (max_over_time(openbao_backup_manager_ready{namespace!=""}[2d]))
          unless on (job, namespace) openbao_backup_manager_ready == 1)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "A backup manager is down or not ready, so its clusters are not being backed up."
          description: >-
            Check the manager's log and `/readyz`, and restart it. Meanwhile, `bao-backup backup` needs no
            manager. If you removed it on purpose, silence this for two days.
      - alert: BaoBackupManagerFailing
        expr: openbao_backup_manager_finding
        for: 5m
        annotations:
          summary: "A backup manager is running, but reports {{ $labels.code }}."
          description: >-
            The manager cannot read its documents, write their status, or deliver notifications. Its log and its
            status page show the cause.
      - alert: BaoBackupClusterGone
        # A cluster that no manager knows has no findings, so no other alert can be raised for it.
        expr: >-
          count by (namespace, name) (count_over_time(openbao_backup_state[2d]))
          unless on (namespace, name) openbao_backup_state
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} is no longer backed up by any manager."
          description: >-
            Its manager is down, or its document was removed. If that is intended, silence this for two days.
      - alert: BaoBackupRetentionFailing
        expr: openbao_backup_finding{code=~"RetentionFailed|BackupsMissing"}
        for: 1h
        annotations:
          summary: "Too many or too few backups of {{ $labels.namespace }}/{{ $labels.name }} are kept."
          description: >-
            With `RetentionFailed`, `bao-backup status` names the cause, such as a wrong clock or a denied deletion. With
            `BackupsMissing`, a target has lost its backups: check that its disk is mounted, and the bucket's
            lifecycle rules.
      - alert: BaoBackupHoldsLess
        expr: openbao_backup_finding{code="InventoryDropped"}
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} has lost much of its data, and the newest backups lack it."
          description: >-
            `bao-backup diff` shows the loss. If `bao-backup status` also shows `ClusterForked`, follow its steps first.
            If the cluster came back empty, restore the earlier backup before you accept.
            Restore what is missing, or run `bao-backup accept`. Until then, retention keeps the older backups.
      - alert: BaoBackupDamaged
        expr: openbao_backup_finding{code="ScrubFailed", severity="critical"}
        annotations:
          summary: "A backup of {{ $labels.namespace }}/{{ $labels.name }} is damaged."
          description: >-
            `bao-backup list` shows which one. Take a new backup, keep the older ones, and run
            `bao-backup verify --all`. Repair the damaged one from a copy, or remove it with `bao-backup discard`.
      - alert: BaoBackupNotVerified
        expr: openbao_backup_finding{code=~"ScrubFailed|ScrubOverdue", severity="warning"}
        annotations:
          summary: "The backups of {{ $labels.namespace }}/{{ $labels.name }} were not verified in time."
          description: >-
            No damage is known: the scrub did not run, or did not finish. `bao-backup status` shows why, and
            `bao-backup scrub` runs one now.
      - alert: BaoBackupNotPruned
        expr: openbao_backup_finding{code=~"PruneFailed|PruneOverdue"}
        annotations:
          summary: "Old backups of {{ $labels.namespace }}/{{ $labels.name }} are not being deleted."
          description: >-
            `bao-backup status` shows why. Check the credentials for pruning, then run `bao-backup prune --dry-run`.
      - alert: BaoBackupNotCopied
        expr: openbao_backup_finding{code=~"CopyFailed|CopyOverdue"}
        annotations:
          summary: "The secondary target of {{ $labels.namespace }}/{{ $labels.name }} is missing backups."
          description: >-
            `bao-backup status` shows why. `bao-backup check` tests the secondary target, and `bao-backup copy`
            catches up.
      - alert: BaoRestoreNotProven
        expr: openbao_backup_finding{code=~"DrillFailed|DrillOverdue|KeysNotProven"}
        annotations:
          summary: "No recent test shows that {{ $labels.namespace }}/{{ $labels.name }} can be restored: {{ $labels.code }}."
          description: >-
            The last drill failed or is too old: run `bao-backup drill --verbose`. With `KeysNotProven`, the last tested
            unseal keys might not open the newest backup: run `bao-backup prove` on it.
      - alert: BaoBackupNeedsAttention
        # Every finding that no alert above has, also those of later releases.
        expr: >-
          openbao_backup_finding{code!~"Backup(Overdue|Failing|sMissing)|CredentialExpiring|InventoryDropped",
          code!~"InvalidDocument|NotConfigured|LoginMissing|ProbableMistake|CheckFailed|KeysNotProven",
          code!~"(Retention|Scrub|Drill|Copy|Prune)(Failed|Overdue)"}
        for: 1h
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} has the finding {{ $labels.code }}."
          description: >-
            Any other finding, such as a suspended schedule. `bao-backup status` shows it with its remedy.
      - alert: BaoRestoreNeedsSomebody
        expr: increase(openbao_restore_unknown_total[1h]) + increase(openbao_restore_sealed_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A restore into {{ $labels.namespace }}/{{ $labels.name }} needs manual action."
          description: >-
            The server is sealed, or the outcome of the restore is unknown. The restore's status says what to do.
