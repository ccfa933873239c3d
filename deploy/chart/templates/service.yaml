{{- include "bao-backup.defaults" . -}}
{{- if and .Values.metrics.serviceMonitor (not .Values.metrics.service) }}
{{- fail "metrics.serviceMonitor: expected only with metrics.service, which it scrapes" }}
{{- end }}
{{- if .Values.metrics.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bao-backup.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bao-backup.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "bao-backup.selector" . | nindent 4 }}
  ports:
  - name: http
    port: {{ .Values.metrics.port }}
    targetPort: http
{{- end }}
{{- if .Values.metrics.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "bao-backup.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bao-backup.metricsLabels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "bao-backup.selector" . | nindent 6 }}
  endpoints:
  - port: http
    path: /metrics
    {{- with .Values.metrics.interval }}
    interval: {{ . }}
    {{- end }}
    # The figures have labels "namespace" and "name" of their own: the cluster's.
    honorLabels: true
{{- end }}
