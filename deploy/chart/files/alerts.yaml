# Alerts for bao-backup: a rules file of Prometheus 2.26 or later, and the PrometheusRule of the chart.
# The manager decides what is a finding and how severe it is; an alert without a severity has the finding's.
# To change when a backup is too old, set spec.backup.objectives in the document.
# Each description is the alert's runbook, also in docs/reference/metrics.md.
#
# An alert ends when its series has a gap or one of its labels changes. The recording rules prevent both.
# Each uses the results of those above it, and some use their own last result, so keep them in one group.
# No `for` is below ten minutes: after its own restart, Prometheus would wait for a shorter one again.
groups:
  - name: bao-backup
    rules:
      # What the managers report now. On Kubernetes, the dropped labels change with a new pod or leader.
      - record: bao_backup:cluster:reported
        expr: >-
          max without (instance, pod, node, pod_template_hash) (openbao_backup_health{pod!=""})
          or openbao_backup_health{pod=""}
      - record: bao_backup:finding:reported
        expr: >-
          max without (instance, pod, node, pod_template_hash) (openbao_backup_finding{pod!=""})
          or openbao_backup_finding{pod=""}
      - record: bao_backup:manager:reporting
        expr: >-
          max without (instance, pod, node, pod_template_hash)
          (openbao_backup_manager_ready{pod!=""} unless openbao_backup_manager_leading == 0)
          or openbao_backup_manager_ready{pod=""}
          or 0 * max without (instance, pod, node, pod_template_hash)
          (last_over_time(openbao_backup_manager_ready{pod!=""}[2d]))
          or 0 * last_over_time(openbao_backup_manager_ready{pod=""}[2d])

      # Clusters whose findings may be incomplete: nobody reports them, or their document cannot be read.
      # A cluster that its working manager has not reported for ten minutes was removed.
      - record: bao_backup:cluster:unknown
        expr: >-
          (last_over_time(bao_backup:cluster:reported[2d])
          unless bao_backup:cluster:reported
          unless ignoring (namespace, name) min without (namespace) (min_over_time(bao_backup:manager:reporting[10m])) == 1)
          or (last_over_time(bao_backup:cluster:reported[10m]) unless bao_backup:cluster:reported)
          or max without (code, severity, subject) (bao_backup:finding:reported{code="InvalidDocument", severity="critical"})

      # A finding stays open while its cluster is unknown, and a warning while its finding is critical.
      # A critical finding that becomes a warning stays open until the warning's alert has had time to fire.
      - record: bao_backup:finding:open
        expr: >-
          bao_backup:finding:reported
          or (bao_backup:finding:open and ignoring (code, severity, subject) bao_backup:cluster:unknown)
          or (bao_backup:finding:open{severity="warning"} and ignoring (severity) bao_backup:finding:reported)
          or (bao_backup:finding:open and last_over_time(bao_backup:finding:reported[20m])
          and ignoring (severity) bao_backup:finding:reported)
      # A replaced pod's series may linger, so the newest reason wins.
      - record: bao_backup:finding:reason
        expr: >-
          topk without (reason) (1,
          max without (instance, pod, node, pod_template_hash) (timestamp(openbao_backup_failure_reason{pod!=""}))
          or timestamp(openbao_backup_failure_reason{pod=""}))
          or ignoring (reason)
          (bao_backup:finding:reason and ignoring (code, subject, reason) bao_backup:cluster:unknown)
      # The open findings, with the label `reason` if they have one. An alert shows it in its summary, and
      # removes the label with `reason: ""`, so that a new reason does not end the alert.
      - record: bao_backup:finding:explained
        expr: >-
          bao_backup:finding:open * ignoring (severity, reason) group_left (reason) bao_backup:finding:reason ^ 0
          or ignoring (reason) bao_backup:finding:open
      # An overdue cluster keeps its last success, so that BaoBackupTooOld never turns into BaoBackupMissing.
      - record: bao_backup:cluster:last_success
        expr: >-
          max without (instance, pod, node, pod_template_hash) (openbao_backup_last_success_timestamp{pod!=""})
          or openbao_backup_last_success_timestamp{pod=""}
          or (bao_backup:cluster:last_success
          and ignoring (code, severity, subject) bao_backup:finding:open{code="BackupOverdue"})
      - record: bao_backup:manager_finding:open
        expr: >-
          max without (instance, pod, node, pod_template_hash) (openbao_backup_manager_finding{pod!=""})
          or openbao_backup_manager_finding{pod=""}
          or (bao_backup:manager_finding:open and ignoring (code, severity, subject) bao_backup:manager:reporting == 0)
      - record: bao_backup:restore:action_needed
        expr: >-
          max without (instance, pod, node, pod_template_hash) (openbao_restore_action_needed_timestamp_seconds
          unless openbao_backup_last_success_timestamp > openbao_restore_action_needed_timestamp_seconds
          or openbao_restore_seal_key_retired_timestamp_seconds)
          or (bao_backup:restore:action_needed and bao_backup:cluster:unknown)

      - alert: BaoBackupTooOld
        expr: >-
          bao_backup:finding:explained{code="BackupOverdue"}
          and ignoring (code, severity, subject, reason) bao_backup:cluster:last_success
        labels: {reason: ""}
        annotations:
          summary: >-
            The next backup of {{ $labels.namespace }}/{{ $labels.name }} is
            overdue{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            The last good backup is older than the schedule, or `spec.backup.objectives.maxAge`, allows.
            `bao-backup status` shows the cause. Resolve it, then run `bao-backup trigger NAMESPACE/NAME --wait`.
      - alert: BaoBackupMissing
        expr: >-
          bao_backup:finding:explained{code="BackupOverdue"}
          unless ignoring (code, severity, subject, reason) bao_backup:cluster:last_success
        labels: {reason: ""}
        annotations:
          summary: >-
            {{ $labels.namespace }}/{{ $labels.name }} has never been backed
            up{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            The first backup is overdue, so there is nothing to restore. `bao-backup status` shows the cause, and
            `bao-backup check` tests the server, the login and the target.
      - alert: BaoBackupFailing
        expr: bao_backup:finding:explained{code="BackupFailing"}
        # A retry may still succeed.
        for: 15m
        labels: {reason: ""}
        annotations:
          summary: >-
            Backups of {{ $labels.namespace }}/{{ $labels.name }} are failing or cannot
            start{{ with $labels.reason }}: {{ . }}
            {{- if eq . "NoLeader" }} (the server is sealed, is down or has no leader){{ end }}
            {{- if eq . "LoginFailed" }} (the login is revoked, expired or wrong){{ end }}
            {{- if eq . "TokenUnknown" }} (the token is revoked, expired or wrong){{ end }}{{ end }}.
          description: >-
            `bao-backup status --events 20` shows the details and the remedy. Follow it, then run
            `bao-backup trigger NAMESPACE/NAME --wait`. A critical alert follows after three failed backups in a row.
      - alert: BaoBackupCredentialExpiring
        expr: bao_backup:finding:open{code="CredentialExpiring"}
        annotations:
          summary: "A credential of {{ $labels.namespace }}/{{ $labels.name }} expires soon: {{ $labels.subject }}."
          description: >-
            `bao-backup status` shows when it expires. Replace it; the next good backup clears the alert. It is
            critical once no further scheduled backup can succeed.
      - alert: BaoBackupMisconfigured
        expr: >-
          bao_backup:finding:explained{code=~"InvalidDocument|NotConfigured|LoginMissing|ProbableMistake|CheckFailed"}
        for: 10m
        labels: {reason: ""}
        annotations:
          summary: >-
            The document of {{ $labels.namespace }}/{{ $labels.name }} has a problem:
            {{ $labels.code }}{{ with $labels.reason }} ({{ . }}){{ end }}.
          description: >-
            `bao-backup status` lists the fields to fix. The alert is critical if no backup can start.
      - alert: BaoBackupManagerDown
        # A dead manager reports no finding. In order: no manager at all; one with a fixed address; one on
        # Kubernetes, where any ready pod of the installation will do; such a one that has been down for days.
        expr: >-
          absent(openbao_backup_manager_ready == 1)
          or max by (job, instance) (
          (up == 0 or openbao_backup_manager_ready == 0)
          and on (job, instance) (max_over_time(openbao_backup_manager_ready{namespace=""}[7d])
          or ALERTS{alertname="BaoBackupManagerDown"}))
          or (max by (job, namespace) (max_over_time(openbao_backup_manager_ready{namespace!=""}[2d])
          or (up and on (job, namespace) ALERTS{alertname="BaoBackupManagerDown", namespace!=""}))
          unless on (job, namespace) openbao_backup_manager_ready == 1)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "A backup manager is down or not ready, so its clusters are not being backed up."
          description: >-
            Check the manager's log and `/readyz`, and restart it. Meanwhile, `bao-backup backup` needs no
            manager. If you removed it on purpose, silence this for two days.
      - alert: BaoBackupManagerFailing
        # A firing alert lasts ten minutes longer, because a new process needs time to find the problem again.
        expr: >-
          bao_backup:manager_finding:open
          or (last_over_time(bao_backup:manager_finding:open[10m])
          and ignoring (alertname, alertstate) ALERTS{alertname="BaoBackupManagerFailing", alertstate="firing"})
        for: 10m
        annotations:
          summary: "A backup manager is running, but reports {{ $labels.code }}."
          description: >-
            The manager cannot read its documents, write their status, or deliver notifications. Its log and its
            status page show the cause. The alert ends ten minutes after the finding.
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
        expr: bao_backup:finding:open{code=~"RetentionFailed|BackupsMissing"}
        for: 1h
        annotations:
          summary: "Too many or too few backups of {{ $labels.namespace }}/{{ $labels.name }} are kept: {{ $labels.code }}."
          description: >-
            With `RetentionFailed`, `bao-backup status` names the cause, such as a wrong clock or a denied deletion. With
            `BackupsMissing`, a target has lost its backups: check that its disk is mounted, and the bucket's
            lifecycle rules.
      - alert: BaoBackupHoldsLess
        expr: bao_backup:finding:explained{code="InventoryDropped"}
        labels: {severity: critical, reason: ""}
        annotations:
          summary: >-
            {{ $labels.namespace }}/{{ $labels.name }} has lost much of its data, and the newest backups lack
            it{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            `bao-backup diff` shows the loss. If `bao-backup status` also shows `ClusterForked`, follow its steps first.
            If the cluster came back empty, restore the earlier backup before you accept.
            Restore what is missing, or run `bao-backup accept`. Until then, retention keeps the older backups.
      - alert: BaoBackupDamaged
        expr: bao_backup:finding:explained{code="ScrubFailed", severity="critical"}
        labels: {reason: ""}
        annotations:
          summary: >-
            A backup of {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.subject }} in the target {{ . }}{{ end }}
            is damaged{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            `bao-backup verify --all` finds each damaged backup, and `bao-backup status` shows how to repair it from a
            copy, or to remove it. Do that, then run `bao-backup trigger NAMESPACE/NAME --wait`, which takes a new backup
            and repeats the scrub.
      - alert: BaoBackupNotVerified
        expr: bao_backup:finding:explained{code=~"ScrubFailed|ScrubOverdue", severity="warning"}
        labels: {reason: ""}
        annotations:
          summary: >-
            The backups of {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.subject }} in the target {{ . }}{{ end }}
            were not verified in time{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            The scrub did not run, or did not pass. `bao-backup status` shows why. Resolve that, and test it with
            `bao-backup scrub`. Then run `bao-backup trigger NAMESPACE/NAME --wait`, so that the manager repeats the scrub.
      - alert: BaoBackupNotPruned
        expr: bao_backup:finding:explained{code=~"PruneFailed|PruneOverdue"}
        labels: {reason: ""}
        annotations:
          summary: >-
            Old backups of {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.subject }} in the target {{ . }}{{ end }}
            are not being deleted{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            `bao-backup status` shows why. Check the credentials for pruning with `bao-backup prune --dry-run`. Then run
            `bao-backup trigger NAMESPACE/NAME --wait`, so that the manager repeats the prune.
      - alert: BaoBackupNotCopied
        expr: bao_backup:finding:explained{code=~"CopyFailed|CopyOverdue"}
        labels: {reason: ""}
        annotations:
          summary: >-
            The secondary target{{ with $labels.subject }} {{ . }}{{ end }} of {{ $labels.namespace }}/{{ $labels.name }}
            is missing backups{{ with $labels.reason }}: {{ . }}{{ end }}.
          description: >-
            `bao-backup status` shows why. Resolve that, and test the target with `bao-backup check`. Then run
            `bao-backup trigger NAMESPACE/NAME --wait`, so that the manager repeats the copy.
      - alert: BaoRestoreNotProven
        expr: bao_backup:finding:explained{code=~"DrillFailed|DrillOverdue|KeysNotProven"}
        labels: {reason: ""}
        annotations:
          summary: >-
            No recent test shows that {{ $labels.namespace }}/{{ $labels.name }} can be restored:
            {{ $labels.code }}{{ with $labels.reason }} ({{ . }}){{ end }}.
          description: >-
            The last drill failed or is too old: run `bao-backup drill --verbose` until it passes. With `KeysNotProven`, the
            last tested unseal keys might not open the newest backup: run `bao-backup prove` on it. Then run
            `bao-backup trigger NAMESPACE/NAME --wait`, so that the manager learns of it, and repeats its own drill.
      - alert: BaoBackupNeedsAttention
        # Every finding that no alert above has, also those of later releases.
        expr: >-
          bao_backup:finding:explained{code!~"Backup(Overdue|Failing|sMissing)|CredentialExpiring|InventoryDropped",
          code!~"InvalidDocument|NotConfigured|LoginMissing|ProbableMistake|CheckFailed|KeysNotProven",
          code!~"(Retention|Scrub|Drill|Copy|Prune)(Failed|Overdue)"}
        for: 1h
        labels: {reason: ""}
        annotations:
          summary: >-
            {{ $labels.namespace }}/{{ $labels.name }} has the finding
            {{ $labels.code }}{{ with $labels.reason }} ({{ . }}){{ end }}.
          description: >-
            Any other finding, such as a suspended schedule. `bao-backup status` shows it with its remedy.
      - alert: BaoRestoreNeedsSomebody
        # The counters also catch a restore whose document is deleted at once.
        expr: >-
          bao_backup:restore:action_needed
          or max without (instance, pod, node, pod_template_hash)
          (increase(openbao_restore_unknown_total[1h]) + increase(openbao_restore_sealed_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "A restore into {{ $labels.namespace }}/{{ $labels.name }} needs manual action."
          description: >-
            The server is sealed or would stay sealed after a restart, or the outcome of the restore is unknown. The
            restore's status says what to do. The alert lasts an hour, and then until another `OpenBaoRestore` completes
            or this one is deleted. Except after `SealKeyRetired`, a successful backup ends it, too.
