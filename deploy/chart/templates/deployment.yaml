{{- include "bao-backup.defaults" . -}}
{{- if and (not .Values.lease.enabled) (gt (int .Values.replicas) 1) }}
{{- fail "replicas: expected 1 or 0 without the Lease; or set lease.enabled to true" }}
{{- end }}
{{- include "bao-backup.checkRunImage" . }}
{{- $image := include "bao-backup.image" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "bao-backup.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bao-backup.labels" . | nindent 4 }}
  {{- with include "bao-backup.earlierImages" . | fromJsonArray }}
  # The next upgrade reads this, in case it comes before the rollout has finished.
  annotations:
    openbao.org/earlier-images: {{ join " " . | quote }}
  {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  revisionHistoryLimit: 3
  {{- if .Values.lease.enabled }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  {{- else }}
  # Without the Lease the old one ends before the new one begins.
  strategy: {type: Recreate}
  {{- end }}
  selector:
    matchLabels: {{- include "bao-backup.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with omit (merge (deepCopy .Values.podLabels) .Values.commonLabels) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "bao-backup.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "bao-backup.serviceAccount" . }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      # Runs are Jobs and go on without it.
      terminationGracePeriodSeconds: 30
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
      {{- range . }}
      - name: {{ . }}
      {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if not .Values.openshift }}
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: manager
        image: {{ $image | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - operator
        - --listen=0.0.0.0:{{ .Values.metrics.port }}
        {{- if .Values.metrics.page }}
        - --page
        {{- end }}
        - --log-format={{ .Values.logFormat }}
        - {{ printf "--image=%s" (default $image .Values.run.image) | quote }}
        - --image-pull-policy={{ default .Values.image.pullPolicy .Values.run.pullPolicy }}
        {{- range default .Values.imagePullSecrets .Values.run.pullSecrets }}
        - --image-pull-secret={{ . }}
        {{- end }}
        {{- range include "bao-backup.namespaces" . | fromJsonArray }}
        - --namespace={{ . }}
        {{- end }}
        - {{ printf "--allowed=%s" (toJson .Values.allowed) | squote }}
        - --max-runs={{ int .Values.maxRuns }}
        {{- if .Values.lease.enabled }}
        - --lease-name={{ include "bao-backup.name" . }}
        {{- else }}
        - --no-lease
        - --notify-config-map={{ include "bao-backup.name" . }}-notifications
        {{- end }}
        {{- if not .Values.networkPolicy.runs }}
        - --no-network-policy
        {{- end }}
        {{- if .Values.openshift }}
        - --openshift
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ . | quote }}
        {{- end }}
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        {{- if .Values.notify.secret }}
        # A variable, so that `bao-backup notify test` in the pod finds the receivers, too.
        - name: BAO_BACKUP_NOTIFY_FILE
          value: /etc/bao-backup/notify
        {{- end }}
        {{- with .Values.audience }}
        - name: OPENBAO_JWT_AUDIENCE
          value: {{ . | quote }}
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: http
          containerPort: {{ .Values.metrics.port }}
        # As long as it reads what is there, at a slow API server.
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        {{- with .Values.resources }}
        resources: {{- toYaml . | nindent 10 }}
        {{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- if .Values.notify.secret }}
        - name: notify
          mountPath: /etc/bao-backup/notify
          readOnly: true
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      {{- with .Values.notify.secret }}
      # A missing Secret is a finding, and stops no backup.
      - name: notify
        secret: {secretName: {{ . | quote }}, optional: true}
      {{- end }}
      - name: tmp
        emptyDir: {sizeLimit: 16Mi}
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
      {{- if .Values.topologySpreadConstraints }}
      {{- toYaml .Values.topologySpreadConstraints | nindent 6 }}
      {{- else }}
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {{- include "bao-backup.selector" . | nindent 12 }}
      {{- end }}
